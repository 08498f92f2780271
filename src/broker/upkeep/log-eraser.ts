// Decides when a replica removes the bytes of erased keys, and of deleted records in its first segment (ADR 100). The erasure of a key only
// appends a marker, a special tombstone; to apply the marker is to rewrite the segments without the key's earlier records. The eraser waits
// for half of `log.cleaner.erase.max.lag.ms`, so that one pass over the log serves many erasures. The LogCleaner calls it between
// compactions.
//
// Aging time is monotonic time plus the time that a test has skipped.
import { AssertionError } from '../../base/assert.ts'
import { agingTimeMs } from '../../base/clock.ts'
import { sliceOf } from '../../core/keys/key-entry.ts'
import { AbortedBatches, type AbortedTransaction } from '../../core/log/aborted-transactions.ts'
import { KeyMap } from '../../core/log/key-map.ts'
import type { RetentionClockReading } from '../../core/log/retention.ts'
import { nextOffsetOf } from '../../formats/record/batch-format.ts'
import { type ErasureMarker, pendingMarkers } from '../../io/storage/keys/indexed-records.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type {
  CompactionRunOptions,
  ErasedKeys,
  ErasureRunOptions,
  RecordRemoval,
} from '../../io/storage/partition-log/log-compaction.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { KEY_INDEX_COMPACTION_LAG_MIN_MS } from '../../model/keys.ts'
import type { NodeFinding } from '../../model/problems.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import type { ClockCheck } from './clock-check.ts'

/**
 * A marker is not applied before this age, because the retry of an earlier append may still arrive. That retry must find its original
 * record, or the erased value would be stored again.
 */
const MARKER_AGE_MIN_MS = KEY_INDEX_COMPACTION_LAG_MIN_MS

export type CleanerResources = Pick<CompactionRunOptions, 'keyMapBytes' | 'seed' | 'pause' | 'isStopped'>

interface DueErasure {
  readonly partition: Partition
  /** Whether a marker may be applied; null if no marker is due, and only deleted records are to be removed. */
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
  readonly #context: HostingContext
  readonly #clockCheck: ClockCheck
  readonly #pending = new WeakMap<Partition, PendingWork>()

  constructor(context: HostingContext, clockCheck: ClockCheck) {
    this.#context = context
    this.#clockCheck = clockCheck
  }

