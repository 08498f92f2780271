// Rolls the active segment: decides when it is full or old enough, seals it and begins the next one (Kafka: LocalLog.roll).
import type { Clock } from '../../base/clock.ts'
import type { Offset } from '../../model/ids.ts'
import { HEADER_BYTES, maxTimestampOf } from '../../record/batch-format.ts'
import { readRange, removeIfPresent } from '../files/file-io.ts'
import type { StorageFailure } from '../files/storage-failure.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'
import { Segment } from '../segment/segment.ts'
import type { SegmentList } from '../segment/segment-list.ts'
import type { Round } from './append-queue.ts'
import type { Flusher } from './flusher.ts'
import type { LogSettings } from './log-settings.ts'

interface SegmentRollerOptions {
  readonly segments: SegmentList
  readonly flusher: Flusher
  readonly failure: StorageFailure
  readonly clock: Clock
}

/** All methods are called between writes of the log. */
export class SegmentRoller {
  readonly #options: SegmentRollerOptions
  /**
   * Monotonic milliseconds at which the first record of the active segment was appended; null while unknown. `segment.ms`
   * counts from here, so neither a jump of the wall clock nor the timestamps of producers roll segments.
   */
  #firstAppendMs: number | null = null

  constructor(options: SegmentRollerOptions) {
    this.#options = options
  }

  /** To be called when the first record of the active segment was appended. */
  began(): void {
    this.#firstAppendMs = this.#options.clock.monotonicMs()
  }

  /** Whether the round needs a new segment. An empty segment takes any round. */
  mustRollBefore(round: Round, { segmentBytes, segmentMs }: LogSettings): boolean {
    const { active } = this.#options.segments
    const { sizeBytes } = active.writable
    if (sizeBytes === 0) return false
    return (
      sizeBytes + round.sizeBytes > segmentBytes ||
      this.isOlderThan(segmentMs) ||
      active.isIndexFull ||
      round.endOffset - active.baseOffset > RELATIVE_OFFSET_MAX
    )
  }

  /** Whether the first record of the active segment is known to be this old. */
  isOlderThan(ms: number): boolean {
    return this.#firstAppendMs !== null && this.#options.clock.monotonicMs() - this.#firstAppendMs >= ms
  }

  /**
   * Reads the age of an active segment from before this start out of its first batch, once. A wall clock that is behind makes the
   * segment new.
   */
  async learnAge(): Promise<void> {
    const { segments, clock } = this.#options
    const { handle, sizeBytes } = segments.active.writable
    if (this.#firstAppendMs !== null || sizeBytes < HEADER_BYTES) return
    const header = await readRange(handle, { position: 0, endPosition: HEADER_BYTES })
    const timestampMs = maxTimestampOf(header, 0)
    const ageMs = timestampMs < 0 ? 0 : Math.max(0, clock.wallMs() - timestampMs)
    this.#firstAppendMs = clock.monotonicMs() - ageMs
  }

  /**
   * Begins a new segment. The old segment is durable before the new one exists. Recovery relies on that: a problem in a segment
   * with a successor is damage, not a torn tail.
   * @param baseOffset the log end offset.
   */
  async roll(baseOffset: Offset): Promise<void> {
    const { segments, flusher } = this.#options
    await flusher.flush()
    await flusher.hold()
    try {
      const sealed = segments.active
      const next = new Segment(segments.context, { baseOffset, endOffset: baseOffset })
      await this.#create(next)
      await sealed.writable.sealIndexes(baseOffset).catch((error: unknown) => {
        segments.context.log.warn('index-not-written', { path: sealed.files.offsetIndex, error })
      })
      sealed.seal(baseOffset)
      segments.push(next)
    } finally {
      flusher.release()
    }
  }

  async #create(segment: Segment): Promise<void> {
    const { segments, failure } = this.#options
    try {
      await segment.activate({ emptied: true })
    } catch (error) {
      // An empty segment left at this offset would contradict the log after a truncation below it.
      await removeIfPresent(segments.context.fileSystem, segment.files.log).catch((leftover: unknown) =>
        failure.trip(leftover),
      )
      throw error
    }
  }
}
