// Timers for deadlines, and what keeps a deadline fair when the process stalls or freezes, or when a disk or a link is slow.
import type { Clock, Timer } from '../clock.ts'

/** A single timer that wakes a loop at its earliest deadline. */
export class WakeTimer {
  readonly #clock: Clock
  readonly #onWake: () => void
  #timer: Timer | null = null
  #dueMs = Number.POSITIVE_INFINITY

  constructor(clock: Clock, onWake: () => void) {
    this.#clock = clock
    this.#onWake = onWake
  }

  /** Schedules the wake-up for monotonic time `dueMs`. A timer that is due earlier is kept, which is cheaper than a new one. */
  arm(dueMs: number): void {
    if (dueMs >= this.#dueMs) return
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = this.#clock.setTimer(dueMs - this.#clock.monotonicMs(), () => {
      this.#timer = null
      this.#dueMs = Number.POSITIVE_INFINITY
      this.#onWake()
    })
  }

  cancel(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#dueMs = Number.POSITIVE_INFINITY
  }
}

/** A timer for peer timeouts: it fires after pending I/O, so that messages received during a stall are read first. */
export function setTimerAfterIo(clock: Clock, delayMs: number, callback: () => void): Timer {
  let timer = clock.setTimer(delayMs, () => {
    timer = clock.afterPendingIo(callback)
  })
  return { cancel: () => timer.cancel() }
}

/** A timer this late means that the process was suspended or its event loop was blocked. */
export const FREEZE_THRESHOLD_MS = 1_000

const FREEZE_CHECK_INTERVAL_MS = 1_000

/** Measures how long the process was frozen (as between serverless invocations), so that deadlines can be extended. */
export class ProcessFreezeDetector {
  readonly #clock: Clock
  #timer: Timer | null = null
  #tickDueAtMs = 0
  #frozenMs = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The total time frozen since `start`. It includes a freeze that has just ended, even before the timer has fired. */
  get frozenMs(): number {
    if (this.#timer === null) return this.#frozenMs
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#tickDueAtMs >= FREEZE_THRESHOLD_MS) {
      this.#frozenMs += nowMs - this.#tickDueAtMs
      this.#tickDueAtMs = nowMs
    }
    return this.#frozenMs
  }

  start(): this {
    if (this.#timer !== null) return this
    this.#tickDueAtMs = this.#clock.monotonicMs() + FREEZE_CHECK_INTERVAL_MS
    this.#timer = this.#clock.setTimer(FREEZE_CHECK_INTERVAL_MS, () => {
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

/** The timeout is this multiple of the longest recent attempt, because an attempt may queue behind a similar one, and the times vary. */
const HEADROOM = 3
/** Enough for a dozen fsyncs of 5 s in a row. */
export const ADAPTIVE_TIMEOUT_MAX_MS = 60_000
/** A slow attempt is remembered for this multiple of its duration. Fast attempts prove nothing, because they may have needed no write. */
const MEMORY_FACTOR = 10

/**
 * Chooses the timeout of an operation that is retried. A fixed timeout fails every attempt once a disk or a link needs longer than it
 * allows. So this timeout follows the longest recent attempt, whether that attempt succeeded or timed out.
 */
export class AdaptiveTimeout {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  #longestMs = 0
  #forgetAtMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  /** The timeout for the next attempt: `minMs`, unless recent attempts were slow. */
  atLeast(minMs: number): number {
    if (this.#clock.monotonicMs() >= this.#forgetAtMs) return minMs
    return Math.max(minMs, Math.ceil(HEADROOM * this.#longestMs))
  }

  /** Records an attempt that ends now. It is ignored if it took less than half as long as the one that is remembered. */
  recordSince(startedAtMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    const tookMs = Math.min(nowMs - startedAtMs, ADAPTIVE_TIMEOUT_MAX_MS / HEADROOM)
    const isForgotten = nowMs >= this.#forgetAtMs
    if (!isForgotten && tookMs < this.#longestMs / 2) return
    this.#longestMs = isForgotten ? tookMs : Math.max(tookMs, this.#longestMs)
    this.#forgetAtMs = nowMs + MEMORY_FACTOR * this.#longestMs
  }

  /** Makes one attempt, and records it. */
  async run<T>(minMs: number, attempt: (timeoutMs: number) => Promise<T>): Promise<T> {
    const startedAtMs = this.#clock.monotonicMs()
    try {
      return await attempt(this.atLeast(minMs))
    } finally {
      this.recordSince(startedAtMs)
    }
  }
}
