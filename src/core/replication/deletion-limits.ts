// Decides which records a replica may remove from its disk, and when its whole log must be copied again. Every input is a plain
// value, so that each rule has a table test.
//
// Two features limit deletions. A tiered log keeps its older records as *objects* in an object store. A *standby* is a node that copies
// every partition, and must keep the records of its *point*: the offsets to which a recovery would take its logs back.
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { PartitionPoint } from '../../model/standby/standby-point.ts'

/**
 * What the point of a standby needs of one log: the records from `startOffset` to `endOffset`. `lastStableOffset` is the partition's at the
 * time of the point. On any other broker, these offsets limit nothing.
 */
export type PointLimits = Pick<PartitionPoint, 'startOffset' | 'lastStableOffset' | 'endOffset'>

interface TieredLog {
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

/**
 * Whether a standby keeps records of this log only for its point, so that giving up the point would free disk space. Those are records that
 * the leader has deleted already (`hasDeletedRecords`), or committed ones that the object store has too.
 */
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
 * Returns `recoveryEpoch`, the first leader epoch after the last forced recovery, if the follower's log may still hold records that the
 * recovery gave up. It returns undefined for a standby that has a point, and for a replica that has been in the ISR since the recovery.
 * `discardableBelowEpoch` shows the latter. A recovery or an unclean election sets it to the new leader epoch, which allows the replica to
 * discard committed records of earlier epochs. It becomes -1 when the replica joins the ISR.
 */
export function recoveryToFollow(
  recoveryEpoch: LeaderEpoch,
  follower: { readonly discardableBelowEpoch: LeaderEpoch; readonly hasPoint: boolean },
): LeaderEpoch | undefined {
  return follower.discardableBelowEpoch < recoveryEpoch || follower.hasPoint ? undefined : recoveryEpoch
}

/**
 * A leader cannot compare the records below its own log start with those of a follower. If the follower does not know that its records are
 * committed up to there, they may differ from the ones that the leader had. For example, if the leader's log starts at 100, and the
 * follower knows only of commits below 80, nobody can check its records from 80 to 99.
 * @returns the leader's log start offset in that case, below which not even a standby's point keeps records; otherwise 0
 */
export function doubtfulBelow(
  log: { readonly leaderLogStartOffset: Offset; readonly highWatermark: Offset },
  point: PointLimits,
): Offset {
  const committedEnd = Math.max(log.highWatermark, point.endOffset)
  return log.leaderLogStartOffset > committedEnd ? log.leaderLogStartOffset : 0
}

interface FollowerStart {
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

interface TruncatedLog {
  readonly compactedBelow: Offset
  readonly hasTransactions: boolean
  /** Whether an unclean election or a recovery has given up the records that go, so that they may have been committed. */
  readonly mayLoseCommitted: boolean
}

/**
 * Whether a truncation to `offset` must empty the whole log, so that the follower copies it again. There are two cases:
 * - The offset is in the compacted part. Compaction may have dropped a record in favour of a later one that is now truncated.
 * - Committed records go from a compacted log with transactions. Compaction has kept or dropped records by the outcomes of their
 *   transactions, and the markers with those outcomes may be among the truncated records.
 */
export function mustEmptyOnTruncation(offset: Offset, log: TruncatedLog): boolean {
  return (
    offset < log.compactedBelow || (log.mayLoseCommitted && log.hasTransactions && log.compactedBelow > 0)
  )
}

/** A follower as its leader sees it. */
interface FollowerCopy {
  /** The start of the follower's local log. */
  readonly logStartOffset: Offset
  /** Whether the follower is in the ISR, or has been proposed for it. */
  readonly isInMaximalIsr: boolean
  /** Whether the follower may be an eligible leader replica once the ISR is below min.insync.replicas. */
  readonly mayBeInElr: boolean
}

interface LeaderCopy {
  readonly logStartOffset: Offset
  /** Where the partition's objects in the store end; null if the leader's log has no such part. */
  readonly objectsEndOffset: Offset | null
  readonly isBelowMinIsr: boolean
}

/**
 * Whether a follower must empty its log and copy it again, because that log starts later than the leader's. The follower would otherwise
 * join the ISR without the leader's first records. Those would be lost if it were elected, or if the other replicas were removed.
 * A follower that a clean election could choose keeps its log. It had all records when it joined the ISR, so it lacks only records that an
 * earlier leader had deleted. For a log with objects, `mustRefill` decides instead.
 */
export function mustCopyAgain(follower: FollowerCopy, leader: LeaderCopy): boolean {
  if (leader.objectsEndOffset !== null || follower.logStartOffset <= leader.logStartOffset) return false
  return !follower.isInMaximalIsr && !(leader.isBelowMinIsr && follower.mayBeInElr)
}

/**
 * Whether a follower of a tiered partition must copy the local part of the log again, because its log starts after the end of the objects.
 * With that gap it reports itself as damaged, and so cannot join the ISR. It keeps its log while a clean election could need it, and while
 * the leader has such a gap too.
 */
export function mustRefill(
  follower: Omit<FollowerCopy, 'mayBeInElr'>,
  leader: Omit<LeaderCopy, 'logStartOffset'> & { readonly hasGap: boolean },
): boolean {
  const { objectsEndOffset } = leader
  if (objectsEndOffset === null || leader.hasGap || follower.logStartOffset <= objectsEndOffset) return false
  return !leader.isBelowMinIsr && !follower.isInMaximalIsr
}
