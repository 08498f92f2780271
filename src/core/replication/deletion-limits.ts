// Decides which records a replica may remove from its disk, and when its whole log must be copied again. Every input is a plain
// value, so that each rule has a table test.
//
// Two features limit deletions. A tiered log keeps its older records as *objects* in an object store. A *standby* is a node that copies
// every partition, and must keep the records of its *point*: the offsets to which a recovery would take its logs back.
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { PartitionPoint } from '../../model/standby/standby-point.ts'

/** What the point of a standby needs of one log. On any other broker, these offsets limit nothing. */
export type PointLimits = Pick<PartitionPoint, 'startOffset' | 'lastStableOffset' | 'endOffset'>

export interface TieredLog {
  readonly firstReadableOffset: Offset
  readonly highWatermark: Offset
  readonly objectsEndOffset: Offset
  /** The ranges of the objects that may be damaged, in ascending order. */
  readonly untrustedRanges: readonly { readonly startOffset: Offset; readonly endOffset: Offset }[]
  /** True for a follower whose leader has yet to confirm that their logs match. Its records may differ from those in the objects. */
  readonly mayDiverge: boolean
}

/** The local records below this offset may be deleted, because committed objects without known damage have them too. */
export function localDeletableBelow(log: TieredLog, point: PointLimits): Offset {
  if (log.mayDiverge) return 0
  const damaged = log.untrustedRanges.find(({ endOffset }) => endOffset > log.firstReadableOffset)
  const storedBelow = damaged?.startOffset ?? log.objectsEndOffset
  return Math.min(storedBelow, log.highWatermark, point.startOffset)
}

/** A leader deletes its local records below this offset, after retention or DeleteRecords has moved the start of the objects. */
export function trimmableBelow(objectsStartOffset: Offset, highWatermark: Offset): Offset {
  return Math.min(objectsStartOffset, highWatermark)
}

/** Whether a standby keeps records of this log only for its point, so that giving up the point would free disk space. */
export function isHeldByPoint(
  log: Pick<TieredLog, 'highWatermark' | 'objectsEndOffset'> & { readonly hasDeletedRecords: boolean },
  point: PointLimits,
): boolean {
  return log.hasDeletedRecords || Math.min(log.objectsEndOffset, log.highWatermark) > point.startOffset
}

/** Compactions and erasures use this as their high watermark. A standby must not drop a record in favour of one beyond its point. */
export function compactableBelow(highWatermark: Offset, point: PointLimits): Offset {
  return Math.min(highWatermark, point.lastStableOffset)
}

/**
 * The first leader epoch of a forced recovery whose outcome a follower's log may not reflect yet; undefined if it does. A replica has
 * followed the recovery if it has been in the ISR since, and so has a standby with a point. `discardableBelowEpoch` shows the former: the
 * replica may discard committed records of lower epochs, and it loses that right when it joins the ISR.
 */
export function recoveryToFollow(
  recoveryEpoch: LeaderEpoch,
  follower: { readonly discardableBelowEpoch: LeaderEpoch; readonly hasPoint: boolean },
): LeaderEpoch | undefined {
  return follower.discardableBelowEpoch < recoveryEpoch || follower.hasPoint ? undefined : recoveryEpoch
}

/**
 * A leader cannot compare the records below its own log start with those of a follower. If the follower does not know that its
 * records are committed up to there, they may belong to another history.
 * @returns the offset below which not even a standby's point keeps them; 0 if there are no such records
 */
export function doubtfulBelow(
  log: { readonly leaderLogStartOffset: Offset; readonly highWatermark: Offset },
  point: PointLimits,
): Offset {
  const committedEnd = Math.max(log.highWatermark, point.endOffset)
  return log.leaderLogStartOffset > committedEnd ? log.leaderLogStartOffset : 0
}

export interface FollowerStart {
  readonly localLogStartOffset: Offset
  /** At most the end of the follower's log. */
  readonly leaderLogStartOffset: Offset
  readonly doubtfulBelow: Offset
}

/**
 * The offset to which a follower has yet to advance the start of its log; null if there is none. It follows its leader's log start, but a
 * standby keeps the records of its point, except those below `doubtfulBelow`.
 */
export function pendingLogStartOffset(log: FollowerStart, point: PointLimits): Offset | null {
  const offset = Math.min(log.leaderLogStartOffset, Math.max(point.startOffset, log.doubtfulBelow))
  return offset > log.localLogStartOffset ? offset : null
}

export interface TruncatedLog {
  readonly compactedBelow: Offset
  readonly hasTransactions: boolean
  /** Whether an unclean election or a recovery has given up the records that go, so that they may have been committed. */
  readonly mayLoseCommitted: boolean
}

/**
 * Whether a truncation must empty the whole log. Compaction may have dropped a record in favour of one that goes now. Compaction also
 * applies the outcomes of transactions, whose markers can lie anywhere among the committed records after the compacted part.
 */
export function mustEmptyOnTruncation(offset: Offset, log: TruncatedLog): boolean {
  return (
    offset < log.compactedBelow || (log.mayLoseCommitted && log.hasTransactions && log.compactedBelow > 0)
  )
}

/** A follower as its leader sees it. */
export interface FollowerCopy {
  /** The start of the follower's local log. */
  readonly logStartOffset: Offset
  /** Whether the follower is in the ISR, or has been proposed for it. */
  readonly isInMaximalIsr: boolean
  /** Whether the follower may be an eligible leader replica once the ISR is below min.insync.replicas. */
  readonly mayBeInElr: boolean
}

export interface LeaderCopy {
  readonly logStartOffset: Offset
  /** null unless the log continues objects. */
  readonly objectsEndOffset: Offset | null
  readonly isBelowMinIsr: boolean
}

/**
 * A copy is whole only if it has the leader's first record too. A follower whose log starts later must copy the log again before it
 * joins the ISR. Elections and the removal of other replicas trust the ISR, so this rule protects them too.
 *
 * A follower that a clean election could choose keeps its log. It was whole when it joined the ISR, so it lacks only records that
 * an earlier leader had deleted. A log with objects follows `mustRefill` instead.
 */
export function mustCopyAgain(follower: FollowerCopy, leader: LeaderCopy): boolean {
  if (leader.objectsEndOffset !== null || follower.logStartOffset <= leader.logStartOffset) return false
  return !follower.isInMaximalIsr && !(leader.isBelowMinIsr && follower.mayBeInElr)
}

/**
 * A follower with a gap between the objects and its local log reports itself as damaged, and so cannot join the ISR. It copies the
 * local part again, once no clean election can need its log.
 */
export function mustRefill(
  follower: Omit<FollowerCopy, 'mayBeInElr'>,
  leader: Omit<LeaderCopy, 'logStartOffset'> & { readonly hasGap: boolean },
): boolean {
  const { objectsEndOffset } = leader
  if (objectsEndOffset === null || leader.hasGap || follower.logStartOffset <= objectsEndOffset) return false
  return !leader.isBelowMinIsr && !follower.isInMaximalIsr
}
