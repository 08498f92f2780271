// How `whenIdle` of a test cluster treats the jobs that only a queue's rate limit holds back. If the limit is fast and the backlog is
// short, `whenIdle` waits for those jobs, first in real time and then by skipping the cluster's time. Any other backlog is treated like a
// backoff: `whenIdle` returns, and only `advanceTime` lets the jobs run.
import type { RateWait, SkipListener } from '../../base/time-skips.ts'
import { ClusterSurvey } from './cluster-survey.ts'
import { type IdleWait, type IdleWaitOptions, nextDueInMs } from './idle-wait.ts'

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

/** Waits until the cluster is idle. Resolves with the names of the queues whose jobs still wait for their rate limit. */
export async function finishShortBacklogs(
  idle: IdleWait,
  { time, brokers, timeoutMs }: Pick<IdleWaitOptions, 'time' | 'brokers' | 'timeoutMs'>,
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
        TIMEOUTS_PER_BACKLOG * timeoutMs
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
