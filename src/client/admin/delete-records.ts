import { deleteRecords } from '../../formats/protocol/delete-records.ts'
import { fromWireError } from '../../formats/protocol/error-schema.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { type Call, toLeader } from '../cluster/call.ts'
import { fetchOffsets } from '../cluster/partition-offsets.ts'
import { requirePartitionExists } from '../cluster/start-position.ts'
import type { TopicPartition } from '../common/records.ts'

export interface RecordsDeletion extends TopicPartition {
  readonly before: Offset | 'end'
}

/** Returns the new log start offset, once all in-sync replicas have deleted the records. */
export async function deletePartitionRecords(
  call: Call,
  { topic, partition, before }: RecordsDeletion,
): Promise<Offset> {
  // Resolve "end" only once: a retry must not delete records that arrived in the meantime.
  const beforeOffset = before === 'end' ? await fetchLastStableOffset(call, { topic, partition }) : before
  return call.exchange(toLeader(topic, partition), async ({ target, send }) => {
    const request = { partitions: [{ ...target, partition, beforeOffset }] }
    const [response] = (await send(deleteRecords, request)).partitions
    if (response === undefined)
      throw new VltavaError('PROTOCOL_VIOLATION', 'The answer is about no partition.', { definite: false })
    if (response.error !== null) throw fromWireError(response.error)
    return response.logStartOffset
  })
}

async function fetchLastStableOffset(call: Call, { topic, partition }: TopicPartition): Promise<Offset> {
  const offsets = await fetchOffsets(call, topic, {
    isolation: 'read_committed',
    queriesFor: ({ partitions }) => {
      requirePartitionExists(topic, partition, partitions.length)
      return new Map([[partition, { type: 'latest' as const }]])
    },
  })
  return offsets.get(partition)!.highWatermark
}
