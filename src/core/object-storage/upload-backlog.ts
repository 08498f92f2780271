// The records of a partition that are below the last stable offset and not in the object store yet: how long they have waited, and when to
// upload them. Ages come from the monotonic clock, because record timestamps say nothing about when a record arrived.
import type { Offset } from '../../model/ids.ts'
import { BACKLOG_SAMPLES_MAX } from '../../model/object-storage/upload-limits.ts'

/** No record between the previous sample and `endOffset` was seen before `seenAtMs`. */
interface Sample {
  endOffset: Offset
  readonly seenAtMs: number
}

export interface UploadPolicy {
  readonly objectBytes: number
  readonly intervalMs: number
}

export interface BacklogExtent {
  readonly startOffset: Offset
  readonly endOffset: Offset
  readonly sizeBytes: number
}

export class UploadBacklog {
  #samples: Sample[] = []
  #sizeBytes = 0
  #isInherited = false
  readonly #epochStartOffset: Offset

  /**
   * @param epochStartOffset where the current leadership began. Records below it are due at once, or frequent elections could postpone
   * their upload for ever.
   */
  constructor(epochStartOffset: Offset) {
    this.#epochStartOffset = epochStartOffset
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  update({ startOffset, endOffset, sizeBytes }: BacklogExtent, nowMs: number): void {
    const isEmpty = startOffset >= endOffset
    this.#sizeBytes = isEmpty ? 0 : sizeBytes
    this.#isInherited = startOffset < this.#epochStartOffset
    this.#samples = isEmpty ? [] : this.#samples.filter((sample) => sample.endOffset > startOffset)
    if (endOffset <= (this.#samples.at(-1)?.endOffset ?? startOffset)) return
    this.#samples.push({ endOffset, seenAtMs: nowMs })
    if (this.#samples.length > BACKLOG_SAMPLES_MAX) this.#mergeClosestSamples()
  }

  /** The age of the oldest record; 0 without one. It can be too high while a long backlog drains. */
  ageMs(nowMs: number): number {
    return nowMs - (this.#samples[0]?.seenAtMs ?? nowMs)
  }

  isDue({ objectBytes, intervalMs }: UploadPolicy, nowMs: number): boolean {
    if (this.#samples.length === 0) return false
    return this.#isInherited || this.#sizeBytes >= objectBytes || this.ageMs(nowMs) >= intervalMs
  }

  /** Merges the two neighbours that together cover the least time. */
  #mergeClosestSamples(): void {
    const samples = this.#samples
    const spans = samples.slice(2).map((after, i) => after.seenAtMs - samples[i]!.seenAtMs)
    const first = spans.indexOf(Math.min(...spans))
    samples[first]!.endOffset = samples[first + 1]!.endOffset
    samples.splice(first + 1, 1)
  }
}
