// A schedule is a timer that repeats: when it is published, it is replaced by its successor, the timer of its next run (ADR 85). This file
// computes the successors for one round of publishing, before that round's transaction begins.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type DueTimer, describeProblem, type PublicationPlan } from '../../core/timers/publication.ts'
import { planRun } from '../../core/timers/schedules.ts'
import { decodeSchedule } from '../../core/timers/stored-timer.ts'
import { SCHEDULES_PER_ROUND_MAX } from '../../model/timers/schedule.ts'
import type { ScheduleCalculator, TimeCache } from './schedule-calculator.ts'

/** The most skipped runs that are counted for one schedule, because the counting does not yield to the event loop. */
const COUNTED_RUNS_MAX = 100

export interface PlannedTimers extends Pick<PublicationPlan, 'blocked'> {
  /** The timers to publish, in their original order. This includes those that do not repeat. */
  readonly ready: readonly DueTimer[]
  /** The schedules that only move on to their next run. */
  readonly tooLate: readonly DueTimer[]
}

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
