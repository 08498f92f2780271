// Quota enforcement for native and Kafka clients (KIP-219). A request of any size is served while its token bucket is positive.
// The response's throttle time is how long the bucket needs to become positive again. The next request is delayed until then.
//
// This class has what all connections of a node share. An account charges one client's usage to the token buckets of its quotas.

import { RateLimitedLog } from '../../base/log.ts'
import { QuotaBudgets, QuotaUserNameResolver } from '../../core/security/quotas.ts'
import type { QuotaClass } from '../../io/net/router.ts'
import { type FetchRequestLimits, QuotaAccount } from './account.ts'
import { ConnectionLimits, type ConnectionLimitsOptions } from './connection-limits.ts'
import { type DelayedRequest, DelayedRequests, type DelayQueue } from './delayed-requests.ts'

/** Maximum delay of heartbeats and other priority requests: slows a tight loop without expiring a session. */
const PRIORITY_REQUEST_DELAY_MAX_MS = 100
/** Keeps a throttled consumer with maxWaitMs = 0 from spinning. */
const FETCH_DELAY_MIN_MS = 50

export interface QuotaManagerOptions extends Omit<ConnectionLimitsOptions, 'budgets' | 'users'> {
  /** Memory limit for delayed requests, separate from the request memory that other clients need. */
  readonly delayedRequestsMaxBytes: number
}

export class QuotaManager {
  readonly delayedRequestsMaxBytes: number
  readonly connectionLimits: ConnectionLimits
  readonly delayedRequests: DelayedRequests
  readonly #options: ConnectionLimitsOptions
  readonly #warningLog: RateLimitedLog

  constructor(options: QuotaManagerOptions) {
    this.delayedRequestsMaxBytes = options.delayedRequestsMaxBytes
    this.#options = { ...options, budgets: new QuotaBudgets(), users: new QuotaUserNameResolver() }
    this.#warningLog = new RateLimitedLog(options)
    this.connectionLimits = new ConnectionLimits(this.#options)
    this.delayedRequests = new DelayedRequests(options.clock)
  }

  /** Whether quotas apply. After the last quota is removed it stays true until delayed requests drain, to keep their order. */
  get isOn(): boolean {
    return (this.#options.metadata.image?.quotas.size ?? 0) > 0 || !this.delayedRequests.isEmpty
  }

  newAccount(principal: string, clientId: string): QuotaAccount {
    return new QuotaAccount(this.#options, principal, clientId)
  }

  /** Delays a request and logs the client's name, which metrics omit to bound label cardinality. */
  delay(queue: DelayQueue, request: DelayedRequest): void {
    const { account, usage } = request
    const fields = { principal: account.principal, clientId: account.clientId.slice(0, 100), usage }
    this.#warningLog.warn('client-throttled', fields, usage)
    this.delayedRequests.add(queue, request)
  }
}

/** How long a request may be delayed, given the protocol's own limit for it. */
export function maxDelayMs(quota: QuotaClass, request: unknown, limitMs: number): number {
  if (quota === 'priority') return PRIORITY_REQUEST_DELAY_MAX_MS
  if (quota !== 'fetch') return limitMs
  return Math.min(Math.max((request as FetchRequestLimits).maxWaitMs, FETCH_DELAY_MIN_MS), limitMs)
}
