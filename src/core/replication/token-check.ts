// Checks whether a replica has the record that a consistency (read-your-writes) token refers to (ADR 30).
import type { EpochPosition } from '../../model/errors.ts'
import type { ReplicaLogBounds } from './fetch-check.ts'

/**
 * `met`: the record is committed here, or was deleted since. `behind`: it may still arrive. `lost`: no clean election can bring
 * it back. `unwritten`: the leader of its epoch never wrote it.
 */
export type ConsistencyTokenStatus = 'met' | 'behind' | 'lost' | 'unwritten'

export interface ReplicaLogState extends ReplicaLogBounds {
  /** Null on a follower. `areOldEpochsFinal`: no record of an earlier epoch that this log lacks can still be committed. */
  readonly leader: { readonly areOldEpochsFinal: boolean } | null
}

/** `mark` has the offset after the token's record and its leader epoch (-1 if the record was gone when the token was made). */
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
