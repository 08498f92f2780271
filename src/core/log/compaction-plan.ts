// Decides when a log is compacted, and which segments are rewritten. A record is dirty until a compaction has seen it.
//
// There are two reasons to compact. `planCompaction` has Kafka's: enough of the log is dirty. `planRemoval` serves the removal of
// tombstones and transaction markers, on which the replicas must agree (ADR 58). Each replica compacts on its own. If one removed a
// tombstone before another had fetched it, the deleted value would survive on that other replica. So the replicas follow this protocol:
// 1. A tombstone or marker expires delete.retention.ms after a compaction has passed it.
// 2. A replica with expired ones polls the other replicas for how far they have compacted. It removes only those below the lowest answer.
// 3. The poll also requests that a replica which is behind compact up to a given offset, whatever its dirty ratio. Otherwise a log with few
//    writes might never get there.
//
// The polling is done in broker/upkeep/compaction-peers.ts.
import type { Offset } from '../../model/ids.ts'

export interface CleanableSegment {
  readonly baseOffset: Offset
  readonly endOffset: Offset
  readonly sizeBytes: number
  /** The max timestamp of the first non-empty batch; -1 if the segment has no records. */
  readonly firstTimestampMs: number
  readonly maxTimestampMs: number
}

interface CompactionPlanInput<S extends CleanableSegment> {
  /** In offset order, without the active segment. */
  readonly segments: readonly S[]
  /** Records at or beyond it may still be truncated or aborted, so they are not compacted. */
  readonly lastStableOffset: Offset
  /** The first dirty offset: earlier compactions have cleaned the log below it. */
  readonly cleanedBelow: Offset
  /** null while the wall clock is not trusted; no record counts as old then. */
  readonly nowMs: number | null
  readonly settings: {
    readonly minCleanableDirtyRatio: number
    readonly minCompactionLagMs: number
    /** null: no limit. */
    readonly maxCompactionLagMs: number | null
  }
}

export interface CompactionPlan<S extends CleanableSegment> {
  /** The segments to rewrite, in order: clean ones, then dirty ones. */
  readonly segments: readonly S[]
  /** The suffix of `segments` with records that no compaction has seen yet. */
  readonly dirtySegments: readonly S[]
  readonly cleanBytes: number
  readonly dirtyBytes: number
  readonly dirtyRatio: number
  readonly isDue: boolean
}

/**
 * Plans the compaction of whole sealed segments below the last stable offset whose records are older than min.compaction.lag.ms.
 * It is due when more than min.cleanable.dirty.ratio of them is dirty, or a dirty record is older than max.compaction.lag.ms.
 */
export function planCompaction<S extends CleanableSegment>(input: CompactionPlanInput<S>): CompactionPlan<S> {
  const { cleanedBelow, nowMs, settings } = input
  const segments = cleanableSegments(input)
  const dirtySegments = segments.filter(({ endOffset }) => endOffset > cleanedBelow)
  const dirtyBytes = totalBytes(dirtySegments)
  const cleanBytes = totalBytes(segments) - dirtyBytes
  const dirtyRatio = dirtyBytes === 0 ? 0 : dirtyBytes / (cleanBytes + dirtyBytes)
  const { minCleanableDirtyRatio, maxCompactionLagMs } = settings
  const exceedsMaxLag =
    nowMs !== null &&
    maxCompactionLagMs !== null &&
    dirtySegments.some(
      ({ firstTimestampMs }) => firstTimestampMs >= 0 && nowMs - firstTimestampMs > maxCompactionLagMs,
    )
  const isDue = dirtyBytes > 0 && (dirtyRatio > minCleanableDirtyRatio || exceedsMaxLag)
  return { segments, dirtySegments, cleanBytes, dirtyBytes, dirtyRatio, isDue }
}

/** The facts from which `planRemoval` decides whether to compact a log that is not due by its dirty records. */
interface RemovalWork {
  /** The first dirty offset, or the log start offset if that is higher. */
  readonly cleanedBelow: Offset
  /** Whether the last compaction of dirty records was at least delete.retention.ms ago. */
  readonly isQuiet: boolean
  /** Whether the log has expired tombstones or markers that no replica needs. */
  readonly canRemove: boolean
  /**
   * Whether a quiet log has tombstones or markers whose expiry has not begun, because the clock was not trusted when they were compacted.
   * Another compaction starts it.
   */
  readonly mustStartExpiry: boolean
  /** The offset up to which another replica has requested that this one compact, so that it can remove its own tombstones and markers. */
  readonly requestedBelow: Offset
}

/**
 * Plans a compaction whose only purpose is that tombstones and markers can be removed, here or on another replica. Only a quiet log needs
 * one, because the next regular compaction of a busy log does the same work.
 *
 * The compaction takes dirty records only as far as another replica has requested. If it went further, this replica would be ahead and
 * would request the same of the others. Replicas that roll at different offsets would then keep overtaking each other, whatever
 * min.cleanable.dirty.ratio says.
 * @returns the offset below which to compact, which is `cleanedBelow` if no dirty record is taken; null if no compaction is due
 */
export function planRemoval(plan: CompactionPlan<CleanableSegment>, work: RemovalWork): Offset | null {
  const { cleanedBelow, requestedBelow } = work
  const endOffset = plan.segments.at(-1)?.endOffset ?? -1
  if (!work.isQuiet || endOffset < cleanedBelow) return null
  if (Math.min(requestedBelow, endOffset) > cleanedBelow) return requestedBelow
  return work.canRemove || work.mustStartExpiry ? cleanedBelow : null
}

function cleanableSegments<S extends CleanableSegment>({
  segments,
  lastStableOffset,
  nowMs,
  settings,
}: CompactionPlanInput<S>): S[] {
  const { minCompactionLagMs } = settings
  const isWithinMinLag = (timestampMs: number): boolean =>
    minCompactionLagMs > 0 && (nowMs === null || nowMs - timestampMs < minCompactionLagMs)
  const end = segments.findIndex(
    ({ endOffset, maxTimestampMs }) => endOffset > lastStableOffset || isWithinMinLag(maxTimestampMs),
  )
  return end === -1 ? [...segments] : segments.slice(0, end)
}

/** Groups adjacent segments to be merged into one, by their sizes before compaction. */
export function groupSegments<S extends CleanableSegment>(
  segments: readonly S[],
  limits: { readonly segmentBytes: number; readonly offsetsMax: number },
): S[][] {
  const groups: S[][] = []
  let groupBytes = 0
  for (const segment of segments) {
    const group = groups.at(-1)
    const joins =
      group !== undefined &&
      groupBytes + segment.sizeBytes <= limits.segmentBytes &&
      segment.endOffset - group[0]!.baseOffset <= limits.offsetsMax
    if (joins) group.push(segment)
    else groups.push([segment])
    groupBytes = joins ? groupBytes + segment.sizeBytes : segment.sizeBytes
  }
  return groups
}

function totalBytes(segments: readonly CleanableSegment[]): number {
  return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}
