// Reads one log, from the tail cache or else from the segments. Segment reads stop before corrupt ranges, and are retried if a
// truncation, deletion or compaction changed the files meanwhile.
import { VltavaError } from '../../model/errors.ts'
import type { Offset, TopicPartition } from '../../model/ids.ts'
import type { LogWriter } from '../append/log-writer.ts'
import { findTimestamp, type TimestampAndOffset, type TimestampSearch } from '../append/timestamp-lookup.ts'
import { storageError } from '../files/storage-failure.ts'
import type { LogSegments } from '../segment/log-segment.ts'
import { SegmentRemovedError } from '../segment/pooled-file.ts'
import { readFromSegment } from '../segment/segment-reader.ts'
import type { ReadRange, TailCache } from '../segment/tail-cache.ts'
import type { LogCorruptionTracker } from '../upkeep/log-corruption-tracker.ts'
import type { LogStartTrimmer } from '../upkeep/log-start-trimmer.ts'

/** A read that hits corruption records it and retries; each attempt can find one more corrupt range. */
const READ_ATTEMPTS_MAX = 3

interface LogReaderOptions extends TopicPartition {
  readonly segments: LogSegments
  readonly tailCache: TailCache
  readonly writer: LogWriter
  readonly trimmer: LogStartTrimmer
  readonly corruptionTracker: LogCorruptionTracker
}

export class LogReader {
  readonly #options: LogReaderOptions

  constructor(options: LogReaderOptions) {
    this.#options = options
  }

  read(range: ReadRange): Uint8Array[] | Promise<Uint8Array[]> {
    return this.#options.tailCache.read(range) ?? this.#readFiles(range)
  }

  offsetForTimestamp(search: TimestampSearch): Promise<TimestampAndOffset | null> {
    const { segments, trimmer, corruptionTracker } = this.#options
    return this.#retryIfSegmentsChange(search.endOffset, (endOffset) =>
      findTimestamp(segments, { ...search, endOffset, startOffset: trimmer.firstReadableOffset }, (segment) =>
        corruptionTracker.verifySegment(segment),
      ),
    )
  }

  checkOffset(offset: Offset): void {
    const { trimmer, writer } = this.#options
    const { firstReadableOffset } = trimmer
    if (offset >= firstReadableOffset && offset <= writer.endOffset) return
    const holds = `holds ${firstReadableOffset} to ${writer.endOffset} (exclusive)`
    throw new VltavaError('OFFSET_OUT_OF_RANGE', `Offset ${offset} is outside of the log, which ${holds}.`)
  }

  #readFiles(range: ReadRange): Promise<Uint8Array[]> {
    return this.#retryIfSegmentsChange(range.endOffset, (endOffset) => {
      this.checkOffset(range.offset)
      return range.offset >= endOffset ? Promise.resolve([]) : this.#readSegment({ ...range, endOffset })
    })
  }

  /** Reads up to the end of the segment or the next corrupt range. */
  async #readSegment(range: ReadRange): Promise<Uint8Array[]> {
    const { segments, corruptionTracker } = this.#options
    for (let attempt = 1; ; attempt++) {
      const segment = segments.floor(range.offset)
      if (segment === undefined) throw new VltavaError('OFFSET_OUT_OF_RANGE')
      const segmentEndOffset = segments.next(segment)?.baseOffset ?? Number.POSITIVE_INFINITY
      const nextCorruptOffset = corruptionTracker.nextCorruptOffset(range.offset)
      try {
        return await readFromSegment(segment, {
          range: { ...range, endOffset: Math.min(range.endOffset, segmentEndOffset, nextCorruptOffset) },
          segmentEndOffset,
          validation: corruptionTracker.validationContext,
          startAfterCorruption: corruptionTracker.positionAfterCorruption(segment, range.offset),
        })
      } catch (error) {
        const isCorruption = error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE'
        if (!isCorruption || attempt === READ_ATTEMPTS_MAX) throw error
        await corruptionTracker.verifySegment(segment)
      }
    }
  }

  async #retryIfSegmentsChange<T>(endOffset: Offset, read: (endOffset: Offset) => Promise<T>): Promise<T> {
    const { segments, writer } = this.#options
    for (;;) {
      const { generation } = segments
      try {
        const found = await read(Math.min(endOffset, writer.endOffset))
        if (generation === segments.generation) return found
      } catch (error) {
        if (generation !== segments.generation) continue
        // No segment was removed or replaced during the read, so SegmentRemovedError means that the log was closed.
        throw error instanceof SegmentRemovedError ? logClosedError(this.#options) : storageError(error)
      }
    }
  }
}

/** The error of a closed log: its topic was deleted, the replica was reassigned, or the broker is stopping. */
export function logClosedError(log: TopicPartition): VltavaError {
  const message = `The log of partition ${log.partition} of topic ${log.topicId} is closed on this broker.`
  return new VltavaError('NOT_LEADER_OR_FOLLOWER', message, { definite: true })
}
