// The leader of a partition, for one leader epoch. It validates and appends produced batches. It reports each event, such as an append,
// an fsync or a follower's fetch, to its state machine (PartitionLeader). `apply` then carries out the result: it completes the produce
// requests that are now committed, wakes waiting fetches, and sends ISR changes to the controller.
// Two kinds of followers never join the ISR: an *observer* replica, and a *standby* node, which copies every partition.

import type { Clock } from '../../base/clock.ts'
import { endOffsetAtRecovery } from '../../core/log/epoch-history.ts'
import type { ArrivalMark } from '../../core/log/retention.ts'
import { discardableBelowEpoch } from '../../core/metadata/accepted-loss.ts'
import type { IsrProposal, IsrResponse } from '../../core/replication/isr.ts'
import type { DivergingEpoch, FetchPosition, ReadError } from '../../core/replication/log-position.ts'
import {
  type FollowerFetchEvent,
  type FollowerFetchResult,
  type FollowerFlush,
  type LeaderUpdate,
  PartitionLeader,
} from '../../core/replication/partition-leader.ts'
import { stampLogAppendTime } from '../../formats/record/batch-format.ts'
import {
  type KeyPartition,
  type TimestampBounds,
  type ValidBatchListener,
  validateBatches,
} from '../../formats/record/batch-validation.ts'
import { buildMarker } from '../../formats/record/special-batches.ts'
import type { LeaderAppendResult, PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicPartition } from '../../model/ids.ts'
import type { TransactionMarker, TransactionVersion } from '../../model/transactions.ts'
import type { RemoteReads } from '../object-storage/reads/remote-reads.ts'
import { type PendingAck, PendingAcks, PendingDeletions } from './delayed-requests.ts'
import {
  type ReadableReplica,
  type ReadRequest,
  type ReadResult,
  type ReplicaBounds,
  readReplica,
  replicaBounds,
  requireLeaderEpoch,
} from './replica-read.ts'
import type { PartitionTargetState, RoleContext, RoleHost, TopicLimits } from './role-context.ts'
import { VerificationGuards } from './verification-guards.ts'

export class LeaderRole implements ReadableReplica, TopicPartition {
  readonly kind = 'leader'
  readonly stateMachine: PartitionLeader
  readonly log: PartitionLog
  /** Reads compare this count before and after they wait, to notice a truncation. It stays 0, because a leader never truncates its log. */
  readonly truncations = 0
  /**
   * What waits for the high watermark. The waiters add themselves: acks=all produces (produce-handler.ts), appends by key (append-flow.ts),
   * and the broker's coordinators and transaction markers (`whenOffsetCommitted` in shard-loader.ts). `apply` completes them.
   */
  readonly pendingAcks = new PendingAcks()
  /** The DeleteRecords requests that wait for the ISR to delete the records too. delete-records.ts adds them; `apply` completes them. */
  readonly pendingDeletions: PendingDeletions
  /**
   * The records' arrival times, for retention, as each follower was last sent them. Only follower-fetch.ts fills and reads this, to send
   * them again after a change. A change creates a new array, so `===` detects it.
   */
  readonly sentArrivals = new Map<NodeId, readonly ArrivalMark[]>()
  /** The acks=1 requests that wait for the leader's fsync. Created lazily, because most partitions never have one. */
  #pendingFlushes: PendingAcks | null = null
  #verificationGuards: VerificationGuards | null = null
  /** What all partitions of this broker share, such as the clock, the settings, and the sender of ISR changes. */
  readonly #context: RoleContext
  /** The Partition that has this role. It outlasts the role, owns the log and the waiting fetches, and passes its ticks on to the role. */
  readonly #host: RoleHost
  #limits: TopicLimits
  /** The last seen committed ISR. Each change creates a new array, so `===` detects it. */
  #isr: readonly NodeId[]
  #hasEnded = false

