import { REQUESTS_IN_FLIGHT_MAX } from '../model/limits.ts'
import type { Frame } from '../protocol/wire/frame.ts'
import { CLOSE_CODES } from './close-codes.ts'
import type { ResponseOutput, SendQueue } from './pending-response.ts'
import type { Channel } from './transport.ts'

/** The requests of one connection that are being served. Their number is bounded, and the payloads of parked ones are counted. */
export class ServedRequests implements ResponseOutput {
  readonly #channel: Channel
  #requests = 0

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

  /** Whether few places are left. */
  get isCrowded(): boolean {
    return this.#requests >= 0.75 * REQUESTS_IN_FLIGHT_MAX
  }

  /** Stops or resumes reading requests, where the channel can. */
  setPaused(isPaused: boolean): void {
    this.#channel.setPaused?.(isPaused)
  }

  /** Takes a place. @returns false when REQUESTS_IN_FLIGHT_MAX are taken */
  begin(): boolean {
    if (this.#requests >= REQUESTS_IN_FLIGHT_MAX) return false
    this.#requests++
    return true
  }

  /** Frees the place of a request. */
  end(): void {
    this.#requests--
  }

  /** Counts the payload of a parked request, which stays in memory until the answer. */
  hold({ payload }: Frame): void {
    if (payload.length > 0) this.#channel.requestBytes?.hold(payload.length)
  }

  /** Undoes `hold` once the request is answered. */
  free({ payload }: Frame): void {
    if (payload.length > 0) this.#channel.requestBytes?.free(payload.length)
  }
}
