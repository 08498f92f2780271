// The background writes to one partition of the timer topic, one small step at a time. They drop the timers of deleted target topics and
// the schedules of deleted users, split scattered batches (large ones whose timers are due at very different times), and write a daily
// record that keeps the clock trusted. A *timer* is a record that waits to be published to its *target* topic, and a *schedule* is a timer
// that repeats.
//
// The partition's `index` has an *entry* for each pending timer. An entry `isLatest` while the log has no later record for its timer, even
// in an open transaction. `mayPublish` also requires that no other task has reserved the timer. `commit` and `commitCopies` append batches
// at once, and resolve when those are committed.

import { NEVER, type TaskLoop } from '../../base/async/task-scope.ts'
import { RateLimitedLog } from '../../base/log.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { DueTimer } from '../../core/timers/publication.ts'
import { isOfDeletedUser, withUserStamp } from '../../core/timers/schedules.ts'
import { buildTombstones, decodeSchedule, idOf, packTimers } from '../../core/timers/stored-timer.ts'
import { type TimerPosition, TimerSelection } from '../../core/timers/timer-table.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { TIMER_ROUND_MAX } from '../../model/limits.ts'
import { isBeingCreated } from '../../model/object-storage/restore-state.ts'
import type { TimerContext } from './timer-context.ts'
import type { TimerLog } from './timer-log.ts'

const IDLE_MS = 60_000
const RETRY_MS = 1_000
const COMMIT_POLL_MS = 100
/** Far below the age of the newest record at which the clock check stops trusting the clock. */
const CLOCK_RECORD_INTERVAL_MS = 24 * 3_600_000
const CLOCK_RECORD_KEY = 'clock'

export class TimerUpkeep {
  readonly #context: TimerContext
  readonly #log: TimerLog
  readonly #loop: TaskLoop
  readonly #sweep: ScheduleSweep
  /** The deleted targets whose timers are being dropped. */
  readonly #reportedTargets = new Set<TopicId>()
  #isIdle = true

  constructor(context: TimerContext, log: TimerLog) {
    this.#context = context
    this.#log = log
    this.#sweep = new ScheduleSweep(context, log)
    const warnings = new RateLimitedLog(context.environment)
    const onFailure = ({ message }: VltavaError): void => {
      if (!log.hasEnded)
        warnings.warn('timer-upkeep-failed', { partition: log.role.partition, reason: message })
    }
    const task = { name: 'timer-upkeep', onError: { retry: VltavaError, backoff: RETRY_MS, onFailure } }
    this.#loop = context.tasks.whenWoken(task, async () => {
      const pauseMs = log.hasEnded ? NEVER : await this.#step()
      this.#isIdle = pauseMs === IDLE_MS
      return pauseMs
    })
  }

  /** Call after the load, when a target or a user may have been deleted, and when a scattered batch was appended. */
  wake(): void {
    if (this.#isIdle) this.#loop.wake()
  }

  /** @returns the pause before the next step. */
  async #step(): Promise<number> {
    const { index, role } = this.#log
    const { topics, restores } = this.#context.newestImage()
    // A target that the image lacks was deleted, and is not just too new: the image includes the election of this leader, and so the
    // creation of every target in its log. Only a restore writes timers before their target exists.
    const deleted = [...index.tables].filter(
      ([topicId]) => !topics.has(topicId) && !isBeingCreated(restores, topicId),
    )
    let hasWorked = await this.#sweep.step()
    for (const [topicId] of deleted) hasWorked = (await this.#dropTimers(topicId)) || hasWorked
    const [scattered] = index.scatteredBatches
    // Wait until the batch is below the last stable offset, because the timers of an open transaction are not in the index yet.
    if (scattered !== undefined && scattered < role.bounds.lastStableOffset) {
      await this.#rewriteBatch(index.scatteredBatches.shift()!)
      hasWorked = true
    }
    // After work, the next step follows in 1 ms. Only `IDLE_MS` counts as idle, and so lets `wake` end the pause.
    if (hasWorked) return 1
    await this.#keepClockTrusted()
    const hasChanged = topics !== this.#context.newestImage().topics || this.#sweep.isDue
    if (index.scatteredBatches.length > 0) return COMMIT_POLL_MS
    return hasChanged || deleted.length > 0 ? RETRY_MS : IDLE_MS
  }

  /**
   * Writes tombstones for some timers of a deleted target, and returns whether there were any. A new topic with the same name has another
   * id, and does not get these timers.
   */
  async #dropTimers(topicId: TopicId): Promise<boolean> {
    const { environment, counts } = this.#context
    const { index, role } = this.#log
    const table = index.tables.get(topicId)
    if (table === undefined) return false
    if (!this.#reportedTargets.has(topicId))
      environment.log.warn('timers-dropped', {
        topicId,
        partition: role.partition,
        timers: table.size,
        reason: 'Their target topic was deleted.',
      })
    this.#reportedTargets.add(topicId)
    // The table has the timers of one target. Those that could not be published are blocked, and the selection would skip them.
    table.unblockAll()
    const selection = new TimerSelection({ limit: TIMER_ROUND_MAX, isReadyOnly: true })
    table.select(selection)
    const { timers } = await this.#log.readTimers(selection.earliest())
    const keys = timers.filter(({ entry }) => index.isLatest(entry)).map(({ timer }) => timer.storedKey)
    if (keys.length === 0) return false
    await this.#log.commit([buildTombstones(keys, index.newestTimestampMs, environment.cpu)])
    counts.dropped += keys.length
    if (!index.tables.has(topicId)) this.#reportedTargets.delete(topicId)
    return true
  }

  /**
   * Publishing a timer reads its whole batch. So this copies the pending timers of a large batch into small ones, by due time. Compaction
   * then removes the original.
   */
  async #rewriteBatch(baseOffset: number): Promise<void> {
    const { cpu } = this.#context.environment
    const timers = (await this.#log.readBatch(baseOffset)).filter(({ entry }) =>
      this.#log.index.isLatest(entry),
    )
    await this.#log.commitCopies(packTimers(timers, cpu).map((builder) => builder.build()))
  }

  /**
   * Writes a tombstone with the current time if timers are pending and the newest record is a day old. A broker distrusts a clock that is
   * far ahead of its newest record, so on an idle cluster a far timer would otherwise never be due.
   */
  async #keepClockTrusted(): Promise<void> {
    const { environment, timerClock } = this.#context
    const { index } = this.#log
    if (
      index.tables.size === 0 ||
      environment.clock.wallMs() < index.newestTimestampMs + CLOCK_RECORD_INTERVAL_MS
    )
      return
    await timerClock.refresh()
    const nowMs = timerClock.nowMs()
    if (nowMs !== null)
      await this.#log.commit([
        buildTombstones([environment.cpu.encodeUtf8(CLOCK_RECORD_KEY)], nowMs, environment.cpu),
      ])
  }
}

