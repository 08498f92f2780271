// Detects consumers that leave their responses unread for too long. The response memory budget checks only while other readers
// lack memory, so a harmless slow consumer stays connected. A disconnected client reconnects and repeats its fetch.
import type { Clock } from '../../base/clock.ts'
import type { LogFields } from '../../base/log.ts'
import type { ResponseOutput } from '../../io/net/pending-response.ts'

/** The longest time without send progress. It allows several TCP retransmissions, and is well below request timeouts. */
export const NO_SEND_PROGRESS_MAX_MS = 5_000
/** The longest time to send one response, even with steady progress: the default request timeout of clients. */
export const RESPONSE_SEND_MAX_MS = 30_000

/** The responses with records that wait to be sent on one connection. */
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
