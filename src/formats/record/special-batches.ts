// The batches that a broker builds itself. An empty batch stands for offsets whose records are removed or hidden. A transaction marker is
// the control batch that commits or aborts a transaction in one partition. An erasure marker is a tombstone that erases a key.

import { assert } from '../../base/assert.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { ERASED_HEADER, ID_HEADER } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { TransactionMarker } from '../../model/transactions.ts'
import { BatchBuilder, recordSizeBytes } from './batch-builder.ts'
import {
  attributesOf,
  baseOffsetOf,
  batchSizeOf,
  DELETE_HORIZON_BIT,
  HEADER_BYTES,
  isControl,
  isEmptyBatch,
  leaderEpochOf,
  nextOffsetOf,
  type ProducerHeaderFields,
  producerEpochOf,
  producerIdOf,
  recordsCountOf,
  updateCrc,
  writeAttributes,
  writeBaseOffsetAndEpoch,
  writeBatchSize,
  writeHeaderFields,
} from './batch-format.ts'

/** The last offset delta is an int32, and so are the offsets in a segment index. */
export const EMPTY_BATCH_OFFSETS_MAX = 2 ** 31 - 1

/** A range of offsets within one leader epoch; `nextOffset` is exclusive. */
export interface EmptyBatchOffsetRange {
  readonly baseOffset: Offset
  readonly nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
}

/**
 * Builds a batch that covers these offsets with no records. Its timestamps are -1. It neither opens nor ends a transaction.
 *
 * Compaction replaces removed batches by an empty one, so that a log has no offset gaps. The CRC does not cover the base offset, so a
 * corrupt one can be detected only in a log without gaps. Kafka's clients can parse empty batches, because its log cleaner keeps one for
 * the last batch of a producer, but not all of them advance over one.
 */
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

/** The size of every transaction marker. */
export const MARKER_BYTES = 78

/** The transactional bit and the control bit. */
const MARKER_ATTRIBUTES = 0x30
const ABORT_TYPE = 0
const COMMIT_TYPE = 1
/** After the record's length, attributes, timestamp delta, offset delta and key length, which take one byte each. */
const KEY_POSITION = HEADER_BYTES + 5
const VALUE_POSITION = KEY_POSITION + 5

/**
 * Builds the control batch that ends a transaction in one partition. Its one record has the key (version int16, type int16) and the value
 * (version int16, coordinator epoch int32).
 */
export function buildMarker(
  { producerId, producerEpoch, commit, coordinatorEpoch }: TransactionMarker,
  timestampMs: number,
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  const key = Uint8Array.of(0, 0, 0, commit ? COMMIT_TYPE : ABORT_TYPE)
  const value = Uint8Array.of(
    0,
    0,
    coordinatorEpoch >> 24,
    coordinatorEpoch >> 16,
    coordinatorEpoch >> 8,
    coordinatorEpoch,
  )
  const builder = new BatchBuilder({ cpu, maxBytes: MARKER_BYTES })
  builder.tryAppend({ key, value, timestampMs })
  const batch = builder.build({ producerId, producerEpoch })
  writeAttributes(batch, 0, MARKER_ATTRIBUTES)
  return updateCrc(batch, cpu)
}

/**
 * A marker that ends no transaction. It fills an offset that has no record, because all Kafka clients advance over a marker, and only some
 * advance over an empty batch. Its producer id 0 is never assigned, because the blocks of ids are numbered from 1.
 */
export function neutralMarker(
  position: { readonly baseOffset: Offset; readonly leaderEpoch: LeaderEpoch },
  timestampMs: number,
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  const marker = buildMarker(
    { producerId: 0, producerEpoch: 0, coordinatorEpoch: 0, commit: true },
    timestampMs,
    cpu,
  )
  writeBaseOffsetAndEpoch(marker, 0, position)
  return marker
}

/** Returns null unless the batch is a marker as `buildMarker` writes it. The whole batch must be in `bytes`. */
export function readMarker(bytes: Uint8Array, position: number): TransactionMarker | null {
  if (!isControl(bytes, position) || recordsCountOf(bytes, position) !== 1) return null
  if (batchSizeOf(bytes, position) !== MARKER_BYTES) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset + position, MARKER_BYTES)
  const type = view.getInt16(KEY_POSITION + 2)
  if (type !== ABORT_TYPE && type !== COMMIT_TYPE) return null
  return {
    producerId: producerIdOf(bytes, position),
    producerEpoch: producerEpochOf(bytes, position),
    commit: type === COMMIT_TYPE,
    coordinatorEpoch: view.getInt32(VALUE_POSITION + 2),
  }
}

/**
 * Builds the batch that a leader appends to erase a key. It makes every replica remove the key's earlier records (ADR 100). The batch has
 * one tombstone, and Kafka's attribute "delete horizon". By `id` the leader recognizes a retry, and by `callNumber`, which is stored as
 * the base sequence, a client recognizes the marker of its own call.
 */
export function erasureMarker(
  {
    key,
    id,
    timestampMs,
    callNumber = -1,
  }: {
    readonly key: Uint8Array
    readonly id: Uint8Array
    readonly timestampMs: number
    readonly callNumber?: number | undefined
  },
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  const headers = [
    { key: ID_HEADER, value: id },
    { key: ERASED_HEADER, value: cpu.encodeUtf8('true') },
  ]
  const record = { key, value: null, headers, timestampMs }
  const expectedBytes = HEADER_BYTES + recordSizeBytes(record)
  const builder = new BatchBuilder({ cpu, maxBytes: BATCH_ABSOLUTE_MAX_BYTES, expectedBytes })
  builder.tryAppend(record)
  const batch = builder.build({ baseSequence: callNumber })
  writeAttributes(batch, 0, attributesOf(batch, 0) | DELETE_HORIZON_BIT)
  return updateCrc(batch, cpu)
}
