// Runs the image as an engine would: as PID 1 and the image's user, with a read-only root, on a host of a test network.
import { chmodSync, chownSync, existsSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Image } from './image.ts'
import type { Host, Network } from './network.ts'
import { type Outcome, type RunOptions, until, type Variables } from './processes.ts'
import {
  isolatedCommand,
  type Mount,
  type ProcessSpec,
  type RootFilesystem,
  userCommand,
} from './root-filesystem.ts'

export interface ContainerOptions {
  readonly image: Image
  readonly network: Network
  readonly host: Host
  /** Replaces ENTRYPOINT and drops CMD, like Kubernetes' `command`. */
  readonly entrypoint?: readonly string[] | undefined
  /** Replaces CMD. */
  readonly args?: readonly string[] | undefined
  readonly env?: Variables
  /** uid:gid */
  readonly user?: string | undefined
  /** Supplementary groups, such as Kubernetes' `fsGroup`. */
  readonly groups?: readonly number[]
  /** A VOLUME of the image that is not among them gets a new volume. */
  readonly mounts?: readonly Mount[]
  readonly openFilesMax?: number | undefined
}

export interface Container {
  readonly host: Host
  readonly exited: Promise<Outcome>
  logs(): string
  /** Like `docker exec`: with the container's files, user and environment. */
  exec(command: readonly string[], options?: RunOptions): Promise<Outcome>
  /** Repeats a probe, by default the image's HEALTHCHECK, until it passes. Rejects if the container exits. */
  waitUntilHealthy(probe?: readonly string[]): Promise<void>
  /** Signals PID 1 and waits for its exit. */
  stop(signal?: NodeJS.Signals): Promise<Outcome>
}

/** An empty volume. As in Docker, it takes the owner and mode of the image's directory, if there is one. */
export function createVolume(network: Network, image: Image, target: string): Mount {
  const source = network.makeDirectory()
  const original = join(image.layers[0], target)
  const { uid, gid, mode } = existsSync(original) ? statSync(original) : { uid: 0, gid: 0, mode: 0o755 }
  chownSync(source, uid, gid)
  chmodSync(source, mode)
  return { source, target }
}

function rootFilesystemOf({ image, network, host, mounts = [] }: ContainerOptions): RootFilesystem {
  const anonymousVolumes = image.volumes
    .filter((path) => !mounts.some(({ target }) => target === path))
    .map((path) => createVolume(network, image, path))
  return {
    layers: image.layers,
    upper: join(network.makeDirectory(), 'upper'),
    readOnly: true,
    mounts: [
      { source: host.hostsFile, target: '/etc/hosts', readOnly: true },
      ...anonymousVolumes,
      ...mounts,
    ],
  }
}

export function startContainer(options: ContainerOptions): Container {
  const { image, host, entrypoint, openFilesMax } = options
  const spec: ProcessSpec = {
    command: [
      ...(entrypoint ?? image.entrypoint),
      ...(options.args ?? (entrypoint === undefined ? image.cmd : [])),
    ],
    env: { HOME: '/', HOSTNAME: host.hostname, ...image.env, ...options.env },
    workdir: image.workdir,
    user: options.user ?? image.user,
    groups: options.groups ?? [],
  }
  const limits = openFilesMax === undefined ? [] : ['prlimit', `--nofile=${openFilesMax}`]
  const running = host.start([...limits, ...isolatedCommand(rootFilesystemOf(options), spec)])
  let hasExited = false
  const exited = running.exited.finally(() => (hasExited = true))

  /** The id that PID 1 has on this machine, once it has entered the container's file system. */
  async function mainPid(): Promise<number> {
    let pid = 0
    await until(
      () => {
        if (hasExited) throw new Error(`${host.hostname} has exited:\n${running.output()}`)
        pid = enteredChild(running.pid)
        return pid !== 0
      },
      () => `the start of ${host.hostname}:\n${running.output()}`,
    )
    return pid
  }

  const exec: Container['exec'] = async (command, { env, cwd = spec.workdir, input = '' } = {}) => {
    const enter = ['nsenter', `--target=${await mainPid()}`, '--mount', '--pid', '--root']
    const inside = userCommand({ ...spec, command, env: { ...spec.env, ...env }, workdir: cwd })
    return host.run([...enter, ...inside], { input })
  }

  return {
    host,
    exited,
    exec,
    logs: () => running.output(),
    async waitUntilHealthy(probe = image.healthcheck) {
      let last: Outcome | undefined
      await until(
        async () => {
          last = await exec(probe)
          return last.code === 0
        },
        () => `${probe.join(' ')} on ${host.hostname}: ${last?.stdout}${last?.stderr}\n${running.output()}`,
      )
    },
    async stop(signal = 'SIGTERM') {
      if (!hasExited) process.kill(await mainPid(), signal)
      return exited
    },
  }
}

/** Returns the child of `unshare` if it has changed its root directory, and 0 otherwise. */
function enteredChild(parent: number): number {
  try {
    const child = Number(readFileSync(`/proc/${parent}/task/${parent}/children`, 'utf8'))
    return child !== 0 && statSync(`/proc/${child}/root`).dev !== statSync('/').dev ? child : 0
  } catch {
    // One of the processes has just exited.
    return 0
  }
}
