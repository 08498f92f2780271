// Decides when a replica removes the bytes of erased keys, and of deleted records in its first segment (ADR 100). An erasure only appends a
// marker; to apply the marker is to rewrite the segments without the key's earlier records. The eraser waits for half of
// `log.cleaner.erase.max.lag.ms`, so that one pass over the log serves many erasures. The LogCleaner calls it between compactions.
//
// Aging time is monotonic time plus the time that a test has skipped.
import { AssertionError } from '../../base/assert.ts'
import { agingTimeMs } from '../../base/time-skips.ts'
import { sliceOf } from '../../core/keys/key-entry.ts'
import { KeyMap } from '../../core/log/key-map.ts'
import type { RetentionClockReading } from '../../core/log/retention.ts'
import { type ErasureMarker, pendingMarkers } from '../../io/storage/keys/indexed-records.ts'
import type {
  CompactionRunOptions,
  ErasedKeys,
  ErasureRunOptions,
} from '../../io/storage/partition-log/log-compaction.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { KEY_INDEX_COMPACTION_LAG_MIN_MS } from '../../model/keys.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import type { BrokerEnvironment, CleanerSettings } from '../common/broker-environment.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import { findAbortedCopies } from './aborted-copies.ts'
import type { ClockCheck } from './clock-check.ts'

/**
 * A marker is not applied before this age, because the retry of an earlier append may still arrive. That retry must find its original
 * record, or the erased value would be stored again.
 */
const MARKER_AGE_MIN_MS = KEY_INDEX_COMPACTION_LAG_MIN_MS

interface LogEraserOptions {
  readonly environment: Pick<BrokerEnvironment, 'clock' | 'log'>
  readonly settings: Pick<CleanerSettings, 'eraseMaxLagMs'>
  readonly registry: Pick<PartitionRegistry, 'hostedPartitions' | 'appliedImage'>
  readonly clockCheck: Pick<ClockCheck, 'now'>
}

export type CleanerResources = Pick<CompactionRunOptions, 'keyMapBytes' | 'seed' | 'pause' | 'isStopped'>

export interface DueErasure {
  readonly partition: Partition
  /** Whether a marker may be applied; null if none is due. */
  readonly isOldEnough: ((marker: ErasureMarker) => boolean) | null
}

/** The committed markers that are not applied yet. */
interface PendingMarkers {
  readonly firstTimestampMs: number
  /** The markers below this offset existed at `seenAtMs`, in aging time. So a wrong wall clock cannot postpone them for ever. */
  readonly seenBelow: Offset
  readonly seenAtMs: number
}

interface PendingWork {
  markers: PendingMarkers | null
  /** Since when, in aging time, the deleted records from this offset on have been waiting. */
  deleted: { readonly fromOffset: Offset; readonly sinceMs: number } | null
}

export class LogEraser {
  readonly #options: LogEraserOptions
  readonly #pending = new WeakMap<Partition, PendingWork>()

  constructor(options: LogEraserOptions) {
    this.#options = options
  }

