// Checks a position that someone else holds against a replica's log: the offset of a fetch, a consistency token, or a standby's point. An
// offset alone does not identify a record, because a failover can replace the end of a log. So each position also names the leader epoch of
// the record before it (REP-07, REP-14).
//
// If the local log lacks that epoch, or ends it before the position, the logs *diverge*. The response to a fetch then tells the fetcher
// where. That is how a follower learns after a failover which records to truncate.
//
// A *consistency token* names a written record that a read must see. A *standby* is a node that copies every partition without being a
// replica. Its *point* is the latest consistent state of all partitions that it has in full.
import { assert } from '../../base/assert.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { PartitionPoint } from '../../model/standby/standby-point.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'
import type { LocalPart } from '../log/remote-part.ts'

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

/**
 * A replica's high watermark within one leader epoch: the offset below which all records are committed. It never decreases, but the next
 * leader may start lower (REP-32).
 */
export class HighWatermark {
  #offset: Offset

  /** Clamps the last known high watermark to the log's range, since a crash or a deletion may leave it outside. */
  constructor(checkpointed: Offset, log: { readonly logStartOffset: Offset; readonly logEndOffset: Offset }) {
    assert(log.logStartOffset <= log.logEndOffset, 'a log must not end before it starts')
    this.#offset = Math.min(Math.max(checkpointed, log.logStartOffset), log.logEndOffset)
  }

  get offset(): Offset {
    return this.#offset
  }

