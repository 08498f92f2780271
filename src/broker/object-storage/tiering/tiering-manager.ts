// Runs the uploads and the retention of a broker's tiered partitions (Kafka: RemoteLogManager). A periodic check, which never waits for the
// store, queues two kinds of work:
// - Each partition led here has a `TieredLeader`, whose *steps* upload, repair or expire objects. A limited number of steps run at once.
// - *Local retention* deletes a replica's old segments, on followers too, after reading the objects that have the same records.
// Local retention pauses while the `probe`, this broker's test of the store, reports a problem.

import { AssertionError } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { NEVER, type PeriodicTask, type TaskLoop, type TaskRun } from '../../../base/async/task-scope.ts'
import { RateLimitedLog } from '../../../base/log.ts'
import type { RetentionClockReading } from '../../../core/log/retention.ts'
import { partitionOf } from '../../../core/metadata/cluster-image.ts'
import { type ConfigMap, isTiered, localRetentionOf } from '../../../core/metadata/settings/topic-configs.ts'
import { commitRemoteLog } from '../../../formats/protocol/peer/object-store.ts'
import { SegmentRemovedError } from '../../../io/storage/files/file-pool.ts'
import type { Offset } from '../../../model/ids.ts'
import { REMOTE_LOG_COMMITS_MAX } from '../../../model/object-storage/object-limits.ts'
import type { RemoteLogCommit } from '../../../model/object-storage/remote-log.ts'
import type { NodeFinding } from '../../../model/problems.ts'
import { PeerRequestBatcher } from '../../cluster/peers.ts'
import type { Partition } from '../../partition/partition.ts'
import type { StoreContext } from '../common/store-context.ts'
import type { CommitResult, TieringContext, UploadCounters } from './remote-log-writer.ts'
import { LoadingLeader, TieredLeader } from './tiered-leader.ts'
import { endOfFirstSegments, planLocalRetention } from './tiered-retention.ts'

/** The sum of the bytes, and the highest of the times, of the partitions that this broker leads. */
export interface TieringStats extends Readonly<UploadCounters> {
  readonly lagBytes: number
  readonly lagMs: number
  readonly overdueMs: number
}

const PARTITIONS_PER_TURN = 100
const CONCURRENT_LOCAL_DELETIONS = 8
/**
 * Local retention reads the objects before it deletes their segments. It works in steps of this size, so that disk space is freed early,
 * and a failed request wastes only one step.
 */
const LOCAL_DELETION_STEP_BYTES = 256 * 1024 * 1024

export class TieringManager {
  readonly #context: TieringContext
  readonly #checks: PeriodicTask
  readonly #leaders = new Map<Partition, TieredLeader>()
  readonly #loadingLeaders = new WeakMap<Partition, LoadingLeader>()
  readonly #queue = new Set<TieredLeader | LoadingLeader>()
  /** The replicas with segments that local retention may delete, once it has read their objects and found them intact. */
  readonly #expired = new Set<Partition>()
  readonly #localDeletions: TaskLoop
  #runningSteps = 0

