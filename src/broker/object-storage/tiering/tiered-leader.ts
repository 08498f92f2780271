// Decides what the leader of a tiered partition does next with its remote log (its part in the object store): a repair, retention, an
// upload or a requested deletion. `TieringManager` calls `step` whenever `hasWork` is true. It keeps no durable state, so a successor goes
// on from the metadata alone. `LoadingLeader` does the repairs and deletions for an elected leader that cannot serve yet.

import { AssertionError } from '../../../base/assert.ts'
import type { TaskRun } from '../../../base/async/task-scope.ts'
import { agingTimeMs } from '../../../base/clock.ts'
import { type Backoff, backoffDelayMs } from '../../../base/pacing.ts'
import { type ConfigMap, isTiered, isUploadEnabled } from '../../../core/metadata/settings/topic-configs.ts'
import {
  type KnownObjects,
  UploadBacklog,
  type UploadPolicy,
  updateKnownObjects,
} from '../../../core/object-storage/tiering.ts'
import { isDamage } from '../../../io/object-storage/log/range-check.ts'
import { SegmentRemovedError } from '../../../io/storage/files/file-pool.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { RETENTION_OBJECTS_MAX } from '../../../model/object-storage/object-limits.ts'
import type { LeaderRole } from '../../partition/leader-role.ts'
import type { Partition } from '../../partition/partition.ts'
import { replicaBounds } from '../../partition/replica-read.ts'
import { OverdueRecords } from '../../upkeep/retention-check.ts'
import { RemoteLogRepair } from './remote-log-repair.ts'
import { type ElectedLeader, RemoteLogWriter, type TieringContext } from './remote-log-writer.ts'
import { planTieredRetention } from './tiered-retention.ts'

/** The records below the last stable offset that are not in the store, as of the last check. */
interface UploadLag {
  readonly bytes: number
  /** How long the oldest of them has waited at this leader. */
  readonly ageMs: number
  /** The part of `ageMs` beyond the upload interval; 0 while uploads are paused. */
  readonly overdueMs: number
  /** Why the last attempt failed. */
  readonly problem: string | null
}

const BACKOFF: Backoff = { baseMs: 500, maxMs: 30_000 }
const DELETION_ATTEMPTS = 3

export class TieredLeader {
  readonly role: LeaderRole
  readonly #context: TieringContext
  /**
   * Uploads objects, and commits each change of the remote log to the metadata. It is stale until this broker has applied its last commit.
   * A failed change may leave uncommitted objects, which `abandon` turns into garbage.
   */
  readonly #writer: RemoteLogWriter
  readonly #repair: RemoteLogRepair
  readonly #backlog: UploadBacklog
  /** Since when this leader has known the objects to exist, by the monotonic clock. Retention takes that into account. */
  #knownObjects: KnownObjects | null = null
  readonly #overdueRecords = new OverdueRecords()
  #isRetentionDue = false
  #checkedAtMs = Number.NEGATIVE_INFINITY
  #step: Promise<void> | null = null
  #deletion: Promise<void> | null = null
  #requestedStartOffset: Offset = 0
  /** Whether the last step was wasted, because another change was committed first. */
  #wasOvertaken = false
  #failure: { readonly problem: string; readonly count: number; readonly atMs: number } | null = null

  constructor(context: TieringContext, partition: Partition, role: LeaderRole) {
    this.role = role
    this.#context = context
    this.#writer = new RemoteLogWriter(context, partition, role)
    this.#repair = new RemoteLogRepair(context, role, this.#writer)
    this.#backlog = new UploadBacklog(role.log.epochs.entries.at(-1)?.startOffset ?? 0)
  }

