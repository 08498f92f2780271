// Implements `advanceTime` and `whenIdle` of a test cluster (ADR 77). An advance skips from one due time to the next, such as the end of a
// delay or a backoff, or the time at which a log becomes compactable. It skips only while the cluster is idle, so that whatever a handler
// schedules counts from the time at which its record was due.

import type { Activity, RateWait, SkipListener } from '../../base/clock.ts'
import type { Duration } from '../../base/units.ts'
import { booleanOption, type OptionsInput, resolveOptions, showValue } from '../../client/common/options.ts'
import { durationOption, toMs } from '../../client/common/unit-options.ts'
import { warnOnConsole } from '../../io/platform/web/web-console.ts'
import { VltavaError } from '../../model/errors.ts'
import { ClusterSurvey, type RunningBrokers } from './cluster-survey.ts'
import type { ClusterTime } from './cluster-time.ts'

/** The limit is far below the time since 1970, so that a timestamp is not mistaken for a duration. */
const ADVANCE = durationOption({ min: 0, max: '3650d', fallback: 0 })

const WHEN_IDLE_OPTIONS = {
  /** How long brokers and workers may stay busy before the call fails. Default `'15s'`, and `'3m'` in a simulation. */
  timeout: durationOption({ min: 1, max: '1h', fallback: null }),
} as const

const ADVANCE_TIME_OPTIONS = {
  ...WHEN_IDLE_OPTIONS,
  /** Lets time move on once a handler has run this long, for a test that holds one up. Default: wait until handlers finish. */
  handlerWait: durationOption({ min: 0, max: '1h', fallback: null }),
  /** Set to true to move in one step, without stopping at each due time. A chain of retries then advances by one. Default false. */
  jump: booleanOption(false),
} as const

/** The options of `cluster.advanceTime()`. */
export type AdvanceTimeOptions = OptionsInput<typeof ADVANCE_TIME_OPTIONS>
/** The options of `cluster.whenIdle()`. */
export type WhenIdleOptions = OptionsInput<typeof WHEN_IDLE_OPTIONS>

/**
 * The most due times in one advance. This ends an endless chain of retries within seconds, and still allows an hourly job for two months.
 */
const STEPS_MAX = 2_000
/**
 * The brokers' cleanup runs this many times, because each round enables the next: roll a segment, compact it, ask the other replicas to
 * compact too, and remove tombstones.
 */
const CLEANUP_ROUNDS = 4

interface TimedCluster {
  readonly time: ClusterTime
  /** Throws if waiting is pointless, as when the cluster has been stopped. */
  readonly brokers: () => RunningBrokers
  /** The default of the option `timeout`. */
  readonly timeoutMs: number
}

export class TimeAdvancer {
  readonly #cluster: TimedCluster
  #lastAdvance: Promise<void> = Promise.resolve()

  constructor(cluster: TimedCluster) {
    this.#cluster = cluster
  }

  async advance(duration: Duration, options: AdvanceTimeOptions): Promise<void> {
    if (!ADVANCE.check(duration))
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `advanceTime: needs ${ADVANCE.allowed}, got ${showValue(duration)}.`,
      )
    const ms = toMs(duration)
    const { timeout, handlerWait, jump } = resolveOptions(ADVANCE_TIME_OPTIONS, options, 'advanceTime')
    // From now on, the cluster's wall clock no longer follows `Date`. This throws if the test has already moved a faked `Date`. A skip
    // moves only the wall clock, so sessions and timeouts, which use the monotonic clock, do not notice it.
    this.#cluster.time.takeControl()
    const handlerWaitMs = handlerWait === null ? Number.POSITIVE_INFINITY : toMs(handlerWait)
    const idle = new IdleWait(this.#cluster, 'advanceTime', timeout, handlerWaitMs)
    const advanced = this.#lastAdvance.then(() => this.#advance(ms, idle, jump))
    this.#lastAdvance = advanced.catch(() => {})
    await advanced
  }

