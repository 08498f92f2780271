// The words for a queue's order, limits and conflicts, which the CLI, the console and the health check share.
import { count, plural } from '../../../base/number-text.ts'
import type { QueuePolicy, QueuePolicyConflict, QueueRateLimit } from '../../../model/queues/queue-policy.ts'
import { burstSuffix } from '../../../model/queues/rate-limit.ts'
import type { ShareHold } from '../../../model/queues/share-state.ts'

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
    concurrency: concurrencyLimit ? count(concurrencyLimit) : 'none',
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
