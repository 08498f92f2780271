// How `whenIdle` treats the jobs that only a rate limit holds back. It finishes a short backlog under a fast limit. Any other
// backlog is like a backoff, which only `advanceTime` ends.
import type { RateWait, SkipListener } from '../../base/time-skips.ts'
import { ClusterSurvey } from './cluster-survey.ts'
import { type IdleWait, type IdleWaitOptions, nextDueInMs } from './idle-wait.ts'

const INTERVAL_MAX_MS = 1_000
/** A short wait leaves the cluster's time equal to `Date`. A longer one would use up the five seconds that runners give a test. */
const REAL_WAIT_MAX_MS = 2_000
/** Backlogs are counted in offsets, and a transaction's marker takes one too. So a backlog can seem twice as long as it is. */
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

/** One for each queue. */
function findRateWaits(listeners: readonly SkipListener[]): readonly RateWait[] {
  const waits = listeners.flatMap((listener) => listener.rateWait?.() ?? [])
  return [...new Map(waits.map((wait) => [wait.queue, wait])).values()]
}
