// Limits the memory of all responses with records, in both protocols (queued.max.response.bytes). A response holds its bytes from
// before its read until they are sent. A parked fetch holds none. A reader is the connection of a consumer or follower.
//
// - Each priority has a reserve that the others cannot take, and freed memory goes to the highest priority first.
// - A reader's share of the free memory shrinks with the number of readers, so responses get smaller under pressure.
// - While any memory is free, one batch of any size may be read. So each priority can exceed the limit by one batch.
// - A follower whose earlier responses are sent never waits, which adds one batch for each follower.
// - Consumers that hold much memory and do not read are disconnected once others need it (`UnsentResponses`).
import { setTimerAfterIo } from '../../base/async/deadlines.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { LinkedQueue, QueueNode } from '../../base/collections.ts'
import { type Log, type LogFields, RateLimitedLog } from '../../base/log.ts'
import type { PendingResponse, ResponseOutput } from '../../io/net/pending-response.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, OUTPUT_BUFFER_MAX_BYTES } from '../../model/limits.ts'

/** The connection of a consumer or follower, in either protocol. */
export interface FetchConnection {
  readonly isOpen: boolean
  onClose(callback: () => void): () => void
  /** Only on a Kafka connection, where a parked fetch would delay the next request too. */
  delayNextRequest?(delayMs: number): void
}

/** `tailing`: a consumer at the end of its partitions, or a single read that a user probably awaits. `backlog`: other readers. */
export type ReadPriority = 'follower' | 'tailing' | 'backlog'

/** The minimum wait for memory, so that a client with `maxWaitMs` 0 does not spin on empty responses. */
export const MEMORY_WAIT_MIN_MS = 500
/** The smallest response size limit worth granting; less would only add round trips. */
const RESERVATION_MIN_BYTES = 64 * 1024
/**
 * The most response memory that one connection may hold at one priority. Twice this, plus two batches, must fit in the
 * connection's send queue.
 */
const PER_CONNECTION_MAX_BYTES = OUTPUT_BUFFER_MAX_BYTES / 2 - BATCH_ABSOLUTE_MAX_BYTES
const SLOW_READER_CHECK_INTERVAL_MS = 1_000
/** A client that timed out waiting for memory keeps its queue position if it fetches again within this time. */
const QUEUE_POSITION_TTL_MS = 5_000

/** The memory of one priority. Each connection that reads at this priority has an account in it. */
interface PriorityMemoryPool {
  readonly priority: ReadPriority
  readonly reservedBytes: number
  usedBytes: number
  readonly accounts: Map<FetchConnection, ConnectionMemoryAccount>
  readonly accountsHoldingMemory: LinkedQueue<ConnectionMemoryAccount>
  holdingCount: number
  /** The accounts that wait for others to free memory, oldest first. One whose wait has timed out keeps its place for a while. */
  readonly waitingAccounts: Set<ConnectionMemoryAccount>
}

class ConnectionMemoryAccount {
  readonly connection: FetchConnection
  readonly pool: PriorityMemoryPool
  readonly holdingNode = new QueueNode<ConnectionMemoryAccount>(this)
  heldBytes = 0
  readonly unsentResponses: UnsentResponses
  /** One callback for each request that waits for memory, in arrival order. */
  readonly waitingCallbacks = new Set<() => void>()
  lastWaitEndMs = 0

  constructor(connection: FetchConnection, pool: PriorityMemoryPool, clock: Clock) {
    this.connection = connection
    this.pool = pool
    this.unsentResponses = new UnsentResponses(clock)
  }
}

