import { ThrottleBudget } from '../../base/throttle-budget.ts'
import { QUOTA_BUDGETS_MAX } from '../../model/limits.ts'
import type { ResolvedQuota } from './quota-shares.ts'

const EVICTION_SCAN_INTERVAL_MS = 1_000

/**
 * A node's token buckets for quotas. Clients choose their own ids, so the number of buckets must be bounded. A bucket is evicted only when
 * it is full of tokens, because its client then has no usage to remember. Beyond the limit, new clients share one bucket per configured
 * quota (`fallbackKey`).
 */
export class QuotaBudgets {
  readonly #budgets = new Map<string, ThrottleBudget>()
  #lastEvictionScanAtMs = Number.NEGATIVE_INFINITY

  get size(): number {
    return this.#budgets.size
  }

  /** Returns the token bucket for a quota, whose `value` is a rate per second. Do not keep the bucket: it may be evicted. */
  bucketFor(quota: ResolvedQuota, nowMs: number): ThrottleBudget {
    const budget = this.#budgets.get(quota.key) ?? this.#add(quota, nowMs)
    budget.setRate(Math.max(1, quota.value), nowMs)
    return budget
  }

  #add(quota: ResolvedQuota, nowMs: number): ThrottleBudget {
    if (nowMs >= this.#lastEvictionScanAtMs + EVICTION_SCAN_INTERVAL_MS) {
      this.#lastEvictionScanAtMs = nowMs
      for (const [key, budget] of this.#budgets) if (budget.isFull(nowMs)) this.#budgets.delete(key)
    }
    const key = this.#budgets.size < QUOTA_BUDGETS_MAX ? quota.key : quota.fallbackKey
    const budget = this.#budgets.get(key) ?? new ThrottleBudget()
    this.#budgets.set(key, budget)
    return budget
  }
}
