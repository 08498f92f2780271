// Turns one partition of a share-fetch response into deliveries.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { shareFetch } from '../../formats/protocol/queues/share-fetch.ts'
import { leaderEpochOf } from '../../formats/record/batch-format.ts'
import { validateBatch } from '../../formats/record/batch-validation.ts'
import { RecordCursor } from '../../formats/record/record-cursor.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { Delivery, type RecordLock } from './delivery.ts'

export type PartitionResponse = ResponseOf<typeof shareFetch>['partitions'][number]

/**
 * Fills `lock.deliveries`.
 * @throws VltavaError CORRUPT_MESSAGE or INVALID_RECORD unless the batches are intact and hold exactly the acquired records
 */
export function readDeliveries(
  lock: RecordLock,
  fetched: Pick<PartitionResponse, 'acquired'> & { readonly batches: Uint8Array },
  cpu: ChecksumsAndCodecs,
): void {
  const { acquired, batches } = fetched
  const { topic, partition } = lock.partition
  // `acquired` lists the ranges of offsets that the broker has locked for this worker. The records must match them one by one.
  let rangeIndex = 0
  let expectedOffset = acquired[0]?.firstOffset
  for (let position = 0; position < batches.length; ) {
    const sizeBytes = validateBatch(batches, position, {
      cpu,
      maxBytes: BATCH_ABSOLUTE_MAX_BYTES,
      origin: 'log',
    })
    const leaderEpoch = leaderEpochOf(batches, position)
    const cursor = new RecordCursor(batches.subarray(position, position + sizeBytes))
    while (cursor.next()) {
      const { offset, timestampMs } = cursor
      if (offset !== expectedOffset) throw mismatchError(lock)
      const range = acquired[rangeIndex]!
      const key = cursor.key()
      const value = cursor.value()
      const record = {
        topic,
        partition,
        offset,
        leaderEpoch,
        timestampMs,
        key,
        value,
        headers: cursor.headers(cpu),
      }
      lock.deliveries.push(new Delivery(record, range.deliveryCount, lock))
      expectedOffset = offset < range.lastOffset ? offset + 1 : acquired[++rangeIndex]?.firstOffset
    }
    position += sizeBytes
  }
  if (expectedOffset !== undefined) throw mismatchError(lock)
}

function mismatchError({ partition: { topic, partition } }: RecordLock): VltavaError {
  const detail = `The broker sent other records of partition ${partition} of "${topic}" than it locked.`
  return new VltavaError('CORRUPT_MESSAGE', detail)
}
