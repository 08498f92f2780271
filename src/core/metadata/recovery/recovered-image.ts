// Builds the metadata with which a forced recovery restarts a cluster from one node, the survivor (ADR 68). The lost nodes may have gone on
// for a long time after the survivor's metadata ends, and no offset or epoch that they used may be used again. So every counter skips a gap
// that they cannot have filled. A part of each gap is random, so that two rival recoveries share no number either.
//
// A *standby* is a node that copies every partition without being a replica. Its *point* is the latest consistent state of all partitions
// that it has in full.
import type { Random } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import { INT32_MAX } from '../../../model/id-schemas.ts'
import type { BrokerEpoch, DirectoryId, NodeId } from '../../../model/ids.ts'
import { PRODUCER_IDS_PER_BLOCK } from '../../../model/limits.ts'
import { PRODUCER_ID_BASE_MAX } from '../../../model/object-storage/restore-state.ts'
import type { Recovery } from '../../../model/recovery.ts'
import {
  type BrokerImage,
  type ClusterImage,
  isCordonedByRecovery,
  isInIsrOrElr,
  isStandbyNode,
  type PartitionImage,
  partitionsOf,
  type TopicImage,
  withStandbyRole,
  withVoteChange,
} from '../cluster-image.ts'
import { standbysWithout } from '../decisions/decide-standby.ts'
import { recoveredOwnership } from '../object-storage/decide-store-ownership.ts'
import { finalizedVersion } from '../readable-records.ts'
import type { Assessment, PartitionOutcome, Survivor, TopicAssessment } from './assess-survivor.ts'

/** Two years of one change a second. Broker epochs and blocks of producer ids are metadata offsets, so they skip it too. */
export const METADATA_OFFSET_GAP = 2 ** 26
/** For leader epochs, which are also the epochs of coordinators, and for partition epochs and Raft terms. */
export const EPOCH_GAP = 2 ** 20

const UNCLEAN_ELECTION_CONFIG = 'unclean.leader.election.enable'

export interface RecoveryInput extends Survivor {
  readonly recoveryId: string
  readonly directoryId: DirectoryId
  /** The directory id under which the survivor votes. */
  readonly voterDirectoryId: DirectoryId
  /** The highest Raft term that the survivor has seen. */
  readonly term: number
  /** From the data directory. It can be ahead of the metadata log. */
  readonly lastBrokerEpoch: BrokerEpoch | null
  readonly wallMs: number
  /** The recoveries that happened after the survivor's metadata. Each may have skipped two gaps, and have filled a third. Default 0. */
  readonly missedRecoveries?: number
}

export interface RecoveredState {
  readonly image: ClusterImage
  readonly term: number
}

/**
 * Returns the new metadata and Raft term. The survivor is the only voter, all brokers are fenced, and no partition has a leader yet.
 * @param assessment what becomes of each partition, and which other brokers stay registered (`awaitedBrokers`) or are removed
 * @throws VltavaError INVALID_REQUEST if a counter has no range left
 */
export function recoverImage(input: RecoveryInput, assessment: Assessment, random: Random): RecoveredState {
  const { nodeId, image, recoveryId, missedRecoveries = 0 } = input
  const skip = (last: number, gap: number): number =>
    last + (1 + 3 * missedRecoveries) * gap + random.below(gap)
  const metadataOffset = skip(Math.max(image.metadataOffset, input.lastBrokerEpoch ?? 0), METADATA_OFFSET_GAP)
  const leaderEpoch = skip(highestEpoch(input), EPOCH_GAP)
  const term = skip(input.term, EPOCH_GAP)
  const firstBlock = image.producerIdBase + metadataOffset
  if (firstBlock > PRODUCER_ID_BASE_MAX || Math.max(leaderEpoch, term) > INT32_MAX - EPOCH_GAP)
    throw new VltavaError(
      'INVALID_REQUEST',
      'This cluster has been recovered so often that no unused producer ids or epochs are left. Restore a backup instead.',
    )
  const isCordonedByOperator = (id: NodeId): boolean => {
    const broker = image.brokers.get(id)!
    return broker.cordoned && !isCordonedByRecovery(image, broker)
  }
  // `isAtPoint` means that the survivor is a standby which has gone back to its point. `pointEpoch` is the leader epoch of the latest such
  // recovery, and coordinators remove the group members from before it. Any other recovery keeps the earlier value.
  const pointEpoch = input.isAtPoint ? leaderEpoch : image.recovery?.pointEpoch
  const standbys = recoverStandbys(input)
  const recovery: Recovery = {
    recoveryId,
    atMs: Math.max(0, Math.round(input.wallMs)),
    metadataOffset,
    leaderEpoch,
    firstProducerId: firstBlock * PRODUCER_IDS_PER_BLOCK,
    cordonedBrokerIds: assessment.awaitedBrokers.filter((id) => !isCordonedByOperator(id)),
    ...(pointEpoch !== undefined && { pointEpoch }),
  }
  const topics = assessment.topics.map((topic) => recoverTopic(input, topic, recovery))
  // A standby takes the address of its registration, because no configuration needs to list it.
  const url = isStandbyNode(image, nodeId)
    ? (image.brokers.get(nodeId)?.url ?? null)
    : (image.voters.find((voter) => voter.nodeId === nodeId)?.url ?? null)
  const isUnregistered = (id: NodeId | null): boolean =>
    id !== null && assessment.unregisteredBrokers.includes(id)
  // Record every voter as `added`. Without such an entry, a former voter would count as removed by an operator, and its replacement would
  // get no vote.
  const voteChanges = [nodeId, ...image.voters.map((voter) => voter.nodeId)].reduce(
    (changes, id) => withVoteChange(changes, { nodeId: id, change: 'added', formerDirectoryId: null }),
    image.voteChanges,
  )
  // The recovered metadata may be stale. So the cluster yields the object store to the old cluster if that still runs, and spares the
  // objects that the metadata does not name.
  const storeOwnership = recoveredOwnership(image, recoveryId)
  const recovered: ClusterImage = {
    ...image,
    metadataOffset,
    recovery,
    voteChanges,
    voters: [{ nodeId, directoryId: input.voterDirectoryId, url }],
    brokers: new Map(
      [...image.brokers]
        .filter(([id]) => !isUnregistered(id))
        .map(([id, broker]) => [id, withStandbyRole(recoverBroker(input, broker, recovery), { standbys })]),
    ),
    brokerConfigs: new Map([...image.brokerConfigs].filter(([id]) => !isUnregistered(id))),
    topics: new Map(topics.map((topic) => [topic.topicId, topic])),
    // Forget a running backup, which the lost nodes may have completed. It then stays in the store, and its id gets no other contents.
    backups: new Map([...image.backups].filter(([, { status }]) => status !== 'running')),
    ...(storeOwnership && { storeOwnership }),
    ...(standbys && { standbys }),
    metadataVersion: finalizedVersion(image),
  }
  return { image: recovered, term }
}

