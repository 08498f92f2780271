// Holds requests until their quota has room. So a quota binds a client that ignores its throttle time as well.
import type { Clock, Timer } from '../../base/clock.ts'
import type { Account, Usage } from './account.ts'

/** The room looks at its lines at this interval, and so notices new quotas and closed connections too. */
const ROUND_MS = 10
/** With very many lines the rounds become rarer, so that they take a small part of the event loop. */
const LINES_PER_MS = 20

export interface Waiter {
  readonly account: Account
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
  leave(isOverdue: boolean, waitedMs: number): void
}

/** Requests of one connection that keep their order. Only the room changes a line. */
export class Line {
  readonly waiters: { readonly waiter: Waiter; readonly sinceMs: number }[] = []
  bytes = 0
}

interface Waits {
  count: number
  totalMs: number
}

export class WaitingRoom {
  /** Ended waits since the start of the node. */
  readonly waits: Readonly<Record<Usage, Waits>> = {
    produce: { count: 0, totalMs: 0 },
    fetch: { count: 0, totalMs: 0 },
    request: { count: 0, totalMs: 0 },
  }
  readonly #clock: Clock
  /** The line that was served longest ago comes first. */
  readonly #lines = new Set<Line>()
  /** The budgets with a waiting request. A newcomer would otherwise take each gain between two rounds. */
  readonly #awaited = new Set<string>()
  #bytes = 0
  #timer: Timer | null = null
  #isStopped = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get isEmpty(): boolean {
    return this.#lines.size === 0
  }

  get bytes(): number {
    return this.#bytes
  }

  mustWait(line: Line, account: Account, usage: Usage): boolean {
    if (line.waiters.length > 0) return true
    return account.sharesOf(usage).some((share) => this.#awaited.has(share.key) || account.debtMs(share) > 0)
  }

  add(line: Line, waiter: Waiter): void {
    if (this.#isStopped) return
    line.waiters.push({ waiter, sinceMs: this.#clock.monotonicMs() })
    line.bytes += waiter.bytes
    this.#bytes += waiter.bytes
    this.#lines.add(line)
    this.#awaitsBudget(waiter)
    this.#planRound()
  }

  /** Ends the wait of the first request of a line, whatever its quota says. */
  release(line: Line, isOverdue: boolean): void {
    const { waiter, sinceMs } = line.waiters.shift()!
    line.bytes -= waiter.bytes
    this.#bytes -= waiter.bytes
    // A line that got nothing keeps its place.
    if (!isOverdue || line.waiters.length === 0) this.#lines.delete(line)
    if (line.waiters.length > 0) this.#lines.add(line)
    const waitedMs = this.#clock.monotonicMs() - sinceMs
    this.waits[waiter.usage].count++
    this.waits[waiter.usage].totalMs += waitedMs
    waiter.leave(isOverdue, waitedMs)
  }

  /** The node stops. Requests that wait end with their connections. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  #planRound(): void {
    if (this.isEmpty) return
    this.#timer ??= this.#clock.setTimer(Math.max(ROUND_MS, this.#lines.size / LINES_PER_MS), () =>
      this.#round(),
    )
  }

  /** A served line moves to the end of the set, where this loop meets it again. So lines take turns. */
  #round(): void {
    this.#awaited.clear()
    for (const line of this.#lines) {
      let first = line.waiters[0]
      for (
        ;
        first && isExpired(first.waiter, this.#clock.monotonicMs() - first.sinceMs);
        first = line.waiters[0]
      )
        this.release(line, true)
      if (first !== undefined && !this.#awaitsBudget(first.waiter) && first.waiter.isBlocked?.() !== true)
        this.release(line, false)
    }
    if (this.isEmpty) this.#awaited.clear()
    this.#timer = null
    this.#planRound()
  }

  /** Notes the budgets in debt that the request draws on. @returns whether it has one, or an earlier line awaits one. */
  #awaitsBudget({ account, usage }: Waiter): boolean {
    const shares = account.sharesOf(usage)
    for (const share of shares) if (account.debtMs(share) > 0) this.#awaited.add(share.key)
    return shares.some(({ key }) => this.#awaited.has(key))
  }
}

function isExpired({ isOneWay, maxDelayMs, connection }: Waiter, waitedMs: number): boolean {
  return !isOneWay && (waitedMs >= maxDelayMs || !connection.isOpen)
}
