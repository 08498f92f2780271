// Makes modified copies of built batches. Never in place: an earlier send of the batch may still be queued on a connection, which
// would then send a mix of old and new bytes.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  attributesOf,
  type CompressionType,
  HEADER_BYTES,
  updateCrc,
  withCompression,
  writeAttributes,
  writeBatchSize,
  writeProducerFields,
} from './batch-format.ts'
import type { ProducerHeaderFields } from './batch-sequence.ts'

export function recordBytes(batch: Uint8Array): Uint8Array {
  return batch.subarray(HEADER_BYTES)
}

export function withRecords(
  batch: Uint8Array,
  options: {
    readonly records: Uint8Array
    readonly compression: CompressionType
    readonly cpu: ChecksumsAndCodecs
  },
): Uint8Array {
  const { records, compression, cpu } = options
  const copy = new Uint8Array(HEADER_BYTES + records.length)
  copy.set(batch.subarray(0, HEADER_BYTES))
  copy.set(records, HEADER_BYTES)
  writeAttributes(copy, 0, withCompression(attributesOf(batch, 0), compression))
  writeBatchSize(copy, 0, copy.length)
  return updateCrc(copy, cpu)
}

/** After an epoch bump, an idempotent producer resends its unacknowledged batches as such copies, with sequences from 0. */
export function withProducer(
  batch: Uint8Array,
  options: ProducerHeaderFields & { readonly cpu: ChecksumsAndCodecs },
): Uint8Array {
  // Not slice(): Buffer's slice returns a view, not a copy.
  const copy = new Uint8Array(batch)
  writeProducerFields(copy, 0, options)
  return updateCrc(copy, options.cpu)
}
