// Decodes a partition of a Fetch response as a read_committed consumer sees it: no transaction markers, no aborted records.
import { isCodecError } from '../../base/codec.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import {
  ATTRIBUTES_POSITION,
  baseOffsetOf,
  batchSizeOf,
  compressionOf,
  crcOf,
  HEADER_BYTES,
  isControl,
  isTransactional,
  MAGIC,
  MAGIC_POSITION,
  magicOf,
  nextOffsetOf,
  producerIdOf,
  recordsCountOf,
} from '../../formats/record/batch-format.ts'
import { type RecordView, readRecords } from '../../formats/record/batch-reader.ts'
import { recordBytes } from '../../formats/record/batch-rewrite.ts'
import { VltavaError } from '../../model/errors.ts'
import { MIGRATE_RESPONSE_MAX_BYTES } from '../../model/limits.ts'

export interface FetchedPartition {
  readonly records: Uint8Array
  readonly abortedTransactions:
    | readonly { readonly producerId: number; readonly firstOffset: number }[]
    | null
}

export interface FetchedBatch {
  /** Empty for a marker, an aborted batch, or a batch that compaction has emptied. */
  readonly records: readonly RecordView[]
  readonly nextOffset: number
  readonly sizeBytes: number
}

/** The key of a marker is an int16 version and an int16 type, which is 0 for an abort. */
const MARKER_TYPE_POSITION = 3

/** Decompresses one batch at a time. A response may end with an incomplete batch, which is left out. */
export function* committedBatches(
  { records: bytes, abortedTransactions }: FetchedPartition,
  cpu: ChecksumsAndCodecs,
): Generator<FetchedBatch> {
  const upcomingAborts = (abortedTransactions ?? []).toSorted((a, b) => b.firstOffset - a.firstOffset)
  const abortedProducers = new Set<number>()
  for (let at = 0; at + MAGIC_POSITION < bytes.length; ) {
    const sizeBytes = batchSizeOf(bytes, at)
    if (at + sizeBytes > bytes.length) return
    const batch = checkedBatch(bytes.subarray(at), sizeBytes, cpu)
    at += sizeBytes
    const nextOffset = nextOffsetOf(batch, 0)
    while ((upcomingAborts.at(-1)?.firstOffset ?? Infinity) < nextOffset)
      abortedProducers.add(upcomingAborts.pop()!.producerId)
    const producerId = producerIdOf(batch, 0)
    if (isControl(batch, 0) && decode(batch, cpu)[0]?.key?.[MARKER_TYPE_POSITION] === 0)
      abortedProducers.delete(producerId)
    const isHidden = isControl(batch, 0) || (isTransactional(batch, 0) && abortedProducers.has(producerId))
    yield { records: isHidden ? [] : decode(batch, cpu), nextOffset, sizeBytes }
  }
}

function checkedBatch(bytes: Uint8Array, sizeBytes: number, cpu: ChecksumsAndCodecs): Uint8Array {
  const subject = `the batch at offset ${baseOffsetOf(bytes, 0)}`
  if (magicOf(bytes, 0) !== MAGIC)
    throw new VltavaError(
      'INVALID_RECORD',
      `${subject} has a message format from before Kafka 0.11, which this command cannot read.`,
    )
  const batch = bytes.subarray(0, sizeBytes)
  if (sizeBytes >= HEADER_BYTES && cpu.crc32c(batch.subarray(ATTRIBUTES_POSITION)) === crcOf(batch, 0))
    return batch
  throw new VltavaError('CORRUPT_MESSAGE', `${subject} has a wrong checksum.`)
}

/** Kafka, unlike Vltava, does not limit the size of a decompressed batch. */
function decode(batch: Uint8Array, cpu: ChecksumsAndCodecs): readonly RecordView[] {
  if (recordsCountOf(batch, 0) === 0) return []
  const compression = compressionOf(batch, 0)
  if (compression === 'none') return readRecords(batch, { cpu })
  try {
    const decompressed = cpu.codec(compression).expand(recordBytes(batch), MIGRATE_RESPONSE_MAX_BYTES)
    return readRecords(batch, { cpu, decompressed })
  } catch (error) {
    if (!isCodecError(error)) throw error
    const subject = `the ${compression} batch at offset ${baseOffsetOf(batch, 0)}`
    throw new VltavaError('INVALID_RECORD', `${subject} does not decompress: ${error.message}.`)
  }
}
