// Limits request memory across all connections, like Kafka's queued.max.request.bytes. While any memory is free, a request of any
// size is admitted. Once it is exhausted, client sockets are paused.
import { setTimerAfterIo } from '../../../base/async/deadlines.ts'
import type { Clock } from '../../../base/clock.ts'
import { KEEPALIVE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import type { MemoryUse } from '../../../model/memory-budgets.ts'
import type { RequestMemoryTracker } from '../transport.ts'

/**
 * How often a paused socket sends a keepalive. A client that receives nothing for 500 ms tries another connection
 * (stuck-connection-replacer.ts), and gives up after KEEPALIVE_TIMEOUT_MS.
 */
export const PAUSED_KEEPALIVE_INTERVAL_MS = 200
/** How long one slow upload may keep other clients waiting; less than the clients' request timeout. */
const MESSAGE_RECEIVE_TIMEOUT_MS = KEEPALIVE_TIMEOUT_MS

export interface PausableSocket {
  pause(): void
  resume(): void
  /** Tells the client that the connection is alive, because a paused socket cannot read pings and respond to them. */
  sendKeepalive(): void
  /** Drops the connection. Called if its request arrives too slowly while other connections wait for memory. */
  abort(): void
}

/**
 * Cannot deadlock, because admitted requests never wait for memory: an admitted message is received completely (or aborted if it
 * is slow while others wait), and every request eventually completes.
 */
export class RequestMemoryPool {
  readonly #clock: Clock
  readonly #maxBytes: number
  #usedBytes = 0
  readonly #accountsAwaitingMemory = new Set<ConnectionMemoryAccount>()
  readonly #messageStartMsByAccount = new Map<ConnectionMemoryAccount, number>()
  #isKeepaliveScheduled = false

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock
    this.#maxBytes = maxBytes
  }

  get bytes(): number {
    return this.#usedBytes
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#usedBytes, limitBytes: this.#maxBytes }
  }

  /** The size of the largest allowed request. It scales with the pool's size, because one request may exceed the pool's limit. */
  get requestMaxBytes(): number {
    return Math.max(MESSAGE_MAX_BYTES, 2 * this.#maxBytes)
  }

  get isFull(): boolean {
    return this.#usedBytes >= this.#maxBytes
  }

  hold(bytes: number): void {
    this.#usedBytes += bytes
  }

  free(bytes: number): void {
    this.#usedBytes -= bytes
    for (const account of this.#accountsAwaitingMemory) {
      if (this.isFull) return
      this.#accountsAwaitingMemory.delete(account)
      account.grantMemoryAndResume()
    }
  }

  messageStarted(account: ConnectionMemoryAccount): void {
    this.#messageStartMsByAccount.set(account, this.#clock.monotonicMs())
  }

  messageEnded(account: ConnectionMemoryAccount): void {
    this.#messageStartMsByAccount.delete(account)
  }

  enqueueForMemory(account: ConnectionMemoryAccount): void {
    this.#accountsAwaitingMemory.add(account)
    this.#scheduleKeepalives()
  }

  cancelWait(account: ConnectionMemoryAccount): void {
    this.#accountsAwaitingMemory.delete(account)
  }

  #scheduleKeepalives(): void {
    if (this.#isKeepaliveScheduled) return
    this.#isKeepaliveScheduled = true
    setTimerAfterIo(this.#clock, PAUSED_KEEPALIVE_INTERVAL_MS, () => {
      this.#isKeepaliveScheduled = false
      for (const account of this.#accountsAwaitingMemory) account.socket.sendKeepalive()
      if (this.#accountsAwaitingMemory.size > 0) this.#abortSlowestUpload()
      if (this.#accountsAwaitingMemory.size > 0) this.#scheduleKeepalives()
    })
  }

  #abortSlowestUpload(): void {
    const [first] = this.#messageStartMsByAccount
    if (first === undefined) return
    const [account, sinceMs] = first
    if (this.#clock.monotonicMs() - sinceMs >= MESSAGE_RECEIVE_TIMEOUT_MS) account.socket.abort()
  }
}

/**
 * One client's share of the pool: its partly received message and its requests in progress. `read` pauses the socket if the pool is full or
 * a quota throttles the client. It resumes in `grantMemoryAndResume`, once neither is the case.
 */
export class ConnectionMemoryAccount implements RequestMemoryTracker {
  readonly socket: PausableSocket
  readonly #pool: RequestMemoryPool
  #partialMessageBytes = 0
  #inProgressRequestBytes = 0
  /** The size of the partly received message while the socket is paused for memory or a quota; otherwise null. */
  #bytesAwaitingMemory: number | null = null
  #isThrottled = false

  constructor(pool: RequestMemoryPool, socket: PausableSocket) {
    this.#pool = pool
    this.socket = socket
  }

  hold(bytes: number): void {
    this.#inProgressRequestBytes += bytes
    this.#pool.hold(bytes)
  }

  free(bytes: number): void {
    this.#inProgressRequestBytes -= bytes
    this.#pool.free(bytes)
  }

  /**
   * Called after each socket read. A client that sends only small requests without a payload, as consumers do, never waits.
   * @param unfinishedBytes the size of the partly received message; 0 between messages
   */
  read(unfinishedBytes: number, hasMessageEnded: boolean): void {
    if (this.#bytesAwaitingMemory !== null) {
      // The socket is already paused, but delivered bytes that it had read before.
      this.#bytesAwaitingMemory = unfinishedBytes
      return
    }
    if (hasMessageEnded) this.#setPartialMessageBytes(0)
    const needsMemory = unfinishedBytes + this.#inProgressRequestBytes > 0
    // A message that has its memory already is received to its end, so the socket pauses only before the next one.
    if (this.#partialMessageBytes === 0 && needsMemory && (this.#pool.isFull || this.#isThrottled)) {
      this.#bytesAwaitingMemory = unfinishedBytes
      this.socket.pause()
      if (!this.#isThrottled) this.#pool.enqueueForMemory(this)
    } else if (unfinishedBytes !== this.#partialMessageBytes) {
      this.#setPartialMessageBytes(unfinishedBytes)
    }
  }

  /** While a quota pauses the socket, its partial message holds no pool memory and cannot time out. */
  setThrottled(isThrottled: boolean): void {
    this.#isThrottled = isThrottled
    if (isThrottled) {
      this.#pool.cancelWait(this)
      // Treat the partial message as a new one, so that it gives its memory back and waits.
      if (this.#partialMessageBytes > 0) this.read(this.#partialMessageBytes, true)
    } else if (this.#bytesAwaitingMemory !== null) {
      if (this.#pool.isFull) this.#pool.enqueueForMemory(this)
      else this.grantMemoryAndResume()
    }
  }

  grantMemoryAndResume(): void {
    const bytes = this.#bytesAwaitingMemory ?? 0
    this.#bytesAwaitingMemory = null
    this.#setPartialMessageBytes(bytes)
    this.socket.resume()
  }

  /** Called when the connection closes. Requests in progress keep their memory until they complete. */
  stop(): void {
    this.#pool.cancelWait(this)
    if (this.#bytesAwaitingMemory !== null) this.socket.resume()
    this.#bytesAwaitingMemory = null
    this.#setPartialMessageBytes(0)
  }

  #setPartialMessageBytes(bytes: number): void {
    const before = this.#partialMessageBytes
    this.#partialMessageBytes = bytes
    if (before === 0 && bytes > 0) this.#pool.messageStarted(this)
    if (before > 0 && bytes === 0) this.#pool.messageEnded(this)
    if (bytes > before) this.#pool.hold(bytes - before)
    else if (bytes < before) this.#pool.free(before - bytes)
  }
}
