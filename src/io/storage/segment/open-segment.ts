// A segment whose log file is open, with its size and both indexes in memory. The index files lag behind until `writeIndexes`. The log file
// lags behind by the write buffer, which has the latest batches while they are only in memory and in the journal.
//
// An entry of the time index has an offset, and the largest timestamp of the batches before it.
import { assert } from '../../../base/assert.ts'
import { concatBytes } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { crc32c } from '../../../base/crc32c.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  HEADER_BYTES,
  maxTimestampOf,
} from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import type { FilePool, PooledFile } from '../files/file-pool.ts'
import {
  directoryOf,
  type FileSystem,
  type ReadableFile,
  readSmallFile,
  writeFully,
} from '../files/file-system.ts'
import { hasValidCrc, type ScannedBatch } from './batch-scan.ts'
import { removeIndexFiles, type SegmentFilePaths, segmentFiles } from './segment-files.ts'
import {
  OFFSET_INDEX_ENTRY_BYTES,
  OffsetIndex,
  type OffsetPosition,
  TIME_INDEX_ENTRY_BYTES,
  TimeIndex,
  timeIndexTrailer,
  UNKNOWN_MAX_TIMESTAMP,
} from './segment-indexes.ts'

export interface OpenSegmentContext {
  readonly fileSystem: FilePool
  readonly directory: string
  readonly indexIntervalBytes: number
  /** Absent for a log that does not use the journal. */
  readonly writeBuffers?: WriteBufferUsage | undefined
}

/** What readers may use of an open segment. */
export interface SegmentView {
  readonly baseOffset: Offset
  readonly path: string
  /** Also reads the batches that are still in the write buffer. */
  readonly handle: ReadableFile
  /** The size of the whole batches, in the file or the write buffer, excluding a write in flight. */
  readonly sizeBytes: number
  /** -1 if the segment has no records; UNKNOWN_MAX_TIMESTAMP if a batch was corrupt when it was indexed. */
  readonly maxTimestampMs: number
  readonly offsetIndex: OffsetIndex
  readonly timeIndex: TimeIndex
  /** Discards an offset index that contradicts the batches. Reads then scan from the start of the segment. */
  dropOffsetIndex(): Promise<void>
}

type IndexedBatch = Pick<ScannedBatch, 'baseOffset' | 'position' | 'sizeBytes' | 'maxTimestampMs'>

export class OpenSegment implements SegmentView, ReadableFile {
  readonly files: SegmentFilePaths
  readonly baseOffset: Offset
  readonly file: PooledFile
  readonly writeBuffer: WriteBuffer
  readonly #fileSystem: FileSystem
  readonly #indexIntervalBytes: number
  #offsetIndex: OffsetIndex
  #timeIndex: TimeIndex
  #sizeBytes: number
  #maxTimestampMs = -1
  #lastIndexEntryPosition = 0
  #offsetEntriesWritten = 0
  #timeEntriesWritten = 0
  /** The checksum of the time entries already in the file; null if it must be recomputed. */
  #writtenTimeIndexCrc: number | null = 0
  /** The offset below which the index files describe batches; Infinity if they have content that could not be loaded. */
  #indexFilesEndOffset: Offset = 0
  #areIndexesDownsampled = false

  constructor(context: OpenSegmentContext, baseOffset: Offset, file: PooledFile, sizeBytes: number) {
    this.files = segmentFiles(context.directory, baseOffset)
    this.baseOffset = baseOffset
    this.file = file
    this.writeBuffer = new WriteBuffer(context.writeBuffers ?? { usedBytes: 0 })
    this.#fileSystem = context.fileSystem
    this.#indexIntervalBytes = context.indexIntervalBytes
    this.#sizeBytes = sizeBytes
    this.#offsetIndex = new OffsetIndex(baseOffset)
    this.#timeIndex = new TimeIndex(baseOffset)
  }

