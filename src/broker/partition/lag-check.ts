// Periodically ticks the partitions whose state depends on time: a follower may lag for too long, a rejected ISR change may be
// retried, or a follower's leader may be silent while consumers wait. Idle partitions cost nothing.

import { setTimerAfterIo } from '../../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { RUNNING_TIME_TICK_MS, RunningTime } from '../../base/running-time.ts'
import { untilNextTickMs } from '../../base/ticks.ts'

/** One in this many checks covers all partitions, even idle ones, in case a call to `tickUntilIdle` was missed. */
const CHECKS_PER_FULL_CHECK = 20

export interface Tickable {
  tick(): void
  /** Whether `tick` would change nothing. Code that makes this false must call `tickUntilIdle`. */
  readonly isIdle: boolean
}

export class LagCheck {
  readonly #clock: Clock
  readonly #allPartitions: () => Iterable<Tickable>
  readonly #onBeforeCheck: () => void
  readonly #nonIdlePartitions = new Set<Tickable>()
  readonly #time: RunningTime
  #checkCount = 0
  #hasSkippedCheck = false
  #timer: Timer | null = null

  constructor(clock: Clock, allPartitions: () => Iterable<Tickable>, onBeforeCheck: () => void = () => {}) {
    this.#clock = clock
    this.#time = new RunningTime(clock)
    this.#allPartitions = allPartitions
    this.#onBeforeCheck = onBeforeCheck
  }

  tickUntilIdle(partition: Tickable): void {
    this.#nonIdlePartitions.add(partition)
  }

  start(): void {
    this.#check()
  }

  stop(): void {
    this.#timer?.cancel()
  }

  checkAllNow(): void {
    this.#tickPartitions(true)
  }

  #tickPartitions(isFull: boolean): void {
    for (const partition of isFull ? this.#allPartitions() : this.#nonIdlePartitions) {
      partition.tick()
      if (partition.isIdle) this.#nonIdlePartitions.delete(partition)
      else if (isFull) this.#nonIdlePartitions.add(partition)
    }
  }

  #check(): void {
    // The followers may have paused together with this process, so they get until the next check to catch up.
    this.#hasSkippedCheck = this.#time.tick() && !this.#hasSkippedCheck
    this.#onBeforeCheck()
    if (!this.#hasSkippedCheck) this.#tickPartitions(this.#checkCount++ % CHECKS_PER_FULL_CHECK === 0)
    const delayMs = untilNextTickMs(this.#clock.monotonicMs(), RUNNING_TIME_TICK_MS)
    // The timer fires after pending I/O, so that a local event loop stall does not look like follower lag.
    this.#timer = setTimerAfterIo(this.#clock, delayMs, () => this.#check())
  }
}
