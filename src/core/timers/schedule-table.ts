// The schedules (repeating timers) among the timers of one target topic, in memory. With this table, replacing a schedule reads nothing
// from the log, and listing the schedules does not pass over the other timers.
import type { Offset, TopicId } from '../../model/ids.ts'
import { MEMORY_BYTES_PER_ITEM } from '../../model/memory-budgets.ts'
import type { ScheduleProgress } from './schedule-runs.ts'
import { type IdHash, TimerTable } from './timer-table.ts'

export class ScheduleTable {
  /** The next run of each schedule. The entries have no flags. */
  readonly timers: TimerTable
  /**
   * For each schedule, the time up to which its runs were published or skipped (`doneUntilMs`), in place of a due time. A second packed
   * table saves an object for each schedule.
   */
  readonly #done: TimerTable

  constructor(topicId: TopicId) {
    this.timers = new TimerTable(topicId)
    this.#done = new TimerTable(topicId)
  }

  get sizeBytes(): number {
    if (this.timers.size === 0) return 0
    return MEMORY_BYTES_PER_ITEM.timerTarget + this.timers.sizeBytes + this.#done.sizeBytes
  }

  get(id: IdHash): ScheduleProgress | null {
    const timer = this.timers.get(id)
    return timer && { dueMs: timer.dueMs, doneUntilMs: this.#done.get(id)!.dueMs }
  }

  set(id: IdHash, offset: Offset, { dueMs, doneUntilMs }: ScheduleProgress): void {
    this.timers.set(id, offset, dueMs, 0)
    this.#done.set(id, offset, doneUntilMs, 0)
  }

  delete(id: IdHash): void {
    this.timers.delete(id)
    this.#done.delete(id)
  }
}
