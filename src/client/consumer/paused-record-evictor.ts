// Evicts the buffered records of paused partitions, so that they cannot fill the buffer.
import type { Offset } from '../../model/ids.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState } from './subscription-state.ts'

/** Evicted records must be refetched, so a short pause keeps its records. */
const EVICTION_DELAY_MS = 1_000

export class PausedRecordEvictor {
  /** Each paused partition's position, and since when it has held buffer space at that position. */
  readonly #pausedPositions = new WeakMap<
    PartitionState,
    { readonly offset: Offset; readonly sinceMs: number }
  >()

  /**
   * Drops the buffered records of long-paused partitions. Call when another partition lacks buffer space for a fetch.
   * @returns when to call again; Infinity if there is nothing to drop.
   */
  evict(subscription: SubscriptionState, nowMs: number): number {
    let dueMs = Number.POSITIVE_INFINITY
    for (const state of subscription.partitions()) {
      const { isPaused, position, failure } = state
      if (!isPaused || !position.hasBuffered || failure !== null) continue
      const before = this.#pausedPositions.get(state)
      const sinceMs = before?.offset === position.offset ? before.sinceMs : nowMs
      this.#pausedPositions.set(state, { offset: position.offset, sinceMs })
      if (nowMs >= sinceMs + EVICTION_DELAY_MS) subscription.dropFetchedBatches(state)
      dueMs = Math.min(dueMs, Math.max(nowMs, sinceMs + EVICTION_DELAY_MS))
    }
    return dueMs
  }
}