/**
 * Passes over the schedules of one partition of the timer topic, after its load and whenever the users have changed. It removes the
 * schedules of deleted users, and stamps those that have no stamp although their principal is a user (core/timers/schedules.ts). A *stamp*
 * is a cluster id and a metadata offset at which the user existed, which tells it from a later user of the same name. The dispatcher, which
 * publishes the timers, does not wait for this: it checks each run itself.
 */
class ScheduleSweep {
  readonly #context: TimerContext
  readonly #log: TimerLog
  /** The users at the start of the latest pass; null if another pass is needed. */
  #users: ClusterImage['users'] | null = null
  /** The last schedule that the running pass has seen; null between passes. */
  #after: TimerPosition | null = null

  constructor(context: TimerContext, log: TimerLog) {
    this.#context = context
    this.#log = log
  }

  get isDue(): boolean {
    return this.#users !== this.#context.newestImage().users
  }

  /** Deals with one page of schedules, and resolves to whether the pass has more. */
  async step(): Promise<boolean> {
    if (this.#after === null) {
      if (!this.isDue) return false
      this.#users = this.#context.newestImage().users
    }
    try {
      this.#after = await this.#sweepPage()
    } catch (error) {
      this.#users = null
      throw error
    }
    return this.#after !== null
  }

  /** Resolves to the last schedule of the page, or to null at the end of the pass. */
  async #sweepPage(): Promise<TimerPosition | null> {
    const { environment, newestImage } = this.#context
    const { cpu } = environment
    const log = this.#log
    const selection = new TimerSelection({ limit: TIMER_ROUND_MAX, after: this.#after })
    for (const { timers } of log.index.schedules.values()) timers.select(selection)
    const entries = selection.earliest()
    if (entries.length === 0) return null
    // A read is limited, so it may deal with only the first `count` entries.
    const { timers, count } = await log.readTimers(entries)
    const image = newestImage()
    const ended: DueTimer[] = []
    const stamped: Parameters<typeof packTimers>[0][number][] = []
    for (const read of timers) {
      const isEnded = isOfDeletedUser(read.timer, image, cpu)
      const timer = withUserStamp(read.timer, image, cpu)
      if (!isEnded && timer === read.timer) continue
      // A record that is appended now would override a replacement, or the next run that a transaction is writing.
      if (!log.mayPublish(read.entry)) this.#users = null
      else if (isEnded) ended.push(read)
      else stamped.push({ ...read, timer })
    }
    await Promise.all([
      endSchedulesOfDeletedUsers(this.#context, log, ended),
      log.commitCopies(packTimers(stamped, cpu).map((builder) => builder.build())),
    ])
    return count < entries.length || count === TIMER_ROUND_MAX ? entries[count - 1]! : null
  }
}

/** It appends before its first await, and leaves alone the schedules that were replaced since they were read. */
export async function endSchedulesOfDeletedUsers(
  { environment, newestImage }: TimerContext,
  log: TimerLog,
  schedules: readonly DueTimer[],
): Promise<void> {
  const { cpu } = environment
  const current = schedules.filter(({ entry }) => log.mayPublish(entry))
  if (current.length === 0) return
  const keys = current.map(({ timer }) => timer.storedKey)
  await log.commit([buildTombstones(keys, log.index.newestTimestampMs, cpu)])
  for (const { entry, timer } of current)
    environment.log.info('schedule-ended', {
      topic: newestImage().topics.get(entry.topicId)?.name,
      timerId: cpu.decodeUtf8(idOf(timer)),
      principal: decodeSchedule(timer.schedule!.definition, cpu).principal,
      reason: 'Its user was deleted.',
    })
}
