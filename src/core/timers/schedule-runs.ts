// Decides the due times of a schedule, which is a timer that repeats by a cron pattern or at an interval. Each publication of its record is
// a run. The due times only ever increase, whatever the clocks do, so no run is published twice.
import type { TimerSchedule } from '../../model/timers/schedule.ts'

/** The first time of a schedule that is later than `afterMs`. */
export type NextTime = (afterMs: number) => number

export interface ScheduleProgress {
  /** The next run. */
  readonly dueMs: number
  /** Every run up to this time was published or skipped; 0 before the first. */
  readonly doneUntilMs: number
}

export interface RunPlan {
  /** The due time of the run to publish; null if all are too late. */
  readonly runMs: number | null
  /** The other runs that are due. */
  readonly skippedCount: number
  readonly next: ScheduleProgress
}

/** An interval counts from 1970, so neither a late run nor a replacement shifts it. */
export function intervalTimes(everyMs: number): NextTime {
  return (afterMs) => (Math.floor(afterMs / everyMs) + 1) * everyMs
}

/**
 * The first due time of a schedule that a client creates or replaces. If the replaced schedule has a run that is due and not published yet,
 * that run is kept, so that a redeployment does not lose it (JOB-08).
 */
export function planUpsert(
  nextTime: NextTime,
  replaced: ScheduleProgress | null,
  nowMs: number,
): ScheduleProgress {
  const doneUntilMs = replaced?.doneUntilMs ?? 0
  // Computed in any case, because that validates the pattern.
  const dueMs = nextTime(Math.max(nowMs, doneUntilMs))
  return replaced !== null && replaced.dueMs <= nowMs ? replaced : { dueMs, doneUntilMs }
}

interface DueRun {
  readonly dueMs: number
  /** Not before `dueMs`. */
  readonly nowMs: number
  /** A pattern's runs must be counted one by one, so the count stops here. At least 1. */
  readonly countMax: number
}

/** Of the runs that are due, only the oldest that is at most `skipIfLateMs` late is published, and the others are skipped (JOB-10). */
export function planRun(
  nextTime: NextTime,
  { everyMs, skipIfLateMs }: Pick<TimerSchedule, 'everyMs' | 'skipIfLateMs'>,
  { dueMs, nowMs, countMax }: DueRun,
): RunPlan {
  let nextMs = nextTime(dueMs)
  // The runs after `dueMs` that are due too. An interval (`everyMs`) allows computing their number, but a cron pattern does not.
  let laterCount = 0
  if (everyMs !== null) laterCount = Math.floor(nowMs / everyMs) - Math.floor(dueMs / everyMs)
  else while (nextMs <= nowMs && ++laterCount < countMax) nextMs = nextTime(nextMs)
  const next = { dueMs: nextMs > nowMs ? nextMs : nextTime(nowMs), doneUntilMs: nowMs }
  const isTooLate = skipIfLateMs !== null && nowMs - dueMs > skipIfLateMs
  // The first run that is at most `skipIfLateMs` late. It may lie in the future, and then no run is published.
  const runMs = isTooLate ? nextTime(nowMs - skipIfLateMs - 1) : dueMs
  return runMs <= nowMs
    ? { runMs, skippedCount: laterCount, next }
    : { runMs: null, skippedCount: laterCount + 1, next }
}
