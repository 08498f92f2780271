// Builds the role that the metadata gives a replica. Each role is a pure state machine from core/replication/, which starts from the
// partition's metadata and the offsets of its log, inside a shell that does the I/O. Partition decides when a role begins and ends.
import { discardableBelowEpoch } from '../../core/metadata/accepted-loss.ts'
import type { PartitionImage } from '../../core/metadata/cluster-image.ts'
import { isBeingAdded } from '../../core/metadata/reassignment.ts'
import { recoveryToFollow } from '../../core/replication/deletion-limits.ts'
import type { BrokerStates } from '../../core/replication/isr.ts'
import { PartitionFollower } from '../../core/replication/partition-follower.ts'
import { PartitionLeader } from '../../core/replication/partition-leader.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { BrokerEpoch, LeaderEpoch, NodeId, Offset, PartitionKey } from '../../model/ids.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { BrokerSettings } from '../common/broker-environment.ts'
import type { ParkedFetches } from './delayed-requests.ts'
import { FollowerRole, type FollowerRoleOptions } from './follower-role.ts'
import type { Tickable } from './lag-check.ts'
import { LeaderRole, type LeaderRoleOptions } from './leader-role.ts'
import type { LogConflicts } from './log-conflicts.ts'
import type { PointGuard } from './point-guard.ts'
import type { RemoteReplica, RemoteTargetState } from './remote-replica.ts'
import type { TopicLimits } from './topic-limits.ts'

/** What the newest metadata says about one partition. */
export interface PartitionTargetState {
  readonly image: PartitionImage
  readonly brokerEpoch: BrokerEpoch
  readonly brokers: BrokerStates
  readonly limits: TopicLimits
  /** The first leader epoch after the last forced recovery, if there was one. */
  readonly recoveryEpoch?: LeaderEpoch | undefined
  /** Present if the image has a remote log. */
  readonly remote?: RemoteTargetState | undefined
}

/** The parts of the broker that the roles of all partitions share. */
export interface RoleServices
  extends Pick<
      LeaderRoleOptions,
      'environment' | 'isrProposer' | 'followerLiveness' | 'lagCheck' | 'remoteReads'
    >,
    Pick<FollowerRoleOptions, 'peers' | 'directory'> {
  readonly nodeId: NodeId
  readonly settings: BrokerSettings
  /** Collects, for the controller, the cases in which a leader lacks records of another replica that may be committed. */
  readonly conflicts: LogConflicts
  /** On a standby, keeps the records that its point still needs. */
  readonly pointGuard: PointGuard
}

/** The parts of a Partition that outlast its roles. */
interface RoleHost extends Tickable {
  readonly key: PartitionKey
  readonly log: PartitionLog
  readonly highWatermarkWaiters: ParkedFetches
  readonly remote: RemoteReplica | null
}

/** The log must have begun the leader epoch of the image. */
export function createLeaderRole(
  host: RoleHost,
  highWatermark: Offset,
  { image, brokers, brokerEpoch, limits }: PartitionTargetState,
  services: RoleServices,
): LeaderRole {
  const { environment, settings, nodeId, followerLiveness, isrProposer, lagCheck, remoteReads } = services
  const { log, highWatermarkWaiters } = host
  const stateMachine = new PartitionLeader({
    brokerId: nodeId,
    brokerEpoch,
    leaderEpoch: image.leaderEpoch,
    partitionEpoch: image.partitionEpoch,
    replicas: image.replicas,
    observers: image.observers,
    isr: image.isr,
    elr: image.elr,
    synced: image.synced,
    brokers,
    minInsyncReplicas: limits.minInsyncReplicas,
    flushMessages: limits.flushMessages,
    discardableBelowEpochOf: (replicaId) => discardableBelowEpoch(image, replicaId),
    logStartOffset: log.logStartOffset,
    logEndOffset: log.logEndOffset,
    flushedOffset: log.flushedOffset,
    highWatermark,
    epochs: log.epochs,
    lagTimeMaxMs: settings.replicaLagTimeMaxMs,
    health: followerLiveness,
    nowMs: environment.clock.monotonicMs(),
  })
  return new LeaderRole({
    environment,
    stateMachine,
    log,
    limits,
    highWatermarkWaiters,
    isrProposer,
    followerLiveness,
    lagCheck,
    hostedPartition: host,
    remoteReads,
  })
}

/**
 * Builds a follower's role. The image must name a leader. These leader epochs govern the truncation of its log:
 * - `lossEpoch` is the epoch that an unclean election or a forced recovery began. The follower may discard committed records of lower
 *   epochs. It is -1 without such a decision, and once the replica has rejoined the ISR.
 * - `recoveryEpoch` is the first epoch after the last forced recovery. The state machine gets it only while the log may still have records
 *   that the recovery gave up: until the replica has rejoined the ISR, or until a standby has a point.
 * - `suspectElectionEpoch` is the last epoch whose leader may have had an old copy of its disk. If the leader lacks records from before
 *   that epoch, they may have been committed, so the follower saves them to a file before it truncates them.
 * - `savesCommittedFromEpoch` is set for a standby, and for a replica that is being added. Such a follower saves committed records of this
 *   or a later epoch to a file before it discards them.
 */
export function createFollowerRole(
  host: RoleHost,
  highWatermark: Offset,
  target: PartitionTargetState,
  services: RoleServices,
): FollowerRole {
  const { image, brokers, recoveryEpoch = 0 } = target
  const { environment, settings, nodeId, directory, pointGuard, conflicts, peers, remoteReads } = services
  const { key, log, highWatermarkWaiters } = host
  const lossEpoch = discardableBelowEpoch(image, nodeId)
  const hasPoint = pointGuard.pointAtMs !== null
  const stateMachine = new PartitionFollower({
    leaderId: image.leader!,
    leaderEpoch: image.leaderEpoch,
    discardableBelowEpoch: lossEpoch,
    recoveryEpoch: recoveryToFollow(recoveryEpoch, { discardableBelowEpoch: lossEpoch, hasPoint }),
    suspectElectionEpoch: image.suspectElectionEpoch,
    // A standby that is promoted to a replica counts as being added until it joins the ISR.
    savesCommittedFromEpoch:
      brokers.get(nodeId)?.isStandby || isBeingAdded(image, nodeId) ? recoveryEpoch : undefined,
    logStartOffset: log.localLogStartOffset,
    logEndOffset: log.logEndOffset,
    flushedOffset: log.flushedOffset,
    highWatermark,
    epochs: log.epochs,
  })
  return new FollowerRole({
    environment,
    settings,
    stateMachine,
    key,
    log,
    highWatermarkWaiters,
    directory,
    pointGuard,
    conflicts,
    peers,
    remoteReads,
    servesConsumers: servesConsumers(target, nodeId),
    mayHaveErasures: Boolean(target.limits.keyPartition),
    savesGivenUpTail: !holdsOnlyProgress(target.limits),
    createStartLoader: () => host.remote?.createStartLoader() ?? null,
  })
}

/** Consumers may read from ISR members, and from observers and standbys, which they expect to lag. */
export function servesConsumers({ image, brokers }: PartitionTargetState, nodeId: NodeId): boolean {
  return (
    image.isr.includes(nodeId) || image.observers.includes(nodeId) || brokers.get(nodeId)?.isStandby === true
  )
}

/** Whether the topic has only the state of groups or transactions. Its records that a forced recovery gives up are not saved to a file. */
function holdsOnlyProgress({ topicName }: TopicLimits): boolean {
  return topicName === OFFSETS_TOPIC || topicName === TRANSACTIONS_TOPIC
}
