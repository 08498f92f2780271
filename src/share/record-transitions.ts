// What becomes of acquired records when their member acknowledges them, or fails to.
import type { FailureReason } from '../model/queues/dead-letter-format.ts'
import type { QueuePolicy } from '../model/queues/queue-policy.ts'
import type { RecordRange } from './record-ranges.ts'

/** Due times are rounded up to this fraction of the backoff, so that neighbours that fail together share a range. */
const BACKOFF_STEPS = 16
const BACKOFF_STEP_MIN_MS = 10

export function backoffMsAfter(deliveryCount: number, { backoffMs, backoffMaxMs }: QueuePolicy): number {
  return Math.min(backoffMs * 2 ** Math.min(deliveryCount - 1, 30), Math.max(backoffMs, backoffMaxMs))
}

export function unlocked(range: RecordRange): RecordRange {
  return { ...range, state: 'available', dueMs: 0, lock: null }
}

/** As if the delivery in progress had not happened. */
export function returned(range: RecordRange): RecordRange {
  return { ...unlocked(range), deliveryCount: range.deliveryCount - 1 }
}

/** null if the group has no dead-letter topic. */
export function failed(range: RecordRange, reason: FailureReason, policy: QueuePolicy): RecordRange | null {
  if (policy.deadLetterTopic === null) return null
  return { ...unlocked(range), state: 'archiving', wasAbandoned: false, reason }
}

export function released(
  range: RecordRange,
  {
    reason,
    nowMs,
    isExact,
  }: { readonly reason: FailureReason; readonly nowMs: number; readonly isExact?: boolean },
  policy: QueuePolicy,
): RecordRange | null {
  if (range.deliveryCount >= policy.deliveryCountLimit) return failed(range, reason, policy)
  const available = { ...unlocked(range), wasAbandoned: false }
  const backoffMs = backoffMsAfter(range.deliveryCount, policy)
  if (backoffMs === 0) return available
  const stepMs = isExact ? 1 : Math.max(BACKOFF_STEP_MIN_MS, Math.floor(backoffMs / BACKOFF_STEPS))
  return { ...available, state: 'backoff', dueMs: Math.ceil((nowMs + backoffMs) / stepMs) * stepMs }
}

/** There is no backoff, because the failure was most likely the worker's and not the record's. */
export function abandoned(
  range: RecordRange,
  reason: FailureReason,
  policy: QueuePolicy,
): RecordRange | null {
  if (range.deliveryCount >= policy.deliveryCountLimit) return failed(range, reason, policy)
  return { ...unlocked(range), wasAbandoned: true }
}
