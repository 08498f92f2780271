// Periodically rolls old active segments, and deletes records beyond retention.ms or retention.bytes from the logs that this
// broker leads. Followers trim their logs to the leader's log start offset. So only the leader's clock decides, and a replica
// without a leader deletes nothing.
import type { TaskRun } from '../../base/async/task-monitor.ts'
import type { PeriodicTask, TaskScope } from '../../base/async/task-scope.ts'
import type { Clock } from '../../base/clock.ts'
import {
  isExpired,
  lacksAge,
  planRetention,
  type RetentionClockReading,
  type RetentionPlan,
  type TimedRetentionLimits,
  wallTimeAt,
} from '../../core/log/retention.ts'
import { SegmentRemovedError } from '../../io/storage/files/file-pool.ts'
import type { Offset } from '../../model/ids.ts'
import type { BrokerEnvironment, BrokerSettings } from '../common/broker-environment.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { ClockCheck } from './clock-check.ts'
import { OverdueRecords } from './overdue-records.ts'

/** What limits the retention of a topic with `retention.wait.for.queues`. A failed request means that nothing may be deleted. */
export interface QueueRetentionLimit {
  /** Fetches the progress of the queues for many logs at once. */
  poll(roles: readonly LeaderRole[]): Promise<void>
  /** Lowers the offset to the first unfinished job. Use the result at once. */
  deletableBelow(role: LeaderRole, expiredBelow: Offset): Promise<Offset>
}

export interface RetentionCheckOptions {
  readonly environment: BrokerEnvironment
  readonly tasks: TaskScope
  readonly settings: Pick<BrokerSettings, 'retentionCheckIntervalMs'>
  readonly registry: Pick<PartitionRegistry, 'hostedPartitions'>
  readonly clockCheck: Pick<ClockCheck, 'now'>
  readonly queueRetention: () => QueueRetentionLimit
  /**
   * While it returns true, nothing is deleted. That is so for a while after a forced recovery, because the recovered metadata may lack a
   * change to a longer retention, and an operator needs time to check the configs.
   */
  readonly isHeld?: () => boolean
  /** Returns true if tiering applies retention to this partition instead. */
  readonly requestTieredRetention?: ((partition: Partition) => boolean) | undefined
}

export class RetentionCheck {
  readonly #options: RetentionCheckOptions
  readonly #overdueRecords = new OverdueRecords()
  #task: PeriodicTask | null = null

  constructor(options: RetentionCheckOptions) {
    this.#options = options
  }

