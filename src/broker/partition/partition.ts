// One replica of a partition on this broker. It owns the log and the current role (LeaderRole or FollowerRole). When the metadata
// names a new leader epoch, `update` ends the old role and waits for its writes before it starts the next, so two roles never change
// the log at once. The log, its key index, the high watermark and the lists of waiting fetches outlast a role.
//
// This class also checks the *lease*. A broker that has lost contact with the controller may miss an election. After a while, a replica
// there counts as *cut off* and refuses clients, unless every replica that could be elected confirms that it knows no other leader
// (core/replication/leader-lease.ts).

import { ThresholdWaiters } from '../../base/async/waiting.ts'
import type { PartitionImage } from '../../core/metadata/cluster-image.ts'
import { compactableBelow } from '../../core/replication/deletion-limits.ts'
import { UNKNOWN } from '../../core/replication/isr.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { KeyIndexes } from '../../io/storage/keys/key-indexes.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type LeaderEpoch,
  type Offset,
  type PartitionIndex,
  type PartitionKey,
  partitionKey,
  type TopicId,
  type TopicPartition,
} from '../../model/ids.ts'
import type { LeaseKeeper } from '../cluster/lease-keeper.ts'
import { ParkedFetches } from './delayed-requests.ts'
import type { FollowerNotifier } from './follower-checks.ts'
import { FollowerRole } from './follower-role.ts'
import { LeaderRole } from './leader-role.ts'
import { RemoteReplica } from './remote-replica.ts'
import {
  type ReadableReplica,
  type ReadRequest,
  type ReadResult,
  readReplica,
  replicaBounds,
} from './replica-read.ts'
import type { PartitionTargetState, RoleContext, RoleHost } from './role-context.ts'

/** The loop through which a follower copies from its leader. */
export interface LeaderFetcher {
  /** Reports an fsync to the leader, even while the fetch is parked. */
  reportFlush(key: PartitionKey, flushedOffset: Offset): void
  /** Makes the next fetch report this replica's current flushed offset, its log start offset and whether its log is corrupt. */
  markChanged(partition: Partition): void
}

export interface PartitionContext extends RoleContext {
  readonly lease: LeaseKeeper
  readonly keyIndexes: KeyIndexes
  readonly followerNotifier: FollowerNotifier
  /** Implemented by ReplicaFetchers. */
  readonly fetchers: {
    follow(partition: Partition, role: FollowerRole): LeaderFetcher
    unfollow(partition: Partition, role: FollowerRole): void
  }
}

