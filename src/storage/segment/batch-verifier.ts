// Verifies every byte of a segment or of a part of it: framing, magic, offsets, leader epochs and checksums. After damage it goes
// on with the next sound batch, so that one flipped bit costs one batch and not the rest of the segment.

import type { Offset } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import {
  ATTRIBUTES_POSITION,
  batchSizeOf,
  crcOf,
  HEADER_BYTES,
  lastOffsetDeltaOf,
} from '../../record/batch-format.ts'
import { readRange } from '../files/file-io.ts'
import { problemOf, type ScannedBatch, type ScanPoint, type Soundness, scanBatches } from './batch-scan.ts'
import { findFramedBatch, findLaterBatch } from './batch-search.ts'
import type { SegmentView } from './log-segment.ts'

/** A part of a log file that does not hold its batches. */
export interface Damage {
  readonly position: number
  /** Exclusive; equal to `position` where bytes are missing. */
  readonly endPosition: number
  /** The first offset that cannot be read. */
  readonly offset: Offset
  /** Exclusive; beyond the verified part when the log goes on only there. */
  readonly endOffset: Offset
  readonly reason: string
}

interface Verification extends Soundness {
  readonly open: SegmentView
  readonly start: ScanPoint
  /** Exclusive: where the segment, or the part to verify, ends. */
  readonly endOffset: Offset
  /** Whether a batch that reaches beyond `endOffset` is damage. */
  readonly endsThere: boolean
  /** Where the bytes to verify end in the file. */
  readonly endPosition: number
  /** Called for each sound batch. */
  readonly visit?: (batch: ScannedBatch) => void
}

interface Verified {
  readonly damages: readonly Damage[]
  /** Where the end offset was reached; null when damage hides it. */
  readonly end: ScanPoint | null
}

export async function verifyBatches(verification: Verification): Promise<Verified> {
  const { open, endOffset, endPosition, visit } = verification
  const damages: Damage[] = []
  let start = verification.start
  while (start.offset < endOffset) {
    const { end, damage } = await scanBatches({
      handle: open.handle,
      start,
      endPosition,
      wholeBatches: true,
      visit(batch) {
        if (batch.baseOffset >= endOffset) return 'stop'
        const problem = problemOf(batch, verification)
        if (problem !== null) return { damage: problem }
        if (verification.endsThere && batch.nextOffset > endOffset) {
          return { damage: `it reaches to offset ${batch.nextOffset}, into the next segment` }
        }
        visit?.(batch)
        return undefined
      },
    })
    if (end.offset >= endOffset) return { damages, end }
    const resume = damage === null ? null : await findResume(verification, end)
    damages.push({
      position: end.position,
      endPosition: resume?.position ?? endPosition,
      offset: end.offset,
      endOffset: resume?.offset ?? endOffset,
      reason: damage ?? 'the file ends',
    })
    if (resume === null) return { damages, end: null }
    start = resume
  }
  return { damages, end: start }
}

/** The first sound batch after a damaged one; null when none can be found. */
async function findResume(verification: Verification, damage: ScanPoint): Promise<ScanPoint | null> {
  const { open, endPosition, endOffset } = verification
  const last = await endOfLast(verification, damage)
  if (last !== null) return last
  const search = {
    handle: open.handle,
    sizeBytes: endPosition,
    segmentOffset: open.baseOffset,
    soundness: verification,
    untilOffset: endOffset,
  }
  const later =
    (await findFramedBatch({ ...search, damage })) ??
    (await findLaterBatch({ ...search, damage: { ...damage, offset: damage.offset + 1 } }))
  // `problemOf` compares the leader epoch with those of the log, so the scan only needs one that does not fall.
  return later === null
    ? null
    : { position: later.position, offset: later.baseOffset, leaderEpoch: damage.leaderEpoch }
}

/** The end of a last batch whose checksum is right although its base offset or leader epoch is wrong. */
async function endOfLast(
  { open, cpu, endPosition }: Verification,
  damage: ScanPoint,
): Promise<ScanPoint | null> {
  const sizeBytes = endPosition - damage.position
  if (sizeBytes < HEADER_BYTES || sizeBytes > BATCH_ABSOLUTE_MAX_BYTES) return null
  const { position } = damage
  const header = await readRange(open.handle, { position, endPosition: position + HEADER_BYTES })
  if (header.length < HEADER_BYTES || batchSizeOf(header, 0) !== sizeBytes) return null
  const bytes = await readRange(open.handle, { position, endPosition })
  if (bytes.length < sizeBytes || cpu.crc32c(bytes.subarray(ATTRIBUTES_POSITION)) !== crcOf(bytes, 0))
    return null
  const offset = damage.offset + lastOffsetDeltaOf(bytes, 0) + 1
  return offset > damage.offset
    ? { position: damage.position + sizeBytes, offset, leaderEpoch: damage.leaderEpoch }
    : null
}
