// Delays requests until their quota allows them, which also limits clients that ignore the throttle time. A queue keeps requests of one
// connection in order, and a poll serves the queues in turn. A request *expires* when it has waited for `maxDelayMs` or its connection has
// closed, unless it is a produce with acks=0. It then leaves its queue, and its `onRelease` decides what becomes of it.
import type { Clock, Timer } from '../../base/clock.ts'
import type { QuotaAccount, QuotaUsage } from './account.ts'

/** How often delayed requests are rechecked for available quota and closed connections. */
const POLL_INTERVAL_MS = 10
/** The poll interval is at least 1 ms per this many queues, to bound its CPU use. */
const QUEUES_POLLED_PER_MS_MAX = 20

export interface DelayedRequest {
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

export class DelayedRequests {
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

  /** Releases the head of the queue regardless of its quota. */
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
