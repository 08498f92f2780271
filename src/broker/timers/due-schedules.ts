// Gives each due schedule of a round its successor, before the round's transaction begins.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { type DueTimer, describeProblem, type PublicationPlan } from '../../core/timers/publication.ts'
import { planRun } from '../../core/timers/schedule-runs.ts'
import { decodeSchedule } from '../../core/timers/stored-timer.ts'
import { SCHEDULES_PER_ROUND_MAX } from '../../model/timers/schedule.ts'
import type { ScheduleCalculator, TimeCache } from './schedule-calculator.ts'

/** The skipped runs of one pattern are counted in one slice. */
const COUNTED_RUNS_MAX = 100

export interface PlannedTimers extends Pick<PublicationPlan, 'blocked'> {
  /** In their order, with the timers that do not repeat. */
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
  // Counting may cost a round about as much as the successors of a full one.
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
    const { runMs, skippedCount, next } = plan
    const successor = { ...timer, dueMs: next.dueMs, schedule: { definition, doneUntilMs: next.doneUntilMs } }
    if (runMs === null) tooLate.push({ entry, timer, successor, skippedCount })
    else ready.push({ entry, timer: { ...timer, dueMs: runMs }, successor, skippedCount })
  }
  return { ready, tooLate, blocked }
}
