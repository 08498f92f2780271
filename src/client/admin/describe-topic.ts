// `admin.describeTopic`, which adds to a topic's metadata what the leaders of its partitions know: the offsets, the progress of the
// replicas, and the tiers.
import { describeReplicas } from '../../formats/protocol/log-admin.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { describeKeyCheck } from '../../model/key-check.ts'
import { type Call, fetchTopic, type TopicSnapshot, toBroker } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, type PartitionView } from '../cluster/cluster-view.ts'
import {
  endOffsetQueries,
  type OffsetResults,
  type PartitionOffsets,
  queryOffsets,
} from '../cluster/partition-offsets.ts'
import { retryAction } from '../cluster/retry.ts'
import { requireTopicName } from '../common/options.ts'
import { startCall, type TimeoutOptions } from './admin-call.ts'
import { type MaybeStale, readWithFreshMetadata, staleFlag } from './metadata-freshness.ts'

/** A topic, as `admin.listTopics` returns it. */
export interface TopicListing extends MaybeStale {
  /** The name of the topic. */
  readonly name: string
  /** The id of the topic. A topic that is deleted and created again gets a new one. */
  readonly id: TopicId
  /** The leader and the replicas of each partition. */
  readonly partitions: readonly PartitionView[]
}

/** A partition with its offsets and its replicas' progress. */
export interface PartitionDescription extends PartitionView {
  /** The first offset in the log. All offsets are null if the partition has no leader, or its leader did not respond. */
  readonly logStartOffset: Offset | null
  /** Where `read_committed` consumers stop: the start of the oldest open transaction, or else the high watermark. */
  readonly lastStableOffset: Offset | null
  /** The offset after the last record that all in-sync replicas have. */
  readonly highWatermark: Offset | null
  /** The log end offset of the leader. */
  readonly logEndOffset: Offset | null
  /** The progress of each replica, the leader first. Empty if there is no leader, or it did not respond. */
  readonly replicaStates: readonly ReplicaState[]
  /** The sizes on disk and in the object store. Absent unless the partition is tiered and its leader responded. */
  readonly tiers?: PartitionTiers
}

/** The result of `admin.describeTopic`. */
export interface TopicDescription extends TopicListing {
  /** The topic's config overrides, without defaults. */
  readonly configs: Readonly<Record<string, string>>
  /** The replication factor that the topic's owner asked for. Absent if the topic took the default, or if that is unknown. */
  readonly requestedReplicationFactor?: number
  /** The replication factor to which the controller is changing the partitions. Absent if no change is in progress. */
  readonly targetReplicationFactor?: number
  /** Present while the topic waits for the key index, or after that was refused. */
  readonly keyCheck?: { readonly isRefused: boolean; readonly detail: string }
  /** The leader, the replicas and the offsets of each partition. */
  readonly partitions: readonly PartitionDescription[]
}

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

export async function describeTopic(
  context: ClientContext,
  name: string,
  options: TimeoutOptions,
): Promise<TopicDescription> {
  const call = startCall(context, options, 'describeTopic')
  requireTopicName(name, 'describeTopic')
  const read = async (): Promise<TopicSnapshot & { readonly controllerId: NodeId | null }> => {
    const found = await fetchTopic(call, name, { allowsStale: true })
    return { ...found, controllerId: found.view.controllerId }
  }
  let snapshot = await readWithFreshMetadata(call, read)
  let offsets = await endOffsets(call, snapshot)
  if ([...offsets.values()].some(needsMetadataRefresh)) {
    snapshot = await readWithFreshMetadata(call, read)
    offsets = await endOffsets(call, snapshot)
  }
  const { topic } = snapshot
  const offsetsFor = (partition: PartitionIndex): PartitionOffsets | null => {
    const response = offsets.get(partition)
    return response === undefined || response instanceof VltavaError ? null : response
  }
  const states = await call.abort.step(() =>
    fetchReplicaStates(call, snapshot, (partition) => offsetsFor(partition) !== null),
  )
  const partitions = topic.partitions.map((view): PartitionDescription => {
    const response = offsetsFor(view.partition)
    return {
      ...view,
      ...(states.get(view.partition) ?? { replicaStates: [] }),
      logStartOffset: response?.logStartOffset ?? null,
      lastStableOffset: response?.lastStableOffset ?? null,
      highWatermark: response?.highWatermark ?? null,
      logEndOffset: response?.logEndOffset ?? null,
    }
  })
  const configs = Object.fromEntries(topic.configs)
  const { requested = null, target = null } = topic.replication ?? {}
  const factors = {
    ...(requested !== null && { requestedReplicationFactor: requested }),
    ...(target !== null && { targetReplicationFactor: target }),
  }
  const keyCheck = topic.keyCheck && {
    keyCheck: {
      isRefused: topic.keyCheck.phase === 'refused',
      detail: describeKeyCheck(topic.name, topic.keyCheck),
    },
  }
  return {
    ...staleFlag(snapshot),
    name: topic.name,
    id: topic.topicId,
    configs,
    ...factors,
    ...keyCheck,
    partitions,
  }
}

async function endOffsets(call: Call, snapshot: TopicSnapshot): Promise<OffsetResults> {
  return queryOffsets(call, snapshot, endOffsetQueries(snapshot.topic), 'read_uncommitted')
}

/** Whether an immediate metadata refresh may help, as when the broker is no longer the leader. */
function needsMetadataRefresh(result: PartitionOffsets | VltavaError): boolean {
  return (
    result instanceof VltavaError &&
    retryAction(result) === 'refresh' &&
    result.code !== 'LEADER_NOT_AVAILABLE' &&
    result.code !== 'CONNECTION_FAILED'
  )
}

interface LeaderReport {
  readonly replicaStates: readonly ReplicaState[]
  readonly tiers?: PartitionTiers
}

const REQUEST_TIMEOUT_MS = 5_000

/**
 * Queries each leader once; the leader comes first in each list. Never rejects: partitions whose leader fails are omitted.
 * @param isResponsive whether the partition's leader has just responded to another request; others are skipped
 */
async function fetchReplicaStates(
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
