import { assert } from '../../base/assert.ts'
import { type Clock, clampTimerDelayMs, type Timer } from '../../base/clock.ts'

interface ManualClockOptions {
  /** The initial value of `monotonicMs()`. Default 0. */
  readonly monotonicMs?: number
  /** The initial value of `wallMs()`, in milliseconds since the Unix epoch. Default 2026-01-01T00:00:00Z. */
  readonly wallMs?: number
}

interface ManualTimer extends Timer {
  readonly sequenceNumber: number
  readonly dueMs: number
  readonly callback: () => void
}

/** `advance` fails after this many callbacks at one instant, which indicates a zero-delay timer loop. */
const CALLBACKS_PER_INSTANT_MAX = 100_000

/**
 * A fake clock that moves only when the test advances it. Callbacks run inside `advance` and `runPending`, never synchronously
 * inside `setTimer` or `afterPendingIo`.
 */
export class ManualClock implements Clock {
  #monotonicMs: number
  #wallMinusMonotonicMs: number
  #timersCreated = 0
  #isAdvancing = false
  /** Sorted by due time, then by creation. */
  readonly #timers: ManualTimer[] = []
  readonly #afterIoCallbacks: ManualTimer[] = []

  constructor(options: ManualClockOptions = {}) {
    this.#monotonicMs = options.monotonicMs ?? 0
    this.#wallMinusMonotonicMs = (options.wallMs ?? Date.UTC(2026, 0, 1)) - this.#monotonicMs
  }

  monotonicMs(): number {
    return this.#monotonicMs
  }

  wallMs(): number {
    return Math.floor(this.#monotonicMs + this.#wallMinusMonotonicMs)
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = this.#createTimer(this.#timers, clampTimerDelayMs(delayMs), callback)
    const later = this.#timers.findIndex((other) => other.dueMs > timer.dueMs)
    this.#timers.splice(later === -1 ? this.#timers.length : later, 0, timer)
    return timer
  }

  afterPendingIo(callback: () => void): Timer {
    const timer = this.#createTimer(this.#afterIoCallbacks, 0, callback)
    this.#afterIoCallbacks.push(timer)
    return timer
  }

  /** The number of timers and `afterPendingIo` callbacks that have neither run nor been cancelled. */
  get pendingTimers(): number {
    return this.#timers.length + this.#afterIoCallbacks.length
  }

  /** When the next timer is due, in monotonic time; null if there is none. */
  get nextTimerMs(): number | null {
    return this.#timers[0]?.dueMs ?? null
  }

  /**
   * Advances monotonic and wall time, and runs due callbacks in order, including timers set by those callbacks. During each
   * callback the clock shows its due time. If a callback throws, the error propagates and time stops there.
   * @param ms 0 or more; 0 runs only the callbacks that are already due
   * @throws AssertionError if called from a callback, or if a zero-delay timer keeps rescheduling itself
   */
  advance(ms: number): void {
    assert(ms >= 0 && Number.isFinite(ms), `advance takes 0 or more milliseconds, got ${ms}`)
    const endMs = this.#monotonicMs + ms
    this.#runNonReentrant(() => {
      let callbacksNow = 0
      for (;;) {
        const next = this.#afterIoCallbacks[0] ?? this.#timers[0]
        if (next === undefined || next.dueMs > endMs) break
        callbacksNow = next.dueMs > this.#monotonicMs ? 0 : callbacksNow + 1
        assert(callbacksNow < CALLBACKS_PER_INSTANT_MAX, 'a timer keeps starting itself anew without a delay')
        this.#monotonicMs = Math.max(this.#monotonicMs, next.dueMs)
        next.cancel()
        next.callback()
      }
      this.#monotonicMs = endMs
    })
  }

  /** Runs the queued `afterPendingIo` callbacks in order. Callbacks that they add wait for the next call. */
  runPending(): void {
    const created = this.#timersCreated
    this.#runNonReentrant(() => {
      for (
        let next = this.#afterIoCallbacks[0];
        next !== undefined && next.sequenceNumber <= created;
        next = this.#afterIoCallbacks[0]
      ) {
        next.cancel()
        next.callback()
      }
    })
  }

  /** Moves the wall clock forward, or back with a negative number, as an operator or NTP would. Timers are not affected. */
  jumpWall(ms: number): void {
    this.#wallMinusMonotonicMs += ms
  }

  #runNonReentrant(body: () => void): void {
    assert(!this.#isAdvancing, 'a callback of the clock must not advance the clock')
    this.#isAdvancing = true
    try {
      body()
    } finally {
      this.#isAdvancing = false
    }
  }

  #createTimer(queue: ManualTimer[], delayMs: number, callback: () => void): ManualTimer {
    const timer: ManualTimer = {
      sequenceNumber: ++this.#timersCreated,
      dueMs: this.#monotonicMs + delayMs,
      callback,
      cancel() {
        const at = queue.indexOf(timer)
        if (at !== -1) queue.splice(at, 1)
      },
    }
    return timer
  }
}
