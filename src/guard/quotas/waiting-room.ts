// Holds requests until their quota has room. So a quota binds a client that ignores its throttle time as well.
import type { Clock, Timer } from '../../base/clock.ts'
import type { QuotaAccount, Usage } from './account.ts'

/** The room looks at its lines at this interval, and so notices new quotas and closed connections too. */
const POLL_MS = 10
/** With very many lines the rounds become rarer, so that they take a small part of the event loop. */
const QUEUES_PER_MS = 20

export interface DelayedRequest {
  readonly account: QuotaAccount
  readonly usage: Usage
  /** The memory that it holds. */
  readonly bytes: number
  readonly maxDelayMs: number
  readonly connection: { readonly isOpen: boolean }
  /** A produce with acks=0 never expires: the producer will not retry it, and may close right after sending it. */
  readonly isOneWay: boolean
  /** Whether it must wait for another reason than its quota. */
  isBlocked?(): boolean
  /** Called once. */
  onRelease(expired: boolean, waitedMs: number): void
}

/** Requests of one connection that keep their order. Only the room changes a line. */
export class DelayQueue {
  readonly requests: { readonly request: DelayedRequest; readonly sinceMs: number }[] = []
  bytes = 0
}

interface Waits {
  count: number
  totalMs: number
}

export class DelayedRequests {
  /** Ended waits since the start of the node. */
  readonly waits: Readonly<Record<Usage, Waits>> = {
    produce: { count: 0, totalMs: 0 },
    fetch: { count: 0, totalMs: 0 },
    request: { count: 0, totalMs: 0 },
  }
  readonly #clock: Clock
  /** The line that was served longest ago comes first. */
  readonly #queues = new Set<DelayQueue>()
  /** The budgets with a waiting request. A newcomer would otherwise take each gain between two rounds. */
  readonly #contendedBudgets = new Set<string>()
  #bytes = 0
  #timer: Timer | null = null
  #isStopped = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0
  }

  get bytes(): number {
    return this.#bytes
  }

  mustWait(queue: DelayQueue, account: QuotaAccount, usage: Usage): boolean {
    if (queue.requests.length > 0) return true
    return account
      .quotasFor(usage)
      .some((share) => this.#contendedBudgets.has(share.key) || account.debtMs(share) > 0)
  }

  add(queue: DelayQueue, request: DelayedRequest): void {
    if (this.#isStopped) return
    queue.requests.push({ request, sinceMs: this.#clock.monotonicMs() })
    queue.bytes += request.bytes
    this.#bytes += request.bytes
    this.#queues.add(queue)
    this.#isContended(request)
    this.#schedulePoll()
  }

  /** Ends the wait of the first request of a line, whatever its quota says. */
  release(queue: DelayQueue, expired: boolean): void {
    const { request, sinceMs } = queue.requests.shift()!
    queue.bytes -= request.bytes
    this.#bytes -= request.bytes
    // A line that got nothing keeps its place.
    if (!expired || queue.requests.length === 0) this.#queues.delete(queue)
    if (queue.requests.length > 0) this.#queues.add(queue)
    const waitedMs = this.#clock.monotonicMs() - sinceMs
    this.waits[request.usage].count++
    this.waits[request.usage].totalMs += waitedMs
    request.onRelease(expired, waitedMs)
  }

  /** The node stops. Requests that wait end with their connections. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #schedulePoll(): void {
    if (this.isEmpty) return
    this.#timer ??= this.#clock.setTimer(Math.max(POLL_MS, this.#queues.size / QUEUES_PER_MS), () =>
      this.#poll(),
    )
  }

  /** A served line moves to the end of the set, where this loop meets it again. So lines take turns. */
  #poll(): void {
    this.#contendedBudgets.clear()
    for (const queue of this.#queues) {
      let first = queue.requests[0]
      for (
        ;
        first && isExpired(first.request, this.#clock.monotonicMs() - first.sinceMs);
        first = queue.requests[0]
      )
        this.release(queue, true)
      if (first !== undefined && !this.#isContended(first.request) && first.request.isBlocked?.() !== true)
        this.release(queue, false)
    }
    if (this.isEmpty) this.#contendedBudgets.clear()
    this.#timer = null
    this.#schedulePoll()
  }

  /** Notes the budgets in debt that the request draws on. @returns whether it has one, or an earlier line awaits one. */
  #isContended({ account, usage }: DelayedRequest): boolean {
    const shares = account.quotasFor(usage)
    for (const share of shares) if (account.debtMs(share) > 0) this.#contendedBudgets.add(share.key)
    return shares.some(({ key }) => this.#contendedBudgets.has(key))
  }
}

function isExpired({ isOneWay, maxDelayMs, connection }: DelayedRequest, waitedMs: number): boolean {
  return !isOneWay && (waitedMs >= maxDelayMs || !connection.isOpen)
}