  /** @param target what the newest metadata says about the partition. The log must have begun the leader epoch of its `image`. */
  constructor(context: RoleContext, host: RoleHost, highWatermark: Offset, target: PartitionTargetState) {
    const { environment, settings, nodeId, followerLiveness } = context
    const { image, brokers, brokerEpoch, limits } = target
    const { log } = host
    this.#context = context
    this.#host = host
    this.log = log
    this.stateMachine = new PartitionLeader({
      brokerId: nodeId,
      brokerEpoch,
      leaderEpoch: image.leaderEpoch,
      partitionEpoch: image.partitionEpoch,
      replicas: image.replicas,
      observers: image.observers,
      isr: image.isr,
      elr: image.elr,
      // Whether the ISR is known to have fsynced every committed record. A flush.messages above 1 clears this flag.
      synced: image.synced,
      brokers,
      minInsyncReplicas: limits.minInsyncReplicas,
      flushMessages: limits.flushMessages,
      // An unclean election or a forced recovery may give up committed records. A follower that has not been in the ISR since may discard
      // such records of the leader epochs below this one. It is -1 for a follower that may discard none.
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
    this.pendingDeletions = new PendingDeletions(this.stateMachine)
    this.#isr = this.stateMachine.isr.isr
    this.#limits = limits
  }

  get topicId(): TopicId {
    return this.log.topicId
  }

  get partition(): PartitionIndex {
    return this.log.partition
  }

  get leaderEpoch(): LeaderEpoch {
    return this.stateMachine.leaderEpoch
  }

  get highWatermark(): Offset {
    return this.stateMachine.highWatermark
  }

  get remoteReads(): RemoteReads | undefined {
    return this.#context.remoteReads
  }

  get bounds(): ReplicaBounds {
    return replicaBounds(this.log, this.highWatermark)
  }

  checkPosition({ fetchOffset, lastFetchedEpoch }: FetchPosition): ReadError | DivergingEpoch | null {
    return this.stateMachine.checkRead(fetchOffset, lastFetchedEpoch)
  }

  read(request: ReadRequest): ReadResult | Promise<ReadResult> {
    return readReplica(this, request)
  }

  /** Check this after every `await`, before acting as the leader. */
  get hasEnded(): boolean {
    return this.#hasEnded
  }

  get isInternal(): boolean {
    return this.#limits.isInternal === true
  }

  get limits(): TopicLimits {
    return this.#limits
  }

  /**
   * The guards of the transactions that may write here. A guard is created before the coordinator is asked about its transaction, and the
   * transaction's marker invalidates it. So no batch is appended after its marker.
   */
  get verificationGuards(): VerificationGuards {
    this.#verificationGuards ??= new VerificationGuards()
    return this.#verificationGuards
  }

  configure(limits: TopicLimits): void {
    this.#limits = limits
    this.apply(this.stateMachine.minInsyncReplicasChanged(limits.minInsyncReplicas))
    this.apply(this.stateMachine.flushMessagesChanged(limits.flushMessages))
  }

  checkEpoch(currentLeaderEpoch: LeaderEpoch): void {
    requireLeaderEpoch(currentLeaderEpoch, this)
  }

  /**
   * Validates and appends record batches: all of them, or none if it throws. A produce request calls the two halves itself.
   * @throws VltavaError the errors of `validate` and `appendValidated`. All are definite, which means that nothing was appended.
   */
  append(
    batches: Uint8Array,
    acks: -1 | 0 | 1,
    isPipelined = false,
    transactionVersion: TransactionVersion = 1,
  ): LeaderAppendResult {
    this.validate(batches, acks)
    return this.appendValidated(batches, acks, isPipelined, transactionVersion)
  }

  /**
   * Appends the marker that commits or aborts a transaction.
   * @throws VltavaError the errors of `appendValidated`, and TRANSACTION_COORDINATOR_FENCED
   */
  appendMarker(marker: TransactionMarker, version: TransactionVersion): LeaderAppendResult {
    const { cpu, clock } = this.#context.environment
    const batch = buildMarker(marker, Math.max(0, Math.floor(clock.wallMs())), cpu)
    const appended = this.appendValidated(batch, -1, false, version)
    this.#verificationGuards?.onMarker(marker, version)
    return appended
  }

  /** @throws VltavaError CORRUPT_MESSAGE, INVALID_RECORD, INVALID_TIMESTAMP, MESSAGE_TOO_LARGE, NOT_ENOUGH_REPLICAS */
  validate(batches: Uint8Array, acks: -1 | 0 | 1, onValidBatch?: ValidBatchListener): void {
    this.#requireEnoughReplicas(acks)
    if (batches.length === 0)
      throw new VltavaError('INVALID_RECORD', 'There is no record batch for the partition.')
    const { cpu, clock } = this.#context.environment
    try {
      validateBatches(batches, {
        cpu,
        maxBytes: this.#limits.maxMessageBytes,
        origin: 'producer',
        needsKeys: this.#limits.cleanupCompacts,
        keyPartition: enforcedKeyPartition(this.#limits),
        timestampBounds: timestampBoundsOf(this.#limits, clock),
        onValidBatch,
      })
    } catch (thrown) {
      // A producer may retry a stored batch whose timestamps have become too old since. An error would report it as not stored.
      const isOutOfBounds = thrown instanceof VltavaError && thrown.code === 'INVALID_TIMESTAMP'
      if (!(isOutOfBounds && this.log.producers.state.isDuplicate(batches))) throw thrown
    }
  }

  /**
   * Appends batches that `validate` has accepted, perhaps in an earlier event loop iteration.
   * @param isPipelined whether the producer sent them while earlier batches were unacknowledged, which affects the check of their sequence
   * @throws VltavaError NOT_ENOUGH_REPLICAS, SERVER_BUSY, OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH, STORAGE_ERROR
   */
  appendValidated(
    batches: Uint8Array,
    acks: -1 | 0 | 1,
    isPipelined: boolean,
    transactionVersion: TransactionVersion = 1,
  ): LeaderAppendResult {
    this.#requireEnoughReplicas(acks)
    const { cpu, clock } = this.#context.environment
    const arrivalMs = Math.floor(clock.wallMs())
    if (usesLogAppendTime(this.#limits)) stampLogAppendTime(batches, arrivalMs, cpu)
    // The mode tells the log what the response waits for:
    // - 'ack-on-write': at most the write. This is for acks=0, and normally for acks=1.
    // - 'replicate-first': the fsync, and followers may fetch the batch before its write has ended. This is for acks=all.
    // - 'ack-on-flush': the fsync, and nobody reads the batch before it is written. This is for a leader that is alone in the ISR, with
    //   acks=all, or with acks=1 if its own fsync commits the records (see `holdUntilReadable`).
    // A lone leader must not use 'replicate-first', which makes a batch readable early. If flush.messages were raised above 1 during the
    // write, a commit would need neither an fsync nor a follower, and so would include a batch that is not written yet.
    const flushMode = this.#isr.length > 1 ? 'replicate-first' : 'ack-on-flush'
    const awaitsFlush = acks === -1 || (acks === 1 && this.stateMachine.commitsOnOwnFlush)
    return this.log.appendAsLeader(batches, this.leaderEpoch, {
      isPipelined,
      transactionVersion,
      arrivalMs,
      mode: awaitsFlush ? flushMode : 'ack-on-write',
    })
  }

  /**
   * Delays an acks=1 response if its records need only the leader's fsync to be committed, so that a read after the response finds
   * them. The delay ends with that fsync even if the ISR changes meanwhile, because acks=1 never waits for another replica.
   * @returns whether the response is held
   */
  holdUntilReadable(ack: PendingAck): boolean {
    if (this.#hasEnded || !this.stateMachine.commitsOnOwnFlush || ack.endOffset <= this.highWatermark)
      return false
    this.#pendingFlushes ??= new PendingAcks()
    this.#pendingFlushes.add(ack)
    return true
  }

  /** The log calls this, through the host, once the records below the offset can be read. That may be before their write has ended. */
  logEndMoved(endOffset: Offset): void {
    this.apply(this.stateMachine.onLogAppended(endOffset, this.#nowMs()))
  }

  /** The log calls this, through the host, once the records below the offset are fsynced. */
  flushed(endOffset: Offset): void {
    this.apply(this.stateMachine.flushed(endOffset))
    this.#pendingFlushes?.release(endOffset)
  }

  /** Reports a follower's fetch to the state machine, together with where this log starts and where its part in the object store ends. */
  followerFetched(fetch: FollowerFetchEvent): FollowerFetchResult {
    const { remoteRange, firstReadableOffset } = this.log
    const objectsEndOffset =
      remoteRange === null ? null : Math.max(remoteRange.endOffset, firstReadableOffset)
    const result = this.stateMachine.followerFetched(fetch, {
      deletedBelow: firstReadableOffset,
      objectsEndOffset,
    })
    if (result.kind === 'accepted') this.apply(result)
    return result
  }

  followerFlushed(flush: FollowerFlush): void {
    this.apply(this.stateMachine.followerFlushed(flush))
  }

  /** The followers in the maximal ISR (the committed ISR plus proposed additions). */
  get inSyncFollowers(): readonly NodeId[] {
    return this.stateMachine.isr.maximalIsr.filter((id) => id !== this.stateMachine.brokerId)
  }

  /** Called once the new log start offset is durable. */
  logStartMoved(logStartOffset: Offset): void {
    if (!this.#hasEnded && logStartOffset > this.stateMachine.logStartOffset)
      this.stateMachine.logStartMoved(logStartOffset)
  }

  onIsrResult(proposal: IsrProposal, result: IsrResponse): void {
    if (!this.#hasEnded)
      this.apply(this.stateMachine.onIsrResponse({ proposal, result, nowMs: this.#nowMs() }))
  }

  /** Carries out what the state machine has decided after an event. */
  apply(update: LeaderUpdate): void {
    if (this.#hasEnded) return
    const { lagCheck, isrProposer } = this.#context
    // Any event may have left a follower behind, so have the broker's lag timer call `tick` on each of its rounds until `isIdle` is true.
    lagCheck.tickUntilIdle(this.#host)
    if (!this.pendingDeletions.isEmpty) this.#releaseDeletions()
    if (update.highWatermarkAdvanced) {
      this.pendingAcks.release(update.highWatermark)
      this.#pendingFlushes?.release(update.highWatermark)
      // `true` says that only the high watermark has changed, which a follower's session may report a little later.
      this.#host.highWatermarkWaiters.wakeAll(true)
    }
    this.#wakeIfIsrChanged()
    if (update.isrProposal !== null) isrProposer.propose(this, update.isrProposal)
  }

  /** Whether `tick` has nothing to do until the next event: the followers are caught up in the ISR, and no ISR change is due or open. */
  get isIdle(): boolean {
    return this.stateMachine.isIdle
  }

  /**
   * Proposes the ISR changes that are due, such as removing a follower that lags. The broker's timer (`lagCheck`) calls it through the
   * host: on every round while the partition is not idle, and only now and then while it is.
   */
  tick(): void {
    this.#context.followerLiveness.reportIfAnySilent(this.stateMachine.replicasBlockingCommit)
    this.apply(this.stateMachine.tick(this.#nowMs()))
  }

  /** Ends the leadership. Pending acks=all requests fail with the error, because their outcome is unknown. */
  end(error: VltavaError): void {
    this.#hasEnded = true
    this.pendingAcks.failAll(error)
    // These records are written, which is all that acks=1 promises. An error would make their producers send duplicates.
    this.#pendingFlushes?.release(Number.POSITIVE_INFINITY)
    const ended = 'The leadership ended before all replicas had deleted the records; try again.'
    this.pendingDeletions.failAll(new VltavaError('NOT_LEADER_OR_FOLLOWER', ended))
  }

  /**
   * Retention and DeleteRecords may delete the records below this offset. They normally stop at an open transaction. They do not
   * while the disk of a replica is full, because the coordinator may need free space to end that transaction.
   */
  get deletableBelow(): Offset {
    const { log, highWatermark } = this
    const offset = log.transactions.deletableBelow(highWatermark)
    return offset === highWatermark || this.isAnyDiskFull ? highWatermark : offset
  }

  get isAnyDiskFull(): boolean {
    return this.log.isDiskFull || this.isFollowerDiskFull
  }

  get isFollowerDiskFull(): boolean {
    const { followerLiveness } = this.#context
    return this.stateMachine
      .describeReplicas()
      .some(({ replicaId }) => followerLiveness.isDiskFull(replicaId))
  }

  /** Whether a consumer at `offset` may be redirected to the standby. A silent standby may be dead, even if it looks caught up. */
  canStandbyServe(standbyId: NodeId, offset: Offset, lagMaxMs: number): boolean {
    const { followerLiveness, environment } = this.#context
    if (followerLiveness.silentMs(standbyId) > followerLiveness.silenceUntilDownMs) return false
    const leader = { logEndOffset: this.stateMachine.logEndOffset, nowMs: environment.clock.monotonicMs() }
    return (
      !followerLiveness.isDiskFull(standbyId) &&
      this.stateMachine.standbys.isCurrent(standbyId, offset, leader, lagMaxMs)
    )
  }

  /** The live observers and standbys that lack records below `endOffset`. They serve consumers although no commit waits for them. */
  observersBehind(endOffset: Offset): readonly NodeId[] {
    const { followerLiveness } = this.#context
    return [...this.stateMachine.describeReplicas(), ...this.stateMachine.standbys.all]
      .filter(({ isObserver, logEndOffset }) => isObserver && logEndOffset < endOffset)
      .map(({ replicaId }) => replicaId)
      .filter((replicaId) => followerLiveness.silentMs(replicaId) <= followerLiveness.silenceUntilDownMs)
  }

  /** Lists the ISR members that have not reached the offset, for the error message of a produce timeout. */
  describeAwaitedReplicas(endOffset: Offset): string {
    const nowMs = this.#nowMs()
    const missing = this.stateMachine
      .describeReplicas()
      .filter((replica) => replica.inIsr && replica.replicatedOffset < endOffset)
      .map(({ replicaId, caughtUpAtMs }) => {
        const since =
          caughtUpAtMs === null
            ? 'not heard of in this leadership'
            : `behind for ${Math.round(nowMs - caughtUpAtMs)} ms`
        return `broker ${replicaId} (${since})`
      })
    const waiting = missing.length === 0 ? 'the leader itself' : missing.join(', ')
    return `waiting for ${waiting}; ${this.describeIsr()}`
  }

  describeIsr(): string {
    return `the in-sync replicas are ${this.stateMachine.isr.isr.join(', ')}; min.insync.replicas is ${this.#limits.minInsyncReplicas}`
  }

  #requireEnoughReplicas(acks: -1 | 0 | 1): void {
    const errorCode = this.stateMachine.checkProduce(acks)
    if (errorCode !== null) throw new VltavaError(errorCode, this.describeIsr())
  }

  #releaseDeletions(): void {
    this.pendingDeletions.release(() => this.inSyncFollowers)
  }

  #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }

  /** After an ISR change, wakes fetch sessions: a removed follower can rejoin only once its session revisits the partition. */
  #wakeIfIsrChanged(): void {
    const { isr } = this.stateMachine.isr
    if (isr === this.#isr) return
    this.#isr = isr
    this.#host.highWatermarkWaiters.wakeAll()
  }
}

/**
 * This partition's number and the topic's partition count, if the leader must refuse keys that belong in another partition; otherwise null.
 * A key index looks for a key in one partition only. `keyPartition` is set once the topic has such an index. `keyCheck` has the same two
 * numbers earlier, in the last phase of the check that an existing topic must pass to get one.
 */
export function enforcedKeyPartition({ keyPartition, keyCheck }: TopicLimits): KeyPartition | null {
  return keyPartition ?? keyCheck ?? null
}

function usesLogAppendTime({ timestampType, isInternal }: TopicLimits): boolean {
  return timestampType === 'LogAppendTime' && isInternal !== true
}

/** @returns null if any timestamp is allowed, as it is when the leader replaces them all. */
function timestampBoundsOf(limits: TopicLimits, clock: Clock): TimestampBounds | null {
  const { timestampBeforeMaxMs: beforeMaxMs = null, timestampAfterMaxMs: afterMaxMs = null } = limits
  if (beforeMaxMs === null && afterMaxMs === null) return null
  if (limits.isInternal === true || usesLogAppendTime(limits)) return null
  return { nowMs: Math.floor(clock.wallMs()), beforeMaxMs, afterMaxMs }
}

/**
 * The offset at which a leader's log ended after the forced recovery that began `recoveryEpoch`. A recovery may give up the end of a log,
 * and later records then reuse the offsets from here on.
 */
export function recoveredEndOffset({ log, leaderEpoch }: LeaderRole, recoveryEpoch: LeaderEpoch): Offset {
  const { epochs, logStartOffset, logEndOffset } = log
  return endOffsetAtRecovery(
    { entries: epochs.entries, logStartOffset, logEndOffset },
    { leaderEpoch, recoveryEpoch },
  )
}
