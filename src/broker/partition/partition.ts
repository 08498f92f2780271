// A hosted partition. It owns its log and its current role (LeaderRole or FollowerRole), and changes roles with the metadata.

import { assert } from '../../base/assert.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import { ThresholdWaiters } from '../../base/async/threshold-waiters.ts'
import { rangeInPlace } from '../../core/log/remote-part.ts'
import { discardableBelowEpoch } from '../../core/metadata/accepted-loss.ts'
import type { PartitionImage } from '../../core/metadata/cluster-image.ts'
import { isBeingAdded } from '../../core/metadata/reassignment.ts'
import { compactableBelow, localDeletableBelow } from '../../core/replication/deletion-limits.ts'
import { UNKNOWN } from '../../core/replication/follower-progress.ts'
import type { BrokerStates } from '../../core/replication/join-eligibility.ts'
import { PartitionFollower } from '../../core/replication/partition-follower.ts'
import { PartitionLeader } from '../../core/replication/partition-leader.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { KeyIndexes } from '../../io/storage/keys/key-indexes.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import {
  type BrokerEpoch,
  type LeaderEpoch,
  type NodeId,
  type Offset,
  type PartitionIndex,
  type PartitionKey,
  partitionKey,
  type TopicId,
  type TopicPartition,
} from '../../model/ids.ts'
import { untrustedRanges } from '../../model/object-storage/log-damage.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { FollowerNotifier } from '../cluster/follower-notifier.ts'
import type { LeaseKeeper } from '../cluster/lease-keeper.ts'
import type { Peers } from '../cluster/peers.ts'
import type { BrokerSettings } from '../common/broker-environment.ts'
import type { PartitionHistory } from '../object-storage/reads/partition-history.ts'
import { compareLastBatch } from './batch-comparison.ts'
import { ParkedFetches } from './delayed-requests.ts'
import { FollowerRole } from './follower-role.ts'
import type { Tickable } from './lag-check.ts'
import { LeaderRole, type LeaderRoleOptions } from './leader-role.ts'
import { LocalStartLoader } from './local-start-loader.ts'
import type { LogConflicts } from './log-conflicts.ts'
import type { PointGuard } from './point-guard.ts'
import type { ReadableReplica } from './readable-replica.ts'
import { RemoteReplica } from './remote-replica.ts'
import { type ReadRequest, type ReadResult, readReplica, replicaBounds } from './replica-read.ts'
import type { TopicLimits } from './topic-limits.ts'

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

export interface RemoteTargetState {
  readonly remoteLog: RemoteLog
  readonly history: () => PartitionHistory
  /** Requests another `update`, because the log is now ready to lead. */
  readonly onPrepared: () => void
}

export interface LeaderFetchers {
  follow(partition: Partition, role: FollowerRole): void
  unfollow(partition: Partition): void
  /** Reports an fsync to the leader, even while the fetch is parked. */
  reportFlush(partition: Partition, flushedOffset: Offset): void
  /** Makes the next fetch report this replica's current flushed offset, its log start offset and whether its log is corrupt. */
  markChanged(partition: Partition): void
}

export interface PartitionServices
  extends Pick<
    LeaderRoleOptions,
    'environment' | 'isrProposer' | 'followerLiveness' | 'lagCheck' | 'remoteReads'
  > {
  readonly nodeId: NodeId
  readonly settings: BrokerSettings
  readonly followerNotifier: Pick<FollowerNotifier, 'notify'>
  readonly fetchers: LeaderFetchers
  readonly peers: Pick<Peers, 'toBroker'>
  readonly conflicts: LogConflicts
  readonly pointGuard: PointGuard
  readonly directory: Pick<LogDirectory, 'lowerHighWatermark' | 'saveTail' | 'saveGivenUpTail'>
  readonly lease: Pick<LeaseKeeper, 'hasExpired' | 'possibleLeaders'>
  readonly keyIndexes: Pick<KeyIndexes, 'open' | 'close'>
  readonly tasks: TaskScope
}

