// Carries out every change by which a follower loses records. FollowerRole handles the usual fetch, and calls this class to:
//
// - truncate the log where it diverges from the leader's,
// - empty the log, so that it starts again at the leader's log start, after the objects in the store, or at an earlier batch,
// - delete the records that the leader has deleted from its start.
//
// PartitionFollower and core/replication/deletion-limits.ts decide what goes. This class first saves the records that someone may
// still need, and it retries after disk errors. Two kinds of records are saved. A *tail* that may have been committed is copied to a
// file for the operator. On a standby, PointGuard copies a log before it loses records of the *point*, which is the consistent state
// to which a recovery would take the standby's logs back. docs/internals/deletions.md lists what permits each change.

import { AssertionError } from '../../base/assert.ts'
import type { LogFields } from '../../base/log.ts'
import { hasMissedRemovals } from '../../core/log/compaction.ts'
import {
  doubtfulBelow,
  mustEmptyOnTruncation,
  pendingLogStartOffset,
} from '../../core/replication/deletion-limits.ts'
import type { FetchResponse, PartitionFollower } from '../../core/replication/partition-follower.ts'
import type { LeaderCompaction } from '../../io/storage/partition-log/log-compaction.ts'
import type { LocalStart } from '../../io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../io/storage/partition-log/partition-log.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { Offset } from '../../model/ids.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { LocalStartLoader } from './remote-replica.ts'
import type { ReadableFollower } from './replica-read.ts'
import type { RoleContext, RoleHost, TopicLimits } from './role-context.ts'

const RETRY_MS = 1_000

export class FollowerLogChanges {
  readonly #context: RoleContext
  readonly #host: RoleHost
  readonly #log: PartitionLog
  readonly #stateMachine: PartitionFollower
  /** Is notified when consumers must not read, and knows whether the follower role has ended. */
  readonly #replica: ReadableFollower
  /** Whether to save the records that a forced recovery has given up. The state of groups and transactions is of no use to an operator. */
  readonly #savesGivenUpTail: boolean
  #comparedFromOffset: Offset = 0
  /**
   * Set if the leader's log began after the records that this follower knew to be committed. The records below this offset can then no
   * longer be compared with the leader's, and may be uncommitted. So they are deleted even if a standby's point would keep them.
   */
  #doubtfulBelow: Offset = 0
  #localStartLoader: LocalStartLoader | null = null
  #hasGap: boolean
  #frozenHighWatermark: Offset | null = null
  #truncatedRecordCount = 0

  constructor(context: RoleContext, host: RoleHost, replica: ReadableFollower, { topicName }: TopicLimits) {
    this.#context = context
    this.#host = host
    this.#log = host.log
    this.#stateMachine = replica.stateMachine
    this.#replica = replica
    this.#savesGivenUpTail = topicName !== OFFSETS_TOPIC && topicName !== TRANSACTIONS_TOPIC
    this.#hasGap = host.log.hasGap
  }

  /**
   * The high watermark to report until the log start has advanced to the leader's; null if it need not advance. The leader cannot
   * check the records below its own log start for divergence, so a higher value could mark wrong records as committed.
   * `checkLogStart` or `restartAtBatch` freezes it, and `advanceLogStartAfter` releases it once it has deleted those records.
   */
  get frozenHighWatermark(): Offset | null {
    return this.#frozenHighWatermark
  }

  /**
   * Whether records are missing between the objects and the local log, so that the log is damaged. Only a gap from before this role counts.
   * A gap that opens later just means that the leader's deletion has arrived before the metadata that explains it.
   */
  get hasGap(): boolean {
    this.#hasGap &&= this.#log.hasGap
    return this.#hasGap
  }

  /** The leader's log start offset when it found that this log matches its own. It could not compare the records below that offset. */
  get comparedFromOffset(): Offset {
    return this.#comparedFromOffset
  }

  /** Whether the leader has deleted records that this log still has. */
  get hasDeletedRecords(): boolean {
    return this.#leaderLogStartOffset > this.#log.localLogStartOffset
  }

  /** Whether a standby's point has released deleted records since the last response. Only the next response removes them. */
  get hasReleasedRecords(): boolean {
    return this.#frozenHighWatermark === null && this.#pendingLogStartOffset !== null
  }

