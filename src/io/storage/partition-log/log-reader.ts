// Reads the segments of one log, for the reads that the tail cache cannot serve. A read stops before corrupt ranges, and is retried if a
// truncation, deletion or compaction changed the files meanwhile.
//
// A tiered log has a *gap* if some offsets are neither in the object store nor in the local segments. Reading them is an error.
//
// A read goes through `#readFiles` (retries after such changes), `#readSegment` (retries after new corruption) and `#readOnce`. A large one
// may find its batches in the ReadAhead.

import { VltavaError } from '../../../model/errors.ts'
import type { Offset, TopicPartition } from '../../../model/ids.ts'
import { SegmentRemovedError } from '../files/file-pool.ts'
import { storageError } from '../files/file-system.ts'
import { type HeldBuffer, LARGE_READ_BYTES, type ReadBuffers } from '../segment/read-buffers.ts'
import type { LogSegment } from '../segment/segment.ts'
import { readFromSegment } from '../segment/segment-reader.ts'
import { offsetAfter, type ReadRange } from '../segment/tail-cache.ts'
import type { LogContext } from './log-context.ts'
import type { LogCorruptionTracker } from './log-corruption.ts'
import type { LogWriter } from './log-writer.ts'
import { findTimestamp, type TimestampAndOffset, type TimestampSearch } from './timestamp-lookup.ts'

/** A read that hits corruption records it and retries; each attempt can find one more corrupt range. */
const READ_ATTEMPTS_MAX = 3

export class LogReader {
  readonly #context: LogContext
  readonly #writer: LogWriter
  readonly #health: LogCorruptionTracker
  /** Created by the first large file read, which most logs never have. */
  #readAhead: ReadAhead | null = null

  constructor(context: LogContext, writer: LogWriter, health: LogCorruptionTracker) {
    this.#context = context
    this.#writer = writer
    this.#health = health
  }

  read(range: ReadRange): Promise<Uint8Array[]> {
    return range.maxBytes < LARGE_READ_BYTES ? this.#readFiles(range, null) : this.#readFilesAndAhead(range)
  }

