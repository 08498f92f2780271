// Limits request memory across all connections, like Kafka's queued.max.request.bytes. While any memory is free, a request of any
// size is admitted. Once it is exhausted, client sockets are paused.
import { setTimerAfterIo } from '../../base/async/timer-after-io.ts'
import type { Clock } from '../../base/clock.ts'
import { KEEPALIVE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { RequestMemoryTracker } from '../transport.ts'

/**
 * How often a paused socket sends a keepalive. A client that receives nothing for 500 ms tries another connection
 * (stuck-connection-replacer.ts), and gives up after KEEPALIVE_TIMEOUT_MS.
 */
export const PAUSED_KEEPALIVE_MS = 200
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

export interface RequestMemoryOptions {
  readonly clock: Clock
  readonly maxBytes: number
}

/**
 * Cannot deadlock, because admitted requests never wait for memory: an admitted message is received completely (or aborted if it
 * is slow while others wait), and every request eventually completes.
 */
export class RequestMemoryPool {
  readonly #clock: Clock
  readonly #maxBytes: number
  #bytes = 0
  readonly #accountsAwaitingMemory = new Set<ConnectionMemoryAccount>()
  readonly #messageStartMsByAccount = new Map<ConnectionMemoryAccount, number>()
  #isTickScheduled = false

  constructor({ clock, maxBytes }: RequestMemoryOptions) {
    this.#clock = clock
    this.#maxBytes = maxBytes
  }

  get bytes(): number {
    return this.#bytes
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#bytes, limitBytes: this.#maxBytes }
  }

  /** The size of the largest allowed request. It scales with the pool's size, because one request may exceed the pool's limit. */
  get requestMaxBytes(): number {
    return Math.max(MESSAGE_MAX_BYTES, 2 * this.#maxBytes)
  }

  get isFull(): boolean {
    return this.#bytes >= this.#maxBytes
  }

  hold(bytes: number): void {
    this.#bytes += bytes
  }

  free(bytes: number): void {
    this.#bytes -= bytes
    for (const account of this.#accountsAwaitingMemory) {
      if (this.isFull) return
      this.#accountsAwaitingMemory.delete(account)
      account.admit()
    }
  }

  messageStarted(account: ConnectionMemoryAccount): void {
    this.#messageStartMsByAccount.set(account, this.#clock.monotonicMs())
  }

  messageEnded(account: ConnectionMemoryAccount): void {
    this.#messageStartMsByAccount.delete(account)
  }

  wait(account: ConnectionMemoryAccount): void {
    this.#accountsAwaitingMemory.add(account)
    this.#scheduleTick()
  }

  cancelWait(account: ConnectionMemoryAccount): void {
    this.#accountsAwaitingMemory.delete(account)
  }

  #scheduleTick(): void {
    if (this.#isTickScheduled) return
    this.#isTickScheduled = true
    setTimerAfterIo(this.#clock, PAUSED_KEEPALIVE_MS, () => {
      this.#isTickScheduled = false
      for (const account of this.#accountsAwaitingMemory) account.source.sendKeepalive()
      if (this.#accountsAwaitingMemory.size > 0) this.#abortSlowestUpload()
      if (this.#accountsAwaitingMemory.size > 0) this.#scheduleTick()
    })
  }

  #abortSlowestUpload(): void {
    const [first] = this.#messageStartMsByAccount
    if (first === undefined) return
    const [account, sinceMs] = first
    if (this.#clock.monotonicMs() - sinceMs >= MESSAGE_RECEIVE_TIMEOUT_MS) account.source.abort()
  }
}

/** One client's share of the pool: its partly received message and its requests in progress. */
export class ConnectionMemoryAccount implements RequestMemoryTracker {
  readonly source: PausableSocket
  readonly #pool: RequestMemoryPool
  #receivingBytes = 0
  #inProgressRequestBytes = 0
  #bytesAwaitingMemory: number | null = null
  #isThrottled = false

  constructor(pool: RequestMemoryPool, source: PausableSocket) {
    this.#pool = pool
    this.source = source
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
    if (hasMessageEnded) this.#setReceivingBytes(0)
    const needsMemory = unfinishedBytes + this.#inProgressRequestBytes > 0
    if (this.#receivingBytes === 0 && needsMemory && (this.#pool.isFull || this.#isThrottled)) {
      this.#bytesAwaitingMemory = unfinishedBytes
      this.source.pause()
      if (!this.#isThrottled) this.#pool.wait(this)
    } else if (unfinishedBytes !== this.#receivingBytes) {
      this.#setReceivingBytes(unfinishedBytes)
    }
  }

  /** While a quota pauses the socket, its partial message holds no pool memory and cannot time out. */
  setThrottled(isThrottled: boolean): void {
    this.#isThrottled = isThrottled
    if (isThrottled) {
      this.#pool.cancelWait(this)
      if (this.#receivingBytes > 0) this.read(this.#receivingBytes, true)
    } else if (this.#bytesAwaitingMemory !== null) {
      if (this.#pool.isFull) this.#pool.wait(this)
      else this.admit()
    }
  }

  admit(): void {
    const bytes = this.#bytesAwaitingMemory ?? 0
    this.#bytesAwaitingMemory = null
    this.#setReceivingBytes(bytes)
    this.source.resume()
  }

  /** Called when the connection closes. Requests in progress keep their memory until they complete. */
  stop(): void {
    this.#pool.cancelWait(this)
    if (this.#bytesAwaitingMemory !== null) this.source.resume()
    this.#bytesAwaitingMemory = null
    this.#setReceivingBytes(0)
  }

  #setReceivingBytes(bytes: number): void {
    const before = this.#receivingBytes
    this.#receivingBytes = bytes
    if (before === 0 && bytes > 0) this.#pool.messageStarted(this)
    if (before > 0 && bytes === 0) this.#pool.messageEnded(this)
    if (bytes > before) this.#pool.hold(bytes - before)
    else if (bytes < before) this.#pool.free(before - bytes)
  }
}
