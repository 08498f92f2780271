// What the consumer and the browser's reader decide alike about a fetch response: whether a leader's error is retried, how a final one is
// worded, and how long to pause after an empty response.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import type { fetch } from '../../formats/protocol/fetch.ts'
import { HEADER_BYTES, nextOffsetOf, recordsCountOf } from '../../formats/record/batch-format.ts'
import type { ReceivedMessage } from '../../io/net/connection.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { PartitionPosition, PartitionState } from './subscription-state.ts'

interface FetchErrorLimits {
  readonly requestTimeoutMs: number
  readonly verifyOutOfRangeMs: number
}

/** Makes a broker's CORRUPT_MESSAGE retriable, since its replica may soon be repaired. */
export function retriableIfCorrupt(error: VltavaError): VltavaError {
  if (error.code !== 'CORRUPT_MESSAGE') return error
  return new VltavaError(error.code, error.message, { retriable: true, cause: error })
}

/** Corruption is retried for `requestTimeoutMs`: usually a repair or a leader change fixes it within seconds. */
export function isFetchErrorFinal(
  error: VltavaError,
  failingForMs: number,
  limits: FetchErrorLimits,
): boolean {
  return !error.retriable || (error.code === 'CORRUPT_MESSAGE' && failingForMs >= limits.requestTimeoutMs)
}

/**
 * Whether to believe a leader's OFFSET_OUT_OF_RANGE. An offset below the log start is out of range for every leader. But one beyond the log
 * end may only seem so to a deposed leader, whose log is outdated. A position with a leader epoch is never sent to such a leader, so the
 * error is final for it too.
 * For a position without an epoch, the error must last for `verifyOutOfRangeMs`. If the metadata has not been refreshed since the first
 * such error, it must last for `requestTimeoutMs` more (REP-33).
 */
export function isOutOfRangeFinal(
  position: PartitionPosition,
  logStartOffset: Offset,
  failingForMs: number,
  isRefreshed: boolean,
  { verifyOutOfRangeMs, requestTimeoutMs }: FetchErrorLimits,
): boolean {
  if (position.lastFetchedEpoch >= 0 || position.fetchOffset < logStartOffset || verifyOutOfRangeMs === 0)
    return true
  return failingForMs >= verifyOutOfRangeMs + (isRefreshed ? 0 : requestTimeoutMs)
}

type PositionedPartition = Pick<PartitionState, 'partition' | 'position'>

export interface EpochEnd {
  readonly epoch: LeaderEpoch
  readonly endOffset: Offset
}

export function withPartitionContext(
  topic: string,
  { partition, position }: PositionedPartition,
  error: VltavaError,
): VltavaError {
  const at = position.fetchOffset < 0 ? '' : `, at offset ${position.fetchOffset}`
  const detail = `Topic "${topic}" partition ${partition}${at}: ${error.message}`
  const { definite, retriable } = error
  return new VltavaError(error.code, detail, { definite, retriable, cause: error })
}

/** As milliseconds since the epoch, this is in 2001. */
const LIKELY_TIMESTAMP_MIN = 1e12

export function offsetOutOfRangeError(
  topic: string,
  { partition, position: { fetchOffset } }: PositionedPartition,
  error: VltavaError,
): VltavaError {
  const detail =
    `Topic "${topic}" partition ${partition}: offset ${fetchOffset} is outside of the log: ${error.message} ` +
    (fetchOffset >= LIKELY_TIMESTAMP_MIN ? 'A number is an offset; to start at a time, pass a Date. ' : '') +
    'Seek to another offset, or set autoOffsetReset to "earliest" or "latest".'
  return new VltavaError('OFFSET_OUT_OF_RANGE', detail, { cause: error })
}

/** The last position at which the consumed records and the leader's log agree. */
export function divergencePoint(position: PartitionPosition, end: EpochEnd): EpochPosition {
  // If the leader's log does not contain `lastFetchedEpoch` at all, every record of that epoch is lost.
  const validEndOffset =
    end.epoch < position.lastFetchedEpoch ? position.epochStartOffset : position.fetchOffset
  return { offset: Math.min(end.endOffset, validEndOffset), leaderEpoch: end.epoch }
}

export function logTruncatedError(
  topic: string,
  { partition, position }: PositionedPartition,
  end: EpochEnd,
): VltavaError {
  const { fetchOffset, lastFetchedEpoch } = position
  const divergence = divergencePoint(position, end)
  const detail =
    `Topic "${topic}" partition ${partition}: what was read before offset ${fetchOffset} (leader epoch ${lastFetchedEpoch}) is not in ` +
    `the log any more, which holds leader epoch ${end.epoch} up to offset ${end.endOffset}. Records were lost; others may stand ` +
    `in their place. Seek to the divergence of this error (offset ${divergence.offset}) to read those.`
  return new VltavaError('LOG_TRUNCATED', detail, { divergence })
}

export function recreatedTopicError(name: string): VltavaError {
  const detail = `Topic "${name}" was deleted and created again; its offsets mean other records now. Make a new consumer.`
  return new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', detail)
}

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

/**
 * Paces the sessionless fetches of one reader at one broker. A broker normally holds a fetch until it has records. But once its memory
 * budget `waiting_fetches` or `key_filters` is used up, it responds at once. The client must then do the waiting itself, or both would
 * spin.
 */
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

/** Whether each partition has no batch and no error, or only an empty batch that skips the records of other keys up to its end. */
function isIdleResponse(partitions: Partitions, payload: Uint8Array): boolean {
  let end = 0
  return partitions.every(({ error, batchesBytes, highWatermark }) => {
    const start = end
    end += batchesBytes
    if (batchesBytes !== HEADER_BYTES) return batchesBytes === 0 && error === null
    return recordsCountOf(payload, start) === 0 && nextOffsetOf(payload, start) >= highWatermark
  })
}
