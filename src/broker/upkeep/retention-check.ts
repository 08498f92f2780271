// Periodically rolls old active segments, and deletes records beyond retention.ms or retention.bytes from the logs that this
// broker leads. Followers trim their logs to the leader's log start offset. So only the leader's clock decides, and a replica
// without a leader deletes nothing.
//
// An *arrival mark* (`log.arrivals.marks`) is the offset at which the leader's log ended at some time. It dates the records whose
// timestamps are missing, old or in the future.
import type { PeriodicTask, TaskRun } from '../../base/async/task-scope.ts'
import type { Clock } from '../../base/clock.ts'
import {
  agesFromMs,
  firstOffsetArrivedSince,
  isExpired,
  isPlausibleTime,
  lacksAge,
  markAfter,
  planRetention,
  type RetentionClockReading,
  type RetentionPlan,
  segmentSpanMs,
  type TimedRetentionLimits,
  wallTimeAt,
} from '../../core/log/retention.ts'
import { SegmentRemovedError } from '../../io/storage/files/file-pool.ts'
import type { TimestampAndOffset } from '../../io/storage/partition-log/timestamp-lookup.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import { findTimestamp } from '../partition/timestamp-search.ts'
import type { ClockCheck } from './clock-check.ts'

/** What limits the retention of a topic with `retention.wait.for.queues`. A failed request means that nothing may be deleted. */
export interface QueueRetentionLimit {
  /** Fetches the progress of the queues for many logs at once. */
  poll(roles: readonly LeaderRole[]): Promise<void>
  /** Lowers the offset to the first unfinished job. Use the result at once. */
  deletableBelow(role: LeaderRole, expiredBelow: Offset): Promise<Offset>
}

/** What the broker's features add to retention. */
export interface RetentionFeatures {
  readonly queueRetention: () => QueueRetentionLimit
  /** Returns true if tiering applies retention to this partition instead. */
  readonly requestTieredRetention: (partition: Partition) => boolean
}

interface RetentionParts extends RetentionFeatures {
  readonly clockCheck: Pick<ClockCheck, 'now'>
  /** While it returns true, nothing is deleted. */
  readonly isHeld: () => boolean
}

export class RetentionCheck {
  readonly #context: HostingContext
  readonly #parts: RetentionParts
  readonly #overdueRecords = new OverdueRecords()
  #task: PeriodicTask | null = null

  constructor(context: HostingContext, parts: RetentionParts) {
    this.#context = context
    this.#parts = parts
  }

