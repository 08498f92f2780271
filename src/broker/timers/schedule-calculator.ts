// A schedule is a timer that repeats, by a cron pattern or at an interval. This file computes the times of its runs. A cron pattern takes
// about 0.2 ms, and up to 20 ms if it never matches, so the work is done in time slices, between which the event loop runs (JOB-13). All
// partitions of a broker share one calculator, so their slices do not add up.
import type { Clock } from '../../base/clock.ts'
import { intervalTimes, type NextTime } from '../../core/timers/schedules.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TimerSchedule } from '../../model/timers/schedule.ts'
import { cronTimes } from './cron-times.ts'

const SLICE_MS = 5
/** The least that one calculation counts for, so that a slice ends even if the clock is coarse or simulated. */
const COST_MIN_MS = 0.01

/** The times that were computed for a set of timers that are written or published together, whose schedules often have the same pattern. */
export type TimeCache = Map<string, number>

export class ScheduleCalculator {
  readonly #clock: Clock
  #spentMs = 0
  #nextSlice: Promise<void> | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Runs `plan` within a time slice, and gives it a function that returns the schedule's next time.
   * @returns the result of `plan`, or as a string the problem of the pattern or zone, worded to follow "The schedule".
   */
  async calculate<T extends object>(
    schedule: TimerSchedule,
    cache: TimeCache,
    plan: (nextTime: NextTime) => T,
  ): Promise<T | string> {
    while (this.#spentMs >= SLICE_MS) await this.#whenNextSlice()
    const startMs = this.#clock.monotonicMs()
    try {
      return plan(timesOf(schedule, cache))
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      return error.message
    } finally {
      this.#spentMs += Math.max(COST_MIN_MS, this.#clock.monotonicMs() - startMs)
    }
  }

  #whenNextSlice(): Promise<void> {
    this.#nextSlice ??= new Promise((resolve) =>
      this.#clock.afterPendingIo(() => {
        this.#spentMs = 0
        this.#nextSlice = null
        resolve()
      }),
    )
    return this.#nextSlice
  }
}

/** A parsed pattern takes 80 kB, so only its results are cached. */
function timesOf({ cron, timeZone, everyMs }: TimerSchedule, cache: TimeCache): NextTime {
  if (everyMs !== null) return intervalTimes(everyMs)
  let parsed: NextTime | undefined
  return (afterMs) => {
    const key = `${afterMs} ${timeZone} ${cron}`
    if (!cache.has(key)) {
      parsed ??= cronTimes(cron!, timeZone!)
      cache.set(key, parsed(afterMs))
    }
    return cache.get(key)!
  }
}
