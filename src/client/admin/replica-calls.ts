import { describeReplicas } from '../../formats/protocol/describe-replicas.ts'
import type { NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import { type Call, type TopicSnapshot, toBroker } from '../cluster/call.ts'
import { type BrokerView, leaderOf } from '../cluster/cluster-view.ts'

const REQUEST_TIMEOUT_MS = 5_000

/** A replica's progress as known to its leader. Fields are null before its first fetch in this leader epoch. */
export interface ReplicaState {
  /** The broker that hosts the replica, or a standby. */
  readonly brokerId: NodeId
  /** Whether the replica is in the ISR. */
  readonly isInSync: boolean
  /** The offset after the replica's last record. */
  readonly logEndOffset: Offset | null
  /** The replica has fsynced all records below this offset. */
  readonly flushedOffset: Offset | null
  /** Records that the replica is behind the leader. */
  readonly lagRecords: number | null
  /** Bytes that the replica is behind, overestimated by at most an index interval (4 KiB by default) plus a batch. */
  readonly lagBytes: number | null
  /** Time since the replica was last caught up; 0 if it is now, null if it never was in this leader epoch. */
  readonly lagMs: number | null
}

/** Where the records of a tiered partition are. Uploaded records stay on disk until local retention ends, and count in both tiers. */
export interface PartitionTiers {
  /** The first offset on the leader's disk. Earlier records are read from the object store. */
  readonly localLogStartOffset: Offset
  /** The size of the records on the leader's disk. */
  readonly localBytes: number
  /** The offset after the last record in the object store; null if it has none. */
  readonly remoteEndOffset: Offset | null
  /** The size of the records in the object store. */
  readonly remoteBytes: number
  /** The size of the records that are on disk only. */
  readonly notUploadedBytes: number
  /** The offsets whose objects are missing or corrupt, and are being uploaded again. Absent unless damage is known. */
  readonly damaged?: readonly { readonly startOffset: Offset; readonly endOffset: Offset }[] | undefined
  /** The offsets whose objects are missing or corrupt, and which no available replica has in full. Absent unless damage is known. */
  readonly lost?: readonly { readonly startOffset: Offset; readonly endOffset: Offset }[] | undefined
  /**
   * Present if the topic is not tiered, and its restored records are only in the object store. They were `left` there, are `kept`
   * there on request, or are `downloading`.
   */
  readonly inPlace?: 'left' | 'kept' | 'downloading' | undefined
}

interface LeaderReport {
  readonly replicaStates: readonly ReplicaState[]
  readonly tiers?: PartitionTiers
}

/**
 * Queries each leader once; the leader comes first in each list. Never rejects: partitions whose leader fails are omitted.
 * @param isResponsive whether the partition's leader has just responded to another request; others are skipped
 */
export async function fetchReplicaStates(
  call: Call,
  { view, topic }: TopicSnapshot,
  isResponsive: (partition: PartitionIndex) => boolean,
): Promise<ReadonlyMap<PartitionIndex, LeaderReport>> {
  const byLeader = new Map<BrokerView, PartitionIndex[]>()
  for (const { partition } of topic.partitions) {
    const leader = leaderOf(view, topic, partition)
    if (leader !== null && isResponsive(partition))
      byLeader.set(leader, [...(byLeader.get(leader) ?? []), partition])
  }
  const states = new Map<PartitionIndex, LeaderReport>()
  await Promise.all(
    [...byLeader].map(async ([leader, partitions]) => {
      const queries = partitions.map((partition) => ({
        topicId: topic.topicId,
        partition,
        currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch,
      }))
      try {
        const route = toBroker(leader, REQUEST_TIMEOUT_MS)
        const body = await call.send(describeReplicas, { partitions: queries }, route)
        for (const [i, { error, replicas, tiers }] of body.partitions.entries())
          if (error === null && partitions[i] !== undefined)
            states.set(partitions[i], { replicaStates: replicas, ...(tiers && { tiers }) })
      } catch {
        // The request to this leader failed, so its partitions are omitted.
      }
    }),
  )
  return states
}
