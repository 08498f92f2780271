// The next state of a queue's acquired records, when their member acknowledges them or fails to. Each transition takes a range of records
// in one state, and returns it in the next state, or null if the records are finished.
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import type { BackoffOverrides } from '../../model/queues/jobs.ts'
import type { QueuePolicy } from '../../model/queues/queue-policy.ts'
import type { RecordRange } from './record-ranges.ts'

/** Due times are rounded up to this fraction of the backoff, so that neighbours that fail together share a range. */
const BACKOFF_STEPS = 16
const BACKOFF_STEP_MIN_MS = 10
const DELAY_STEP_MAX_MS = 1_000

/**
 * The backoff doubles with each delivery. A job's `own` first wait and maximum replace the queue's. The queue's maximum limits only the
 * doubling, so it never shortens a first wait.
 */
export function backoffMsAfter(
  deliveryCount: number,
  policy: QueuePolicy,
  own: BackoffOverrides = {},
): number {
  const firstMs = own.backoffMs ?? policy.backoffMs
  const maxMs = own.backoffMaxMs ?? Math.max(firstMs, policy.backoffMaxMs)
  return Math.min(firstMs * 2 ** Math.min(deliveryCount - 1, 30), maxMs)
}

export function unlocked(range: RecordRange): RecordRange {
  return { ...range, state: 'available', dueMs: 0, lock: null }
}

/** As if the delivery in progress had not happened. */
export function returned(range: RecordRange): RecordRange {
  return { ...unlocked(range), deliveryCount: range.deliveryCount - 1 }
}

/**
 * The records have failed for good, and wait for their dead letters. Without a dead-letter topic they are finished, and the result is null.
 */
export function failed(range: RecordRange, reason: FailureReason, policy: QueuePolicy): RecordRange | null {
  if (policy.deadLetterTopic === null) return null
  return { ...unlocked(range), state: 'archiving', wasAbandoned: false, reason }
}

export interface ReleaseTime {
  readonly nowMs: number
  /** Whether to leave out the rounding of the due time to `BACKOFF_STEPS`. */
  readonly isExact?: boolean
}

/** The attempt has failed. The records are retried after a backoff, or fail for good at the delivery count limit. */
export function released(
  range: RecordRange,
  release: ReleaseTime & {
    readonly reason: FailureReason
    /** From 0 to 1: how much of the policy's jitter applies. */
    readonly jitter?: number
    readonly overrides?: BackoffOverrides
  },
  policy: QueuePolicy,
): RecordRange | null {
  if (range.deliveryCount >= policy.deliveryCountLimit) return failed(range, release.reason, policy)
  const available = { ...unlocked(range), wasAbandoned: false }
  if (release.overrides?.retryAfterMs !== undefined)
    return delayed(available, release.overrides.retryAfterMs, release)
  const shortenedBy = ((release.jitter ?? 0) * (policy.backoffJitterPercent ?? 0)) / 100
  const backoffMs = backoffMsAfter(range.deliveryCount, policy, release.overrides) * (1 - shortenedBy)
  if (backoffMs === 0) return available
  return inBackoff(available, backoffMs, Math.floor(backoffMs / BACKOFF_STEPS), release)
}

/** The member has chosen the time of the next delivery, and the current delivery does not count as an attempt. */
export function postponed(range: RecordRange, delayMs: number, time: ReleaseTime): RecordRange {
  return delayed({ ...returned(range), wasAbandoned: false }, delayMs, time)
}

function delayed(range: RecordRange, delayMs: number, time: ReleaseTime): RecordRange {
  return inBackoff(range, delayMs, Math.min(Math.floor(delayMs / BACKOFF_STEPS), DELAY_STEP_MAX_MS), time)
}

function inBackoff(
  range: RecordRange,
  waitMs: number,
  stepMs: number,
  { nowMs, isExact }: ReleaseTime,
): RecordRange {
  const unitMs = isExact ? 1 : Math.max(BACKOFF_STEP_MIN_MS, stepMs)
  return { ...range, state: 'backoff', dueMs: Math.ceil((nowMs + waitMs) / unitMs) * unitMs }
}

/**
 * The delivery ended without an acknowledgement. There is no backoff, because the failure was most likely the worker's and not the
 * record's. The record may still be what killed the worker, so `wasAbandoned` marks it until it is released, postponed, failed or finished.
 */
export function abandoned(
  range: RecordRange,
  reason: FailureReason,
  policy: QueuePolicy,
): RecordRange | null {
  if (range.deliveryCount >= policy.deliveryCountLimit) return failed(range, reason, policy)
  return { ...unlocked(range), wasAbandoned: true }
}
