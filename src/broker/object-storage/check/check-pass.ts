// One pass of the background check that looks for missing or corrupt objects in all tiered partitions and backups, and records them in the
// metadata. It goes partition by partition, because a partition and its backups share most of their objects, which are then checked once.
// If one pass cannot read all records at the allowed rate, that reading is spread over several passes (`#rounds`).
import { type ClusterImage, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { isReadInPass, readingRounds } from '../../../core/object-storage/schedules.ts'
import { BackupCatalog } from '../../../io/object-storage/backups/backup-catalog.ts'
import type { BackupContents } from '../../../io/object-storage/backups/backup-format.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { damageText, isDamage, RangeCheck } from '../../../io/object-storage/log/range-check.ts'
import type { ObjectStore } from '../../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../../model/ids.ts'
import {
  AFFECTED_PARTITIONS_MAX,
  type BackupFindings,
  mergeFindings,
} from '../../../model/object-storage/backup-damage.ts'
import type { BackupState } from '../../../model/object-storage/backup-state.ts'
import { DAMAGE_PROBLEM_MAX_CHARACTERS } from '../../../model/object-storage/log-damage.ts'
import { overlaps, subtract } from '../../../model/object-storage/offset-ranges.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { DamageReport, StoreCheckPass } from '../../../model/object-storage/store-check.ts'
import type { BackupContext } from '../backup/backup-context.ts'

/** The ranges of backups that are in memory at once, about 30 MB. With more, the lists of partitions are read several times. */
const RANGES_MAX = 100_000

export interface CheckPassOptions {
  /** The store, behind the rate limits of the check. */
  readonly store: ObjectStore
  /** Has every change that was committed before the pass. */
  readonly image: ClusterImage
  /** Repeats a step a few times. */
  readonly retry: <T>(step: () => Promise<T>) => Promise<T>
  readonly onChecked: () => void
}

/** The objects that one backup has of one partition. */
interface BackedUpRange {
  readonly backupId: string
  readonly topic: string
  readonly range: RemoteRange
}

export class CheckPass {
  readonly #context: BackupContext
  readonly #options: CheckPassOptions
  readonly #backups: readonly BackupState[]
  readonly #rounds: number
  readonly #findings = new Map<string, BackupFindings>()
  readonly #totals: {
    -readonly [Field in Exclude<keyof StoreCheckPass, 'finishedAtMs'>]: StoreCheckPass[Field]
  }

  constructor(context: BackupContext, options: CheckPassOptions) {
    const { metadataOffset, backups, storeCheck } = options.image
    const { checkIntervalMs: intervalMs, checkBytesPerSecond: bytesPerSecond } = context.settings.remote
    this.#context = context
    this.#options = options
    this.#backups = [...backups.values()].filter(({ status }) => status === 'complete')
    this.#rounds = readingRounds(storedBytes(options.image), { intervalMs, bytesPerSecond })
    const sequence = (storeCheck.lastPass?.sequence ?? 0) + 1
    this.#totals = { metadataOffset, sequence, objectCount: 0, damagedCount: 0, problem: null }
  }

  /** Resolves once all findings, and the end of the pass, are in the metadata. */
  async run(): Promise<StoreCheckPass> {
    const { clock, random } = this.#context.environment
    const all = await this.#listPartitions()
    // An interrupted pass is not resumed. With a random start, passes cover everything in time, even if restarts let none of them end.
    const first = all.length === 0 ? 0 : random.below(all.length)
    const partitions = [...all.slice(first), ...all.slice(0, first)]
    const groupSize = Math.ceil(RANGES_MAX / Math.max(1, this.#backups.length))
    for (let i = 0; i < partitions.length; i += groupSize) {
      const group = partitions.slice(i, i + groupSize)
      const backedUp = await this.#backedUpRanges(group)
      for (const target of group) await this.#checkPartition(target, backedUp.get(keyOf(target))!)
    }
    for (const backup of this.#backups) await this.#concludeBackup(backup)
    const pass = { ...this.#totals, finishedAtMs: Math.max(0, Math.floor(clock.wallMs())) }
    await this.#report({ type: 'check-ended', pass })
    return pass
  }

  async #listPartitions(): Promise<TopicPartition[]> {
    const all = new Map<PartitionKey, TopicPartition>()
    const add = (target: TopicPartition): unknown => all.set(keyOf(target), target)
    for (const { topicId, partitions } of this.#options.image.topics.values())
      for (const { partition, remoteLog } of partitions)
        if (remoteLog?.range.manifest) add({ topicId, partition })
    for (const backup of this.#backups)
      for (const { topicId, partition, range } of (await this.#contentsOf(backup))?.partitions ?? [])
        if (range.manifest !== null) add({ topicId, partition })
    return [...all.values()]
  }

  async #backedUpRanges(group: readonly TopicPartition[]): Promise<Map<PartitionKey, BackedUpRange[]>> {
    const ranges = new Map(group.map((target): [PartitionKey, BackedUpRange[]] => [keyOf(target), []]))
    for (const backup of this.#backups) {
      const contents = await this.#contentsOf(backup)
      for (const each of contents?.partitions ?? []) {
        const topic = contents!.image.topics.get(each.topicId)!.name
        ranges.get(keyOf(each))?.push({ backupId: backup.backupId, topic, range: each.range })
      }
    }
    return ranges
  }

  /** null if the backup's own files are damaged, or could not be read. */
  async #contentsOf({ backupId, manifest }: BackupState): Promise<BackupContents | null> {
    const catalog = new BackupCatalog(this.#options.store, this.#context.environment.cpu)
    try {
      await catalog.readManifest(manifest!)
      return await catalog.readContents(manifest!)
    } catch (error) {
      if (!(error instanceof VltavaError) || error.code === 'ABORTED') throw error
      if (!isDamage(error) && error.code !== 'BACKUP_NOT_FOUND') this.#noteUnchecked(error)
      else if (!this.#findings.has(backupId) && this.#isListed(backupId)) {
        this.#totals.damagedCount++
        await this.#addFindings(backupId, { partitions: [], hasMore: true, problem: damageText(error) })
      }
      return null
    }
  }

  /**
   * Checks the objects of the partition's remote log, unless it is being restored (`source` is set), and then those of each backup. If
   * offsets that were recorded as lost show no damage now, `log-retry` asks the leader to examine them again.
   */
  async #checkPartition(target: TopicPartition, backedUp: readonly BackedUpRange[]): Promise<void> {
    const { image, damage: reporter } = this.#context
    const check = this.#rangeCheckOf(target)
    // Use the newest image, because the objects of an older range may be garbage by now.
    const remoteLog = partitionOf(image(), target)?.remoteLog
    if (remoteLog?.source === null) {
      const ranges = (await check.check(remoteLog.range))?.ranges ?? []
      await this.#options.retry(() => reporter.confirm(target, ranges))
      if (subtract(remoteLog.damage?.lost ?? [], ranges).length > 0)
        await this.#report({ type: 'log-retry', ...target })
    }
    for (const { backupId, topic, range } of backedUp) {
      const damage = this.#isListed(backupId) ? await check.check(range) : null
      if (damage === null) continue
      const partitions = damage.ranges.map((offsets) => ({ ...target, topic, ...offsets }))
      await this.#addFindings(backupId, { partitions, hasMore: false, problem: damage.problem })
    }
  }

  #rangeCheckOf({ topicId, partition }: TopicPartition): RangeCheck {
    const { store, image, onChecked } = this.#options
    const directory = partitionDirectory(image.clusterId!, topicId, partition)
    // Objects in the ranges of a backup's recorded damage are always read in full, because only that shows whether they are intact again.
    const suspect = this.#backups
      .flatMap(({ damage }) => damage?.partitions ?? [])
      .filter((each) => each.topicId === topicId && each.partition === partition)
    return new RangeCheck(
      { objects: new PartitionObjects({ store, directory }), cpu: this.#context.environment.cpu },
      {
        readsRecords: ({ name, baseOffset: startOffset, endOffset }) =>
          isReadInPass(name, this.#totals.sequence, this.#rounds) ||
          suspect.some((range) => overlaps(range, { startOffset, endOffset })),
        onChecked: (isDamaged) => {
          this.#totals.objectCount++
          if (isDamaged) this.#totals.damagedCount++
          onChecked()
        },
        onUnchecked: (error) => this.#noteUnchecked(error),
      },
    )
  }

  /**
   * Adds damage to a backup's findings, and records them in the metadata. They are not sent again once they have `hasMore`, which says that
   * any other partition may be affected too.
   */
  async #addFindings(backupId: string, found: BackupFindings): Promise<void> {
    const before = this.#findings.get(backupId)
    const findings = mergeFindings(before, found)
    this.#findings.set(backupId, findings)
    if (before?.hasMore) return
    await this.#options.retry(() => this.#context.damage.requireOwnStore())
    await this.#report({ type: 'backup-checked', backupId, findings, wholeSince: null })
  }

  /**
   * Replaces a backup's recorded damage by what this pass found, provided that it has read every object that may have been damaged. That is
   * not so if an object could not be checked. Nor is it if the record was too short to name all damaged partitions, and this pass read only
   * a part of the records. `wholeSince` makes the report replace the damage that was known when the pass began, instead of adding to it.
   */
  async #concludeBackup({ backupId, damage }: BackupState): Promise<void> {
    if (damage === undefined || this.#totals.problem !== null) return
    if (this.#rounds > 1 && damage.hasMore && damage.partitions.length === AFFECTED_PARTITIONS_MAX) return
    const findings = this.#findings.get(backupId) ?? null
    await this.#report({
      type: 'backup-checked',
      backupId,
      findings,
      wholeSince: this.#totals.metadataOffset,
    })
  }

  /** Whether the backup is still complete in the newest metadata, and so not being deleted. */
  #isListed(backupId: string): boolean {
    return this.#context.image().backups.get(backupId)?.status === 'complete'
  }

  #noteUnchecked({ message }: VltavaError): void {
    this.#totals.problem ??= message.slice(0, DAMAGE_PROBLEM_MAX_CHARACTERS)
  }

  #report(report: DamageReport): Promise<void> {
    return this.#options.retry(() => this.#context.damage.report(report))
  }
}

function keyOf({ topicId, partition }: TopicPartition): PartitionKey {
  return partitionKey(topicId, partition)
}

/** An upper estimate, since the metadata does not say what backups share. */
function storedBytes({ topics, backups }: ClusterImage): number {
  let bytes = Math.max(0, ...[...backups.values()].map(({ manifest }) => manifest?.sizeBytes ?? 0))
  for (const { progress } of backups.values()) bytes += progress.uploadedBytes
  for (const { partitions } of topics.values())
    for (const { remoteLog } of partitions) bytes += remoteLog?.range.sizeBytes ?? 0
  return bytes
}
