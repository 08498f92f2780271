// Passes over the schedules of one partition of the timer topic, after its load and whenever the users have changed. It removes the
// schedules of deleted users, and stamps those that have no stamp although their principal is a user (core/timers/schedule-owner.ts).
// The dispatcher does not wait for this: it checks each run itself.
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { DueTimer } from '../../core/timers/publication.ts'
import { isOfDeletedUser, withUserStamp } from '../../core/timers/schedules.ts'
import { buildTombstones, decodeSchedule, idOf, packTimers } from '../../core/timers/stored-timer.ts'
import { type TimerPosition, TimerSelection } from '../../core/timers/timer-table.ts'
import { TIMER_ROUND_MAX } from '../../model/limits.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { TimerLog } from './timer-log.ts'

type SweepContext = Pick<FeatureContext, 'environment' | 'newestImage'>

export class ScheduleSweep {
  readonly #context: SweepContext
  readonly #log: TimerLog
  /** The users at the start of the latest pass; null if another pass is needed. */
  #users: ClusterImage['users'] | null = null
  /** The last schedule that the running pass has seen; null between passes. */
  #after: TimerPosition | null = null

  constructor(context: SweepContext, log: TimerLog) {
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

  async #sweepPage(): Promise<TimerPosition | null> {
    const { environment, newestImage } = this.#context
    const { cpu } = environment
    const log = this.#log
    const selection = new TimerSelection({ limit: TIMER_ROUND_MAX, after: this.#after })
    for (const { timers } of log.index.schedules.values()) timers.select(selection)
    const entries = selection.earliest()
    if (entries.length === 0) return null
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
  { environment, newestImage }: SweepContext,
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
