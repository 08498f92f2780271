// Scans the batches of a log file in order, and stops at the first invalid bytes. The file is untrusted: no allocation exceeds
// the maximum batch size, whatever a length field says (STO-03).
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  lastOffsetDeltaOf,
  leaderEpochOf,
  MAGIC,
  magicOf,
  maxTimestampOf,
  nextOffsetOf,
} from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { type ReadableFile, readFully } from '../files/file-system.ts'
import type { OffsetPosition } from './segment-indexes.ts'

/** The expected position and base offset of the next batch. */
export interface BatchScanPosition extends OffsetPosition {
  /** The leader epoch of the previous batch, which is the minimum for the next one; -1 accepts any. */
  readonly leaderEpoch: LeaderEpoch
}

/** A batch in the scan buffer. `bytes` is valid only during the `visit` call. */
export interface ScannedBatch {
  readonly bytes: Uint8Array
  /** The index in `bytes` at which the batch starts. */
  readonly at: number
  readonly sizeBytes: number
  readonly position: number
  readonly baseOffset: Offset
  readonly nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
  readonly maxTimestampMs: number
}

interface ScanOptions {
  readonly handle: ReadableFile
  readonly start: BatchScanPosition
  readonly endPosition: number
  readonly chunkBytes?: number
  /** Whether `visit` needs the records too. If not, a scan of large batches reads little more than their headers. */
  readonly readsWholeBatches: boolean
  /** Whether each batch must continue the offsets and leader epochs of the previous one. Default true. */
  readonly checksContinuity?: boolean
  /** Returns undefined to continue, 'stop' to end the scan before this batch, or the reason why the batch is corrupt. */
  readonly visit: (batch: ScannedBatch) => 'stop' | { readonly corruption: string } | undefined
}

export interface ScanResult {
  /** The file position and offset after the last accepted batch. */
  readonly end: BatchScanPosition
  /** Why the bytes at `end` are invalid; null if the file ends there or `visit` stopped the scan. */
  readonly corruption: string | null
}

const FULL_SCAN_CHUNK_BYTES = 1024 * 1024
/** The read size of a header-only scan. It costs little more than reading one header, and covers many small batches. */
const HEADER_SCAN_CHUNK_BYTES = 64 * 1024

export async function scanBatches(options: ScanOptions): Promise<ScanResult> {
  const { handle, endPosition, readsWholeBatches, checksContinuity = true, visit } = options
  const chunkBytes =
    options.chunkBytes ?? (readsWholeBatches ? FULL_SCAN_CHUNK_BYTES : HEADER_SCAN_CHUNK_BYTES)
  let bytes = new Uint8Array(Math.min(chunkBytes, Math.max(0, endPosition - options.start.position)))
  let bytesPosition = options.start.position
  let filledBytes = 0
  let end = options.start

  /** Ensures that the buffer holds `wantedBytes` from the scan position (`end`) on. Returns false if the file is too short. */
  const fill = async (wantedBytes: number): Promise<boolean> => {
    const at = end.position - bytesPosition
    if (at >= 0 && at + wantedBytes <= filledBytes) return true
    if (end.position + wantedBytes > endPosition) return false
    if (wantedBytes > bytes.length) bytes = new Uint8Array(wantedBytes)
    bytesPosition = end.position
    filledBytes = await readFully(
      handle,
      bytes.subarray(0, Math.min(bytes.length, endPosition - end.position)),
      end.position,
    )
    return wantedBytes <= filledBytes
  }

  while (end.position < endPosition) {
    if (!(await fill(HEADER_BYTES))) return { end, corruption: 'the file ends within a batch header' }
    const batch = parseBatchHeader(bytes, end.position - bytesPosition, end.position)
    if (typeof batch === 'string') return { end, corruption: batch }
    const problem = checksContinuity ? describeOffsetOrEpochMismatch(batch, end) : null
    if (problem !== null) return { end, corruption: problem }
    if (batch.position + batch.sizeBytes > endPosition)
      return { end, corruption: 'the file ends within a batch' }
    if (readsWholeBatches && !(await fill(batch.sizeBytes)))
      return { end, corruption: 'the file got shorter' }
    const verdict = visit({ ...batch, bytes, at: end.position - bytesPosition })
    if (verdict === 'stop') return { end, corruption: null }
    if (verdict !== undefined) return { end, corruption: verdict.corruption }
    end = {
      position: batch.position + batch.sizeBytes,
      offset: batch.nextOffset,
      leaderEpoch: batch.leaderEpoch,
    }
  }
  return { end, corruption: null }
}

