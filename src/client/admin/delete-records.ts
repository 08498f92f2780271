import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { deleteRecords } from '../../protocol/delete-records.ts'
import { fromWireError } from '../../protocol/error-schema.ts'
import type { ClusterRequests } from '../cluster/cluster-calls.ts'
import { brokerTimeoutMs } from '../cluster/retry.ts'
import { requirePartitionExists } from '../cluster/start-position.ts'
import type { TopicPartition } from '../common/topic-partition.ts'

export interface RecordsDeletion extends TopicPartition {
  readonly before: Offset | 'end'
  readonly deadlineMs: number
}

/** Returns the new log start offset, once all in-sync replicas have deleted the records. */
export async function deletePartitionRecords(
  calls: ClusterRequests,
  { topic, partition, before, deadlineMs }: RecordsDeletion,
): Promise<Offset> {
  // Resolve "end" only once: a retry must not delete records that arrived in the meantime.
  const beforeOffset =
    before === 'end' ? await fetchLastStableOffset(calls, { topic, partition, deadlineMs }) : before
  return calls.sendToLeader({
    topic,
    partition,
    deadlineMs,
    request: async (connection, { topicId, leaderEpoch, timeoutMs }) => {
      const target = { topicId, partition, currentLeaderEpoch: leaderEpoch, beforeOffset }
      const body = { partitions: [target], timeoutMs: brokerTimeoutMs(timeoutMs) }
      const { partitions } = (
        await calls.abort.change(() => connection.request(deleteRecords, body, { timeoutMs }))
      ).body
      const [response] = partitions
      if (response === undefined)
        throw new VltavaError('PROTOCOL_VIOLATION', 'The answer is about no partition.')
      if (response.error !== null) throw fromWireError(response.error)
      return response.logStartOffset
    },
  })
}

async function fetchLastStableOffset(
  calls: ClusterRequests,
  { topic, partition, deadlineMs }: Omit<RecordsDeletion, 'before'>,
): Promise<Offset> {
  const offsets = await calls.allOffsets(topic, {
    deadlineMs,
    isolation: 'read_committed',
    queriesFor: ({ partitions }) => {
      requirePartitionExists(topic, partition, partitions.length)
      return new Map([[partition, { type: 'latest' as const }]])
    },
  })
  return offsets.get(partition)!.highWatermark
}