  constructor(context: StoreContext) {
    this.#context = {
      ...context,
      commit: createRemoteLogCommitter(context),
      uploadCounters: { uploadedBytes: 0, uploadedObjects: 0, repairedObjects: 0, failures: 0 },
      warnings: new RateLimitedLog(context.environment),
    }
    this.#checks = context.tasks.every(
      { name: 'tiering-check', onError: 'fatal', isCleanup: true },
      () => this.#checkIntervalMs,
      (run) => this.#checkPartitions(run),
    )
    this.#localDeletions = context.tasks.whenWoken(
      { name: 'tiering-local-retention', onError: 'fatal', isCleanup: true },
      (run) => this.#deleteExpired(run),
    )
    context.tasks.listenToSkips({
      activity: () => (this.#runningSteps > 0 ? { what: 'a tiered topic waits for the object store' } : null),
    })
  }

  get stats(): TieringStats {
    const stats = { ...this.#context.uploadCounters, lagBytes: 0, lagMs: 0, overdueMs: 0 }
    for (const { role, lag } of this.#leaders.values()) {
      if (role.hasEnded) continue
      stats.lagBytes += lag.bytes
      stats.lagMs = Math.max(stats.lagMs, lag.ageMs)
      stats.overdueMs = Math.max(stats.overdueMs, lag.overdueMs)
    }
    return stats
  }

  *problems(): Iterable<NodeFinding> {
    for (const { role, lag } of this.#leaders.values()) {
      if (role.hasEnded || lag.problem === null) continue
      const topic = role.limits.topicName ?? '?'
      yield {
        code: 'uploads-failing',
        message: `Uploads of topic ${topic} fail: ${lag.problem}`,
        advice:
          'Fix the cause, and the uploads resume. Until then the records stay on the disks, which fill up.',
        topics: [topic],
      }
    }
  }

  onImage(): void {
    this.#checks.reschedule()
  }

  /** Applies retention in the background. Returns false, and does nothing, for a log that is only local. */
  requestRetention(partition: Partition): boolean {
    const leader = this.#leaderOf(partition)
    if (leader === null) return false
    leader.requestRetention()
    this.#schedule(leader)
    return true
  }

  /** Commits the log start offset. Returns null, and does nothing, for a log that is only local. */
  commitLogStart(partition: Partition, offset: Offset): Promise<void> | null {
    const leader = this.#leaderOf(partition) ?? this.#loadingLeaderOf(partition)
    return leader?.deleteBefore(offset).finally(() => this.#schedule(leader)) ?? null
  }

  /**
   * Returns the partition's TieredLeader, and creates it on first use. null unless this broker leads a partition that is tiered or has
   * objects. A leadership keeps its TieredLeader after tiering is turned off, because one of its commits may still be in flight.
   */
  #leaderOf(partition: Partition): TieredLeader | null {
    const { leader: role, remote } = partition
    if (role === null) return null
    const known = this.#leaders.get(partition)
    if (known?.role === role) return known
    if (!remote?.remoteLog.range.manifest && this.#tieredConfigsOf(partition) === null) return null
    const leader = new TieredLeader(this.#context, partition, role)
    this.#leaders.set(partition, leader)
    this.#checks.reschedule()
    return leader
  }

  /**
   * A *loading leader* is elected, but cannot take its role, because objects that it must load first are damaged. Its steps repair them.
   * Returns null unless this broker is in that state for the partition.
   */
  #loadingLeaderOf(partition: Partition): LoadingLeader | null {
    if (partition.remote?.remoteLog.damage === undefined || partition.remote.problem === null) return null
    const known = this.#loadingLeaders.get(partition)
    if (known?.role.hasEnded === false) return known
    const assigned = partitionOf(this.#context.image(), partition)
    if (assigned?.leader !== this.#context.nodeId || !partition.isWithoutRoleIn(assigned.leaderEpoch))
      return null
    const leader = new LoadingLeader(this.#context, partition, assigned.leaderEpoch)
    this.#loadingLeaders.set(partition, leader)
    return leader
  }

  #tieredConfigsOf({ topicId }: Partition): ConfigMap | null {
    const configs = this.#context.newestImage().topics.get(topicId)?.configs
    return configs !== undefined && isTiered(configs) ? configs : null
  }

  /** A broker sets no timer until its cluster has a store, or it leads a tiered partition. */
  get #checkIntervalMs(): number {
    const { newestImage, settings } = this.#context
    return newestImage().objectStoreId !== null || this.#leaders.size > 0
      ? settings.remote.taskIntervalMs
      : NEVER
  }

  async #checkPartitions(run: TaskRun): Promise<void> {
    for (const [partition, { role }] of this.#leaders) if (role.hasEnded) this.#leaders.delete(partition)
    const { registry, clockCheck, probe } = this.#context
    let time: RetentionClockReading | null = null
    let checkedCount = 0
    for (const partition of [...registry.hostedPartitions]) {
      if (this.#context.tasks.isStopped) return
      const leader = this.#leaderOf(partition)
      const loading = this.#loadingLeaderOf(partition)
      if (loading !== null) this.#schedule(loading)
      const hasCopies =
        probe.problem === null &&
        (partition.remote?.localDeletableBelow ?? 0) > partition.log.localLogStartOffset
      if (leader === null && !hasCopies) continue
      try {
        await leader?.check()
        if (hasCopies) {
          time ??= await clockCheck.now()
          if ((await this.#expiredBelow(partition, time)) !== null) this.#expired.add(partition)
        }
      } catch (error) {
        this.#report(partition, error, run)
      }
      if (leader !== null) this.#schedule(leader)
      // Most checks need no I/O, so thousands of them would block the event loop.
      if (++checkedCount % PARTITIONS_PER_TURN === 0) await this.#context.tasks.sleep(0)
    }
    if (this.#expired.size > 0) this.#localDeletions.wake()
  }

  async #deleteExpired(run: TaskRun): Promise<number> {
    const { tasks, probe } = this.#context
    await forEachConcurrently([...this.#expired], CONCURRENT_LOCAL_DELETIONS, async (partition) => {
      const hasMore =
        !tasks.isStopped &&
        probe.problem === null &&
        (await this.#applyLocalRetention(partition).catch((error: unknown) =>
          this.#report(partition, error, run),
        ))
      if (hasMore === true) this.#localDeletions.wake()
      else this.#expired.delete(partition)
    })
    return NEVER
  }

  /** The offset below which the local retention limits let the replica delete its segments; null if all stay. */
  async #expiredBelow(partition: Partition, time: RetentionClockReading): Promise<Offset | null> {
    const configs = this.#tieredConfigsOf(partition)
    return configs === null
      ? null
      : await planLocalRetention(partition, { ...localRetentionOf(configs), time })
  }

  /**
   * Deletes the oldest expired segments whose objects are intact. It deletes nothing unless the cluster owns its part of the store, because
   * another owner could delete the objects. Resolves to whether more segments are due.
   */
  async #applyLocalRetention(partition: Partition): Promise<boolean> {
    const { clockCheck, copyGuard, probe } = this.#context
    const plannedBelow = await this.#expiredBelow(partition, await clockCheck.now())
    if (plannedBelow === null || !(await probe.ownership?.mayDelete())) return false
    const stepEnd = await endOfFirstSegments(partition.log, LOCAL_DELETION_STEP_BYTES)
    const expiredBelow = Math.min(plannedBelow, stepEnd)
    const storedBelow = await copyGuard.deletableBelow(partition.log, expiredBelow)
    // Plan again, because an operator may have raised the retention limits while the objects were read.
    const offset = Math.min(storedBelow, (await this.#expiredBelow(partition, await clockCheck.now())) ?? 0)
    const previousStartOffset = partition.log.localLogStartOffset
    await partition.remote?.deleteLocalBefore(offset)
    const { topicId, partition: index, localLogStartOffset } = partition.log
    if (localLogStartOffset === previousStartOffset) return false
    this.#context.environment.log.info('local-retention', { topicId, partition: index, localLogStartOffset })
    return stepEnd < plannedBelow
  }

  #report({ topicId, partition, isClosed }: Partition, error: unknown, run: TaskRun): void {
    if (error instanceof AssertionError) throw error
    if (isClosed || error instanceof SegmentRemovedError) return
    run.recordFailure(error)
    this.#context.warnings.warn('retention-failed', { topicId, partition, error })
  }

  /** Queues the leader if it has work, and starts the steps of queued leaders up to the limit of concurrent uploads. */
  #schedule(leader: TieredLeader | LoadingLeader): void {
    if (this.#context.tasks.isStopped) return
    if (leader.hasWork) this.#queue.add(leader)
    for (const next of this.#queue) {
      if (this.#runningSteps >= this.#context.settings.remote.uploadConcurrency) return
      this.#queue.delete(next)
      if (next.hasWork)
        this.#context.tasks.spawn({ name: 'tiering-upload', onError: 'fatal' }, (run) =>
          this.#step(next, run),
        )
    }
  }

  async #step(leader: TieredLeader | LoadingLeader, run: TaskRun): Promise<void> {
    this.#runningSteps++
    await leader.step(run)
    // Yield to the event loop, because a step may finish without any I/O.
    await this.#context.tasks.sleep(0)
    this.#runningSteps--
    this.#schedule(leader)
  }
}

const COMMIT_TIMEOUT_MS = 5_000

/**
 * Sends the leaders' changes of their remote logs to the controller, in batches.
 * At most two commits of each partition wait: one of its uploads or retention, and one of DeleteRecords.
 */
function createRemoteLogCommitter({
  controllerChannel,
  whenApplied,
}: StoreContext): TieringContext['commit'] {
  const timeout = { timeoutMs: COMMIT_TIMEOUT_MS, isAdaptive: true }
  const batcher = new PeerRequestBatcher<RemoteLogCommit, CommitResult, 'controller'>({
    inFlightMax: 1,
    itemsMax: REMOTE_LOG_COMMITS_MAX,
    async send(_, partitions) {
      const response = await controllerChannel.request(commitRemoteLog, { partitions }, timeout)
      await whenApplied(response.metadataOffset, COMMIT_TIMEOUT_MS)
      return response.partitions
    },
  })
  return (commit) => batcher.send('controller', commit)
}
