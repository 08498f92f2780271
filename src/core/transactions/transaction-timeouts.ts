// Times the ongoing transactions of one partition of __transaction_state. It uses the monotonic clock, so that a jump of the wall clock
// neither ends nor prolongs a transaction (TX-28). The elapsed time is stored periodically, and the next coordinator continues from it.
import type { TransactionMetadata } from './transaction-metadata.ts'

/**
 * The elapsed time is stored at intervals of this fraction of the timeout, within the two bounds below. So a failover prolongs a
 * transaction by its own duration, plus at most one interval.
 */
const CHECKPOINT_FRACTION = 1 / 4
const CHECKPOINT_INTERVAL_MIN_MS = 1_000
const CHECKPOINT_INTERVAL_MAX_MS = 30_000

export class TransactionTimeouts {
  readonly #ongoing = new Map<string, { readonly startMs: number; readonly dueMs: number }>()

  /** Call for each state that is loaded or about to be stored. Returns it with the current elapsed time. */
  track(metadata: TransactionMetadata, nowMs: number): TransactionMetadata {
    const { transactionalId, timeoutMs } = metadata
    if (metadata.state !== 'ongoing') {
      this.#ongoing.delete(transactionalId)
      return metadata
    }
    const startMs = this.#ongoing.get(transactionalId)?.startMs ?? nowMs - metadata.elapsedMs
    const intervalMs = Math.min(
      Math.max(timeoutMs * CHECKPOINT_FRACTION, CHECKPOINT_INTERVAL_MIN_MS),
      CHECKPOINT_INTERVAL_MAX_MS,
    )
    this.#ongoing.set(transactionalId, { startMs, dueMs: Math.min(startMs + timeoutMs, nowMs + intervalMs) })
    return { ...metadata, elapsedMs: Math.floor(nowMs - startMs) }
  }

  /** When the transaction times out, or its elapsed time should be stored. */
  dueMs(transactionalId: string): number {
    return this.#ongoing.get(transactionalId)?.dueMs ?? Number.POSITIVE_INFINITY
  }

  hasTimedOut({ transactionalId, timeoutMs }: TransactionMetadata, nowMs: number): boolean {
    const timing = this.#ongoing.get(transactionalId)
    return timing !== undefined && timing.startMs + timeoutMs <= nowMs
  }
}
