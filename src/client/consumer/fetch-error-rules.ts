// Decides whether the error of a partition's leader is retried, for the consumer and for the reader.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { PartitionPosition } from './partition-state.ts'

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

interface OutOfRangeResponse {
  readonly position: Pick<PartitionPosition, 'fetchOffset' | 'lastFetchedEpoch'>
  readonly logStartOffset: Offset
  /** When the first such response arrived. */
  readonly sinceMs: number
  readonly nowMs: number
  /** When the topic's metadata last arrived. */
  readonly refreshedAtMs: number | undefined
}

/**
 * Whether to believe a leader's OFFSET_OUT_OF_RANGE. An offset below the log start is out of range for every leader. But one beyond the log
 * end may only seem so to a deposed leader, whose log is outdated. A position with a leader epoch is never sent to such a leader, so the
 * error is final for it too.
 * For a position without an epoch, the error must last for `verifyOutOfRangeMs`. If the metadata has not been refreshed since the first
 * such error, it must last for `requestTimeoutMs` more (REP-33).
 */
export function isOutOfRangeFinal(
  { position, logStartOffset, sinceMs, nowMs, refreshedAtMs = -Infinity }: OutOfRangeResponse,
  { verifyOutOfRangeMs, requestTimeoutMs }: FetchErrorLimits,
): boolean {
  if (position.lastFetchedEpoch >= 0 || position.fetchOffset < logStartOffset || verifyOutOfRangeMs === 0)
    return true
  return nowMs - sinceMs >= verifyOutOfRangeMs + (refreshedAtMs >= sinceMs ? 0 : requestTimeoutMs)
}