export class Partition implements TopicPartition, Tickable {
  readonly key: PartitionKey
  readonly log: PartitionLog
  readonly #services: PartitionServices
  /** Consumer fetches that wait for the high watermark to advance. */
  readonly highWatermarkWaiters = new ParkedFetches(() => this.#services.lagCheck.tickUntilIdle(this))
  /** Follower fetches that wait for new records. */
  readonly logEndWaiters = new ParkedFetches()
  /** Null unless the topic has `key.index`. */
  keyIndex: KeyIndex | null = null
  #role: LeaderRole | FollowerRole | null = null
  #highWatermark: Offset
  /** The leader epoch of the last applied metadata; -1 before the first. */
  #leaderEpoch: LeaderEpoch = -1
  /** Requests that wait for a newer leader epoch. Created lazily, because a broker can host ten thousand partitions. */
  #epochWaiters: ThresholdWaiters | null = null
  #remote: RemoteTargetState | null = null
  #remoteReplica: RemoteReplica | null = null
  #isClosed = false
  #hasSteppedAside = false

  /** `highWatermark` is the last checkpointed value, clamped between the log start and log end offsets. */
  constructor(log: PartitionLog, highWatermark: Offset, services: PartitionServices) {
    this.key = partitionKey(log.topicId, log.partition)
    this.log = log
    this.#highWatermark = highWatermark
    this.#services = services
  }

  get topicId(): TopicId {
    return this.log.topicId
  }

  get partition(): PartitionIndex {
    return this.log.partition
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Whether the leader may have been replaced without this broker's knowledge. The replica then serves no client. */
  get isCutOff(): boolean {
    return this.#role !== null && this.#services.lease.hasExpired(this)
  }

  /** Whether the periodic check has confirmed `isCutOff`, which is also true for a moment after a stall of the process. */
  get hasSteppedAside(): boolean {
    return this.#hasSteppedAside && this.isCutOff
  }

  /** For replication and upkeep. Requests of clients use `requireLeader` or `readableReplica`, which check the lease. */
  get leader(): LeaderRole | null {
    return this.#role?.kind === 'leader' ? this.#role : null
  }

  get follower(): FollowerRole | null {
    return this.#role?.kind === 'follower' ? this.#role : null
  }

  /**
   * The high watermark as this replica knows it. It may decrease when a role ends: after an unclean election truncated the log,
   * the old value would mark different records as committed. It is never below the log start offset, because only committed
   * records are deleted.
   */
  get highWatermark(): Offset {
    return Math.max(this.#role?.highWatermark ?? this.#highWatermark, this.log.localLogStartOffset)
  }

  /** From the applied metadata. */
  get remoteLog(): RemoteLog | null {
    return this.#remote?.remoteLog ?? null
  }

  /** A log with a gap counts as damaged: the replica leaves the ISR if another can lead. */
  get hasGap(): boolean {
    return (this.follower ?? this.log).hasGap
  }

  /** Why this replica cannot load its log from the store in order to lead; null unless the last attempt failed. */
  get remoteProblem(): string | null {
    return this.#remoteReplica?.preparationProblem ?? null
  }

  get localDeletableBelow(): Offset {
    const role = this.#role
    const range = this.log.remoteRange
    if (role === null || range === null) return 0
    const log = {
      firstReadableOffset: this.log.firstReadableOffset,
      highWatermark: role.highWatermark,
      objectsEndOffset: range.endOffset,
      untrustedRanges: untrustedRanges(this.remoteLog?.damage),
      mayDiverge:
        role.kind === 'follower' && (!role.stateMachine.matchesLeader || role.stateMachine.isTruncating),
    }
    return localDeletableBelow(log, this.#services.pointGuard.limitsOf(this.key))
  }

  get compactableBelow(): Offset {
    return compactableBelow(this.highWatermark, this.#services.pointGuard.limitsOf(this.key))
  }

  /** Whether a standby could free disk space here without its point. */
  get isHeldByPoint(): boolean {
    const { startOffset } = this.#services.pointGuard.limitsOf(this.key)
    const uploadedBelow = Math.min(this.log.remoteRange?.endOffset ?? 0, this.highWatermark)
    return this.follower?.hasDeletedRecords === true || uploadedBelow > startOffset
  }

  /** Lets a standby delete the records that it kept only for its previous point. */
  pointMoved(): void {
    if (this.follower?.hasDeletedRecords) this.#services.fetchers.markChanged(this)
  }

  /** Whether the partition has followed the metadata into a leader epoch without a leader, so that its log no longer grows. */
  isWithoutRoleIn(leaderEpoch: LeaderEpoch): boolean {
    return this.#role === null && this.#leaderEpoch === leaderEpoch
  }

  /** Deletes the whole segments below the offset and `localDeletableBelow`. Their records stay in the log. */
  async deleteLocalBefore(offset: Offset): Promise<void> {
    const { log } = this
    const limit = Math.min(offset, this.localDeletableBelow)
    if (limit <= log.localLogStartOffset) return
    await this.#useRemoteReplica().changeLog(() => log.deleteUploadedBefore(limit))
  }

  /** The replica that serves a consumer, or null. `fromReplica` says whether the consumer accepts a follower. */
  readableReplica(fromReplica: boolean): ReadableReplica | null {
    if (this.isCutOff) return null
    if (!fromReplica || this.#role?.kind !== 'follower') return this.leader
    this.#role.replica.onConsumerRead()
    return this.#role.replica
  }

  /**
   * Reads batches so that another replica can repair its corrupt copy. Unlike `Replica.read`, it ignores role changes and
   * truncations, because the receiver validates the batches.
   */
  read(request: ReadRequest): ReadResult | Promise<ReadResult> {
    const { log, highWatermark } = this
    return readReplica(
      { log, bounds: replicaBounds(log, highWatermark), hasEnded: false, truncations: 0 },
      request,
    )
  }

  /** Throws NOT_LEADER_OR_FOLLOWER, marked definite (nothing was appended), unless this broker leads the partition. */
  requireLeader(): LeaderRole {
    if (this.isCutOff) throw new VltavaError('NOT_LEADER_OR_FOLLOWER', this.#cutOffDetail, { definite: true })
    if (this.#role?.kind === 'leader') return this.#role
    throw new VltavaError(
      'NOT_LEADER_OR_FOLLOWER',
      this.#remoteReplica?.isPreparing === true
        ? `Broker ${this.#services.nodeId} is loading this partition from the object store; try again.`
        : `Broker ${this.#services.nodeId} does not lead this partition.`,
      { definite: true },
    )
  }

  /**
   * Lets a request wait for a newer leader epoch, because metadata can reach a client before it reaches the broker.
   * @returns null if the epoch is known; else resolves when it is, after the timeout, or when the partition closes
   */
  whenEpochKnown(leaderEpoch: LeaderEpoch, timeoutMs: number): Promise<void> | null {
    if (leaderEpoch <= this.#leaderEpoch || this.#isClosed) return null
    this.#epochWaiters ??= new ThresholdWaiters(this.#services.environment.clock, this.#leaderEpoch)
    return this.#epochWaiters.waitUntilReached(leaderEpoch, timeoutMs)
  }

  /** Ends the requests that wait here, and returns true, when it begins. The role lasts, because the lease may be renewed. */
  setSteppedAside(hasSteppedAside: boolean): boolean {
    const begins = hasSteppedAside && !this.#hasSteppedAside
    this.#hasSteppedAside = hasSteppedAside
    if (!hasSteppedAside) return false
    // Not only when it begins: the lease may have held for a moment since the last check.
    const acks = this.leader?.pendingAcks
    if (acks !== undefined && acks.size > 0)
      acks.failRequests(
        new VltavaError('NOT_LEADER_OR_FOLLOWER', `${this.#cutOffDetail} The records may still appear.`),
      )
    this.highWatermarkWaiters.wakeAll()
    return begins
  }

  get #cutOffDetail(): string {
    const { nodeId, lease } = this.#services
    const others = lease.possibleLeaders(this).map((id) => `broker ${id}`)
    return `Broker ${nodeId} reaches no active controller, and ${others.join(' or ')} may lead the partition by now. If this lasts, check "vltava cluster health".`
  }

  written(endOffset: Offset): void {
    this.#role?.written(endOffset)
    this.logEndWaiters.wakeAll()
    this.#notifyMissingFollowers()
  }

  flushed(flushedOffset: Offset): void {
    if (this.#role?.kind === 'leader') this.#role.flushed(flushedOffset)
    else if (this.#role?.kind === 'follower') {
      const countedOffset = this.#role.flushed(flushedOffset)
      if (countedOffset !== null) this.#services.fetchers.reportFlush(this, countedOffset)
      else this.#services.fetchers.markChanged(this)
    }
  }

  logStartMoved(startOffset: Offset): void {
    this.leader?.logStartMoved(startOffset)
    this.#services.fetchers.markChanged(this)
    // Wake parked follower fetches, so that they learn the new log start offset.
    this.logEndWaiters.wakeAll()
    this.highWatermarkWaiters.logStartMoved()
    // Deleting the first records of an open transaction moves the last stable offset to the log start.
    if (this.log.transactions.isUsed) this.highWatermarkWaiters.wakeAll()
  }

  /** Records from the store were put in front of the local log. */
  historyPrepended(): void {
    this.follower?.stateMachine.logStartLowered(this.log.localLogStartOffset)
    this.#services.fetchers.markChanged(this)
  }

  corruptionChanged(): void {
    // A repair can release the last stable offset.
    this.highWatermarkWaiters.wakeAll()
    this.#services.fetchers.markChanged(this)
  }

  /** Switches to the role that the metadata assigns. Calls must not overlap; the registry awaits each. */
  async update(target: PartitionTargetState): Promise<void> {
    if (this.#isClosed) return
    const { image } = target
    this.#services.conflicts.onImage(this.key, image)
    if (target.limits.keyPartition)
      this.keyIndex ??= this.#services.keyIndexes.open(this.log, () => this.highWatermark)
    if (this.#isRoleUnchanged(image)) {
      this.#applyRemoteLog(target)
      this.#updateCurrentRole(target)
      this.#alignWithObjects()
      return
    }
    await this.#endRole()
    this.#applyRemoteLog(target)
    if (image.leader === this.#services.nodeId) await this.#becomeLeader(target)
    else if (image.leader !== null) this.#becomeFollower(image.leader, target)
    this.#leaderEpoch = image.leaderEpoch
    this.#epochWaiters?.advanceTo(image.leaderEpoch)
    this.#services.lagCheck.tickUntilIdle(this)
    this.#logRole(image)
    this.#alignWithObjects()
  }

  get isIdle(): boolean {
    return this.#role?.isIdle ?? true
  }

  tick(): void {
    this.leader?.stateMachine.lagTimeMaxChanged(this.#services.settings.replicaLagTimeMaxMs)
    this.#role?.tick()
    this.#notifyMissingFollowers()
  }

  /** Ends the role permanently. The log stays open until the LogDirectory closes it. */
  async end(): Promise<void> {
    this.#isClosed = true
    this.#epochWaiters?.close()
    try {
      await this.#endRole()
    } finally {
      if (this.keyIndex !== null) await this.#services.keyIndexes.close(this.keyIndex)
    }
  }

  /** While the partition's first commit waits for ISR members that have never fetched, asks them to create their logs now. */
  #notifyMissingFollowers(): void {
    const role = this.leader
    if (role === null || role.highWatermark > 0 || this.log.logEndOffset === 0) return
    const { topicId, partition } = this
    const { stateMachine, leaderEpoch } = role
    for (const followerId of stateMachine.replicasBlockingCommit)
      if (stateMachine.followerLogStartOffset(followerId) === UNKNOWN)
        this.#services.followerNotifier.notify(followerId, { topicId, partition, leaderEpoch })
  }

  #isRoleUnchanged(image: PartitionImage): boolean {
    const role = this.#role
    if (this.#remoteReplica?.isPreparing === true)
      return image.leader === this.#services.nodeId && image.leaderEpoch === this.#leaderEpoch
    if (role === null || role.leaderEpoch !== image.leaderEpoch) return false
    return role.kind === 'leader' ? image.leader === this.#services.nodeId : image.leader === role.leaderId
  }

  #updateCurrentRole(target: PartitionTargetState): void {
    this.follower?.replica.setServesConsumers(servesConsumers(target, this.#services.nodeId))
    const role = this.leader
    if (role === null) return
    const { leaderEpoch, partitionEpoch, isr, synced, observers } = target.image
    role.configure(target.limits)
    role.apply(role.stateMachine.brokersChanged(target.brokers))
    role.apply(role.stateMachine.isrCommitted({ leaderEpoch, partitionEpoch, isr, synced, observers }))
  }

  #applyRemoteLog({ remote }: PartitionTargetState): void {
    if (remote === undefined) return
    const { log } = this
    const startBefore = log.logStartOffset
    // An upload or a deletion can close the gap.
    if (this.hasGap) this.#services.fetchers.markChanged(this)
    this.#remote = remote
    log.setRemoteRange(rangeInPlace(remote.remoteLog))
    if (log.logStartOffset > startBefore) this.logStartMoved(log.logStartOffset)
  }

  #alignWithObjects(): void {
    const role = this.#role
    if (this.#remote === null || role === null || this.#isClosed) return
    const replica = this.#useRemoteReplica()
    replica.loadMissingEpochs()
    // Followers take the log start offset from the leader, as without objects.
    if (role.kind === 'leader')
      replica.trimTo(() => Math.min(this.#requireRemote().remoteLog.range.startOffset, role.highWatermark))
  }

  #requireRemote(): RemoteTargetState {
    assert(this.#remote !== null, 'only a partition with a remote log has objects')
    return this.#remote
  }

  #useRemoteReplica(): RemoteReplica {
    this.#remoteReplica ??= new RemoteReplica({
      ...this.#services,
      log: this.log,
      remoteLog: () => this.#requireRemote().remoteLog,
      history: () => this.#requireRemote().history(),
      onPrepared: () => this.#requireRemote().onPrepared(),
    })
    return this.#remoteReplica
  }

  /** Resolves to whether the log continues the objects, whose records then count as committed. */
  async #prepareToLead(): Promise<boolean> {
    const { log } = this
    // Records that are loaded from the store must not inherit the high watermark of those that they replace.
    this.#highWatermark = Math.min(this.#highWatermark, log.logEndOffset)
    if (!(await this.#useRemoteReplica().prepareToLead())) return false
    this.#highWatermark = Math.max(this.#highWatermark, log.remoteRange?.endOffset ?? 0)
    await this.#services.directory.lowerHighWatermark(this.key, log.logEndOffset)
    return true
  }

  #endRole(): Promise<unknown> {
    const stopped = this.#remoteReplica?.stop()
    this.#remoteReplica = null
    return stopped === undefined ? this.#endReplication() : Promise.all([stopped, this.#endReplication()])
  }

  async #endReplication(): Promise<void> {
    const role = this.#role
    if (role === null) return
    this.#highWatermark = role.highWatermark
    this.#role = null
    if (role.kind === 'leader') {
      role.end(
        new VltavaError(
          'NOT_LEADER_OR_FOLLOWER',
          'The leadership ended before the records were acknowledged; they may still appear.',
        ),
      )
    } else {
      this.#services.fetchers.unfollow(this)
    }
    this.highWatermarkWaiters.wakeAll()
    this.logEndWaiters.wakeAll()
    // Writes in flight belong to the old epoch, so they must finish before the next role starts.
    if (role.kind === 'leader') {
      await this.log.flush()
      return
    }
    await role.end()
    this.#highWatermark = role.highWatermark
  }

  async #becomeLeader(target: PartitionTargetState): Promise<void> {
    const { image, brokers, brokerEpoch, limits } = target
    const { environment, settings, nodeId, followerLiveness, isrProposer, lagCheck } = this.#services
    const { log, highWatermarkWaiters } = this
    if (this.#remote !== null && !(await this.#prepareToLead())) return
    // Start the leader epoch before serving, so that followers can find where their logs diverge (REP-08).
    await log.beginEpoch(image.leaderEpoch)
    if (this.#isClosed) return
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
      highWatermark: this.#highWatermark,
      epochs: log.epochs,
      lagTimeMaxMs: settings.replicaLagTimeMaxMs,
      health: followerLiveness,
      nowMs: environment.clock.monotonicMs(),
    })
    this.#role = new LeaderRole({
      environment,
      stateMachine,
      log,
      limits,
      highWatermarkWaiters,
      isrProposer,
      followerLiveness,
      lagCheck,
      hostedPartition: this,
      remoteReads: this.#services.remoteReads,
    })
  }

  #becomeFollower(leaderId: NodeId, target: PartitionTargetState): void {
    const { image, brokers, recoveryEpoch = 0 } = target
    const { environment, settings, nodeId, directory, pointGuard } = this.#services
    const { log, highWatermarkWaiters } = this
    const lossEpoch = discardableBelowEpoch(image, nodeId)
    // A replica that has been in the ISR since a recovery has followed it, and so has a standby with a point.
    const hasFollowedRecovery = lossEpoch < recoveryEpoch || pointGuard.pointAtMs !== null
    const stateMachine = new PartitionFollower({
      leaderId,
      leaderEpoch: image.leaderEpoch,
      discardableBelowEpoch: lossEpoch,
      recoveryEpoch: hasFollowedRecovery ? undefined : recoveryEpoch,
      suspectElectionEpoch: image.suspectElectionEpoch,
      // A promoted standby is being added until it joins the ISR.
      savesCommittedFromEpoch:
        brokers.get(nodeId)?.isStandby || isBeingAdded(image, nodeId) ? recoveryEpoch : undefined,
      logStartOffset: log.localLogStartOffset,
      logEndOffset: log.logEndOffset,
      flushedOffset: log.flushedOffset,
      highWatermark: this.#highWatermark,
      epochs: log.epochs,
    })
    const role = new FollowerRole({
      environment,
      settings,
      stateMachine,
      log,
      highWatermarkWaiters,
      key: this.key,
      pointGuard,
      servesConsumers: servesConsumers(target, nodeId),
      remoteReads: this.#services.remoteReads,
      onTruncationRefused: (refusal) => this.#services.conflicts.onTruncationRefused(this.key, refusal),
      saveTail: (tail) => directory.saveTail(tail),
      saveGivenUpTail: holdsOnlyProgress(target.limits) ? null : (tail) => directory.saveGivenUpTail(tail),
      compareLastBatch: () => compareLastBatch(this.#services.peers, leaderId, log),
      onTruncated: () => directory.lowerHighWatermark(this.key, log.logEndOffset),
      createStartLoader: () =>
        new LocalStartLoader({ ...this.#services, log, history: () => this.#requireRemote().history() }),
    })
    this.#role = role
    this.#services.fetchers.follow(this, role)
  }

  #logRole(image: PartitionImage): void {
    this.#services.environment.log.info('partition-role', {
      topicId: this.topicId,
      partition: this.partition,
      role: this.#role?.kind ?? (this.#remoteReplica?.isPreparing === true ? 'loading' : 'offline'),
      leader: image.leader,
      leaderEpoch: image.leaderEpoch,
      isr: image.isr,
      logEndOffset: this.log.logEndOffset,
      highWatermark: this.#highWatermark,
    })
  }
}

function holdsOnlyProgress({ topicName }: TopicLimits): boolean {
  return topicName === OFFSETS_TOPIC || topicName === TRANSACTIONS_TOPIC
}

/** Consumers may read from ISR members, and from observers and standbys, which they expect to lag. */
function servesConsumers({ image, brokers }: PartitionTargetState, nodeId: NodeId): boolean {
  return (
    image.isr.includes(nodeId) || image.observers.includes(nodeId) || brokers.get(nodeId)?.isStandby === true
  )
}
