// Enforces quotas for native and Kafka clients (KIP-219). A request of any size is served while its token bucket is positive. The
// response's throttle time is how long the bucket needs to become positive again. The next request is delayed until then, which also limits
// clients that ignore the throttle time.
//
// `QuotaManager` has what all connections of a node share. An account charges one client's usage to the token buckets of its quotas.

import type { Clock, Timer } from '../../base/clock.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { QuotaBudgets, QuotaUserNameResolver } from '../../core/security/quotas.ts'
import type { QuotaClass } from '../../io/net/router.ts'
import { type FetchRequestLimits, QuotaAccount, type QuotaContext, type QuotaUsage } from './account.ts'
import { ConnectionLimits } from './connection-limits.ts'

/** Maximum delay of heartbeats and other priority requests: slows a tight loop without expiring a session. */
const PRIORITY_REQUEST_DELAY_MAX_MS = 100
/** Keeps a throttled consumer with maxWaitMs = 0 from spinning. */
const FETCH_DELAY_MIN_MS = 50
/** How often delayed requests are rechecked for available quota and closed connections. */
const POLL_INTERVAL_MS = 10
/** The poll interval is at least 1 ms per this many queues, to bound its CPU use. */
const QUEUES_POLLED_PER_MS_MAX = 20

interface QuotaManagerOptions extends Omit<QuotaContext, 'budgets' | 'users'> {
  /** Memory limit for delayed requests, separate from the request memory that other clients need. */
  readonly delayedRequestsMaxBytes: number
}

export class QuotaManager {
  readonly delayedRequestsMaxBytes: number
  readonly connectionLimits: ConnectionLimits
  readonly delayedRequests: DelayedRequests
  readonly #context: QuotaContext
  readonly #warningLog: RateLimitedLog

