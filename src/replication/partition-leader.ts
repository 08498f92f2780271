// The decisions of the leader of one partition: when the high watermark moves, which fetches are valid, when to propose another
// ISR. Code that does I/O (broker/partition/leader-role.ts) reports each event in order, and carries out the result. Each leader
// epoch has a new object, because nothing learned in an older one counts (REP-11, REP-17).
//
// The rules are those of Kafka's Partition with KIP-841, 903 and 966, except that with flush.messages=1 only fsynced records
// count.
import { assert, unreachable } from '../base/assert.ts'
import type { EpochView } from '../log/epoch-history.ts'
import type { LeaderEpoch, NodeId, Offset } from '../model/ids.ts'
import {
  checkFetchPosition,
  checkLeaderEpoch,
  checkReadPosition,
  type Diverging,
  type ReadError,
} from './fetch-check.ts'
import { FollowerProgress, UNKNOWN } from './follower-progress.ts'
import { HighWatermark } from './high-watermark.ts'
import { InSyncSet } from './in-sync-set.ts'
import type { IsrAnswer, IsrCommit, IsrProposal, IsrState } from './isr.ts'
import type { BrokerStates } from './join-eligibility.ts'
import type {
  FollowerFetch,
  FollowerFetchResult,
  FollowerFlush,
  LeaderUpdate,
  PartitionLeaderOptions,
  ReplicaDescription,
} from './leader-messages.ts'

export class PartitionLeader {
  readonly brokerId: NodeId
  readonly leaderEpoch: LeaderEpoch
  /** The log end when the leadership began. */
  readonly leaderEpochStartOffset: Offset
  readonly epochs: EpochView
  readonly #highWatermark: HighWatermark
  /** All replicas but this one, in the order of the assignment. */
  readonly #followers: readonly FollowerProgress[]
  readonly #inSync: InSyncSet
  /** As configured; `#minIsr` is the effective value. */
  #minInsyncReplicas: number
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
    this.#highWatermark = new HighWatermark(options.highWatermark, options)
    this.#followers = options.replicas
      .filter((id) => id !== brokerId)
      .map((id) => new FollowerProgress(id, isr.includes(id) ? nowMs : Number.NEGATIVE_INFINITY))
    this.#setObservers(options.observers ?? [])
    this.#inSync = new InSyncSet(options, this.#followers)
    this.#minInsyncReplicas = options.minInsyncReplicas
    this.#flushMessages = options.flushMessages
    for (const follower of this.#followers) follower.setCountsWritten(this.#countsWritten)
    this.#logStartOffset = options.logStartOffset
    this.#logEndOffset = options.logEndOffset
    this.#flushedOffset = 0
    this.#nowMs = nowMs
    // With one replica no fetch will come: its fsynced records are committed now.
    this.flushed(options.flushedOffset)
  }

  /** Everything below it is committed. */
  get highWatermark(): Offset {
    return this.#highWatermark.offset
  }

  get logStartOffset(): Offset {
    return this.#logStartOffset
  }

  /** Exclusive. */
  get logEndOffset(): Offset {
    return this.#logEndOffset
  }

  /** The committed in-sync set and the change under way. */
  get isr(): IsrState {
    return this.#inSync.state
  }

  /** The time of the latest event. */
  get nowMs(): number {
    return this.#nowMs
  }

  /**
   * Whether the high watermark covers everything that earlier leaders may have committed. Until then nothing that is computed
   * from the committed records (groups, deduplication, the latest offset) may answer, because it could miss some (REP-32,
   * REP-46).
   */
  get isSettled(): boolean {
    return this.#highWatermark.offset >= this.leaderEpochStartOffset
  }