  /** Returns whether the high watermark advanced. */
  raiseTo(offset: Offset): boolean {
    if (offset <= this.#offset) return false
    this.#offset = offset
    return true
  }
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

type FetchCheckResult =
  | { readonly kind: 'valid' }
  | DivergingEpoch
  | { readonly kind: 'error'; readonly code: 'OFFSET_OUT_OF_RANGE' }

const VALID: FetchCheckResult = { kind: 'valid' }
const OUT_OF_RANGE: FetchCheckResult = { kind: 'error', code: 'OFFSET_OUT_OF_RANGE' }

/** `current` is the request's leader epoch. If it is older, the sender's metadata is stale; if newer, this broker's is. */
export function checkLeaderEpoch(
  current: LeaderEpoch,
  local: LeaderEpoch,
): 'FENCED_LEADER_EPOCH' | 'UNKNOWN_LEADER_EPOCH' | null {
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

/**
 * `met`: the record is committed here, or was deleted since. `behind`: it may still arrive. `lost`: no clean election can bring
 * it back. `unwritten`: the leader of its epoch never wrote it.
 */
export type ConsistencyTokenStatus = 'met' | 'behind' | 'lost' | 'unwritten'

interface ReplicaLogState extends ReplicaLogBounds {
  /** Null on a follower. `areOldEpochsFinal`: no record of an earlier epoch that this log lacks can still be committed. */
  readonly leader: { readonly areOldEpochsFinal: boolean } | null
}

/**
 * Checks whether a replica has the record that a consistency (read-your-writes) token refers to (ADR 30). `mark` has the offset after the
 * token's record and its leader epoch (-1 if the record was gone when the token was made).
 */
export function checkTokenPosition(mark: EpochPosition, replica: ReplicaLogState): ConsistencyTokenStatus {
  const { offset, leaderEpoch } = mark
  const { logStartOffset, logEndOffset, highWatermark, epochs, leader } = replica
  // This replica has missed an election, so its offsets may refer to different records.
  if (leaderEpoch > replica.leaderEpoch) return 'behind'
  if (offset <= logStartOffset) return 'met'
  // A tiered log that has lost its oldest epochs must load them from the store before it can tell.
  if (leaderEpoch >= 0 && offset <= logEndOffset && epochs.epochAt(offset - 1) < 0) return 'behind'
  const isCommitted = offset <= highWatermark
  const isSameRecord = leaderEpoch < 0 || epochs.epochAt(offset - 1) === leaderEpoch
  if (offset <= logEndOffset && isSameRecord) return isCommitted ? 'met' : 'behind'
  // Leader epochs only increase along a log, so once a later epoch has committed a record, the token's record cannot arrive.
  if (isCommitted || (leaderEpoch >= 0 && epochs.epochAt(highWatermark - 1) > leaderEpoch)) return 'lost'
  // This log lacks the record. A follower may still fetch it. The leader of the token's own epoch would have it if it had been written. A
  // later leader must wait until no replica that could win a clean election can still have it.
  if (leader === null) return 'behind'
  if (leaderEpoch === replica.leaderEpoch) return 'unwritten'
  return leader.areOldEpochsFinal ? 'lost' : 'behind'
}

interface StandbyLog extends LocalPart {
  /** The partition's leader epoch in the standby's metadata, which is no older than the cut. */
  readonly leaderEpoch: LeaderEpoch
  /**
   * The leader's log start offset when it found that this log matches its own. It could not compare the records below that offset. null
   * until the current leader has found that, and during a truncation.
   */
  readonly comparedFromOffset: Offset | null
  readonly flushedOffset: Offset
  /** How far this log, or any leader from which it has batches, was compacted. */
  readonly compactedBelow: Offset
  readonly isDamaged: boolean
}

/** `impossible`: this log will never have the cut, so the standby needs a later one. A reason completes "Partition 0 of orders ...". */
export type PointCheck =
  | { readonly state: 'reached' | 'unflushed' }
  | { readonly state: 'waiting' | 'impossible'; readonly reason: string }

/**
 * Decides whether a standby's log has a partition exactly as it was at a *cut*: a set of offsets, taken from the leaders, at which all
 * partitions are consistent with each other. Once every log has the cut, it becomes the standby's point for a recovery (ADR 111).
 *
 * `point` is one partition's part of the cut. The standby needs the records from its `startOffset` to its `endOffset`, which was the high
 * watermark. `lastEpoch` is the leader epoch of the last of them, or -1 if there is none.
 */
export function checkPoint(point: PartitionPoint, log: StandbyLog): PointCheck {
  const { startOffset, lastStableOffset, endOffset } = point
  const { comparedFromOffset, logEndOffset } = log
  if (log.isDamaged) return { state: 'waiting', reason: 'is corrupt on the standby, and awaits its repair' }
  if (comparedFromOffset === null || logEndOffset < endOffset) {
    if (log.leaderEpoch !== point.leaderEpoch) return impossible('has changed its leader')
    const missing = endOffset - logEndOffset
    const reason = missing > 0 ? `has ${missing} offsets left to copy` : 'has no response from its leader'
    return { state: 'waiting', reason }
  }
  // A compaction beyond the cut may have dropped a record for a later one, or applied the outcome of a transaction that was open at the
  // cut.
  if (log.compactedBelow > lastStableOffset) return impossible('was compacted before it was copied')
  // Records that the leader could not compare may differ from those of the cut, so they count as missing.
  if (Math.max(log.localLogStartOffset, comparedFromOffset) > startOffset)
    return impossible('had records deleted before they were copied')
  if (!endsAsPoint(point, log)) return impossible('has lost committed records')
  return { state: log.flushedOffset < endOffset ? 'unflushed' : 'reached' }
}

/**
 * Whether the log reaches the end of the cut, and has the cut's last record unless it has deleted that offset. Two logs with a record of
 * the same leader epoch at the same offset are equal up to there.
 */
export function endsAsPoint({ endOffset, lastEpoch }: PartitionPoint, log: LocalPart): boolean {
  if (log.logEndOffset < endOffset) return false
  return (
    log.localLogStartOffset >= endOffset || lastEpoch < 0 || log.epochs.epochAt(endOffset - 1) === lastEpoch
  )
}

function impossible(reason: string): PointCheck {
  return { state: 'impossible', reason }
}
