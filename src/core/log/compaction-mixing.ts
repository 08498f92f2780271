// Decides when a log may take batches from another replica, in replication or in a repair (ADR 58). Each replica compacts on its own, so
// one may already have removed a tombstone or a transaction marker that the other's records still need. A mix of the two logs must not have
// a deleted value without its tombstone, or a transactional batch without its marker.
import type { Offset } from '../../model/ids.ts'

export interface CompactionLevel {
  /** No record of the log needs a tombstone or a marker below this offset any more. */
  readonly cleanedBelow: Offset
  /** Tombstones and markers below this offset may be missing. */
  readonly removedBelow: Offset
}

interface FollowerLog extends Pick<CompactionLevel, 'removedBelow'> {
  readonly logEndOffset: Offset
}

/**
 * Whether the leader may have removed a tombstone or a marker that the follower has not fetched yet, and that the follower's records need.
 * The follower must then copy the whole log again. This is never true for a follower that has reached the high watermark, so no in-sync
 * replica empties its log.
 */
export function hasMissedRemovals(
  follower: FollowerLog,
  leader: { readonly removedBelow: Offset; readonly highWatermark: Offset },
): boolean {
  return (
    follower.removedBelow < leader.removedBelow &&
    follower.logEndOffset < Math.min(leader.removedBelow, leader.highWatermark)
  )
}

/**
 * The `removedBelow` that a follower stores before it appends. It takes the leader's value if that is beyond its log end, because the
 * batches that come next may lack tombstones. Otherwise it keeps its own value, but lowers it to its log end. A higher value stems from an
 * earlier leader, and the current one may still have records whose tombstones that leader had removed.
 */
export function removedBelowForAppend(follower: FollowerLog, leaderRemovedBelow: Offset): Offset {
  const { removedBelow, logEndOffset } = follower
  return leaderRemovedBelow > logEndOffset ? leaderRemovedBelow : Math.min(removedBelow, logEndOffset)
}

/**
 * Why the source's batches cannot replace a corrupt range of the local log; null if they can. There are two conflicts:
 * - The local log has removed tombstones or markers, and the source may still have records in the range that need them.
 * - The source has removed tombstones or markers from the range, and the local log may still have records that need them.
 */
export function repairConflict(
  { offset, endOffset }: { readonly offset: Offset; readonly endOffset: Offset },
  { local, source }: { readonly local: CompactionLevel; readonly source: CompactionLevel },
): string | null {
  if (Math.max(offset, source.cleanedBelow) < local.removedBelow)
    return `it has not compacted up to offset ${local.removedBelow} yet, so deleted or aborted records could return`
  if (Math.max(offset, local.cleanedBelow) < Math.min(source.removedBelow, endOffset))
    return `it has removed tombstones or transaction markers below offset ${source.removedBelow} that this log may need`
  return null
}