  /**
   * The log start offset to send in a fetch. It leaves out the records that a standby keeps only for its point, because the leader
   * responds to a fetch at once as long as this offset is below its own start.
   */
  get reportedLogStartOffset(): Offset {
    const { localLogStartOffset } = this.#log
    if (this.#pendingLogStartOffset !== null) return localLogStartOffset
    return Math.max(localLogStartOffset, this.#leaderLogStartOffset)
  }

  get truncatedRecords(): number {
    return this.#truncatedRecordCount
  }

  /** Call when the leader accepts the fetch position of a log that was not known to match its own, before the state machine sees that. */
  onCompared(leaderLogStartOffset: Offset): void {
    const log = { leaderLogStartOffset, highWatermark: this.#stateMachine.highWatermark }
    this.#comparedFromOffset = leaderLogStartOffset
    this.#doubtfulBelow =
      doubtfulBelow(log, this.#context.pointGuard.limitsOf(this.#host.key)) || this.#doubtfulBelow
  }

  /**
   * Returns the state with which the log starts again if the leader has the fetch offset only in the object store. Until that state is
   * loaded, it returns null, and the response counts as a failed fetch. It also returns null for any other response.
   */
  localStartFor(response: FetchResponse<unknown>): LocalStart | null {
    if (response.kind !== 'error' || response.code !== 'OFFSET_MOVED_TO_TIERED_STORAGE') return null
    if (response.logStartOffset! <= this.#log.logEndOffset && !this.hasGap) return null
    // There is no loader while this broker's metadata shows no objects for the partition. The leader's metadata may be newer.
    this.#localStartLoader ??= this.#host.remote?.createStartLoader() ?? null
    return this.#localStartLoader?.poll(response.logStartOffset!) ?? null
  }

  /** Turns the response into an order to copy the log again, if the leader has removed tombstones or markers that this log needs. */
  checkRemovals<B extends LeaderCompaction>(response: FetchResponse<B>): FetchResponse<B> {
    if (response.kind !== 'records') return response
    const removedBelow = response.batches[0]?.removedBelow ?? 0
    if (removedBelow === 0) return response
    const { topicId, partition, localLogStartOffset, logEndOffset, compaction, transactions } = this.#log
    if (localLogStartOffset >= logEndOffset && transactions.openTransactions().length === 0) return response
    const own = { logEndOffset, removedBelow: compaction.removedBelow }
    if (!hasMissedRemovals(own, { removedBelow, highWatermark: response.highWatermark })) return response
    const fields = { topicId, partition, logEndOffset, removedBelow }
    this.#context.environment.log.warn('log-missed-tombstones', fields)
    return { kind: 'outdated', logStartOffset: response.logStartOffset }
  }

  /**
   * Call after the state machine has seen a response. If this log must advance its start to the leader's, this freezes the high watermark.
   * The batches from the frozen value up to the new start may never have been committed. So the producer state forgets them, or a retry of
   * one would pass for a duplicate.
   */
  checkLogStart(highWatermarkBefore: Offset): void {
    const offset = this.#pendingLogStartOffset
    if (offset === null) return
    this.#log.producers.forgetUncommitted(this.#freezeHighWatermark(highWatermarkBefore), offset)
  }

  /** If the high watermark is frozen, advances the log start once `operation` has finished. Returns a promise for both, or null. */
  advanceLogStartAfter(operation: Promise<void> | null): Promise<void> | null {
    if (this.#frozenHighWatermark === null) return operation
    return (operation ?? Promise.resolve()).then(this.#advanceLogStart.bind(this))
  }

  /** Deletes the records below the leader's log start offset, and then releases the frozen high watermark. */
  async #advanceLogStart(): Promise<void> {
    const { topicId, partition } = this.#log
    for (let offset = this.#pendingLogStartOffset; offset !== null; offset = this.#pendingLogStartOffset) {
      try {
        if (offset > this.#context.pointGuard.limitsOf(this.#host.key).startOffset) {
          await this.#protectPoint(0, 'the leader has deleted records before they were copied')
          if (this.#replica.hasEnded) return
        }
        await this.#log.deleteRecordsBefore(offset)
      } catch (thrown) {
        await this.#pauseAfterFailure('log-trim-failed', { topicId, partition, offset }, thrown)
      }
      if (this.#replica.hasEnded) return
    }
    this.#frozenHighWatermark = null
    this.#replica.setAwaitsLogStartAdvance(false)
  }

  /**
   * Removes the records from `offset` on, which diverge from the leader's. A compacted log may have to be emptied instead (`emptiesLog`),
   * because compaction may have dropped earlier records on account of a record or a transaction marker that goes now.
   */
  async truncate(action: { readonly offset: Offset; readonly belowHighWatermark: boolean }): Promise<void> {
    const { environment } = this.#context
    const log = this.#log
    const fields = { ...this.#logFields(action.offset), leaderEpoch: this.#stateMachine.leaderEpoch }
    this.#replica.invalidateReads()
    if (this.#stateMachine.mustSaveTail(action.offset)) {
      await this.#save('saveTail', action.offset, fields)
      if (this.#replica.hasEnded) return
    }
    if (action.belowHighWatermark) environment.log.error('log-truncated-below-high-watermark', fields)
    else environment.log.info('log-truncated', fields)
    const { compactedBelow } = log.compaction
    const emptiesLog =
      action.offset < log.logEndOffset &&
      mustEmptyOnTruncation(action.offset, {
        compactedBelow,
        hasTransactions: log.producers.transactionsFlag.isSet,
        mayLoseCommitted: this.#stateMachine.mayLoseCommitted(action.offset),
      })
    // A log empties itself if it is truncated within its compacted part.
    const offset = emptiesLog ? Math.min(action.offset, compactedBelow - 1) : action.offset
    if (!(await this.#discardFrom(emptiesLog ? 0 : action.offset, () => log.truncateTo(offset), fields)))
      return
    this.#truncatedRecordCount += fields.logEndOffset - log.logEndOffset
    this.#stateMachine.truncated(log.logEndOffset)
  }

  /** Empties the log, which then starts at `offset`. */
  async restartAt(offset: Offset): Promise<void> {
    const log = this.#log
    const fields = this.#logFields(offset)
    this.#replica.invalidateReads()
    this.#context.environment.log.warn('log-restarted', fields)
    if (!(await this.#discardFrom(0, () => log.truncateFullyAndStartAt(offset), fields))) return
    // Records that the leader has deleted do not count as truncated.
    this.#truncatedRecordCount += Math.max(0, fields.logEndOffset - offset)
    this.#stateMachine.restarted()
  }

  /** Empties the log, which then starts at the end of an object. The earlier records stay readable in the object store. */
  async restartAfterObjects(start: LocalStart): Promise<void> {
    const log = this.#log
    const fields = this.#logFields(start.offset)
    this.#replica.invalidateReads()
    if (!(await this.#discardFrom(0, () => log.startAfterObjects(start), fields))) return
    this.#context.environment.log.info('log-started-from-store', fields)
    this.#stateMachine.restarted()
  }

  /**
   * Moves the end of an empty log back to the base offset of a batch that begins below the log start, and calls `append` to write the
   * batch there. The high watermark stays frozen until `advanceLogStartAfter` has trimmed the log.
   */
  async restartAtBatch(baseOffset: Offset, append: () => Promise<void> | null): Promise<void> {
    const log = this.#log
    const startOffset = log.localLogStartOffset
    const fields = this.#logFields(baseOffset)
    this.#freezeHighWatermark(Math.max(this.#stateMachine.highWatermark, startOffset))
    this.#replica.invalidateReads()
    // Keep the log start offset: if it moved back and this replica became leader, deleted records and used offsets would return.
    const empty = (): Promise<void> => log.truncateFullyAndStartAt(baseOffset, { keepsStart: true })
    if ((await this.#discardFrom(0, empty, fields)) && !this.#replica.hasEnded) await append()
    else this.#stateMachine.appendRejected()
    // The next role inherits this log, whose end must not be below its start.
    if (log.logEndOffset < startOffset)
      await this.#retry(() => log.truncateFullyAndStartAt(startOffset), fields)
  }

  /** The leader's log start offset, capped at this log's end. */
  get #leaderLogStartOffset(): Offset {
    return Math.min(this.#stateMachine.logStartOffset, this.#log.logEndOffset)
  }

  /**
   * The offset to which this log has yet to advance its start; null if there is none. That is the leader's log start offset. A standby (a
   * node that copies all partitions) stops at the start of its point, or at `#doubtfulBelow` if that is higher. On other brokers, the
   * offsets from `pointGuard.limitsOf` limit nothing.
   */
  get #pendingLogStartOffset(): Offset | null {
    if (!this.hasDeletedRecords) return null
    const log = {
      localLogStartOffset: this.#log.localLogStartOffset,
      leaderLogStartOffset: this.#leaderLogStartOffset,
      doubtfulBelow: this.#doubtfulBelow,
    }
    return pendingLogStartOffset(log, this.#context.pointGuard.limitsOf(this.#host.key))
  }

  /** Returns the frozen value, which is an earlier one if the high watermark was frozen already. */
  #freezeHighWatermark(highWatermark: Offset): Offset {
    this.#frozenHighWatermark ??= highWatermark
    this.#replica.setAwaitsLogStartAdvance(true)
    return this.#frozenHighWatermark
  }

  #logFields(offset: Offset): LogFields & { readonly logEndOffset: Offset } {
    const { topicId, partition, logEndOffset } = this.#log
    return { topicId, partition, offset, logEndOffset }
  }

  /**
   * Runs `truncate`, which removes the records from `offset` on; 0 stands for the whole log. Before that, it saves the records that a
   * forced recovery has given up, and those that a standby's point needs.
   * @returns false if the role ended before the truncation
   */
  async #discardFrom(offset: Offset, truncate: () => Promise<void>, fields: LogFields): Promise<boolean> {
    const { givenUpFrom } = this.#stateMachine
    if (givenUpFrom !== null && this.#savesGivenUpTail) {
      await this.#save('saveGivenUpTail', givenUpFrom, fields)
      if (this.#replica.hasEnded) return false
    }
    const reason = offset === 0 ? 'a log is copied again' : 'the leader lacks committed records'
    let isCancelled = false
    const truncateUnlessEnded = async (): Promise<void> => {
      isCancelled = this.#replica.hasEnded
      if (!isCancelled) await truncate()
    }
    const discard = (): Promise<void> =>
      this.#protectPoint(offset, reason)?.then(truncateUnlessEnded) ?? truncate()
    return (await this.#retry(discard, fields)) && !isCancelled
  }

  async #save(method: 'saveTail' | 'saveGivenUpTail', offset: Offset, fields: LogFields): Promise<void> {
    const { directory, environment } = this.#context
    const log = this.#log
    await this.#retry(async () => {
      const path = await directory[method]({ log, offset, isCancelled: () => this.#replica.hasEnded })
      if (path !== null) environment.log.warn('log-tail-saved', { ...fields, path })
    }, fields)
  }

  #protectPoint(offset: Offset, reason: string): Promise<void> | null {
    const source = { log: this.#log, isCancelled: () => this.#replica.hasEnded }
    return this.#context.pointGuard.beforeDiscard(this.#host.key, offset, reason, source)
  }

  /**
   * Retries a step until it succeeds, because a full disk or a read error is transient, and giving up would stop the replica. Then it
   * lowers the checkpointed high watermark to the log end, so that the checkpoint cannot cover the records that are appended next.
   * @returns false if the role ended first
   */
  async #retry(step: () => Promise<void>, fields: LogFields): Promise<boolean> {
    const log = this.#log
    for (;;) {
      try {
        await step()
        await this.#context.directory.lowerHighWatermark(this.#host.key, log.logEndOffset)
        return true
      } catch (thrown) {
        await this.#pauseAfterFailure('truncation-failed', fields, thrown)
        if (this.#replica.hasEnded) return false
      }
    }
  }

  #pauseAfterFailure(event: string, fields: LogFields, error: unknown): Promise<void> {
    if (error instanceof AssertionError) throw error
    const { clock, log } = this.#context.environment
    this.#replica.markReplicationFailing()
    log.error(event, { ...fields, error })
    return new Promise((resolve) => clock.setTimer(RETRY_MS, resolve))
  }
}