export class Partition implements TopicPartition, RoleHost {
  readonly key: PartitionKey
  readonly log: PartitionLog
  readonly #context: PartitionContext
  /** The fetches of consumers and followers that wait for the high watermark to advance. */
  readonly highWatermarkWaiters = new ParkedFetches(() => this.#context.lagCheck.tickUntilIdle(this))
  /** Follower fetches that wait for new records. */
  readonly logEndWaiters = new ParkedFetches()
  /** Null unless the topic has `key.index`. */
  keyIndex: KeyIndex | null = null
  #role: LeaderRole | FollowerRole | null = null
  /** null unless the role is that of a follower. */
  #fetcher: LeaderFetcher | null = null
  /** The high watermark between two roles. While there is a role, the role has the current value. */
  #highWatermark: Offset
  /** The leader epoch of the last applied metadata; -1 before the first. */
  #leaderEpoch: LeaderEpoch = -1
  /** Requests that wait for a newer leader epoch. Created lazily, because a broker can host ten thousand partitions. */
  #epochWaiters: ThresholdWaiters | null = null
  #remote: RemoteReplica | null = null
  #isClosed = false
  #hasSteppedAside = false

  /** `highWatermark` is the last checkpointed value, clamped between the log start and log end offsets. */
  constructor(context: PartitionContext, log: PartitionLog, highWatermark: Offset) {
    this.key = partitionKey(log.topicId, log.partition)
    this.log = log
    this.#highWatermark = highWatermark
    this.#context = context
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
    return this.#role !== null && this.#context.lease.hasExpired(this)
  }

  /** Whether the periodic check has confirmed `isCutOff`, which alone can be true for a moment after a stall of the process. */
  get hasSteppedAside(): boolean {
    return this.#hasSteppedAside && this.isCutOff
  }

  /** This does not check the lease. To serve a client, use `requireLeader` or `readableReplica`, which do. */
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

  /** Null unless the metadata gives the partition a remote log in the object store. */
  get remote(): RemoteReplica | null {
    return this.#remote
  }

  /** Whether records are missing between the objects and the local log. The replica then leaves the ISR if another can lead. */
  get hasGap(): boolean {
    return (this.follower?.logChanges ?? this.log).hasGap
  }

  /**
   * The high watermark, but on a standby (a node for disaster recovery) no further than its *point*. That is the consistent state to which
   * a recovery would go back, so compaction must keep its records.
   */
  get compactableBelow(): Offset {
    return compactableBelow(this.highWatermark, this.#context.pointGuard.limitsOf(this.key))
  }

  /** Lets a standby delete the records that it kept only for its previous consistent point. */
  pointMoved(): void {
    if (this.follower?.logChanges.hasDeletedRecords) this.#fetcher?.markChanged(this)
  }

  /** Whether the partition has followed the metadata into a leader epoch without a leader, so that its log no longer grows. */
  isWithoutRoleIn(leaderEpoch: LeaderEpoch): boolean {
    return this.#role === null && this.#leaderEpoch === leaderEpoch
  }

  /** The replica that serves a consumer, or null. `fromReplica` says whether the consumer accepts a follower. */
  readableReplica(fromReplica: boolean): ReadableReplica | null {
    if (this.isCutOff) return null
    if (!fromReplica || this.#role?.kind !== 'follower') return this.leader
    if (this.#mayLackRestoredMarkers(this.#role)) return null
    this.#role.replica.onConsumerRead()
    return this.#role.replica
  }

  /**
   * A restore erases keys again by appending erasure markers after the backup's records. So a follower serves none of those records while
   * it is still copying them.
   */
  #mayLackRestoredMarkers({ stateMachine }: FollowerRole): boolean {
    const { source, range, restoredEpoch } = this.#remote?.remoteLog ?? {}
    if (restoredEpoch === undefined || this.keyIndex === null) return false
    const endOffset = source ? range!.endOffset : stateMachine.leaderHighWatermark
    return this.log.epochs.latestEpoch < restoredEpoch && this.log.logEndOffset < endOffset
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
      this.#remote?.isPreparing === true
        ? `Broker ${this.#context.nodeId} is loading this partition from the object store; try again.`
        : `Broker ${this.#context.nodeId} does not lead this partition.`,
      { definite: true },
    )
  }

  /**
   * Lets a request wait for a newer leader epoch, because metadata can reach a client before it reaches the broker.
   * @returns null if the epoch is known; else resolves when it is, after the timeout, or when the partition closes
   */
  whenEpochKnown(leaderEpoch: LeaderEpoch, timeoutMs: number): Promise<void> | null {
    if (leaderEpoch <= this.#leaderEpoch || this.#isClosed) return null
    this.#epochWaiters ??= new ThresholdWaiters(this.#context.environment.clock, this.#leaderEpoch)
    return this.#epochWaiters.waitUntilReached(leaderEpoch, timeoutMs)
  }

  /**
   * Takes the result of the periodic lease check. A replica that steps aside ends the client requests that wait here. It keeps its
   * role, because the lease may be renewed. Returns true if the replica steps aside with this call, and had not before.
   */
  setSteppedAside(hasSteppedAside: boolean): boolean {
    const begins = hasSteppedAside && !this.#hasSteppedAside
    this.#hasSteppedAside = hasSteppedAside
    if (!hasSteppedAside) return false
    // End the waiting requests at every check, because the lease may have held for a moment since the last one, and let new ones in.
    const acks = this.leader?.pendingAcks
    if (acks !== undefined && acks.size > 0)
      acks.failRequests(
        new VltavaError('NOT_LEADER_OR_FOLLOWER', `${this.#cutOffDetail} The records may still appear.`),
      )
    this.highWatermarkWaiters.wakeAll()
    return begins
  }

  get #cutOffDetail(): string {
    const { nodeId, lease } = this.#context
    const others = lease.possibleLeaders(this).map((id) => `broker ${id}`)
    return `Broker ${nodeId} reaches no active controller, and ${others.join(' or ')} may lead the partition by now. If this lasts, check "vltava cluster health".`
  }

  /**
   * The log calls this when new records can be read, and `flushed` after each fsync. local-logs.ts wires both up as the log's `observer`.
   * The woken `logEndWaiters` are the followers' fetches, which take the records from here.
   */
  logEndMoved(endOffset: Offset): void {
    this.#role?.logEndMoved(endOffset)
    this.logEndWaiters.wakeAll()
    this.#notifyMissingFollowers()
  }

  flushed(flushedOffset: Offset): void {
    if (this.#role?.kind === 'leader') this.#role.flushed(flushedOffset)
    else if (this.#role?.kind === 'follower') {
      // null means that there is no offset to report at once. The next fetch then reports the follower's state.
      const countedOffset = this.#role.flushed(flushedOffset)
      if (countedOffset !== null) this.#fetcher?.reportFlush(this.key, countedOffset)
      else this.#fetcher?.markChanged(this)
    }
  }

  logStartMoved(startOffset: Offset): void {
    this.leader?.logStartMoved(startOffset)
    this.#fetcher?.markChanged(this)
    // Wake parked follower fetches, so that they learn the new log start offset.
    this.logEndWaiters.wakeAll()
    this.highWatermarkWaiters.logStartMoved()
    // Deleting the first records of an open transaction moves the last stable offset to the log start.
    if (this.log.transactions.isUsed) this.highWatermarkWaiters.wakeAll()
  }

  /** Call after a restore has put records from the object store in front of the local log. */
  historyPrepended(): void {
    this.follower?.stateMachine.logStartLowered(this.log.localLogStartOffset)
    this.#fetcher?.markChanged(this)
  }

  corruptionChanged(): void {
    // A repair can release the last stable offset.
    this.highWatermarkWaiters.wakeAll()
    this.#fetcher?.markChanged(this)
  }

  /**
   * Switches to the role that the metadata assigns. Calls must not overlap; the registry awaits each. The replica stays without a role if
   * there is no leader, or if it is elected but must first load its log from the object store. After that load, `onPrepared` makes the
   * registry call this again.
   */
  async update(target: PartitionTargetState): Promise<void> {
    if (this.#isClosed) return
    const { image } = target
    // `conflicts` tracks the cases in which a leader lacks records that may be committed. This drops those that the new metadata has ended.
    this.#context.conflicts.onImage(this.key, image)
    // `keyPartition` is set if the topic has a key index.
    if (target.limits.keyPartition && this.keyIndex === null) {
      this.keyIndex = this.#context.keyIndexes.open(this.log, () => this.highWatermark)
      // Only a topic with a key index takes erasures, and a leader is the first replica to get one.
      if (this.leader !== null) this.keyIndex.assumeNoErasures()
    }
    if (this.#isRoleUnchanged(image)) {
      this.#applyRemoteLog(target)
      this.#updateCurrentRole(target)
      this.#alignWithObjects()
      return
    }
    await this.#endRole()
    this.#applyRemoteLog(target)
    if (image.leader === this.#context.nodeId) await this.#becomeLeader(target)
    else if (image.leader !== null) this.#becomeFollower(target)
    this.#leaderEpoch = image.leaderEpoch
    this.#epochWaiters?.advanceTo(image.leaderEpoch)
    this.#context.lagCheck.tickUntilIdle(this)
    this.#logRole(image)
    this.#alignWithObjects()
  }

  get isIdle(): boolean {
    return this.#role?.isIdle ?? true
  }

  /**
   * Does the work that depends on time, such as finding followers that lag. After `lagCheck.tickUntilIdle`, the broker calls this
   * periodically until the partition `isIdle`.
   */
  tick(): void {
    this.leader?.stateMachine.lagTimeMaxChanged(this.#context.settings.replicaLagTimeMaxMs)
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
      if (this.keyIndex !== null) await this.#context.keyIndexes.close(this.keyIndex)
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
        this.#context.followerNotifier.notify(followerId, { topicId, partition, leaderEpoch })
  }

  /** A replica that `isPreparing` has been elected, but has no role until it has loaded its log from the object store. */
  #isRoleUnchanged(image: PartitionImage): boolean {
    const role = this.#role
    if (this.#remote?.isPreparing === true)
      return image.leader === this.#context.nodeId && image.leaderEpoch === this.#leaderEpoch
    if (role === null || role.leaderEpoch !== image.leaderEpoch) return false
    return role.kind === 'leader' ? image.leader === this.#context.nodeId : image.leader === role.leaderId
  }

  #updateCurrentRole(target: PartitionTargetState): void {
    this.follower?.replica.update(target)
    const role = this.leader
    if (role === null) return
    const { leaderEpoch, partitionEpoch, isr, synced, observers } = target.image
    role.configure(target.limits)
    role.apply(role.stateMachine.brokersChanged(target.brokers))
    role.apply(role.stateMachine.isrCommitted({ leaderEpoch, partitionEpoch, isr, synced, observers }))
  }

  /** Applies the remote log of the metadata. Its start may move the log start offset. */
  #applyRemoteLog({ remote }: PartitionTargetState): void {
    if (remote === undefined) return
    const { log } = this
    const startBefore = log.logStartOffset
    // An upload or a deletion can close the gap.
    if (this.hasGap) this.#fetcher?.markChanged(this)
    this.#remote ??= new RemoteReplica(this.#context, this, remote)
    this.#remote.update(remote)
    if (log.logStartOffset > startBefore) this.logStartMoved(log.logStartOffset)
  }

  /** Loads missing leader epochs from the store. A leader also deletes its local records below the start of the objects. */
  #alignWithObjects(): void {
    if (!this.#isClosed) this.#remote?.alignWithObjects()
  }

  /** Resolves to whether the log continues the objects in the store, so that it can lead. Their records then count as committed. */
  async #prepareToLead(remote: RemoteReplica): Promise<boolean> {
    const { log } = this
    // Records that are loaded from the store must not inherit the high watermark of those that they replace.
    this.#highWatermark = Math.min(this.#highWatermark, log.logEndOffset)
    if (!(await remote.prepareToLead())) return false
    this.#highWatermark = Math.max(this.#highWatermark, log.remoteRange?.endOffset ?? 0)
    await this.#context.directory.lowerHighWatermark(this.key, log.logEndOffset)
    return true
  }

  #endRole(): Promise<unknown> {
    const stopped = this.#remote?.endRole()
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
      this.#fetcher = null
      this.#context.fetchers.unfollow(this, role)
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
    const { image } = target
    const { log } = this
    if (this.#remote !== null && !(await this.#prepareToLead(this.#remote))) return
    // Start the leader epoch before serving, so that followers can find where their logs diverge (REP-08).
    await log.beginEpoch(image.leaderEpoch)
    if (this.#isClosed) return
    this.#role = new LeaderRole(this.#context, this, this.#highWatermark, target)
  }

  #becomeFollower(target: PartitionTargetState): void {
    const role = new FollowerRole(this.#context, this, this.#highWatermark, target)
    this.#role = role
    this.#fetcher = this.#context.fetchers.follow(this, role)
  }

  #logRole(image: PartitionImage): void {
    this.#context.environment.log.info('partition-role', {
      topicId: this.topicId,
      partition: this.partition,
      role: this.#role?.kind ?? (this.#remote?.isPreparing === true ? 'loading' : 'offline'),
      leader: image.leader,
      leaderEpoch: image.leaderEpoch,
      isr: image.isr,
      logEndOffset: this.log.logEndOffset,
      highWatermark: this.#highWatermark,
    })
  }
}
