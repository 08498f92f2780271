// Verifies the framing, magic, offsets, leader epochs and checksums of all or part of a segment. After corruption it resumes at
// the next valid batch, so that one flipped bit costs one batch, not the rest of the segment.

import { batchSizeOf, HEADER_BYTES, lastOffsetDeltaOf } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { readRange } from '../files/file-io.ts'
import {
  type BatchScanPosition,
  hasValidCrc,
  type ScannedBatch,
  scanBatches,
  type ValidationContext,
  validateStoredBatch,
} from './batch-scan.ts'
import { findNextBatchByLengthField, findValidSuffixStart } from './batch-search.ts'
import type { SegmentView } from './log-segment.ts'

/** A corrupt byte range of a log file, and the offsets that it should hold. */
export interface Corruption {
  readonly position: number
  /** The file position after the corrupt range; equal to `position` if bytes are missing from the file. */
  readonly endPosition: number
  readonly offset: Offset
  /** The offset after the last affected record. It exceeds the verified range if the next valid batch lies beyond that. */
  readonly endOffset: Offset
  readonly reason: string
}

interface VerifyOptions extends ValidationContext {
  readonly open: SegmentView
  readonly start: BatchScanPosition
  readonly endOffset: Offset
  /** Whether `endOffset` is the end of the segment, so that a batch that extends beyond it is corrupt. */
  readonly isSegmentEnd: boolean
  readonly endPosition: number
  readonly visit?: (batch: ScannedBatch) => void
}

export interface VerifyResult {
  readonly corruptions: readonly Corruption[]
  /** The file position at which the scan reached `endOffset`; null if that lies in corrupt bytes. */
  readonly end: BatchScanPosition | null
}

export async function verifyBatches(options: VerifyOptions): Promise<VerifyResult> {
  const { open, endOffset, endPosition, visit } = options
  const corruptions: Corruption[] = []
  let start = options.start
  while (start.offset < endOffset) {
    const { end, corruption } = await scanBatches({
      handle: open.handle,
      start,
      endPosition,
      readsWholeBatches: true,
      visit(batch) {
        if (batch.baseOffset >= endOffset) return 'stop'
        const problem = validateStoredBatch(batch, options)
        if (problem !== null) return { corruption: problem }
        if (options.isSegmentEnd && batch.nextOffset > endOffset) {
          return { corruption: `it reaches to offset ${batch.nextOffset}, into the next segment` }
        }
        visit?.(batch)
        return undefined
      },
    })
    if (end.offset >= endOffset) return { corruptions, end }
    const resume = corruption === null ? null : await findPositionAfterCorruption(options, end)
    corruptions.push({
      position: end.position,
      endPosition: resume?.position ?? endPosition,
      offset: end.offset,
      endOffset: resume?.offset ?? endOffset,
      reason: corruption ?? 'the file ends',
    })
    if (resume === null) return { corruptions, end: null }
    start = resume
  }
  return { corruptions, end: start }
}

async function findPositionAfterCorruption(
  options: VerifyOptions,
  corruption: BatchScanPosition,
): Promise<BatchScanPosition | null> {
  const { open, endPosition, endOffset } = options
  const last = await endOfCorruptLastBatch(options, corruption)
  if (last !== null) return last
  const search = {
    handle: open.handle,
    sizeBytes: endPosition,
    segmentBaseOffset: open.baseOffset,
    validation: options,
    untilOffset: endOffset,
  }
  const later =
    (await findNextBatchByLengthField({ ...search, corruption })) ??
    (await findValidSuffixStart({ ...search, corruption: { ...corruption, offset: corruption.offset + 1 } }))
  // `validateStoredBatch` checks the exact leader epoch, so the scan only needs a lower bound.
  return later === null
    ? null
    : { position: later.position, offset: later.baseOffset, leaderEpoch: corruption.leaderEpoch }
}

/** The end of the file, if the corrupt batch is the last one and only its base offset or leader epoch is wrong. */
async function endOfCorruptLastBatch(
  { open, cpu, endPosition }: VerifyOptions,
  corruption: BatchScanPosition,
): Promise<BatchScanPosition | null> {
  const sizeBytes = endPosition - corruption.position
  if (sizeBytes < HEADER_BYTES || sizeBytes > BATCH_ABSOLUTE_MAX_BYTES) return null
  const { position } = corruption
  const header = await readRange(open.handle, { position, endPosition: position + HEADER_BYTES })
  if (header.length < HEADER_BYTES || batchSizeOf(header, 0) !== sizeBytes) return null
  const bytes = await readRange(open.handle, { position, endPosition })
  if (bytes.length < sizeBytes || !hasValidCrc({ bytes, at: 0, sizeBytes }, cpu)) return null
  const offset = corruption.offset + lastOffsetDeltaOf(bytes, 0) + 1
  return offset > corruption.offset
    ? { position: corruption.position + sizeBytes, offset, leaderEpoch: corruption.leaderEpoch }
    : null
}
