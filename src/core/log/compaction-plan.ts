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

/** What a log that is not due by its dirty records has to do, so that expired tombstones and markers go. */
interface RemovalWork {
  /** The first dirty offset, or the log start offset if that is higher. */
  readonly cleanedBelow: Offset
  /** Whether the last compaction of dirty records was at least delete.retention.ms ago. */
  readonly isQuiet: boolean
  /** Whether the log has expired tombstones or markers that no replica needs. */
  readonly canRemove: boolean
  /** Whether a quiet log has some that would never expire, because the clock was not trusted when they were compacted. */
  readonly mustStartExpiry: boolean
  /** Another replica waits for this one to compact up to this offset. */
  readonly requestedBelow: Offset
}

/**
 * Plans a compaction for the sake of tombstones and markers alone. A busy log needs none: its next compaction does the work.
 * @returns the offset up to which it takes dirty records; null if none is due. It takes no more than was requested, or replicas
 * that roll at different offsets would keep overtaking each other, whatever min.cleanable.dirty.ratio says.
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
