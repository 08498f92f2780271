// The control batch that ends a transaction in one partition. Its one record has the key (version int16, type int16) and the
// value (version int16, coordinator epoch int32).

import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { TransactionMarker } from '../../model/transactions.ts'
import { BatchBuilder } from './batch-builder.ts'
import {
  batchSizeOf,
  HEADER_BYTES,
  isControl,
  producerEpochOf,
  producerIdOf,
  recordsCountOf,
  updateCrc,
  writeAttributes,
  writeBaseOffsetAndEpoch,
} from './batch-format.ts'

export const MARKER_BYTES = 78

/** The transactional bit and the control bit. */
const MARKER_ATTRIBUTES = 0x30
const ABORT_TYPE = 0
const COMMIT_TYPE = 1
/** After the record's length, attributes, timestamp delta, offset delta and key length, which take one byte each. */
const KEY_POSITION = HEADER_BYTES + 5
const VALUE_POSITION = KEY_POSITION + 5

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
