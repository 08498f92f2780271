// The idempotent producers and the transactions of one log. ProducerState holds them in memory, and every replica derives them from its
// batches. The log reports every change here, so that one rule holds: the state equals its snapshot file plus a replay of the batches after
// it.
//
// A snapshot is taken at each roll, before batches are deleted, and periodically. Appends never wait for one, so a crash can leave a
// snapshot that is ahead of the log or predates a truncation; startup uses it only as far as the leader epochs confirm it.
//
// A producer with an open transaction must have an entry in the state. `addEntriesOfOpenTransactions` restores that rule after entries were
// forgotten, or a transaction has become open again. `state.transactions` is null in a log without transactions.

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import type { ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import { NO_PRODUCERS, type ProducerBudget, ProducerState } from '../../../core/log/producer-state.ts'
import type { TransactionScan } from '../../../core/log/transaction-state.ts'
import { isTransactional } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import type { AtomicFile } from '../files/atomic-file.ts'
import type { LocalLog } from '../segment/local-log.ts'
import {
  decodeProducers,
  decodeSnapshotId,
  encodeProducers,
  PRODUCER_STATE_FILE,
  type SnapshotId,
} from './producer-snapshot.ts'
import { TRANSACTIONS_FLAG_FILE, TransactionsFlag } from './write-ahead-state.ts'

/** Bytes of batches between two snapshots of a busy log. Replaying that much takes about 40 ms. */
export const SNAPSHOT_INTERVAL_BYTES = 32 * 1024 * 1024
/** The time between two snapshots of a low-traffic log. */
const SNAPSHOT_INTERVAL_MS = 300_000
/** Periodic snapshots need this many new bytes: replaying fewer costs less than a snapshot's two fsyncs. */
const SNAPSHOT_MIN_APPENDED_BYTES = 256 * 1024

/** The work for transactions that needs to read the log (LogTransactions). */
export interface TransactionUpkeep {
  /** So many aborted transactions are in memory that some should be written to a file of their index. */
  onIndexFileDue(): void
  onCleared(): void
  maintainInBackground(): void
}

interface LogProducersOptions {
  readonly segments: LocalLog
  readonly epochs: ReadonlyEpochHistory
  readonly clock: Clock
  readonly budget: ProducerBudget
  /** The snapshot file; null for a log that needs neither snapshots nor replay (the metadata log). */
  readonly file: AtomicFile | null
  /** The files that the log had at startup. */
  readonly names: readonly string[]
}

export class LogProducers {
  readonly state: ProducerState
  /** The file that tells a startup that this log may have transactional batches. */
  readonly transactionsFlag: TransactionsFlag
  /** Set by the log, which is created after this object. */
  transactionUpkeep: TransactionUpkeep | null = null
  readonly #options: LogProducersOptions
  readonly #clock: Clock
  /** The offset below which all batches have been applied to the state. Equals the log end offset once the log is open. */
  #appliedEndOffset: Offset = 0
  /** The end offset of the snapshot in the file; 0 if there is none. */
  #snapshotEndOffset: Offset = 0
  #snapshotSavedAtMs: number
  #bytesSinceSnapshot = 0
  /** True if loading the snapshot file and replaying the log would not reproduce the in-memory state. */
  #isSnapshotStale = false
  /** The offset up to which the snapshot file is known to be correct, even if later saves failed; 0 if unknown. */
  #lastGoodSnapshotOffset: Offset = 0
  #hasSnapshotFile: boolean
  #snapshotSavesInFlight = 0
  #isClosed = false
  /** A promise chain that serializes writes and removals of the snapshot file. Never rejects. */
  #pendingSnapshotWrites: Promise<unknown> = Promise.resolve()

  constructor(options: LogProducersOptions) {
    const { segments, clock, budget, names } = options
    this.state = new ProducerState(budget)
    this.transactionsFlag = new TransactionsFlag(segments.context, names.includes(TRANSACTIONS_FLAG_FILE))
    this.#options = options
    this.#clock = clock
    this.#hasSnapshotFile = names.includes(PRODUCER_STATE_FILE)
    this.#snapshotSavedAtMs = clock.monotonicMs()
  }

  /**
   * Restores the snapshot, and undoes any batches in it that the log has lost. Returns where the replay starts:
   * - the end of the snapshot, as far as the log confirms it;
   * - `startOffset` if the snapshot is unusable;
   * - the log end for the metadata log, which needs no replay;
   * - null if there is no snapshot file, so that the caller chooses.
   */
  async load(startOffset: Offset): Promise<Offset | null> {
    const { file, segments } = this.#options
    this.#appliedEndOffset = startOffset
    if (file === null) return segments.active.endOffset
    if (!this.#hasSnapshotFile) return null
    const content = await file.read()
    const data = content.status === 'ok' ? content.data : null
    const id = decodeSnapshotId(data)
    const confirmedOffset = id === null ? null : this.#snapshotValidUpTo(id, startOffset)
    if (id === null || confirmedOffset === null || !this.#restore(data)) {
      const isDiverged = id !== null && confirmedOffset === null
      const reason = isDiverged ? 'the log no longer has its last record' : 'it cannot be read'
      segments.context.log.info('producer-state-rebuilt', { path: file.path, reason })
      this.#isSnapshotStale = true
      return startOffset
    }
    this.#undoFrom(confirmedOffset)
    this.#snapshotEndOffset = id.endOffset
    this.#isSnapshotStale = confirmedOffset < id.endOffset
    this.#appliedEndOffset = confirmedOffset
    return confirmedOffset
  }

  /** Records the sequence numbers of an append that is accepted, but not written yet. `apply` follows once it is written. */
  onAppendQueued(batches: Uint8Array): void {
    const wallMs = isTransactional(batches, 0) ? this.#clock.wallMs() : 0
    this.state.onAppendQueued(batches, this.#clock.monotonicMs(), wallMs)
  }

  /** Applies whole batches, in offset order. */
  apply(batches: Uint8Array, endOffset: Offset): void {
    this.state.onBatchesWritten(batches, this.#clock.monotonicMs(), this.#clock.wallMs())
    if (this.state.transactions?.aborted.isFileDue) this.transactionUpkeep?.onIndexFileDue()
    this.#appliedEndOffset = endOffset
    this.#bytesSinceSnapshot += batches.length
    if (this.#bytesSinceSnapshot >= SNAPSHOT_INTERVAL_BYTES) this.#saveSnapshot()
  }

  /** Applies repaired batches, perhaps for the second time. The replay at startup skipped them if they were corrupt then. */
  async applyRepairedBatches(batches: readonly Uint8Array[]): Promise<void> {
    for (const batch of batches)
      this.state.onBatchRepaired(batch, this.#clock.monotonicMs(), this.#clock.wallMs())
    if (batches.some((batch) => this.state.hasRecentBatch(batch))) await this.saveNow()
  }

  /** Forgets batches that may never have been committed, so that a retry of one is not treated as a duplicate. */
  forgetUncommitted(fromOffset: Offset, endOffset: Offset): void {
    if (this.state.forgetBatchesInRange(fromOffset, endOffset)) this.markSnapshotStale()
    // A transaction that is open in these batches may never get its marker. The mark lets the state drop it once its records are deleted.
    if (fromOffset < endOffset && this.state.transactions?.markUnconfirmedBelow(endOffset))
      this.markSnapshotStale()
    this.state.addEntriesOfOpenTransactions(this.#clock.monotonicMs())
  }

  /** Takes the open transactions from a scan of the log. That scan runs when the state cannot know them, as after a corrupt batch. */
  finishTransactionRebuild(scan: TransactionScan): void {
    this.state.useTransactions().finishRebuild(scan)
    this.state.addEntriesOfOpenTransactions(this.#clock.monotonicMs())
    this.markSnapshotStale()
  }

  /** Saves a change that replaying the log would not reproduce. Returns true only if it is durable. */
  async saveNow(): Promise<boolean> {
    this.markSnapshotStale()
    this.#saveSnapshot()
    await this.#pendingSnapshotWrites
    return !this.#isSnapshotStale && this.#snapshotSavesInFlight === 0
  }

  /** Saves a snapshot at a segment roll, unless a save is in flight: tiny segments must not queue up copies of the state. */
  onRoll(): void {
    if (this.#snapshotSavesInFlight > 0 || !this.#snapshotMissesBatchesBelow(this.#appliedEndOffset)) return
    this.#saveSnapshot()
  }

  async waitForSnapshotSaves(): Promise<void> {
    await this.#pendingSnapshotWrites
  }

  /** Undoes the batches at or beyond `endOffset`. Call `saveIfDue` once the segments are truncated too. */
  truncateTo(endOffset: Offset): void {
    this.#undoFrom(endOffset)
    this.#appliedEndOffset = endOffset
    if (this.#snapshotEndOffset > endOffset) this.markSnapshotStale()
  }

  /**
   * Clears the state and removes its snapshot. Await this before the log is emptied: without the old leader epochs, startup could
   * not reject the old snapshot.
   */
  async truncateFully(endOffset: Offset): Promise<void> {
    this.state.restore(NO_PRODUCERS)
    this.transactionUpkeep?.onCleared()
    this.#appliedEndOffset = endOffset
    await this.#removeSnapshotFile()
  }

  /** Gives an emptied log the state of the batches below `endOffset`; null for none. Returns true only if that is durable. */
  async install(snapshot: unknown, endOffset: Offset): Promise<boolean> {
    this.#appliedEndOffset = endOffset
    if (snapshot === null) return true
    const isRestored = this.#restore(snapshot)
    assert(isRestored, 'a snapshot is validated before it is installed')
    return await this.saveNow()
  }

  /**
   * Saves a snapshot that covers the batches below `startOffset`, which cannot be replayed once deleted. Await this before the
   * log start offset advances. If the save fails, as on a full disk, it removes the old snapshot instead.
   */
  async beforeLogStartAdvance(startOffset: Offset): Promise<void> {
    if ((await this.saveSnapshotUpTo(startOffset)) < startOffset) await this.#removeSnapshotFile()
  }

  /**
   * Saves a snapshot if needed. Returns the offset below which a restart needs no batches. It is less than `offset` if the snapshot could
   * not be saved.
   */
  async saveSnapshotUpTo(offset: Offset): Promise<Offset> {
    if (this.#snapshotMissesBatchesBelow(offset) || this.#isSnapshotStale) this.#saveSnapshot()
    await this.#pendingSnapshotWrites
    return this.#isSnapshotStale ? Math.min(offset, this.#lastGoodSnapshotOffset) : offset
  }

  /** Call after a state change that replaying the log would not reproduce. */
  markSnapshotStale(): void {
    this.#lastGoodSnapshotOffset = 0
    this.#isSnapshotStale = true
  }

  /** The periodic upkeep: drops the producers that have been idle for `expirationMs`, and saves a snapshot if one is due. */
  checkpoint(expirationMs: number): Promise<void> {
    this.transactionUpkeep?.maintainInBackground()
    this.state.expire(this.#clock.monotonicMs() - expirationMs)
    return this.saveIfDue()
  }

  async saveIfDue(): Promise<void> {
    const ageMs = this.#clock.monotonicMs() - this.#snapshotSavedAtMs
    if (this.#isSnapshotStale || (this.#isSnapshotWorthSaving && ageMs >= SNAPSHOT_INTERVAL_MS))
      this.#saveSnapshot()
    await this.#pendingSnapshotWrites
  }

  async close({ save }: { readonly save: boolean }): Promise<void> {
    if (save && (this.#isSnapshotStale || this.#isSnapshotWorthSaving)) this.#saveSnapshot()
    this.#isClosed = true
    this.state.release()
    await this.#pendingSnapshotWrites
  }

  /** Undoes the batches at or beyond `endOffset`. No replay follows: older batches may have been deleted by retention. */
  #undoFrom(endOffset: Offset): void {
    this.state.truncateTo(endOffset)
    this.state.addEntriesOfOpenTransactions(this.#clock.monotonicMs())
  }

  /** Replaces the state by an encoded snapshot. Returns false, with nothing changed, if the data is malformed. */
  #restore(data: unknown): boolean {
    const snapshot = decodeProducers(data, this.#clock.monotonicMs(), this.#clock.wallMs())
    if (snapshot !== null) this.state.restore(snapshot)
    return snapshot !== null
  }

  /** Whether the snapshot ends below `offset`. False for an empty state without a snapshot file, which needs no snapshot. */
  #snapshotMissesBatchesBelow(offset: Offset): boolean {
    return this.#snapshotEndOffset < offset && (this.#hasSnapshotFile || !this.state.isEmpty)
  }

  /** True if enough bytes were appended, or a segment was rolled, since the last snapshot. */
  get #isSnapshotWorthSaving(): boolean {
    // A log with transactions prefers a snapshot to a replay. A replay resets the age of open transactions, and holds back the last stable
    // offset if it meets a corrupt batch.
    const minBytes = this.state.transactions === null ? SNAPSHOT_MIN_APPENDED_BYTES : 1
    if (this.#bytesSinceSnapshot >= minBytes) return true
    const { first, active } = this.#options.segments
    return (
      first !== active &&
      this.#snapshotEndOffset <= active.baseOffset &&
      this.#snapshotEndOffset < this.#appliedEndOffset
    )
  }

  /**
   * The offset up to which the log matches the snapshot, or null. Two logs that have a record of the same leader epoch at the same
   * offset are identical up to that offset.
   */
  #snapshotValidUpTo({ endOffset, leaderEpoch }: SnapshotId, startOffset: Offset): Offset | null {
    const { epochs, segments } = this.#options
    if (endOffset <= startOffset) return endOffset === startOffset ? startOffset : null
    const epochEnd = epochs.endOffsetFor(leaderEpoch, segments.active.endOffset)
    if (epochEnd === null) return null
    const confirmedOffset = Math.min(endOffset, epochEnd.endOffset)
    return epochs.epochAt(confirmedOffset - 1) === leaderEpoch ? confirmedOffset : null
  }

  /** Saves a snapshot in the background. A failure only marks the file stale; the next checkpoint retries. */
  #saveSnapshot(): void {
    const { file, epochs, clock, segments } = this.#options
    this.#bytesSinceSnapshot = 0
    if (file === null || this.#isClosed) return
    if (!this.#isSnapshotStale && this.#snapshotSavesInFlight === 0)
      this.#lastGoodSnapshotOffset = this.#snapshotEndOffset
    const endOffset = this.#appliedEndOffset
    // Copy now, but encode just before the write: all logs may save at once, and JSON takes several times the memory.
    const copy = { endOffset, leaderEpoch: epochs.epochAt(endOffset - 1), ...this.state.snapshot() }
    const nowMs = clock.monotonicMs()
    this.#snapshotSavedAtMs = nowMs
    this.#snapshotEndOffset = endOffset
    this.#isSnapshotStale = false
    this.#hasSnapshotFile = true
    this.#snapshotSavesInFlight++
    this.#pendingSnapshotWrites = this.#pendingSnapshotWrites
      .then(() => {
        try {
          return file.write(encodeProducers(copy, nowMs)).finally(() => this.#snapshotSavesInFlight--)
        } catch (error) {
          // The encoding threw before the write started, so decrement here instead of in the write's `finally`.
          this.#snapshotSavesInFlight--
          throw error
        }
      })
      .catch((error: unknown) => {
        this.#isSnapshotStale = true
        segments.context.log.warn('producer-state-not-saved', { path: file.path, error })
      })
  }

  async #removeSnapshotFile(): Promise<void> {
    const { file } = this.#options
    if (file === null || !this.#hasSnapshotFile) return
    this.#snapshotEndOffset = 0
    this.#lastGoodSnapshotOffset = 0
    const removed = this.#pendingSnapshotWrites.then(() => file.remove())
    this.#pendingSnapshotWrites = removed.catch(() => {})
    await removed
  }
}
