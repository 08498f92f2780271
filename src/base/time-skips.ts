// The hooks through which `advanceTime` of vltava/testing reaches brokers and clients (ADR 77). A test calls it to skip time, for example
// to make a delayed job due. A skip moves the wall clock, but neither the monotonic clock nor its timers, so no session or timeout notices
// it. Brokers and clients register a `SkipListener`, which reports the work that must end before a skip, and the time at which their next
// work is due. Only the clocks of vltava/testing have skips.
import type { Clock, Timer } from './clock.ts'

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