  async whenIdle(options: WhenIdleOptions): Promise<void> {
    const { timeout } = resolveOptions(WHEN_IDLE_OPTIONS, options, 'whenIdle')
    await this.#lastAdvance
    const idle = new IdleWait(this.#cluster, 'whenIdle', timeout, Number.POSITIVE_INFINITY)
    // Warn on the console, because the log of a test cluster is silent by default.
    for (const queue of await finishShortBacklogs(idle, this.#cluster))
      warnOnConsole(
        `vltava: whenIdle() returns although jobs of queue ${queue} wait for its rate limit, which advanceTime() skips. If you expect that, call advanceTime(0) instead.`,
      )
  }

  /**
   * Each step waits until the cluster is idle, and skips to the earliest of three times: the end of the advance, the next due time, and the
   * next compaction. The cleanup runs before the first step, after each step that reaches a compaction, and after the last.
   */
  async #advance(ms: number, idle: IdleWait, isJump: boolean): Promise<void> {
    const { time, brokers } = this.#cluster
    await idle.wait()
    let cleanedAtMs = await this.#cleanUp(idle)
    for (let leftMs = ms, steps = 0; leftMs > 0; steps++) {
      if (steps === STEPS_MAX)
        throw new VltavaError(
          'INVALID_ARGUMENT',
          `advanceTime: stopped at ${STEPS_MAX} due times, with ${leftMs} ms left. A job may be retrying or rescheduling itself without end. Advance by less, or pass { jump: true }.`,
        )
      const dueInMs = nextDueInMs(await idle.wait())
      const compactionInMs = new ClusterSurvey(brokers()).nextCompactionAtMs(cleanedAtMs) - time.wallMs()
      const stepMs = isJump ? leftMs : Math.max(0, Math.ceil(Math.min(leftMs, dueInMs, compactionInMs)))
      time.skip(stepMs)
      leftMs -= stepMs
      if (leftMs === 0 || stepMs >= compactionInMs) cleanedAtMs = await this.#cleanUp(idle)
    }
  }

  /** Runs retention and compaction now, and resolves with the wall time up to which they have been applied. */
  async #cleanUp(idle: IdleWait): Promise<number> {
    let listeners = await idle.wait({ isBeforeCleanup: true })
    const startMs = this.#cluster.time.wallMs()
    for (let round = 0; round < CLEANUP_ROUNDS; round++) {
      for (const listener of listeners) listener.cleanUp?.()
      listeners = await idle.wait()
    }
    return startMs
  }
}

const POLL_MIN_MS = 1
const POLL_MAX_MS = 20
const REPORTED_ACTIVITIES_MAX = 3

/**
 * Waits until the brokers and workers of a test cluster have nothing left to do at the current time. One instance serves one call of
 * `advanceTime` or `whenIdle`. It polls for activities, which are pieces of work in progress. Brokers and clients report their own through
 * listeners, and a `ClusterSurvey` finds those between them. An activity with `progress` depends on the application, such as a running
 * handler, which a test may hold up on purpose.
 */
class IdleWait {
  readonly timeoutMs: number
  readonly #cluster: TimedCluster
  readonly #call: 'whenIdle' | 'advanceTime'
  /** How long an activity of the application may make no progress before it is ignored. With Infinity, a stuck handler causes a timeout. */
  readonly #handlerWaitMs: number
  /**
   * For each activity of the application, how long it has made no progress. This carries over from one `wait` to the next, so a stuck
   * handler delays a call only once.
   */
  #stalledMs = new Map<string, number>()

  constructor(
    cluster: TimedCluster,
    call: 'whenIdle' | 'advanceTime',
    timeout: Duration | null,
    handlerWaitMs: number,
  ) {
    this.timeoutMs = toMs(timeout ?? cluster.timeoutMs)
    this.#cluster = cluster
    this.#call = call
    this.#handlerWaitMs = handlerWaitMs
  }

