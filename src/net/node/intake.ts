// Limits the bytes of requests in memory over all connections of a process, as queued.max.request.bytes does in Kafka. While any room
// is left, a request of any size is admitted. After that the sockets of clients are not read.
import { setTimerAfterIo } from '../../base/async/timer-after-io.ts'
import type { Clock } from '../../base/clock.ts'
import { KEEPALIVE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import type { RequestBytes } from '../transport.ts'

/**
 * The interval of signs of life to waiting clients. A client that hears nothing for half a second tries another connection
 * (net/stuck-watch.ts), and gives up after KEEPALIVE_TIMEOUT_MS.
 */
export const SIGN_INTERVAL_MS = 200
/** The longest time in which one message may keep others waiting: less than the request timeout of clients. */
const RECEIVE_MAX_MS = KEEPALIVE_TIMEOUT_MS

/** The socket of a client. */
export interface Source {
  pause(): void
  resume(): void
  /** Sends a sign of life, since a paused socket does not read and answer pings. */
  showLife(): void
  /** Aborts the connection, because its message takes too long. */
  cut(): void
}

export interface IntakeOptions {
  readonly clock: Clock
  readonly maxBytes: number
}

/**
 * Admitted requests never wait, so their room always comes back: an admitted message is received to its end, or aborted if it is slow
 * while others wait, and every served request ends.
 */
export class Intake {
  readonly #clock: Clock
  readonly #maxBytes: number
  #bytes = 0
  /** In the order of arrival. */
  readonly #waiting = new Set<IntakeReader>()
  /** The start of each message that is being received, the oldest first. */
  readonly #receivingSinceMs = new Map<IntakeReader, number>()
  #isSigning = false

  constructor({ clock, maxBytes }: IntakeOptions) {
    this.#clock = clock
    this.#maxBytes = maxBytes
  }

  /** Bytes of messages that are being received or served. */
  get bytes(): number {
    return this.#bytes
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#bytes, limitBytes: this.#maxBytes }
  }

  /** One request may exceed the limit by its whole size, so that size follows the limit. The largest native message always fits. */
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
    for (const reader of this.#waiting) {
      if (this.isFull) return
      this.#waiting.delete(reader)
      reader.letIn()
    }
  }

  /** For a reader: a message has begun. */
  began(reader: IntakeReader): void {
    this.#receivingSinceMs.set(reader, this.#clock.monotonicMs())
  }

  /** For a reader: the message is complete or aborted. */
  ended(reader: IntakeReader): void {
    this.#receivingSinceMs.delete(reader)
  }

  /** For a reader: waits until room is free, and calls its `letIn` then. */
  wait(reader: IntakeReader): void {
    this.#waiting.add(reader)
    this.#sign()
  }

  /** For a reader: stops waiting. */
  leave(reader: IntakeReader): void {
    this.#waiting.delete(reader)
  }

  #sign(): void {
    if (this.#isSigning) return
    this.#isSigning = true
    setTimerAfterIo(this.#clock, SIGN_INTERVAL_MS, () => {
      this.#isSigning = false
      for (const reader of this.#waiting) reader.source.showLife()
      if (this.#waiting.size > 0) this.#cutSlowest()
      if (this.#waiting.size > 0) this.#sign()
    })
  }

  #cutSlowest(): void {
    const [first] = this.#receivingSinceMs
    if (first === undefined) return
    const [reader, sinceMs] = first
    if (this.#clock.monotonicMs() - sinceMs >= RECEIVE_MAX_MS) reader.source.cut()
  }
}

/** The share of one client: its unfinished message and the requests that are being served. */
export class IntakeReader implements RequestBytes {
  readonly source: Source
  readonly #intake: Intake
  #receivingBytes = 0
  #servedBytes = 0
  /** The size of the message that waits for room; null while none waits. */
  #waitingBytes: number | null = null
  #isAside = false

  constructor(intake: Intake, source: Source) {
    this.#intake = intake
    this.source = source
  }

  hold(bytes: number): void {
    this.#servedBytes += bytes
    this.#intake.hold(bytes)
  }

  free(bytes: number): void {
    this.#servedBytes -= bytes
    this.#intake.free(bytes)
  }

  /**
   * Called after each read of the socket. A client that sends only small requests without a payload, as consumers do, never waits.
   * @param unfinishedBytes the size of the message that has arrived in part; 0 between two messages
   * @param isOther whether a message ended since the last read
   */
  read(unfinishedBytes: number, isOther: boolean): void {
    if (this.#waitingBytes !== null) {
      // These bytes were read before the socket paused.
      this.#waitingBytes = unfinishedBytes
      return
    }
    if (isOther) this.#receive(0)
    const sendsMuch = unfinishedBytes + this.#servedBytes > 0
    if (this.#receivingBytes === 0 && sendsMuch && (this.#intake.isFull || this.#isAside)) {
      this.#waitingBytes = unfinishedBytes
      this.source.pause()
      if (!this.#isAside) this.#intake.wait(this)
    } else if (unfinishedBytes !== this.#receivingBytes) {
      this.#receive(unfinishedBytes)
    }
  }

  /** While a quota pauses the socket, its unfinished message takes no room and is not cut as slow. Afterwards it queues anew. */
  setAside(isAside: boolean): void {
    this.#isAside = isAside
    if (isAside) {
      this.#intake.leave(this)
      if (this.#receivingBytes > 0) this.read(this.#receivingBytes, true)
    } else if (this.#waitingBytes !== null) {
      if (this.#intake.isFull) this.#intake.wait(this)
      else this.letIn()
    }
  }

  /** For the intake. */
  letIn(): void {
    const bytes = this.#waitingBytes ?? 0
    this.#waitingBytes = null
    this.#receive(bytes)
    this.source.resume()
  }

  /** The connection has closed. Its requests are still served to their end. */
  stop(): void {
    this.#intake.leave(this)
    if (this.#waitingBytes !== null) this.source.resume()
    this.#waitingBytes = null
    this.#receive(0)
  }

  #receive(bytes: number): void {
    const before = this.#receivingBytes
    this.#receivingBytes = bytes
    if (before === 0 && bytes > 0) this.#intake.began(this)
    if (before > 0 && bytes === 0) this.#intake.ended(this)
    if (bytes > before) this.#intake.hold(bytes - before)
    else if (bytes < before) this.#intake.free(before - bytes)
  }
}
