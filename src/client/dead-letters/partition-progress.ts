// A *replay* sends the letters of a dead-letter topic back to be processed again, and stores its progress as the committed offsets of
// consumer groups. This file works out which offsets it may commit in one partition, from the outcomes of the letters in offset order. A
// letter is *done* once it is replayed or skipped, and *pending* until then. A replay can select letters, so done and pending ones can
// alternate. The progress therefore has three levels:
// - The offset of the topic's progress group stops at the first pending letter.
// - Beyond that, each *source* (the topic and group that a letter failed in) has its own group, which stops at its first pending letter.
// - A letter that is done even after that gets a *mark*: its offset is listed in the metadata string of the topic group's commit.
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { OFFSET_METADATA_MAX_CHARACTERS } from '../../model/limits.ts'
import { encodeMarks } from './letter-marks.ts'
import type { DeadLetter, ProgressOffset, ScannedPartition } from './letter-scan.ts'

export class PartitionProgress {
  #topicOffset: Offset
  #hasPendingRecord = false
  readonly #sourcesWithPendingLetter = new Set<string>()
  readonly #sourceOffsets = new Map<string, Offset>()
  readonly #marks: Map<Offset, LeaderEpoch>

  constructor({ committedOffset, marks }: Pick<ScannedPartition, 'committedOffset' | 'marks'>) {
    this.#marks = new Map(marks)
    this.#topicOffset = committedOffset
  }

  /** The offset for the topic's progress group: no record before it is pending. */
  get topicOffset(): ProgressOffset {
    const ahead = [...this.#marks].filter(([offset]) => offset >= this.#topicOffset)
    return { offset: this.#topicOffset, metadata: encodeMarks(new Map(ahead)) }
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
    this.#marks.delete(offset)
    return true
  }

  /** Notes that a letter is done, where `finish` cannot. Returns false if the mark cannot be stored. */
  mark({ offset, leaderEpoch }: Pick<DeadLetter, 'offset' | 'leaderEpoch'>): boolean {
    this.#marks.set(offset, leaderEpoch)
    if (this.topicOffset.metadata!.length <= OFFSET_METADATA_MAX_CHARACTERS) return true
    this.#marks.delete(offset)
    return false
  }

  /**
   * Notes a letter that an earlier replay has done. If it has a mark, and no earlier letter of its source is pending any more, a committed
   * offset can move past it, and the mark is dropped.
   */
  pass(sourceGroup: string, offset: Offset): void {
    if (this.#marks.has(offset)) this.finish(sourceGroup, offset)
  }

  /** The offsets of sources' groups that have moved since this object was made. */
  get sourceOffsets(): ReadonlyMap<string, Offset> {
    return this.#sourceOffsets
  }

  /** A draft for the next transaction, which may abort. */
  copy(): PartitionProgress {
    const copy = new PartitionProgress({
      committedOffset: this.#topicOffset,
      marks: this.#marks,
    })
    for (const sourceGroup of this.#sourcesWithPendingLetter) copy.leavePending(sourceGroup)
    return copy
  }
}
