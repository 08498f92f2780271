import type { HistoryEvent, TopicPartitionKey } from './history.ts'

/** Tracks the largest acknowledged or read offset of each partition, which a consumer must reach to have seen everything. */
export class LargestOffsets {
  readonly #largestByPartition = new Map<TopicPartitionKey, number>()
  #processedEventCount = 0

  /** The largest offset by partition; -1 for a partition that was used but has no known offset. */
  get byPartition(): ReadonlyMap<TopicPartitionKey, number> {
    return this.#largestByPartition
  }

  update(events: readonly HistoryEvent[]): void {
    for (; this.#processedEventCount < events.length; this.#processedEventCount++)
      this.#processEvent(events[this.#processedEventCount]!)
  }

  #processEvent({ operation }: HistoryEvent): void {
    if (!('steps' in operation)) return
    for (const step of operation.steps) {
      // A step is `['send', partition, value, offset]`, whose offset may be unknown, or `['poll', records]`, with the records by partition.
      if (step[0] === 'send') {
        this.#observeOffset(step[1], step[3] ?? -1)
        continue
      }
      for (const [key, records] of Object.entries(step[1] ?? {})) {
        for (const [offset] of records) this.#observeOffset(key, offset)
      }
    }
  }

  #observeOffset(key: TopicPartitionKey, offset: number): void {
    const before = this.#largestByPartition.get(key)
    if (before === undefined || offset > before) this.#largestByPartition.set(key, offset)
  }
}
