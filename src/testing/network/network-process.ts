import type { Clock, Timer } from '../../base/clock.ts'

/** A machine outlives the processes that run on it. */
export interface NetworkMachine {
  readonly name: string
  isPoweredOff: boolean
}

/** A participant in the simulated network: one process, from its start until it terminates. */
export interface NetworkProcess {
  readonly name: string
  /** All network callbacks into the process run from timers of this clock, so pausing the clock pauses the process. */
  readonly clock: Clock
  readonly machine: NetworkMachine
  isAlive: boolean
}

/** The callback is skipped if the process has terminated by then. */
export function setProcessTimer(process: NetworkProcess, delayMs: number, callback: () => void): Timer {
  return process.clock.setTimer(delayMs, () => {
    if (process.isAlive) callback()
  })
}
