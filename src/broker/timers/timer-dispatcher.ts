// Publishes the due timers (delayed records) of one partition of the timer topic to their target topics. It works in rounds: each round
// selects due timers, reads them from the log, and writes them in one transaction, with a transactional id (a publisher) from a pool. Jobs
// with an id need no transaction, and go through `publishJobs`.
//
// A target is in one round at a time, so its timers keep their order. Timers that their target does not take are blocked: they are set
// aside, and tried again later. After a failed write the target is suspect, and gets rounds of its own, so that it cannot hold up the
// others.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { NEVER, type TaskRun } from '../../base/async/task-scope.ts'
import type { Activity } from '../../base/clock.ts'
import { groupBy } from '../../base/collections.ts'
import { RateLimitedLog } from '../../base/log.ts'
import type { TopicImage } from '../../core/metadata/cluster-image.ts'
import {
  type Destination,
  type DueTimer,
  type PartitionWrite,
  planPublication,
  publishesJob,
  TargetBackoff,
} from '../../core/timers/publication.ts'
import { isOfDeletedUser } from '../../core/timers/schedules.ts'
import { idOf } from '../../core/timers/stored-timer.ts'
import { BLOCKED, type IndexedTimer, TimerSelection } from '../../core/timers/timer-table.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { TIMER_ROUND_MAX } from '../../model/limits.ts'
import { isBeingCreated } from '../../model/object-storage/restore-state.ts'
import { SCHEDULES_PER_ROUND_MAX } from '../../model/timers.ts'
import { type Publisher, PublisherPool } from './publisher-pool.ts'
import { planSuccessors } from './schedule-calculator.ts'
import { type TimerContext, toTargetTopic, unavailableReason } from './timer-context.ts'
import type { TimerLog } from './timer-log.ts'
import { endTimers, publishJobs, type WriteResult, writeTransaction } from './timer-publication.ts'
import { endSchedulesOfDeletedUsers } from './timer-upkeep.ts'

/** A transaction costs about seven replicated writes, whatever its size, so timers wait this long to share one. */
const ROUND_INTERVAL_MS = 50
const ROUNDS_IN_FLIGHT_MAX = 6
/** Leaves room for the healthy targets while others hang. */
const SUSPECT_ROUNDS_IN_FLIGHT_MAX = 3
const TARGETS_PER_ROUND_MAX = 500
/** The clock is verified this long before a timer is due. */
const CLOCK_LEAD_MS = 2_000
/** A jump of the wall clock is noticed after this long at most. */
const SLEEP_MAX_MS = 5_000
const STALLED_RETRY_MS = 250
const STALLED_WARN_AFTER_MS = 10_000

interface TroubledTarget {
  /**
   * Says when to retry the blocked timers, and whether the target is suspect. It allows a retry only once `onRound(true)` has reported that
   * the target's other due timers were all taken. It `isSettled` if that is so and no retry is waiting.
   */
  readonly backoff: TargetBackoff
  /** The topic's metadata when its first timer was blocked. A change may have removed the cause. */
  topic: TopicImage | undefined
  /** The publisher of its last failed round, if it was alone in it. Another try before that has ended would get the next one stuck too. */
  stuckPublisher: number | null
}

export class TimerDispatcher {
  readonly #context: TimerContext
  readonly #log: TimerLog
  readonly #pool: PublisherPool
  readonly #wakeTimer: WakeTimer
  readonly #warnings: RateLimitedLog
  readonly #troubled = new Map<TopicId, TroubledTarget>()
  /** The targets that a round is reading or writing. */
  readonly #busy = new Set<TopicId>()
  readonly #inFlight = { rounds: 0, suspectRounds: 0 }
  /** No wake-up comes before this monotonic time, which spaces the rounds. */
  #notBeforeMs = 0
  #stalledSinceMs: number | null = null

