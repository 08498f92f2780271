// A schedule is a timer that repeats, by a cron pattern or at an interval. This file computes the times of its runs. A cron pattern takes
// about 0.2 ms, and up to 20 ms if it never matches, so the work is done in time slices, between which the event loop runs (JOB-13). All
// partitions of a broker share one calculator, so their slices do not add up.
//
// A *timer* is a record whose delivery is delayed. To *publish* it is to write it to its target topic once it is due. A schedule's
// `doneUntilMs` is the time up to which all its runs were published or skipped.
import type { Clock } from '../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  type DueTimer,
  describeProblem,
  invalid,
  type PublicationPlan,
  type Refusal,
} from '../../core/timers/publication.ts'
import {
  intervalTimes,
  type NextTime,
  planRun,
  planUpsert,
  type ScheduleProgress,
} from '../../core/timers/schedules.ts'
import { decodeSchedule } from '../../core/timers/stored-timer.ts'
import type { TimerIndex } from '../../core/timers/timer-index.ts'
import type { ScheduleUpsert } from '../../core/timers/timer-intake.ts'
import { VltavaError } from '../../model/errors.ts'
import { SCHEDULES_PER_ROUND_MAX, type TimerSchedule } from '../../model/timers.ts'
import { cronTimes } from './cron-times.ts'

const SLICE_MS = 5
/** The least that one calculation counts for, so that a slice ends even if the clock is coarse or simulated. */
const COST_MIN_MS = 0.01

/** The times that were computed for a set of timers that are written or published together, whose schedules often have the same pattern. */
type TimeCache = Map<string, number>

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

/** The most skipped runs that are counted for one schedule, because the counting does not yield to the event loop. */
const COUNTED_RUNS_MAX = 100

/** `blocked` has the schedules whose times cannot be computed. The caller sets them aside, and tries them again later. */
interface PlannedTimers extends Pick<PublicationPlan, 'blocked'> {
  /** The timers to publish, in their original order. This includes those that do not repeat. */
  readonly ready: readonly DueTimer[]
  /** The schedules that only move on to their next run. */
  readonly tooLate: readonly DueTimer[]
}

/**
 * When a schedule is published, it is replaced by its successor, the timer of its next run (ADR 85). This computes the successors for one
 * round of publishing, before that round's transaction begins.
 */
export async function planSuccessors(
  timers: readonly DueTimer[],
  nowMs: number,
  calculator: ScheduleCalculator,
  cpu: ChecksumsAndCodecs,
): Promise<PlannedTimers> {
  const ready: DueTimer[] = []
  const tooLate: DueTimer[] = []
  const blocked: { timer: DueTimer; reason: string }[] = []
  const cache: TimeCache = new Map()
  // Counting skipped runs may cost about as much as computing the successors of a full round.
  const countMax = Math.min(COUNTED_RUNS_MAX, Math.ceil(SCHEDULES_PER_ROUND_MAX / timers.length))
  for (const due of timers) {
    const { entry, timer } = due
    if (timer.schedule === undefined) {
      ready.push(due)
      continue
    }
    const { definition } = timer.schedule
    const schedule = decodeSchedule(definition, cpu)
    const plan = await calculator.calculate(schedule, cache, (nextTime) =>
      planRun(nextTime, schedule, { dueMs: timer.dueMs, nowMs, countMax }),
    )
    if (typeof plan === 'string') {
      blocked.push({ timer: due, reason: describeProblem(timer, plan, cpu) })
      continue
    }
    // Several runs can be due, as after an outage. Only the oldest one that is at most the schedule's `skipIfLateMs` late is published, and
    // the others are skipped. `runMs` is the time of that run; null if all of them are too late.
    const { runMs, skippedCount, next } = plan
    const successor = { ...timer, dueMs: next.dueMs, schedule: { definition, doneUntilMs: next.doneUntilMs } }
    if (runMs === null) tooLate.push({ entry, timer, successor, skippedCount })
    else ready.push({ entry, timer: { ...timer, dueMs: runMs }, successor, skippedCount })
  }
  return { ready, tooLate, blocked }
}

/** The first run of each schedule, by the index of its record. A refusal fails the whole batch, so the others may then be missing. */
export type FirstRuns = ReadonlyMap<number, ScheduleProgress | Refusal>

/**
 * Plans the first run of each upsert in a batch. An upsert is a record with which a client creates or replaces a schedule. The caller must
 * keep the replaced schedules from running until the batch is appended.
 * @param nowMs null without a recent reading of the controllers' clocks. By a local clock that is ahead, the first runs would be missed.
 * @param index has the existing schedules. If a replaced one has a run that is due and not published yet, that run is kept.
 * @throws VltavaError NOT_ENOUGH_REPLICAS, which producers retry
 */
export async function planFirstRuns(
  calculator: ScheduleCalculator,
  nowMs: number | null,
  index: TimerIndex,
  upserts: readonly ScheduleUpsert[],
): Promise<FirstRuns> {
  if (nowMs === null)
    throw new VltavaError(
      'NOT_ENOUGH_REPLICAS',
      'A schedule cannot begin until most controllers agree on the time. Try again, and check that they run and that their clocks are right.',
    )
  const runs = new Map<number, ScheduleProgress>()
  const cache: TimeCache = new Map()
  for (const { recordIndex, topicId, id, schedule } of upserts) {
    const run = await calculator.calculate(schedule, cache, (nextTime) =>
      planUpsert(nextTime, index.findSchedule(topicId, id), nowMs),
    )
    // A string says why the schedule is invalid.
    if (typeof run === 'string') return new Map([[recordIndex, invalid(run)]])
    runs.set(recordIndex, run)
  }
  return runs
}
