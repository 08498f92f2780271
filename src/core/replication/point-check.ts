// Decides whether a standby's log has a partition exactly as it was at a *cut*: a set of offsets, taken from the leaders, at which all
// partitions are consistent with each other. Once every log has the cut, it becomes the standby's point for a recovery (ADR 111).
//
// `point` is one partition's part of the cut. The standby needs the records from its `startOffset` to its `endOffset`, which was the high
// watermark. `lastEpoch` is the leader epoch of the last of them, or -1 if there is none.
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { PartitionPoint } from '../../model/standby/standby-point.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'

export interface LogRange {
  readonly localLogStartOffset: Offset
  readonly logEndOffset: Offset
  readonly epochs: ReadonlyEpochHistory
}

export interface StandbyLog extends LogRange {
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
export function endsAsPoint({ endOffset, lastEpoch }: PartitionPoint, log: LogRange): boolean {
  if (log.logEndOffset < endOffset) return false
  return (
    log.localLogStartOffset >= endOffset || lastEpoch < 0 || log.epochs.epochAt(endOffset - 1) === lastEpoch
  )
}

function impossible(reason: string): PointCheck {
  return { state: 'impossible', reason }
}
