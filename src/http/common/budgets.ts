// Limits the memory and the concurrent reads of the HTTP handler, so that no caller can starve the others or fill the heap (HTTP-12). A
// caller is whoever a request counts for, usually a user or a token. A `Budget` is one limit that all callers share, and a `Reservation` is
// the part of it that one request holds. Request bodies and pages (the data of a read's response) have separate budgets, so that readers
// and writers cannot starve each other. `LivePlaces` limits the long polls and event streams.
import type { Clock } from '../../base/clock.ts'
import { FairSet } from '../../base/fair-set.ts'
import type { NodeId } from '../../model/ids.ts'
import { HttpError } from './reply.ts'

const MIB = 1024 * 1024

/** The data of one response. Its last record may go beyond that. */
export const PAGE_BYTES = MIB

/** A response of this size fits into the socket's buffer, so it never waits for the budget. */
export const SMALL_PAGE_BYTES = 16 * 1024

/** How long a request may take at the brokers, including its waits here. Proxies usually give up after 60 seconds. */
export const REQUEST_TIMEOUT_MS = 30_000

export const LIVE_READERS_DEFAULT = 10_000

/**
 * The limits of each of the two memory budgets. A request body counts from its first byte until it is stored, and a page from its read
 * until it is sent. All bodies must fit into the buffer of a client's producer, which serves its callers in order.
 */
const MEMORY = { max: 32 * MIB, callerMax: 26 * MIB } as const

/**
 * The most reads in flight to one leader. A quota or a silent leader can delay each of them for seconds. Readers that work through a
 * backlog have a budget of their own, so that a small read does not wait for them even if both have the same caller.
 */
const READS_PER_LEADER = { fresh: { max: 60, callerMax: 12 }, backlog: { max: 20, callerMax: 4 } } as const

const WAIT_MAX_MS = REQUEST_TIMEOUT_MS / 2

interface BudgetLimits {
  readonly max: number
  /** What a caller gets while it is alone. It must be less than `max`. */
  readonly callerMax: number
}

interface Waiter {
  readonly amount: number
  readonly resume: () => void
}

/**
 * A semaphore that callers share. What a caller may hold is proportional to what it leaves free. So its share shrinks as others
 * come, and a part always stays free for a caller that holds nothing. Waiting callers take turns.
 */
export class Budget {
  used = 0
  readonly #limits: BudgetLimits
  readonly #what: string
  readonly #held = new Map<string, number>()
  /** The caller that was served longest ago comes first. */
  readonly #waiters = new Map<string, Set<Waiter>>()

  constructor(limits: BudgetLimits, what: string) {
    this.#limits = limits
    this.#what = what
  }

  heldBy(caller: string): number {
    return this.#held.get(caller) ?? 0
  }

  /**
   * With `max` 32 and `callerMax` 26, a caller may hold 26 for every 6 that stay free: 26 while it is alone, and 13 while others hold 16.
   * An unused budget grants any amount.
   */
  fits(amount: number, caller: string): boolean {
    const { max, callerMax } = this.#limits
    const leftFree = max - this.used - amount
    return this.used === 0 || (this.heldBy(caller) + amount) * (max - callerMax) <= leftFree * callerMax
  }

  /** @throws HttpError BUSY if the amount is not free now */
  takeNow(amount: number, caller: string): void {
    if (!this.fits(amount, caller)) throw this.#busyError()
    this.#add(amount, caller)
  }

  /** @throws HttpError BUSY if the amount does not become free in time */
  async take(amount: number, caller: string, clock: Clock): Promise<void> {
    if (this.fits(amount, caller)) return this.#add(amount, caller)
    await new Promise<void>((resolve, reject) => {
      const resume = (): void => {
        timer.cancel()
        resolve()
      }
      const waiter = { amount, resume }
      const queue = this.#waiters.get(caller) ?? new Set()
      const timer = clock.setTimer(WAIT_MAX_MS, () => {
        if (queue.delete(waiter) && queue.size === 0) this.#waiters.delete(caller)
        reject(this.#busyError())
        this.#serveWaiters()
      })
      this.#waiters.set(caller, queue.add(waiter))
    })
  }

  /** Returns an amount to the budget. A negative amount accounts for memory that is allocated already, so it may exceed the budget. */
  give(amount: number, caller: string): void {
    this.#add(-amount, caller)
    if (amount > 0) this.#serveWaiters()
  }

  #serveWaiters(): void {
    // The loop comes to a caller again after it has moved that caller to the end. It passes over a caller whose amount does not fit, but
    // stops at one that holds nothing, so that the next free amount goes there.
    for (const [caller, queue] of this.#waiters) {
      const next = queue.values().next().value!
      if (this.fits(next.amount, caller)) {
        queue.delete(next)
        this.#waiters.delete(caller)
        if (queue.size > 0) this.#waiters.set(caller, queue)
        this.#add(next.amount, caller)
        next.resume()
      } else if (!this.#held.has(caller)) return
    }
  }

  #add(amount: number, caller: string): void {
    const held = this.heldBy(caller) + amount
    this.used += amount
    if (held === 0) this.#held.delete(caller)
    else this.#held.set(caller, held)
  }

