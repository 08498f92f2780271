// An upsert is a record with which a client creates or replaces a schedule. This file computes when each such schedule first runs.

import { invalid, type Refusal } from '../../core/timers/publication.ts'
import { planUpsert, type ScheduleProgress } from '../../core/timers/schedules.ts'
import type { TimerIndex } from '../../core/timers/timer-index.ts'
import type { ScheduleUpsert } from '../../core/timers/timer-intake.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ScheduleCalculator, TimeCache } from './schedule-calculator.ts'
import type { TimerClock } from './timer-clock.ts'

export interface ScheduleUpsertOptions {
  readonly timerClock: TimerClock
  readonly calculator: ScheduleCalculator
}

/** The first run of each schedule, by the index of its record. A refusal fails the whole batch, so the others may then be missing. */
export type FirstRuns = ReadonlyMap<number, ScheduleProgress | Refusal>

/**
 * Plans the first run of each upsert in a batch. The caller must keep the replaced schedules from running until the batch is appended.
 * @throws VltavaError NOT_ENOUGH_REPLICAS, which producers retry
 */
export async function planFirstRuns(
  options: ScheduleUpsertOptions,
  index: TimerIndex,
  upserts: readonly ScheduleUpsert[],
): Promise<FirstRuns> {
  const { timerClock, calculator } = options
  const nowMs = timerClock.scheduleStartMs()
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
