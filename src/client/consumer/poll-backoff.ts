// Pauses between fetches that come back early and empty. A broker normally holds a fetch until it has records. But once its memory budget
// `waiting_fetches` or `key_filters` is used up, it responds at once. The client must then do the waiting itself, or both would spin.

import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { fetch } from '../../formats/protocol/fetch.ts'
import { HEADER_BYTES, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import type { ReceivedMessage } from '../../io/net/connection.ts'

/** The pause after any empty response that arrived before `maxWaitMs`. */
export const EMPTY_RESPONSE_BACKOFF_MS = 5
const BACKOFF_MAX_MS = 1_000
const BACKOFF_FACTOR = 4

type Partitions = ResponseOf<typeof fetch>['partitions']

/**
 * The pause after a response that came early and brought nothing. A broker holds a throttled fetch for up to a second, but returns
 * it at once if `throttled_requests` is used up. The client then waits for the rest of that time.
 */
export function emptyResponsePauseMs(
  { throttleMs = 0 }: ReceivedMessage<unknown>,
  elapsedMs: number,
): number {
  return Math.max(EMPTY_RESPONSE_BACKOFF_MS, Math.min(throttleMs, BACKOFF_MAX_MS - elapsedMs))
}

/** For the sessionless fetches of one reader at one broker. */
export class PollBackoff {
  /** Whether the last response had nothing for the reader, and left nothing to fetch. */
  isIdle = false
  #nextMs = EMPTY_RESPONSE_BACKOFF_MS

  /** Returns the pause before the next fetch. It never outlasts the wait that the reader had asked for. */
  afterResponse(partitions: Partitions, payload: Uint8Array, maxWaitMs: number, elapsedMs: number): number {
    this.isIdle = isIdleResponse(partitions, payload)
    if (!this.isIdle || elapsedMs >= maxWaitMs / 2) {
      this.#nextMs = EMPTY_RESPONSE_BACKOFF_MS
      return 0
    }
    const pauseMs = this.#nextMs
    this.#nextMs = Math.min(BACKOFF_FACTOR * pauseMs, BACKOFF_MAX_MS)
    return Math.min(pauseMs, maxWaitMs - elapsedMs)
  }
}

/** A filtered response skips the records of other keys with an empty batch. */
function isIdleResponse(partitions: Partitions, payload: Uint8Array): boolean {
  let end = 0
  return partitions.every(({ error, batchesBytes, highWatermark }) => {
    const start = end
    end += batchesBytes
    if (batchesBytes !== HEADER_BYTES) return batchesBytes === 0 && error === null
    return recordsCountOf(payload, start) === 0 && nextOffsetOf(payload, start) >= highWatermark
  })
}