  constructor(context: TimerContext, log: TimerLog) {
    const { environment } = context
    this.#context = context
    this.#log = log
    this.#pool = new PublisherPool(context, log.role.partition, () => this.wake())
    this.#wakeTimer = context.tasks.own(new WakeTimer(environment.clock, () => this.#dispatch()))
    this.#warnings = new RateLimitedLog(environment)
    context.tasks.listenToSkips({
      activity: () => this.#activity(),
      dueInMs: () => this.#firstReadyMs() - environment.clock.wallMs(),
      onSkip: () => {
        this.#notBeforeMs = 0
        this.wake(this.#firstReadyMs())
      },
    })
  }

  /** Also aborts the transactions that the previous leader left open, which would otherwise hold their timers until they time out. */
  start(): void {
    for (const number of this.#log.index.openPublishers) this.#pool.reset(number)
    this.wake()
  }

  /** @param readyMs the wall time at which there may be something to do. */
  wake(readyMs = 0): void {
    if (this.#log.hasEnded || readyMs === NEVER) return
    const { clock } = this.#context.environment
    this.#wakeAfter(Math.min(readyMs - CLOCK_LEAD_MS - clock.wallMs(), SLEEP_MAX_MS))
  }

  onMetadataChanged(): void {
    this.#pool.retryNow()
    this.wake()
  }

  blockedReason(topicId: TopicId): string | null {
    return this.#troubled.get(topicId)?.backoff.reason ?? null
  }

  /** The earliest due time of a timer that could be published. The index has one table of pending timers for each target. */
  #firstReadyMs(): number {
    return Math.min(...Array.from(this.#log.index.tables.values(), ({ firstReadyMs }) => firstReadyMs))
  }

  /** For a test cluster that skips time: what this dispatcher is busy with; null if it is idle. */
  #activity(): Activity | null {
    const { tables, openPublishers } = this.#log.index
    for (const [topicId, { blockedCount }] of tables)
      if (blockedCount > 0) return { what: `delayed records are blocked (${this.blockedReason(topicId)})` }
    return this.#inFlight.rounds + openPublishers.length > 0
      ? { what: 'delayed records are being published' }
      : null
  }

  #wakeAfter(delayMs: number): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    this.#wakeTimer.arm(Math.max(nowMs + Math.max(0, delayMs), this.#notBeforeMs))
  }

  /** Starts rounds for the targets that have due timers and are in no round, and sets the next wake-up. */
  #dispatch(): void {
    const { environment, timerClock, newestImage } = this.#context
    if (this.#log.hasEnded) return
    this.#retryBlocked()
    const { topics, restores } = newestImage()
    const waiting = [...this.#log.index.tables]
      .filter(
        ([topicId]) => topics.has(topicId) && !isBeingCreated(restores, topicId) && !this.#busy.has(topicId),
      )
      .map(([topicId, { firstReadyMs }]) => ({ topicId, firstReadyMs }))
      .filter(({ firstReadyMs }) => firstReadyMs !== NEVER)
      .sort((a, b) => a.firstReadyMs - b.firstReadyMs)
    const firstMs = waiting[0]?.firstReadyMs ?? NEVER
    if (firstMs - environment.clock.wallMs() > CLOCK_LEAD_MS) {
      if (this.#inFlight.rounds === 0) this.#stalledSinceMs = null
      this.wake(firstMs)
      return
    }
    // `timerClock` gives a time that has certainly been reached, or null while it has no verified one. `refresh` verifies it against the
    // controllers if that is due, and returns the verification in progress, if any.
    const refreshed = timerClock.refresh()
    const nowMs = timerClock.nowMs()
    // If no publisher is idle, this may start to initialize another one for a later round.
    const hasPublisher = this.#pool.prepare()
    if (nowMs === null) {
      const wake = (): void => this.wake()
      refreshed?.then(wake, wake)
      this.#stall(
        'The time is in doubt. Check that most controllers run, and that all clocks are right (NTP). After a jump of all clocks, write a record to this broker or restart it.',
      )
      return
    }
    const due = waiting.filter(({ firstReadyMs }) => firstReadyMs <= nowMs).map(({ topicId }) => topicId)
    const nextMs = waiting[due.length]?.firstReadyMs ?? NEVER
    if (due.length > 0 && !hasPublisher)
      this.#stall(
        `No transaction can begin: ${this.#pool.lastError?.message ?? 'the earlier ones have not ended.'}`,
      )
    else if (due.length > 0) this.#startRounds(due, nowMs)
    this.#wakeAfter(Math.min(nextMs - nowMs, CLOCK_LEAD_MS / 2))
  }

  #startRounds(due: readonly TopicId[], nowMs: number): void {
    const isSuspect = (topicId: TopicId): boolean => this.#troubled.get(topicId)?.backoff.isSuspect ?? false
    const shared = due.filter((topicId) => !isSuspect(topicId)).slice(0, TARGETS_PER_ROUND_MAX)
    this.#notBeforeMs = this.#context.environment.clock.monotonicMs() + ROUND_INTERVAL_MS
    if (shared.length > 0) this.#startRound(shared, nowMs, { isSuspect: false })
    for (const topicId of due.filter(isSuspect))
      if (this.#inFlight.suspectRounds < SUSPECT_ROUNDS_IN_FLIGHT_MAX)
        this.#startRound([topicId], nowMs, { isSuspect: true })
  }

  #startRound(
    topicIds: readonly TopicId[],
    nowMs: number,
    { isSuspect }: { readonly isSuspect: boolean },
  ): void {
    const publisher = this.#inFlight.rounds < ROUNDS_IN_FLIGHT_MAX ? this.#pool.take() : null
    if (publisher === null) return
    const inFlight = this.#inFlight
    inFlight.rounds++
    if (isSuspect) inFlight.suspectRounds++
    this.#context.tasks.spawn({ name: 'timer-publication', onError: 'fatal' }, async (run) => {
      await this.#runRound(publisher, topicIds, nowMs, run)
      inFlight.rounds--
      if (isSuspect) inFlight.suspectRounds--
      this.wake()
    })
  }

  /**
   * Runs one round and gives its publisher back: released if no transaction began, committed if every write succeeded, and otherwise reset,
   * which aborts. Until its writes have ended, the round's targets are busy.
   */
  async #runRound(
    publisher: Publisher,
    topicIds: readonly TopicId[],
    nowMs: number,
    run: TaskRun,
  ): Promise<void> {
    // Unless the round records an outcome below, it does not count as a success of the task, and so clears no earlier failure.
    run.skip()
    try {
      for (const topicId of topicIds) this.#busy.add(topicId)
      const results = await this.#write(publisher, topicIds, nowMs).finally(() => {
        for (const topicId of topicIds) this.#busy.delete(topicId)
        this.wake()
      })
      if (results === null) return this.#pool.release(publisher)
      const failed = results.find(({ error }) => error !== null)
      if (failed !== undefined) {
        run.recordFailure(failed.error)
        return this.#pool.reset(publisher.number)
      }
      await this.#pool.commit(publisher)
      run.recordSuccess()
      this.#stalledSinceMs = null
      for (const { timers } of results) this.#countPublished(timers, nowMs)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (this.#log.hasEnded) return
      this.#pool.reset(publisher.number)
      this.#notBeforeMs = this.#context.environment.clock.monotonicMs() + STALLED_RETRY_MS
      run.recordFailure(error)
      this.#stall(error.message)
    }
  }

  /**
   * Selects and reads the round's timers, publishes the jobs among them, and writes the rest in a transaction that the caller ends.
   * @returns the result for each target partition; null if no transaction was begun.
   */
  async #write(
    publisher: Publisher,
    topicIds: readonly TopicId[],
    nowMs: number,
  ): Promise<readonly WriteResult[] | null> {
    const { environment, timerClock, newestImage } = this.#context
    const timers = await this.#prepare(this.#select(topicIds, nowMs), nowMs)
    const { topics } = newestImage()
    const destinations = new Map<TopicId, Destination>()
    for (const topicId of topicIds)
      if (topics.has(topicId)) destinations.set(topicId, this.#destination(topics.get(topicId)!))
    const existing = timers.filter(({ entry }) => destinations.has(entry.topicId))
    const byKind = groupBy(existing, ({ timer }) => (publishesJob(timer, environment.cpu) ? 'job' : 'record'))
    const plan = (chosen: readonly DueTimer[] = []): readonly PartitionWrite[] => {
      const { writes, blocked } = planPublication(
        chosen,
        (topicId) => destinations.get(topicId)!,
        environment.cpu,
      )
      for (const { timer, reason } of blocked) this.#block(timer.entry, reason)
      return writes
    }
    const jobWrites = plan(byKind.get('job'))
    const writes = plan(byKind.get('record'))
    const soleTarget = topicIds.length === 1 ? this.#troubled.get(topicIds[0]!) : undefined
    const timeoutMs = (soleTarget?.backoff ?? new TargetBackoff()).writeTimeoutMs
    if (jobWrites.length > 0) await this.#publishJobs(jobWrites, timeoutMs, nowMs)
    const results =
      writes.length === 0
        ? null
        : await writeTransaction(this.#context, this.#log, {
            publisher,
            writes: writes.map((write) => ({
              ...write,
              maxBytes: destinations.get(write.topicId)!.batchMaxBytes,
            })),
            timeoutMs,
            timestampMs: () => Math.max(nowMs, timerClock.nowMs() ?? 0),
          })
    for (const result of results ?? [])
      this.#onWritten(result, topicIds.length === 1 ? publisher.number : null)
    const isCaughtUp = (topicId: TopicId): boolean =>
      (this.#log.index.tables.get(topicId)?.firstReadyMs ?? NEVER) > nowMs
    for (const topicId of topicIds) this.#troubled.get(topicId)?.backoff.onRound(isCaughtUp(topicId))
    return results
  }

  async #publishJobs(writes: readonly PartitionWrite[], timeoutMs: number, nowMs: number): Promise<void> {
    const { counts } = this.#context
    const { stored, duplicates, refused, failed } = await publishJobs(this.#context, this.#log, writes, {
      timeoutMs,
      timestampMs: nowMs,
    })
    for (const { timer, reason } of refused) this.#block(timer.entry, reason)
    for (const result of failed) this.#onWritten(result, null)
    this.#countPublished(stored, nowMs)
    for (const due of duplicates) {
      // A job's id was taken, so it was not stored. That drops a single timer, and skips one run of a schedule.
      counts[due.successor === undefined ? 'dropped' : 'skippedRuns']++
      this.#countSkipped(due)
    }
  }

  #countPublished(timers: readonly DueTimer[], nowMs: number): void {
    const { counts, timerClock } = this.#context
    const publishedAtMs = timerClock.nowMs() ?? nowMs
    counts.published += timers.length
    for (const due of timers) {
      counts.latenessMs += Math.max(0, publishedAtMs - due.timer.dueMs)
      if (due.successor !== undefined) counts.publishedRuns++
      this.#countSkipped(due)
    }
  }

  /**
   * Reads the timers, and returns those to publish. A schedule, which is a repeating timer, also gets a successor: the timer of its next
   * run. Cancelled jobs, runs that are too late and the schedules of deleted users write to no target, so they are ended here, without a
   * transaction.
   */
  async #prepare(entries: readonly IndexedTimer[], nowMs: number): Promise<readonly DueTimer[]> {
    const { environment, calculator, newestImage } = this.#context
    const { timers, unreadable } = await this.#log.readTimers(entries)
    for (const { entry, error } of unreadable)
      this.#block(entry, `The timer cannot be read: ${error.message}`)
    const byUser = groupBy(timers, ({ timer }) =>
      isOfDeletedUser(timer, newestImage(), environment.cpu) ? 'deleted' : 'live',
    )
    if (byUser.has('deleted'))
      await endSchedulesOfDeletedUsers(this.#context, this.#log, byUser.get('deleted')!)
    const live = byUser.get('live') ?? []
    const { ready, tooLate, blocked } = await planSuccessors(live, nowMs, calculator, environment.cpu)
    for (const { timer, reason } of blocked) this.#block(timer.entry, reason)
    const skipped = tooLate.filter(({ entry }) => this.#log.mayPublish(entry))
    const isCancelled = ({ timer }: DueTimer): boolean => timer.job?.state === 'cancelled'
    await endTimers(this.#context, this.#log, [...skipped, ...ready.filter(isCancelled)], nowMs)
    for (const due of skipped) this.#countSkipped(due)
    return ready.filter((due) => !isCancelled(due))
  }

  #countSkipped({ entry, timer, skippedCount = 0 }: DueTimer): void {
    if (skippedCount === 0) return
    const { environment, counts, newestImage } = this.#context
    counts.skippedRuns += skippedCount
    this.#warnings.warn('schedule-runs-skipped', {
      topic: newestImage().topics.get(entry.topicId)?.name,
      timerId: environment.cpu.decodeUtf8(idOf(timer)),
      runs: skippedCount,
    })
  }

  /** Selects the due timers of a round. It interleaves the targets, so that each gets its share if the round cannot read them all. */
  #select(topicIds: readonly TopicId[], nowMs: number): IndexedTimer[] {
    const limit = Math.ceil(TIMER_ROUND_MAX / topicIds.length)
    const ranked = topicIds.flatMap((topicId) => {
      const selection = new TimerSelection({ limit, untilMs: nowMs, isReadyOnly: true })
      this.#log.index.tables.get(topicId)?.select(selection)
      return selection.earliest().map((entry, rank) => ({ entry, rank }))
    })
    const entries = ranked.sort((a, b) => a.rank - b.rank).map(({ entry }) => entry)
    // The round ends before the schedule that would exceed SCHEDULES_PER_ROUND_MAX.
    const { schedules } = this.#log.index
    let schedulesCount = 0
    const end = entries.findIndex(
      (entry) =>
        schedules.get(entry.topicId)?.timers.get(entry) && ++schedulesCount > SCHEDULES_PER_ROUND_MAX,
    )
    return end < 0 ? entries : entries.slice(0, end)
  }

  #destination(topic: TopicImage): Destination {
    const reasons = new Map<number, string | null>(
      this.#troubled.get(topic.topicId)?.backoff.failedPartitions,
    )
    return {
      ...toTargetTopic(topic),
      // Records without a key go to the first available partition from this one on.
      stickyPartition: this.#context.environment.random.below(topic.partitions.length),
      unavailableReason(partition) {
        if (!reasons.has(partition)) reasons.set(partition, unavailableReason(topic, partition))
        return reasons.get(partition)!
      },
    }
  }

  /** Blocks the timers of a failed write. `ownPublisher` is the round's publisher if its transaction had only this target; else null. */
  #onWritten({ topicId, partition, timers, error }: WriteResult, ownPublisher: number | null): void {
    if (error === null) return
    const name = this.#context.newestImage().topics.get(topicId)?.name ?? topicId
    const reason = `Partition ${partition} of ${name} did not take the records: ${error.message}`
    for (const { entry } of timers) this.#block(entry, reason)
    const target = this.#troubledTarget(topicId)
    target.backoff.onWriteFailed(partition, reason)
    target.stuckPublisher = ownPublisher
  }

  #block(entry: IndexedTimer, reason: string): void {
    const { topicId } = entry
    const { environment, newestImage } = this.#context
    const table = this.#log.index.tables.get(topicId)
    if (table?.get(entry)?.offset === entry.offset) table.flag(entry, BLOCKED, true)
    const target = this.#troubledTarget(topicId)
    target.topic ??= newestImage().topics.get(topicId)
    target.backoff.onBlocked(reason, environment.clock.monotonicMs())
    this.#warnings.warn('timers-blocked', { topic: target.topic?.name, reason })
  }

  #troubledTarget(topicId: TopicId): TroubledTarget {
    const target = this.#troubled.get(topicId) ?? {
      backoff: new TargetBackoff(),
      topic: undefined,
      stuckPublisher: null,
    }
    this.#troubled.set(topicId, target)
    return target
  }

  /** Unblocks the timers of each target whose backoff has ended, and forgets the targets that are healthy again. */
  #retryBlocked(): void {
    const { environment, newestImage } = this.#context
    const nowMs = environment.clock.monotonicMs()
    for (const [topicId, target] of this.#troubled) {
      const { backoff, topic, stuckPublisher } = target
      const table = this.#log.index.tables.get(topicId)
      if (this.#busy.has(topicId) || (stuckPublisher !== null && this.#pool.isResetting(stuckPublisher)))
        continue
      target.stuckPublisher = null
      if (table === undefined || backoff.isSettled) {
        this.#troubled.delete(topicId)
        continue
      }
      // The rest of a backlog may have been cancelled.
      if (table.firstReadyMs > environment.clock.wallMs()) backoff.onRound(true)
      const retryAtMs = backoff.retryAtMs(table.blockedCount, newestImage().topics.get(topicId) !== topic)
      if (retryAtMs > nowMs) {
        if (retryAtMs !== NEVER) this.#wakeAfter(retryAtMs - nowMs)
        continue
      }
      table.unblockAll()
      backoff.onRetry()
      target.topic = undefined
    }
  }

  /** Call when nothing can be published, and no target is the cause. That is normal during a failover, so it is logged only if it lasts. */
  #stall(reason: string): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    this.#stalledSinceMs ??= nowMs
    if (nowMs - this.#stalledSinceMs >= STALLED_WARN_AFTER_MS)
      this.#warnings.warn('timers-stalled', { partition: this.#log.role.partition, reason })
    this.#wakeAfter(STALLED_RETRY_MS)
  }
}
