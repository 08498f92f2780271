// The idempotent producer state of one log: connects ProducerState to snapshots and replay (LogDerivedState).
import type { Clock } from '../../base/clock.ts'
import type { ProducerBudget } from '../../log/producer-budget.ts'
import { NO_PRODUCERS, ProducerState } from '../../log/producer-state.ts'
import type { Offset } from '../../model/ids.ts'
import {
  type LogDerivedState,
  LogDerivedStateManager,
  type LogDerivedStateOptions,
  type SnapshotId,
} from './log-derived-state.ts'
import { decodeProducers, encodeProducers } from './producer-snapshot.ts'

export class LogProducers implements LogDerivedState {
  readonly state: ProducerState
  readonly snapshotManager: LogDerivedStateManager
  readonly #clock: Clock

  constructor(budget: ProducerBudget, options: LogDerivedStateOptions) {
    this.state = new ProducerState(budget)
    this.snapshotManager = new LogDerivedStateManager(this, options)
    this.#clock = options.clock
  }

  onAppendQueued(batches: Uint8Array): void {
    this.state.onAppendQueued(batches, this.#clock.monotonicMs())
  }

  /** Forgets batches that may never have been committed, so that a retry of one is not treated as a duplicate. */
  forgetUncommitted(fromOffset: Offset, endOffset: Offset): void {
    if (this.state.forgetBatchesInRange(fromOffset, endOffset)) this.snapshotManager.markSnapshotStale()
  }

  checkpoint(expirationMs: number): Promise<void> {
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

  apply(batches: Uint8Array): void {
    this.state.onBatchesWritten(batches, this.#clock.monotonicMs(), this.#clock.wallMs())
  }

  truncateTo(endOffset: Offset): void {
    this.state.truncateTo(endOffset)
  }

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
  }
}