  /**
   * Whether records of earlier epochs that this log lacks are gone for good: every replica that a clean election could choose
   * has cut its log to this one.
   */
  get isPastFinal(): boolean {
    if (!this.isSettled || this.isBelowMinIsr) return false
    return this.isr.maximalIsr.every((id) => this.#followerOf(id)?.logEndOffset !== UNKNOWN)
  }

  /** The write of appended records returned. */
  written(logEndOffset: Offset, nowMs: number): LeaderUpdate {
    assert(logEndOffset >= this.#logEndOffset, 'the log of a leader must not shrink')
    this.#advanceTime(nowMs)
    for (const follower of this.#followers) follower.leaderAppends(this)
    this.#logEndOffset = logEndOffset
    return this.#update(null)
  }

  /** Everything below the offset is fsynced. Call `written` first. */
  flushed(flushedOffset: Offset): LeaderUpdate {
    assert(flushedOffset >= this.#flushedOffset, 'what is fsynced must stay so')
    assert(flushedOffset <= this.#logEndOffset, 'what is fsynced must have been written')
    this.#flushedOffset = flushedOffset
    return this.#update(null)
  }

  /** Records below the offset were deleted, by retention or by request. */
  logStartMoved(logStartOffset: Offset): void {
    assert(logStartOffset >= this.#logStartOffset, 'the log start must not go back')
    assert(
      logStartOffset <= this.#highWatermark.offset,
      'only committed records may be deleted from the start',
    )
    this.#logStartOffset = logStartOffset
  }

  /**
   * A follower fetches. Errors and divergence change nothing, except that a newer broker epoch voids what was known of the run
   * before.
   */
  followerFetched(fetch: FollowerFetch): FollowerFetchResult {
    const epochError = checkLeaderEpoch(fetch.currentLeaderEpoch, this.leaderEpoch)
    if (epochError !== null) return { kind: 'error', code: epochError }
    const follower = this.#followerOf(fetch.replicaId)
    // As in Kafka: a replica may know of its assignment before the leader does, and must try again.
    if (follower === null) return { kind: 'error', code: 'UNKNOWN_LEADER_EPOCH' }
    if (fetch.brokerEpoch < follower.brokerEpoch) return { kind: 'error', code: 'STALE_BROKER_EPOCH' }
    follower.seenInBrokerEpoch(fetch.brokerEpoch)
    follower.isDamaged = fetch.isDamaged ?? false
    const check = checkFetchPosition(fetch, this)
    if (check.kind !== 'valid') return check
    this.#advanceTime(fetch.nowMs)
    follower.fetched(fetch, this)
    return { kind: 'accepted', ...this.#update(this.#inSync.proposeJoin(follower, this)) }
  }

  /** A follower fsynced. A note from another leader epoch or broker epoch is ignored. */
  followerFlushed(note: FollowerFlush): LeaderUpdate {
    const follower = this.#followerOf(note.replicaId)
    const counts =
      follower !== null && note.leaderEpoch === this.leaderEpoch && note.brokerEpoch === follower.brokerEpoch
    if (!counts) return this.#update(null)
    this.#advanceTime(note.nowMs)
    follower.flushed(note.flushedOffset, this)
    return this.#update(this.#inSync.proposeJoin(follower, this))
  }

  /**
   * Metadata brought a committed ISR. One that is not newer, or of another leader epoch, is ignored. Call `brokersChanged` first
   * if the same metadata changes brokers: otherwise a member that was fenced and removed would be proposed again at once.
   * @param commit `observers`: the observers in the same metadata; default as before.
   */
  isrCommitted(commit: IsrCommit & { readonly observers?: readonly NodeId[] }): LeaderUpdate {
    const { leaderEpoch, observers } = commit
    // First, because more voters can raise the effective min.insync.replicas, which the next commit must respect.
    if (observers !== undefined && leaderEpoch === this.leaderEpoch) this.#setObservers(observers)
    this.#inSync.committed(commit, this.#nowMs)
    return this.#updateThenJoin()
  }

  isrAnswered(answer: {
    readonly proposal: IsrProposal
    readonly result: IsrAnswer
    readonly nowMs: number
  }): LeaderUpdate {
    this.#advanceTime(answer.nowMs)
    const outcome = this.#inSync.answered(answer, this.#nowMs)
    switch (outcome) {
      case 'committed':
      case 'rolled-back':
        return this.#updateThenJoin()
      case 'send-again':
        return this.#update(answer.proposal)
      case 'ignored':
      case 'awaiting-metadata':
        return this.#update(null)
      default:
        return unreachable(outcome)
    }
  }

  brokersChanged(brokers: BrokerStates): LeaderUpdate {
    this.#inSync.brokersChanged(brokers)
    return this.#update(this.#inSync.proposeAnyJoin(this))
  }

  /** @param minInsyncReplicas as configured, 1 or more. */
  minInsyncReplicasChanged(minInsyncReplicas: number): LeaderUpdate {
    assert(minInsyncReplicas >= 1, 'min.insync.replicas must be 1 or more')
    this.#minInsyncReplicas = minInsyncReplicas
    return this.#update(null)
  }

  /** @param lagTimeMaxMs replica.lag.time.max.ms; counts from the next tick. */
  lagTimeMaxChanged(lagTimeMaxMs: number): void {
    this.#inSync.lagTimeMaxChanged(lagTimeMaxMs)
  }

  /** @param flushMessages as configured, 1 or more. The high watermark does not fall. */
  flushMessagesChanged(flushMessages: number): LeaderUpdate {
    assert(flushMessages >= 1, 'flush.messages must be 1 or more')
    this.#flushMessages = flushMessages
    for (const follower of this.#followers) follower.setCountsWritten(this.#countsWritten)
    return this.#update(null)
  }

  /**
   * Call it several times within replica.lag.time.max.ms, after waiting input was read. Otherwise a stall of this process would
   * look like a lag of its followers.
   */
  tick(nowMs: number): LeaderUpdate {
    this.#advanceTime(nowMs)
    return this.#update(
      this.#inSync.proposeShrink(this, this.#minIsr) ??
        this.#inSync.proposeAnyJoin(this) ??
        this.#proposeSynced(),
    )
  }

  /**
   * Whether `tick` would change nothing: all voters are in sync and have all records, and no proposal is due or under way. Any
   * event may change that.
   */
  get isAtRest(): boolean {
    return this.#inSync.isAtRest(this, { mayBeUnsynced: this.#countsWritten })
  }

  /** Whether a produce may be appended; null: it may. acks=all (-1) needs min.insync.replicas. */
  produceCheck(acks: -1 | 0 | 1): 'NOT_ENOUGH_REPLICAS' | null {
    return acks === -1 && this.isBelowMinIsr ? 'NOT_ENOUGH_REPLICAS' : null
  }

  /** Whether a consumer may read on from its position; null: it may, up to the high watermark. */
  readCheck(fetchOffset: Offset, lastFetchedEpoch: LeaderEpoch = -1): ReadError | Diverging | null {
    return checkReadPosition({ fetchOffset, lastFetchedEpoch }, this)
  }

  /** The followers that commits wait for: ISR members that lack records, and below min.insync.replicas the voters that could join. */
  get awaited(): readonly NodeId[] {
    const missing = this.isBelowMinIsr ? this.#inSync.expected : []
    return [...this.#inSync.awaited(this), ...missing].map(({ replicaId }) => replicaId)
  }

  /** The log start in the last fetch of a follower; UNKNOWN before one in this leadership and broker epoch. */
  logStartOf(replicaId: NodeId): Offset {
    return this.#followerOf(replicaId)?.logStartOffset ?? UNKNOWN
  }

  /** The replicas that are known to hold the records below the offset. This one has written them, and comes first. */
  holdersOf(endOffset: Offset): readonly { readonly id: NodeId; readonly flushed: boolean }[] {
    const holders = [{ id: this.brokerId, flushed: this.#flushedOffset >= endOffset }]
    for (const { replicaId, logEndOffset, flushedOffset } of this.#followers) {
      if (logEndOffset >= endOffset) holders.push({ id: replicaId, flushed: flushedOffset >= endOffset })
    }
    return holders
  }

  /** All replicas, this one first. */
  describe(): readonly ReplicaDescription[] {
    const own: ReplicaDescription = {
      replicaId: this.brokerId,
      logEndOffset: this.#logEndOffset,
      flushedOffset: this.#flushedOffset,
      countedOffset: this.#countedOffset,
      caughtUpAtMs: this.#nowMs,
      isObserver: false,
      inIsr: true,
    }
    const followers = this.#followers.map((follower) => ({
      replicaId: follower.replicaId,
      logEndOffset: follower.logEndOffset,
      flushedOffset: follower.flushedOffset,
      countedOffset: follower.countedOffset,
      caughtUpAtMs: Number.isFinite(follower.caughtUpAtMs) ? follower.caughtUpAtMs : null,
      isObserver: follower.isObserver,
      inIsr: this.#inSync.state.isr.includes(follower.replicaId),
    }))
    return [own, ...followers]
  }

  /** Below min.insync.replicas other replicas are eligible too, and the leader does not know what they have fsynced. */
  #proposeSynced(): IsrProposal | null {
    if (this.#countsWritten || this.isBelowMinIsr) return null
    return this.#inSync.proposeSynced(this, this.#flushedOffset)
  }

  #followerOf(replicaId: NodeId): FollowerProgress | null {
    for (const follower of this.#followers) if (follower.replicaId === replicaId) return follower
    return null
  }

  #setObservers(observers: readonly NodeId[]): void {
    for (const follower of this.#followers) follower.isObserver = observers.includes(follower.replicaId)
  }

  /** Time never goes back. */
  #advanceTime(nowMs: number): void {
    this.#nowMs = Math.max(this.#nowMs, nowMs)
  }

  get #countsWritten(): boolean {
    return this.#flushMessages > 1
  }

  get #countedOffset(): Offset {
    return this.#countsWritten ? this.#logEndOffset : this.#flushedOffset
  }

  /** Makes the result of each event. The high watermark moves last, because it depends on the maximal ISR after the event. */
  #update(isrProposal: IsrProposal | null): LeaderUpdate {
    const highWatermarkAdvanced = !this.isBelowMinIsr && this.#highWatermark.raiseTo(this.#countedByAll())
    return { highWatermark: this.#highWatermark.offset, highWatermarkAdvanced, isrProposal }
  }

  /**
   * After the ISR may have shrunk, the high watermark moves before any replica may join. Otherwise a replica that was removed for
   * its lag, and stands at the old high watermark, would rejoin at once and hold it there for ever.
   */
  #updateThenJoin(): LeaderUpdate {
    const { highWatermarkAdvanced } = this.#update(null)
    const update = this.#update(this.#inSync.proposeAnyJoin(this))
    return highWatermarkAdvanced ? { ...update, highWatermarkAdvanced } : update
  }

  /** Whether the ISR is too small to commit records. Then replicas that left it may still be eligible as leader (KIP-966). */
  get isBelowMinIsr(): boolean {
    return this.#inSync.state.isr.length < this.#minIsr
  }

  /** min.insync.replicas, at most the number of voters. */
  get #minIsr(): number {
    let voters = 1
    for (const follower of this.#followers) if (!follower.isObserver) voters++
    return Math.min(this.#minInsyncReplicas, voters)
  }

  /** The lowest counted offset of the replicas that a record must reach before it is committed. */
  #countedByAll(): Offset {
    let lowest = this.#countedOffset
    for (const follower of this.#followers) {
      if (follower.countedOffset < lowest && this.#inSync.mustHold(follower, this))
        lowest = follower.countedOffset
    }
    return lowest
  }
}
