// Limits the memory of all responses with records, in both protocols (queued.max.response.bytes). A response holds its bytes from
// before its read until they are sent. A parked fetch holds none. A reader is the connection of a consumer or follower.
//
// - Each priority has a reserve that the others cannot take, and freed memory goes to the highest priority first.
// - A reader's share of the free memory shrinks with the number of readers, so responses get smaller under pressure.
// - While any memory is free, one batch of any size may be read. So each priority can exceed the limit by one batch.
// - A follower whose earlier responses are sent never waits, which adds one batch for each follower.
// - Consumers that hold much memory and do not read are disconnected once others need it (slow-readers.ts).
import { setTimerAfterIo } from '../../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, OUTPUT_BUFFER_MAX_BYTES } from '../../model/limits.ts'
import { ResponseLease } from './response-lease.ts'
import { UnsentResponses } from './slow-readers.ts'

/** The connection of a consumer or follower, in either protocol. */
export interface FetchConnection {
  readonly isOpen: boolean
  onClose(callback: () => void): () => void
}

/** `tailing`: a consumer at the end of its partitions. `backlog`: any other consumer. */
export type ReadPriority = 'follower' | 'tailing' | 'backlog'

/** The minimum wait for memory, so that a client with `maxWaitMs` 0 does not spin on empty responses. */
export const MEMORY_WAIT_MIN_MS = 500
/** The smallest response size limit worth granting; less would only add round trips. */
const GRANT_MIN_BYTES = 64 * 1024
/** The most memory for one connection at one priority. Twice this, plus two batches, must fit in its send queue. */
const SHARE_MAX_BYTES = OUTPUT_BUFFER_MAX_BYTES / 2 - BATCH_ABSOLUTE_MAX_BYTES
const CHECK_INTERVAL_MS = 1_000
/** A client that timed out waiting for memory keeps its queue position if it fetches again within this time. */
const QUEUE_POSITION_TTL_MS = 5_000

interface PriorityPool {
  readonly priority: ReadPriority
  readonly reservedBytes: number
  usedBytes: number
  readonly accounts: Map<FetchConnection, MemoryAccount>
  readonly active: Set<MemoryAccount>
  /** The accounts that wait for others to free memory, oldest first. */
  readonly queue: Set<MemoryAccount>
}

/** The response memory that one connection holds at one priority. */
interface MemoryAccount {
  readonly reader: FetchConnection
  readonly pool: PriorityPool
  heldBytes: number
  readonly unsent: UnsentResponses
  /** One callback for each request that waits for memory, in arrival order. */
  readonly waiting: Set<() => void>
  lastWaitEndMs: number
}

export interface ResponseBudgetOptions {
  readonly clock: Clock
  readonly log: Log
  readonly maxBytes: number
}

export class ResponseBudget {
  readonly limitBytes: number
  readonly #clock: Clock
  readonly #warnings: RateLimitedLog
  readonly #pools: readonly PriorityPool[]
  #waitingRequestCount = 0
  #waitCount = 0
  #disconnectCount = 0
  #isResumingWaiters = false
  /** The connections that got less memory than they requested since the last check for slow consumers. */
  readonly #contendingReaders = new Set<FetchConnection>()
  #checkTimer: Timer | null = null