export class ResponseMemoryBudget {
  readonly limitBytes: number
  readonly #clock: Clock
  readonly #warnings: RateLimitedLog
  readonly #pools: readonly PriorityMemoryPool[]
  #waitingRequestCount = 0
  #totalWaitCount = 0
  #disconnectCount = 0
  #isResumingWaiters = false
  /** The connections that got less memory than they requested since the last check for slow consumers. */
  readonly #readersShortOfMemory = new Set<FetchConnection>()
  #contentionCheckTimer: Timer | null = null

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }, maxBytes: number) {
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

  get waitingRequestCount(): number {
    return this.#waitingRequestCount
  }

  get waitCount(): number {
    return this.#totalWaitCount
  }

  get disconnectCount(): number {
    return this.#disconnectCount
  }

  /** Grants memory for one response. The caller must start its reads and resize the reservation synchronously. */
  reserve(reader: FetchConnection, priority: ReadPriority, wantedBytes: number): ResponseMemoryReservation {
    const account = this.#getOrCreateAccount(reader, priority)
    const { pool } = account
    const maxBytes = this.#nextResponseMaxBytes(account)
    const otherHolders = pool.holdingCount - Number(account.heldBytes > 0)
    const isContended = maxBytes < wantedBytes && otherHolders > 0
    return new ResponseMemoryReservation({
      maxBytes,
      freeBytes: this.#freeBytes(pool),
      unsentResponses: account.unsentResponses,
      onResize: (moreBytes) => {
        if (isContended && moreBytes > 0) this.#recordContention(reader)
        this.#adjustHeldBytes(account, moreBytes)
      },
    })
  }

  /**
   * Waits for memory after `reserve` granted none. Calls back once: when memory is available, at the timeout, or when the
   * connection closes. The callback must call `reserve` synchronously.
   * @returns a function that ends the wait early and runs the callback
   */
  wait(
    reader: FetchConnection,
    { priority, timeoutMs }: { readonly priority: ReadPriority; readonly timeoutMs: number },
    callback: () => void,
  ): () => void {
    const account = this.#getOrCreateAccount(reader, priority)
    const end = (): void => {
      if (!account.waitingCallbacks.delete(end)) return
      timer.cancel()
      this.#waitingRequestCount--
      account.lastWaitEndMs = this.#clock.monotonicMs()
      callback()
    }
    const timer = this.#clock.setTimer(reader.isOpen ? Math.max(timeoutMs, MEMORY_WAIT_MIN_MS) : 0, end)
    this.#waitingRequestCount++
    this.#totalWaitCount++
    account.waitingCallbacks.add(end)
    if (reader.isOpen && this.#freeBytes(account.pool) <= 0) this.#enqueueForMemory(account)
    return end
  }

  #getOrCreateAccount(connection: FetchConnection, priority: ReadPriority): ConnectionMemoryAccount {
    const pool = this.#pools.find((pool) => pool.priority === priority)!
    return pool.accounts.get(connection) ?? this.#createAccount(connection, pool)
  }

  #createAccount(connection: FetchConnection, pool: PriorityMemoryPool): ConnectionMemoryAccount {
    const account = new ConnectionMemoryAccount(connection, pool, this.#clock)
    pool.accounts.set(connection, account)
    // The connection's memory stays counted after the close, until its reads finish and the socket drops its unsent bytes.
    connection.onClose(() => {
      this.#readersShortOfMemory.delete(connection)
      pool.accounts.delete(connection)
      pool.waitingAccounts.delete(account)
      for (const end of account.waitingCallbacks) end()
      if (this.#pools.some(({ accounts }) => accounts.size > 0)) return
      this.#contentionCheckTimer?.cancel()
      this.#contentionCheckTimer = null
    })
    return account
  }

  /** What a priority may still take. Each other priority counts with its use or its reserve, whichever is larger. */
  #freeBytes(pool: PriorityMemoryPool): number {
    let bytes = this.limitBytes
    for (let i = 0; i < this.#pools.length; i++) {
      const other = this.#pools[i]!
      if (other !== pool) bytes -= Math.max(other.usedBytes, other.reservedBytes)
    }
    return Math.floor(Math.max(bytes, pool.reservedBytes) - pool.usedBytes)
  }

  /**
   * The size limit for the connection's next response; 0 if the connection must wait for memory. The connection has a fair share of the
   * memory, and waits while it holds all of that share. Otherwise it gets the rest of its share, raised to RESERVATION_MIN_BYTES, but no
   * more than is free.
   */
  #nextResponseMaxBytes(account: ConnectionMemoryAccount): number {
    const { pool, heldBytes } = account
    const freeBytes = this.#freeBytes(pool)
    if (freeBytes <= 0) return pool.priority === 'follower' && heldBytes === 0 ? RESERVATION_MIN_BYTES : 0
    const others = pool.holdingCount - Number(heldBytes > 0) + pool.waitingAccounts.size
    // Divide the memory among the other connections, this one, and one that may arrive later: hence + 2.
    const fairBytes = Math.floor((freeBytes + heldBytes) / (others + 2))
    const shareBytes = Math.min(Math.max(fairBytes, RESERVATION_MIN_BYTES), PER_CONNECTION_MAX_BYTES)
    return heldBytes >= shareBytes
      ? 0
      : Math.min(Math.max(shareBytes - heldBytes, RESERVATION_MIN_BYTES), freeBytes)
  }

  /** An account that takes memory, and has no request waiting, leaves the queue. Freed memory resumes the waiting requests. */
  #adjustHeldBytes(account: ConnectionMemoryAccount, moreBytes: number): void {
    const { pool } = account
    account.heldBytes += moreBytes
    pool.usedBytes += moreBytes
    const isHolding = account.heldBytes > 0
    if (isHolding !== account.holdingNode.isQueued) pool.holdingCount += isHolding ? 1 : -1
    if (isHolding) pool.accountsHoldingMemory.add(account.holdingNode)
    else pool.accountsHoldingMemory.delete(account.holdingNode)
    if (account.waitingCallbacks.size === 0) {
      if (moreBytes > 0) pool.waitingAccounts.delete(account)
    } else if (moreBytes < 0) this.#enqueueForMemory(account)
    if (moreBytes < 0 && this.#waitingRequestCount > 0) this.#resumeWaiters()
  }

  #enqueueForMemory(account: ConnectionMemoryAccount): void {
    account.pool.waitingAccounts.add(account)
    this.#recordContention(account.connection)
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

  #resumeWaitersIn(pool: PriorityMemoryPool): void {
    for (const account of pool.waitingAccounts) {
      if (pool.priority !== 'follower' && this.#freeBytes(pool) <= 0) return
      const [end] = account.waitingCallbacks
      if (end === undefined) continue
      pool.waitingAccounts.delete(account)
      // A connection that already holds its fair share of the memory is queued again when one of its responses is sent.
      if (this.#nextResponseMaxBytes(account) === 0) continue
      end()
      if (account.waitingCallbacks.size > 0) pool.waitingAccounts.add(account)
    }
  }

  #recordContention(reader: FetchConnection): void {
    if (!reader.isOpen) return
    this.#readersShortOfMemory.add(reader)
    // After an event loop stall, let socket I/O run first. Otherwise every reader would look stalled.
    this.#contentionCheckTimer ??= setTimerAfterIo(this.#clock, SLOW_READER_CHECK_INTERVAL_MS, () =>
      this.#checkContention(),
    )
  }

  #checkContention(): void {
    this.#contentionCheckTimer = null
    const nowMs = this.#clock.monotonicMs()
    for (const pool of this.#pools) {
      for (const account of pool.waitingAccounts)
        if (account.waitingCallbacks.size === 0 && nowMs - account.lastWaitEndMs >= QUEUE_POSITION_TTL_MS)
          pool.waitingAccounts.delete(account)
      if (pool.priority !== 'follower') this.#disconnectSlowReaders(pool)
    }
    this.#readersShortOfMemory.clear()
    for (const { waitingAccounts } of this.#pools)
      for (const { connection } of waitingAccounts) this.#recordContention(connection)
  }

  #disconnectSlowReaders(pool: PriorityMemoryPool): void {
    const accounts: ConnectionMemoryAccount[] = []
    for (let node = pool.accountsHoldingMemory.first; node !== null; node = node.next)
      accounts.push(node.value)
    let unsentBytes = 0
    for (const { unsentResponses } of accounts) unsentBytes += unsentResponses.bytes
    // Disconnecting slow readers helps only if unsent responses hold at least half of the memory.
    if (unsentBytes < (this.#freeBytes(pool) + pool.usedBytes) / 2) return
    for (const { connection, unsentResponses } of accounts) {
      const othersShortOfMemory =
        this.#readersShortOfMemory.size - Number(this.#readersShortOfMemory.has(connection))
      if (othersShortOfMemory === 0) continue
      const slowReader = unsentResponses.disconnectIfSlow()
      if (slowReader === null) continue
      this.#disconnectCount++
      this.#warnings.warn('slow-reader-disconnected', slowReader)
    }
  }
}

