// Runs one backup. It takes a *cut*, which is one end offset for each partition, chosen so that no transaction is split. It has the leaders
// upload their partitions up to the cut, and then seals the backup: it writes the contents file, and commits the manifest to the metadata.
//
// A cut is outdated if a log loses records that the cut needs before they are uploaded. The run then takes another cut, and keeps each
// partition's prefix, which is the start of its log that is uploaded already. The prefixes are also saved in checkpoints, from which
// another broker resumes in the same way.
//
// A partition that is unreadable, or has no leader for too long, is *omitted*: the backup goes on without its records.

import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import type { TaskRun, TaskScope } from '../../../base/async/task-scope.ts'
import { groupBy } from '../../../base/collections.ts'
import type { Backoff } from '../../../base/pacing.ts'
import { EMPTY_IMAGE, partitionOf } from '../../../core/metadata/cluster-image.ts'
import { topicConfigOf } from '../../../core/metadata/settings/topic-configs.ts'
import { backUpPartition, changeBackup, type UploadStep } from '../../../formats/protocol/peer/backups.ts'
import type { BackupRef } from '../../../io/object-storage/backups/backup-catalog.ts'
import {
  type BackupContents,
  CHECKPOINT_FILE,
  CONTENTS_FILE,
} from '../../../io/object-storage/backups/backup-format.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type LeaderEpoch, type MetadataOffset, type PartitionKey, partitionKey } from '../../../model/ids.ts'
import type { BackupPartition, StablePrefix } from '../../../model/object-storage/backup-partition.ts'
import {
  ALL_OFFSETS,
  type BackupChange,
  type BackupManifest,
  type BackupProgress,
  type BackupState,
  newBackupToken,
  problemText,
  summarizeAffected,
} from '../../../model/object-storage/backup-state.ts'
import { emptyRange } from '../../../model/object-storage/remote-log.ts'
import { isInternalTopicName, TRANSACTIONS_TOPIC } from '../../../model/topic-name.ts'
import {
  type ClusterCut,
  ClusterCutter,
  type CutPartition,
  type OutagePolicy,
  partitionLabel,
} from '../../cut/cluster-cut.ts'
import { PEER_TIMEOUT } from '../../cut/cut-feature.ts'
import { requireApplied } from '../../feature/broker-feature.ts'
import { readyCatalog, type StoreContext } from '../common/store-context.ts'
import { DamageHandling, damagedInBackupsSince, requestStoreCheck } from './damage-handling.ts'

export const UPLOADS_PER_LEADER = 4
/**
 * The backup fails after this many cuts. Each cut leaves less to upload than the one before, so a log that outdates this many would outdate
 * all further ones too.
 */
const CUTS_MAX = 10
const BACKOFF: Backoff = { baseMs: 50, maxMs: 2_000 }
/** The bounds of the interval between progress reports. Each report is a metadata record, so a long backup reports less often. */
const REPORT_MIN_MS = 500
const REPORT_MAX_MS = 10_000
const CHECKPOINT_INTERVAL_MS = 10_000
const NO_LEADER: ReadonlySet<string> = new Set([
  'LEADER_NOT_AVAILABLE',
  'NOT_LEADER_OR_FOLLOWER',
  'OFFSET_NOT_AVAILABLE',
])

interface UploadedPartition extends BackupPartition {
  /** The leader epoch in which the partition's last object was uploaded. */
  readonly leaderEpoch: LeaderEpoch
}

export class BackupRun {
  readonly #context: StoreContext
  readonly #backup: BackupState
  readonly #ref: BackupRef
  readonly #tasks: TaskScope
  readonly #progress: { -readonly [Field in keyof BackupProgress]: BackupProgress[Field] }
  /** The partitions that outdated an earlier cut. They are uploaded first. */
  readonly #shortLived = new Set<PartitionKey>()
  /** Decides what follows corrupt records or objects: a wait for their repair, another cut, or the omission of the partition. */
  readonly #damage: DamageHandling
  /** Tracks how long each partition has had no leader, and decides when the backup has waited long enough. */
  readonly #outages: Outages
  /** Whether the backup has given up waiting for a partition's leader since the cut. Other uploads then do not wait for a leader. */
  #hasOutage = false
  #prefixes = new Map<PartitionKey, StablePrefix>()
  /** The metadata offset up to which the prefixes were checked: they have no object whose damage was known by then. */
  #prefixesAsOf: MetadataOffset = 0
  #progressedAtMs: number

