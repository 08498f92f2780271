// Decides whether the pid that a local cluster has recorded still belongs to its broker, and asks that broker to stop where there are no
// signals. Pids are reused, so a pid alone proves nothing. The proof is the start time of the process on Linux, a named pipe on Windows,
// and the command line elsewhere. A launch id is a random id of one start of the broker, which the launching command gives it.
import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, openSync, writeFileSync } from 'node:fs'
import { readFile, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import type { ProcessIdentity } from '../../base/process.ts'
import { isPidInUse, readProcessIdentity } from '../../io/platform/node/node-process.ts'

const PS_TIMEOUT_MS = 5_000
/** The wait for a pid to disappear is bounded, because another program may get the pid meanwhile. */
const EXIT_POLLS_MAX = 100
const EXIT_POLL_MS = 20

export interface BrokerProcess extends ProcessIdentity {
  /** Random, and passed to the broker as --launch-id. Releases before 0.4.0 did not write this field to cluster.json. */
  readonly launchId?: string
}

/** `unverified` means that the pid is in use, perhaps by another program. Only a `running` process may get a signal. */
export type ProcessState = 'running' | 'stopped' | 'unverified'

export function processState(broker: BrokerProcess): ProcessState {
  const { pid, launchId } = broker
  if (!isPidInUse(pid)) return 'stopped'
  if (hasStartTime(broker)) {
    const { bootId, startTime } = readProcessIdentity(pid)
    return bootId === broker.bootId && startTime === broker.startTime ? 'running' : 'stopped'
  }
  if (launchId === undefined) return 'unverified'
  if (process.platform !== 'win32') return stateFromCommandLine(pid, launchId)
  const hasPipe = hasLaunchPipe({ pid, launchId })
  if (hasPipe === null) return 'unverified'
  return hasPipe ? 'running' : 'stopped'
}

/**
 * Waits until a stopped broker's pid is gone. Its pipe or command line disappears shortly before the system has closed its files and
 * sockets.
 */
export async function whenExitCompletes(broker: BrokerProcess): Promise<void> {
  if (hasStartTime(broker)) return
  for (let i = 0; i < EXIT_POLLS_MAX && isPidInUse(broker.pid); i++) await delay(EXIT_POLL_MS)
}

/** Whether the identity came from Linux's /proc. */
export function hasStartTime({ bootId, startTime }: ProcessIdentity): boolean {
  return bootId !== '' && startTime !== ''
}

function stateFromCommandLine(pid: number, launchId: string): ProcessState {
  // Without -ww, ps may cut the line at the width of the terminal.
  const ps = spawnSync(existsSync('/bin/ps') ? '/bin/ps' : 'ps', ['-ww', '-o', 'args=', '-p', String(pid)], {
    encoding: 'utf8',
    timeout: PS_TIMEOUT_MS,
  })
  if (ps.status !== 0) return isPidInUse(pid) ? 'unverified' : 'stopped'
  return ps.stdout.includes(` --launch-id ${launchId}`) ? 'running' : 'stopped'
}

/**
 * On Windows, Node cannot read the start time or the command line of another process. So a broker proves its identity by holding a named
 * pipe whose name has its pid and its launch id. The kernel keeps the pipe while the broker hangs, and removes it when the broker dies. The
 * pipe carries no data.
 */
interface Launch {
  readonly pid: number
  readonly launchId: string
}

/** The launcher holds a second pipe while its child lives, which covers the time that the broker needs to load its code. */
const HOLDERS = ['launcher', 'broker'] as const
type Holder = (typeof HOLDERS)[number]

function pipePath({ pid, launchId }: Launch, holder: Holder): string {
  return `\\\\.\\pipe\\vltava-${holder}-${pid}-${launchId}`
}

/** Holds the pipe until this process exits, or the returned function is called. */
export function holdLaunchPipe(launch: Launch, holder: Holder): () => void {
  const server = createServer((socket) => socket.destroy())
  server.listen(pipePath(launch, holder)).unref()
  return () => void server.close()
}

/** Whether the broker or its launcher holds a pipe for this launch. Null if this user is not allowed to find out. */
function hasLaunchPipe(launch: Launch): boolean | null {
  for (const holder of HOLDERS) {
    try {
      closeSync(openSync(pipePath(launch, holder), 'r'))
      return true
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException
      // EBUSY: the pipe exists, but its holder has not accepted the earlier connections.
      if (code !== 'ENOENT') return code === 'EBUSY' ? true : null
    }
  }
  return false
}

const STOP_FILE_POLL_MS = 100

/**
 * Windows has no SIGTERM: libuv turns it into TerminateProcess. So the stopping command writes this file beside the broker's data
 * directory, and the broker polls for it. Only a user who may change the cluster's files can write there. The file contains the launch id,
 * so that an old request does not stop a later start.
 */
export function stopFilePath(nodeDataDir: string): string {
  return `${nodeDataDir}.stop`
}

export function requestStop(nodeDataDir: string, launchId: string): void {
  writeFileSync(stopFilePath(nodeDataDir), launchId)
}

/** Resolves once a stop of this launch is requested, or the signal aborts. */
export async function whenStopRequested(
  nodeDataDir: string,
  launchId: string,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted && !(await takeStopRequest(nodeDataDir, launchId))) await delay(STOP_FILE_POLL_MS)
}

export async function takeStopRequest(nodeDataDir: string, launchId: string): Promise<boolean> {
  const path = stopFilePath(nodeDataDir)
  if ((await readFile(path, 'utf8').catch(() => null)) !== launchId) return false
  // A file that stays behind is harmless.
  await rm(path).catch(() => {})
  return true
}

/** Returns a function that waits for a signal or, in a local cluster on Windows, for the stop request that replaces it. */
export function listenForStop(
  { launchId, dataDir }: { readonly launchId?: string; readonly dataDir?: string },
  interrupted: AbortSignal,
): () => Promise<void> {
  if (process.platform !== 'win32' || launchId === undefined || dataDir === undefined)
    return () => whenAborted(interrupted)
  holdLaunchPipe({ pid: process.pid, launchId }, 'broker')
  return () => whenStopRequested(dataDir, launchId, interrupted)
}

function whenAborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve()
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }))
}
