// Batches without records. Compaction replaces removed batches by an empty one, so that a log has no offset gaps. The CRC does
// not cover the base offset, so a corrupt one can be detected only in a log without gaps. Kafka's clients can parse empty batches,
// because its log cleaner keeps one for the last batch of a producer, but not all of them advance over one.
import { assert } from '../../base/assert.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  HEADER_BYTES,
  leaderEpochOf,
  nextOffsetOf,
  recordsCountOf,
  updateCrc,
  writeBatchSize,
  writeHeaderFields,
} from './batch-format.ts'
import type { ProducerHeaderFields } from './batch-sequence.ts'

/** The last offset delta is an int32, and so are the offsets in a segment index. */
export const EMPTY_BATCH_OFFSETS_MAX = 2 ** 31 - 1

/** A range of offsets within one leader epoch; `nextOffset` is exclusive. */
export interface EmptyBatchOffsetRange {
  readonly baseOffset: Offset
  readonly nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
}

/** Builds a batch that covers these offsets with no records. Its timestamps are -1. It neither opens nor ends a transaction. */
export function emptyBatch(
  { baseOffset, nextOffset, leaderEpoch }: EmptyBatchOffsetRange,
  cpu: ChecksumsAndCodecs,
  producer: ProducerHeaderFields | null = null,
): Uint8Array {
  const offsets = nextOffset - baseOffset
  assert(
    offsets >= 1 && offsets <= EMPTY_BATCH_OFFSETS_MAX,
    `an empty batch has 1 to ${EMPTY_BATCH_OFFSETS_MAX} offsets, not ${offsets}`,
  )
  const batch = new Uint8Array(HEADER_BYTES)
  writeHeaderFields(batch, 0, {
    baseOffset,
    leaderEpoch,
    attributes: 0,
    lastOffsetDelta: offsets - 1,
    baseTimestampMs: -1,
    maxTimestampMs: -1,
    producerId: producer?.producerId ?? -1,
    producerEpoch: producer?.producerEpoch ?? -1,
    baseSequence: producer?.baseSequence ?? -1,
    recordsCount: 0,
  })
  writeBatchSize(batch, 0, HEADER_BYTES)
  return updateCrc(batch, cpu)
}

export function isEmptyBatch(bytes: Uint8Array, position: number): boolean {
  return recordsCountOf(bytes, position) === 0
}

/** Clips an empty batch to an overlapping offset range. Returns the batch itself if the range covers it. */
export function clipEmptyBatch(
  batch: Uint8Array,
  range: { readonly fromOffset: Offset; readonly endOffset: Offset },
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  const baseOffset = Math.max(baseOffsetOf(batch, 0), range.fromOffset)
  const nextOffset = Math.min(nextOffsetOf(batch, 0), range.endOffset)
  if (baseOffset === baseOffsetOf(batch, 0) && nextOffset === nextOffsetOf(batch, 0)) return batch
  return emptyBatch({ baseOffset, nextOffset, leaderEpoch: leaderEpochOf(batch, 0) }, cpu)
}

/**
 * Aligns whole, validated batches from a fetch with a follower's log end offset. Each replica compacts independently, so the
 * leader's first batch may be an empty one that starts before that offset; it is then clipped.
 */
export function clipLeadingEmptyBatch(
  bytes: Uint8Array,
  offset: Offset,
  cpu: ChecksumsAndCodecs,
): readonly Uint8Array[] {
  if (bytes.length < HEADER_BYTES || !isEmptyBatch(bytes, 0)) return [bytes]
  if (baseOffsetOf(bytes, 0) >= offset || nextOffsetOf(bytes, 0) <= offset) return [bytes]
  const sizeBytes = batchSizeOf(bytes, 0)
  const first = bytes.subarray(0, sizeBytes)
  const clipped = clipEmptyBatch(first, { fromOffset: offset, endOffset: Number.POSITIVE_INFINITY }, cpu)
  return sizeBytes === bytes.length ? [clipped] : [clipped, bytes.subarray(sizeBytes)]
}
