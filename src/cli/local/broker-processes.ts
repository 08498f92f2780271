// Spawns and signals the brokers of a local cluster. Invariant: only a process that is proven to be the broker gets a signal.
// Pids are reused, so the proof is the start time of the process on Linux. Elsewhere it is the *launch id*, a random id of one start, which
// is in the broker's command line, and on Windows in the name of a pipe that the broker or its launcher holds.
import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, existsSync, fstatSync, openSync, readFileSync, readSync } from 'node:fs'
import { join } from 'node:path'
import { readProcessIdentity } from '../../io/platform/node/node-process.ts'
import { parseLockOwner } from '../../io/storage/directory/lock-owner.ts'
import { VltavaError } from '../../model/errors.ts'
import { packageFile } from '../../server/package-files.ts'
import {
  type BrokerProcess,
  hasStartTime,
  holdLaunchPipe,
  type ProcessState,
  processState,
  requestStop,
} from '../launch/broker-identity.ts'
import { type LocalNode, nameOf } from './cluster-directory.ts'
import { fetchReadyz, isInUse } from './ports.ts'

const CLI_SCRIPT_PATH = packageFile('bin/vltava.cjs')
const IS_WINDOWS = process.platform === 'win32'

export class BrokerProcesses {
  readonly #children = new WeakMap<BrokerProcess, ChildProcess>()

  spawn(
    node: LocalNode,
    execPath: string,
    args: readonly string[],
    launchId: string,
    env?: NodeJS.ProcessEnv,
  ): BrokerProcess {
    const output = openSync(node.logFile, 'a')
    // Detached, so that Ctrl-C reaches only this process, which then shuts the nodes down gracefully. On Windows it also keeps
    // the broker out of libuv's job object, which would kill it when this process exits.
    const child = spawn(execPath, [CLI_SCRIPT_PATH, ...args, '--launch-id', launchId], {
      stdio: ['ignore', output, output],
      env,
      detached: true,
      windowsHide: true,
    })
    closeSync(output)
    child.on('error', () => {})
    if (child.pid === undefined)
      throw new VltavaError('INVALID_ARGUMENT', `${nameOf(node, 'Node')} could not be started.`)
    child.unref()
    const broker = { ...readProcessIdentity(child.pid), launchId }
    if (IS_WINDOWS) child.once('exit', holdLaunchPipe(broker, 'launcher'))
    this.#children.set(broker, child)
    return broker
  }

  state({ process: broker }: LocalNode): ProcessState {
    if (broker === null) return 'stopped'
    const child = this.#children.get(broker)
    if (child === undefined || hasStartTime(broker)) return processState(broker)
    // No system reuses the pid of a child before its parent has seen the exit.
    return child.exitCode === null && child.signalCode === null ? 'running' : 'stopped'
  }

  /**
   * Like `state`. If the pid is in use but may belong to another program (`unverified`), it also asks whatever listens on the broker's
   * port.
   */
  async probe(node: LocalNode): Promise<ProcessState> {
    const state = this.state(node)
    if (state !== 'unverified') return state
    // `http` means that another HTTP server has answered, and `silence` that no HTTP response came. A broker answers with its `runId`,
    // which identifies its process, and which it also writes into the lock file of its data directory.
    const response = await fetchReadyz(node.port)
    if (response === 'http') return 'stopped'
    if (response === 'silence') return (await isInUse(node.port)) ? 'unverified' : 'stopped'
    // The gateway has no lock, and so no run id to compare.
    if (response.runId === undefined) return 'unverified'
    const owner = readLockOwner(node)
    if (owner?.id !== response.runId) return 'stopped'
    return owner.pid === node.process?.pid ? 'running' : 'unverified'
  }

  /** Does nothing unless the state is `running`. On Windows, SIGTERM becomes a stop request. */
  signal(node: LocalNode, signal: NodeJS.Signals, state = this.state(node)): void {
    if (node.process === null || state !== 'running') return
    const { pid, launchId } = node.process
    try {
      if (IS_WINDOWS && signal === 'SIGTERM' && launchId !== undefined) requestStop(node.dataDir, launchId)
      else process.kill(pid, signal)
    } catch (cause) {
      const { code, message } = cause as NodeJS.ErrnoException
      // ESRCH means that the process has already exited.
      if (code === 'ESRCH') return
      const remedy = code === 'EPERM' ? ' Run this command as the user who started it.' : ''
      throw new VltavaError(
        'INVALID_REQUEST',
        `${nameOf(node)} (pid ${pid}) cannot be stopped: ${message}.${remedy}`,
        { cause },
      )
    }
  }
}

/** The owner of the lock on a node's data directory; null if the lock file is missing or being rewritten. */
export function readLockOwner({ dataDir }: LocalNode): ReturnType<typeof parseLockOwner> {
  try {
    return parseLockOwner(readFileSync(join(dataDir, 'lock'), 'utf8'))
  } catch {
    return null
  }
}

const TAIL_BYTES = 64 * 1024

/** The end of a process's log file, for the message that it has exited. */
export function lastLines(file: string, count: number): readonly string[] {
  if (!existsSync(file)) return []
  const fd = openSync(file, 'r')
  try {
    const bytes = Buffer.alloc(TAIL_BYTES)
    const read = readSync(fd, bytes, 0, TAIL_BYTES, Math.max(0, fstatSync(fd).size - TAIL_BYTES))
    return bytes.toString('utf8', 0, read).trimEnd().split('\n').slice(-count)
  } finally {
    closeSync(fd)
  }
}
