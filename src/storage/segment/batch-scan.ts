// Scans the batches of a log file in order and stops at the first bytes that cannot be a batch. It trusts nothing in the file: no
// allocation is larger than a batch may be, whatever a length field says (STO-03).
import type { Cpu } from '../../base/cpu.ts'
import type { EpochView } from '../../log/epoch-history.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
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
} from '../../record/batch-format.ts'
import { readFully } from '../files/file-io.ts'
import type { ReadableFile } from '../files/file-system.ts'

/** Where the next batch must begin, and what it must continue. */
export interface ScanPoint {
  readonly position: number
  readonly offset: Offset
  /** The leader epoch of the batch before; a later batch has the same or a higher one. -1: any. */
  readonly leaderEpoch: LeaderEpoch
}

/** A batch in the buffer of the scan. `bytes` are valid only during the call of `visit`. */
export interface ScannedBatch {
  readonly bytes: Uint8Array
  /** Where it starts in `bytes`. */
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
  readonly start: ScanPoint
  /** Where the file, or the part to scan, ends. */
  readonly endPosition: number
  /** Bytes to read at once; the default is fast. */
  readonly chunkBytes?: number
  /** Whether `visit` needs the records too. Without them a scan of large batches reads little more than their headers. */
  readonly wholeBatches: boolean
  /** Whether each batch must continue the offsets and leader epochs of the previous one. Default true. */
  readonly checksContinuity?: boolean
  /** Returns undefined to go on, 'stop' to end the scan before this batch, or why the batch is damaged. */
  readonly visit: (batch: ScannedBatch) => 'stop' | { readonly damage: string } | undefined
}

export interface ScanResult {
  /** After the last scanned batch. */
  readonly end: ScanPoint
  /** Why no batch continues the log at `end`; null when the file ends there or `visit` stopped. */
  readonly damage: string | null
}

const WHOLE_CHUNK_BYTES = 1024 * 1024
/** Costs little more than a read of 61 bytes, and holds many headers of small batches. */
const HEADER_CHUNK_BYTES = 64 * 1024

export async function scanBatches(options: ScanOptions): Promise<ScanResult> {
  const { handle, endPosition, wholeBatches, checksContinuity = true, visit } = options
  const chunkBytes = options.chunkBytes ?? (wholeBatches ? WHOLE_CHUNK_BYTES : HEADER_CHUNK_BYTES)
  let bytes = new Uint8Array(Math.min(chunkBytes, Math.max(0, endPosition - options.start.position)))
  let bytesPosition = options.start.position
  let filledBytes = 0
  let end = options.start

  /** Reads until the buffer has this many bytes from `end` on; false when the file ends before. */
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
    if (!(await fill(HEADER_BYTES))) return { end, damage: 'the file ends within a batch header' }
    const batch = readScanned({ bytes, at: end.position - bytesPosition, position: end.position })
    if (typeof batch === 'string') return { end, damage: batch }
    const problem = checksContinuity ? continuityProblem(batch, end) : null
    if (problem !== null) return { end, damage: problem }
    if (batch.position + batch.sizeBytes > endPosition) return { end, damage: 'the file ends within a batch' }
    if (wholeBatches && !(await fill(batch.sizeBytes))) return { end, damage: 'the file got shorter' }
    const verdict = visit({ ...batch, bytes, at: end.position - bytesPosition })
    if (verdict === 'stop') return { end, damage: null }
    if (verdict !== undefined) return { end, damage: verdict.damage }
    end = {
      position: batch.position + batch.sizeBytes,
      offset: batch.nextOffset,
      leaderEpoch: batch.leaderEpoch,
    }
  }
  return { end, damage: null }
}

/** Reads a header from bytes that may be anything. @returns why they are no header, if so. */
export function readScanned(place: {
  readonly bytes: Uint8Array
  readonly at: number
  readonly position: number
}): ScannedBatch | string {
  const { bytes, at, position } = place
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
    // An integer beyond 2^53.
    if (error instanceof VltavaError) return error.message
    throw error
  }
}

/**
 * Stale bytes after a torn tail can hold valid batches of an earlier time. They do not continue the log: their offset is not the
 * next one, or their leader epoch is older than that of the batch before (STO-04).
 */
function continuityProblem(batch: ScannedBatch, expected: ScanPoint): string | null {
  if (batch.baseOffset !== expected.offset) {
    return `its base offset is ${batch.baseOffset} instead of ${expected.offset}`
  }
  if (batch.leaderEpoch < Math.max(0, expected.leaderEpoch)) {
    return `its leader epoch is ${batch.leaderEpoch} after ${expected.leaderEpoch}`
  }
  return null
}

/** The facts that tell an intact batch from a damaged one. */
export interface Soundness {
  readonly cpu: Cpu
  /** The leader epochs of the log; null when their file is lost: then nothing is compared with them. */
  readonly epochs: EpochView | null
}

/** Checks what framing and offsets do not show: the checksum and the leader epoch. @returns null when both are right. */
export function problemOf(
  batch: Pick<ScannedBatch, 'bytes' | 'at' | 'sizeBytes' | 'baseOffset' | 'nextOffset' | 'leaderEpoch'>,
  { cpu, epochs }: Soundness,
): string | null {
  if (!hasValidCrc(batch, cpu)) return 'its checksum is wrong'
  return epochs === null ? null : epochProblemOf(batch, epochs)
}

export function hasValidCrc(
  { bytes, at, sizeBytes }: Pick<ScannedBatch, 'bytes' | 'at' | 'sizeBytes'>,
  cpu: Cpu,
): boolean {
  return cpu.crc32c(bytes.subarray(at + ATTRIBUTES_POSITION, at + sizeBytes)) === crcOf(bytes, at)
}

/**
 * The checksum does not cover the leader epoch. The epoch file does, because an epoch is durable there before its first record.
 */
function epochProblemOf(
  batch: Pick<ScannedBatch, 'baseOffset' | 'nextOffset' | 'leaderEpoch'>,
  epochs: EpochView,
): string | null {
  const { baseOffset, nextOffset, leaderEpoch } = batch
  const first = epochs.entries[0]
  // The log holds only deleted records, which wait for their segment to go.
  if (first === undefined) return null
  if (baseOffset < first.startOffset) {
    // The epochs of deleted records are forgotten. None was later, and the epoch of the batch with the log start is known.
    const isRight = nextOffset > first.startOffset ? leaderEpoch === first.epoch : leaderEpoch <= first.epoch
    return isRight
      ? null
      : `its leader epoch is ${leaderEpoch}, and ${first.epoch} begins at ${first.startOffset}`
  }
  const epoch = epochs.epochAt(baseOffset)
  return leaderEpoch === epoch ? null : `its leader epoch is ${leaderEpoch} instead of ${epoch}`
}

/**
 * Records are damaged that were acknowledged, or may have been. The log was left unchanged: the replica
 * needs a repair from another one before it may be elected.
 */
export class CorruptLogError extends Error {
  override readonly name = 'CorruptLogError'
  readonly damage: { readonly path: string; readonly position: number; readonly offset: Offset }

  /** @param start where the damage begins in the log file, and the first offset that cannot be read. */
  constructor(path: string, start: { readonly position: number; readonly offset: Offset }, reason: string) {
    const { position, offset } = start
    super(
      `The log ${path} is damaged at position ${position}, offset ${offset}: ${reason}. It was left as it is; ` +
        'restore the replica from another one.',
    )
    this.damage = { path, position, offset }
  }
}