  offsetForTimestamp(search: TimestampSearch): Promise<TimestampAndOffset | null> {
    const { segments } = this.#context
    const found = this.#retryIfSegmentsChange(search.endOffset, (endOffset) => {
      const startOffset = Math.max(search.startOffset ?? 0, segments.firstReadableOffset)
      return findTimestamp(this.#context, this.#health, { ...search, startOffset, endOffset })
    })
    if (!segments.isInGap(segments.startOffset - 1)) return found
    return found.then((record) => {
      // The gap lies just before this record, and a record in the gap may have been the first to reach the timestamp.
      if (record !== null && segments.isInGap(record.offset - 1)) throw segments.gapError()
      return record
    })
  }

  close(): void {
    this.#readAhead?.close()
  }

  /**
   * Serves a large read, from the read-ahead if that has prefetched it. Then it announces the range that follows, unless the tail cache has
   * it. That range is prefetched only if this read was expected too, which shows a sequential reader.
   */
  async #readFilesAndAhead(range: ReadRange): Promise<Uint8Array[]> {
    const { tailCache } = this.#context
    this.#readAhead ??= this.#createReadAhead()
    const expected = this.#readAhead.claim(range)
    const batches = await this.#readFiles(range, expected?.prefetched ?? null)
    if (batches.length === 0) return batches
    const endOffset = Math.min(range.endOffset, this.#writer.endOffset)
    const next = { offset: offsetAfter(batches), endOffset, maxBytes: range.maxBytes, atLeastOneBatch: false }
    if (next.offset < endOffset && tailCache.read({ ...next, maxBytes: 0 }) === null)
      this.#readAhead.expect(next, expected !== null)
    return batches
  }

  #createReadAhead(): ReadAhead {
    const { segments, readBuffers } = this.#context
    return new ReadAhead(
      readBuffers,
      () => segments.generation + this.#health.corruptRangeChangeCount,
      async (range, buffer) =>
        await this.#readOnce(this.#segmentOf(range), range, (sizeBytes) => buffer.subarray(0, sizeBytes)),
    )
  }

  #readFiles(range: ReadRange, prefetched: PrefetchedRead | null): Promise<Uint8Array[]> {
    return this.#retryIfSegmentsChange(range.endOffset, (endOffset) => {
      this.#context.segments.checkOffset(range.offset, this.#writer.endOffset)
      if (range.offset >= endOffset) return Promise.resolve([])
      const read = (): Promise<Uint8Array[]> => this.#readSegment({ ...range, endOffset })
      if (prefetched === null) return read()
      return this.#readAhead!.batchesOf(prefetched, endOffset).then((batches) => batches ?? read())
    })
  }

  /** Records the corruption that it finds, and reads again. */
  async #readSegment(range: ReadRange): Promise<Uint8Array[]> {
    const { readBuffers } = this.#context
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
        await this.#health.verifySegment(segment)
      }
    }
  }

  #segmentOf({ offset }: ReadRange): LogSegment {
    const segment = this.#context.segments.floor(offset)
    if (segment === undefined) throw new VltavaError('OFFSET_OUT_OF_RANGE')
    return segment
  }

  /** Reads up to the end of the segment or the next corrupt range. Throws synchronously if the range starts in a known one. */
  #readOnce(
    segment: LogSegment,
    range: ReadRange,
    allocate: (sizeBytes: number) => Uint8Array,
  ): Promise<Uint8Array[]> {
    const { segments } = this.#context
    const segmentEndOffset = segments.next(segment)?.baseOffset ?? Number.POSITIVE_INFINITY
    const nextCorruptOffset = this.#health.nextCorruptOffset(range.offset)
    return readFromSegment(segment, {
      range: { ...range, endOffset: Math.min(range.endOffset, segmentEndOffset, nextCorruptOffset) },
      segmentEndOffset,
      validation: this.#health.validationContext,
      startAfterCorruption: this.#health.positionAfterCorruption(segment, range.offset),
      allocate,
    })
  }

  /** Repeats the read until `generation`, which changes when segments are removed or replaced, has stayed the same throughout. */
  async #retryIfSegmentsChange<T>(endOffset: Offset, read: (endOffset: Offset) => Promise<T>): Promise<T> {
    const { segments } = this.#context
    for (;;) {
      const { generation } = segments
      try {
        const found = await read(Math.min(endOffset, this.#writer.endOffset))
        if (generation === segments.generation) return found
      } catch (error) {
        if (generation !== segments.generation) continue
        // No segment was removed or replaced during the read, so SegmentRemovedError means that the log was closed.
        throw error instanceof SegmentRemovedError ? logClosedError(this.#context) : storageError(error)
      }
    }
  }
}

/** The error of a closed log: its topic was deleted, the replica was reassigned, or the broker is stopping. */
export function logClosedError(log: TopicPartition): VltavaError {
  const message = `The log of partition ${log.partition} of topic ${log.topicId} is closed on this broker.`
  return new VltavaError('NOT_LEADER_OR_FOLLOWER', message, { definite: true })
}

/** The number of readers that one log remembers. */
const READERS_MAX = 8

type ReadInto = (range: ReadRange, buffer: Uint8Array) => Promise<Uint8Array[]>

interface PrefetchedRead {
  readonly revision: number
  readonly endOffset: Offset
  /** Empty if the read failed. */
  readonly batches: Promise<Uint8Array[]>
  readonly held: HeldBuffer
  readonly buffer: Uint8Array
}

/** The read that a reader is expected to make next. */
interface ExpectedRead {
  readonly offset: Offset
  readonly maxBytes: number
  prefetched: PrefetchedRead | null
}

/**
 * Reads and verifies the next batches of a log while its reader is still busy with the previous ones. A reader is recognized by
 * a read that starts where an earlier one of the same size ended.
 *
 * A read-ahead is only a guess: it is dropped if it fails, or if the log has changed since it began. The reader then reads the
 * file itself, and gets any error from there.
 */
class ReadAhead {
  readonly #buffers: ReadBuffers
  /** Changes with every truncation, deletion, compaction and repair, and when corruption is found. */
  readonly #revision: () => number
  /** Reads the range from its segment into the buffer, without side effects. */
  readonly #read: ReadInto
  /** Oldest first. */
  readonly #expectedReads: ExpectedRead[] = []
  #isClosed = false

  constructor(buffers: ReadBuffers, revision: () => number, read: ReadInto) {
    this.#buffers = buffers
    this.#revision = revision
    this.#read = read
  }

  /**
   * Takes the expected read for this range, with its prefetched batches if there are any. Returns null unless the range continues an
   * earlier read. The size must match too, because the reader has reserved memory for only that much. From here on the reader accounts for
   * the buffer.
   */
  claim({ offset, maxBytes }: ReadRange): ExpectedRead | null {
    const index = this.#expectedReads.findIndex((expected) => expected.offset === offset)
    if (index === -1) return null
    const expected = this.#remove(index)
    if (expected.maxBytes === maxBytes) return expected
    this.#discard(expected)
    return null
  }

  /** Returns null unless the batches are what a read up to `endOffset` would find now. */
  async batchesOf(prefetched: PrefetchedRead, endOffset: Offset): Promise<Uint8Array[] | null> {
    const batches = await prefetched.batches
    if (batches.length === 0 || this.#isClosed || prefetched.revision !== this.#revision()) return null
    const nextOffset = offsetAfter(batches)
    const wasCutShort = nextOffset === prefetched.endOffset && nextOffset < endOffset
    return nextOffset > endOffset || wasCutShort ? null : batches
  }

  /** Expects a read of this range, and starts it now if `prefetches` is set and there is memory for it. */
  expect(range: ReadRange, prefetches: boolean): void {
    if (this.#isClosed) return
    const { offset, endOffset, maxBytes } = range
    if (this.#expectedReads.length === READERS_MAX) this.#discard(this.#remove(0))
    const expected: ExpectedRead = { offset, maxBytes, prefetched: null }
    this.#expectedReads.push(expected)
    if (!prefetches) return
    const held = this.#buffers.holdForReadAhead(maxBytes, () => this.#discard(expected))
    if (held === null) return
    expected.prefetched = {
      revision: this.#revision(),
      endOffset,
      // A batch above `maxBytes` is left to the reader, because it would not fit into the buffer.
      batches: this.#read({ offset, endOffset, maxBytes, atLeastOneBatch: false }, held.bytes).catch(
        () => [],
      ),
      held,
      buffer: held.bytes,
    }
  }

  close(): void {
    this.#isClosed = true
    while (this.#expectedReads.length > 0) this.#remove(0)
  }

  /** Gives up the buffer of a read-ahead that no reader will use, once its file read has ended. */
  #discard(expected: ExpectedRead): void {
    const { prefetched } = expected
    expected.prefetched = null
    if (prefetched === null) return
    const discard = (): void => this.#buffers.discard(prefetched.buffer)
    prefetched.batches.then(discard, discard)
  }

  #remove(index: number): ExpectedRead {
    const expected = this.#expectedReads.splice(index, 1)[0]!
    if (expected.prefetched !== null) this.#buffers.release(expected.prefetched.held)
    return expected
  }
}
