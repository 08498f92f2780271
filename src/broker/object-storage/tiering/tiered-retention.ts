// Plans retention for a tiered log, whose older records are in data objects in the store, and whose newer ones are in local segments.
// `retention.*` limits the whole log, and the leader applies it. `local.retention.*` limits the copies on disk, and each replica applies it
// to its own segments.
import {
  isExpired,
  planRetention,
  type RetentionCause,
  type RetentionClockReading,
  type RetentionLimits,
  type SegmentRetentionInfo,
  type TimedRetentionLimits,
} from '../../../core/log/retention.ts'
import type { ManifestEntry } from '../../../core/object-storage/manifest.ts'
import { type KnownObjects, objectRetentionCause } from '../../../core/object-storage/tiering.ts'
import type { PartitionLog } from '../../../io/storage/partition-log/partition-log.ts'
import type { Offset } from '../../../model/ids.ts'
import { RETENTION_OBJECTS_MAX } from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { LeaderRole } from '../../partition/leader-role.ts'
import type { Partition } from '../../partition/partition.ts'

type TimedLimits = RetentionLimits & { readonly time: RetentionClockReading }

export interface TieredRetentionPlan {
  readonly logStartOffset: Offset
  readonly cause: RetentionCause
  readonly objects: number
}

interface RemotePart {
  readonly range: RemoteRange
  /** Oldest first. */
  readonly dataObjects: AsyncIterable<ManifestEntry> | Iterable<ManifestEntry>
  /**
   * Since when this process has known the objects. If the timestamps of an object's records cannot be trusted, that time still gives the
   * object a minimum age, so that it expires late instead of never.
   */
  readonly known: KnownObjects
}

/**
 * Finds the new log start offset. It goes through the objects, oldest first, and stops at the first that must stay, or after
 * RETENTION_OBJECTS_MAX. If all of them go, it continues with the local segments after them. Returns null if nothing is to be deleted.
 */
export async function planTieredRetention(
  role: LeaderRole,
  { range, dataObjects, known }: RemotePart,
  limits: TimedLimits,
): Promise<TieredRetentionPlan | null> {
  const { log } = role
  // An *arrival mark* is the offset at which the log ended at some time. It dates records whose timestamps are old or in the future.
  const withArrivals = (): TimedRetentionLimits => ({ ...limits, arrivals: log.arrivals.marks })
  let leftBytes = range.sizeBytes
  if (limits.retentionBytes !== null)
    leftBytes += await log.retentionStats.bytesFrom(range.endOffset, { isExact: true })
  let plan: TieredRetentionPlan | null = null
  let objects = 0
  for await (const object of dataObjects) {
    leftBytes -= object.sizeBytes
    const cause = objectRetentionCause(object, { leftBytes, known }, withArrivals())
    if (cause === null || objects === RETENTION_OBJECTS_MAX) return plan
    plan = { logStartOffset: object.endOffset, cause, objects: ++objects }
  }
  const segments = await segmentsAfter(log, range.endOffset, withArrivals())
  const { deletableBelow } = role
  // Read the arrival marks again, because the segments may have got old records in the meantime.
  const local = planRetention(
    { segments, logStartOffset: log.logStartOffset, deletableBelow },
    withArrivals(),
  )
  return local === null ? plan : { logStartOffset: local.logStartOffset, cause: local.cause, objects }
}

/**
 * The offset below which `local.retention.*` lets a replica delete its segments; null if all stay. It never passes `localDeletableBelow`,
 * up to which the objects can stand in for the local records.
 */
export async function planLocalRetention(
  partition: Partition,
  localLimits: TimedLimits,
): Promise<Offset | null> {
  const limits = { ...localLimits, arrivals: partition.log.arrivals.marks, deletesOnlyCopies: true }
  const segments = await segmentsAfter(partition.log, 0, limits)
  const { log, remote } = partition
  const deletableBelow = remote?.localDeletableBelow ?? 0
  const plan = planRetention({ segments, logStartOffset: log.localLogStartOffset, deletableBelow }, limits)
  return plan?.logStartOffset ?? null
}

/** The end of the first segments that together have this size. Local retention deletes in steps of such a size. */
export async function endOfFirstSegments(log: PartitionLog, sizeBytes: number): Promise<Offset> {
  let leftBytes = sizeBytes
  // Only sizes matter here, so `needsNext` declines to read the timestamps of further segments.
  for (const segment of await log.retentionStats.list({ sizes: true, needsNext: () => false })) {
    leftBytes -= segment.sizeBytes
    if (leftBytes <= 0) return segment.endOffset
  }
  return log.logEndOffset
}

async function segmentsAfter(
  log: PartitionLog,
  offset: Offset,
  limits: TimedRetentionLimits,
): Promise<SegmentRetentionInfo[]> {
  const segments = await log.retentionStats.list({
    sizes: limits.retentionBytes !== null,
    needsNext: (segment) => segment.endOffset <= offset || isExpired(segment, limits),
  })
  return segments.filter(({ endOffset }) => endOffset > offset)
}
