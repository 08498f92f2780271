// Follower logic for one partition and leader epoch: what to fetch next and how to handle the response. The caller
// (broker/partition/follower-role.ts) executes each step and reports its completion before the next fetch.
//
// A follower truncates only at the divergence point found through leader epochs, never to its high watermark. The high watermark lags the
// records, so truncating to it would drop committed ones (REP-01). It discards committed records only if the metadata has a decision to
// do so (ADR 92): an unclean election, or a forced recovery. Such records are said to be *given up*. `#onDiverging` lists the cases.
//
// A forced recovery begins a new history, so matching leader epochs do not prove that a log from before it matches the leader's. Such a
// follower first compares its last batch with the leader's batch at that offset. If they differ, it copies the whole log again.
//
// To *restart* a log means to empty it, and to fetch again from a given offset. To *save* records means to copy them to a file for the
// operator before they are discarded. A *standby* is a node that follows every partition without being a replica.
import { assert, unreachable } from '../../base/assert.ts'
import type { ErrorName } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'
import {
  type DivergingEpoch,
  type FetchPosition,
  HighWatermark,
  type LogBounds,
  type ReplicaLogBounds,
} from './log-position.ts'

export interface InitialLogState extends LogBounds {
  /** The fsynced offset (exclusive); at most the log end offset. */
  readonly flushedOffset: Offset
  /** The last known high watermark; clamped to the log's range. */
  readonly highWatermark: Offset
}

/** `logStartOffset` is the start of the local log: a follower truncates and deletes only on its disk. */
export interface PartitionFollowerOptions extends InitialLogState {
  readonly leaderId: NodeId
  readonly leaderEpoch: LeaderEpoch
  /**
   * The leader epoch of the last unclean election or forced recovery, if this replica has not been in the ISR since. Committed records of
   * lower leader epochs may be discarded. By default, none may.
   */
  readonly discardableBelowEpoch?: LeaderEpoch
  /** The last leader epoch whose leader may have started on an old copy of its disk, and so may lack committed records. */
  readonly suspectElectionEpoch?: LeaderEpoch | undefined
  /**
   * For a standby, also while it is being promoted. It saves the committed records that an unclean election makes it discard, unless
   * they are of a leader epoch below this one.
   */
  readonly savesCommittedFromEpoch?: LeaderEpoch | undefined
  /** The first leader epoch of a forced recovery that this log may not have followed yet. */
  readonly recoveryEpoch?: LeaderEpoch | undefined
}

/** A fetch for one partition, which also reports the follower's progress: `fetchOffset` is its log end offset. */
export interface FetchRequest extends FetchPosition {
  /** The follower's fsynced offset (exclusive). */
  readonly flushedOffset: Offset
  readonly currentLeaderEpoch: LeaderEpoch
}

/** `B` is the record batch type; batches are passed through without being read. */
export type FetchResponse<B> =
  | {
      readonly kind: 'records'
      readonly batches: readonly B[]
      readonly highWatermark: Offset
      readonly logStartOffset: Offset
    }
  /** This log must be copied again: it lacks the leader's first record, or needs tombstones or markers that the leader has removed (ADR 58). */
  | { readonly kind: 'outdated'; readonly logStartOffset: Offset }
  /** The fetch offset is only in the object store. The log must start again at this object border, which the leader has on disk. */
  | { readonly kind: 'tiered'; readonly borderOffset: Offset }
  | (DivergingEpoch & { readonly logStartOffset: Offset })
  | {
      readonly kind: 'error'
      readonly code: ErrorName
      /** The leader's log start offset with OFFSET_OUT_OF_RANGE, its local one with OFFSET_MOVED_TO_TIERED_STORAGE, otherwise null. */
      readonly logStartOffset: Offset | null
    }

export type FollowerAction<B> =
  /** Append the batches at the log end, then call `appended`. */
  | { readonly kind: 'append'; readonly batches: readonly B[] }
  /** Nothing to append; the high watermark may have moved. */
  | ({ readonly kind: 'idle' } & FollowerUpdate)
  /**
   * Truncate the log and the leader epoch cache (even if no record is removed), then call `truncated`. `belowHighWatermark` means
   * that committed records are lost, as the metadata has decided; log it.
   */
  | { readonly kind: 'truncate'; readonly offset: Offset; readonly belowHighWatermark: boolean }
  /** Delete the whole log and its epochs, start an empty log at the offset, then call `restarted`. */
  | { readonly kind: 'restart-at'; readonly offset: Offset; readonly belowHighWatermark: boolean }
  /** Compare the last batch with the leader's, then call `compared`. The response is dropped. */
  | { readonly kind: 'compare' }
  /** The leader lacks the committed records from the offset on. Keep the log, report the conflict, and back off. */
  | { readonly kind: 'conflict'; readonly offset: Offset }
  /** Just fetch again. Either the log changed after the fetch was sent, or a comparison has found the same batch. */
  | { readonly kind: 'ignore' }
  /** Fetch again after a backoff. Usually this broker or the leader has stale metadata. */
  | { readonly kind: 'retry-later'; readonly code: ErrorName; readonly reason: string }