  /**
   * Resolves once the cluster is idle, with the listeners of the clients and of the brokers that serve. With `isBeforeCleanup`, it also
   * waits until the followers know their leaders' high watermarks.
   */
  async wait({ isBeforeCleanup = false } = {}): Promise<readonly SkipListener[]> {
    const { time, brokers } = this.#cluster
    const { clock } = time
    const startMs = clock.monotonicMs()
    const deadlineMs =
      startMs + this.timeoutMs + (Number.isFinite(this.#handlerWaitMs) ? this.#handlerWaitMs : 0)
    for (;;) {
      const pollMs = Math.min(POLL_MIN_MS + Math.floor((clock.monotonicMs() - startMs) / 10), POLL_MAX_MS)
      await new Promise<void>((resolve) => clock.setTimer(pollMs, () => clock.afterPendingIo(resolve)))
      const running = brokers()
      if (running.size === 0) return []
      const survey = new ClusterSurvey(running)
      const listeners = time.listeners((id) => survey.serving.has(id))
      // `flush` starts work that only waits for its interval, such as an offset commit.
      for (const listener of listeners) listener.flush?.()
      const lagging = isBeforeCleanup ? survey.requestHighWatermarks() : []
      const activities = this.#withoutStalled([...findActivities(survey, listeners), ...lagging], pollMs)
      if (activities.length === 0) return listeners
      if (clock.monotonicMs() >= deadlineMs) throw this.#timeoutError(activities)
    }
  }

  /**
   * Drops the activities that have been stalled for `handlerWaitMs`. It counts poll intervals instead of elapsed time, so that a frozen
   * process does not use up a handler's time.
   */
  #withoutStalled(activities: readonly Activity[], pollMs: number): readonly Activity[] {
    const before = this.#stalledMs
    const isClusterBusy = activities.some(({ progress }) => progress === undefined)
    this.#stalledMs = new Map()
    return activities.filter(({ what, progress }) => {
      if (progress === undefined) return true
      const key = `${what} ${progress}`
      // A handler may be waiting for the cluster, as during a failover.
      const stalledMs = (before.get(key) ?? 0) + (isClusterBusy ? 0 : pollMs)
      this.#stalledMs.set(key, stalledMs)
      return stalledMs < this.#handlerWaitMs
    })
  }

  #timeoutError(activities: readonly Activity[]): VltavaError {
    const reasons = [...new Set(activities.map(({ what }) => what))].slice(0, REPORTED_ACTIVITIES_MAX)
    const canMoveOn =
      this.#call === 'advanceTime' && activities.every(({ progress }) => progress !== undefined)
    const hint = canMoveOn ? ' To move on without waiting for that, set "handlerWait".' : ''
    return new VltavaError(
      'REQUEST_TIMED_OUT',
      `${this.#call}: the cluster is still busy after ${this.timeoutMs} ms: ${reasons.join('; ')}. Remove the cause, or raise the option "timeout".${hint}`,
    )
  }
}

function findActivities(survey: ClusterSurvey, listeners: readonly SkipListener[]): Activity[] {
  return [
    ...survey.brokerActivities(),
    ...listeners.flatMap((listener) => listener.activity?.() ?? []),
    ...survey.workerActivities(listeners.flatMap((listener) => listener.subscription?.() ?? [])),
    ...(nextDueInMs(listeners) <= 0 ? [{ what: 'a delayed record or a retry is due' }] : []),
  ]
}

function nextDueInMs(listeners: readonly SkipListener[]): number {
  return listeners.reduce(
    (ms, listener) => Math.min(ms, listener.dueInMs?.() ?? ms),
    Number.POSITIVE_INFINITY,
  )
}

/** A rate limit counts as fast if the mean time between two jobs is at most this. */
const INTERVAL_MAX_MS = 1_000
/**
 * How long to wait in real time before skipping. A wait this short keeps the cluster's time equal to `Date`. A longer one would use up the
 * five seconds that test runners give a test.
 */
const REAL_WAIT_MAX_MS = 2_000
/**
 * A backlog counts as short if it needs at most this many times the call's timeout. Backlogs are counted in offsets, and a transaction's
 * marker takes an offset too, so a backlog can seem twice as long as it is.
 */
const TIMEOUTS_PER_BACKLOG = 2

/**
 * Waits until the cluster is idle, and resolves with the names of the queues whose jobs still wait for their rate limit. If the limit is
 * fast and the backlog is short, it waits for those jobs, first in real time and then by skipping the cluster's time. Any other backlog is
 * treated like a backoff: `whenIdle` returns, and only `advanceTime` lets the jobs run.
 */
async function finishShortBacklogs(
  idle: IdleWait,
  { time, brokers }: TimedCluster,
): Promise<ReadonlySet<string>> {
  const nowMs = (): number => time.clock.monotonicMs() + time.totalMs
  let listeners = await idle.wait()
  const startMs = nowMs()
  for (; ; listeners = await idle.wait()) {
    const waits = findRateWaits(listeners)
    const spentMs = nowMs() - startMs
    const isShort = ({ queue, intervalMs }: RateWait): boolean =>
      intervalMs <= INTERVAL_MAX_MS &&
      spentMs + intervalMs * new ClusterSurvey(brokers()).waitingJobCount(queue) <=
        TIMEOUTS_PER_BACKLOG * idle.timeoutMs
    if (!waits.some(isShort)) return new Set(waits.map(({ queue }) => queue))
    if (spentMs >= REAL_WAIT_MAX_MS && time.canTakeControl) {
      time.takeControl()
      time.skip(Math.max(0, Math.ceil(Math.min(INTERVAL_MAX_MS, nextDueInMs(listeners)))))
    }
  }
}

/** The queues whose workers wait for a rate limit, each listed once. */
function findRateWaits(listeners: readonly SkipListener[]): readonly RateWait[] {
  const waits = listeners.flatMap((listener) => listener.rateWait?.() ?? [])
  return [...new Map(waits.map((wait) => [wait.queue, wait])).values()]
}
