// Keeps a follower's log a copy of its leader's, for one leader epoch. ReplicaFetcher asks this role what to fetch, and gives it each
// response. The role lets its pure core (PartitionFollower) decide what the response means. Usually it then appends the batches, and
// the next fetch reports the new log end to the leader. After a failure it backs off. Every change that removes records is left to
// FollowerLogChanges.

import { AssertionError } from '../../base/assert.ts'
import type { ArrivalMark } from '../../core/log/retention.ts'
import type {
  FetchRequest,
  FetchResponse,
  FollowerAction,
  PartitionFollower,
} from '../../core/replication/partition-follower.ts'
import { baseOffsetOf, HEADER_BYTES, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { validateBatches } from '../../formats/record/batch-validation.ts'
import { clipLeadingEmptyBatch } from '../../formats/record/empty-batch.ts'
import type { LeaderCompaction } from '../../io/storage/partition-log/log-compaction.ts'
import type { LocalStart } from '../../io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex, TopicId, TopicPartition } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { Peers } from '../cluster/peers.ts'
import { compareLastBatch } from './batch-comparison.ts'
import { FollowerLogChanges, type FollowerLogChangesOptions } from './follower-log-changes.ts'
import type { LogConflicts } from './log-conflicts.ts'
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

export interface LeaderBatches extends LeaderCompaction {
  readonly bytes: Uint8Array
}

export interface FollowerRoleOptions
  extends FollowerLogChangesOptions,
    Omit<ReadableFollowerOptions, 'clock'> {
  readonly peers: Pick<Peers, 'toBroker'>
  readonly conflicts: Pick<LogConflicts, 'onTruncationRefused'>
}

export class FollowerRole implements TopicPartition, WriteListener {
  readonly kind = 'follower'
  readonly stateMachine: PartitionFollower
  readonly log: PartitionLog
  /** Serves the consumers that read from this follower. */
  readonly replica: ReadableFollower
  readonly logChanges: FollowerLogChanges
  readonly #options: FollowerRoleOptions
  /** The latest log operation, such as an append. Appends to many logs may share it. */
  #logOperation: Promise<void> | null = null
  /** The log end offset after the append in flight; null without one. */
  #pendingAppendEndOffset: Offset | null = null
  #backoffUntilMs: number | null = null
  #failureCount = 0

  constructor(options: FollowerRoleOptions) {
    this.#options = options
    this.stateMachine = options.stateMachine
    this.log = options.log
    this.replica = new ReadableFollower({ ...options, clock: options.environment.clock })
    this.logChanges = new FollowerLogChanges(options, this.replica)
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

  get highWatermark(): Offset {
    return this.logChanges.frozenHighWatermark ?? this.stateMachine.highWatermark
  }

  get remainingBackoffMs(): number {
    if (this.#backoffUntilMs === null) return 0
    const remainingMs = this.#backoffUntilMs - this.#options.environment.clock.monotonicMs()
    if (remainingMs <= 0) this.#backoffUntilMs = null
    return Math.max(0, remainingMs)
  }

  /** Ends the role. Resolves when the log operation in flight has finished, so that the next role starts after it. */
  async end(): Promise<void> {
    this.replica.end()
    await this.#logOperation
  }

  nextFetch(): FetchRequest | null {
    return this.replica.hasEnded || this.remainingBackoffMs > 0 ? null : this.stateMachine.nextFetch()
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
    const { stateMachine, logChanges, replica } = this
    if (replica.hasEnded) return null
    const highWatermarkBefore = stateMachine.highWatermark
    if (response.kind === 'records' && !stateMachine.matchesLeader)
      logChanges.onCompared(response.logStartOffset) // By sending records, the leader confirms that this log matches its own.
    // Set if the leader has the fetch offset only in the object store, so that this log must start again where an object ends.
    const localStart = logChanges.localStartFor(response)
    const action = stateMachine.onFetchResponse(
      request,
      localStart === null
        ? logChanges.checkRemovals(response)
        : { kind: 'tiered', borderOffset: localStart.offset },
    )
    if (action.kind === 'idle') {
      this.#failureCount = 0
      replica.markReplicationProgress()
    }
    logChanges.checkLogStart(highWatermarkBefore)
    if (action.kind === 'append' && this.#isPlainAppend(action.batches)) {
      const written = this.#appendToLog(action.batches)
      replica.wakeConsumersIfChanged()
      if (written === null) return null
      this.#logOperation = writes.watch(written, this)
      return this.#logOperation
    }
    const done = logChanges.advanceLogStartAfter(this.#applyFollowerAction(action, localStart))
    replica.wakeConsumersIfChanged()
    if (done === null) return null
    this.#logOperation = done.finally(replica.wakeConsumersIfChanged.bind(replica))
    return this.#logOperation
  }

  /** Handles an append that was rejected, or whose write failed. The batches are fetched again after a backoff. */
  onWriteFailed(thrown: unknown): void {
    if (thrown instanceof AssertionError) throw thrown
    const { code, message } = toVltavaError(thrown)
    this.#pendingAppendEndOffset = null
    this.stateMachine.appendRejected()
    this.#backOff(code, message)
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

  onLeaderArrivals(marks: readonly ArrivalMark[]): void {
    if (!this.replica.hasEnded) this.log.arrivals.copyFromLeader(marks)
  }

  onLeaderHighWatermark(update: { readonly leaderEpoch: LeaderEpoch; readonly highWatermark: Offset }): void {
    if (this.replica.hasEnded) return
    this.stateMachine.onHighWatermark(update)
    this.replica.wakeConsumersIfChanged()
  }

  /** False while consumer fetches are parked on this follower: `tick` must then reject them if the leader stops responding. */
  get isIdle(): boolean {
    return this.#options.highWatermarkWaiters.isEmpty
  }

  tick(): void {
    if (!this.isIdle) this.replica.onConsumerRead()
    this.replica.wakeConsumersIfChanged()
  }

  /** Whether the batches start at the log end, and the log needs no other change before or after their append. */
  #isPlainAppend(batches: readonly LeaderBatches[]): boolean {
    if (batches.length !== 1 || this.logChanges.frozenHighWatermark !== null) return false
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
        return this.logChanges.truncate(action)
      case 'restart-at':
        return localStart === null
          ? this.logChanges.restartAt(action.offset)
          : this.logChanges.restartAfterObjects(localStart)
      case 'compare': // The log is from before a forced recovery, so its last batch must be checked against the leader's.
        return compareLastBatch(this.#options.peers, this.leaderId, this.log).then(async (result) => {
          if (!this.replica.hasEnded)
            await this.#applyFollowerAction(this.stateMachine.compared(result), null)
        })
      case 'conflict': {
        const { leaderId, leaderEpoch, highWatermark } = this.stateMachine
        const refusal = { leaderId, leaderEpoch, offset: action.offset, highWatermark }
        this.#options.conflicts.onTruncationRefused(this.#options.key, refusal)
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

  #append(received: readonly LeaderBatches[]): Promise<void> | null {
    const batches = this.#alignToLogEnd(received)
    const append = (): Promise<void> | null =>
      this.#recordLeaderCompaction(batches) ?? this.#appendNow(batches)
    const baseOffset = this.#baseOffsetBelowLogStart(batches)
    return baseOffset === null ? append() : this.logChanges.restartAtBatch(baseOffset, append)
  }

  /** Clips a leading empty batch (left by the leader's compaction) that starts before this log's end offset. */
  #alignToLogEnd(batches: readonly LeaderBatches[]): readonly LeaderBatches[] {
    const [first, ...rest] = batches
    if (first === undefined) return batches
    const parts = clipLeadingEmptyBatch(first.bytes, this.log.logEndOffset, this.#options.environment.cpu)
    return parts.length === 1 && parts[0] === first.bytes
      ? batches
      : [...parts.map((bytes) => ({ ...first, bytes })), ...rest]
  }

  /** Stores the leader's compaction state, which permits gaps in the offsets, and then appends. Does nothing if that state is not new. */
  #recordLeaderCompaction(batches: readonly LeaderBatches[]): Promise<void> | null {
    const { compaction } = this.log
    // All batches come from one response, so the first has the compaction state of all.
    if (!compaction.mustRecordLeaderCompaction(batches[0]!)) return null
    return compaction.recordLeaderCompaction(batches[0]!).then(
      async () => {
        if (this.replica.hasEnded) this.stateMachine.appendRejected()
        else await this.#appendNow(batches)
      },
      (error: unknown) => this.onWriteFailed(error),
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
    return this.#appendToLog(batches)?.catch((error: unknown) => this.onWriteFailed(error)) ?? null
  }

  /** Returns the promise of the write, whose failure the caller must handle; null if the batches were rejected. */
  #appendToLog(batches: readonly LeaderBatches[]): Promise<void> | null {
    const { log } = this
    try {
      // Validate all batches before appending any: after a partial append, PartitionFollower would have a stale log end offset.
      for (const { bytes } of batches) {
        validateBatches(bytes, {
          cpu: this.#options.environment.cpu,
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
      this.onWriteFailed(thrown)
      return null
    }
  }

  #backOff(code: string, reason: string): void {
    this.replica.markReplicationFailing()
    const { topicId, partition } = this
    const retryMs = Math.min(BACKOFF_MAX_MS, INITIAL_BACKOFF_MS * 2 ** this.#failureCount++)
    const backoffMs = code === 'DISK_FULL' ? DISK_FULL_RETRY_MS : retryMs
    this.#backoffUntilMs = this.#options.environment.clock.monotonicMs() + backoffMs
    this.#options.environment.log.debug('replica-fetch-refused', { topicId, partition, code, reason })
  }
}
