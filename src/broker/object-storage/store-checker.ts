// The background check that looks for missing or corrupt objects in the store, at a limited rate. A pass is one check of all
// objects. One broker is on duty for it, the active broker with the lowest id. The metadata says when a pass is due, so another broker can
// take over at any point.

import { NEVER, type TaskLoop, type TaskRun } from '../../base/async/task-scope.ts'
import { type Backoff, backoffDelayMs } from '../../base/pacing.ts'
import { type ClusterImage, isChoreBroker, partitionOf } from '../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../core/object-storage/object-names.ts'
import { isReadInPass, msUntilCheck, readingRounds } from '../../core/object-storage/schedules.ts'
import { UploadPacer } from '../../core/object-storage/tiering.ts'
import { checkStore } from '../../formats/protocol/object-store.ts'
import { BackupCatalog } from '../../io/object-storage/backups/backup-catalog.ts'
import type { BackupContents } from '../../io/object-storage/backups/backup-format.ts'
import { PartitionObjects } from '../../io/object-storage/log/partition-objects.ts'
import { damageText, isDamage, RangeCheck } from '../../io/object-storage/log/range-check.ts'
import { type ObjectStore, withReadsThrough } from '../../io/object-storage/store/object-store.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../model/ids.ts'
import type { BackupState } from '../../model/object-storage/backup-state.ts'
import {
  AFFECTED_PARTITIONS_MAX,
  type BackupFindings,
  mergeFindings,
} from '../../model/object-storage/backup-state.ts'
import { overlaps, subtract } from '../../model/object-storage/offset-ranges.ts'
import type { RemoteRange } from '../../model/object-storage/remote-log.ts'
import { DAMAGE_PROBLEM_MAX_CHARACTERS } from '../../model/object-storage/remote-log.ts'
import type { DamageReport, StoreCheckPass } from '../../model/object-storage/store-check.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { type AuthorizingRouter, perRequest } from '../../security/acl/native-policy.ts'
import { readyStore, type StoreContext } from './common/store-context.ts'

const PASS_BACKOFF: Backoff = { baseMs: 1_000, maxMs: 60_000 }
const STEP_BACKOFF: Backoff = { baseMs: 100, maxMs: 2_000 }
/** An object that the store keeps refusing, such as an archived one, must not hold up the others. */
const STEP_ATTEMPTS = 4
/** How soon the checker notices that the wall clock has jumped. */
const POLL_MAX_MS = 3_600_000

export class StoreChecker {
  /** Totals since the broker started. */
  readonly counters = { checkedObjects: 0, readBytes: 0 }
  readonly #context: StoreContext
  readonly #loop: TaskLoop
  readonly #startedAtMs: number
  /** Despite their type, these pace the reads of the check. `reserve` returns how long an amount must wait to stay within a rate. */
  readonly #requests = new UploadPacer()
  readonly #bytes = new UploadPacer()
  #inputs = ''

