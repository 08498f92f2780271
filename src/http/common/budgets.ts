// The limits on memory and concurrency. Readers and writers have separate ones, so that neither can starve the other (HTTP-12).
import type { Clock } from '../../base/clock.ts'
import { LinkedQueue, QueueNode } from '../../base/linked-queue.ts'
import type { NodeId } from '../../model/ids.ts'
import { HttpError } from './reply.ts'

const MIB = 1024 * 1024

/** The records of one response or event. A larger batch comes alone. */
export const PAGE_BYTES = MIB

/** A response of this size fits into the socket's buffer, so it never waits for the budget. */
export const SMALL_PAGE_BYTES = 16 * 1024

/** How long a request may take at the brokers, including its waits here. Proxies usually give up after 60 seconds. */
export const REQUEST_TIMEOUT_MS = 30_000

export const LIVE_READERS_DEFAULT = 10_000

/** Request bodies, from their first byte until they are stored. */
const BODIES_MAX_BYTES = 32 * MIB

/** Pages, from the start of their read until they are sent. */
const PAGES_MAX_BYTES = 32 * MIB

/** Reads in flight to one leader. A silent one can then take only a part of the budget for pages. */
const READS_PER_LEADER_MAX = 12

const WAIT_MAX_MS = REQUEST_TIMEOUT_MS / 2

/** A semaphore whose waiters are served in order. */
export class Budget {
  used = 0
  readonly #max: number
  readonly #what: string
  readonly #waiters = new LinkedQueue<{ readonly amount: number; readonly resume: () => void }>()

  constructor(max: number, what: string) {
    this.#max = max
    this.#what = what
  }

  /** @throws HttpError BUSY if the amount is not free now */
  takeNow(amount: number): void {
    if (!this.#fits(amount)) throw this.#busyError()
    this.used += amount
  }

  /** @throws HttpError BUSY if the amount does not become free in time */
  async take(amount: number, clock: Clock): Promise<void> {
    if (this.#waiters.first === null && this.#fits(amount)) return this.takeNow(amount)
    await new Promise<void>((resolve, reject) => {
      const resume = (): void => {
        timer.cancel()
        resolve()
      }
      const waiter = new QueueNode({ amount, resume })
      const timer = clock.setTimer(WAIT_MAX_MS, () => {
        this.#waiters.delete(waiter)
        reject(this.#busyError())
        this.give(0)
      })
      this.#waiters.add(waiter)
    })
  }

  give(amount: number): void {
    this.used -= amount
    while (this.#waiters.first !== null && this.#fits(this.#waiters.first.value.amount)) {
      const next = this.#waiters.shift()!
      this.used += next.amount
      next.resume()
    }
  }

  #fits(amount: number): boolean {
    return this.used === 0 || this.used + amount <= this.#max
  }

  #busyError(): HttpError {
    return new HttpError('BUSY', `The server has too many ${this.#what}. Try again.`)
  }
}

/** What one request holds of a budget. */
export class Reservation {
  amount = 0
  readonly #budget: Budget

  constructor(budget: Budget) {
    this.#budget = budget
  }

  addNow(amount: number): void {
    this.#budget.takeNow(amount)
    this.amount += amount
  }

  /** Only a request that holds nothing waits, so two of them never wait for each other. */
  async add(amount: number, clock: Clock): Promise<void> {
    if (this.amount > 0) return this.resize(this.amount + amount)
    await this.#budget.take(amount, clock)
    this.amount = amount
  }

  /** Accounts for memory that is allocated already, so it may exceed the budget. */
  resize(amount: number): void {
    const freed = this.amount - amount
    this.amount = amount
    this.#budget.give(freed)
  }
}

export class Budgets {
  readonly bodies = new Budget(BODIES_MAX_BYTES, 'writes in progress')
  readonly pages = new Budget(PAGES_MAX_BYTES, 'responses in progress')
  readonly liveReaders: Budget
  readonly #readsByLeader = new Map<NodeId | null, Budget>()

  constructor(maxLiveReaders: number) {
    this.liveReaders = new Budget(maxLiveReaders, `live readers (the limit is ${maxLiveReaders})`)
  }

  readsAt(leader: NodeId | null): Budget {
    const reads = this.#readsByLeader.get(leader) ?? new Budget(READS_PER_LEADER_MAX, 'reads in progress')
    this.#readsByLeader.set(leader, reads)
    return reads
  }
}
