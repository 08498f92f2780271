// Makes modified copies of built batches. Never in place: an earlier send of the batch may still be queued on a connection, which
// would then send a mix of old and new bytes.
import type { Cpu } from '../base/cpu.ts'
import {
  ATTRIBUTES_POSITION,
  attributesOf,
  type BatchFields,
  type CompressionType,
  HEADER_BYTES,
  withCompression,
  writeAttributes,
  writeBatchSize,
  writeCrc,
  writeProducerFields,
} from './batch-format.ts'

export function recordBytes(batch: Uint8Array): Uint8Array {
  return batch.subarray(HEADER_BYTES)
}

export function withRecords(
  batch: Uint8Array,
  options: { readonly records: Uint8Array; readonly compression: CompressionType; readonly cpu: Cpu },
): Uint8Array {
  const { records, compression, cpu } = options
  const copy = new Uint8Array(HEADER_BYTES + records.length)
  copy.set(batch.subarray(0, HEADER_BYTES))
  copy.set(records, HEADER_BYTES)
  writeAttributes(copy, 0, withCompression(attributesOf(batch, 0), compression))
  writeBatchSize(copy, 0, copy.length)
  return withCrc(copy, cpu)
}

/**
 * Copies the batch with another producer id, epoch and sequence. After an epoch bump, an idempotent producer resends its
 * unacknowledged batches with sequences from 0.
 */
export function withProducer(
  batch: Uint8Array,
  options: Pick<BatchFields, 'producerId' | 'producerEpoch' | 'baseSequence'> & { readonly cpu: Cpu },
): Uint8Array {
  // Not slice(): Buffer's slice returns a view, not a copy.
  const copy = new Uint8Array(batch)
  writeProducerFields(copy, 0, options)
  return withCrc(copy, options.cpu)
}

function withCrc(batch: Uint8Array, cpu: Cpu): Uint8Array {
  writeCrc(batch, 0, cpu.crc32c(batch.subarray(ATTRIBUTES_POSITION)))
  return batch
}
