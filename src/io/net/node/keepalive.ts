import { setTimerAfterIo } from '../../../base/async/deadlines.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import {
  KEEPALIVE_INTERVAL_MS,
  KEEPALIVE_TIMEOUT_MS,
  UNFINISHED_MESSAGE_PROGRESS_BYTES,
} from '../../../model/limits.ts'

interface KeepaliveOptions {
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
  #lastSignOfLifeAtMs: number
  #bytesReadAtLastTick = 0
  #bytesWrittenAtLastTick = 0
  #messagesSinceTick = 0
  #controlFramesSinceTick = 0
  #pingPongBytesSinceTick = 0
  /** Bytes received of the incomplete message; an estimate, since ws does not expose them. */
  #partialMessageBytes = 0

  constructor(options: KeepaliveOptions) {
    this.#options = options
    this.#lastSignOfLifeAtMs = options.clock.monotonicMs()
    this.#bytesReadAtLastTick = options.bytesRead()
    this.#timer = this.#scheduleNextTick()
  }

  messageReceived(): void {
    this.#messagesSinceTick++
  }

  /** Called for each ping or pong received; `bytes` includes the frame header. */
  pingOrPongReceived(bytes: number): void {
    this.#controlFramesSinceTick++
    this.#pingPongBytesSinceTick += bytes
  }

  stop(): void {
    this.#timer.cancel()
  }

  #scheduleNextTick(): Timer {
    return setTimerAfterIo(this.#options.clock, KEEPALIVE_INTERVAL_MS, () => this.#tick())
  }

  #tick(): void {
    const { clock, bytesRead, bytesWritten, ping, onDead } = this.#options
    const nowMs = clock.monotonicMs()
    const bytes = bytesRead()
    if (this.#recordProgress(bytes - this.#bytesReadAtLastTick - this.#pingPongBytesSinceTick))
      this.#lastSignOfLifeAtMs = nowMs
    const isQuiet = this.#messagesSinceTick === 0
    this.#bytesReadAtLastTick = bytes
    this.#messagesSinceTick = 0
    this.#controlFramesSinceTick = 0
    this.#pingPongBytesSinceTick = 0
    if (nowMs - this.#lastSignOfLifeAtMs >= KEEPALIVE_TIMEOUT_MS) {
      const silence = `${Math.round(nowMs - this.#lastSignOfLifeAtMs)} ms`
      onDead(
        this.#partialMessageBytes > 0
          ? `a message has made no progress for ${silence}`
          : `no sign of life for ${silence}`,
      )
      return
    }
    // Also ping if nothing was written since the last tick: the remote end's own pings may be stuck behind a large message that
    // it is sending, so it needs ours to know that this end is alive.
    if (isQuiet || bytesWritten?.() === this.#bytesWrittenAtLastTick) ping()
    this.#bytesWrittenAtLastTick = bytesWritten?.() ?? 0
    this.#timer = this.#scheduleNextTick()
  }

  /** Returns whether there was a sign of life since the last tick. `dataBytes` counts the bytes received, without pings and pongs. */
  #recordProgress(dataBytes: number): boolean {
    if (this.#messagesSinceTick > 0) {
      // A message has completed. Bytes of the next one in the same socket read (at most 64 KiB) go uncounted.
      this.#partialMessageBytes = 0
      return true
    }
    this.#partialMessageBytes += dataBytes
    if (this.#partialMessageBytes > 0) return dataBytes >= UNFINISHED_MESSAGE_PROGRESS_BYTES
    return this.#controlFramesSinceTick > 0
  }
}
