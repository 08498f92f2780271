// The follower role of a partition. It passes each fetch response to the replication core (PartitionFollower) and applies the
// result to the log: append, truncate, or restart at a new offset.

import { AssertionError } from '../../base/assert.ts'
import type { LogFields } from '../../base/log.ts'
import { hasMissedRemovals } from '../../core/log/compaction-mixing.ts'
import {
  doubtfulBelow,
  mustEmptyOnTruncation,
  pendingLogStartOffset,
} from '../../core/replication/deletion-limits.ts'
import type {
  BatchComparison,
  FetchRequest,
  FetchResponse,
  FollowerAction,
  PartitionFollower,
} from '../../core/replication/partition-follower.ts'
import { baseOffsetOf, HEADER_BYTES, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { validateBatches } from '../../formats/record/batch-validation.ts'
import { clipLeadingEmptyBatch } from '../../formats/record/empty-batch.ts'
import type { Tail } from '../../io/storage/directory/log-copy.ts'
import type { LocalStart } from '../../io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import type { LeaderCompaction } from '../../io/storage/upkeep/log-compaction.ts'
import { toVltavaError } from '../../model/errors.ts'
import type {
  LeaderEpoch,
  NodeId,
  Offset,
  PartitionIndex,
  PartitionKey,
  TopicId,
  TopicPartition,
} from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { ParkedFetches } from './delayed-requests.ts'
import type { LocalStartLoader } from './local-start-loader.ts'
import type { RefusedTruncation } from './log-conflicts.ts'
import type { PointGuard } from './point-guard.ts'
import { ReadableFollower, type ReadableFollowerOptions } from './readable-replica.ts'
import { type WriteListener, WriteWatcher } from './write-watcher.ts'

/**
 * The backoff after a failed fetch or append. The usual cause is metadata that arrives a few milliseconds later. It doubles with
 * each consecutive failure, because a leader that is creating thousands of logs rejects fetches for seconds.
 */
const INITIAL_BACKOFF_MS = 5
const BACKOFF_MAX_MS = 400
/** The fetch backoff while the disk is full. It is long because the follower would have to discard whatever it fetches. */
const DISK_FULL_RETRY_MS = 1_000
const TRUNCATION_RETRY_MS = 1_000

export interface LeaderBatches extends LeaderCompaction {
  readonly bytes: Uint8Array
}

export interface FollowerRoleOptions extends Omit<ReadableFollowerOptions, 'clock'> {
  readonly environment: BrokerEnvironment
  /** Called only for a partition with objects. */
  readonly createStartLoader: () => LocalStartLoader
  readonly onTruncationRefused: (refusal: RefusedTruncation) => void
  readonly saveTail: (tail: Tail) => Promise<string | null>
  /** For the records that a forced recovery has given up; null if the topic's records are of no use to an operator. */
  readonly saveGivenUpTail: FollowerRoleOptions['saveTail'] | null
  readonly compareLastBatch: () => Promise<BatchComparison>
  /** Awaited before the next append. */
  readonly onTruncated: () => Promise<void> | null
  readonly key: PartitionKey
  readonly pointGuard: Pick<PointGuard, 'limitsOf' | 'beforeDiscard'>
}

export class FollowerRole implements TopicPartition, WriteListener {
  readonly kind = 'follower'
  readonly stateMachine: PartitionFollower
  readonly log: PartitionLog
  readonly replica: ReadableFollower
  readonly #environment: BrokerEnvironment
  readonly #highWatermarkWaiters: ParkedFetches
  readonly #createStartLoader: () => LocalStartLoader
  readonly #onTruncationRefused: FollowerRoleOptions['onTruncationRefused']
  readonly #saveTail: FollowerRoleOptions['saveTail']
  readonly #saveGivenUpTail: FollowerRoleOptions['saveGivenUpTail']
  readonly #compareLastBatch: FollowerRoleOptions['compareLastBatch']
  readonly #onTruncated: FollowerRoleOptions['onTruncated']
  readonly #key: PartitionKey
  readonly #pointGuard: FollowerRoleOptions['pointGuard']
  #comparedFromOffset: Offset = 0
  #doubtfulBelow: Offset = 0
  #localStartLoader: LocalStartLoader | null = null
  #hasGap: boolean
  #hasEnded = false
  /** The latest log operation, such as an append. Appends to many logs may share it. */
  #logOperation: Promise<void> | null = null
  /** The log end offset after the append in flight; null without one. */
  #pendingAppendEndOffset: Offset | null = null
  #backoffUntilMs: number | null = null
  #failureCount = 0
  /** The high watermark to report until the records below the leader's log start offset are deleted locally; otherwise null. */
  #frozenHighWatermark: Offset | null = null
  #truncatedRecordCount = 0

  constructor(options: FollowerRoleOptions) {
    this.stateMachine = options.stateMachine
    this.log = options.log
    this.#environment = options.environment
    this.#createStartLoader = options.createStartLoader
    this.#onTruncationRefused = options.onTruncationRefused
    this.#saveTail = options.saveTail
    this.#saveGivenUpTail = options.saveGivenUpTail
    this.#compareLastBatch = options.compareLastBatch
    this.#onTruncated = options.onTruncated
    this.#key = options.key
    this.#pointGuard = options.pointGuard
    this.#hasGap = options.log.hasGap
    this.#highWatermarkWaiters = options.highWatermarkWaiters
    this.replica = new ReadableFollower({ ...options, clock: options.environment.clock })
  }

  get topicId(): TopicId {
    return this.log.topicId
  }

  get partition(): PartitionIndex {
    return this.log.partition
  }

  get leaderId(): NodeId {
    return this.stateMachine.leaderId
  }

  get leaderEpoch(): LeaderEpoch {
    return this.stateMachine.leaderEpoch
  }

  /** The value is frozen while this log has records below the leader's log start, which cannot be checked for divergence. */
  get highWatermark(): Offset {
    return this.#frozenHighWatermark ?? this.stateMachine.highWatermark
  }

  /** Counts only a gap from before this role. A new one is no damage: the leader's deletion has arrived before its metadata. */
  get hasGap(): boolean {
    this.#hasGap &&= this.log.hasGap
    return this.#hasGap
  }

  /** The leader's log start when it confirmed this log. It could not compare the records below. */
  get comparedFromOffset(): Offset {
    return this.#comparedFromOffset
  }

  /** Whether the leader has deleted records that this log still has. */
  get hasDeletedRecords(): boolean {
    return this.#leaderLogStartOffset > this.log.localLogStartOffset
  }

  /** Leaves out the records that a standby keeps for its point. The leader responds at once while this is below its own start. */
  get reportedLogStartOffset(): Offset {
    const { localLogStartOffset } = this.log
    if (this.#pendingLogStartOffset !== null) return localLogStartOffset
    return Math.max(localLogStartOffset, this.#leaderLogStartOffset)
  }

  get truncatedRecords(): number {
    return this.#truncatedRecordCount
  }

  get remainingBackoffMs(): number {
    if (this.#backoffUntilMs === null) return 0
    const remainingMs = this.#backoffUntilMs - this.#environment.clock.monotonicMs()
    if (remainingMs <= 0) this.#backoffUntilMs = null
    return Math.max(0, remainingMs)
  }

  /** Ends the role. Resolves when the log operation in flight has finished, so that the next role starts after it. */
  async end(): Promise<void> {
    this.#hasEnded = true
    this.replica.end()
    await this.#logOperation
  }

  nextFetch(): FetchRequest | null {
    return this.#hasEnded || this.remainingBackoffMs > 0 ? null : this.stateMachine.nextFetch()
  }

  /**
   * Applies a fetch response to the log. A returned promise resolves when the partition can fetch again.
   * @param writes pass the same for all partitions of a response: those that share a write then return the same promise
   */
  handleResponse(
    request: FetchRequest,
    response: FetchResponse<LeaderBatches>,
    writes = new WriteWatcher(),
  ): Promise<void> | null {
    if (this.#hasEnded) return null
    const highWatermarkBefore = this.stateMachine.highWatermark
    if (response.kind === 'records' && !this.stateMachine.matchesLeader)
      this.#onCompared(response.logStartOffset)
    const localStart = this.#localStartFor(response)
    const action = this.stateMachine.onFetchResponse(
      request,
      localStart === null
        ? this.#checkRemovals(response)
        : { kind: 'tiered', borderOffset: localStart.offset },
    )
    if (action.kind === 'idle') {
      this.#failureCount = 0
      this.replica.markReplicationProgress()
    }
    if (this.#pendingLogStartOffset !== null) {
      this.#freezeHighWatermark(highWatermarkBefore)
      this.log.producers.forgetUncommitted(this.highWatermark, this.#pendingLogStartOffset)
    }
    if (action.kind === 'append' && this.#isPlainAppend(action.batches)) {
      const written = this.#appendToLog(action.batches)
      this.replica.wakeConsumersIfChanged()
      if (written === null) return null
      this.#logOperation = writes.watch(written, this)
      return this.#logOperation
    }
    const done = this.#advanceLogStartAfter(this.#applyFollowerAction(action, localStart))
    this.replica.wakeConsumersIfChanged()
    if (done === null) return null
    this.#logOperation = done.finally(this.replica.wakeConsumersIfChanged.bind(this.replica))
    return this.#logOperation
  }

  onWriteFailed(error: unknown): void {
    this.#handleAppendFailure(error)
  }

  /** Called when the log is written up to `endOffset`. Tells the state machine if that completes the append in flight. */
  written(endOffset: Offset): void {
    if (this.#pendingAppendEndOffset === null || endOffset < this.#pendingAppendEndOffset) return
    this.#pendingAppendEndOffset = null
    this.#failureCount = 0
    this.stateMachine.appended(endOffset)
    this.flushed(this.log.flushedOffset)
    this.replica.markReplicationProgress()
    this.replica.wakeConsumersIfChanged()
  }

  /** Called after an fsync. Returns the offset to report to the leader, or null if it must not be reported yet. */
  flushed(flushedOffset: Offset): Offset | null {
    return this.stateMachine.flushed(Math.min(flushedOffset, this.stateMachine.logEndOffset))
  }

  onLeaderHighWatermark(update: { readonly leaderEpoch: LeaderEpoch; readonly highWatermark: Offset }): void {
    if (this.#hasEnded) return
    this.stateMachine.onHighWatermark(update)
    this.replica.wakeConsumersIfChanged()
  }

  /** False while consumer fetches are parked on this follower: `tick` must then reject them if the leader stops responding. */
  get isIdle(): boolean {
    return this.#highWatermarkWaiters.isEmpty
  }

  tick(): void {
    if (!this.isIdle) this.replica.onConsumerRead()
    this.replica.wakeConsumersIfChanged()
  }

  /** Where to start again if the fetch offset is only in the store. Until that is loaded, the response counts as a failure. */
  #localStartFor(response: FetchResponse<LeaderBatches>): LocalStart | null {
    if (response.kind !== 'error' || response.code !== 'OFFSET_MOVED_TO_TIERED_STORAGE') return null
    if (response.logStartOffset! <= this.log.logEndOffset && !this.hasGap) return null
    this.#localStartLoader ??= this.#createStartLoader()
    return this.#localStartLoader.poll(response.logStartOffset!)
  }

  /** Withholds the leader's batches from a log that needs tombstones or markers which they may lack. */
  #checkRemovals(response: FetchResponse<LeaderBatches>): FetchResponse<LeaderBatches> {
    if (response.kind !== 'records') return response
    const removedBelow = response.batches[0]?.removedBelow ?? 0
    if (removedBelow === 0) return response
    const { localLogStartOffset, logEndOffset, compaction, transactions } = this.log
    if (localLogStartOffset >= logEndOffset && transactions.openTransactions().length === 0) return response
    const own = { logEndOffset, removedBelow: compaction.removedBelow }
    if (!hasMissedRemovals(own, { removedBelow, highWatermark: response.highWatermark })) return response
    const { topicId, partition } = this
    this.#environment.log.warn('log-missed-tombstones', { topicId, partition, logEndOffset, removedBelow })
    return { kind: 'outdated', logStartOffset: response.logStartOffset }
  }

  /** Whether the batches start at the log end, and the log needs no other change before or after their append. */
  #isPlainAppend(batches: readonly LeaderBatches[]): boolean {
    if (batches.length !== 1 || this.#frozenHighWatermark !== null) return false
    const { bytes } = batches[0]!
    const { log } = this
    return (
      !log.compaction.mustRecordLeaderCompaction(batches[0]!) &&
      bytes.length >= HEADER_BYTES &&
      baseOffsetOf(bytes, 0) === log.logEndOffset
    )
  }

  #applyFollowerAction(
    action: FollowerAction<LeaderBatches>,
    localStart: LocalStart | null,
  ): Promise<void> | null {
    switch (action.kind) {
      case 'append':
        return this.#append(action.batches)
      case 'truncate':
        return this.#truncate(action)
      case 'restart-at':
        return localStart === null
          ? this.#truncateFullyAndStartAt(action.offset)
          : this.#startAfterObjects(localStart)
      case 'compare':
        return this.#compareLastBatch().then(async (result) => {
          if (!this.#hasEnded) await this.#applyFollowerAction(this.stateMachine.compared(result), null)
        })
      case 'conflict': {
        const { leaderId, leaderEpoch, highWatermark } = this.stateMachine
        this.#onTruncationRefused({ leaderId, leaderEpoch, offset: action.offset, highWatermark })
        this.#backOff('OFFSET_OUT_OF_RANGE', `leader ${leaderId} lacks committed records`)
        return null
      }
      case 'retry-later':
        this.#backOff(action.code, action.reason)
        return null
      case 'idle':
      case 'ignore':
        return null
    }
  }

  #onCompared(leaderLogStartOffset: Offset): void {
    const log = { leaderLogStartOffset, highWatermark: this.stateMachine.highWatermark }
    this.#comparedFromOffset = leaderLogStartOffset
    this.#doubtfulBelow = doubtfulBelow(log, this.#pointGuard.limitsOf(this.#key)) || this.#doubtfulBelow
  }

  /** Capped at this log's end. */
  get #leaderLogStartOffset(): Offset {
    return Math.min(this.stateMachine.logStartOffset, this.log.logEndOffset)
  }

  get #pendingLogStartOffset(): Offset | null {
    if (!this.hasDeletedRecords) return null
    const log = {
      localLogStartOffset: this.log.localLogStartOffset,
      leaderLogStartOffset: this.#leaderLogStartOffset,
      doubtfulBelow: this.#doubtfulBelow,
    }
    return pendingLogStartOffset(log, this.#pointGuard.limitsOf(this.#key))
  }

  #advanceLogStartAfter(operation: Promise<void> | null): Promise<void> | null {
    if (this.#frozenHighWatermark === null) return operation
    return (operation ?? Promise.resolve()).then(() => this.#advanceLogStart())
  }

  /** Deletes the records below the leader's log start offset. Retries after an error, such as a full disk. */
  async #advanceLogStart(): Promise<void> {
    const { log, topicId, partition } = this
    for (let offset = this.#pendingLogStartOffset; offset !== null; offset = this.#pendingLogStartOffset) {
      try {
        if (offset > this.#pointGuard.limitsOf(this.#key).startOffset) {
          await this.#beforeDiscard(0, 'the leader has deleted records before they were copied')
          if (this.#hasEnded) return
        }
        await log.deleteRecordsBefore(offset)
      } catch (thrown) {
        if (thrown instanceof AssertionError) throw thrown
        this.replica.markReplicationFailing()
        this.#environment.log.error('log-trim-failed', { topicId, partition, offset, error: thrown })
        await new Promise<void>((resolve) => this.#environment.clock.setTimer(TRUNCATION_RETRY_MS, resolve))
      }
      if (this.#hasEnded) return
    }
    this.#frozenHighWatermark = null
    this.replica.setAwaitsLogStartAdvance(false)
  }

  #freezeHighWatermark(highWatermark: Offset): void {
    this.#frozenHighWatermark ??= highWatermark
    this.replica.setAwaitsLogStartAdvance(true)
  }

  #append(received: readonly LeaderBatches[]): Promise<void> | null {
    const batches = this.#alignToLogEnd(received)
    const baseOffset = this.#baseOffsetBelowLogStart(batches)
    if (baseOffset === null) return this.#recordLeaderCompaction(batches) ?? this.#appendNow(batches)
    // The batch starts below the log start offset. Freeze the high watermark until it is appended and the log is trimmed.
    this.#freezeHighWatermark(Math.max(this.stateMachine.highWatermark, this.log.localLogStartOffset))
    this.replica.invalidateReads()
    return this.#resetLogAndAppend(batches, baseOffset)
  }

  /** Moves the end of the empty log back to the base offset of the first batch, and appends there. */
  async #resetLogAndAppend(batches: readonly LeaderBatches[], baseOffset: Offset): Promise<void> {
    const { log, stateMachine, topicId, partition } = this
    const startOffset = log.localLogStartOffset
    const fields = { topicId, partition, offset: baseOffset, logEndOffset: startOffset }
    // Keep the log start offset: if it moved back and this replica became leader, deleted records and used offsets would return.
    const empty = (): Promise<void> => log.truncateFullyAndStartAt(baseOffset, { keepsStart: true })
    if ((await this.#discardFrom(0, empty, fields)) && !this.#hasEnded) {
      // Emptying the log has reset its `compactedBelow` offset, so store the leader's value again before appending.
      await (this.#recordLeaderCompaction(batches) ?? this.#appendNow(batches))
    } else stateMachine.appendRejected()
    // The next role inherits this log, whose end must not be below its start.
    if (log.logEndOffset < startOffset)
      await this.#retryTruncation(() => log.truncateFullyAndStartAt(startOffset), fields)
  }

  /** Clips a leading empty batch (left by the leader's compaction) that starts before this log's end offset. */
  #alignToLogEnd(batches: readonly LeaderBatches[]): readonly LeaderBatches[] {
    const [first, ...rest] = batches
    if (first === undefined) return batches
    const parts = clipLeadingEmptyBatch(first.bytes, this.log.logEndOffset, this.#environment.cpu)
    return parts.length === 1 && parts[0] === first.bytes
      ? batches
      : [...parts.map((bytes) => ({ ...first, bytes })), ...rest]
  }

  /** Before appending from a compacted log, durably record that offsets may have gaps. */
  #recordLeaderCompaction(batches: readonly LeaderBatches[]): Promise<void> | null {
    const { compaction } = this.log
    // All parts come from one response.
    if (!compaction.mustRecordLeaderCompaction(batches[0]!)) return null
    return compaction.recordLeaderCompaction(batches[0]!).then(
      async () => {
        if (this.#hasEnded) this.stateMachine.appendRejected()
        else await this.#appendNow(batches)
      },
      (error: unknown) => this.#handleAppendFailure(error),
    )
  }

  /**
   * The leader's log may start inside a batch. A follower that starts there receives the whole batch, whose base offset is below
   * its log start offset. Returns that base offset, or null in any other case.
   */
  #baseOffsetBelowLogStart(batches: readonly LeaderBatches[]): Offset | null {
    const { log } = this
    const first = batches[0]?.bytes
    if (first === undefined || first.length < HEADER_BYTES || log.localLogStartOffset !== log.logEndOffset)
      return null
    const baseOffset = baseOffsetOf(first, 0)
    return baseOffset < log.logEndOffset && nextOffsetOf(first, 0) > log.logEndOffset ? baseOffset : null
  }

  #appendNow(batches: readonly LeaderBatches[]): Promise<void> | null {
    return this.#appendToLog(batches)?.catch((error: unknown) => this.#handleAppendFailure(error)) ?? null
  }

  /** Returns the promise of the write, whose failure the caller must handle; null if the batches were rejected. */
  #appendToLog(batches: readonly LeaderBatches[]): Promise<void> | null {
    const { log } = this
    try {
      // Validate all batches before appending any: after a partial append, PartitionFollower would have a stale log end offset.
      for (const { bytes } of batches) {
        validateBatches(bytes, {
          cpu: this.#environment.cpu,
          maxBytes: BATCH_ABSOLUTE_MAX_BYTES,
          origin: 'log',
          checkRecords: false,
        })
      }
      let last: Promise<void> | null = null
      for (const { bytes } of batches) {
        const appended = log.appendAsFollower(bytes)
        this.#pendingAppendEndOffset = appended.endOffset
        last = appended.written
      }
      return last
    } catch (thrown) {
      this.#handleAppendFailure(thrown)
      return null
    }
  }

  #handleAppendFailure(thrown: unknown): void {
    if (thrown instanceof AssertionError) throw thrown
    const { code, message } = toVltavaError(thrown)
    this.#pendingAppendEndOffset = null
    this.stateMachine.appendRejected()
    this.#backOff(code, message)
  }

  async #truncate(action: { readonly offset: Offset; readonly belowHighWatermark: boolean }): Promise<void> {
    const { stateMachine, log, topicId, partition, leaderEpoch } = this
    const fields = { topicId, partition, offset: action.offset, logEndOffset: log.logEndOffset, leaderEpoch }
    this.replica.invalidateReads()
    if (stateMachine.mustSaveTail(action.offset)) {
      await this.#save(this.#saveTail, action.offset, fields)
      if (this.#hasEnded) return
    }
    if (action.belowHighWatermark) this.#environment.log.error('log-truncated-below-high-watermark', fields)
    else this.#environment.log.info('log-truncated', fields)
    const { compactedBelow } = log.compaction
    const emptiesLog =
      action.offset < log.logEndOffset &&
      mustEmptyOnTruncation(action.offset, {
        compactedBelow,
        hasTransactions: log.producers.transactionsFlag.isSet,
        mayLoseCommitted: stateMachine.mayLoseCommitted(action.offset),
      })
    // A log empties itself if it is truncated within its compacted part.
    const offset = emptiesLog ? Math.min(action.offset, compactedBelow - 1) : action.offset
    const truncate = (): Promise<void> => log.truncateTo(offset)
    if (!(await this.#discardFrom(emptiesLog ? 0 : action.offset, truncate, fields))) return
    this.#truncatedRecordCount += fields.logEndOffset - log.logEndOffset
    stateMachine.truncated(log.logEndOffset)
  }

  async #truncateFullyAndStartAt(offset: Offset): Promise<void> {
    const { stateMachine, log, topicId, partition } = this
    const fields = { topicId, partition, offset, logEndOffset: log.logEndOffset }
    this.replica.invalidateReads()
    this.#environment.log.warn('log-restarted', fields)
    if (!(await this.#discardFrom(0, () => log.truncateFullyAndStartAt(offset), fields))) return
    // Records that the leader has deleted do not count as truncated.
    this.#truncatedRecordCount += Math.max(0, fields.logEndOffset - offset)
    stateMachine.restarted()
  }

  async #startAfterObjects(start: LocalStart): Promise<void> {
    const { stateMachine, log, topicId, partition } = this
    const fields = { topicId, partition, offset: start.offset, logEndOffset: log.logEndOffset }
    this.replica.invalidateReads()
    if (!(await this.#discardFrom(0, () => log.startAfterObjects(start), fields))) return
    this.#environment.log.info('log-started-from-store', fields)
    stateMachine.restarted()
  }

  async #save(save: FollowerRoleOptions['saveTail'], offset: Offset, fields: LogFields): Promise<void> {
    await this.#retryTruncation(async () => {
      const path = await save({ log: this.log, offset, isCancelled: () => this.#hasEnded })
      if (path !== null) this.#environment.log.warn('log-tail-saved', { ...fields, path })
    }, fields)
  }

  /**
   * First saves what a forced recovery has given up, and what a standby's point needs from `offset` on.
   * @returns false if the role ended before the truncation
   */
  async #discardFrom(offset: Offset, truncate: () => Promise<void>, fields: LogFields): Promise<boolean> {
    const { givenUpFrom } = this.stateMachine
    if (givenUpFrom !== null && this.#saveGivenUpTail !== null) {
      await this.#save(this.#saveGivenUpTail, givenUpFrom, fields)
      if (this.#hasEnded) return false
    }
    const reason = offset === 0 ? 'a log is copied again' : 'the leader lacks committed records'
    let isCancelled = false
    const truncateUnlessEnded = async (): Promise<void> => {
      isCancelled = this.#hasEnded
      if (!isCancelled) await truncate()
    }
    const discard = (): Promise<void> =>
      this.#beforeDiscard(offset, reason)?.then(truncateUnlessEnded) ?? truncate()
    return (await this.#retryTruncation(discard, fields)) && !isCancelled
  }

  #beforeDiscard(offset: Offset, reason: string): Promise<void> | null {
    const source = { log: this.log, isCancelled: () => this.#hasEnded }
    return this.#pointGuard.beforeDiscard(this.#key, offset, reason, source)
  }

  /**
   * Retries a truncation until it succeeds: a full disk or a read error is transient, and giving up would stop the replica.
   * @returns false if the role ended first
   */
  async #retryTruncation(truncate: () => Promise<void>, fields: LogFields): Promise<boolean> {
    for (;;) {
      try {
        await truncate()
        await this.#onTruncated()
        return true
      } catch (thrown) {
        if (thrown instanceof AssertionError) throw thrown
        this.replica.markReplicationFailing()
        this.#environment.log.error('truncation-failed', { ...fields, error: thrown })
        await new Promise<void>((resolve) => this.#environment.clock.setTimer(TRUNCATION_RETRY_MS, resolve))
        if (this.#hasEnded) return false
      }
    }
  }

  #backOff(code: string, reason: string): void {
    this.replica.markReplicationFailing()
    const { topicId, partition } = this
    const retryMs = Math.min(BACKOFF_MAX_MS, INITIAL_BACKOFF_MS * 2 ** this.#failureCount++)
    const backoffMs = code === 'DISK_FULL' ? DISK_FULL_RETRY_MS : retryMs
    this.#backoffUntilMs = this.#environment.clock.monotonicMs() + backoffMs
    this.#environment.log.debug('replica-fetch-refused', { topicId, partition, code, reason })
  }
}
