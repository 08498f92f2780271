// Waits until the brokers and workers of a test cluster have nothing left to do at the current time. One instance serves one call of
// `advanceTime` or `whenIdle`. It polls for activities, which are pieces of work in progress. Brokers and clients report their own through
// listeners, and a `ClusterSurvey` finds those between them. An activity with `progress` depends on the application, such as a running
// handler, which a test may hold up on purpose.
import type { Activity, SkipListener } from '../../base/time-skips.ts'
import { VltavaError } from '../../model/errors.ts'
import { ClusterSurvey, type RunningBrokers } from './cluster-survey.ts'
import type { ClusterTime } from './cluster-time.ts'

const POLL_MIN_MS = 1
const POLL_MAX_MS = 20
const REPORTED_ACTIVITIES_MAX = 3

export interface IdleWaitOptions {
  readonly call: 'whenIdle' | 'advanceTime'
  readonly time: ClusterTime
  /** Throws if waiting is pointless, as when the cluster has been stopped. */
  readonly brokers: () => RunningBrokers
  readonly timeoutMs: number
  /**
   * How long an activity of the application may make no progress before it is ignored. With Infinity, a stuck handler makes the wait time
   * out.
   */
  readonly handlerWaitMs: number
}

export class IdleWait {
  readonly #options: IdleWaitOptions
  /**
   * For each activity of the application, how long it has made no progress. This carries over from one `wait` to the next, so a stuck
   * handler delays a call only once.
   */
  #stalledMs = new Map<string, number>()

  constructor(options: IdleWaitOptions) {
    this.#options = options
  }

  /** Resolves once the cluster is idle, with the listeners of the clients and of the brokers that serve. */
  async wait({ isBeforeCleanup = false } = {}): Promise<readonly SkipListener[]> {
    const { time, brokers, timeoutMs, handlerWaitMs } = this.#options
    const { clock } = time
    const startMs = clock.monotonicMs()
    const deadlineMs = startMs + timeoutMs + (Number.isFinite(handlerWaitMs) ? handlerWaitMs : 0)
    for (;;) {
      const pollMs = Math.min(POLL_MIN_MS + Math.floor((clock.monotonicMs() - startMs) / 10), POLL_MAX_MS)
      await new Promise<void>((resolve) => clock.setTimer(pollMs, () => clock.afterPendingIo(resolve)))
      const running = brokers()
      if (running.size === 0) return []
      const survey = new ClusterSurvey(running)
      const listeners = time.listeners((id) => survey.serving.has(id))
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
      return stalledMs < this.#options.handlerWaitMs
    })
  }

  #timeoutError(activities: readonly Activity[]): VltavaError {
    const { call, timeoutMs } = this.#options
    const reasons = [...new Set(activities.map(({ what }) => what))].slice(0, REPORTED_ACTIVITIES_MAX)
    const canMoveOn = call === 'advanceTime' && activities.every(({ progress }) => progress !== undefined)
    const hint = canMoveOn ? ' To move on without waiting for that, set "handlerWait".' : ''
    return new VltavaError(
      'REQUEST_TIMED_OUT',
      `${call}: the cluster is still busy after ${timeoutMs} ms: ${reasons.join('; ')}. Remove the cause, or raise the option "timeout".${hint}`,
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

export function nextDueInMs(listeners: readonly SkipListener[]): number {
  return listeners.reduce(
    (ms, listener) => Math.min(ms, listener.dueInMs?.() ?? ms),
    Number.POSITIVE_INFINITY,
  )
}