/** `incomparable`: compaction or deletion has changed one of the batches. `failed`: the leader did not supply its batch this time. */
export type BatchComparison = 'same' | 'different' | 'incomparable' | 'failed'

export interface FollowerUpdate {
  readonly highWatermark: Offset
  readonly highWatermarkAdvanced: boolean
  /**
   * The leader's log start offset. Local records below it cannot be checked for divergence, so they must be deleted before
   * consumers see the new high watermark.
   */
  readonly logStartOffset: Offset
}

/** The log operation in progress; `ready` if there is none and the follower may fetch. */
type LogOperationState = 'ready' | 'appending' | 'truncating' | 'restarting' | 'comparing'

export class PartitionFollower {
  readonly leaderId: NodeId
  readonly leaderEpoch: LeaderEpoch
  readonly #epochs: ReadonlyEpochHistory
  readonly #discardableBelowEpoch: LeaderEpoch
  readonly #suspectElectionEpoch: LeaderEpoch
  readonly #savesCommittedFromEpoch: LeaderEpoch | null
  readonly #recoveryEpoch: LeaderEpoch
  #givenUpFrom: Offset | null = null
  /** Whether a comparison has found that this log's last batch is the same as the leader's at that offset. */
  #hasLeadersLastBatch = false
  /**
   * Whether the records that this log has deleted from its start may have been given up. Its producer state would then be *foreign*:
   * derived from records that are not in the leader's history.
   */
  #mayHaveForeignStart: boolean
  #highWatermark: HighWatermark
  #logStartOffset: Offset
  #logEndOffset: Offset
  #flushedOffset: Offset
  #logOperationState: LogOperationState = 'ready'
  /** The target offset of the truncation or restart in progress, or of the restart that a comparison may lead to. */
  #targetOffset: Offset = 0
  /** The highest high watermark received from the leader. It may exceed the local log end offset. */
  #leaderHighWatermark: Offset = 0
  #matchesLeader = false

  constructor(options: PartitionFollowerOptions) {
    assert(options.flushedOffset <= options.logEndOffset, 'what is fsynced must have been written')
    assert(options.epochs.latestEpoch <= options.leaderEpoch, 'a leader epoch must not go back')
    this.leaderId = options.leaderId
    this.leaderEpoch = options.leaderEpoch
    this.#epochs = options.epochs
    this.#discardableBelowEpoch = options.discardableBelowEpoch ?? -1
    this.#suspectElectionEpoch = options.suspectElectionEpoch ?? -1
    this.#savesCommittedFromEpoch = options.savesCommittedFromEpoch ?? null
    this.#recoveryEpoch = options.recoveryEpoch ?? -1
    this.#mayHaveForeignStart = options.recoveryEpoch !== undefined
    this.#highWatermark = new HighWatermark(options.highWatermark, options)
    this.#logStartOffset = options.logStartOffset
    this.#logEndOffset = options.logEndOffset
    this.#flushedOffset = options.flushedOffset
  }

  /** At most the leader's high watermark and the local log end offset. */
  get highWatermark(): Offset {
    return this.#highWatermark.offset
  }

  /** The highest high watermark that the leader has reported. It can be beyond this log's end. */
  get leaderHighWatermark(): Offset {
    return this.#leaderHighWatermark
  }

  get logStartOffset(): Offset {
    return this.#logStartOffset
  }

  get logEndOffset(): Offset {
    return this.#logEndOffset
  }

  /** Whether the leader of this epoch has confirmed that this whole log is a prefix of its own. */
  get matchesLeader(): boolean {
    return this.#matchesLeader
  }

  get isTruncating(): boolean {
    return this.#logOperationState === 'truncating' || this.#logOperationState === 'restarting'
  }

  /** During a `truncate` or `restart-at` step: the start of the records that a forced recovery has given up; null if there are none. */
  get givenUpFrom(): Offset | null {
    return this.#givenUpFrom
  }

  /** A log from before a forced recovery must stay out of the ISR until its last batch is known to be the leader's. */
  get awaitsComparison(): boolean {
    return this.#isOldHistory && this.#logStartOffset < this.#logEndOffset && !this.#hasLeadersLastBatch
  }