  /** The age of each topic's oldest erasure that this broker has yet to apply. */
  pendingAgesMs(): ReadonlyMap<string, number> {
    const { registry, environment } = this.#context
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
      if (ageMs > this.#context.settings.cleaner.eraseMaxLagMs)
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
    const { registry, settings, environment } = this.#context
    const waitMs = settings.cleaner.eraseMaxLagMs / 2
    const { clock } = environment
    const due: DueErasure[] = []
    let time: RetentionClockReading | undefined
    for (const partition of Array.from(registry.hostedPartitions)) {
      const { deleted } = this.#trackDeletedRecords(partition, waitMs)
      const markers = partition.keyIndex && (await this.#trackMarkers(partition))
      // Find out whether the wall clock can be trusted only once a marker seems due, because that takes requests.
      if (markers !== null && this.#ageMs(markers, clock.wallMs()) >= waitMs)
        time ??= await this.#clockCheck.now()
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

  /**
   * Rewrites the replica's segments without the erased and the deleted records. Throws as a compaction does. The aborted records that
   * follow the markers go first. If that step fails, this pass applies no marker.
   */
  async erase(due: DueErasure, resources: CleanerResources): Promise<void> {
    const { partition } = due
    const { log, keyIndex, topicId } = partition
    // The key index finds the records of a key, and the markers. Its revision rises when it withdraws entries.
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
      this.#context.environment.log.info('log-erased', {
        topicId,
        partition: log.partition,
        erasedBelow,
        purgedBelow,
        ...outcome,
      })
  }

  /** The age of the oldest marker: by its timestamp or by when this replica saw it, whichever is greater. */
  #ageMs({ firstTimestampMs, seenAtMs }: PendingMarkers, wallMs: number): number {
    const seenForMs = agingTimeMs(this.#context.environment.clock) - seenAtMs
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
            : { seenBelow: highWatermark, seenAtMs: agingTimeMs(this.#context.environment.clock) }
        work.markers = { ...seen, firstTimestampMs: first.value.timestampMs }
      }
    } catch (error) {
      if (error instanceof AssertionError) throw error
    }
    return work.markers
  }

  /** Notes since when deleted records have been on the disk. It also creates the entry in `#pending` that `#trackMarkers` needs. */
  #trackDeletedRecords(partition: Partition, waitMs: number): PendingWork {
    const { registry, environment } = this.#context
    const { log, topicId } = partition
    const known = this.#pending.get(partition)
    const work = known ?? { markers: null, deleted: null }
    this.#pending.set(partition, work)
    // The segments have no record below `purgedBelow`. Those from there to the first readable offset are deleted, but still on the disk.
    const fromOffset = log.compaction.purgedBelow
    const hasDeleted =
      fromOffset < log.firstReadableOffset &&
      // A log with a `remoteRange` is also in the object store, whose objects keep their deleted records anyway.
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
  // `compactableBelow` is the high watermark. On a standby it can be lower, to keep the records that a disaster recovery would need.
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
  const keys = new KeyMap(keyMapBytes, keysMax, seed)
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

/** The records of each key that are examined. A replay has a few hundred in a transaction, and sends them within seconds of the marker. */
const RECORDS_AFTER_MARKER_MAX = 4_096

/**
 * An erasure marker covers only the records before it. But a dead letter that is being replayed to its source topic can arrive just after
 * the marker of its key. The replay notices that and aborts its transaction, which leaves the bytes on the disk. So an erasure also removes
 * the aborted records of its key that follow the marker (ADR 117).
 *
 * Returns the aborted records that follow an erasure marker of their key, for the markers that `isDue` accepts; null if there are none.
 * @throws VltavaError if the index or the log cannot be read just now
 */
async function findAbortedCopies(
  index: KeyIndex,
  stableBelow: Offset,
  isDue: (marker: ErasureMarker) => boolean,
): Promise<RecordRemoval | null> {
  const { log } = index
  // The markers below `erasedBelow` have been applied already.
  const fromOffset = Math.max(log.compaction.erasedBelow, log.firstReadableOffset)
  const aborted = await log.transactions.abortedIn(fromOffset, stableBelow)
  if (aborted.length === 0) return null
  const offsets = new Set<Offset>()
  let endOffset = 0
  for await (const marker of pendingMarkers(index, stableBelow)) {
    if (!isDue(marker)) break
    const range = { startOffset: marker.offset + 1, endOffset: stableBelow }
    if (marker.key === null || range.startOffset >= range.endOffset) continue
    const page = await index.history({ ...range, keys: [marker.key], limit: RECORDS_AFTER_MARKER_MAX })
    if (page === null) throw index.loadingError()
    for (const offset of page.offsets) {
      const batchEnd = await abortedBatchEnd(index, aborted, offset)
      if (batchEnd === null) continue
      offsets.add(offset)
      endOffset = Math.max(endOffset, batchEnd)
    }
  }
  if (offsets.size === 0) return null
  return { offsets: [...offsets], endOffset, removes: ({ offset }) => offsets.has(offset) }
}

/** The offset after the batch that has this offset; null unless that batch is aborted. */
async function abortedBatchEnd(
  { log }: KeyIndex,
  aborted: readonly AbortedTransaction[],
  offset: Offset,
): Promise<Offset | null> {
  const around = aborted.filter(({ firstOffset, lastOffset }) => firstOffset <= offset && offset < lastOffset)
  if (around.length === 0) return null
  const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
  const [batch] = parts
  const isAborted = batch !== undefined && new AbortedBatches(around).transactionOf(batch, 0) !== undefined
  const endOffset = isAborted ? nextOffsetOf(batch, 0) : null
  log.context.readBuffers.recycle(parts)
  return endOffset
}