  constructor(context: StoreContext) {
    this.#context = context
    this.#startedAtMs = context.environment.clock.monotonicMs()
    this.#loop = context.tasks.whenWoken(
      { name: 'object-check', onError: { retry: VltavaError, backoff: PASS_BACKOFF } },
      (run) => this.#runIfDue(run),
    )
  }

  /**
   * Reschedules the check if the duty, the interval or an operator's request has changed. Call it after the image's settings are applied.
   */
  onImage(): void {
    const { settings, image } = this.#context
    const inputs = this.#isOnDuty
      ? `${settings.remote.checkIntervalMs} ${image().storeCheck.requestedAt}`
      : ''
    if (inputs === this.#inputs) return
    this.#inputs = inputs
    this.#loop.runNow()
  }

  addHandlers(router: AuthorizingRouter): void {
    const { probe, damage, freshImage } = this.#context
    router.handle(checkStore, perRequest(ACTIONS.alterCluster), async ({ body }) => {
      await probe.requireReady()
      if (body.start) await damage.report({ type: 'check-requested' })
      return { body: { check: (await freshImage()).storeCheck } }
    })
  }

  get #isOnDuty(): boolean {
    const { stores, tasks, image, nodeId } = this.#context
    return stores.own !== null && !tasks.isStopped && isChoreBroker(image(), nodeId)
  }

  get #msUntilDue(): number {
    const { environment, settings, image } = this.#context
    const { clock } = environment
    const now = { wallMs: clock.wallMs(), uptimeMs: clock.monotonicMs() - this.#startedAtMs }
    return msUntilCheck(image().storeCheck, settings.remote.checkIntervalMs, now)
  }

  /** Runs a pass if one is due. Resolves to the delay before the next call. */
  async #runIfDue(run: TaskRun): Promise<number> {
    const context = this.#context
    const waitMs = this.#isOnDuty ? this.#msUntilDue : NEVER
    if (waitMs > 0) {
      run.skip()
      return waitMs === NEVER ? NEVER : Math.min(waitMs, POLL_MAX_MS)
    }
    // Each `get` and `head` on this store waits for the rate limits, and is retried.
    const store = withReadsThrough(await readyStore(context), (request, sizeBytes) =>
      this.retry(() => this.#pace(sizeBytes).then(request)),
    )
    const image = await context.freshImage()
    // The broker may have been replaying old metadata.
    if (this.#msUntilDue > 0) return 0
    const { objectCount, damagedCount, problem } = await new CheckPass(context, this, store, image).run()
    context.environment.log.info('remote-objects-checked', { objectCount, damagedCount, problem })
    if (problem !== null) run.recordFailure(new VltavaError('REMOTE_STORAGE_UNAVAILABLE', problem))
    return STEP_BACKOFF.baseMs
  }

  async #pace(sizeBytes: number): Promise<void> {
    const { environment, settings, tasks } = this.#context
    const nowMs = environment.clock.monotonicMs()
    this.counters.readBytes += sizeBytes
    const waitMs = Math.max(
      this.#requests.reserve(1, settings.remote.checkRequestsPerSecond, nowMs),
      this.#bytes.reserve(sizeBytes, settings.remote.checkBytesPerSecond, nowMs),
    )
    if (waitMs > 0) await tasks.sleep(waitMs)
  }

  /**
   * Tries a step up to STEP_ATTEMPTS times. Failures during an outage of the whole store do not count, so that a long pass survives it.
   */
  async retry<T>(step: () => Promise<T>): Promise<T> {
    const { tasks, probe } = this.#context
    for (let failures = 0; ; ) {
      if (!this.#isOnDuty) throw new VltavaError('ABORTED', 'This broker no longer checks the store.')
      try {
        return await step()
      } catch (error) {
        if (!(error instanceof VltavaError) || (!probe.hasFailed && ++failures === STEP_ATTEMPTS)) throw error
      }
      await tasks.sleep(
        probe.hasFailed ? STEP_BACKOFF.maxMs : backoffDelayMs(STEP_BACKOFF, Math.max(1, failures)),
      )
    }
  }
}

/** The ranges of backups that are in memory at once, about 30 MB. With more, the lists of partitions are read several times. */
const RANGES_MAX = 100_000

/** The objects that one backup has of one partition. */
interface BackedUpRange {
  readonly backupId: string
  readonly topic: string
  readonly range: RemoteRange
}

/**
 * One pass over the objects of all tiered partitions and backups. It records the damage that it finds in the
 * metadata. It goes partition by partition, because a partition and its backups share most of their objects, which are then checked once.
 * If one pass cannot read all records at the allowed rate, that reading is spread over several passes (`#rounds`).
 */
class CheckPass {
  readonly #context: StoreContext
  readonly #checker: StoreChecker
  /** The store, behind the rate limits of the check. */
  readonly #store: ObjectStore
  /** Has every change that was committed before the pass. */
  readonly #image: ClusterImage
  readonly #backups: readonly BackupState[]
  readonly #rounds: number
  readonly #findings = new Map<string, BackupFindings>()
  readonly #totals: {
    -readonly [Field in Exclude<keyof StoreCheckPass, 'finishedAtMs'>]: StoreCheckPass[Field]
  }

  constructor(context: StoreContext, checker: StoreChecker, store: ObjectStore, image: ClusterImage) {
    const { metadataOffset, backups, storeCheck } = image
    const { checkIntervalMs: intervalMs, checkBytesPerSecond: bytesPerSecond } = context.settings.remote
    this.#context = context
    this.#checker = checker
    this.#store = store
    this.#image = image
    this.#backups = [...backups.values()].filter(({ status }) => status === 'complete')
    this.#rounds = readingRounds(storedBytes(image), { intervalMs, bytesPerSecond })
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
    // A range is the offsets of a partition that are in the store. Its manifest lists their objects, and is null if it has none.
    for (const { topicId, partitions } of this.#image.topics.values())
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
    const catalog = new BackupCatalog(this.#store, this.#context.environment.cpu)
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
      // `check` resolves to the damaged offsets, or to null. `confirm` checks them again with the newest metadata, and records the damage
      // that is still there.
      const ranges = (await check.check(remoteLog.range))?.ranges ?? []
      await this.#checker.retry(() => reporter.confirm(target, ranges))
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
    const store = this.#store
    const directory = partitionDirectory(this.#image.clusterId!, topicId, partition)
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
          this.#checker.counters.checkedObjects++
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
    // An unmounted directory lacks every object, which is no damage. So this throws unless the store has this cluster's marker object.
    await this.#checker.retry(() => this.#context.damage.requireOwnStore())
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
    return this.#checker.retry(() => this.#context.damage.report(report))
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
