import type { Clock, Timer } from '../clock.ts'

/** A timer that is this late shows that the process did not run: it was suspended, or its event loop was blocked. */
export const FROZEN_FROM_MS = 1_000

const TICK_MS = 1_000

/**
 * Measures the time in which the process was frozen, as a serverless function is between calls. Deadlines add this time, because no
 * broker could have answered in it. The watch keeps a timer from `start` to `stop`.
 */
export class FreezeWatch {
  readonly #clock: Clock
  #timer: Timer | null = null
  #dueMs = 0
  #frozenMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The total while the watch ran. It is right at once after a freeze, whichever timer or event comes first. */
  get frozenMs(): number {
    if (this.#timer === null) return this.#frozenMs
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#dueMs >= FROZEN_FROM_MS) {
      this.#frozenMs += nowMs - this.#dueMs
      this.#dueMs = nowMs
    }
    return this.#frozenMs
  }

  /** Does nothing while the watch runs. */
  start(): this {
    if (this.#timer !== null) return this
    this.#dueMs = this.#clock.monotonicMs() + TICK_MS
    this.#timer = this.#clock.setTimer(TICK_MS, () => {
      this.stop()
      this.start()
    })
    return this
  }

  stop(): void {
    this.#frozenMs = this.frozenMs
    this.#timer?.cancel()
    this.#timer = null
  }
}

/** Runs a call whose deadline moves by the time in which the process is frozen. @param call reads its deadline anew for each use */
export async function excusingFreezes<T>(
  clock: Clock,
  deadlineMs: number,
  call: (deadlineMs: () => number) => Promise<T>,
): Promise<T> {
  const watch = new FreezeWatch(clock).start()
  try {
    return await call(() => deadlineMs + watch.frozenMs)
  } finally {
    watch.stop()
  }
}
