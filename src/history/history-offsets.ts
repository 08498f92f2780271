import type { HistoryEvent, HistoryKey } from './history.ts'

/** Tracks the largest acknowledged or read offset of each partition, which a consumer must reach to have seen everything. */
export class LargestOffsets {
  readonly #largest = new Map<HistoryKey, number>()
  #eventsProcessed = 0

  /** The largest offset by partition; -1 for a partition that was used but has no known offset. */
  get byKey(): ReadonlyMap<HistoryKey, number> {
    return this.#largest
  }

  update(events: readonly HistoryEvent[]): void {
    for (; this.#eventsProcessed < events.length; this.#eventsProcessed++)
      this.#processEvent(events[this.#eventsProcessed]!)
  }

  #processEvent({ operation }: HistoryEvent): void {
    if (!('steps' in operation)) return
    for (const step of operation.steps) {
      if (step[0] === 'send') {
        this.#observeOffset(step[1], step[3] ?? -1)
        continue
      }
      for (const [key, records] of Object.entries(step[1] ?? {})) {
        for (const [offset] of records) this.#observeOffset(key, offset)
      }
    }
  }

  #observeOffset(key: HistoryKey, offset: number): void {
    const before = this.#largest.get(key)
    if (before === undefined || offset > before) this.#largest.set(key, offset)
  }
}
