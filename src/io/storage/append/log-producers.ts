// The idempotent producers and the transactions of one log. ProducerState holds them in memory, and derives them from the log's batches.
// After a restart, `snapshotManager` restores that state from a snapshot file, and replays the later batches. This class connects the two:
// it passes each append, truncation and repair to the state, and encodes and decodes the snapshots.
import type { Clock } from '../../../base/clock.ts'
import { NO_PRODUCERS, type ProducerBudget, ProducerState } from '../../../core/log/producer-state.ts'
import type { TransactionScan } from '../../../core/log/transaction-state.ts'
import { isTransactional } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  type LogDerivedState,
  LogDerivedStateManager,
  type LogDerivedStateOptions,
  type SnapshotId,
} from './log-derived-state.ts'
import { decodeProducers, encodeProducers } from './producer-snapshot.ts'
import type { TransactionsFlag } from './transactions-flag.ts'

/** The work for transactions that needs to read the log (upkeep/log-transactions.ts). */
export interface TransactionUpkeep {
  onIndexFileDue(): void
  onCleared(): void
  maintainInBackground(): void
}

export class LogProducers implements LogDerivedState {
  readonly state: ProducerState
  readonly snapshotManager: LogDerivedStateManager
  /** The file that tells a startup that this log may have transactional batches. */
  readonly transactionsFlag: TransactionsFlag
  /** Set by the log, which is created after this object. */
  transactionUpkeep: TransactionUpkeep | null = null
  readonly #clock: Clock

  constructor(budget: ProducerBudget, options: LogDerivedStateOptions, transactionsFlag: TransactionsFlag) {
    this.transactionsFlag = transactionsFlag
    this.state = new ProducerState(budget)
    this.snapshotManager = new LogDerivedStateManager(this, options)
    this.#clock = options.clock
  }

  onAppendQueued(batches: Uint8Array): void {
    const wallMs = isTransactional(batches, 0) ? this.#clock.wallMs() : 0
    this.state.onAppendQueued(batches, this.#clock.monotonicMs(), wallMs)
  }

  /** Forgets batches that may never have been committed, so that a retry of one is not treated as a duplicate. */
  forgetUncommitted(fromOffset: Offset, endOffset: Offset): void {
    if (this.state.forgetBatchesInRange(fromOffset, endOffset)) this.snapshotManager.markSnapshotStale()
    if (fromOffset < endOffset && this.state.transactions?.markUnconfirmedBelow(endOffset))
      this.snapshotManager.markSnapshotStale()
    this.state.addEntriesOfOpenTransactions(this.#clock.monotonicMs())
  }

  finishTransactionRebuild(scan: TransactionScan): void {
    this.state.useTransactions().finishRebuild(scan)
    this.state.addEntriesOfOpenTransactions(this.#clock.monotonicMs())
    this.snapshotManager.markSnapshotStale()
  }

  /** The periodic upkeep: drops the producers that have been idle for `expirationMs`, and lets the manager save a snapshot. */
  checkpoint(expirationMs: number): Promise<void> {
    this.transactionUpkeep?.maintainInBackground()
    this.state.expire(this.#clock.monotonicMs() - expirationMs)
    return this.snapshotManager.checkpoint()
  }

  close(options: { readonly save: boolean }): Promise<void> {
    const closed = this.snapshotManager.close(options)
    this.state.release()
    return closed
  }

  get isEmpty(): boolean {
    return this.state.isEmpty
  }

  /**
   * A log with transactions prefers a snapshot to a replay. A replay resets the age of open transactions, and holds back the last stable
   * offset if it meets a corrupt batch.
   */
  get avoidsReplay(): boolean {
    return this.state.transactions !== null
  }

  apply(batches: Uint8Array): void {
    this.state.onBatchesWritten(batches, this.#clock.monotonicMs(), this.#clock.wallMs())
    if (this.state.transactions?.aborted.isFileDue) this.transactionUpkeep?.onIndexFileDue()
  }

  applyRepaired(batch: Uint8Array): void {
    this.state.onBatchRepaired(batch, this.#clock.monotonicMs(), this.#clock.wallMs())
  }

  truncateTo(endOffset: Offset): void {
    this.state.truncateTo(endOffset)
    this.state.addEntriesOfOpenTransactions(this.#clock.monotonicMs())
  }

  /** Whether a replay needs the batch's header to rebuild this state, so that compaction must keep it. */
  dependsOn(batch: Uint8Array): boolean {
    return this.state.hasRecentBatch(batch)
  }

  snapshot(id: SnapshotId): () => unknown {
    const copy = { ...id, ...this.state.snapshot() }
    const nowMs = this.#clock.monotonicMs()
    return () => encodeProducers(copy, nowMs)
  }

  restore(data: unknown): boolean {
    const snapshot = decodeProducers(data, this.#clock.monotonicMs(), this.#clock.wallMs())
    if (snapshot !== null) this.state.restore(snapshot)
    return snapshot !== null
  }

  clear(): void {
    this.state.restore(NO_PRODUCERS)
    this.transactionUpkeep?.onCleared()
  }
}
