// Decides whether the pid that a local cluster has recorded still belongs to its broker. Pids are reused, so a pid alone proves nothing.
// The proof is the start time of the process on Linux, a named pipe on Windows, and the command line elsewhere.
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import type { ProcessIdentity } from '../../base/process.ts'
import { isPidInUse, readProcessIdentity } from '../../io/platform/node/node-process.ts'
import { hasLaunchPipe } from './launch-pipe.ts'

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