  start(): void {
    const { tasks, settings } = this.#options
    this.#task = tasks.every(
      { name: 'log-retention', onError: 'fatal', isCleanup: true },
      () => settings.retentionCheckIntervalMs,
      (run) => this.#check(run),
    )
  }

  /** Applies a changed retention check interval: the timer restarts now, or when the check in progress ends. */
  settingsChanged(): void {
    this.#task?.reschedule()
  }

  async #check(run: TaskRun): Promise<void> {
    const partitions = [...this.#options.registry.hostedPartitions]
    const time = await this.#options.clockCheck.now()
    const waiting = new Set(partitions.filter(waitsForQueues))
    // The other topics go first, so that a coordinator that does not respond cannot delay them.
    await this.#checkPartitions(
      partitions.filter((partition) => !waiting.has(partition)),
      time,
      run,
    )
    const roles = [...waiting].flatMap(({ leader }) => leader ?? [])
    if (roles.length > 0 && !this.#options.tasks.isStopped) await this.#options.queueRetention().poll(roles)
    await this.#checkPartitions(waiting, time, run)
  }

  async #checkPartitions(
    partitions: Iterable<Partition>,
    time: RetentionClockReading,
    run: TaskRun,
  ): Promise<void> {
    for (const partition of partitions) {
      if (this.#options.tasks.isStopped) return
      await this.#runAndLogFailure(partition, run, async () => {
        await partition.log.rollIfOld()
        if (this.#options.isHeld?.() !== true) await this.#applyRetention(partition, time)
      })
      // This comes last, because it can fail on a full disk, where retention must still work.
      await this.#runAndLogFailure(partition, run, async () => {
        await markUndatedSegments(partition, time, this.#options.environment.clock)
        await partition.log.saveArrivals()
      })
    }
  }

  async #applyRetention(partition: Partition, time: RetentionClockReading): Promise<void> {
    const { log, leader } = partition
    const { settings } = log
    const { cleanupDeletes, retentionMs, retentionBytes } = settings
    if (leader === null || !cleanupDeletes || (retentionMs === null && retentionBytes === null)) return
    const { requestTieredRetention, queueRetention } = this.#options
    if (requestTieredRetention?.(partition)) return
    const currentLimits = (): TimedRetentionLimits => ({
      retentionMs,
      retentionBytes,
      time,
      arrivals: log.arrivals.marks,
    })
    const segments = await log.retentionStats.list({
      sizes: retentionBytes !== null,
      needsNext: (segment) => isExpired(segment, currentLimits()),
    })
    if (partition.leader !== leader) return
    const { deletableBelow } = leader
    const { logStartOffset } = log
    // Take the marks after the segments, which may have got old records in the meantime.
    const limits = currentLimits()
    // The plan is a new log start offset. It stays at or below `deletableBelow`, which normally keeps open transactions in the log.
    const plan =
      planRetention({ segments, logStartOffset, deletableBelow }, limits) ??
      (await planForFullFollower(leader)) ??
      (await this.#overdueRecords.plan(leader, limits))
    if (plan === null) return
    const offset = settings.retentionWaitsForQueues
      ? await queueRetention().deletableBelow(leader, plan.logStartOffset)
      : plan.logStartOffset
    // Drop the plan if the leadership, the tiering or the configs have changed during the awaits.
    if (partition.leader !== leader || requestTieredRetention?.(partition)) return
    if (log.settings !== settings || offset <= log.logStartOffset) return
    const deleted = offset === plan.logStartOffset ? plan : { logStartOffset: offset, cause: plan.cause }
    const { topicId, partition: index } = partition
    this.#options.environment.log.info('log-retention', { topicId, partition: index, ...deleted })
    await log.deleteRecordsBefore(offset)
  }

  /** A failure in one log, such as a corrupt file, must not stop retention for the others. */
  async #runAndLogFailure(partition: Partition, run: TaskRun, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      // Segments were deleted in the meantime, or the log was closed. The next check handles the rest.
      if (error instanceof SegmentRemovedError) return
      run.recordFailure(error)
      const { topicId, partition: index } = partition
      this.#options.environment.log.warn('retention-failed', { topicId, partition: index, error })
    }
  }
}

/**
 * Marks the end of a leader's log if a segment has no usable time, so that its age survives restarts and copies. It looks at the oldest
 * segment, the active one, and the one with the last mark, which is where the last timestamp in the future went.
 */
async function markUndatedSegments(
  partition: Partition,
  time: RetentionClockReading,
  clock: Clock,
): Promise<void> {
  const { log, leader } = partition
  const { cleanupDeletes, retentionMs } = log.settings
  if (leader === null || !cleanupDeletes || (retentionMs === null && log.remoteRange === null)) return
  const timeAt = log.arrivals.marks.at(-1)?.offset
  const segments = await log.retentionStats.list({ sizes: false, needsNext: () => false, timeAt })
  const wallMs = wallTimeAt(time, clock.monotonicMs())
  if (wallMs === null || partition.leader !== leader) return
  if (!segments.some((segment) => lacksAge(segment, log.arrivals.marks, wallMs))) return
  log.arrivals.markEnd(log, wallMs)
  // The followers' fetches take the mark along.
  partition.logEndWaiters.wakeAll()
}

/**
 * For a follower whose disk is full, moves the log start into a segment of the leader, as far as `retention.bytes` allows. A follower with
 * a smaller disk has smaller segments, so it can then delete some (JOB-04).
 */
async function planForFullFollower(
  leader: LeaderRole,
): Promise<Pick<RetentionPlan, 'logStartOffset' | 'cause'> | null> {
  const { settings, logStartOffset: low, retentionStats } = leader.log
  if (settings.retentionBytes === null || !leader.isFollowerDiskFull) return null
  const logStartOffset = await retentionStats.lastOffsetKeeping(settings.retentionBytes, {
    low,
    high: leader.deletableBelow,
  })
  return logStartOffset > low ? { logStartOffset, cause: 'retention.bytes' } : null
}

function waitsForQueues({ leader, log }: Partition): boolean {
  return leader !== null && log.settings.retentionWaitsForQueues && log.logStartOffset < log.logEndOffset
}
