import type { HistoryEvent, HistoryKey } from './history.ts'

/** Tracks the largest acknowledged or read offset of each partition, which a consumer must reach to have seen everything. */
export class LargestOffsets {
  readonly #largest = new Map<HistoryKey, number>()
  #eventsTaken = 0

  /** The largest offset by partition; -1 for a partition that was used but has no known offset. */
  get byKey(): ReadonlyMap<HistoryKey, number> {
    return this.#largest
  }

  update(events: readonly HistoryEvent[]): void {
    for (; this.#eventsTaken < events.length; this.#eventsTaken++) this.#take(events[this.#eventsTaken]!)
  }

  #take({ operation }: HistoryEvent): void {
    if (!('steps' in operation)) return
    for (const step of operation.steps) {
      if (step[0] === 'send') {
        this.#see(step[1], step[3] ?? -1)
        continue
      }
      for (const [key, records] of Object.entries(step[1] ?? {})) {
        for (const [offset] of records) this.#see(key, offset)
      }
    }
  }

  #see(key: HistoryKey, offset: number): void {
    const before = this.#largest.get(key)
    if (before === undefined || offset > before) this.#largest.set(key, offset)
  }
}
