// Reads one log, from the tail cache (its latest batches, in memory) or else from the segments. Segment reads stop before corrupt ranges,
// and are retried if a truncation, deletion or compaction changed the files meanwhile.
// A tiered log has a gap if some offsets are neither in the object store nor in the local segments. Reading them is an error.
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import type { LogWriter } from '../append/log-writer.ts'
import type { SegmentTimes } from '../append/segment-times.ts'
import { findTimestamp, type TimestampAndOffset, type TimestampSearch } from '../append/timestamp-lookup.ts'
import { storageError } from '../files/storage-failure.ts'
import type { LogSegment, LogSegments } from '../segment/log-segment.ts'
import { SegmentRemovedError } from '../segment/pooled-file.ts'
import { LARGE_READ_BYTES, type ReadBuffers } from '../segment/read-buffers.ts'
import { readFromSegment } from '../segment/segment-reader.ts'
import type { ReadRange, TailCache } from '../segment/tail-cache.ts'
import type { LogCorruptionTracker } from '../upkeep/log-corruption-tracker.ts'
import type { LogStartTrimmer } from '../upkeep/log-start-trimmer.ts'
import { offsetAfter, type PrefetchedRead, ReadAhead } from './read-ahead.ts'

/** A read that hits corruption records it and retries; each attempt can find one more corrupt range. */
const READ_ATTEMPTS_MAX = 3

interface LogReaderOptions extends TopicPartition {
  readonly segments: LogSegments
  readonly segmentTimes: SegmentTimes
  readonly tailCache: TailCache
  readonly readBuffers: ReadBuffers
  readonly writer: LogWriter
  readonly trimmer: LogStartTrimmer
  readonly corruptionTracker: LogCorruptionTracker
}

export class LogReader {
  readonly #options: LogReaderOptions
  /** Created by the first large file read, which most logs never have. */
  #readAhead: ReadAhead | null = null

  constructor(options: LogReaderOptions) {
    this.#options = options
  }

  read(range: ReadRange): Uint8Array[] | Promise<Uint8Array[]> {
    const cached = this.#options.tailCache.read(range)
    if (cached !== null) return cached
    return range.maxBytes < LARGE_READ_BYTES ? this.#readFiles(range, null) : this.#readFilesAndAhead(range)
  }