/** Parses a batch header from untrusted bytes, or returns the reason why it is invalid. */
export function parseBatchHeader(bytes: Uint8Array, at: number, position: number): ScannedBatch | string {
  const magic = magicOf(bytes, at)
  if (magic !== MAGIC) return `its magic is ${magic} instead of ${MAGIC}`
  const sizeBytes = batchSizeOf(bytes, at)
  if (sizeBytes < HEADER_BYTES || sizeBytes > BATCH_ABSOLUTE_MAX_BYTES) {
    return `it says it has ${sizeBytes} bytes; ${HEADER_BYTES} to ${BATCH_ABSOLUTE_MAX_BYTES} are possible`
  }
  const lastOffsetDelta = lastOffsetDeltaOf(bytes, at)
  if (lastOffsetDelta < 0) return `its last offset delta is ${lastOffsetDelta}`
  try {
    const baseOffset = baseOffsetOf(bytes, at)
    const nextOffset = nextOffsetOf(bytes, at)
    const maxTimestampMs = maxTimestampOf(bytes, at)
    if (baseOffset < 0 || !Number.isSafeInteger(nextOffset)) return `its base offset is ${baseOffset}`
    const leaderEpoch = leaderEpochOf(bytes, at)
    return { bytes, at, sizeBytes, position, baseOffset, nextOffset, leaderEpoch, maxTimestampMs }
  } catch (error) {
    // The header getters throw if a 64-bit field is not a safe integer.
    if (error instanceof VltavaError) return error.message
    throw error
  }
}

/**
 * Stale bytes after a torn tail can hold valid batches from an earlier time. They are recognised by a base offset that is not the
 * next one, or a leader epoch below that of the previous batch (STO-04).
 */
function describeOffsetOrEpochMismatch(batch: ScannedBatch, expected: BatchScanPosition): string | null {
  if (batch.baseOffset !== expected.offset) {
    return `its base offset is ${batch.baseOffset} instead of ${expected.offset}`
  }
  if (batch.leaderEpoch < Math.max(0, expected.leaderEpoch)) {
    return `its leader epoch is ${batch.leaderEpoch} after ${expected.leaderEpoch}`
  }
  return null
}

export interface ValidationContext {
  readonly cpu: ChecksumsAndCodecs
  /** The leader epochs of the log; null if their file is lost, which skips the epoch check. */
  readonly epochs: ReadonlyEpochHistory | null
}

/** Returns why the batch's checksum or leader epoch is wrong; null if both are right. */
export function validateStoredBatch(batch: ScannedBatch, { cpu, epochs }: ValidationContext): string | null {
  if (!hasValidCrc(batch, cpu)) return 'its checksum is wrong'
  return epochs === null ? null : validateLeaderEpoch(batch, epochs)
}

export function hasValidCrc(
  { bytes, at, sizeBytes }: Pick<ScannedBatch, 'bytes' | 'at' | 'sizeBytes'>,
  cpu: ChecksumsAndCodecs,
): boolean {
  return cpu.crc32c(bytes.subarray(at + ATTRIBUTES_POSITION, at + sizeBytes)) === crcOf(bytes, at)
}

/** The checksum does not cover the leader epoch, so compare it with the epochs file, which is written before the records. */
function validateLeaderEpoch(batch: ScannedBatch, epochs: ReadonlyEpochHistory): string | null {
  const { baseOffset, nextOffset, leaderEpoch } = batch
  const first = epochs.entries[0]
  // If no leader epoch is stored, all records are below the log start offset and only await deletion.
  if (first === undefined) return null
  if (baseOffset < first.startOffset) {
    // Epochs below the log start offset are unknown, but cannot be newer than the first known one.
    const isValid = nextOffset > first.startOffset ? leaderEpoch === first.epoch : leaderEpoch <= first.epoch
    return isValid
      ? null
      : `its leader epoch is ${leaderEpoch}, and ${first.epoch} begins at ${first.startOffset}`
  }
  const epoch = epochs.epochAt(baseOffset)
  return leaderEpoch === epoch ? null : `its leader epoch is ${leaderEpoch} instead of ${epoch}`
}

/** Possibly acknowledged records are corrupt. The log is left unchanged; the replica must be repaired before it may lead. */
export class CorruptLogError extends Error {
  override readonly name = 'CorruptLogError'
  readonly corruption: OffsetPosition & { readonly path: string }
  readonly reason: string

  /** @param start the file position of the corruption, and the first unreadable offset. */
  constructor(path: string, start: OffsetPosition, reason: string) {
    const { position, offset } = start
    super(
      `The log ${path} is damaged at position ${position}, offset ${offset}: ${reason}. It was left as it is; ` +
        'restore the replica from another one.',
    )
    this.corruption = { path, position, offset }
    this.reason = reason
  }
}
