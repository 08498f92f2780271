// How one backup deals with damage. It waits for repairs, builds on nothing that is known to be damaged, and leaves out what cannot
// be read, so that one partition never stops the others.
//
// Damage is a missing or corrupt object in the store, or a corrupt range of a local log. A backup does not upload everything: it shares the
// objects of tiered partitions and, unless it is a full backup, those of earlier backups.
//
// The metadata lists a tiered partition's `damage` as ranges of offsets. The leader has yet to upload the `damaged` ones again, and has
// failed to replace the `lost` ones. `untrustedRanges` are both together. A backup's own `damage` names only the first few partitions, and
// `hasMore` says that any other may be affected too.
//
// A backup uploads each partition up to a *cut*: one end offset for each partition, chosen so that no transaction is split. It calls
// `beforeCut`, takes the cut, and reports each upload step with `onStepDone` or `onStepFailed`. After the uploads it asks
// `isDamagedSinceCut`. Damage can make it begin again with a new cut, as long as `mayCutAgain` holds.

import { type ClusterImage, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { isDamage, RangeCheck } from '../../../io/object-storage/log/range-check.ts'
import { withReadsThrough } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  type MetadataOffset,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../../../model/ids.ts'
import { overlaps } from '../../../model/object-storage/offset-ranges.ts'
import { type RemoteLog, untrustedRanges } from '../../../model/object-storage/remote-log.ts'
import type { CutPartition } from '../../cut/cluster-cut.ts'
import { readyStore, type StoreContext } from '../common/store-context.ts'

const POLL_MS = 100
/** The longest wait of an incremental backup for a repair that shows no progress. */
const PATIENCE_MS = 60_000
/** After this number of cuts, a damaged partition is left out instead of causing another cut. So damage cannot fail the whole backup. */
const CUTS_MAX = 4

type Retry = <T>(step: () => Promise<T>) => Promise<T>

/**
 * What to do about an upload step that failed. `start-over` uploads the partition again without reusing earlier objects. `cut-again` makes
 * a new cut, and `omit` leaves the partition out of the backup.
 */
export type Reaction = 'retry' | 'start-over' | 'cut-again' | 'omit'

export class DamageHandling {
  readonly #context: StoreContext
  readonly #isFull: boolean
  /** Repeats a step, and counts its success as progress. */
  readonly #retry: Retry
  /** Throws once the backup has stopped. */
  readonly #sleep: (delayMs: number) => Promise<void>
  /** The partitions whose earlier objects were found damaged. Each starts over only once. */
  readonly #restarted = new Set<PartitionKey>()
  readonly #corruptSinceMs = new Map<PartitionKey, number>()
  #cutCount = 0

  constructor(
    context: StoreContext,
    isFull: boolean,
    retry: Retry,
    sleep: (delayMs: number) => Promise<void>,
  ) {
    this.#context = context
    this.#isFull = isFull
    this.#retry = retry
    this.#sleep = sleep
  }

  get mayCutAgain(): boolean {
    return this.#cutCount < CUTS_MAX
  }

  /**
   * Waits until the metadata lists no damaged range that awaits its repair, or until that list has not changed for `#patienceMs`. Before
   * its first cut, a full backup also reads the tiered objects, which it will share.
   */
  async beforeCut(): Promise<void> {
    const { environment, image, freshImage } = this.#context
    if (++this.#cutCount === 1 && this.#isFull)
      for (const target of tieredPartitions(await this.#retry(freshImage)))
        await this.#check(target, { readsRecords: true })
    let lastChange = { rangesJson: '', atMs: 0 }
    for (;;) {
      const unrepaired = tieredPartitions(image()).flatMap((target) => target.damage?.damaged ?? [])
      const nowMs = environment.clock.monotonicMs()
      const rangesJson = JSON.stringify(unrepaired)
      if (rangesJson !== lastChange.rangesJson) lastChange = { rangesJson, atMs: nowMs }
      if (unrepaired.length === 0 || nowMs >= lastChange.atMs + this.#patienceMs) return
      await this.#sleep(POLL_MS)
    }
  }

  onStepDone(key: PartitionKey): void {
    this.#corruptSinceMs.delete(key)
  }

  /**
   * A corrupt local log is retried for a while, because it may be repaired, and then omitted. A damaged object makes the partition start
   * over the first time, and causes a new cut after that. From CUTS_MAX on, the partition is omitted instead. Any other error is retried.
   */
  async onStepFailed(target: CutPartition, error: unknown): Promise<Reaction> {
    const key = partitionKey(target.topicId, target.partition)
    if (error instanceof VltavaError && error.code === 'CORRUPT_MESSAGE') {
      const nowMs = this.#context.environment.clock.monotonicMs()
      const sinceMs = this.#corruptSinceMs.get(key) ?? nowMs
      this.#corruptSinceMs.set(key, sinceMs)
      return nowMs < sinceMs + this.#patienceMs ? 'retry' : 'omit'
    }
    if (!isDamage(error)) return 'retry'
    if (!this.#restarted.has(key)) {
      this.#restarted.add(key)
      await requestStoreCheck(this.#context)
      return 'start-over'
    }
    if (!this.mayCutAgain) return 'omit'
    await this.#check(target, { readsRecords: false })
    return 'cut-again'
  }

  /** Whether objects that the cut shares with a tiered partition have been found damaged since. */
  isDamagedSinceCut({ cut, ...target }: CutPartition): boolean {
    const shared = { startOffset: cut.logStartOffset, endOffset: cut.tiered?.endOffset ?? 0 }
    const damage = partitionOf(this.#context.image(), target)?.remoteLog?.damage
    return untrustedRanges(damage).some((range) => overlaps(range, shared))
  }

  /** How long to wait for a repair, of objects or of a local log. It stays below the stall timeout, which fails the whole backup. */
  get #patienceMs(): number {
    const limitMs = this.#context.settings.backup.stallTimeoutMs / 2
    return this.#isFull ? limitMs : Math.min(limitMs, PATIENCE_MS)
  }

  /**
   * Checks the objects of a tiered partition, and records any damage, which starts its repair. It also has the leader try again to replace
   * the objects that are lost. A partition that is still being restored (`source`) is skipped.
   */
  async #check(
    { topicId, partition }: TopicPartition,
    { readsRecords }: { readonly readsRecords: boolean },
  ): Promise<void> {
    const { environment, image, damage: reporter } = this.#context
    const retry = this.#retry
    const remoteLog = partitionOf(image(), { topicId, partition })?.remoteLog
    if (remoteLog === undefined || remoteLog.source !== null) return
    const store = withReadsThrough(await retry(() => readyStore(this.#context)), retry)
    const directory = partitionDirectory(image().clusterId!, topicId, partition)
    const source = { objects: new PartitionObjects({ store, directory }), cpu: environment.cpu }
    const found = await new RangeCheck(source, { readsRecords: () => readsRecords }).check(remoteLog.range)
    if (found !== null)
      await retry(() => reporter.confirm({ topicId, partition }, found.ranges, readsRecords))
    if (remoteLog.damage?.lost.length)
      await retry(() => reporter.report({ type: 'log-retry', topicId, partition }))
  }
}

/** Returns a test for whether a partition's objects may be in a backup that was found damaged after this metadata offset. */
export function damagedInBackupsSince(
  { backups }: ClusterImage,
  metadataOffset: MetadataOffset,
): (key: PartitionKey) => boolean {
  const reports = [...backups.values()].flatMap(({ damage }) =>
    damage !== undefined && damage.reportedAt > metadataOffset ? [damage] : [],
  )
  if (reports.some(({ hasMore }) => hasMore)) return () => true
  const keys = new Set(
    reports.flatMap(({ partitions }) => partitions.map((each) => partitionKey(each.topicId, each.partition))),
  )
  return (key) => keys.has(key)
}

/** Requests a check of all objects, to learn which backups share an unreadable object. If the request fails, the backup goes on. */
export async function requestStoreCheck({ damage, environment }: StoreContext): Promise<void> {
  await damage.report({ type: 'check-requested' }).catch((error: unknown) => {
    if (!(error instanceof VltavaError)) throw error
    environment.log.warn('remote-damage-not-recorded', { reason: error.message })
  })
}

function tieredPartitions({ topics }: ClusterImage): (TopicPartition & Pick<RemoteLog, 'damage'>)[] {
  return [...topics.values()].flatMap(({ topicId, partitions }) =>
    partitions.flatMap(({ partition, remoteLog }) =>
      remoteLog?.range.manifest ? [{ topicId, partition, damage: remoteLog.damage }] : [],
    ),
  )
}