function newPool(priority: ReadPriority, reservedBytes: number): PriorityMemoryPool {
  return {
    priority,
    reservedBytes,
    usedBytes: 0,
    accounts: new Map(),
    accountsHoldingMemory: new LinkedQueue(),
    holdingCount: 0,
    waitingAccounts: new Set(),
  }
}

/** The overhead of a Uint8Array view and its entry in a socket's send queue. */
const BUFFER_VIEW_OVERHEAD_BYTES = 256

interface ResponseReservationOptions {
  readonly maxBytes: number
  /** The free memory at this response's priority when the reservation was granted. */
  readonly freeBytes: number
  readonly unsentResponses: UnsentResponses
  readonly onResize: (moreBytes: number) => void
}

/** The part of the broker's memory budget for fetch responses that one response holds, until `release` or `releaseWhenSent`. */
export class ResponseMemoryReservation {
  /** The size limit of the response, which its first batch may exceed. 0 means that the reader must wait for memory. */
  readonly maxBytes: number
  readonly #options: ResponseReservationOptions
  #reservedBytes = 0

  constructor(options: ResponseReservationOptions) {
    this.maxBytes = options.maxBytes
    this.#options = options
  }

  resize(bytes: number): void {
    const moreBytes = bytes - this.#reservedBytes
    this.#reservedBytes = bytes
    if (moreBytes !== 0) this.#options.onResize(moreBytes)
  }

