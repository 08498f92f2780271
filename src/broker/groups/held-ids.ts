// A job's id can stay taken until every queue has finished the job. A queue without workers then makes senders and schedules skip further
// jobs with that id. This file remembers such a job for each queue and topic, so that the problem can be reported. Nothing is stored: after
// a change of coordinator, the next skipped send or run is noted again.
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'

/** One entry for each queue and topic. The oldest are forgotten first. */
const ENTRIES_MAX = 1_000

export interface HeldJob {
  readonly partition: PartitionIndex
  readonly offset: Offset
}

export class HeldIds {
  readonly #jobs = new Map<string, HeldJob>()

  add(groupId: string, topicId: TopicId, job: HeldJob): void {
    const key = `${topicId}/${groupId}`
    this.#jobs.delete(key)
    this.#jobs.set(key, job)
    if (this.#jobs.size > ENTRIES_MAX) this.#jobs.delete(this.#jobs.keys().next().value!)
  }

  /** The queue may have finished the job since. */
  latest(groupId: string, topicId: TopicId): HeldJob | undefined {
    return this.#jobs.get(`${topicId}/${groupId}`)
  }
}
