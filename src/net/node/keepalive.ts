import { setTimerAfterIo } from '../../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import {
  KEEPALIVE_INTERVAL_MS,
  KEEPALIVE_TIMEOUT_MS,
  UNFINISHED_MESSAGE_PROGRESS_BYTES,
} from '../../model/limits.ts'

export interface KeepaliveOptions {
  readonly clock: Clock
  /** All bytes the socket has received so far. */
  readonly bytesRead: () => number
  /** All bytes the socket was given to send so far. */
  readonly bytesWritten?: () => number
  readonly ping: () => void
  /** Called once, when the other end is considered dead. */
  readonly onDead: (why: string) => void
}

/**
 * Detects a dead end of a socket, such as a host that lost power and sends no FIN. It pings after every KEEPALIVE_INTERVAL_MS without
 * a message. An end without a sign of life for KEEPALIVE_TIMEOUT_MS is dead. While a message is unfinished, only its progress counts: a
 * message that arrives byte by byte, with a pong now and then, would otherwise hold its memory for ever (SEC-02, SEC-07).
 */
export class Keepalive {
  readonly #options: KeepaliveOptions
  #timer: Timer
  #aliveAtMs: number
  #bytesAtTick = 0
  #writtenAtTick = 0
  #messages = 0
  #controls = 0
  #controlBytes = 0
  /** Bytes of the unfinished message, estimated from outside of ws. */
  #unfinishedBytes = 0

  constructor(options: KeepaliveOptions) {
    this.#options = options
    this.#aliveAtMs = options.clock.monotonicMs()
    this.#bytesAtTick = options.bytesRead()
    this.#timer = this.#nextTick()
  }

  /** A whole message has arrived. */
  messageReceived(): void {
    this.#messages++
  }

  /** A ping or pong has arrived. @param bytes its size with the frame head */
  controlReceived(bytes: number): void {
    this.#controls++
    this.#controlBytes += bytes
  }

  stop(): void {
    this.#timer.cancel()
  }

  #nextTick(): Timer {
    return setTimerAfterIo(this.#options.clock, KEEPALIVE_INTERVAL_MS, () => this.#tick())
  }

  #tick(): void {
    const { clock, bytesRead, bytesWritten, ping, onDead } = this.#options
    const nowMs = clock.monotonicMs()
    const bytes = bytesRead()
    if (this.#showsLife(bytes - this.#bytesAtTick - this.#controlBytes)) this.#aliveAtMs = nowMs
    const isQuiet = this.#messages === 0
    this.#bytesAtTick = bytes
    this.#messages = 0
    this.#controls = 0
    this.#controlBytes = 0
    if (nowMs - this.#aliveAtMs >= KEEPALIVE_TIMEOUT_MS) {
      const silence = `${Math.round(nowMs - this.#aliveAtMs)} ms`
      onDead(
        this.#unfinishedBytes > 0
          ? `a message has made no progress for ${silence}`
          : `no sign of life for ${silence}`,
      )
      return
    }
    // The pings of the other end may wait behind a long download, and then only a ping from here shows that this end is alive.
    if (isQuiet || bytesWritten?.() === this.#writtenAtTick) ping()
    this.#writtenAtTick = bytesWritten?.() ?? 0
    this.#timer = this.#nextTick()
  }

  /** @param dataBytes bytes received since the last tick, without pings and pongs */
  #showsLife(dataBytes: number): boolean {
    if (this.#messages > 0) {
      // The start of a next message in the same read is not counted; it is at most one read of 64 KiB.
      this.#unfinishedBytes = 0
      return true
    }
    this.#unfinishedBytes += dataBytes
    if (this.#unfinishedBytes > 0) return dataBytes >= UNFINISHED_MESSAGE_PROGRESS_BYTES
    return this.#controls > 0
  }
}
