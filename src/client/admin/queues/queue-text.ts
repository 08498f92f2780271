// The words for jobs and their states, and for a queue's order, limits and conflicts, which the CLI, the console and the health check
// share.
import { formatCount, plural } from '../../../base/display.ts'
import type { JobState } from '../../../model/queues/jobs.ts'
import {
  burstSuffix,
  type QueuePolicy,
  type QueuePolicyConflict,
  type QueueRateLimit,
} from '../../../model/queues/queue-policy.ts'
import type { ShareHold } from '../../../model/queues/share-state.ts'
import type { JobAddress } from './job-calls.ts'

export const JOB_STATE_TEXTS: Readonly<Record<JobState, string>> = {
  waiting: "It waits for a worker, or for the queue's pause, limits or order by key.",
  active: 'A worker holds it.',
  backoff: 'It waits for the time of its next attempt.',
  'dead-lettering': 'It failed for good, and its dead letter is not written yet.',
  uncommitted:
    'The queue cannot read it yet: it is not replicated, or it is in or after an open transaction.',
  finished: 'It succeeded, failed for good, or was cancelled or skipped. Check its dead letters.',
  deleted: 'The topic no longer has it. Whether it was finished before is unknown.',
  'no-record': 'It is a transaction marker, its transaction was aborted, or compaction removed it.',
}

export function jobName({ topic, partition, offset }: JobAddress): string {
  return `${topic}/${partition}@${offset}`
}

/** Returns null unless the text has the form of `jobName`. */
export function parseJobName(name: string): JobAddress | null {
  const [, topic, partition, offset] = /^([\w.-]+)\/(\d{1,9})@(\d{1,15})$/.exec(name) ?? []
  return topic === undefined ? null : { topic, partition: Number(partition), offset: Number(offset) }
}

const PERIOD_UNITS = [
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
  ['ms', 1],
] as const

/** Exact, and in the syntax of `share.rate.limit`. */
export function rateLimitText(rateLimit: QueueRateLimit): string {
  const { max, perMs } = rateLimit
  const [unit, unitMs] = PERIOD_UNITS.find(([, ms]) => perMs % ms === 0)!
  return `${max}/${perMs / unitMs}${unit}${burstSuffix(rateLimit)}`
}

/** Whether the policy has jitter, order or a limit. Views leave these out for the queues that use none. */
export function hasJobControls(policy: QueuePolicy): boolean {
  return [policy.backoffJitterPercent, policy.ordersByKey, policy.concurrencyLimit, policy.rateLimit].some(
    Boolean,
  )
}

export function jobControlTexts(
  policy: QueuePolicy,
): Readonly<Record<'order' | 'concurrency' | 'rate' | 'jitter', string>> {
  const { ordersByKey, concurrencyLimit, rateLimit, backoffJitterPercent } = policy
  return {
    order: ordersByKey ? 'by key' : 'none',
    concurrency: concurrencyLimit ? formatCount(concurrencyLimit) : 'none',
    rate: rateLimit ? rateLimitText(rateLimit) : 'none',
    jitter: backoffJitterPercent ? `${backoffJitterPercent}%` : 'none',
  }
}

/** Completes "Jobs wait, because". */
export function describeHold({ reason, blockingOffset, blockedCount, isLookaheadFull }: ShareHold): string {
  if (reason === 'paused') return 'the queue is paused'
  if (reason === 'concurrency-limit') return 'the queue is at its concurrency limit'
  if (reason === 'rate-limit') return 'the queue is at its rate limit'
  const cause =
    blockingOffset === undefined || blockedCount === undefined
      ? 'earlier jobs of their keys are unfinished'
      : `the job at offset ${blockingOffset} holds up ${plural(blockedCount, 'job')} of its key`
  return isLookaheadFull ? `${cause}, and the leader looks no further ahead for other keys` : cause
}

export function describeConflict(conflict: QueuePolicyConflict): string {
  const { topic, option, requested, effective, workerCount, clientId } = conflict
  const workers = `${plural(workerCount, 'worker')} (${workerCount > 1 ? 'such as ' : ''}${JSON.stringify(clientId)})`
  return `${workers} requested ${option} ${requested} for ${topic}, but the queue uses ${effective}`
}