  constructor({ clock, log, maxBytes }: ResponseBudgetOptions) {
    this.limitBytes = maxBytes
    this.#clock = clock
    this.#warnings = new RateLimitedLog({ clock, log })
    this.#pools = [
      newPool('follower', maxBytes / 4),
      newPool('tailing', maxBytes / 4),
      newPool('backlog', maxBytes / 8),
    ]
  }

  get usedBytes(): number {
    return this.#pools.reduce((sum, pool) => sum + pool.usedBytes, 0)
  }

  get waiting(): number {
    return this.#waitingRequestCount
  }

  get waits(): number {
    return this.#waitCount
  }

  get disconnects(): number {
    return this.#disconnectCount
  }

  /** Grants memory for one response. The caller must start its reads and call the lease's `hold` synchronously. */
  lease(reader: FetchConnection, priority: ReadPriority, wantedBytes: number): ResponseLease {
    const account = this.#account(reader, priority)
    const { pool } = account
    const maxBytes = this.#allowance(account)
    const isContended = maxBytes < wantedBytes && pool.active.size > Number(account.heldBytes > 0)
    return new ResponseLease({
      maxBytes,
      freeBytes: this.#freeBytes(pool),
      unsent: account.unsent,
      onResize: (moreBytes) => {
        if (isContended && moreBytes > 0) this.#recordContention(reader)
        this.#resize(account, moreBytes)
      },
    })
  }

  /**
   * Waits for memory after `lease` granted none. Calls back once: when memory is available, at the timeout, or when the
   * connection closes. The callback must call `lease` synchronously.
   * @returns a function that ends the wait early and runs the callback
   */
  wait(
    reader: FetchConnection,
    { priority, timeoutMs }: { readonly priority: ReadPriority; readonly timeoutMs: number },
    callback: () => void,
  ): () => void {
    const account = this.#account(reader, priority)
    const end = (): void => {
      if (!account.waiting.delete(end)) return
      timer.cancel()
      this.#waitingRequestCount--
      account.lastWaitEndMs = this.#clock.monotonicMs()
      callback()
    }
    const timer = this.#clock.setTimer(reader.isOpen ? Math.max(timeoutMs, MEMORY_WAIT_MIN_MS) : 0, end)
    this.#waitingRequestCount++
    this.#waitCount++
    account.waiting.add(end)
    if (reader.isOpen && this.#freeBytes(account.pool) <= 0) this.#enqueue(account)
    return end
  }

  #account(reader: FetchConnection, priority: ReadPriority): MemoryAccount {
    const pool = this.#pools.find((pool) => pool.priority === priority)!
    const known = pool.accounts.get(reader)
    if (known !== undefined) return known
    const unsent = new UnsentResponses(this.#clock)
    const account: MemoryAccount = {
      reader,
      pool,
      heldBytes: 0,
      unsent,
      waiting: new Set(),
      lastWaitEndMs: 0,
    }
    pool.accounts.set(reader, account)
    // The connection's memory stays counted after the close, until its reads finish and the socket drops its unsent bytes.
    reader.onClose(() => {
      this.#contendingReaders.delete(reader)
      pool.accounts.delete(reader)
      pool.queue.delete(account)
      for (const end of account.waiting) end()
      if (this.#pools.some(({ accounts }) => accounts.size > 0)) return
      this.#checkTimer?.cancel()
      this.#checkTimer = null
    })
    return account
  }

  #freeBytes(pool: PriorityPool): number {
    let bytes = this.limitBytes
    for (const other of this.#pools)
      if (other !== pool) bytes -= Math.max(other.usedBytes, other.reservedBytes)
    return Math.floor(Math.max(bytes, pool.reservedBytes) - pool.usedBytes)
  }

  /** The size limit for the account's next response; 0 if it must wait. */
  #allowance(account: MemoryAccount): number {
    const { pool, heldBytes } = account
    const freeBytes = this.#freeBytes(pool)
    if (freeBytes <= 0) return pool.priority === 'follower' && heldBytes === 0 ? GRANT_MIN_BYTES : 0
    const others = pool.active.size - Number(heldBytes > 0) + pool.queue.size
    // The + 2 counts this reader and keeps one share free for a new one.
    const fairBytes = Math.floor((freeBytes + heldBytes) / (others + 2))
    const shareBytes = Math.min(Math.max(fairBytes, GRANT_MIN_BYTES), SHARE_MAX_BYTES)
    return heldBytes >= shareBytes
      ? 0
      : Math.min(Math.max(shareBytes - heldBytes, GRANT_MIN_BYTES), freeBytes)
  }

  #resize(account: MemoryAccount, moreBytes: number): void {
    const { pool } = account
    account.heldBytes += moreBytes
    pool.usedBytes += moreBytes
    if (account.heldBytes > 0) pool.active.add(account)
    else pool.active.delete(account)
    if (account.waiting.size === 0) {
      if (moreBytes > 0) pool.queue.delete(account)
    } else if (moreBytes < 0) this.#enqueue(account)
    if (moreBytes < 0 && this.#waitingRequestCount > 0) this.#resumeWaiters()
  }

  #enqueue(account: MemoryAccount): void {
    account.pool.queue.add(account)
    this.#recordContention(account.reader)
  }

  /** Resumes waiting requests one by one, so that each sees the memory that the previous ones took. */
  #resumeWaiters(): void {
    if (this.#isResumingWaiters) return
    this.#isResumingWaiters = true
    try {
      for (const pool of this.#pools) this.#resumeWaitersIn(pool)
    } finally {
      this.#isResumingWaiters = false
    }
  }

  #resumeWaitersIn(pool: PriorityPool): void {
    for (const account of pool.queue) {
      if (pool.priority !== 'follower' && this.#freeBytes(pool) <= 0) return
      const [end] = account.waiting
      if (end === undefined) continue
      pool.queue.delete(account)
      // A connection that has used up its own share is queued again when one of its responses is sent.
      if (this.#allowance(account) === 0) continue
      end()
      if (account.waiting.size > 0) pool.queue.add(account)
    }
  }

  #recordContention(reader: FetchConnection): void {
    if (!reader.isOpen) return
    this.#contendingReaders.add(reader)
    // After an event loop stall, let socket I/O run first. Otherwise every reader would look stalled.
    this.#checkTimer ??= setTimerAfterIo(this.#clock, CHECK_INTERVAL_MS, () => this.#checkContention())
  }

  #checkContention(): void {
    this.#checkTimer = null
    const nowMs = this.#clock.monotonicMs()
    for (const pool of this.#pools) {
      for (const account of pool.queue)
        if (account.waiting.size === 0 && nowMs - account.lastWaitEndMs >= QUEUE_POSITION_TTL_MS)
          pool.queue.delete(account)
      if (pool.priority !== 'follower') this.#disconnectSlowReaders(pool)
    }
    this.#contendingReaders.clear()
    for (const { queue } of this.#pools) for (const { reader } of queue) this.#recordContention(reader)
  }

  #disconnectSlowReaders(pool: PriorityPool): void {
    let unsentBytes = 0
    for (const { unsent } of pool.active) unsentBytes += unsent.bytes
    // Disconnecting slow readers helps only if unsent responses hold at least half of the memory.
    if (unsentBytes < (this.#freeBytes(pool) + pool.usedBytes) / 2) return
    for (const { reader, unsent } of [...pool.active]) {
      if (this.#contendingReaders.size === Number(this.#contendingReaders.has(reader))) continue
      const slowReader = unsent.disconnectIfSlow()
      if (slowReader === null) continue
      this.#disconnectCount++
      this.#warnings.warn('slow-reader-disconnected', slowReader)
    }
  }
}

function newPool(priority: ReadPriority, reservedBytes: number): PriorityPool {
  return { priority, reservedBytes, usedBytes: 0, accounts: new Map(), active: new Set(), queue: new Set() }
}
