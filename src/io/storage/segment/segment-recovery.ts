// Recovers the active segment after any kind of shutdown, so that it holds whole batches only:
//
// - Below the recovery point everything was flushed, so invalid bytes are corruption.
// - Above it, valid batches are kept. They are rewritten and fsynced, because the page cache may show bytes that never reached
//   the disk.
// - A *torn tail* after them is what remains of a write that a crash interrupted. It was never acknowledged, and is truncated.

import { isZero } from '../../../base/bytes.ts'
import { HEADER_BYTES } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  type FileRange,
  type ReadableFile,
  readFully,
  readRange,
  SECTOR_BYTES,
  writeFully,
} from '../files/file-system.ts'
import {
  type BatchScanPosition,
  CorruptLogError,
  parseBatchHeader,
  type ScannedBatch,
  type ScanResult,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from './batch-scan.ts'
import {
  type Corruption,
  findNextBatchByChecksum,
  findNextBatchByLengthField,
  findValidSuffixStart,
  type SearchPastCorruption,
  type VerifyResult,
  verifyBatches,
} from './batch-verifier.ts'
import type { OpenSegment } from './open-segment.ts'
import { RELATIVE_OFFSET_MAX } from './segment-indexes.ts'

export interface RecoveryOptions extends ValidationContext {
  readonly open: OpenSegment
  /** All records below this offset were flushed. */
  readonly recoveryPoint: Offset
  /** Whether to report corruption in the result, for a repair from another replica, instead of throwing. */
  readonly toleratesCorruption: boolean
  /** Called before truncating bytes that may have been acknowledged, so that the caller can record that durably. */
  readonly beforeTruncate: () => Promise<void>
}

export interface RecoveryTruncation {
  /** The log end offset after the truncation. */
  readonly offset: Offset
  readonly bytes: number
  /** Why the first truncated bytes were not a valid batch. */
  readonly reason: string
}

export interface RecoveredSegment {
  readonly endOffset: Offset
  readonly recoveryTruncation: RecoveryTruncation | null
  readonly corruptions: readonly Corruption[]
  /** Whether the corruption extends to the end of the file. `endOffset` is then the recovery point; the real end is unknown. */
  readonly isCorruptToEndOfFile: boolean
}

/** @throws CorruptLogError, with nothing changed, unless corruption is tolerated. */
export async function recoverSegment(options: RecoveryOptions): Promise<RecoveredSegment> {
  const { open, toleratesCorruption } = options
  const recoveryPoint = Math.max(options.recoveryPoint, open.baseOffset)
  await open.loadIndexes(open.baseOffset + RELATIVE_OFFSET_MAX + 1)
  const flushed = await scanFlushedRange(options, recoveryPoint)
  const verified = flushed.end === null ? null : await verifyUnflushedRange(options, flushed.end)
  const corruptions = [...flushed.corruptions, ...(verified?.corruptions ?? [])]
  if (corruptions.length > 0 && !toleratesCorruption)
    throw new CorruptLogError(open.files.log, corruptions[0]!, corruptions[0]!.reason)
  if (corruptions.length > 0) open.markTimestampsUnknownFrom(corruptions[0]!.offset)
  // The flushed part is corrupt up to the end of the file, so the file stays as it is.
  if (flushed.end === null || verified === null) {
    return { endOffset: recoveryPoint, recoveryTruncation: null, corruptions, isCorruptToEndOfFile: true }
  }
  const validEnd = verified.end
  if (validEnd.position > flushed.end.position) {
    await rewriteInPlace(open, { position: flushed.end.position, endPosition: validEnd.position })
    await open.file.sync()
  }
  const recovered = { endOffset: validEnd.offset, corruptions, isCorruptToEndOfFile: false }
  const bytes = open.sizeBytes - validEnd.position
  // The index files are written before the batches are fsynced, so they may have entries for lost ones, whose offsets will be reused.
  if (open.indexFilesExceed(validEnd.offset)) await open.removeIndexFilesDurably()
  if (bytes === 0) return { ...recovered, recoveryTruncation: null }
  if (!(await wasNeverWritten(open.handle, { position: validEnd.position, sizeBytes: open.sizeBytes }))) {
    await options.beforeTruncate()
  }
  await open.truncate(validEnd.position)
  return {
    ...recovered,
    recoveryTruncation: { offset: validEnd.offset, bytes, reason: verified.tornWriteReason! },
  }
}

/**
 * Indexes the batches from the last index entry to the recovery point. If that scan fails at the entry, it starts again without the index.
 * If the headers are still inconsistent, it verifies the batches, and only then reports corruption. The result's `end` is null if the
 * corruption reaches the end of the file.
 */
async function scanFlushedRange(options: RecoveryOptions, recoveryPoint: Offset): Promise<VerifyResult> {
  const { open } = options
  const start = { ...open.truncateIndexes(recoveryPoint), leaderEpoch: -1 }
  const scanned = await scanToRecoveryPoint(options, start, recoveryPoint)
  if (scanned.corruption === null && scanned.end.offset === recoveryPoint)
    return { corruptions: [], end: scanned.end }
  if (
    scanned.corruption !== null &&
    scanned.end.position === start.position &&
    start.offset > open.baseOffset
  ) {
    // The index entry is wrong, or the batch that it points to is corrupt.
    await open.dropOffsetIndex()
    const again = await scanToRecoveryPoint(
      options,
      { ...open.truncateIndexes(open.baseOffset), leaderEpoch: -1 },
      recoveryPoint,
    )
    if (again.corruption === null && again.end.offset === recoveryPoint)
      return { corruptions: [], end: again.end }
  }
  // A corrupt header may only be noticed at the next batch, so use the checksums to locate it.
  const { corruptions, end } = await verifyBatches({
    ...options,
    start: { ...open.truncateIndexes(recoveryPoint), leaderEpoch: -1 },
    endOffset: recoveryPoint,
    isSegmentEnd: false,
    endPosition: open.sizeBytes,
    visit: (batch) => open.indexBatch(batch),
  })
  const reason = (found: string): string => `${found}, but all below offset ${recoveryPoint} had been flushed`
  return {
    corruptions: corruptions.map((corruption) => ({ ...corruption, reason: reason(corruption.reason) })),
    end,
  }
}

function scanToRecoveryPoint(
  { open, cpu }: RecoveryOptions,
  start: BatchScanPosition,
  recoveryPoint: Offset,
): Promise<ScanResult> {
  return scanBatches({
    handle: open.handle,
    start,
    endPosition: open.sizeBytes,
    readsWholeBatches: true,
    visit(batch) {
      if (batch.nextOffset > recoveryPoint) return 'stop'
      open.indexUnverifiedBatch(batch, cpu)
      return undefined
    },
  })
}

interface UnflushedRangeScanResult extends VerifyResult {
  readonly end: BatchScanPosition
  /** Why the bytes after `end` are not a valid batch; null if the file ends at `end`. */
  readonly tornWriteReason: string | null
}

/**
 * Validates and indexes the batches after the recovery point. Invalid bytes are corruption if valid batches follow them, and no lost sector
 * explains them. Otherwise they are a torn tail.
 */
async function verifyUnflushedRange(
  options: RecoveryOptions,
  start: BatchScanPosition,
): Promise<UnflushedRangeScanResult> {
  const { open } = options
  const corruptions: Corruption[] = []
  for (let at = start; ; ) {
    const { end, corruption } = await scanBatches({
      handle: open.handle,
      start: at,
      endPosition: open.sizeBytes,
      readsWholeBatches: true,
      visit(batch) {
        const problem = validateStoredBatch(batch, options)
        if (problem !== null) return { corruption: problem }
        open.indexBatch(batch)
        return undefined
      },
    })
    if (corruption === null) return { corruptions, end, tornWriteReason: null }
    const later = await findBatchAfterCorruption({
      handle: open.handle,
      sizeBytes: open.sizeBytes,
      segmentBaseOffset: open.baseOffset,
      corruption: end,
      validation: options,
    })
    if (later === null) return { corruptions, end, tornWriteReason: corruption }
    corruptions.push({
      position: end.position,
      endPosition: later.position,
      offset: end.offset,
      endOffset: later.baseOffset,
      reason: `${corruption}, but the log goes on behind it at offset ${later.baseOffset}`,
    })
    at = { position: later.position, offset: later.baseOffset, leaderEpoch: end.leaderEpoch }
  }
}

/** Rewrites the bytes in place to make their pages dirty, so that the next fsync really writes them. */
async function rewriteInPlace(open: OpenSegment, range: FileRange): Promise<void> {
  const chunk = new Uint8Array(Math.min(1024 * 1024, range.endPosition - range.position))
  for (let position = range.position; position < range.endPosition; position += chunk.length) {
    const bytes = chunk.subarray(0, Math.min(chunk.length, range.endPosition - position))
    await readFully(open.handle, bytes, position)
    await writeFully(open.file, [bytes], position)
  }
}

/**
 * Tells a torn tail from corruption. After power loss any part of an unsynced write may be on disk, even its end without its start; none of
 * it was acknowledged. But the invalid bytes could also be acknowledged records with a flipped bit, so valid batches after them prove
 * nothing alone.
 *
 * The test, as in etcd: a lost sector of a growing file reads as zeros (see file-system.ts), which a flipped bit cannot cause. A torn tail
 * can follow a flipped bit, so if the end of the corrupt batch is known (the batch is *framed*), only its own sectors are examined.
 * @returns the batch at which the log continues after corruption; null if the invalid bytes are a torn tail.
 */
export async function findBatchAfterCorruption(search: SearchPastCorruption): Promise<ScannedBatch | null> {
  const { handle, corruption } = search
  // Try the checksum first: it finds the end of the batch even if the length field is corrupt.
  const byChecksum = await findNextBatchByChecksum(search)
  const later =
    byChecksum ?? (await findNextBatchByLengthField(search)) ?? (await findValidSuffixStart(search))
  if (later === null) return null
  const framedEnd = byChecksum === null ? await corruptBatchEnd(search) : null
  const lost = await hasLostSector(handle, {
    corruption,
    endPosition: Math.max(later.position, framedEnd ?? 0),
    isFramed: framedEnd !== null,
  })
  return lost ? null : later
}

/**
 * Whether the bytes at a position were certainly never flushed: they are zeros up to the end of their sector, which neither a
 * valid header nor a flipped bit produces. Later bytes were not flushed either, because an fsync covers everything before it.
 * False means unknown.
 */
async function wasNeverWritten(
  handle: ReadableFile,
  { position, sizeBytes }: { readonly position: number; readonly sizeBytes: number },
): Promise<boolean> {
  const endPosition = Math.min(sizeBytes, position + SECTOR_BYTES - (position % SECTOR_BYTES))
  const bytes = await readRange(handle, { position, endPosition })
  return bytes.length >= OFFSET_AND_LENGTH_BYTES && isZero(bytes, 0, bytes.length)
}

/** The end of the corrupt batch according to its own header; null if the header is corrupt too. */
async function corruptBatchEnd({
  handle,
  sizeBytes,
  corruption,
}: SearchPastCorruption): Promise<number | null> {
  if (sizeBytes - corruption.position < HEADER_BYTES) return null
  const { position } = corruption
  const header = await readRange(handle, { position, endPosition: position + HEADER_BYTES })
  const batch = parseBatchHeader(header, 0, corruption.position)
  if (typeof batch === 'string' || batch.baseOffset !== corruption.offset) return null
  return Math.min(corruption.position + batch.sizeBytes, sizeBytes)
}

/** The size of a batch's base offset and length fields; in a valid batch they are never all zero. */
const OFFSET_AND_LENGTH_BYTES = 12
const OFFSET_BYTES = 8

const READ_CHUNK_BYTES = 1024 * 1024

/**
 * Whether a sector in the range was lost, that is, its part of the range reads as zeros. The first sector does not count if it
 * holds only bytes that are zero in a valid header too.
 */
async function hasLostSector(
  handle: ReadableFile,
  range: { readonly corruption: BatchScanPosition; readonly endPosition: number; readonly isFramed: boolean },
): Promise<boolean> {
  const { corruption, isFramed } = range
  // A valid header begins with the high bytes of its offset. If the batch is framed, zeros up to the last byte of its length may be valid.
  const validZeroBytes = isFramed ? OFFSET_AND_LENGTH_BYTES - 1 : leadingZeroByteCount(corruption.offset)
  // The last sector is shared with the next batch. If that batch's offset and length fit into it, they show that it was written.
  const endSectorBytes = range.endPosition % SECTOR_BYTES
  const includesLastSector = SECTOR_BYTES - endSectorBytes < OFFSET_AND_LENGTH_BYTES
  const endPosition = includesLastSector ? range.endPosition : range.endPosition - endSectorBytes
  const chunk = new Uint8Array(READ_CHUNK_BYTES)
  let { position } = corruption
  while (position < endPosition) {
    const chunkEnd = Math.min(endPosition, (Math.floor(position / READ_CHUNK_BYTES) + 1) * READ_CHUNK_BYTES)
    const bytes = chunk.subarray(0, chunkEnd - position)
    await readFully(handle, bytes, position)
    for (let at = 0; at < bytes.length; ) {
      const sectorEnd = Math.min(bytes.length, at + SECTOR_BYTES - ((position + at) % SECTOR_BYTES))
      const isValidlyZero = position + at === corruption.position && sectorEnd <= validZeroBytes
      if (isZero(bytes, at, sectorEnd) && !isValidlyZero) return true
      at = sectorEnd
    }
    position = chunkEnd
  }
  return false
}

function leadingZeroByteCount(offset: Offset): number {
  let bytes = OFFSET_BYTES
  for (let rest = offset; rest > 0; rest = Math.floor(rest / 256)) bytes--
  return bytes
}
