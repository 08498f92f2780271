// Implements `advanceTime` and `whenIdle` of a test cluster (ADR 77). An advance skips from one due time to the next, such as the end of a
// delay or a backoff. It skips only while the cluster is idle, so that whatever a handler schedules counts from the time at which its
// record was due.
import type { Duration } from '../../base/units.ts'
import { resolveOptions } from '../../client/common/options.ts'
import { toMs } from '../../client/common/unit-options.ts'
import { warnOnConsole } from '../../io/platform/web/web-console.ts'
import { VltavaError } from '../../model/errors.ts'
import { ClusterSurvey } from './cluster-survey.ts'
import { nextCompactionAtMs } from './compaction-times.ts'
import { IdleWait, type IdleWaitOptions, nextDueInMs } from './idle-wait.ts'
import { finishShortBacklogs } from './rate-wait.ts'
import {
  ADVANCE_TIME_OPTIONS,
  type AdvanceTimeOptions,
  resolveAdvanceMs,
  WHEN_IDLE_OPTIONS,
  type WhenIdleOptions,
} from './time-options.ts'

/**
 * The most due times in one advance. This ends an endless chain of retries within seconds, and still allows an hourly job for two months.
 */
const STEPS_MAX = 2_000
/**
 * The brokers' cleanup runs this many times, because each round enables the next: roll a segment, compact it, ask the other replicas to
 * compact too, and remove tombstones.
 */
const CLEANUP_ROUNDS = 4

export type TimeAdvancerOptions = Pick<IdleWaitOptions, 'time' | 'brokers' | 'timeoutMs'>

export class TimeAdvancer {
  readonly #options: TimeAdvancerOptions
  #lastAdvance: Promise<void> = Promise.resolve()

  constructor(options: TimeAdvancerOptions) {
    this.#options = options
  }

  async advance(duration: Duration, options: AdvanceTimeOptions): Promise<void> {
    const ms = resolveAdvanceMs(duration)
    const { timeout, handlerWait, jump } = resolveOptions(ADVANCE_TIME_OPTIONS, options, 'advanceTime')
    this.#options.time.takeControl()
    const idle = this.#idleWait(
      'advanceTime',
      timeout,
      handlerWait === null ? Number.POSITIVE_INFINITY : toMs(handlerWait),
    )
    const advanced = this.#lastAdvance.then(() => this.#advance(ms, idle, jump))
    this.#lastAdvance = advanced.catch(() => {})
    await advanced
  }

  async whenIdle(options: WhenIdleOptions): Promise<void> {
    const { timeout } = resolveOptions(WHEN_IDLE_OPTIONS, options, 'whenIdle')
    await this.#lastAdvance
    const idle = this.#idleWait('whenIdle', timeout, Number.POSITIVE_INFINITY)
    const timeoutMs = toMs(timeout ?? this.#options.timeoutMs)
    // Warn on the console, because the log of a test cluster is silent by default.
    for (const queue of await finishShortBacklogs(idle, { ...this.#options, timeoutMs }))
      warnOnConsole(
        `vltava: whenIdle() returns although jobs of queue ${queue} wait for its rate limit, which advanceTime() skips. If you expect that, call advanceTime(0) instead.`,
      )
  }

  async #advance(ms: number, idle: IdleWait, isJump: boolean): Promise<void> {
    const { time } = this.#options
    await idle.wait()
    let cleanedAtMs = await this.#cleanUp(idle)
    for (let leftMs = ms, steps = 0; leftMs > 0; steps++) {
      if (steps === STEPS_MAX)
        throw new VltavaError(
          'INVALID_ARGUMENT',
          `advanceTime: stopped at ${STEPS_MAX} due times, with ${leftMs} ms left. A job may be retrying or rescheduling itself without end. Advance by less, or pass { jump: true }.`,
        )
      const dueInMs = nextDueInMs(await idle.wait())
      const compactionInMs = nextCompactionAtMs(this.#survey(), cleanedAtMs) - time.wallMs()
      const stepMs = isJump ? leftMs : Math.max(0, Math.ceil(Math.min(leftMs, dueInMs, compactionInMs)))
      time.skip(stepMs)
      leftMs -= stepMs
      if (leftMs === 0 || stepMs >= compactionInMs) cleanedAtMs = await this.#cleanUp(idle)
    }
  }

  /** Runs retention and compaction now, and resolves with the wall time up to which they have been applied. */
  async #cleanUp(idle: IdleWait): Promise<number> {
    let listeners = await idle.wait({ isBeforeCleanup: true })
    const startMs = this.#options.time.wallMs()
    for (let round = 0; round < CLEANUP_ROUNDS; round++) {
      for (const listener of listeners) listener.cleanUp?.()
      listeners = await idle.wait()
    }
    return startMs
  }

  #idleWait(call: IdleWaitOptions['call'], timeout: Duration | null, handlerWaitMs: number): IdleWait {
    const timeoutMs = toMs(timeout ?? this.#options.timeoutMs)
    return new IdleWait({ ...this.#options, call, timeoutMs, handlerWaitMs })
  }

  #survey(): ClusterSurvey {
    return new ClusterSurvey(this.#options.brokers())
  }
}