  constructor(options: QuotaManagerOptions) {
    this.delayedRequestsMaxBytes = options.delayedRequestsMaxBytes
    this.#context = { ...options, budgets: new QuotaBudgets(), users: new QuotaUserNameResolver() }
    this.#warningLog = new RateLimitedLog(options)
    this.connectionLimits = new ConnectionLimits(this.#context)
    this.delayedRequests = new DelayedRequests(options.clock)
  }

  /** Whether quotas apply. After the last quota is removed it stays true until delayed requests drain, to keep their order. */
  get isOn(): boolean {
    return (this.#context.metadata.image?.quotas.size ?? 0) > 0 || !this.delayedRequests.isEmpty
  }

  newAccount(principal: string, clientId: string): QuotaAccount {
    return new QuotaAccount(this.#context, principal, clientId)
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

interface DelayedRequest {
  /** The quotas of the request's user and client id. Several accounts can share one quota bucket. */
  readonly account: QuotaAccount
  readonly usage: QuotaUsage
  readonly bytes: number
  readonly maxDelayMs: number
  readonly connection: { readonly isOpen: boolean }
  /** Whether this is an acks=0 produce. It never expires: its producer does not retry, and may disconnect right after sending. */
  readonly isOneWay: boolean
  /** Whether something other than its quota keeps the request waiting. */
  isBlocked?(): boolean
  onRelease(expired: boolean, waitedMs: number): void
}

/** One connection's delayed requests, in order. Only `DelayedRequests` modifies it. */
export class DelayQueue {
  readonly requests: { readonly request: DelayedRequest; readonly sinceMs: number }[] = []
  bytes = 0
}

interface DelayStats {
  count: number
  totalMs: number
}

/**
 * Delays requests until their quota allows them. A queue keeps requests of one connection in order, and a poll serves the queues in turn. A
 * request *expires* when it has waited for `maxDelayMs` or its connection has closed, unless it is a produce with acks=0. It then leaves
 * its queue, and its `onRelease` decides what becomes of it.
 */
class DelayedRequests {
  /** Count and total time of completed delays since startup. */
  readonly delayStatsByUsage: Readonly<Record<QuotaUsage, DelayStats>> = {
    produce: { count: 0, totalMs: 0 },
    fetch: { count: 0, totalMs: 0 },
    request: { count: 0, totalMs: 0 },
  }
  readonly #clock: Clock
  /** The non-empty queues, least recently served first. */
  readonly #queues = new Set<DelayQueue>()
  /** Quota buckets that a delayed request is waiting for. New requests on them are delayed too, so that it does not starve. */
  readonly #awaitedQuotaKeys = new Set<string>()
  #delayedRequestBytes = 0
  #timer: Timer | null = null
  #isStopped = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  get bytes(): number {
    return this.#delayedRequestBytes
  }

  mustWait(queue: DelayQueue, account: QuotaAccount, usage: QuotaUsage): boolean {
    if (queue.requests.length > 0) return true
    return account
      .quotasFor(usage)
      .some((quota) => this.#awaitedQuotaKeys.has(quota.key) || account.msUntilWithinQuota(quota) > 0)
  }

  add(queue: DelayQueue, request: DelayedRequest): void {
    if (this.#isStopped) return
    queue.requests.push({ request, sinceMs: this.#clock.monotonicMs() })
    queue.bytes += request.bytes
    this.#delayedRequestBytes += request.bytes
    this.#queues.add(queue)
    this.#trackQuotaContention(request)
    this.#schedulePoll()
  }

  /** Releases the head of the queue regardless of its quota. If `expired` is false, the request is to be served. */
  release(queue: DelayQueue, expired: boolean): void {
    const { request, sinceMs } = queue.requests.shift()!
    queue.bytes -= request.bytes
    this.#delayedRequestBytes -= request.bytes
    // Move the queue to the back of the round-robin, unless its request expired without being served.
    if (!expired || queue.requests.length === 0) this.#queues.delete(queue)
    if (queue.requests.length > 0) this.#queues.add(queue)
    const waitedMs = this.#clock.monotonicMs() - sinceMs
    this.delayStatsByUsage[request.usage].count++
    this.delayStatsByUsage[request.usage].totalMs += waitedMs
    request.onRelease(expired, waitedMs)
  }

  /** Stops polling. Delayed requests are dropped when their connections close. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #schedulePoll(): void {
    if (this.isEmpty) return
    this.#timer ??= this.#clock.setTimer(
      Math.max(POLL_INTERVAL_MS, this.#queues.size / QUEUES_POLLED_PER_MS_MAX),
      () => this.#poll(),
    )
  }

  /** Round-robin: a served queue moves to the end of the set, where this loop reaches it again. */
  #poll(): void {
    this.#awaitedQuotaKeys.clear()
    for (const queue of this.#queues) {
      let first = queue.requests[0]
      while (first && isExpired(first.request, this.#clock.monotonicMs() - first.sinceMs)) {
        this.release(queue, true)
        first = queue.requests[0]
      }
      if (
        first !== undefined &&
        !this.#trackQuotaContention(first.request) &&
        first.request.isBlocked?.() !== true
      )
        this.release(queue, false)
    }
    if (this.isEmpty) this.#awaitedQuotaKeys.clear()
    this.#timer = null
    this.#schedulePoll()
  }

  /** Records which quota buckets the request waits for. Returns whether any delayed request waits for one of its buckets. */
  #trackQuotaContention({ account, usage }: DelayedRequest): boolean {
    const quotas = account.quotasFor(usage)
    for (const quota of quotas)
      if (account.msUntilWithinQuota(quota) > 0) this.#awaitedQuotaKeys.add(quota.key)
    return quotas.some(({ key }) => this.#awaitedQuotaKeys.has(key))
  }
}

function isExpired({ isOneWay, maxDelayMs, connection }: DelayedRequest, waitedMs: number): boolean {
  return !isOneWay && (waitedMs >= maxDelayMs || !connection.isOpen)
}