  constructor(context: StoreContext, backup: BackupState) {
    this.#context = context
    this.#backup = backup
    this.#ref = { clusterId: context.image().clusterId!, backupId: backup.backupId }
    this.#tasks = context.tasks.child()
    this.#progress = { ...backup.progress }
    this.#progressedAtMs = this.#nowMs()
    this.#outages = new Outages(context)
    this.#damage = new DamageHandling(
      context,
      backup.isFull,
      (step) => this.#retry(step),
      (delayMs) => this.#tasks.sleep(delayMs).then(() => this.#throwIfStopped()),
    )
  }

  get backupId(): string {
    return this.#backup.backupId
  }

  /** Resolves when the backup is sealed or has failed, or after `stop`. Rejects if its failure cannot be recorded. */
  async run(task: TaskRun): Promise<void> {
    const { log } = this.#context.environment
    this.#startReports()
    try {
      await this.#cutAndUpload()
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (this.#tasks.isStopped) return task.skip()
      task.recordFailure(error)
      log.warn('backup-failed', { backupId: this.backupId, reason: error.message })
      const progress = { ...this.#progress, problem: problemText(error.message) }
      await commitBackupChange(this.#context, this.backupId, { type: 'fail', progress })
    } finally {
      this.stop()
    }
  }

  stop(): void {
    this.#tasks.cancel()
  }

  /** Repeats cut and uploads until no partition needs another cut, and then seals the backup. */
  async #cutAndUpload(): Promise<void> {
    const cutter = new ClusterCutter(this.#context, this.#outages, this.#tasks)
    const earlier = await this.#retry(() => loadPrefixes(this.#context, this.#backup))
    this.#prefixes = earlier.prefixes
    this.#prefixesAsOf = earlier.metadataOffset
    for (let cutCount = 1; ; cutCount++) {
      await this.#damage.beforeCut()
      this.#progress.pausesCompaction = true
      await this.#retry(() => this.#report())
      const cut = await this.#retry(() => cutter.cut())
      // Reuse no prefix whose objects may be in a backup that has been found damaged since the prefixes were last checked.
      const isDamaged = damagedInBackupsSince(cut.image, this.#prefixesAsOf)
      for (const key of this.#prefixes.keys()) if (isDamaged(key)) this.#prefixes.delete(key)
      this.#prefixesAsOf = cut.image.metadataOffset
      this.#hasOutage = false
      const reused = new Set(this.#prefixes.keys())
      const results = await this.#uploadAll(cut)
      const reason = results.find((result) => typeof result === 'string') ?? this.#damageSince(cut, reused)
      if (reason === undefined)
        return await this.#seal(
          cut,
          results.filter((result) => typeof result !== 'string'),
        )
      if (cutCount === CUTS_MAX)
        throw new VltavaError(
          'BACKUP_FAILED',
          `${CUTS_MAX} cuts were outdated before their uploads ended. Keep records longer, or allow faster uploads. ${reason}`,
        )
      this.#context.environment.log.info('backup-cut-repeated', { backupId: this.backupId, reason })
    }
  }

  /** A reason for another cut, if the backup was built on objects that have been found damaged meanwhile. */
  #damageSince({ partitions }: ClusterCut, reused: ReadonlySet<PartitionKey>): string | undefined {
    if (!this.#damage.mayCutAgain) return undefined
    const isDamaged = damagedInBackupsSince(this.#context.image(), this.#prefixesAsOf)
    const damaged = partitions.find((each) => {
      const key = partitionKey(each.topicId, each.partition)
      return (reused.has(key) && isDamaged(key)) || this.#damage.isDamagedSinceCut(each)
    })
    return damaged && `${partitionLabel(damaged)} has damaged objects.`
  }

  /** Uploads all partitions of the cut. A string among the results is the reason why a partition needs another cut. */
  async #uploadAll({ partitions }: ClusterCut): Promise<(UploadedPartition | string)[]> {
    // Compaction is paused until these partitions are uploaded. An erasure rewrites a topic with a key index as a compaction does.
    const compacted = new Set(
      partitions.filter(({ topic }) => {
        const { cleanupCompacts, hasKeyIndex } = topicConfigOf(topic.configs)
        return cleanupCompacts || hasKeyIndex
      }),
    )
    const uploadOrder = (each: CutPartition): number =>
      this.#shortLived.has(partitionKey(each.topicId, each.partition)) ? 0 : compacted.has(each) ? 1 : 2
    const progress = this.#progress
    progress.partitionCount = partitions.length
    progress.finishedPartitionCount = 0
    const results: (UploadedPartition | string)[] = []
    const upload = async (partition: CutPartition): Promise<void> => {
      results.push(await this.#upload(partition))
      compacted.delete(partition)
      progress.pausesCompaction = compacted.size > 0
      progress.finishedPartitionCount++
    }
    const ranked = partitions.toSorted((a, b) => uploadOrder(a) - uploadOrder(b))
    const byLeader = groupBy(ranked, ({ leader }) => leader)
    await Promise.all(
      [...byLeader.values()].map((led) => forEachConcurrently(led, UPLOADS_PER_LEADER, upload)),
    )
    return results
  }

  /** Uploads one partition step by step. If the partition needs another cut, it resolves to the reason as a string. */
  async #upload(target: CutPartition): Promise<UploadedPartition | string> {
    const { topicId, partition, cut } = target
    const key = partitionKey(topicId, partition)
    // An unclean election can move the log start back.
    if ((this.#prefixes.get(key)?.range.startOffset ?? 0) > cut.logStartOffset) this.#prefixes.delete(key)
    for (;;) {
      const step = await this.#retry(() => this.#requestStep(target, key), `${partitionLabel(target)}: `)
      if (step === null) return `Topic ${target.topic.name} was deleted.`
      if (step === 'cut-again') return `${partitionLabel(target)} has damaged objects.`
      if (step === 'no-leader') return `${partitionLabel(target)} has lost its leader.`
      if (step === 'omit') return omittedPartition(target)
      this.#damage.onStepDone(key)
      this.#outages.noteAvailable(key)
      const { prefix, outcome, leaderEpoch } = step
      if (prefix === null) this.#prefixes.delete(key)
      else this.#prefixes.set(key, prefix)
      this.#progress.uploadedBytes += step.uploadedBytes
      if (outcome.type === 'finished')
        return {
          topicId,
          partition,
          range: outcome.range,
          highWatermark: cut.highWatermark,
          prefix,
          leaderEpoch,
          omitted: cut.omitted,
        }
      if (outcome.type === 'outdated') {
        this.#shortLived.add(key)
        return `${partitionLabel(target)}: ${outcome.reason}.`
      }
    }
  }

  /**
   * Has the partition's leader upload the next part of its log, and repeats the request until that step has a result.
   * @returns the step; `cut-again` for damaged objects; `no-leader` if the backup no longer waits for a leader; `omit` if the partition
   * must be left out; null if the topic was deleted
   */
  async #requestStep(
    target: CutPartition,
    key: PartitionKey,
  ): Promise<(UploadStep & { leaderEpoch: LeaderEpoch }) | 'cut-again' | 'no-leader' | 'omit' | null> {
    const { topicId, partition, cut } = target
    const request = {
      backupId: this.backupId,
      topicId,
      partition,
      cut,
      prefix: this.#prefixes.get(key) ?? null,
    }
    for (;;) {
      this.#throwIfStopped()
      const { peers, newestImage } = this.#context
      const leaderEpoch = partitionOf(newestImage(), target)?.leaderEpoch
      if (leaderEpoch === undefined) return null
      try {
        const { body } = await peers.toLeader(
          target,
          backUpPartition,
          { ...request, leaderEpoch },
          PEER_TIMEOUT,
        )
        if (body.result !== null) return { ...body.result, leaderEpoch }
      } catch (error) {
        if (error instanceof VltavaError && NO_LEADER.has(error.code)) {
          // `noteUnavailable` returns true once the backup has waited long enough for this partition's leader.
          this.#hasOutage = this.#outages.noteUnavailable(key) || this.#hasOutage
          if (this.#hasOutage) return 'no-leader'
        }
        const reaction = await this.#damage.onStepFailed(target, error)
        // After `retry` and `start-over`, the caller's `#retry` repeats this step. `start-over` differs only in that the prefix is gone.
        if (reaction !== 'retry') this.#prefixes.delete(key)
        if (reaction === 'cut-again' || reaction === 'omit') return reaction
        throw error
      }
    }
  }

  async #seal(cut: ClusterCut, partitions: readonly UploadedPartition[]): Promise<void> {
    const context = this.#context
    // A restore creates the unavailable partitions empty. They keep their prefixes, so that the next backup is still incremental.
    const unavailable = cut.unavailable.map(({ key, topicId, partition, leaderEpoch }) => ({
      topicId,
      partition,
      leaderEpoch,
      range: emptyRange(0),
      highWatermark: 0,
      prefix: this.#prefixes.get(key) ?? null,
      omitted: ALL_OFFSETS,
    }))
    const contents = contentsOf(cut, [...partitions, ...unavailable])
    const manifest = await this.#retry(async () => {
      // A new name for each attempt, so that a failed write that lands late cannot bring back a deleted backup.
      const name = `contents-${newBackupToken(context.environment.random)}`
      await (await readyCatalog(context)).write(this.#ref, name, CONTENTS_FILE, contents)
      return manifestOf({ ...this.#ref, cutAtMs: cut.atMs, contents: name }, contents, cut)
    })
    await this.#retry(() =>
      commitBackupChange(context, this.backupId, { type: 'seal', manifest, progress: this.#progress }),
    )
  }

  /** Repeats a step until it succeeds, or until no step of the backup has succeeded for the stall timeout. */
  async #retry<T>(step: () => Promise<T>, subject = ''): Promise<T> {
    const onFailure = (error: VltavaError): void => {
      const { stallTimeoutMs } = this.#context.settings.backup
      const problem = subject + error.message
      this.#progress.problem = problemText(problem)
      if (this.#nowMs() - this.#progressedAtMs >= stallTimeoutMs)
        throw new VltavaError(
          'BACKUP_FAILED',
          `No progress for ${stallTimeoutMs} ms (backup.stall.timeout.ms). ${problem}`,
        )
    }
    const done = await this.#tasks.retry(
      { name: 'backup-step', onError: { retry: VltavaError, backoff: BACKOFF, onFailure } },
      async () => ({ result: await step() }),
    )
    if (done === null) throw stoppedError()
    this.#progressedAtMs = this.#nowMs()
    this.#progress.problem = null
    return done.result
  }

  #startReports(): void {
    let checkpointed = { atMs: this.#nowMs(), bytes: this.#progress.uploadedBytes }
    let intervalMs = REPORT_MIN_MS
    const report = async (run: TaskRun): Promise<void> => {
      intervalMs = Math.min(Math.ceil(1.1 * intervalMs), REPORT_MAX_MS)
      try {
        await this.#report()
        const now = { atMs: this.#nowMs(), bytes: this.#progress.uploadedBytes }
        if (now.bytes === checkpointed.bytes || now.atMs < checkpointed.atMs + CHECKPOINT_INTERVAL_MS) return
        await this.#checkpoint()
        checkpointed = now
      } catch (error) {
        // The next round tries again, and the steps of the backup meet and report the same failure.
        if (!(error instanceof VltavaError)) throw error
        run.recordFailure(error)
      }
    }
    this.#tasks.every({ name: 'backup-report', onError: 'fatal' }, () => intervalMs, report)
  }

  async #checkpoint(): Promise<void> {
    const catalog = await readyCatalog(this.#context)
    const name = `checkpoint-${newBackupToken(this.#context.environment.random)}`
    await catalog.write(this.#ref, name, CHECKPOINT_FILE, this.#prefixes)
    const replaced = this.#progress.checkpoint
    this.#progress.checkpoint = name
    await this.#report()
    if (replaced !== null) await catalog.delete(this.#ref, replaced)
  }

  async #report(): Promise<void> {
    this.#throwIfStopped()
    const progress = { ...this.#progress }
    const reported = this.#context.image().backups.get(this.backupId)?.progress
    if (JSON.stringify(progress) !== JSON.stringify(reported))
      await commitBackupChange(this.#context, this.backupId, { type: 'progress', progress })
  }

  #throwIfStopped(): void {
    if (this.#tasks.isStopped) throw stoppedError()
  }

  #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }
}

/** The entry of a partition that the backup leaves out. A restore creates such a partition empty, at the offset of the cut. */
function omittedPartition({ topicId, partition, leaderEpoch, cut }: CutPartition): UploadedPartition {
  const { highWatermark } = cut
  const omitted = { startOffset: cut.omitted?.startOffset ?? cut.logStartOffset, endOffset: highWatermark }
  return {
    topicId,
    partition,
    range: emptyRange(highWatermark),
    highWatermark,
    prefix: null,
    leaderEpoch,
    omitted,
  }
}

function stoppedError(): VltavaError {
  return new VltavaError('ABORTED', 'This broker no longer runs the backup.')
}

/** Asks the controller to change a backup's state. Resolves to the backup id in its response, once this broker's image has the outcome. */
export async function commitBackupChange(
  context: StoreContext,
  backupId: string,
  change: BackupChange,
): Promise<string> {
  const timeoutMs = context.settings.controllerRequestTimeoutMs
  const response = await context.controllerChannel.request(
    changeBackup,
    { backupId, change },
    { timeoutMs, isAdaptive: true },
  )
  await requireApplied(context, response.metadataOffset)
  return response.backupId
}

/**
 * Loads the prefixes from this backup's checkpoint (a file with its progress so far), or else, unless it is a full backup, from the latest
 * complete backup. Their objects stay even if that backup is deleted now, because no garbage is collected while a backup is running. If the
 * files are unreadable for good, it returns no prefixes, and the backup reuses no earlier upload.
 * The prefixes include no object that was known to be damaged at `metadataOffset`.
 */
async function loadPrefixes(
  context: StoreContext,
  { backupId, isFull, progress }: BackupState,
): Promise<{ readonly prefixes: Map<PartitionKey, StablePrefix>; readonly metadataOffset: MetadataOffset }> {
  const catalog = await readyCatalog(context)
  const { clusterId, backups } = context.image()
  const previous = [...backups.values()].findLast(({ status }) => status === 'complete')?.manifest
  const metadataOffset = previous?.metadataOffset ?? 0
  try {
    if (progress.checkpoint !== null) {
      const resumed = await catalog.read(
        { clusterId: clusterId!, backupId },
        progress.checkpoint,
        CHECKPOINT_FILE,
      )
      if (resumed !== null) return { prefixes: new Map(resumed), metadataOffset }
    }
    const partitions = isFull || !previous ? [] : (await catalog.readContents(previous)).partitions
    const prefixes = new Map(
      partitions.flatMap(({ topicId, partition, prefix }) =>
        prefix === null ? [] : [[partitionKey(topicId, partition), prefix]],
      ),
    )
    return { prefixes, metadataOffset }
  } catch (error) {
    if (!(error instanceof VltavaError) || error.retriable) throw error
    context.environment.log.warn('backup-not-incremental', { backupId, reason: error.message })
    if (isDamage(error)) await requestStoreCheck(context)
    return { prefixes: new Map(), metadataOffset }
  }
}

/**
 * Builds the contents: the metadata image and each partition's objects. The image is that of the cut, without the transaction topic and
 * without the state of this cluster's backups, restores and store ownership.
 * Each partition gets the leader epoch of its last upload, which can be later than its epoch at the cut. A restored partition starts above
 * the epoch in this image, and recognizes the backup's objects by the lower epochs in their names.
 */
function contentsOf({ image }: ClusterCut, uploaded: readonly UploadedPartition[]): BackupContents {
  const byKey = new Map(uploaded.map((each) => [partitionKey(each.topicId, each.partition), each]))
  const topics = [...image.topics.values()]
    .filter(({ name }) => name !== TRANSACTIONS_TOPIC)
    .map((topic) => ({
      ...topic,
      partitions: topic.partitions.map((each) => ({
        ...each,
        ...(each.remoteLog?.damage && { remoteLog: { ...each.remoteLog, damage: undefined } }),
        leaderEpoch: byKey.get(partitionKey(topic.topicId, each.partition))!.leaderEpoch,
      })),
    }))
  const { backups, removedBackups, storeCheck, restores, deletedTopics } = EMPTY_IMAGE
  return {
    image: {
      ...image,
      storeOwnership: undefined,
      backups,
      removedBackups,
      storeCheck,
      restores,
      deletedTopics,
      topics: new Map(topics.map((topic) => [topic.topicId, topic])),
      topicIds: new Map(topics.map(({ name, topicId }) => [name, topicId])),
    },
    partitions: topics.flatMap(({ topicId, partitions }) =>
      partitions.map(({ partition }) => byKey.get(partitionKey(topicId, partition))!),
    ),
  }
}

/**
 * Summarizes the contents. The *omissions* are the offsets that a partial backup lacks, such as those of an unavailable partition.
 */
function manifestOf(
  fields: Pick<BackupManifest, 'clusterId' | 'backupId' | 'cutAtMs' | 'contents'>,
  { image, partitions }: BackupContents,
  { unavailable }: ClusterCut,
): BackupManifest {
  const omitted = partitions.flatMap(({ topicId, partition, omitted: offsets }) =>
    offsets === undefined ? [] : [{ topicId, topic: image.topics.get(topicId)!.name, partition, ...offsets }],
  )
  // The contents leave out the transaction topic, so its omission goes first, to be among the few that the manifest names.
  const coordinator = unavailable.find(({ topic }) => topic.name === TRANSACTIONS_TOPIC)
  if (coordinator !== undefined)
    omitted.unshift({
      topicId: coordinator.topicId,
      topic: TRANSACTIONS_TOPIC,
      partition: coordinator.partition,
      ...ALL_OFFSETS,
    })
  return {
    ...fields,
    metadataOffset: image.metadataOffset,
    topicCount: [...image.topicIds.keys()].filter((name) => !isInternalTopicName(name)).length,
    partitionCount: partitions.length,
    sizeBytes: partitions.reduce((sum, { range }) => sum + range.sizeBytes, 0),
    ...(omitted.length > 0 && { omissions: summarizeAffected(omitted) }),
    hasErasureJournal: true,
  }
}

/** How long a backup waits for a partition's leader. A failover or a quick restart takes less, and should not make a backup partial. */
const OUTAGE_PATIENCE_MS = 30_000

/** Tracks how long each partition has had no leader that can serve the backup, and decides when to leave it out. */
class Outages implements OutagePolicy {
  readonly #context: StoreContext
  readonly #sinceMs = new Map<PartitionKey, number>()

  constructor(context: StoreContext) {
    this.#context = context
  }

  /** Returns whether the backup has waited long enough for the partition. */
  noteUnavailable(key: PartitionKey): boolean {
    const { environment, settings } = this.#context
    const nowMs = environment.clock.monotonicMs()
    const sinceMs = this.#sinceMs.get(key) ?? nowMs
    this.#sinceMs.set(key, sinceMs)
    // A backup fails after `stallTimeoutMs` without progress, so leave the partition out well before that.
    return nowMs >= sinceMs + Math.min(OUTAGE_PATIENCE_MS, settings.backup.stallTimeoutMs / 2)
  }

  noteAvailable(key: PartitionKey): void {
    this.#sinceMs.delete(key)
  }
}
