// Works out which offsets a replay may commit in one partition, from the outcomes of its records in offset order.
import type { Offset } from '../../model/ids.ts'

export class PartitionProgress {
  #topicOffset: Offset
  #hasPendingRecord = false
  readonly #sourcesWithPendingLetter = new Set<string>()
  readonly #sourceOffsets = new Map<string, Offset>()

  constructor(committedOffset: Offset) {
    this.#topicOffset = committedOffset
  }

  /** The offset for the topic's progress group: no record before it is pending. */
  get topicOffset(): Offset {
    return this.#topicOffset
  }

  /** Notes that the scan has seen everything before this offset. */
  reach(offset: Offset): void {
    if (!this.#hasPendingRecord) this.#topicOffset = Math.max(this.#topicOffset, offset)
  }

  leavePending(sourceGroup: string): void {
    this.#hasPendingRecord = true
    this.#sourcesWithPendingLetter.add(sourceGroup)
  }

  /** Notes that a letter is done. Returns false if no offset can say so, because an earlier letter of its source is pending. */
  finish(sourceGroup: string, offset: Offset): boolean {
    if (this.#sourcesWithPendingLetter.has(sourceGroup)) return false
    if (this.#hasPendingRecord) this.#sourceOffsets.set(sourceGroup, offset + 1)
    else this.reach(offset + 1)
    return true
  }

  /** The offsets of sources' groups that have moved since this object was made. */
  get sourceOffsets(): ReadonlyMap<string, Offset> {
    return this.#sourceOffsets
  }

  /** A draft for the next transaction, which may abort. */
  copy(): PartitionProgress {
    const copy = new PartitionProgress(this.#topicOffset)
    for (const sourceGroup of this.#sourcesWithPendingLetter) copy.leavePending(sourceGroup)
    return copy
  }
}
