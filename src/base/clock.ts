// All time and timers come from a `Clock`, so that the simulator can substitute virtual time.
//
// A test can also skip time with `advanceTime` of vltava/testing, for example to make a delayed job due (ADR 77). A skip moves the wall
// clock, but neither the monotonic clock nor its timers, so no session or timeout notices it. Brokers and clients register a
// `SkipListener`, which reports the work that must end before a skip, and the time at which their next work is due. Only the clocks of
// vltava/testing have skips.
import { assert } from './assert.ts'

/** A pending timer. Cancelling one that has fired or was cancelled does nothing. */
export interface Timer {
  cancel(): void
}

export interface Clock {
  /** Milliseconds from an arbitrary start; never goes backwards. Use it for every deadline and interval. */
  monotonicMs(): number
  /** Milliseconds since the Unix epoch; may jump either way. Use it for record timestamps and messages only. */
  wallMs(): number
  /** Calls back once, not earlier than `delayMs` from now. The delay is clamped to 0..2^31-1. */
  setTimer(delayMs: number, callback: () => void): Timer
  /** Calls back once after pending I/O events are handled. */
  afterPendingIo(callback: () => void): Timer
}

/** The longest delay that setTimeout supports, about 24.8 days. */
export const CLOCK_DELAY_MAX_MS = 2 ** 31 - 1

export function clampTimerDelayMs(delayMs: number): number {
  // Node treats NaN as 1 ms, which would turn a miscalculation into a busy loop.
  assert(!Number.isNaN(delayMs), 'the delay of a timer is not a number')
  return Math.min(Math.max(0, delayMs), CLOCK_DELAY_MAX_MS)
}

/** Keeps a rounding error in `nowMs` from choosing the same tick twice. */
const ROUNDING_MARGIN = 1e-4

/**
 * The time until the next multiple of `intervalMs`. Waking an idle process costs more than a periodic check does. So periodic work runs at
 * the multiples of its interval on the monotonic clock, where checks with related intervals (250, 500 and 1,000 ms) share one wake-up.
 */
export function untilNextTickMs(nowMs: number, intervalMs: number): number {
  return (Math.floor(nowMs / intervalMs + ROUNDING_MARGIN) + 1) * intervalMs - nowMs
}

/** At most this much of the time between two ticks counts. The rest was a pause. */
const COUNTED_PER_TICK_MAX_MS = 1_000

/** The longest time between two calls of `tick`. */
export const RUNNING_TIME_TICK_MS = 500

/**
 * A clock that stands still while its process does. A failure detector that used the plain monotonic clock would blame other nodes for the
 * silence that a pause of its own process, or of the whole machine, has caused.
 */
export class RunningTime {
  readonly #clock: Clock
  #countedMs = 0
  #tickedAtMs: number

  constructor(clock: Clock) {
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

/** Work that must end before time moves on. */
export interface Activity {
  /** A clause for an error message, such as "delayed records are being published". */
  readonly what: string
  /** Set if the work depends on the application, which may hold it up on purpose. The text changes whenever the work makes progress. */
  readonly progress?: string
}

/** What a worker reads. Only the brokers know whether records wait for it. */
export interface Subscription {
  readonly group: string | null
  readonly topics: readonly string[]
  /** The worker's assigned partitions; null for a queue. `nextOffset` is null while the worker takes no records from the partition. */
  readonly owned:
    | readonly { readonly topic: string; readonly partition: number; readonly nextOffset: number | null }[]
    | null
}

/** A queue whose workers wait for its rate limit. */
export interface RateWait {
  readonly queue: string
  /** The mean time between two jobs. */
  readonly intervalMs: number
}

export interface SkipListener {
  /** Called repeatedly while a test waits. Starts work that only waits for its interval, such as a commit. */
  flush?(): void
  activity?(): Activity | null
  rateWait?(): RateWait | null
  subscription?(): Subscription | null
  /** The time until the next delay or backoff ends, which is where a skip stops; Infinity if there is none. */
  dueInMs?(): number
  onSkip?(skippedMs: number): void
  /** Starts a periodic cleanup, such as retention, ahead of its interval. */
  cleanUp?(): void
}

export interface TimeSkips {
  readonly totalMs: number
  /** Whether a test has taken control of the wall clock, which all nodes share. It is then right by definition. */
  readonly isControlled: boolean
  readonly unskippedClock: Clock
  listen(listener: SkipListener): Timer
  /** Like `Clock.setTimer`, but skipped time counts. A skip drops the jitter, so that skipping exactly the delay fires it. */
  setTimer(delayMs: number, jitterMs: number, callback: () => void): Timer
}

export interface SkippableClock extends Clock {
  readonly timeSkips?: TimeSkips
}

export function timeSkipsOf(clock: SkippableClock): TimeSkips | undefined {
  return clock.timeSkips
}

export function skippedMs(clock: SkippableClock): number {
  return clock.timeSkips?.totalMs ?? 0
}

/** Monotonic time for the age of data, which includes skipped time. */
export function agingTimeMs(clock: SkippableClock): number {
  return clock.monotonicMs() + skippedMs(clock)
}

/** The clock without skips, for login tokens and certificates: their issuers know nothing of skips, and an expiry would end sessions. */
export function unskippedClock(clock: SkippableClock): Clock {
  return clock.timeSkips?.unskippedClock ?? clock
}
