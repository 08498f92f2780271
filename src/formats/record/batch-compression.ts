// Compresses and decompresses the records of a batch. The header stays uncompressed, and the CRC covers the compressed bytes.

import { type ChecksumsAndCodecs, type CodecName, type Compress, isCodecError } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import {
  attributesOf,
  batchSizeOf,
  type CompressionType,
  compressionOf,
  HEADER_BYTES,
  updateCrc,
  withCompression,
  writeAttributes,
  writeBatchSize,
} from './batch-format.ts'

/** Keeps a decompressed batch within the size limit of an uncompressed one, so compaction can always store the result. */
export const DECOMPRESSED_MAX_BYTES = BATCH_ABSOLUTE_MAX_BYTES - HEADER_BYTES

/** Whether any of the consecutive batches uses a codec other than `compression`. The bytes need not be valid. */
export function hasBatchNotIn(bytes: Uint8Array, compression: CompressionType): boolean {
  for (let at = 0; at + HEADER_BYTES <= bytes.length; at += Math.max(HEADER_BYTES, batchSizeOf(bytes, at))) {
    const attributes = attributesOf(bytes, at)
    if (withCompression(attributes, compression) !== attributes) return true
  }
  return false
}

/**
 * Decompresses the records of exactly one batch, for a RecordCursor; undefined if the batch is not compressed.
 * @throws VltavaError MESSAGE_TOO_LARGE, INVALID_RECORD. Never CORRUPT_MESSAGE, because no retry or other replica would help.
 */
export function decompressRecords(
  batch: Uint8Array,
  cpu: Pick<ChecksumsAndCodecs, 'codec'>,
): Uint8Array | undefined {
  const compression = compressionOf(batch, 0)
  if (compression === 'none') return undefined
  try {
    return cpu.codec(compression).expand(recordBytes(batch), DECOMPRESSED_MAX_BYTES)
  } catch (thrown) {
    if (!isCodecError(thrown)) throw thrown
    const subject = `A record batch of ${batch.length} bytes in ${compression}`
    if (thrown.kind === 'too-large') {
      throw new VltavaError(
        'MESSAGE_TOO_LARGE',
        `${subject} expands beyond the limit of ${BATCH_ABSOLUTE_MAX_BYTES} bytes. Its producer must send smaller batches.`,
      )
    }
    throw new VltavaError(
      'INVALID_RECORD',
      `${subject} does not decompress: ${thrown.message}. Check the codec of its producer.`,
    )
  }
}

/** A compressed copy of an uncompressed batch, or the batch itself if the copy would not be smaller. */
export function compressBatch(
  batch: Uint8Array,
  compression: CompressionType,
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  if (compression === 'none') return batch
  const records = requireCompressor(compression, cpu)(recordBytes(batch))
  return HEADER_BYTES + records.length < batch.length
    ? withRecords(batch, { records, compression, cpu })
    : batch
}

/** Returns the codec's compressor, or throws if the platform lacks it, which happens only for zstd. */
export function requireCompressor(name: CodecName, cpu: ChecksumsAndCodecs): Compress {
  const { compress } = cpu.codec(name)
  if (compress !== null) return compress
  throw new VltavaError(
    'UNSUPPORTED_COMPRESSION_TYPE',
    `Writing ${name} needs Node 22.15 or newer, a current Bun, or on an older Node the package zstd-napi (npm install zstd-napi). gzip, snappy and lz4 work everywhere, also in browsers.`,
  )
}

export function recordBytes(batch: Uint8Array): Uint8Array {
  return batch.subarray(HEADER_BYTES)
}

/** A copy of the batch with other bytes as its records. The original stays as it is, because it may still be queued on a connection. */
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
