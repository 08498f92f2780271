// Leader logic for one partition: advances the high watermark, validates fetches and proposes ISR changes. The caller
// (broker/partition/leader-role.ts) reports events in order and executes the results. Each leader epoch gets a new instance,
// because follower state from older epochs is invalid (REP-11, REP-17).
//
// A record is committed only when the leader and every replica of the *maximal ISR* have stored it. The maximal ISR is the committed
// ISR plus the replicas that are proposed for it. An *observer* is a replica that never joins the ISR. The *ELR* (eligible leader
// replicas) are those that left an ISR which became too small to commit, so they still have every committed record. A *standby* is a node
// that fetches like a follower, but is no replica.
//
// The rules are those of Kafka's Partition with KIP-841, 903 and 966, except that with flush.messages=1 only fsynced records count.
//
// Start at `followerFetched`. Nearly every event ends in `#advanceHighWatermark`, whose argument is the ISR change to propose, or null.
// After `PartitionLeader` come the progress of standbys, two checks for reads that must see every committed record, and
// `UnconfirmedLog`, which protects the followers of a leader whose disk may be an old copy.
import { assert, unreachable } from '../../base/assert.ts'
import type { ErrorName } from '../../model/errors.ts'
import type { BrokerEpoch, LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'
import { mustCopyAgain } from './deletion-limits.ts'
import {
  type BrokerStates,
  FollowerProgress,
  type IsrCommit,
  IsrManager,
  type IsrManagerOptions,
  type IsrProposal,
  type IsrState,
  type LeaderLogEnd,
  type ProposalResponse,
  UNKNOWN,
} from './isr.ts'
import {
  checkFetchPosition,
  checkLeaderEpoch,
  checkReadPosition,
  type DivergingEpoch,
  HighWatermark,
  type ReadError,
} from './log-position.ts'
import type { FetchRequest, InitialLogState } from './partition-follower.ts'

/** `logEndOffset` becomes the leader epoch start offset, and `epochs` must already contain this leader epoch (REP-08). */
export interface PartitionLeaderOptions extends IsrManagerOptions, InitialLogState {
  /** All replicas, including this broker. */
  readonly replicas: readonly NodeId[]
  readonly observers?: readonly NodeId[]
  /** The eligible leader replicas when this leadership began. */
  readonly elr?: readonly NodeId[]
  /** The configured min.insync.replicas. The effective value is capped at the number of synchronous replicas (all but the observers). */
  readonly minInsyncReplicas: number
  /** flush.messages: if 1, only fsynced records count toward the high watermark; if higher, written records count too. */
  readonly flushMessages: number
  /**
   * An unclean election or a forced recovery may give up committed records, which a follower may still have. This returns the leader epoch
   * that began with the last such event, so the follower may discard records of earlier epochs. It returns -1, the default, if there was no
   * such event, or if the follower has been in the ISR since, which shows that its log matches the new history.
   */
  readonly discardableBelowEpochOf?: (replicaId: NodeId) => LeaderEpoch
}

/** The effects of an event, for LeaderRole to execute. */
export interface LeaderUpdate {
  readonly highWatermark: Offset
  /** If true, complete delayed produce requests, wake parked fetches and notify the followers. */
  readonly highWatermarkAdvanced: boolean
  /**
   * An ISR change to send to the controller; pass the response to `onIsrResponse`. Once a request has been resent, the controller must
   * never process the original. If it rejected the resend, the leader would stop waiting for the proposed replica. A late commit of the
   * original would then add that replica to the ISR, although it may lack committed records.
   */
  readonly isrProposal: IsrProposal | null
}

export interface FollowerFetchEvent extends FetchRequest {
  /** Taken from the authenticated connection, never from the request body. */
  readonly replicaId: NodeId
  readonly brokerEpoch: BrokerEpoch
  /** The follower's durable log start offset. Default 0. */
  readonly logStartOffset?: Offset
  /** Whether the follower's log is corrupt; it cannot join the ISR until repaired. Default false. */
  readonly isDamaged?: boolean
  readonly nowMs: number
}

/** The records at the start of the log that no follower needs, because they are deleted or in the object store. */
interface UnneededRecords {
  /** The start of the leader's local log. It can be ahead of `logStartMoved` while a deletion is in progress. */
  readonly deletedBelow: Offset
  /** The object store has the records below this offset; null if the log has no objects. */
  readonly objectsEndOffset: Offset | null
}

/** A follower's notification of an fsync, sent while its fetch is parked. */
export interface FollowerFlush {
  readonly replicaId: NodeId
  readonly brokerEpoch: BrokerEpoch
  readonly leaderEpoch: LeaderEpoch
  readonly flushedOffset: Offset
  /** Set if the follower has appended batches since its fetch, and need not fetch again. */
  readonly logEndOffset?: Offset | undefined
  readonly nowMs: number
}

export type FollowerFetchResult =
  | { readonly kind: 'error'; readonly code: ErrorName }
  | DivergingEpoch
  | ({ readonly kind: 'accepted' } & LeaderUpdate)

/** The leader's view of one replica. Offsets are -1 until reported in this leader epoch. */
export interface ReplicaDescription {
  readonly replicaId: NodeId
  readonly logEndOffset: Offset
  readonly flushedOffset: Offset
  /** The offset that counts toward the high watermark: the flushed offset, or the log end offset if flush.messages > 1. */
  readonly replicatedOffset: Offset
  /** When the replica was last caught up with the leader; null if never in this leader epoch. */
  readonly caughtUpAtMs: number | null
  readonly isObserver: boolean
  readonly inIsr: boolean
}

const NONE_UNNEEDED: UnneededRecords = { deletedBelow: 0, objectsEndOffset: null }

export class PartitionLeader {
  readonly brokerId: NodeId
  readonly leaderEpoch: LeaderEpoch
  /** The log end offset when this leadership began. */
  readonly leaderEpochStartOffset: Offset
  readonly epochs: ReadonlyEpochHistory
  readonly standbys = new StandbyProgress()
  readonly #highWatermark: HighWatermark
  /** The other replicas, in assignment order. */
  readonly #followers: readonly FollowerProgress[]
  readonly #isrManager: IsrManager
  readonly #discardableBelowEpochOf: PartitionLeaderOptions['discardableBelowEpochOf']
  /** As configured; `minIsr` is the effective value. */
  #minInsyncReplicas: number
  /** The number of synchronous replicas, which are all but the observers. It includes the leader. */
  #synchronousCount = 1
  #flushMessages: number
  #logStartOffset: Offset
  #logEndOffset: Offset
  #flushedOffset: Offset
  #nowMs: number

  constructor(options: PartitionLeaderOptions) {
    const { brokerId, isr, leaderEpoch, nowMs } = options
    assert(options.replicas.includes(brokerId), `broker ${brokerId} must be a replica of what it leads`)
    assert(
      options.epochs.latestEpoch === leaderEpoch,
      `leader epoch ${leaderEpoch} must be in the log's epochs`,
    )
    this.leaderEpoch = leaderEpoch
    this.leaderEpochStartOffset = options.logEndOffset
    this.epochs = options.epochs
    this.brokerId = brokerId
    this.#discardableBelowEpochOf = options.discardableBelowEpochOf
    this.#highWatermark = new HighWatermark(options.highWatermark, options)
    this.#followers = options.replicas
      .filter((id) => id !== brokerId)
      .map((id) => new FollowerProgress(id, isr.includes(id) ? nowMs : Number.NEGATIVE_INFINITY))
    for (const follower of this.#followers)
      follower.mayBeInElr =
        isr.includes(follower.replicaId) || (options.elr ?? []).includes(follower.replicaId)
    this.#setObservers(options.observers ?? [])
    this.#isrManager = new IsrManager(options, this.#followers)
    this.#minInsyncReplicas = options.minInsyncReplicas
    this.#flushMessages = options.flushMessages
    for (const follower of this.#followers) follower.setAcksBeforeFsync(this.#acksBeforeFsync)
    this.#logStartOffset = options.logStartOffset
    this.#logEndOffset = options.logEndOffset
    this.#flushedOffset = 0
    this.#nowMs = nowMs
    // With a single replica no follower will fetch, so commit the fsynced records now.
    this.flushed(options.flushedOffset)
  }

  get highWatermark(): Offset {
    return this.#highWatermark.offset
  }

  get logStartOffset(): Offset {
    return this.#logStartOffset
  }

  get logEndOffset(): Offset {
    return this.#logEndOffset
  }

  get isr(): IsrState {
    return this.#isrManager.state
  }

  /** The time passed in with the latest event; this class never reads a clock. */
  get nowMs(): number {
    return this.#nowMs
  }

  /**
   * Whether the high watermark covers everything that previous leaders may have committed. Until then, results derived from
   * committed records (group state, deduplication, the latest offset) may be incomplete and must not be served (REP-32, REP-46).
   */
  get isHighWatermarkCurrent(): boolean {
    return this.#highWatermark.offset >= this.leaderEpochStartOffset
  }

  /**
   * Whether records of earlier epochs that this log lacks are permanently lost: every replica that could win a clean election has
   * truncated to match this log.
   */
  get areOldEpochsFinal(): boolean {
    if (!this.isHighWatermarkCurrent || this.isBelowMinIsr) return false
    return this.isr.maximalIsr.every((id) => this.#followerOf(id)?.logEndOffset !== UNKNOWN)
  }

  /** Whether the ISR is too small to commit records. Replicas that leave it then remain eligible leaders (KIP-966). */
  get isBelowMinIsr(): boolean {
    return this.#isrManager.state.isr.length < this.minIsr
  }

  /** Whether the leader's own fsync is all that a written record needs to be committed. */
  get commitsOnOwnFlush(): boolean {
    return !this.#acksBeforeFsync && this.isr.maximalIsr.length === 1 && !this.isBelowMinIsr
  }

  /** Whether the ISR could still commit without this leader, so that a successor would soon reach this high watermark by itself. */
  get canCommitAfterFailover(): boolean {
    return this.#isrManager.state.isr.length > this.minIsr
  }

  /** min.insync.replicas, capped at the number of synchronous replicas. */
  get minIsr(): number {
    return Math.min(this.#minInsyncReplicas, this.#synchronousCount)
  }

  onLogAppended(logEndOffset: Offset, nowMs: number): LeaderUpdate {
    assert(logEndOffset >= this.#logEndOffset, 'the log of a leader must not shrink')
    this.#advanceTime(nowMs)
    for (let i = 0; i < this.#followers.length; i++) this.#followers[i]!.beforeLeaderAppend(this)
    this.standbys.beforeLeaderAppend(this)
    this.#logEndOffset = logEndOffset
    return this.#advanceHighWatermark(null)
  }

  /** Records that the leader's log is fsynced up to the offset. Call `onLogAppended` for these records first. */
  flushed(flushedOffset: Offset): LeaderUpdate {
    assert(flushedOffset >= this.#flushedOffset, 'what is fsynced must stay so')
    assert(flushedOffset <= this.#logEndOffset, 'what is fsynced must have been written')
    this.#flushedOffset = flushedOffset
    return this.#advanceHighWatermark(null)
  }

  /** Called after retention or DeleteRecords has deleted the records below the offset. */
  logStartMoved(logStartOffset: Offset): void {
    assert(logStartOffset >= this.#logStartOffset, 'the log start must not go back')
    assert(
      logStartOffset <= this.#highWatermark.offset,
      'only committed records may be deleted from the start',
    )
    this.#logStartOffset = logStartOffset
  }

  /**
   * Checks a follower's fetch and records its offsets, which may advance the high watermark or propose the follower for the ISR. A
   * failed or diverging fetch does not advance the follower's progress. A newer broker epoch resets that progress.
   * @param unneeded the records at the start of the log that no follower needs
   */
  followerFetched(fetch: FollowerFetchEvent, unneeded: UnneededRecords = NONE_UNNEEDED): FollowerFetchResult {
    const epochError = checkLeaderEpoch(fetch.currentLeaderEpoch, this.leaderEpoch)
    if (epochError !== null) return { kind: 'error', code: epochError }
    const follower = this.#followerOf(fetch.replicaId) ?? this.#addIfStandby(fetch.replicaId)
    // As in Kafka: a replica may learn of its assignment before the leader does, and must retry.
    if (follower === null) return { kind: 'error', code: 'UNKNOWN_LEADER_EPOCH' }
    if (fetch.brokerEpoch < follower.brokerEpoch) return { kind: 'error', code: 'STALE_BROKER_EPOCH' }
    follower.updateBrokerEpoch(fetch.brokerEpoch)
    follower.isDamaged ||= fetch.isDamaged ?? false
    const check = checkFetchPosition(fetch, this)
    if (check.kind !== 'valid') return check
    if (this.#skipsReusedOffsets(fetch, unneeded.objectsEndOffset ?? 0))
      return { kind: 'error', code: 'OFFSET_OUT_OF_RANGE' }
    if (this.#refusesLateStart(follower, fetch, unneeded))
      return {
        kind: 'error',
        code: fetch.lastFetchedEpoch < 0 ? 'OFFSET_OUT_OF_RANGE' : 'REPLICA_INCOMPLETE',
      }
    // Only an accepted fetch clears `isDamaged`: a follower that emptied its damaged log must not join the ISR with its earlier progress.
    follower.isDamaged = fetch.isDamaged ?? false
    this.#advanceTime(fetch.nowMs)
    follower.recordFetch(fetch, this)
    const isrProposal = this.#isrManager.proposeExpand(follower, this)
    const { highWatermark, highWatermarkAdvanced } = this.#advanceHighWatermark(isrProposal)
    return { kind: 'accepted', highWatermark, highWatermarkAdvanced, isrProposal }
  }

  followerFlushed(flush: FollowerFlush): LeaderUpdate {
    const follower = this.#followerOf(flush.replicaId)
    const isCurrent =
      follower !== null &&
      flush.leaderEpoch === this.leaderEpoch &&
      flush.brokerEpoch === follower.brokerEpoch
    if (!isCurrent) return this.#advanceHighWatermark(null)
    this.#advanceTime(flush.nowMs)
    follower.recordFlush(flush.flushedOffset, this, flush.logEndOffset)
    return this.#advanceHighWatermark(this.#isrManager.proposeExpand(follower, this))
  }

  /**
   * Applies a committed ISR from the metadata, unless it is stale. If the same metadata changes brokers, call `brokersChanged`
   * first, or a member that was fenced and removed would immediately be proposed again.
   * @param commit `observers` is unchanged if omitted.
   */
  isrCommitted(commit: IsrCommit & { readonly observers?: readonly NodeId[] }): LeaderUpdate {
    const { leaderEpoch, observers } = commit
    // Update the observers first: promoting one can raise the effective min.insync.replicas, which the high watermark obeys.
    if (observers !== undefined && leaderEpoch === this.leaderEpoch) this.#setObservers(observers)
    this.#isrManager.onIsrCommitted(commit, this.#nowMs)
    return this.#advanceThenProposeExpand()
  }

  onIsrResponse(response: ProposalResponse & { readonly nowMs: number }): LeaderUpdate {
    this.#advanceTime(response.nowMs)
    const outcome = this.#isrManager.onProposalResponse(response, this.#nowMs)
    switch (outcome) {
      case 'committed':
      case 'rolled-back':
        return this.#advanceThenProposeExpand()
      case 'send-again':
        return this.#advanceHighWatermark(response.proposal)
      case 'ignored':
      case 'awaiting-metadata':
        return this.#advanceHighWatermark(null)
      default:
        return unreachable(outcome)
    }
  }

  brokersChanged(brokers: BrokerStates): LeaderUpdate {
    this.#isrManager.brokersChanged(brokers)
    return this.#advanceHighWatermark(this.#isrManager.proposeExpandForAnyFollower(this))
  }

  minInsyncReplicasChanged(minInsyncReplicas: number): LeaderUpdate {
    assert(minInsyncReplicas >= 1, 'min.insync.replicas must be 1 or more')
    this.#minInsyncReplicas = minInsyncReplicas
    return this.#advanceHighWatermark(null)
  }

  /** The new replica.lag.time.max.ms applies from the next tick. */
  lagTimeMaxChanged(lagTimeMaxMs: number): void {
    this.#isrManager.lagTimeMaxChanged(lagTimeMaxMs)
  }

  flushMessagesChanged(flushMessages: number): LeaderUpdate {
    assert(flushMessages >= 1, 'flush.messages must be 1 or more')
    this.#flushMessages = flushMessages
    for (const follower of this.#followers) follower.setAcksBeforeFsync(this.#acksBeforeFsync)
    return this.#advanceHighWatermark(null)
  }

  /** Call several times per replica.lag.time.max.ms, after pending input, or a local stall would look like follower lag. */
  tick(nowMs: number): LeaderUpdate {
    this.#advanceTime(nowMs)
    return this.#advanceHighWatermark(
      this.#isrManager.proposeShrink(this) ??
        this.#isrManager.proposeExpandForAnyFollower(this) ??
        this.#proposeMarkIsrFsynced(),
    )
  }

  /** Whether `tick` can pause until the next event: all synchronous replicas are caught up in the ISR and no proposal is due or open. */
  get isIdle(): boolean {
    return this.#isrManager.isIdle(this, this.#acksBeforeFsync)
  }

  /** Null if the produce request may be appended. acks=all (-1) requires min.insync.replicas. */
  checkProduce(acks: -1 | 0 | 1): 'NOT_ENOUGH_REPLICAS' | null {
    return acks === -1 && this.isBelowMinIsr ? 'NOT_ENOUGH_REPLICAS' : null
  }

  /** Validates a consumer's fetch position; null means that it may read up to the high watermark. */
  checkRead(fetchOffset: Offset, lastFetchedEpoch: LeaderEpoch = -1): ReadError | DivergingEpoch | null {
    return checkReadPosition({ fetchOffset, lastFetchedEpoch }, this)
  }

  /** The followers that block commits: lagging ISR members and, below min.insync.replicas, the replicas that could rejoin. */
  get replicasBlockingCommit(): readonly NodeId[] {
    const missing = this.isBelowMinIsr ? this.#isrManager.rejoinCandidates : []
    return [...this.#isrManager.membersBehind(this), ...missing].map(({ replicaId }) => replicaId)
  }

  /** Whether the high watermark waits for this follower, as it does for one that is about to join the ISR. */
  awaitsFollower(replicaId: NodeId): boolean {
    const follower = this.#followerOf(replicaId)
    return follower !== null && this.#isrManager.isRequiredForCommit(follower, this)
  }

  /** The follower's log start offset; UNKNOWN until it has fetched in this leader epoch and broker epoch. */
  followerLogStartOffset(replicaId: NodeId): Offset {
    return this.#followerOf(replicaId)?.logStartOffset ?? UNKNOWN
  }

  /** The replicas known to have all records below `endOffset`, starting with the leader. */
  replicasCaughtUpTo(endOffset: Offset): readonly { readonly id: NodeId; readonly flushed: boolean }[] {
    const replicas = [{ id: this.brokerId, flushed: this.#flushedOffset >= endOffset }]
    for (let i = 0; i < this.#followers.length; i++) {
      const { replicaId, logEndOffset, flushedOffset } = this.#followers[i]!
      if (logEndOffset >= endOffset) replicas.push({ id: replicaId, flushed: flushedOffset >= endOffset })
    }
    return replicas
  }

  /** Whether the leader, a follower or a standby is known to have fsynced all records below `endOffset`. */
  hasFlushed(brokerId: NodeId, endOffset: Offset): boolean {
    const flushedOffset =
      brokerId === this.brokerId ? this.#flushedOffset : this.#followerOf(brokerId)?.flushedOffset
    return (flushedOffset ?? UNKNOWN) >= endOffset
  }

  describeReplicas(): readonly ReplicaDescription[] {
    const own: ReplicaDescription = {
      replicaId: this.brokerId,
      logEndOffset: this.#logEndOffset,
      flushedOffset: this.#flushedOffset,
      replicatedOffset: this.#leaderReplicatedOffset,
      caughtUpAtMs: this.#nowMs,
      isObserver: false,
      inIsr: true,
    }
    const followers = this.#followers.map((follower) => ({
      replicaId: follower.replicaId,
      logEndOffset: follower.logEndOffset,
      flushedOffset: follower.flushedOffset,
      replicatedOffset: follower.replicatedOffset,
      caughtUpAtMs: Number.isFinite(follower.caughtUpAtMs) ? follower.caughtUpAtMs : null,
      isObserver: follower.isObserver,
      inIsr: this.#isrManager.state.isr.includes(follower.replicaId),
    }))
    return [own, ...followers]
  }

  /**
   * Proposes recording that the ISR has fsynced all committed records. Skipped below min.insync.replicas: eligible leader
   * replicas (ELR) could then be elected too, and may not have fsynced.
   */
  #proposeMarkIsrFsynced(): IsrProposal | null {
    if (this.#acksBeforeFsync || this.isBelowMinIsr) return null
    return this.#isrManager.proposeMarkIsrFsynced(this, this.#flushedOffset)
  }

  #followerOf(replicaId: NodeId): FollowerProgress | null {
    for (let i = 0; i < this.#followers.length; i++) {
      const follower = this.#followers[i]!
      if (follower.replicaId === replicaId) return follower
    }
    return this.standbys.find(replicaId)
  }

  /**
   * Whether a follower with an empty log asks to start at an offset that would make it skip records. It must then start again at the
   * leader's start. An empty log has no leader epoch (`lastFetchedEpoch` is -1), so the usual check for divergence lets it pass.
   *
   * For example, a follower's log is empty and ends at offset 100. An unclean election chooses a leader whose log ends at 60, and that
   * leader writes new records from 60 to 120. A fetch at 100 looks valid, but the follower would never get the new records 60 to 99.
   *
   * So the fetch is refused if the leader's record before `fetchOffset` was written after such an election or a forced recovery, whose
   * epoch is `lossEpoch`. A follower that has been in the ISR since then is exempt, because its log has matched the new history. A standby
   * never joins the ISR, so it is refused whether or not records were lost. A fetch that skips only records which are deleted, or are in
   * the object store, is not refused here.
   */
  #skipsReusedOffsets(
    { replicaId, fetchOffset, lastFetchedEpoch }: FollowerFetchEvent,
    objectsEndOffset: Offset,
  ): boolean {
    if (lastFetchedEpoch >= 0 || fetchOffset <= Math.max(this.#logStartOffset, objectsEndOffset)) return false
    if (this.#isrManager.isStandby(replicaId)) return true
    const lossEpoch = this.#discardableBelowEpochOf?.(replicaId) ?? -1
    return lossEpoch >= 0 && this.epochs.epochAt(fetchOffset - 1) >= lossEpoch
  }

  /**
   * Whether the fetch is refused because the follower's log starts later than the leader's. Such a follower lacks the leader's oldest
   * records, and they would be lost if it joined the ISR and was elected. So it must empty its log, and copy it again. `mustCopyAgain`
   * exempts a follower that a clean election could choose, whose log may be needed, and a log that has a part in the object store.
   * The follower may empty its log at any time after a refusal, while another of its fetches is in flight. So the refusal holds until a
   * fetch shows an empty log, even if the leader's start catches up. Meanwhile the follower counts as damaged, so that it cannot join the
   * ISR.
   */
  #refusesLateStart(
    follower: FollowerProgress,
    fetch: FollowerFetchEvent,
    unneeded: UnneededRecords,
  ): boolean {
    const { logStartOffset = 0, fetchOffset } = fetch
    // A log is empty if it ends where it starts.
    if (fetchOffset <= logStartOffset) follower.isToldToCopyAgain = false
    // This condition repeats a part of `mustCopyAgain`, so that the usual fetch allocates nothing.
    if (logStartOffset > this.#logStartOffset) {
      follower.isToldToCopyAgain ||= mustCopyAgain(
        {
          logStartOffset,
          isInMaximalIsr: this.isr.maximalIsr.includes(follower.replicaId),
          mayBeInElr: follower.mayBeInElr,
        },
        {
          logStartOffset: Math.max(this.#logStartOffset, unneeded.deletedBelow),
          objectsEndOffset: unneeded.objectsEndOffset,
          isBelowMinIsr: this.isBelowMinIsr,
        },
      )
    }
    follower.isDamaged ||= follower.isToldToCopyAgain
    return follower.isToldToCopyAgain
  }

  #addIfStandby(brokerId: NodeId): FollowerProgress | null {
    return this.#isrManager.isStandby(brokerId) ? this.standbys.add(brokerId) : null
  }

  #setObservers(observers: readonly NodeId[]): void {
    for (const follower of this.#followers) follower.isObserver = observers.includes(follower.replicaId)
    this.#synchronousCount = 1 + this.#followers.filter(({ isObserver }) => !isObserver).length
  }

  #advanceTime(nowMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs)
  }

  get #acksBeforeFsync(): boolean {
    return this.#flushMessages > 1
  }

  get #leaderReplicatedOffset(): Offset {
    return this.#acksBeforeFsync ? this.#logEndOffset : this.#flushedOffset
  }

  /**
   * Advances the high watermark if possible and returns it with the ISR proposal. Call it last in an event: the high watermark
   * depends on the maximal ISR, which includes proposed members.
   */
  #advanceHighWatermark(isrProposal: IsrProposal | null): LeaderUpdate {
    const highWatermarkAdvanced =
      !this.isBelowMinIsr && this.#highWatermark.raiseTo(this.#minReplicatedOffset())
    return { highWatermark: this.#highWatermark.offset, highWatermarkAdvanced, isrProposal }
  }

  /**
   * After a possible ISR shrink, advances the high watermark before considering expansion. Otherwise a replica removed for lag
   * would rejoin immediately at the old high watermark and block it forever.
   */
  #advanceThenProposeExpand(): LeaderUpdate {
    const { highWatermarkAdvanced } = this.#advanceHighWatermark(null)
    const update = this.#advanceHighWatermark(this.#isrManager.proposeExpandForAnyFollower(this))
    return highWatermarkAdvanced ? { ...update, highWatermarkAdvanced } : update
  }

  /** The lowest offset reached by the replicas that a commit requires. The high watermark may advance to it. */
  #minReplicatedOffset(): Offset {
    let lowest = this.#leaderReplicatedOffset
    for (let i = 0; i < this.#followers.length; i++) {
      const follower = this.#followers[i]!
      if (follower.replicatedOffset < lowest && this.#isrManager.isRequiredForCommit(follower, this))
        lowest = follower.replicatedOffset
    }
    return lowest
  }
}

/**
 * Tracks how far each standby has copied one partition from its leader. A standby is a node, usually in another region, that fetches like a
 * follower but is not a replica. It never joins the ISR, so no commit depends on the progress that is kept here.
 */
class StandbyProgress {
  /** The standbys that have fetched in this leader epoch. Created lazily, because most clusters have no standby. */
  #standbys: Map<NodeId, FollowerProgress> | null = null

  find(standbyId: NodeId): FollowerProgress | null {
    return this.#standbys?.get(standbyId) ?? null
  }

  add(standbyId: NodeId): FollowerProgress {
    const standby = new FollowerProgress(standbyId, Number.NEGATIVE_INFINITY)
    standby.isObserver = true
    this.#standbys ??= new Map()
    this.#standbys.set(standbyId, standby)
    return standby
  }

  get all(): Iterable<FollowerProgress> {
    return this.#standbys?.values() ?? []
  }

  /** Call before the leader's log grows, so that each standby that has the whole log counts as caught up until now. */
  beforeLeaderAppend(leader: LeaderLogEnd): void {
    if (this.#standbys === null) return
    for (const standby of this.#standbys.values()) standby.beforeLeaderAppend(leader)
  }

  /** Whether the standby has copied the log up to `offset`, and was caught up with the leader within the last `lagMaxMs`. */
  isCurrent(standbyId: NodeId, offset: Offset, leader: LeaderLogEnd, lagMaxMs: number): boolean {
    const standby = this.find(standbyId)
    if (standby === null || standby.isDamaged) return false
    if (offset < standby.logStartOffset || offset > standby.logEndOffset) return false
    return standby.hasBeenCaughtUp(leader, lagMaxMs)
  }
}

/**
 * A read that must see every committed record cannot trust a leader that may have been replaced. The leader rules that out without clocks
 * by hearing from its possible successors (ADR 96).
 *
 * Those are the replicas that a clean election could choose next. Such an election chooses from the ISR or the ELR, and only an acting
 * leader adds a replica to their union. So if all of them still follow this leader's epoch, no other broker has led a later one. A majority
 * would not do, because any single ISR member can be elected.
 */
export function possibleSuccessors(leader: PartitionLeader): readonly NodeId[] {
  // Below min.insync.replicas there is an ELR, which the leader does not track.
  const candidates = leader.isBelowMinIsr
    ? leader.describeReplicas().map(({ replicaId }) => replicaId)
    : leader.isr.maximalIsr
  return candidates.filter((id) => id !== leader.brokerId)
}

/**
 * Whether the high watermark covers what earlier leaders have committed. It must have reached the start of this leader epoch
 * (`isHighWatermarkCurrent`). But a leader that started on an old copy of its disk may lack committed records without knowing it. So each
 * in-sync follower must also have fetched without diverging (`areOldEpochsFinal`).
 * That second check is left out in epoch 0, which has no earlier leader, and below min.insync.replicas, where it can never pass.
 */
export function coversEarlierEpochs(leader: PartitionLeader): boolean {
  return leader.leaderEpoch === 0 || leader.isBelowMinIsr
    ? leader.isHighWatermarkCurrent
    : leader.areOldEpochsFinal
}

/**
 * A follower is held back in at most this many leader epochs, and the leader asks for one comparison in each. One is not enough, because a
 * comparison can miss a replica that is slow to report its log. If this broker leads again after that many, it assumes that the follower's
 * log does not continue the leader's, and lets the follower truncate.
 */
const COMPARISONS_MAX = 2

export interface DivergingFollower {
  readonly replicaId: NodeId
  readonly fetchOffset: Offset
  /** The leader's latest epoch that is not above the follower's last one, and the offset at which it ends in the leader's log. */
  readonly diverging: DivergingEpoch
}

/**
 * After an unclean start, a leader's log may be an old copy, because a disk that was restored from a snapshot of a running broker looks as
 * if it had crashed. A follower with a longer log may then have committed records that the leader lacks. If the follower crashed too, it
 * cannot prove that, because high watermarks are checkpointed late.
 *
 * So such a leader *holds back* that follower (ADR 92). It answers the fetch with a retriable error instead of telling the follower to
 * truncate, and reports the conflict to the controller. The controller ends the leadership, compares the logs, and prefers a log that
 * continues the leader's. Otherwise the same leader can return, in a new leader epoch.
 *
 * The broker keeps one instance for such a log, until the replica is in the ISR together with another one.
 */
export class UnconfirmedLog {
  /** The leader epochs in which each follower was held back. */
  readonly #heldEpochs = new Map<NodeId, readonly LeaderEpoch[]>()

  /** Whether the follower must wait for a comparison, because its log may continue this one. */
  holdsBack(
    { replicaId, fetchOffset, diverging }: DivergingFollower,
    { leaderEpoch, logEndOffset }: { readonly leaderEpoch: LeaderEpoch; readonly logEndOffset: Offset },
  ): boolean {
    // The follower's log can continue the leader's only if it is longer, and the leader has no records after the diverging epoch.
    if (diverging.endOffset !== logEndOffset || fetchOffset <= logEndOffset) return false
    const epochs = this.#heldEpochs.get(replicaId) ?? []
    if (epochs.includes(leaderEpoch)) return true
    if (epochs.length === COMPARISONS_MAX) return false
    this.#heldEpochs.set(replicaId, [...epochs, leaderEpoch])
    return true
  }
}