  get path(): string {
    return this.files.log
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  get fileSizeBytes(): number {
    return this.#sizeBytes - this.writeBuffer.length
  }

  get handle(): ReadableFile {
    return this
  }

  /** Reads from the file or from the write buffer; a read that spans both is short. */
  read(target: Uint8Array, position: number, isLookup?: boolean): Promise<number> {
    if (this.writeBuffer.length === 0) return this.file.read(target, position, isLookup)
    const at = position - this.fileSizeBytes
    if (at < 0) return this.file.read(target.subarray(0, -at), position, isLookup)
    const buffered = this.writeBuffer.bytes.subarray(at, at + target.length)
    target.set(buffered)
    return Promise.resolve(buffered.length)
  }

  get offsetIndex(): OffsetIndex {
    return this.#offsetIndex
  }

  get timeIndex(): TimeIndex {
    return this.#timeIndex
  }

  get indexBytes(): number {
    return this.#offsetIndex.memoryBytes + this.#timeIndex.memoryBytes
  }

  /** An estimate, from the index entries that are not in the file. */
  get bytesSinceIndexWrite(): number {
    return (
      (this.#offsetIndex.count - this.#offsetEntriesWritten) *
      Math.max(this.#indexIntervalBytes, HEADER_BYTES)
    )
  }

  get maxTimestampMs(): number {
    return this.#maxTimestampMs
  }

  /** Indexes a written or verified batch. Must be called in file order. */
  indexBatch(batch: IndexedBatch): void {
    // Only the batch with the base offset of the segment may have an entry for position 0.
    const isIndexable = batch.position > 0 || batch.baseOffset === this.baseOffset
    if (isIndexable && batch.position - this.#lastIndexEntryPosition >= this.#indexIntervalBytes) {
      this.#lastIndexEntryPosition = batch.position
      this.#offsetIndex.append(batch.baseOffset, batch.position)
      this.#timeIndex.append({ timestampMs: this.#maxTimestampMs, offset: batch.baseOffset })
    }
    this.#maxTimestampMs = Math.max(this.#maxTimestampMs, batch.maxTimestampMs)
    this.#sizeBytes = Math.max(this.#sizeBytes, batch.position + batch.sizeBytes)
  }

  /** Indexes a whole batch from the file. Its timestamp counts only if its checksum is right. */
  indexUnverifiedBatch(batch: ScannedBatch, cpu: ChecksumsAndCodecs): void {
    this.indexBatch(batch)
    if (!hasValidCrc(batch, cpu)) this.markTimestampsUnknownFrom(batch.baseOffset)
  }

  /** Call for a corrupt batch. From there on the time index has a timestamp above all real ones, so that no lookup by time skips it. */
  markTimestampsUnknownFrom(offset: Offset): void {
    this.#timeIndex.truncate(offset)
    this.#setValidTimeEntriesOnDisk(Math.min(this.#timeEntriesWritten, this.#timeIndex.count))
    this.#timeIndex.append({ timestampMs: UNKNOWN_MAX_TIMESTAMP, offset: offset + 1 })
    this.#maxTimestampMs = UNKNOWN_MAX_TIMESTAMP
  }

  indexAppendedBatches(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      const sizeBytes = batchSizeOf(bytes, at)
      this.indexBatch({
        baseOffset: baseOffsetOf(bytes, at),
        position: this.#sizeBytes,
        sizeBytes,
        maxTimestampMs: maxTimestampOf(bytes, at),
      })
      at += sizeBytes
    }
  }

  /**
   * Loads the index files. If either is missing or the time index is invalid, the in-memory indexes stay unchanged.
   * @param endOffset an upper bound of the offsets in the segment.
   */
  async loadIndexes(endOffset: Offset): Promise<void> {
    const { baseOffset } = this
    const offsetBytes = await readSmallFile(this.#fileSystem, this.files.offsetIndex)
    const timeBytes = await readSmallFile(this.#fileSystem, this.files.timeIndex)
    const timeIndex = timeBytes && TimeIndex.fromBytes(timeBytes, { baseOffset, endOffset })
    if (offsetBytes !== null || timeBytes !== null) this.#indexFilesEndOffset = Number.POSITIVE_INFINITY
    if (offsetBytes === null || timeIndex === null) return
    this.#offsetIndex = OffsetIndex.fromBytes(offsetBytes, { baseOffset, sizeBytes: this.#sizeBytes })
    // The time index file has seen every batch below `coveredOffset`.
    const { coveredOffset } = timeIndex
    if (this.#offsetIndex.count * OFFSET_INDEX_ENTRY_BYTES === offsetBytes.length)
      this.#indexFilesEndOffset = Math.max(coveredOffset, this.#offsetIndex.last.offset)
    // Indexing resumes at the last offset entry, and takes the max timestamp below it from the time index. A power loss may have
    // kept a newer offset index than time index.
    this.#offsetIndex.truncate(coveredOffset + 1)
    this.#timeIndex = timeIndex
    this.#lastIndexEntryPosition = this.#offsetIndex.last.position
    this.#maxTimestampMs = this.#timeIndex.last?.timestampMs ?? -1
    this.#offsetEntriesWritten = this.#offsetIndex.count
    this.#setValidTimeEntriesOnDisk(this.#timeIndex.count)
  }

  /** Whether the loaded index files may describe batches at or after the offset. */
  indexFilesExceed(endOffset: Offset): boolean {
    return this.#indexFilesEndOffset > endOffset
  }

  /**
   * Drops the entries at or beyond `offset`, and sometimes earlier ones. Returns the last remaining one, from which the caller must
   * re-index the batches.
   */
  truncateIndexes(offset: Offset): OffsetPosition {
    assert(
      !this.#areIndexesDownsampled,
      'a thinned time index does not know the largest time below each offset entry',
    )
    // `truncate` keeps the offset entries below its argument. It keeps a time entry at the argument too, which covers only earlier batches.
    this.#offsetIndex.truncate(offset)
    const timeEntries = this.#timeIndex.count
    this.#timeIndex.truncate(this.#offsetIndex.last.offset)
    // Sealing moves the last time entry to the end of the segment, so its record may be anywhere after the previous entry.
    if (this.#timeIndex.count === timeEntries - 1)
      this.#offsetIndex.truncate((this.#timeIndex.last?.offset ?? this.baseOffset) + 1)
    const last = this.#offsetIndex.last
    this.#timeIndex.truncate(last.offset)
    this.#lastIndexEntryPosition = last.position
    this.#maxTimestampMs = this.#timeIndex.last?.timestampMs ?? -1
    this.#offsetEntriesWritten = Math.min(this.#offsetEntriesWritten, this.#offsetIndex.count)
    this.#setValidTimeEntriesOnDisk(Math.min(this.#timeEntriesWritten, this.#timeIndex.count))
    return last
  }

  /** Drops every second entry in memory. The indexes still serve lookups, but must no longer be truncated or written. */
  downsampleIndexes(): void {
    this.#areIndexesDownsampled = true
    this.#offsetIndex = this.#offsetIndex.downsampled()
    this.#timeIndex = this.#timeIndex.downsampled()
  }

  async dropOffsetIndex(): Promise<void> {
    this.#offsetIndex = new OffsetIndex(this.baseOffset)
    await this.removeIndexFiles()
  }

  /** Truncates the log file durably. The caller truncates the indexes before, and rebuilds their end afterwards. */
  async truncate(position: number): Promise<void> {
    await this.file.truncate(position)
    await this.file.sync()
    const leftBytes = await this.file.size()
    assert(
      leftBytes === position,
      `${this.files.log} has ${leftBytes} bytes after a truncation to ${position}`,
    )
    this.#sizeBytes = position + this.writeBuffer.length
  }

  discardWriteBuffer(): void {
    this.#sizeBytes = this.fileSizeBytes
    this.writeBuffer.consume(this.writeBuffer.length)
  }

  /** Appends the new entries to the index files. No fsync is needed, because `loadIndexes` validates them. */
  async writeIndexes(): Promise<void> {
    assert(!this.#areIndexesDownsampled, 'thinned indexes do not match their files')
    const offsetEntries = this.#offsetIndex.count
    const added = this.#offsetIndex.toBytes(this.#offsetEntriesWritten)
    const position = this.#offsetEntriesWritten * OFFSET_INDEX_ENTRY_BYTES
    // The time index goes first, because `loadIndexes` ignores the offset entries that it does not reach.
    if (added.length > 0 || this.#timeIndex.count !== this.#timeEntriesWritten) await this.#writeTimeIndex()
    await this.#write(this.files.offsetIndex, added, position)
    this.#offsetEntriesWritten = offsetEntries
  }

  async #writeTimeIndex(): Promise<void> {
    const written = this.#timeEntriesWritten
    const count = this.#timeIndex.count
    if (count === 0) return
    const added = this.#timeIndex.toBytes(written)
    const crc =
      this.#writtenTimeIndexCrc === null
        ? crc32c(this.#timeIndex.toBytes(0))
        : crc32c(added, this.#writtenTimeIndexCrc)
    // If the last time entry lies before the last offset entry, `repeated` says that its timestamp holds up to there. The trailer has the
    // checksum of all entries. Neither counts as written, so the next write overwrites both.
    const repeated = this.#timeIndex.repeatedEntryBytes(this.#offsetIndex.last.offset)
    const bytes = concatBytes([added, repeated, timeIndexTrailer(crc32c(repeated, crc))])
    await this.#write(this.files.timeIndex, bytes, written * TIME_INDEX_ENTRY_BYTES)
    this.#timeEntriesWritten = count
    this.#writtenTimeIndexCrc = crc
  }

  /** Records that only the first `count` entries of the time index file are valid; the next write overwrites the rest. */
  #setValidTimeEntriesOnDisk(count: number): void {
    if (count !== this.#timeEntriesWritten) this.#writtenTimeIndexCrc = count === 0 ? 0 : null
    this.#timeEntriesWritten = count
  }

  /** Completes the index files after the last append. */
  async sealIndexes(endOffset: Offset): Promise<void> {
    if (endOffset > this.baseOffset) {
      this.#timeIndex.seal({ timestampMs: this.#maxTimestampMs, offset: endOffset })
      // Rewrite the whole time index file, because sealing may have changed an entry that it already holds.
      this.#setValidTimeEntriesOnDisk(0)
    }
    await this.writeIndexes()
  }

  /** Whether `sealIndexes` has completed the index files, so that `maxTimestampMs` covers all batches. */
  isSealed(endOffset: Offset): boolean {
    return endOffset === this.baseOffset || this.#timeIndex.last?.offset === endOffset
  }

  async removeIndexFiles(): Promise<void> {
    this.#offsetEntriesWritten = 0
    this.#setValidTimeEntriesOnDisk(0)
    await removeIndexFiles(this.#fileSystem, this.files)
  }

  /** Call before offsets are reused. Index files that a power loss brought back would pass as indexes of the new batches. */
  async removeIndexFilesDurably(): Promise<void> {
    await this.removeIndexFiles()
    await this.#fileSystem.syncDirectory(directoryOf(this.files.log))
  }

  async #write(path: string, bytes: Uint8Array, position: number): Promise<void> {
    if (bytes.length === 0) return
    const handle = await this.#fileSystem.open(path, 'create')
    try {
      await writeFully(handle, [bytes], position)
      await handle.truncate(position + bytes.length)
    } finally {
      await handle.close()
    }
  }
}

const MIN_CAPACITY_BYTES = 512
/** Small buffers grow by a factor of four, because allocating one costs more than filling it. */
const DOUBLING_MIN_BYTES = 8 * 1024
const NO_BYTES = new Uint8Array(0)

/** The memory of all write buffers of a data directory. */
export interface WriteBufferUsage {
  usedBytes: number
}

/**
 * A small append is made durable in the journal, and written to its segment file only later. Until then, its bytes wait in the write buffer
 * of the log's active segment, which is a growable array.
 */
export class WriteBuffer {
  readonly #usage: WriteBufferUsage
  /** Bytes below `length` never change, because a write in flight may reference them. */
  #buffer = NO_BYTES
  #length = 0

  constructor(usage: WriteBufferUsage) {
    this.#usage = usage
  }

  get length(): number {
    return this.#length
  }

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length)
  }

  /** The additional memory that appending this many bytes would take. */
  growthFor(addedBytes: number): number {
    const neededBytes = this.#length + addedBytes
    const { length: capacity } = this.#buffer
    if (neededBytes <= capacity) return 0
    const grownBytes = (capacity < DOUBLING_MIN_BYTES ? 4 : 2) * capacity
    return Math.max(neededBytes, grownBytes, MIN_CAPACITY_BYTES) - capacity
  }

  append(bytes: Uint8Array): void {
    const growthBytes = this.growthFor(bytes.length)
    if (growthBytes > 0) this.#reallocate(this.bytes, this.#buffer.length + growthBytes)
    this.#buffer.set(bytes, this.#length)
    this.#length += bytes.length
  }

  /** Drops the first bytes, and frees their memory. */
  consume(count: number): void {
    if (count > 0) this.#reallocate(this.#buffer.subarray(count, this.#length), this.#length - count)
  }

  #reallocate(kept: Uint8Array, capacity: number): void {
    this.#usage.usedBytes += capacity - this.#buffer.length
    this.#buffer = capacity === 0 ? NO_BYTES : new Uint8Array(capacity)
    if (kept.length > 0) this.#buffer.set(kept)
    this.#length = kept.length
  }
}