  #busyError(): HttpError {
    return new HttpError('BUSY', `The server has too many ${this.#what}. Try again.`)
  }
}

/** What one request holds of a budget for memory. */
export class Reservation {
  amount = 0
  /**
   * For a page: how much its next read of the log may fetch. The code that builds the response lowers it where a part of a page is enough.
   */
  readBytes = PAGE_BYTES
  readonly budget: Budget
  readonly caller: string

  constructor(budget: Budget, caller: string) {
    this.budget = budget
    this.caller = caller
  }

  addNow(amount: number): void {
    this.budget.takeNow(amount, this.caller)
    this.amount += amount
  }

  /**
   * Reads a part of a response, and reserves its memory afterwards, when its size is known. A small response therefore never waits for
   * large ones. If a large part does not fit, this method drops it, waits for the memory, and reads it again. A request that already holds
   * more than a small page does not wait again, so two requests never wait for each other.
   * @param bytesOf the bytes that the whole response needs, given this part
   */
  async read<T extends object | null>(
    read: () => Promise<T>,
    bytesOf: (part: T) => number,
    clock: Clock,
  ): Promise<T> {
    if (this.amount > SMALL_PAGE_BYTES) return await read()
    const outcome = await read().then((part) => {
      const bytes = bytesOf(part)
      if (bytes > SMALL_PAGE_BYTES && !this.budget.fits(bytes - this.amount, this.caller)) return bytes
      this.resize(bytes)
      return part
    })
    // A number is the size of a part that did not fit, and was dropped.
    if (typeof outcome !== 'number') return outcome
    this.resize(0)
    await this.budget.take(outcome, this.caller, clock)
    this.amount += outcome
    return await read().catch((thrown: unknown) => {
      this.resize(0)
      throw thrown
    })
  }

  /** Accounts for memory that is allocated already, so it may exceed the budget. */
  resize(amount: number): void {
    const freed = this.amount - amount
    this.amount = amount
    if (freed !== 0) this.budget.give(freed, this.caller)
  }
}

/** A request body that is still arriving. */
export interface Upload {
  readonly memory: Reservation
  readonly startMs: number
  /** Refuses the request, and frees its memory at once. */
  readonly cutOff: () => void
}

export class Budgets {
  readonly bodies = new Budget(MEMORY, 'writes in progress')
  readonly pages = new Budget(MEMORY, 'responses in progress')
  /** The bodies that are still arriving, oldest first. request-body.ts keeps this set, and cuts off slow ones when `bodies` is full. */
  readonly uploads = new Set<Upload>()
  readonly liveReaders: LivePlaces
  readonly #readsByLeader = new Map<string, Budget>()

  constructor(maxLiveReaders: number) {
    this.liveReaders = new LivePlaces(maxLiveReaders)
  }

  readsAt(leader: NodeId | null, kind: keyof typeof READS_PER_LEADER): Budget {
    const name = `${leader}/${kind}`
    const reads = this.#readsByLeader.get(name) ?? new Budget(READS_PER_LEADER[kind], 'reads in progress')
    this.#readsByLeader.set(name, reads)
    return reads
  }
}

interface LiveReader {
  /** Ends the response in an orderly way, so that its reader loses nothing. */
  end(): void
}

/**
 * Limits the number of live readers, which are long polls and event streams. Each takes one place. A caller may take all places while
 * nobody else needs one. At the limit, a new reader ends a reader of the caller that has the most, so that no caller can lock the others
 * out.
 */
export class LivePlaces {
  readonly readers = new FairSet<LiveReader>()
  readonly #max: number

  constructor(max: number) {
    this.#max = max
  }

  /**
   * Returns null if a place is free. Otherwise returns the reader that must give way, which is the oldest of the caller that has the most.
   * @throws HttpError BUSY if no caller has more readers than this caller would have with the new one
   */
  requirePlace(caller: string): LiveReader | null {
    if (this.readers.size < this.#max) return null
    const newcomer = { end: (): void => {} }
    this.readers.add(newcomer, [caller])
    const largest = this.readers.largestShare([caller])
    const isOwn = largest.has(newcomer)
    this.readers.delete(newcomer)
    if (!isOwn) return largest.values().next().value!
    throw new HttpError(
      'BUSY',
      `The server has too many live readers (the limit is ${this.#max}). Try again.`,
    )
  }

  /** @throws HttpError BUSY */
  add(caller: string, reader: LiveReader): void {
    const displaced = this.requirePlace(caller)
    if (displaced !== null && this.readers.delete(displaced)) displaced.end()
    this.readers.add(reader, [caller])
  }
}
