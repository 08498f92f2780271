import type { Clock } from '../../base/clock.ts'

/** A clock with virtual time. It advances only while code waits. */
export interface SimulationClock extends Clock {
  /** Resolves after `ms` of virtual time, unless the clock's process is killed first. */
  sleep(ms: number): Promise<void>
}

export function withSleep(clock: Clock): SimulationClock {
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    setTimer: (delayMs, callback) => clock.setTimer(delayMs, callback),
    afterPendingIo: (callback) => clock.afterPendingIo(callback),
    sleep: (ms) => new Promise((resolve) => clock.setTimer(ms, resolve)),
  }
}