  offsetForTimestamp(search: TimestampSearch): Promise<TimestampAndOffset | null> {
    const { trimmer } = this.#options
    const found = this.#retryIfSegmentsChange(search.endOffset, (endOffset) => {
      const startOffset = Math.max(search.startOffset ?? 0, trimmer.firstReadableOffset)
      return findTimestamp(this.#options, { ...search, startOffset, endOffset })
    })
    if (!trimmer.isInGap(trimmer.startOffset - 1)) return found
    return found.then((record) => {
      // The gap lies just before this record, and a record in the gap may have been the first to reach the timestamp.
      if (record !== null && trimmer.isInGap(record.offset - 1)) throw gapError(trimmer)
      return record
    })
  }

  checkOffset(offset: Offset): void {
    const { trimmer, writer } = this.#options
    const { firstReadableOffset } = trimmer
    if (offset >= firstReadableOffset && offset <= writer.endOffset) return
    if (trimmer.isInGap(offset)) throw gapError(trimmer)
    const holds = `holds ${firstReadableOffset} to ${writer.endOffset} (exclusive)`
    throw new VltavaError('OFFSET_OUT_OF_RANGE', `Offset ${offset} is outside of the log, which ${holds}.`)
  }

  close(): void {
    this.#readAhead?.close()
  }

  /**
   * Serves a large read, from the read-ahead if that has prefetched it. Then it announces the range that follows, unless the tail cache has
   * it. That range is prefetched only if this read was expected too, which shows a sequential reader.
   */
  async #readFilesAndAhead(range: ReadRange): Promise<Uint8Array[]> {
    const { tailCache, writer } = this.#options
    this.#readAhead ??= this.#createReadAhead()
    const expected = this.#readAhead.claim(range)
    const batches = await this.#readFiles(range, expected?.prefetched ?? null)
    if (batches.length === 0) return batches
    const endOffset = Math.min(range.endOffset, writer.endOffset)
    const next = { offset: offsetAfter(batches), endOffset, maxBytes: range.maxBytes, atLeastOneBatch: false }
    if (next.offset < endOffset && tailCache.read({ ...next, maxBytes: 0 }) === null)
      this.#readAhead.expect(next, expected !== null)
    return batches
  }

  #createReadAhead(): ReadAhead {
    const { segments, corruptionTracker, readBuffers } = this.#options
    return new ReadAhead({
      buffers: readBuffers,
      revision: () => segments.generation + corruptionTracker.corruptRangeChangeCount,
      read: async (range, buffer) =>
        await this.#readOnce(this.#segmentOf(range), range, (sizeBytes) => buffer.subarray(0, sizeBytes)),
    })
  }

  #readFiles(range: ReadRange, prefetched: PrefetchedRead | null): Promise<Uint8Array[]> {
    return this.#retryIfSegmentsChange(range.endOffset, (endOffset) => {
      this.checkOffset(range.offset)
      if (range.offset >= endOffset) return Promise.resolve([])
      const read = (): Promise<Uint8Array[]> => this.#readSegment({ ...range, endOffset })
      if (prefetched === null) return read()
      return this.#readAhead!.batchesOf(prefetched, endOffset).then((batches) => batches ?? read())
    })
  }

  /** Records the corruption that it finds, and reads again. */
  async #readSegment(range: ReadRange): Promise<Uint8Array[]> {
    const { corruptionTracker, readBuffers } = this.#options
    for (let attempt = 1; ; attempt++) {
      const segment = this.#segmentOf(range)
      let buffer: Uint8Array | undefined
      const read = this.#readOnce(segment, range, (sizeBytes) => {
        if (buffer !== undefined) readBuffers.discard(buffer)
        buffer = readBuffers.take(sizeBytes)
        return buffer
      })
      try {
        const batches = await read
        if (batches.length === 0 && buffer !== undefined) readBuffers.discard(buffer)
        return batches
      } catch (error) {
        const isCorruption = error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE'
        if (!isCorruption || attempt === READ_ATTEMPTS_MAX) throw error
        await corruptionTracker.verifySegment(segment)
      }
    }
  }

  #segmentOf({ offset }: ReadRange): LogSegment {
    const segment = this.#options.segments.floor(offset)
    if (segment === undefined) throw new VltavaError('OFFSET_OUT_OF_RANGE')
    return segment
  }

  /** Reads up to the end of the segment or the next corrupt range. Throws synchronously if the range starts in a known one. */
  #readOnce(
    segment: LogSegment,
    range: ReadRange,
    allocate: (sizeBytes: number) => Uint8Array,
  ): Promise<Uint8Array[]> {
    const { segments, corruptionTracker } = this.#options
    const segmentEndOffset = segments.next(segment)?.baseOffset ?? Number.POSITIVE_INFINITY
    const nextCorruptOffset = corruptionTracker.nextCorruptOffset(range.offset)
    return readFromSegment(segment, {
      range: { ...range, endOffset: Math.min(range.endOffset, segmentEndOffset, nextCorruptOffset) },
      segmentEndOffset,
      validation: corruptionTracker.validationContext,
      startAfterCorruption: corruptionTracker.positionAfterCorruption(segment, range.offset),
      allocate,
    })
  }

  /** Repeats the read until `generation`, which changes when segments are removed or replaced, has stayed the same throughout. */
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

/** The error for an offset in the gap. OFFSET_OUT_OF_RANGE would make consumers skip records that nobody has deleted. */
function gapError({ remoteRange, startOffset }: LogStartTrimmer): VltavaError {
  return new VltavaError(
    'CORRUPT_MESSAGE',
    `Offsets ${remoteRange!.endOffset} to ${startOffset - 1} are neither in the object store nor on this broker's disk. ` +
      `Start a replica that has them, or seek to offset ${startOffset}.`,
  )
}

/** The error of a closed log: its topic was deleted, the replica was reassigned, or the broker is stopping. */
export function logClosedError(log: TopicPartition): VltavaError {
  const message = `The log of partition ${log.partition} of topic ${log.topicId} is closed on this broker.`
  return new VltavaError('NOT_LEADER_OR_FOLLOWER', message, { definite: true })
}
