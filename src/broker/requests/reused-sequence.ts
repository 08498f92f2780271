// Tells a producer's retry from other records under the same sequence numbers. After a failed send, kafkajs reuses its numbers, although
// the batch may have been stored. Taking the next batch for a duplicate would acknowledge records that are not in the log.
import { equalNullableBytes } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { decompressRecords } from '../../formats/record/batch-compression.ts'
import { baseOffsetOf, batchSizeOf } from '../../formats/record/batch-format.ts'
import { isEmptyBatch } from '../../formats/record/empty-batch.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Replica } from '../partition/replica-read.ts'

/**
 * Compares a batch with the stored one that has its sequence numbers. Records that the log no longer has count as equal. Timestamps are
 * ignored, because some clients set them anew for each attempt.
 * @throws VltavaError OUT_OF_ORDER_SEQUENCE_NUMBER if the records differ, and the errors of a read
 */
export async function requireSameRecords(
  replica: Replica,
  batch: Uint8Array,
  { baseOffset, written }: LeaderAppendResult,
  cpu: ChecksumsAndCodecs,
): Promise<void> {
  await written
  if (baseOffset < replica.log.logStartOffset) return
  const read = { offset: baseOffset, isolation: 'logEndOffset', maxBytes: 1, atLeastOneBatch: true } as const
  const [part] = (await replica.read({ ...read, waitsForStore: true })).batches
  if (part === undefined || baseOffsetOf(part, 0) !== baseOffset || isEmptyBatch(part, 0)) return
  const storedBatch = part.subarray(0, batchSizeOf(part, 0))
  const stored = new RecordCursor(storedBatch, decompressRecords(storedBatch, cpu))
  const sent = new RecordCursor(batch, decompressRecords(batch, cpu))
  let index = -1
  while (stored.next()) {
    while (index < stored.offset - baseOffset && sent.next()) index++
    if (!isSameRecord(stored, sent, cpu))
      throw new VltavaError(
        'OUT_OF_ORDER_SEQUENCE_NUMBER',
        `The producer has used these sequence numbers for other records, which are stored at offset ${baseOffset}. Create a new producer.`,
      )
  }
}

function isSameRecord(a: RecordCursor, b: RecordCursor, cpu: ChecksumsAndCodecs): boolean {
  const [ours, theirs] = [a.headers(cpu), b.headers(cpu)]
  return (
    equalNullableBytes(a.key(), b.key()) &&
    equalNullableBytes(a.value(), b.value()) &&
    ours.length === theirs.length &&
    ours.every(({ key, value }, i) => key === theirs[i]!.key && equalNullableBytes(value, theirs[i]!.value))
  )
}
