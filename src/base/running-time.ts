// A clock that stands still while its process does. A failure detector that used the plain monotonic clock would blame other nodes for the
// silence that a pause of its own process, or of the whole machine, has caused.
import type { Clock } from './clock.ts'

/** At most this much of the time between two ticks counts. The rest was a pause. */
const COUNTED_PER_TICK_MAX_MS = 1_000

/** The longest time between two calls of `tick`. */
export const RUNNING_TIME_TICK_MS = 500

export class RunningTime {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #countedMs = 0
  #tickedAtMs: number

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.#tickedAtMs = clock.monotonicMs()
  }

  get nowMs(): number {
    return this.#countedMs + Math.min(this.#clock.monotonicMs() - this.#tickedAtMs, COUNTED_PER_TICK_MAX_MS)
  }

  /** Returns whether the process has paused since the last tick. */
  tick(): boolean {
    const nowMs = this.#clock.monotonicMs()
    const passedMs = nowMs - this.#tickedAtMs
    this.#countedMs += Math.min(passedMs, COUNTED_PER_TICK_MAX_MS)
    this.#tickedAtMs = nowMs
    return passedMs > COUNTED_PER_TICK_MAX_MS
  }
}
