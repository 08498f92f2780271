// Decides when the blocked timers of one target topic get another try. A timer is blocked if it is due, but its target did not take it.
//
// Ordinary timers are published in transactions, which healthy targets share. A failed write aborts the whole transaction, so this class
// also decides whether the target must get transactions of its own.
import type { PartitionIndex } from '../../model/ids.ts'

const RETRY_MIN_MS = 250
const RETRY_MAX_MS = 30_000
/** A retry reads all blocked timers again. Waiting this long for each of them keeps that to a small part of the time. */
const RETRY_MS_PER_TIMER = 0.1
/**
 * The first timeout of a write is short, because other targets wait for a shared transaction. It doubles after each failure, or a slow
 * target would never be fast enough.
 */
const WRITE_TIMEOUT_MIN_MS = 2_000
const WRITE_TIMEOUT_MAX_MS = 16_000

export class TargetBackoff {
  /** Why the last timer was blocked. */
  reason = ''
  /** The partitions whose write failed since the last retry, and why. */
  readonly failedPartitions = new Map<PartitionIndex, string>()
  #failedWrites = 0
  #retries = 0
  #blockedAtMs: number | null = null
  #isCaughtUp = true

  /** A failed write aborts its transaction, so a target that has had one gets transactions of its own. */
  get isSuspect(): boolean {
    return this.#failedWrites > 0
  }

  get writeTimeoutMs(): number {
    return Math.min(WRITE_TIMEOUT_MIN_MS * 2 ** this.#failedWrites, WRITE_TIMEOUT_MAX_MS)
  }

  /** Whether there is nothing left to remember, provided that no timer is blocked. */
  get isSettled(): boolean {
    return this.#isCaughtUp && this.#blockedAtMs === null
  }

  onBlocked(reason: string, nowMs: number): void {
    this.reason = reason
    this.#blockedAtMs ??= nowMs
  }

  onWriteFailed(partition: PartitionIndex, reason: string): void {
    // Count at most one failure between two retries, however many partitions fail.
    if (this.failedPartitions.size === 0) this.#failedWrites++
    this.failedPartitions.set(partition, reason)
  }

  /** Call after a round of publishing. `isCaughtUp` says whether the round took all due timers of the target. */
  onRound(isCaughtUp: boolean): void {
    this.#isCaughtUp = isCaughtUp
  }

  /**
   * When to retry the blocked timers. It is Infinity while the target has a backlog of due timers: the blocked ones are the oldest, and
   * retrying them would keep the rest from ever being tried.
   * @param hasTargetChanged whether its leaders, replicas or configs have changed since the first timer was blocked.
   */
  retryAtMs(blockedCount: number, hasTargetChanged: boolean): number {
    if (this.#blockedAtMs === null || !this.#isCaughtUp) return Number.POSITIVE_INFINITY
    if (hasTargetChanged) return this.#blockedAtMs
    const backoffMs = Math.min(RETRY_MIN_MS * 2 ** this.#retries, RETRY_MAX_MS)
    return this.#blockedAtMs + Math.max(backoffMs, blockedCount * RETRY_MS_PER_TIMER)
  }

  onRetry(): void {
    this.#retries++
    this.#blockedAtMs = null
    this.#isCaughtUp = false
    this.failedPartitions.clear()
  }
}
