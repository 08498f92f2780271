// Validates a fetch before the log is read: the leader epoch must be current, and the fetcher's log must match the local one up to the
// fetch offset (REP-07, REP-14). A fetch names the leader epoch of the fetcher's last record. If the local log lacks that epoch, or
// ends it before the fetch offset, the logs *diverge*, and the response tells the fetcher where. That is how a follower learns after a
// failover which records to truncate.

import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'

export type LeaderEpochError = 'FENCED_LEADER_EPOCH' | 'UNKNOWN_LEADER_EPOCH'

export interface LogBounds {
  readonly logStartOffset: Offset
  readonly logEndOffset: Offset
  /** A live view of the leader epoch cache. */
  readonly epochs: ReadonlyEpochHistory
}

export interface ReplicaLogBounds extends LogBounds {
  readonly highWatermark: Offset
  readonly leaderEpoch: LeaderEpoch
}

export interface FetchPosition {
  readonly fetchOffset: Offset
  /** The leader epoch of the last record below `fetchOffset`; -1 if the fetcher has no records. */
  readonly lastFetchedEpoch: LeaderEpoch
}

/** The fetcher's log diverges from the local one: it must truncate to the end of this epoch and fetch again (REP-05). */
export interface DivergingEpoch {
  readonly kind: 'diverging'
  readonly epoch: LeaderEpoch
  readonly endOffset: Offset
}

export type FetchCheckResult =
  | { readonly kind: 'valid' }
  | DivergingEpoch
  | { readonly kind: 'error'; readonly code: 'OFFSET_OUT_OF_RANGE' }

const VALID: FetchCheckResult = { kind: 'valid' }
const OUT_OF_RANGE: FetchCheckResult = { kind: 'error', code: 'OFFSET_OUT_OF_RANGE' }

/** `current` is the request's leader epoch. If it is older, the sender's metadata is stale; if newer, this broker's is. */
export function checkLeaderEpoch(current: LeaderEpoch, local: LeaderEpoch): LeaderEpochError | null {
  if (current < local) return 'FENCED_LEADER_EPOCH'
  if (current > local) return 'UNKNOWN_LEADER_EPOCH'
  return null
}

/**
 * Checks the fetch position for divergence. The range check comes first: epochs below the log start offset are deleted, so the
 * epoch lookup would return a wrong truncation offset.
 */
export function checkFetchPosition(position: FetchPosition, log: LogBounds): FetchCheckResult {
  const { fetchOffset, lastFetchedEpoch } = position
  if (fetchOffset < log.logStartOffset) return OUT_OF_RANGE
  // An empty log cannot diverge.
  if (lastFetchedEpoch < 0) return fetchOffset > log.logEndOffset ? OUT_OF_RANGE : VALID
  const end = log.epochs.endOffsetFor(lastFetchedEpoch, log.logEndOffset)
  if (end === null) return OUT_OF_RANGE
  if (end.epoch < lastFetchedEpoch || end.endOffset < fetchOffset) {
    return { kind: 'diverging', epoch: end.epoch, endOffset: end.endOffset }
  }
  return VALID
}

export type ReadError = 'OFFSET_OUT_OF_RANGE' | 'OFFSET_NOT_AVAILABLE' | 'UNKNOWN_LEADER_EPOCH'

/**
 * Validates a consumer's fetch position on the leader; null means valid. A newer last fetched epoch proves that this leader is
 * stale. Divergence takes precedence over OFFSET_NOT_AVAILABLE, because a cleanly elected leader has every record that a consumer
 * has read (REP-13).
 */
export function checkReadPosition(
  position: FetchPosition,
  log: ReplicaLogBounds,
): ReadError | DivergingEpoch | null {
  const { fetchOffset, lastFetchedEpoch } = position
  if (lastFetchedEpoch > log.leaderEpoch) return 'UNKNOWN_LEADER_EPOCH'
  const check = lastFetchedEpoch < 0 ? VALID : checkFetchPosition(position, log)
  if (check.kind === 'diverging') return check
  return checkReadOffset(fetchOffset, log)
}

/**
 * Validates a consumer's fetch position on a follower; null means valid. A follower's log is only known to match up to its high
 * watermark, so beyond that it reports neither divergence nor OFFSET_OUT_OF_RANGE (REP-34).
 */
export function checkFollowerReadPosition(
  position: FetchPosition,
  log: ReplicaLogBounds,
): ReadError | DivergingEpoch | null {
  const { fetchOffset, lastFetchedEpoch } = position
  if (lastFetchedEpoch > log.leaderEpoch) return 'UNKNOWN_LEADER_EPOCH'
  if (fetchOffset < log.logStartOffset) return 'OFFSET_OUT_OF_RANGE'
  if (fetchOffset > log.highWatermark) return 'OFFSET_NOT_AVAILABLE'
  const check = lastFetchedEpoch < 0 ? VALID : checkFetchPosition(position, log)
  if (check.kind !== 'diverging') return null
  // This need not be divergence: the consumer's last fetched epoch may start here, with a record that this follower still lacks.
  return fetchOffset === log.highWatermark && check.epoch < lastFetchedEpoch ? 'OFFSET_NOT_AVAILABLE' : check
}

/**
 * Validates a consumer's fetch offset. Between the high watermark and the log end the error is retriable: a new leader may not
 * know yet that the offset is committed, and OFFSET_OUT_OF_RANGE would trigger an offset reset (REP-33).
 */
export function checkReadOffset(
  offset: Offset,
  log: { readonly logStartOffset: Offset; readonly highWatermark: Offset; readonly logEndOffset: Offset },
): 'OFFSET_OUT_OF_RANGE' | 'OFFSET_NOT_AVAILABLE' | null {
  if (offset < log.logStartOffset || offset > log.logEndOffset) return 'OFFSET_OUT_OF_RANGE'
  return offset > log.highWatermark ? 'OFFSET_NOT_AVAILABLE' : null
}