  start(): void {
    const { tasks, settings } = this.#context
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
    const partitions = [...this.#context.registry.hostedPartitions]
    // A reading of both clocks. It `isTrusted` if the wall clock has passed a comparison with the controllers' clocks, the monotonic clock
    // and the newest records. Otherwise `wallTimeAt` returns null for it.
    const time = await this.#parts.clockCheck.now()
    const waiting = new Set(partitions.filter(waitsForQueues))
    // The other topics go first, so that a coordinator that does not respond cannot delay them.
    await this.#checkPartitions(
      partitions.filter((partition) => !waiting.has(partition)),
      time,
      run,
    )
    const roles = [...waiting].flatMap(({ leader }) => leader ?? [])
    if (roles.length > 0 && !this.#context.tasks.isStopped) await this.#parts.queueRetention().poll(roles)
    await this.#checkPartitions(waiting, time, run)
  }

  async #checkPartitions(
    partitions: Iterable<Partition>,
    time: RetentionClockReading,
    run: TaskRun,
  ): Promise<void> {
    for (const partition of partitions) {
      if (this.#context.tasks.isStopped) return
      await this.#runAndLogFailure(partition, run, async () => {
        await partition.log.rollIfOld()
        if (!this.#parts.isHeld()) await this.#applyRetention(partition, time)
      })
      // This comes last, because it can fail on a full disk, where retention must still work.
      await this.#runAndLogFailure(partition, run, async () => {
        await markUndatedSegments(partition, time, this.#context.environment.clock)
        await partition.log.saveArrivals()
      })
    }
  }

  async #applyRetention(partition: Partition, time: RetentionClockReading): Promise<void> {
    const { log, leader } = partition
    const { settings } = log
    const { cleanupDeletes, retentionMs, retentionBytes } = settings
    if (leader === null || !cleanupDeletes || (retentionMs === null && retentionBytes === null)) return
    const { requestTieredRetention, queueRetention } = this.#parts
    if (requestTieredRetention(partition)) return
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
    // The plan is a new log start offset. It stays at or below `deletableBelow`, which normally keeps open transactions in the log. Whole
    // segments come first, and only if none can go may the log start move into one.
    const plan =
      planRetention({ segments, logStartOffset, deletableBelow }, limits) ??
      (await planForFullFollower(leader)) ??
      (await this.#overdueRecords.plan(leader, limits))
    if (plan === null) return
    const offset = settings.retentionWaitsForQueues
      ? await queueRetention().deletableBelow(leader, plan.logStartOffset)
      : plan.logStartOffset
    // Drop the plan if the leadership, the tiering or the configs have changed during the awaits.
    if (partition.leader !== leader || requestTieredRetention(partition)) return
    if (log.settings !== settings || offset <= log.logStartOffset) return
    const deleted = offset === plan.logStartOffset ? plan : { logStartOffset: offset, cause: plan.cause }
    const { topicId, partition: index } = partition
    this.#context.environment.log.info('log-retention', { topicId, partition: index, ...deleted })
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
      this.#context.environment.log.warn('retention-failed', { topicId, partition: index, error })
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

/** Damage is reported and repaired elsewhere, and the next check repeats a search that a deletion has overtaken. */
const IGNORED_ERRORS: readonly string[] = ['CORRUPT_MESSAGE', 'REMOTE_OBJECT_DAMAGED', 'OFFSET_NOT_AVAILABLE']

/**
 * Finds expired records in a segment or object that retention cannot delete yet, because it also has young records. A segment spans that
 * long if the retention was lowered, if a new replica copied it in one go, or if compaction merged it. The log start then moves into it.
 */
export class OverdueRecords {
  /** Spares each check a read of the log. */
  readonly #firstRecords = new WeakMap<LeaderRole, TimestampAndOffset>()

  /** Returns null if nothing is to be deleted. */
  async plan(
    role: LeaderRole,
    limits: TimedRetentionLimits,
  ): Promise<Pick<RetentionPlan, 'logStartOffset' | 'cause'> | null> {
    try {
      const logStartOffset = await this.#expiredBelow(role, limits)
      return logStartOffset > role.log.logStartOffset ? { logStartOffset, cause: 'retention.ms' } : null
    } catch (error) {
      if (error instanceof VltavaError && (role.hasEnded || IGNORED_ERRORS.includes(error.code))) return null
      throw error
    }
  }

  /** The offset below which records have expired; 0 unless the first record is overdue by more than two segment spans. */
  async #expiredBelow(role: LeaderRole, { retentionMs, time }: TimedRetentionLimits): Promise<Offset> {
    if (retentionMs === null || !time.isTrusted) return 0
    const first = await this.#firstRecord(role)
    if (first === null) return 0
    const { marks } = role.log.arrivals
    const expiredBeforeMs = Math.ceil(time.wallMs - retentionMs)
    const record = { endOffset: first.offset + 1, maxTimestampMs: first.timestampMs }
    // The age counts from the record's timestamp or its arrival, whichever is later. For a timestamp that is missing or in the future, it
    // counts from the next arrival mark, and `fromMs` is null if there is none. `segmentSpanMs` is the longest that a segment should span.
    const fromMs = agesFromMs(record, { arrivals: marks }, time.wallMs)
    // A start inside a segment costs every replica a checkpoint, so ordinary segments get the time to expire as a whole.
    if (fromMs === null || fromMs >= expiredBeforeMs - 2 * segmentSpanMs(retentionMs)) return 0
    // A search by time would stop at a timestamp in the future.
    if (!isPlausibleTime(first.timestampMs, time.wallMs))
      return Math.min(role.deletableBelow, markAfter(marks, record.endOffset, time.wallMs)!.offset)
    const endOffset = Math.min(role.deletableBelow, firstOffsetArrivedSince(marks, expiredBeforeMs))
    return (await findTimestamp(role, { timestampMs: expiredBeforeMs, endOffset }))?.offset ?? endOffset
  }

  async #firstRecord(role: LeaderRole): Promise<TimestampAndOffset | null> {
    const { deletableBelow: endOffset, log } = role
    if (endOffset <= log.logStartOffset) return null
    const known = this.#firstRecords.get(role)
    if (known !== undefined && known.offset >= log.logStartOffset) return known
    const first = await findTimestamp(role, { timestampMs: 0, endOffset })
    if (first !== null) this.#firstRecords.set(role, first)
    return first
  }
}
