import type { Frame } from '../../formats/protocol/wire/frame.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'
import { CLOSE_CODES } from './close-codes.ts'
import type { ResponseOutput, SendQueue } from './pending-response.ts'
import type { Channel } from './transport.ts'

/** Limits one connection's incoming requests in progress, and accounts for their payload memory. */
export class InboundRequestTracker implements ResponseOutput {
  readonly #channel: Channel
  #inFlightCount = 0

  constructor(channel: Channel) {
    this.#channel = channel
  }

  get remoteAddress(): string {
    return this.#channel.remoteAddress
  }

  get sendQueue(): SendQueue | null {
    return this.#channel.sendQueue ?? null
  }

  disconnect(reason: string): void {
    this.#channel.abort({ code: CLOSE_CODES.OUTPUT_OVERFLOW.code, reason })
  }

  get isNearLimit(): boolean {
    return this.#inFlightCount >= 0.75 * REQUESTS_IN_FLIGHT_MAX
  }

  setPaused(isPaused: boolean): void {
    this.#channel.setPaused?.(isPaused)
  }

  /** Counts a request as in flight, or returns false at REQUESTS_IN_FLIGHT_MAX. */
  begin(): boolean {
    if (this.#inFlightCount >= REQUESTS_IN_FLIGHT_MAX) return false
    this.#inFlightCount++
    return true
  }

  end(): void {
    this.#inFlightCount--
  }

  reservePayloadMemory({ payload }: Frame): void {
    if (payload.length > 0) this.#channel.requestBytes?.hold(payload.length)
  }

  releasePayloadMemory({ payload }: Frame): void {
    if (payload.length > 0) this.#channel.requestBytes?.free(payload.length)
  }
}
