import { setTimerAfterIo } from '../../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import {
  KEEPALIVE_INTERVAL_MS,
  KEEPALIVE_TIMEOUT_MS,
  UNFINISHED_MESSAGE_PROGRESS_BYTES,
} from '../../model/limits.ts'

export interface KeepaliveOptions {
  readonly clock: Clock
  readonly bytesRead: () => number
  readonly bytesWritten?: () => number
  readonly ping: () => void
  readonly onDead: (reason: string) => void
}

/**
 * Detects a dead remote end, such as a host that lost power and sent no FIN. Pings after each KEEPALIVE_INTERVAL_MS without a
 * message, and gives up after KEEPALIVE_TIMEOUT_MS without activity. While a message is incomplete only its progress counts:
 * otherwise a trickled message with occasional pongs would hold its memory forever (SEC-02, SEC-07).
 */
export class Keepalive {
  readonly #options: KeepaliveOptions
  #timer: Timer
  #aliveAtMs: number
  #bytesReadAtTick = 0
  #bytesWrittenAtTick = 0
  #messagesSinceTick = 0
  #controlFramesSinceTick = 0
  #controlBytes = 0
  /** Bytes received of the incomplete message; an estimate, since ws does not expose them. */
  #unfinishedBytes = 0

  constructor(options: KeepaliveOptions) {
    this.#options = options
    this.#aliveAtMs = options.clock.monotonicMs()
    this.#bytesReadAtTick = options.bytesRead()
    this.#timer = this.#nextTick()
  }

  messageReceived(): void {
    this.#messagesSinceTick++
  }

  /** Called for each ping or pong received; `bytes` includes the frame header. */
  controlReceived(bytes: number): void {
    this.#controlFramesSinceTick++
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
    if (this.#isAlive(bytes - this.#bytesReadAtTick - this.#controlBytes)) this.#aliveAtMs = nowMs
    const isQuiet = this.#messagesSinceTick === 0
    this.#bytesReadAtTick = bytes
    this.#messagesSinceTick = 0
    this.#controlFramesSinceTick = 0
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
    // Also ping if nothing was written since the last tick: the remote end's own pings may be stuck behind a large message that
    // it is sending, so it needs ours to know that this end is alive.
    if (isQuiet || bytesWritten?.() === this.#bytesWrittenAtTick) ping()
    this.#bytesWrittenAtTick = bytesWritten?.() ?? 0
    this.#timer = this.#nextTick()
  }

  /**
   * Whether the remote end showed a sign of life since the last tick.
   * @param dataBytes bytes received since the last tick, without pings and pongs
   */
  #isAlive(dataBytes: number): boolean {
    if (this.#messagesSinceTick > 0) {
      // A message has completed. Bytes of the next one in the same socket read (at most 64 KiB) go uncounted.
      this.#unfinishedBytes = 0
      return true
    }
    this.#unfinishedBytes += dataBytes
    if (this.#unfinishedBytes > 0) return dataBytes >= UNFINISHED_MESSAGE_PROGRESS_BYTES
    return this.#controlFramesSinceTick > 0
  }
}