  get lag(): UploadLag {
    const ageMs = Math.round(this.#backlog.ageMs(this.#nowMs))
    const overdueMs = isUploadEnabled(this.#configs) ? Math.max(0, ageMs - this.#policy.intervalMs) : 0
    return { bytes: this.#backlog.sizeBytes, ageMs, overdueMs, problem: this.#failure?.problem ?? null }
  }

  /** Whether `step` may be called, and has something to do. */
  get hasWork(): boolean {
    const writer = this.#writer
    if (this.role.hasEnded || this.#step !== null || this.#deletion !== null) return false
    if (writer.isStale || this.#isDownloading) return false
    if (this.#repair.isDue) return true
    if (this.#failure !== null)
      return this.#nowMs >= this.#failure.atMs + backoffDelayMs(BACKOFF, this.#failure.count)
    return this.#isRetentionDue || this.#isUploadDue || this.role.log.hasGap || writer.hasUncommittedObjects
  }

  requestRetention(): void {
    this.#isRetentionDue = true
  }

  /** Call periodically. Records become due by age only here, so that a short interval cannot cause a stream of tiny objects. */
  async check(): Promise<void> {
    await this.#measureBacklog()
    this.#checkedAtMs = this.#nowMs
  }

  /** Uploads at most one object, so that partitions take turns. Rejects only after a bug. */
  step(run: TaskRun): Promise<void> {
    this.#step = this.#runStep(run).finally(() => {
      this.#step = null
    })
    return this.#step
  }

  /** Resolves once a log start offset of at least `offset` is committed and applied. Concurrent calls share their commits. */
  async deleteBefore(offset: Offset): Promise<void> {
    if (this.#isDownloading)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', 'The partition is being restored; try again afterwards.')
    for (let attempt = 0; this.#writer.current.range.startOffset < offset; attempt++) {
      if (attempt === DELETION_ATTEMPTS)
        throw new VltavaError('REQUEST_TIMED_OUT', "The leader's metadata is behind; try again.")
      this.#requestedStartOffset = Math.max(this.#requestedStartOffset, offset)
      this.#deletion ??= this.#runDeletion().finally(() => {
        this.#deletion = null
      })
      await this.#deletion
    }
  }

  async #runDeletion(): Promise<void> {
    // A deletion cancels the upload in flight, but not twice in a row: frequent deletions would let no upload finish.
    if (this.#wasOvertaken) await this.#step
    try {
      await this.#writer.advanceStart(this.#requestedStartOffset)
    } catch (error) {
      if (isConflict(error)) return
      // A later request must not carry out a deletion that was reported as failed.
      this.#requestedStartOffset = 0
      throw error
    }
  }

  /** In this order, each if it is due: a repair, retention, and then one upload or else the abandonment of uncommitted objects. */
  async #runStep(run: TaskRun): Promise<void> {
    const writer = this.#writer
    if (this.#repair.isDue)
      await this.#repair.step().catch((error: unknown) => this.#report('remote-repair-failed', error, run))
    const { version } = writer.current
    try {
      // A failure of retention must not stop the uploads. Its next check retries.
      if (this.#isRetentionDue)
        await this.#applyRetention().catch((error: unknown) => this.#report('retention-failed', error, run))
      await this.#measureBacklog()
      if (writer.isStale) return
      if (this.role.log.hasGap) throw gapError(writer.nextOffset, this.role.log.localLogStartOffset)
      if (this.#isUploadDue) await this.#upload()
      else if (writer.hasUncommittedObjects && this.#deletion === null) await writer.abandon()
      this.#failure = null
      this.#wasOvertaken = false
    } catch (error) {
      if (error instanceof AssertionError) throw error
      run.skip()
      // Compare versions, not error codes: a concurrent deletion can also make an upload fail by removing the records that it reads.
      const hasChanged = writer.isStale || writer.current.version !== version
      this.#wasOvertaken = hasChanged
      if (hasChanged) return
      this.#report('remote-upload-failed', error, run)
      const count = (this.#failure?.count ?? 0) + 1
      this.#failure = { problem: toVltavaError(error).message, count, atMs: this.#nowMs }
    }
  }

  async #measureBacklog(): Promise<void> {
    const startOffset = this.#writer.nextOffset
    const endOffset = isTiered(this.#configs) ? this.role.bounds.lastStableOffset : startOffset
    const sizeBytes = startOffset < endOffset ? await this.#bytesBetween(startOffset, endOffset) : 0
    if (startOffset === this.#writer.nextOffset)
      this.#backlog.update({ startOffset, endOffset, sizeBytes }, this.#nowMs)
  }

  /**
   * The size of the records between the offsets. It is estimated from the offset index, and can be off by one index interval plus one
   * batch. If the estimate exceeds a full object by less than one index interval, the start is looked up exactly, so that the error does
   * not make a small object look full.
   */
  async #bytesBetween(startOffset: Offset, endOffset: Offset): Promise<number> {
    const { retentionStats, settings } = this.role.log
    const afterBytes = await retentionStats.bytesFrom(endOffset)
    let bytes = await retentionStats.bytesFrom(startOffset)
    const excessBytes = bytes - afterBytes - this.#policy.objectBytes
    if (excessBytes >= 0 && excessBytes < settings.indexIntervalBytes)
      bytes = await retentionStats.bytesFrom(startOffset, { isExact: true })
    return Math.max(0, bytes - afterBytes)
  }

  async #upload(): Promise<void> {
    const { uploadCounters } = this.#context
    const sizeBytes = await this.#writer.append(this.#policy.objectBytes)
    uploadCounters.uploadedBytes += sizeBytes
    uploadCounters.uploadedObjects++
    await this.#measureBacklog()
  }

  async #applyRetention(): Promise<void> {
    const { environment, reader, clockCheck, queueRetention } = this.#context
    const { topicId, partition, log } = this.role
    this.#isRetentionDue = false
    const time = await clockCheck.now()
    const { cleanupDeletes, retentionMs, retentionBytes, retentionWaitsForQueues } = log.settings
    if (this.role.hasEnded || !cleanupDeletes) return
    const { range } = this.#writer.current
    const known = updateKnownObjects(this.#knownObjects, range, environment.clock.monotonicMs())
    this.#knownObjects = known
    const dataObjects = range.manifest === null ? [] : reader.dataObjects(this.#writer.objects, range)
    const limits = { retentionMs, retentionBytes, time }
    // Delete whole objects and segments if any have expired. Otherwise the log start may move into one, past its long-expired records.
    const wholeObjectsPlan = await planTieredRetention(this.role, { range, dataObjects, known }, limits)
    const plan = wholeObjectsPlan ?? (await this.#overdueRecords.plan(this.role, limits))
    if (plan === null) return
    const offset = retentionWaitsForQueues
      ? await queueRetention.deletableBelow(this.role, plan.logStartOffset)
      : plan.logStartOffset
    // With `retention.wait.for.queues`, unfinished jobs hold back a part of the planned deletion, or all of it.
    const isHeld = offset < plan.logStartOffset
    if (isHeld && offset <= log.logStartOffset) return
    // Drop the plan if an operator has changed the retention configs while the store was being read. The next check plans again.
    const current = log.settings
    if (
      current.retentionWaitsForQueues !== retentionWaitsForQueues ||
      !current.cleanupDeletes ||
      current.retentionMs !== retentionMs ||
      current.retentionBytes !== retentionBytes
    )
      return
    await this.#writer.advanceStart(offset)
    const deleted = isHeld ? { logStartOffset: offset, cause: plan.cause } : plan
    environment.log.info('log-retention', { topicId, partition, ...deleted })
    this.#isRetentionDue ||= !isHeld && wholeObjectsPlan?.objects === RETENTION_OBJECTS_MAX
  }

  #report(
    event: 'retention-failed' | 'remote-upload-failed' | 'remote-repair-failed',
    error: unknown,
    run: TaskRun,
  ): void {
    if (error instanceof AssertionError) throw error
    if (this.role.hasEnded || isConflict(error) || error instanceof SegmentRemovedError) return
    const { topicId, partition } = this.role
    const { code, message } = toVltavaError(error)
    const { startOffset, endOffset } = this.#writer.current.range
    if (isDamage(error))
      this.#context.damage.suspect(this.role, event === 'remote-upload-failed' ? endOffset - 1 : startOffset)
    this.#context.uploadCounters.failures++
    run.recordFailure(error)
    const fields = { topicId, partition, code, reason: message, waitingBytes: this.#backlog.sizeBytes }
    this.#context.warnings.warn(event, fields, `${event} ${code}`)
  }

  /** Whether a restore is still downloading the partition from a backup. */
  get #isDownloading(): boolean {
    return this.#writer.current.source?.download === true
  }

  get #isUploadDue(): boolean {
    return isUploadEnabled(this.#configs) && this.#backlog.isDue(this.#policy, this.#checkedAtMs)
  }

  /**
   * The size and the interval of uploads, capped by `segment.bytes` and `segment.ms`. Kafka uploads closed segments, so its users lower
   * those configs to upload sooner.
   */
  get #policy(): UploadPolicy {
    const { objectBytes, uploadIntervalMs } = this.#context.settings.remote
    const { segmentBytes, segmentMs } = this.role.log.settings
    return {
      objectBytes: Math.min(objectBytes, segmentBytes),
      intervalMs: Math.min(uploadIntervalMs, segmentMs),
    }
  }

  get #configs(): ConfigMap {
    return this.#context.newestImage().topics.get(this.role.topicId)?.configs ?? new Map()
  }

  get #nowMs(): number {
    return agingTimeMs(this.#context.environment.clock)
  }
}

function isConflict(error: unknown): error is VltavaError & { readonly code: 'INVALID_UPDATE_VERSION' } {
  return error instanceof VltavaError && error.code === 'INVALID_UPDATE_VERSION'
}

/** A deletion is committed to the remote log first, so a gap between the objects and the local log is damage, and the objects must stay. */
function gapError(remoteEndOffset: Offset, localStartOffset: Offset): VltavaError {
  return new VltavaError(
    'CORRUPT_MESSAGE',
    `Offsets ${remoteEndOffset} to ${localStartOffset - 1} are neither in the object store nor on the leader's disk, so uploads have stopped. ` +
      `Elect a replica that has them. If none does, deleting the records before offset ${localStartOffset} resumes the uploads.`,
  )
}

/**
 * An elected leader whose log ends before the objects in the store must restart its log after them before it serves clients. If some of
 * those objects are damaged, it cannot do that, and stays in the state "loading". But only the leader may commit changes of the remote log.
 * So this class repairs the objects, perhaps from the local log, or deletes the records that an operator gives up.
 */
export class LoadingLeader {
  readonly role: ElectedLeader
  readonly #context: TieringContext
  /** Commits changes of the remote log through the controller. */
  readonly #writer: RemoteLogWriter
  /** Uploads the records of damaged objects again. */
  readonly #repair: RemoteLogRepair
  #isRepairing = false

  constructor(context: TieringContext, partition: Partition, leaderEpoch: LeaderEpoch) {
    this.role = loadingRole(partition, leaderEpoch)
    this.#context = context
    this.#writer = new RemoteLogWriter(context, partition, this.role)
    this.#repair = new RemoteLogRepair(context, this.role, this.#writer)
  }

  get hasWork(): boolean {
    return !this.role.hasEnded && !this.#isRepairing && !this.#writer.isStale && this.#repair.isDue
  }

  /** Takes one step of the repair, and logs its failure. Rejects only after a bug. */
  async step(run: TaskRun): Promise<void> {
    const { topicId, partition } = this.role
    this.#isRepairing = true
    try {
      await this.#repair.step()
    } catch (error) {
      if (error instanceof AssertionError) throw error
      if (this.role.hasEnded) return
      run.recordFailure(error)
      this.#context.warnings.warn('remote-repair-failed', { topicId, partition, error })
    } finally {
      this.#isRepairing = false
    }
  }

  /** Gives up the records below the offset, by committing a later start of the remote log. */
  async deleteBefore(offset: Offset): Promise<void> {
    await this.#writer.advanceStart(offset).catch((error: unknown) => {
      throw isConflict(error) ? new VltavaError('OFFSET_NOT_AVAILABLE', error.message) : error
    })
  }
}

/**
 * Stands in for the leader role that the partition cannot take yet. It ends when the partition takes a role, changes its epoch or closes.
 */
function loadingRole(hosted: Partition, leaderEpoch: LeaderEpoch): ElectedLeader {
  const { topicId, partition, log } = hosted
  return {
    kind: 'loading',
    topicId,
    partition,
    leaderEpoch,
    log,
    truncations: 0,
    highWatermark: log.remoteRange?.endOffset ?? 0,
    get bounds() {
      return replicaBounds(log, hosted.highWatermark)
    },
    get hasEnded() {
      return hosted.isClosed || !hosted.isWithoutRoleIn(leaderEpoch)
    },
    read: (request) => hosted.read(request),
  }
}