  /**
   * The size of a file read's first batch is not known yet, so this holds enough for the largest batch, or all free memory.
   * Otherwise many small reservations could each return a large batch at once.
   */
  resizeForFileRead(bytes: number): void {
    this.resize(Math.max(bytes, Math.min(BATCH_ABSOLUTE_MAX_BYTES, this.#options.freeBytes)))
  }

  release(): void {
    this.resize(0)
  }

  /**
   * Holds the memory until the response is sent, and twice as much with TLS, which keeps an encrypted copy. Releases it at once if
   * `response` is null, as for a caller without a connection.
   */
  releaseWhenSent(response: PendingResponse | null): void {
    if (response === null || this.#reservedBytes === 0) {
      this.release()
      return
    }
    const { unsentResponses } = this.#options
    if (response.output.sendQueue?.isEncrypted === true) this.resize(2 * this.#reservedBytes)
    unsentResponses.add(this.#reservedBytes, response.output)
    response.whenSent(() => {
      unsentResponses.remove(this.#reservedBytes)
      this.release()
    })
  }
}

/** The memory that batches retain. A file read retains its whole buffer; the tail cache shares its buffers. */
export function retainedBytes(batches: readonly Uint8Array[], source: 'file' | 'cache'): number {
  let bytes = 0
  let previous: ArrayBufferLike | null = null
  for (let i = 0; i < batches.length; i++) {
    const view = batches[i]!
    bytes += BUFFER_VIEW_OVERHEAD_BYTES
    if (source === 'cache') bytes += view.length
    else if (view.buffer !== previous) {
      previous = view.buffer
      bytes += previous.byteLength
    }
  }
  return bytes
}

/** The longest time without send progress. It allows several TCP retransmissions, and is well below request timeouts. */
export const NO_SEND_PROGRESS_MAX_MS = 5_000
/** The longest time to send one response, even with steady progress: the default request timeout of clients. */
export const RESPONSE_SEND_MAX_MS = 30_000

/**
 * The responses with records that wait to be sent on one connection. It detects a consumer that leaves them unread for too long. The budget
 * checks that only while other readers lack memory, so a harmless slow consumer stays connected. A disconnected client reconnects and
 * repeats its fetch.
 */
export class UnsentResponses {
  readonly #clock: Clock
  #bytes = 0
  #output: ResponseOutput | null = null
  /** When the oldest response became the next one to be sent. */
  #sendStartedAtMs = 0
  /** The send queue's progress counter, and when that value was first seen; null until the oldest response is first checked. */
  #lastProgress: { readonly progress: number; readonly atMs: number } | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get bytes(): number {
    return this.#bytes
  }

  add(bytes: number, output: ResponseOutput): void {
    if (this.#bytes === 0) {
      this.#output = output
      this.#resetSendTimeouts()
    }
    this.#bytes += bytes
  }

  remove(bytes: number): void {
    this.#bytes -= bytes
    if (this.#bytes > 0) this.#resetSendTimeouts()
  }

  /** Returns the fields to log if it disconnected the reader, else null. */
  disconnectIfSlow(): LogFields | null {
    const output = this.#output
    if (output === null || this.#bytes === 0) return null
    const nowMs = this.#clock.monotonicMs()
    const progress = output.sendQueue?.progress ?? 0
    if (this.#lastProgress?.progress !== progress) this.#lastProgress = { progress, atMs: nowMs }
    const unsentMs = Math.round(nowMs - this.#sendStartedAtMs)
    if (nowMs - this.#lastProgress.atMs < NO_SEND_PROGRESS_MAX_MS && unsentMs < RESPONSE_SEND_MAX_MS)
      return null
    const detail =
      `The client has not read a fetch response within ${unsentMs} ms, and other readers need the memory. ` +
      'Lower its fetch size, or raise queued.max.response.bytes.'
    const fields = { remoteAddress: output.remoteAddress, unsentBytes: this.#bytes, detail }
    this.#output = null
    output.disconnect(detail)
    return fields
  }

  #resetSendTimeouts(): void {
    this.#sendStartedAtMs = this.#clock.monotonicMs()
    this.#lastProgress = null
  }
}

/** A consumer loses the priority of caught-up consumers after this many responses that leave records unread. */
const LAGGING_RESPONSES_MAX = 4

/**
 * The priority of a fetch session, or of a connection's sessionless fetches, when the memory for responses is scarce. Followers come first.
 * Next are `tailing` consumers, which have recently read to the end of their partitions. All other consumers, including new ones, count as
 * reading a `backlog`.
 */
export class ReaderMemoryPriority {
  readonly #isFollower: boolean
  #laggingResponseCount = LAGGING_RESPONSES_MAX

  constructor(isFollower: boolean) {
    this.#isFollower = isFollower
  }

  get current(): ReadPriority {
    if (this.#isFollower) return 'follower'
    return this.#laggingResponseCount < LAGGING_RESPONSES_MAX ? 'tailing' : 'backlog'
  }

  markCaughtUp(): void {
    this.#laggingResponseCount = 0
  }

  /** Called when a fetch response had records but left others unread. */
  recordLaggingResponse(): void {
    this.#laggingResponseCount++
  }
}

interface BudgetedReadOptions {
  readonly budget: ResponseMemoryBudget
  readonly connection: FetchConnection
  readonly response: PendingResponse
  readonly priority: ReadPriority
  /** The first batch may exceed this limit. */
  readonly maxBytes: number
}

/**
 * Runs a single read that is no fetch: it reserves memory first, and releases it once the response is sent. Unlike a fetch, it waits
 * rather than return fewer bytes, because its client may not request the rest.
 * @throws VltavaError SERVER_BUSY if no memory is freed in time, and the errors of the read
 */
export async function readWithinBudget<Result extends { readonly payload: readonly Uint8Array[] }>(
  options: BudgetedReadOptions,
  read: () => Promise<Result>,
): Promise<Result> {
  const { budget, connection, priority, response } = options
  const reservation =
    tryReserveMemory(options) ??
    (await new Promise<ResponseMemoryReservation | null>((resolve) => {
      budget.wait(connection, { priority, timeoutMs: MEMORY_WAIT_MIN_MS }, () =>
        resolve(tryReserveMemory(options)),
      )
    }))
  if (reservation === null)
    throw new VltavaError(
      'SERVER_BUSY',
      'The memory for responses is in use. Try again, or raise queued.max.response.bytes of the broker.',
    )
  try {
    const result = await read()
    // Assume a file read, which retains its whole buffer: it is not known here whether the batches came from a file or the cache.
    reservation.resize(retainedBytes(result.payload, 'file'))
    reservation.releaseWhenSent(response)
    return result
  } catch (error) {
    reservation.release()
    throw error
  }
}

function tryReserveMemory(options: BudgetedReadOptions): ResponseMemoryReservation | null {
  const { budget, connection, priority, maxBytes } = options
  const reservation = budget.reserve(connection, priority, maxBytes)
  if (reservation.maxBytes === 0 || !connection.isOpen) return null
  reservation.resizeForFileRead(maxBytes)
  return reservation
}