  /** Whether the log's last record is from before a forced recovery, and the leader has not confirmed it yet. */
  get #isOldHistory(): boolean {
    if (this.#matchesLeader || this.#recoveryEpoch < 0) return false
    return this.#epochs.epochAt(this.#logEndOffset - 1) < this.#recoveryEpoch
  }

  /** Null while an append, a truncation, a restart or a comparison is in progress. */
  nextFetch(): FetchRequest | null {
    if (this.#logOperationState !== 'ready') return null
    return {
      fetchOffset: this.#logEndOffset,
      flushedOffset: this.#flushedOffset,
      lastFetchedEpoch: this.#epochs.latestEpoch,
      currentLeaderEpoch: this.leaderEpoch,
    }
  }

  /**
   * Decides how to handle a fetch response. A response is ignored if the log changed since the request: its records would leave a
   * gap or overlap, and its divergence point would truncate records fetched since (REP-41).
   */
  onFetchResponse<B>(request: FetchRequest, response: FetchResponse<B>): FollowerAction<B> {
    const isCurrent =
      this.#logOperationState === 'ready' &&
      request.currentLeaderEpoch === this.leaderEpoch &&
      request.fetchOffset === this.#logEndOffset &&
      request.lastFetchedEpoch === this.#epochs.latestEpoch
    if (!isCurrent) return { kind: 'ignore' }
    switch (response.kind) {
      case 'records':
        return this.#onRecords(response)
      case 'diverging':
        return this.#onDiverging(response)
      case 'outdated':
        return this.#restartAt(response.logStartOffset)
      case 'tiered':
        return this.#restartAt(response.borderOffset)
      case 'error':
        return this.#onError(response)
      default:
        return unreachable(response)
    }
  }

  /**
   * Whether a `truncate` step must save the records first. That is so for the committed records that `savesCommittedFromEpoch` covers, and
   * for a tail that may be committed without this follower's knowledge.
   * The high watermark can lag behind a commit, so only the leader's election proves that a diverging tail is uncommitted. That proof fails
   * if the tail begins before `suspectElectionEpoch`. Such a tail is saved, unless a decision has given up all of it.
   */
  mustSaveTail(offset: Offset): boolean {
    if (this.#savesCommittedFrom(offset)) return true
    return (
      offset < this.#logEndOffset &&
      this.#epochs.epochAt(offset) < this.#suspectElectionEpoch &&
      this.#epochs.epochAt(this.#logEndOffset - 1) >= this.#discardableBelowEpoch
    )
  }

  /** Whether a `truncate` step may remove committed records. The high watermark alone cannot tell, because its checkpoint lags. */
  mayLoseCommitted(offset: Offset): boolean {
    return offset < this.#highWatermark.offset || this.#epochs.epochAt(offset) < this.#discardableBelowEpoch
  }

  /** Completes an `append` step. The log may have accepted only a prefix of the batches. */
  appended(logEndOffset: Offset): FollowerUpdate {
    this.#endLogOperation('appending')
    assert(logEndOffset > this.#logEndOffset, 'an append must move the log end')
    this.#logEndOffset = logEndOffset
    return this.#raiseHighWatermark()
  }

  /** Completes an `append` step whose first batch was rejected (bad checksum or offset gap). All batches are refetched. */
  appendRejected(): void {
    this.#endLogOperation('appending')
  }

  /** Completes a `truncate` step. The log end is below the requested offset if that was inside a batch (REP-03). */
  truncated(logEndOffset: Offset): void {
    this.#endLogOperation('truncating')
    assert(logEndOffset <= this.#targetOffset, 'a truncation must reach its offset')
    this.#logStartOffset = Math.min(this.#logStartOffset, logEndOffset)
    this.#logEndOffset = logEndOffset
    this.#flushedOffset = Math.min(this.#flushedOffset, logEndOffset)
    this.#matchesLeader = false
    this.#highWatermark = new HighWatermark(this.#highWatermark.offset, this)
  }

  /** Completes a `compare` step. If the batches differ, the epochs cannot show where the logs diverge, so the whole log is given up. */
  compared<B>(result: BatchComparison): FollowerAction<B> {
    this.#endLogOperation('comparing')
    this.#hasLeadersLastBatch = result === 'same'
    if (result === 'same') return { kind: 'ignore' }
    if (result === 'failed') {
      const reason = `leader ${this.leaderId} did not supply a batch to compare`
      return { kind: 'retry-later', code: 'OFFSET_NOT_AVAILABLE', reason }
    }
    if (result === 'different') this.#givenUpFrom = this.#logStartOffset
    return this.#restartAt(this.#targetOffset)
  }

  restarted(): void {
    this.#endLogOperation('restarting')
    this.#mayHaveForeignStart = false
    this.#logStartOffset = this.#targetOffset
    this.#logEndOffset = this.#targetOffset
    this.#flushedOffset = this.#targetOffset
    this.#highWatermark = new HighWatermark(this.#highWatermark.offset, this)
  }

  /** The local log has got earlier records from the object store. The next response raises the start again if the leader's is later. */
  logStartLowered(logStartOffset: Offset): void {
    this.#logStartOffset = Math.min(this.#logStartOffset, logStartOffset)
  }

  /**
   * Records an fsync up to the offset. Call `appended` first.
   * @returns the offset to report to the leader; null while the logs may diverge, since the leader would count the wrong records.
   */
  flushed(flushedOffset: Offset): Offset | null {
    assert(flushedOffset <= this.#logEndOffset, 'what is fsynced must have been written')
    this.#flushedOffset = flushedOffset
    return this.#matchesLeader ? flushedOffset : null
  }

  /**
   * Handles a high watermark notification from the leader. It is sent only once and can overtake the fetch response that confirms
   * that the logs match, so the value is kept until `matchesLeader` is true.
   */
  onHighWatermark(update: Pick<ReplicaLogBounds, 'leaderEpoch' | 'highWatermark'>): FollowerUpdate {
    if (update.leaderEpoch === this.leaderEpoch)
      this.#leaderHighWatermark = Math.max(this.#leaderHighWatermark, update.highWatermark)
    return this.#raiseHighWatermark()
  }

  #onRecords<B>(response: Extract<FetchResponse<B>, { kind: 'records' }>): FollowerAction<B> {
    // If this log ends where the leader's starts, the leader has accepted the fetch without checking any record. After a forced recovery,
    // those records then count as given up: `#noteGivenUp` sets `#givenUpFrom`, and the log restarts.
    if (!this.#matchesLeader) this.#noteGivenUp(this.#logEndOffset, response.logStartOffset)
    if (this.#givenUpFrom !== null) return this.#restartAt(response.logStartOffset)
    if (this.awaitsComparison) {
      this.#beginLogOperation('comparing', response.logStartOffset)
      return { kind: 'compare' }
    }
    const mustForgetProducers = this.#mayHaveForeignState(response.logStartOffset)
    this.#matchesLeader = true
    this.#leaderHighWatermark = Math.max(this.#leaderHighWatermark, response.highWatermark)
    this.#logStartOffset = Math.max(this.#logStartOffset, response.logStartOffset)
    // `matchesLeader` is set before this restart, because the leader does not respond again to a fetch that stays the same.
    if (mustForgetProducers) return this.#restartAt(response.logStartOffset)
    if (response.batches.length === 0) {
      const { highWatermark, highWatermarkAdvanced, logStartOffset } = this.#raiseHighWatermark()
      return { kind: 'idle', highWatermark, highWatermarkAdvanced, logStartOffset }
    }
    this.#beginLogOperation('appending', this.#logEndOffset)
    return { kind: 'append', batches: response.batches }
  }

  /**
   * Whether the log is empty, and must be restarted to drop foreign producer state. An empty log still has the producer state of its
   * deleted records, and a transaction that is open there would never end.
   */
  #mayHaveForeignState(leaderLogStartOffset: Offset): boolean {
    if (this.#matchesLeader || !this.#mayHaveForeignStart || leaderLogStartOffset === 0) return false
    return this.#logStartOffset === leaderLogStartOffset && this.#logEndOffset === leaderLogStartOffset
  }

  /**
   * Truncates to the lower of the leader's and the local end offset of the diverging epoch (REP-05). What becomes of the records from there
   * on depends on their leader epochs. Those below the high watermark are known to be committed:
   * - If the last of them is of `discardableBelowEpoch` or later, no decision covers it. The log stays, as a `conflict` (`#isProtected`).
   * - Otherwise they go. A standby first saves them if the last is of `savesCommittedFromEpoch` or later (`#savesCommittedFrom`).
   *
   * Two further rules cover records above the high watermark too:
   * - A tail that begins before `suspectElectionEpoch` is saved, unless all of it is from before `discardableBelowEpoch` (`mustSaveTail`).
   * - If the log ends before `recoveryEpoch`, `givenUpFrom` tells the caller which records that recovery has given up (`#noteGivenUp`).
   */
  #onDiverging<B>(response: Extract<FetchResponse<B>, { kind: 'diverging' }>): FollowerAction<B> {
    const ownEnd = this.#epochs.endOffsetFor(response.epoch, this.#logEndOffset)
    const offset = Math.min(response.endOffset, ownEnd?.endOffset ?? this.#logEndOffset)
    // A truncation must remove records or an epoch, or the next response would be identical.
    if (offset === this.#logEndOffset && response.epoch >= this.#epochs.latestEpoch) {
      const reason = `leader ${this.leaderId} says that the logs part in epoch ${response.epoch}, where they agree`
      return { kind: 'retry-later', code: 'PROTOCOL_VIOLATION', reason }
    }
    if (this.#isProtected(offset)) return { kind: 'conflict', offset }
    this.#noteGivenUp(offset, response.logStartOffset)
    this.#mayHaveForeignStart ||= this.mayLoseCommitted(offset)
    // A restart would not save these committed records. So the log is truncated to its start now, and restarts after a later response.
    if (offset < this.#logStartOffset && this.#savesCommittedFrom(this.#logStartOffset)) {
      this.#beginLogOperation('truncating', this.#logStartOffset)
      return { kind: 'truncate', offset: this.#logStartOffset, belowHighWatermark: true }
    }
    // The logs diverge below the local log start offset, so the whole log must be refetched.
    if (offset < this.#logStartOffset) return this.#restartAt(response.logStartOffset)
    this.#beginLogOperation('truncating', offset)
    return { kind: 'truncate', offset, belowHighWatermark: offset < this.#highWatermark.offset }
  }

  /**
   * Sets `givenUpFrom` for a log from before a forced recovery that loses its records from the offset on. The leader cannot compare the
   * records below its log start. So if the offset is not above that start, all records count as given up.
   */
  #noteGivenUp(offset: Offset, leaderLogStartOffset: Offset): void {
    const from = offset > leaderLogStartOffset ? Math.max(offset, this.#logStartOffset) : this.#logStartOffset
    if (from < this.#logEndOffset && this.#isOldHistory) this.#givenUpFrom = from
  }

  #savesCommittedFrom(offset: Offset): boolean {
    const committedEnd = this.#highWatermark.offset
    if (this.#savesCommittedFromEpoch === null || offset >= committedEnd) return false
    return this.#epochs.epochAt(committedEnd - 1) >= this.#savesCommittedFromEpoch
  }

  /** Whether a truncation would discard committed records that no decision has given up. */
  #isProtected(offset: Offset): boolean {
    const committedEnd = this.#highWatermark.offset
    if (offset >= committedEnd || this.#logStartOffset === this.#logEndOffset) return false
    return (
      this.#epochs.epochAt(Math.max(committedEnd - 1, this.#logStartOffset)) >= this.#discardableBelowEpoch
    )
  }

  #onError<B>(response: Extract<FetchResponse<B>, { kind: 'error' }>): FollowerAction<B> {
    const { code, logStartOffset } = response
    if (code !== 'OFFSET_OUT_OF_RANGE' || logStartOffset === null) {
      return { kind: 'retry-later', code, reason: `leader ${this.leaderId} answered ${code}` }
    }
    // The leader's log starts after our log end, or our log is empty and starts after the leader's log end (REP-43).
    const isEmpty = this.#logStartOffset === this.#logEndOffset
    if (logStartOffset > this.#logEndOffset || isEmpty) {
      this.#noteGivenUp(this.#logEndOffset, logStartOffset)
      return this.#restartAt(logStartOffset)
    }
    const reason =
      `leader ${this.leaderId} finds offset ${this.#logEndOffset} after epoch ${this.#epochs.latestEpoch} ` +
      `out of its log, which starts at ${logStartOffset}`
    return { kind: 'retry-later', code, reason }
  }

  #restartAt<B>(offset: Offset): FollowerAction<B> {
    this.#beginLogOperation('restarting', offset)
    return { kind: 'restart-at', offset, belowHighWatermark: offset < this.#highWatermark.offset }
  }

  #beginLogOperation(operation: LogOperationState, offset: Offset): void {
    this.#logOperationState = operation
    this.#targetOffset = offset
  }

  #endLogOperation(operation: LogOperationState): void {
    assert(
      this.#logOperationState === operation,
      `the end of ${operation} came while ${this.#logOperationState}`,
    )
    this.#logOperationState = 'ready'
    this.#givenUpFrom = null
  }

  #raiseHighWatermark(): FollowerUpdate {
    const limit = this.#matchesLeader ? Math.min(this.#leaderHighWatermark, this.#logEndOffset) : 0
    const highWatermarkAdvanced = this.#highWatermark.raiseTo(limit)
    return {
      highWatermark: this.#highWatermark.offset,
      highWatermarkAdvanced,
      logStartOffset: this.#logStartOffset,
    }
  }
}
