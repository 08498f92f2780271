// The rules of compaction: when a log is compacted, which segments are rewritten, which records stay, and when one replica's batches may be
// mixed with another's. A record is dirty until a compaction has seen it.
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
import type { RecordCursor } from '../../formats/record/batch-reader.ts'
import type { Offset } from '../../model/ids.ts'
import { COMPACTION_KEY_MAX_BYTES } from '../../model/limits.ts'
import type { KeyMap, KeySlice } from './key-map.ts'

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

function cleanableSegments<S extends CleanableSegment>(input: CompactionPlanInput<S>): S[] {
  const { segments, lastStableOffset, nowMs } = input
  const { minCompactionLagMs } = input.settings
  const isWithinMinLag = (timestampMs: number): boolean =>
    minCompactionLagMs > 0 && (nowMs === null || nowMs - timestampMs < minCompactionLagMs)
  const end = segments.findIndex(
    ({ endOffset, maxTimestampMs }) => endOffset > lastStableOffset || isWithinMinLag(maxTimestampMs),
  )
  return end === -1 ? [...segments] : segments.slice(0, end)
}

function totalBytes(segments: readonly CleanableSegment[]): number {
  return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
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

/**
 * Decides which records a compaction keeps: the latest record of each key, and a tombstone or transaction marker until it has expired. If
 * in doubt a record is kept, which only costs space.
 */
export class CompactionRecordFilter {
  /** The latest offset of each key in the dirty part of the log. */
  readonly #keys: KeyMap
  /** The key map covers only offsets below this; all later records are kept. */
  readonly #keyMapEndOffset: Offset
  /** Tombstones and transaction markers below this offset may be removed. */
  readonly #removableBelow: Offset
  #sawUnreadableBatch = false
  #firstExpiringOffset: Offset | null = null

  constructor(keys: KeyMap, keyMapEndOffset: Offset, removableBelow: Offset) {
    this.#keys = keys
    this.#keyMapEndOffset = keyMapEndOffset
    this.#removableBelow = removableBelow
  }

  /**
   * Call for a batch that cannot be decoded and is kept whole. It may hold older values of any key, which would reappear if later
   * tombstones were removed, so those are kept too.
   */
  markUnreadableBatch(): void {
    this.#sawUnreadableBatch = true
  }

  /** The first tombstone or marker that was kept for a later compaction to remove. */
  get firstExpiringOffset(): Offset | null {
    return this.#firstExpiringOffset
  }

  /** Call for each record in offset order, from the log start offset on. */
  keeps(record: RecordCursor): boolean {
    if (!hasCompactableKey(record) || record.offset >= this.#keyMapEndOffset) return true
    if (this.#keys.latestOffset(keySlice(record)) > record.offset) return false
    const isTombstone = record.valueBytes < 0
    return !isTombstone || this.#sawUnreadableBatch || this.keepsExpiring(record.offset)
  }

  /** Whether it is too early to remove the tombstone or marker at this offset. Call in offset order. */
  keepsExpiring(offset: Offset): boolean {
    if (offset < this.#removableBelow) return false
    if (offset < this.#keyMapEndOffset) this.#firstExpiringOffset ??= offset
    return true
  }
}

/** Records without a key (written before the topic was compacted) or with a very long key are never removed. */
export function hasCompactableKey({ keyBytes }: RecordCursor): boolean {
  return keyBytes >= 0 && keyBytes <= COMPACTION_KEY_MAX_BYTES
}

export function keySlice({ bytes, keyPosition, keyBytes }: RecordCursor): KeySlice {
  return { bytes, position: keyPosition, length: keyBytes }
}

export interface FinishedCompaction {
  /** The exclusive end of the compacted offsets. */
  readonly below: Offset
  /** When the compaction ended, in Unix milliseconds. */
  readonly atMs: number
}

/** The granularity of tombstone expiry: a tombstone may be kept up to delete.retention.ms / 32 longer. */
const TOMBSTONE_EXPIRY_TIME_BUCKETS = 32

/**
 * The offset below which tombstones and markers have expired: a compaction that ended at least delete.retention.ms ago has left
 * no record that needs them, and consumers have had that long to read them.
 * @param cleanings oldest first.
 * @param at `nowMs` is null while the wall clock is not trusted; no tombstone is removed then.
 */
export function expiredTombstonesEndOffset(
  cleanings: readonly FinishedCompaction[],
  at: { readonly nowMs: number | null; readonly deleteRetentionMs: number },
): Offset {
  let below = 0
  if (at.nowMs === null) return below
  for (const cleaning of cleanings) {
    if (at.nowMs - cleaning.atMs >= at.deleteRetentionMs) below = Math.max(below, cleaning.below)
  }
  return below
}

/**
 * Adds a finished compaction to the history that times tombstone expiry. Two kinds of entries are dropped, which can only delay the removal
 * of tombstones: those that end below `horizon`, the offset up to which tombstones have expired already, and the last entry if it has not
 * expired and is very close in time to the one before it.
 */
export function addFinishedCompaction(
  cleanings: readonly FinishedCompaction[],
  cleaning: FinishedCompaction,
  deleteRetentionMs: number,
): readonly FinishedCompaction[] {
  const horizon = expiredTombstonesEndOffset(cleanings, { nowMs: cleaning.atMs, deleteRetentionMs })
  const kept = cleanings.filter(({ below }) => below >= horizon)
  const [last, before] = [kept.at(-1), kept.at(-2)]
  const isTooClose =
    last !== undefined &&
    before !== undefined &&
    last.atMs - before.atMs < deleteRetentionMs / TOMBSTONE_EXPIRY_TIME_BUCKETS &&
    last.below > horizon
  return [...(isTooClose ? kept.slice(0, -1) : kept), cleaning]
}

/**
 * How far a log is compacted, which decides whether it may take batches from another replica, in replication or in a repair (ADR 58). Each
 * replica compacts on its own, so one may already have removed a tombstone or a transaction marker that the other's records still need. A
 * mix of the two logs must not have a deleted value without its tombstone, or a transactional batch without its marker.
 */
export interface CompactionLevel {
  /** No record of the log needs a tombstone or a marker below this offset any more. */
  readonly cleanedBelow: Offset
  /** Tombstones and markers below this offset may be missing. */
  readonly removedBelow: Offset
}

interface FollowerLog {
  readonly removedBelow: Offset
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
