// One container of the image, attached to the engine's command, which so relays its output and its exit code.

import { until } from '../../../benchmarks/until.ts'
import type { Host } from './network.ts'
import { type Outcome, PROCESS_WAIT, type Runner, type RunOptions, type Variables } from './processes.ts'

export interface EngineAccess {
  /** The name of the engine's command. */
  readonly kind: 'docker' | 'podman'
  /** The image of deploy/Dockerfile. */
  readonly image: string
  /** The machine of the engine: its command and Compose run here, and its published ports are here. */
  readonly machine: Runner
}

export interface Mount {
  /** A file or directory of this machine, which keeps its owner and mode; the name of a volume; or null for an empty tmpfs. */
  readonly source: string | null
  readonly target: string
  readonly readOnly?: boolean
}

export interface ContainerOptions {
  /** A result of `engine.addHost`. Without it, the container is on a network of the engine. */
  readonly host?: Host
  /** Replaces ENTRYPOINT and drops CMD, like Kubernetes' `command`. */
  readonly entrypoint?: readonly string[] | undefined
  /** Replaces CMD. */
  readonly args?: readonly string[] | undefined
  readonly env?: Variables
  /** uid:gid */
  readonly user?: string | undefined
  /** Supplementary groups, such as Kubernetes' `fsGroup`. */
  readonly groups?: readonly number[]
  readonly mounts?: readonly Mount[]
  readonly openFilesMax?: number | undefined
  /** The container gets no swap. */
  readonly memoryBytes?: number | undefined
  /** More flags of `run`, which both Docker and Podman must know. */
  readonly flags?: readonly string[]
}

export interface Container {
  readonly name: string
  /** After a signal that PID 1 does not handle, the code is 128 plus the signal's number. */
  readonly exited: Promise<Outcome>
  logs(): string
  /** Rejects if the container exits without having printed the text. */
  waitForOutput(text: string): Promise<void>
  /** Runs a command with the container's files, user and environment. Rejects if the container has exited. */
  exec(command: readonly string[], options?: RunOptions): Promise<Outcome>
  /** Repeats a command until it succeeds. Rejects if the container exits. */
  waitUntilHealthy(probe: readonly string[]): Promise<void>
  /** Signals PID 1 and waits for its exit. */
  stop(signal?: NodeJS.Signals): Promise<Outcome>
}

const envFlags = (env: Variables = {}): string[] =>
  Object.entries(env).map(([name, value]) => `--env=${name}=${value}`)

function runArguments({ kind, image }: EngineAccess, options: ContainerOptions): string[] {
  const { entrypoint = [], args = [], user, groups = [], mounts = [], openFilesMax, memoryBytes } = options
  return [
    ...['--read-only', '--security-opt=no-new-privileges'],
    // Podman would otherwise make /tmp and /run writable.
    ...(kind === 'podman' ? ['--read-only-tmpfs=false'] : []),
    ...(user?.startsWith('0:') ? [] : ['--cap-drop=ALL']),
    ...(user === undefined ? [] : [`--user=${user}`]),
    ...groups.map((group) => `--group-add=${group}`),
    ...envFlags(options.env),
    ...mounts.map(({ source, target, readOnly }) =>
      source === null ? `--tmpfs=${target}` : `--volume=${source}:${target}${readOnly ? ':ro' : ''}`,
    ),
    // With nofile alone, Podman asks for more processes than a restricted machine may grant.
    ...(openFilesMax === undefined
      ? []
      : [`--ulimit=nofile=${openFilesMax}:${openFilesMax}`, '--ulimit=nproc=8192:8192']),
    ...(memoryBytes === undefined ? [] : [`--memory=${memoryBytes}`, `--memory-swap=${memoryBytes}`]),
    ...(options.flags ?? []),
    ...entrypoint.slice(0, 1).map((program) => `--entrypoint=${program}`),
    ...[image, ...entrypoint.slice(1), ...args],
  ]
}

export function runContainer(engine: EngineAccess, name: string, options: ContainerOptions): Container {
  const { kind, machine } = engine
  const running = machine.start([kind, 'run', `--name=${name}`, ...runArguments(engine, options)])
  let hasStarted = false
  let hasExited = false
  const exited = running.exited.finally(() => (hasExited = true))

  const startedOrExited = (): Promise<unknown> =>
    until(
      () => `the start of ${name}:\n${running.output()}`,
      async () => {
        if (hasStarted || hasExited) return true
        const { stdout } = await machine.run([
          kind,
          'container',
          'inspect',
          '--format={{.State.Running}}',
          name,
        ])
        hasStarted = stdout === 'true\n'
        return hasStarted
      },
      PROCESS_WAIT,
    )

  const exec: Container['exec'] = async (command, { env, cwd, input = '' } = {}) => {
    await startedOrExited()
    if (hasExited) throw new Error(`${name} has exited:\n${running.output()}`)
    const flags = [...envFlags(env), ...(cwd === undefined ? [] : [`--workdir=${cwd}`])]
    return machine.run(
      [kind, 'exec', ...(input === '' ? [] : ['--interactive']), ...flags, name, ...command],
      { input },
    )
  }

  return {
    name,
    exited,
    exec,
    logs: () => running.output(),
    waitForOutput: (text) => running.waitForOutput(text),
    async waitUntilHealthy(probe) {
      let last: Outcome | undefined
      await until(
        () => `${probe.join(' ')} in ${name}: ${last?.stdout}${last?.stderr}\n${running.output()}`,
        async () => {
          last = await exec(probe)
          return last.code === 0
        },
        PROCESS_WAIT,
      )
    },
    async stop(signal = 'SIGTERM') {
      await startedOrExited()
      if (!hasExited) await machine.run([kind, 'kill', `--signal=${signal}`, name])
      return exited
    },
  }
}