  /** The age of each topic's oldest erasure that this broker has yet to apply. */
  pendingAgesMs(): ReadonlyMap<string, number> {
    const { registry, environment } = this.#options
    const ages = new Map<string, number>()
    for (const partition of registry.hostedPartitions) {
      const markers = this.#pending.get(partition)?.markers
      const topic = registry.appliedImage.topics.get(partition.topicId)?.name
      if (markers && topic !== undefined)
        ages.set(topic, Math.max(ages.get(topic) ?? 0, this.#ageMs(markers, environment.clock.wallMs())))
    }
    return ages
  }

  *problems(): Iterable<NodeFinding> {
    for (const [topic, ageMs] of this.pendingAgesMs())
      if (ageMs > this.#options.settings.eraseMaxLagMs)
        yield {
          code: 'erasure-overdue',
          message: `A replica of topic ${topic} has not finished an erasure within log.cleaner.erase.max.lag.ms.`,
          advice:
            'A new or returning replica catches up by itself. Otherwise look for a full disk, a corrupt log, an open transaction, a running backup or a wrong clock.',
          topics: [topic],
        }
  }

  /** The replicas whose oldest unapplied marker, or whose deleted records, have waited for half of the allowed lag. */
  async findDue(): Promise<DueErasure[]> {
    const { registry, clockCheck, settings, environment } = this.#options
    const waitMs = settings.eraseMaxLagMs / 2
    const { clock } = environment
    const due: DueErasure[] = []
    let time: RetentionClockReading | undefined
    for (const partition of Array.from(registry.hostedPartitions)) {
      const { deleted } = this.#trackDeletedRecords(partition, waitMs)
      const markers = partition.keyIndex && (await this.#trackMarkers(partition))
      // Find out whether the wall clock can be trusted only once a marker seems due, because that takes requests.
      if (markers !== null && this.#ageMs(markers, clock.wallMs()) >= waitMs) time ??= await clockCheck.now()
      // If the wall clock is not trusted, the time 0 makes every timestamp look recent. A marker then ages only from when this replica saw
      // it.
      const nowMs = time?.isTrusted ? time.wallMs : 0
      if (markers !== null && this.#ageMs(markers, nowMs) >= waitMs) {
        // A marker is old enough if this replica saw it at least MARKER_AGE_MIN_MS ago, or if its timestamp is that old.
        const oldBelow = agingTimeMs(clock) - markers.seenAtMs >= MARKER_AGE_MIN_MS ? markers.seenBelow : 0
        due.push({
          partition,
          isOldEnough: ({ offset, timestampMs }) =>
            offset < oldBelow || nowMs - timestampMs >= MARKER_AGE_MIN_MS,
        })
      } else if (deleted !== null && agingTimeMs(clock) - deleted.sinceMs >= waitMs)
        due.push({ partition, isOldEnough: null })
    }
    return due
  }

  /** Rewrites the replica's segments without the erased and the deleted records. Throws as a compaction does. */
  async erase(due: DueErasure, resources: CleanerResources): Promise<void> {
    const { partition } = due
    const { log, keyIndex, topicId } = partition
    const revision = keyIndex?.revision
    const run = {
      pause: resources.pause,
      // After a truncation, a marker that was read before may be gone.
      isStopped: () => resources.isStopped() || partition.isClosed || keyIndex?.revision !== revision,
      highWatermark: () => partition.highWatermark,
    }
    const erasesKeys = await removeAbortedCopies(due, run)
    const outcome = await log.compaction.erase({
      ...run,
      findKeys: async () => (erasesKeys ? await findKeys(due, resources) : null),
    })
    if (outcome === null) return
    await this.#trackMarkers(partition)
    const { erasedBelow, purgedBelow } = log.compaction
    if (outcome.rewrittenBytes > 0)
      this.#options.environment.log.info('log-erased', {
        topicId,
        partition: log.partition,
        erasedBelow,
        purgedBelow,
        ...outcome,
      })
  }

  #ageMs({ firstTimestampMs, seenAtMs }: PendingMarkers, wallMs: number): number {
    const seenForMs = agingTimeMs(this.#options.environment.clock) - seenAtMs
    return firstTimestampMs < 0 ? seenForMs : Math.max(seenForMs, wallMs - firstTimestampMs)
  }

  /**
   * Finds the oldest committed marker that is not applied yet. After an error it keeps the last result, because the index and the log
   * report their own damage.
   */
  async #trackMarkers(partition: Partition): Promise<PendingMarkers | null> {
    const { keyIndex, highWatermark } = partition
    const work = this.#pending.get(partition)!
    try {
      const first = keyIndex && (await pendingMarkers(keyIndex, highWatermark).next())
      if (first === null || first.done === true) work.markers = null
      else {
        const seen =
          work.markers !== null && first.value.offset < work.markers.seenBelow
            ? work.markers
            : { seenBelow: highWatermark, seenAtMs: agingTimeMs(this.#options.environment.clock) }
        work.markers = { ...seen, firstTimestampMs: first.value.timestampMs }
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
    }
    return work.markers
  }

  #trackDeletedRecords(partition: Partition, waitMs: number): PendingWork {
    const { registry, environment } = this.#options
    const { log, topicId } = partition
    const known = this.#pending.get(partition)
    const work = known ?? { markers: null, deleted: null }
    this.#pending.set(partition, work)
    // The segments have no record below `purgedBelow`. Those from there to the first readable offset are deleted, but still on the disk.
    const fromOffset = log.compaction.purgedBelow
    const hasDeleted =
      fromOffset < log.firstReadableOffset &&
      // Objects keep their deleted records anyway.
      log.remoteRange === null &&
      !isInternalTopicName(registry.appliedImage.topics.get(topicId)?.name ?? '')
    // How long deleted records have waited is not stored. After a restart they count as almost due, or frequent restarts would keep them.
    const ageMs = known === undefined ? waitMs - MARKER_AGE_MIN_MS : 0
    if (!hasDeleted) work.deleted = null
    else if (work.deleted?.fromOffset !== fromOffset)
      work.deleted = { fromOffset, sinceMs: agingTimeMs(environment.clock) - ageMs }
    return work
  }
}

/**
 * Removes the aborted records of erased keys that follow their markers. Resolves to false if that must be tried again. The markers then
 * stay pending, because the status of the erasure relies on them.
 */
async function removeAbortedCopies(
  { partition: { log, keyIndex, compactableBelow }, isOldEnough }: DueErasure,
  run: Omit<ErasureRunOptions, 'findKeys'>,
): Promise<boolean> {
  if (keyIndex === null || isOldEnough === null) return true
  const stableBelow = log.transactions.lastStableOffset(compactableBelow)
  const removal = await findAbortedCopies(keyIndex, stableBelow, isOldEnough).catch((error: unknown) => {
    if (!(error instanceof VltavaError)) throw error
    return 'unknown' as const
  })
  return removal === null || (removal !== 'unknown' && (await log.compaction.remove(removal, run)) !== null)
}

/** Collects the keys to erase. Markers that do not fit into memory, or that cannot be read just now, are left for the next pass. */
async function findKeys(
  { partition: { log, keyIndex, compactableBelow }, isOldEnough }: DueErasure,
  { keyMapBytes, seed, pause, isStopped }: CleanerResources,
): Promise<ErasedKeys | null> {
  if (keyIndex === null || isOldEnough === null) return null
  const stableBelow = log.transactions.lastStableOffset(compactableBelow)
  const keysMax = Math.max(1, stableBelow - log.compaction.erasedBelow)
  const keys = new KeyMap({ maxBytes: keyMapBytes, keysMax, seed })
  let endOffset: Offset | null = null
  try {
    for await (const marker of pendingMarkers(keyIndex, stableBelow)) {
      const { offset, key } = marker
      if (isStopped() || !isOldEnough(marker) || (key !== null && !keys.put(sliceOf(key), offset))) break
      endOffset = offset + 1
      await pause(key?.length ?? 0)
    }
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
  }
  return endOffset === null ? null : { keys, endOffset }
}