/** The survivor may be a standby that was removed. Its own cluster must not refuse its directory. */
function recoverStandbys({ image, nodeId, directoryId }: RecoveryInput): ClusterImage['standbys'] {
  if (image.standbys === undefined) return undefined
  const { nodeIds, removedDirectoryIds } = standbysWithout(image, nodeId)
  return { nodeIds, removedDirectoryIds: removedDirectoryIds.filter((id) => id !== directoryId) }
}

function highestEpoch({ image, logs }: Survivor): number {
  let highest = image.recovery?.leaderEpoch ?? 0
  for (const { partition } of partitionsOf(image))
    highest = Math.max(highest, partition.leaderEpoch, partition.partitionEpoch)
  for (const { lastLeaderEpoch } of logs) highest = Math.max(highest, lastLeaderEpoch)
  return highest
}

/**
 * Fences the broker, and cordons it unless it is the survivor. A cordoned broker gets no new replicas. Otherwise new topics would get
 * replicas on lost brokers, and could not take writes with acks=all.
 */
function recoverBroker(input: RecoveryInput, broker: BrokerImage, recovery: Recovery): BrokerImage {
  const isSurvivor = broker.brokerId === input.nodeId
  return {
    ...broker,
    directoryId: isSurvivor ? input.directoryId : broker.directoryId,
    fenced: true,
    shuttingDown: false,
    stateOffset: recovery.metadataOffset,
    cordoned: !isSurvivor,
  }
}

/**
 * Resets the topic's partitions to the recovery's epoch. `acceptedLoss` lets a returning replica discard committed records of earlier
 * epochs.
 */
function recoverTopic(input: RecoveryInput, assessed: TopicAssessment, recovery: Recovery): TopicImage {
  const topic = input.image.topics.get(assessed.topicId)!
  const partitions = topic.partitions.map(
    (partition, i): PartitionImage => ({
      ...partition,
      leader: null,
      isr: [],
      droppedTails: [],
      leaderEpoch: recovery.leaderEpoch,
      partitionEpoch: recovery.leaderEpoch as number,
      acceptedLoss: { leaderEpoch: recovery.leaderEpoch, rejoined: [] },
      ...recoverReplicas(input, partition, assessed.partitions[i]!.outcome),
    }),
  )
  if (!assessed.disablesUncleanElection) return { ...topic, partitions }
  const overrides = new Map(topic.overrides).set(UNCLEAN_ELECTION_CONFIG, 'false')
  const configs = new Map(topic.configs).set(UNCLEAN_ELECTION_CONFIG, 'false')
  return { ...topic, overrides, configs, partitions }
}

/**
 * The replicas of a partition after the recovery. `keptBrokers` are the other brokers that still have their disks.
 * - `no-replica`: the survivor has no usable log. The partition keeps its replicas, and is offline.
 * - `awaits-election`: a kept broker may have a longer log, so the partition is offline until an operator elects a leader.
 * - Otherwise the survivor is the only ELR member, and so becomes the leader.
 *
 * A stale ISR proves nothing, so no other broker stays eligible. An unclean election compares the logs instead.
 */
function recoverReplicas(
  { nodeId, keptBrokers }: Survivor,
  partition: PartitionImage,
  outcome: PartitionOutcome,
): Pick<PartitionImage, 'replicas' | 'observers' | 'reassignment' | 'elr' | 'lastKnownElr'> {
  const wasEligible = (id: NodeId): boolean =>
    isInIsrOrElr(partition, id) || partition.lastKnownElr.includes(id)
  if (outcome === 'no-replica') {
    const { replicas, observers, reassignment } = partition
    return { replicas, observers, reassignment, elr: [], lastKnownElr: replicas.filter(wasEligible) }
  }
  const kept = partition.replicas.filter((id) => keptBrokers.includes(id))
  const replicas = [nodeId, ...kept]
  const observers = partition.observers.filter((id) => kept.includes(id))
  const eligible =
    outcome === 'awaits-election'
      ? { elr: [], lastKnownElr: replicas.filter(wasEligible) }
      : { elr: [nodeId], lastKnownElr: [] }
  return { replicas, observers, reassignment: null, ...eligible }
}
