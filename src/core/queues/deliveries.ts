// How a delivery of a queue's records ends: with its member's acknowledgement, or without one. Each transition takes a range of acquired
// records, and returns it in the next state, or null if the records are finished:
// - `returned` makes them available at once, and `postponed` after a delay. The delivery does not count as an attempt.
// - `released` makes them available after a backoff, and `abandoned` at once. At the delivery count limit, both lead to `failed`.
// - `failed` gives them up for good.
//
// A delivery is *abandoned* if it ends with an expired lock or a lost connection, which limits how its records are delivered next.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import type { BackoffOverrides } from '../../model/queues/jobs.ts'
import type { QueuePolicy } from '../../model/queues/queue-policy.ts'
import type { AbandonedFilter, AcknowledgeType } from '../../model/queues/share-state.ts'
import type { OffsetRange, RecordRange, RecordRanges } from './record-ranges.ts'

export interface ShareAcknowledgement extends OffsetRange, BackoffOverrides {
  readonly type: AcknowledgeType
  /**
   * Identifies the delivery that is acknowledged. Absent for Kafka's clients, whose acknowledgements count for any delivery to their member
   * (Q-03).
   */
  readonly lockId?: number
  readonly error?: string | null
  readonly cause?: string | null
  /** With `release`: replaces the backoff, and the attempt does not count. */
  readonly delayMs?: number | undefined
}

/**
 * Validates the acknowledgements that a member of a queue sends for one partition. Their ranges of offsets must ascend, and the member must
 * hold the lock of every record in them. Returns null if all are valid. `ranges` has the share partition's unfinished records, and
 * `startOffset` is the oldest of them.
 */
export function checkAcknowledgements(
  ranges: RecordRanges,
  startOffset: Offset,
  memberId: string,
  acknowledgements: readonly ShareAcknowledgement[],
): VltavaError | null {
  let nextOffset = 0
  for (const { firstOffset, lastOffset } of acknowledgements) {
    if (!(firstOffset >= nextOffset && lastOffset >= firstOffset))
      return new VltavaError(
        'INVALID_REQUEST',
        `The acknowledged offsets ${firstOffset} to ${lastOffset} are not an ascending range after the previous one.`,
      )
    nextOffset = lastOffset + 1
  }
  for (const { firstOffset, lastOffset, lockId } of acknowledgements) {
    // A Kafka client, which sends no `lockId`, may acknowledge finished records below the start offset again, as it may in Kafka.
    let offset = lockId === undefined ? Math.max(firstOffset, startOffset) : firstOffset
    for (let i = ranges.indexAt(offset); offset <= lastOffset; i++) {
      const range = ranges.all[i]
      if (range === undefined || range.firstOffset > offset) return notHeldError(offset, null)
      const { lock } = range
      const isOtherDelivery = lockId !== undefined && lockId !== lock?.lockId
      if (lock?.memberId !== memberId || isOtherDelivery) return notHeldError(offset, range)
      offset = range.lastOffset + 1
    }
  }
  return null
}

function notHeldError(offset: Offset, range: RecordRange | null): VltavaError {
  return new VltavaError(
    'INVALID_RECORD_STATE',
    `The member does not hold the record at offset ${offset}: ${describeState(range)}. Acknowledge each delivery once, before its lock expires.`,
  )
}

function describeState(range: RecordRange | null): string {
  if (range === null) return 'it is finished, or was never delivered'
  if (range.state === 'acquired') return 'it has been delivered again'
  return range.state === 'archiving' ? 'it has failed for good' : 'it waits for another delivery'
}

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

interface ReleaseTime {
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

/**
 * Weights keep a poison record, one that kills its worker, from using up the attempts of other records. When a worker dies, all its
 * records are abandoned and lose an attempt, and the leader cannot tell which one was at fault. So the fewer attempts abandoned records
 * have left, the fewer of them a member may hold at a time, and only one on its last attempt. The other records then finish before the
 * poison record has failed for good.
 *
 * Each abandoned record has a weight, and the weights that one member holds may not exceed this value. Other records weigh nothing, so they
 * keep flowing. The weights cover one partition. A native client applies the rule across all its partitions, by sending a filter with each
 * fetch that says which abandoned records it takes.
 */
export const MEMBER_WEIGHT_MAX = 16_384

/** The weight of each record of an available range in its next delivery. */
export function weightOf({ wasAbandoned, deliveryCount }: RecordRange, deliveryCountLimit: number): number {
  if (!wasAbandoned) return 0
  const attemptsLeft = deliveryCountLimit - deliveryCount
  if (attemptsLeft <= 1) return MEMBER_WEIGHT_MAX
  // One lost worker is usually a restart, and no reason to slow down. After more deliveries, a member may hold 256 records with three
  // attempts left, and 16 with two.
  if (deliveryCount < 2 || attemptsLeft > 3) return 1
  return MEMBER_WEIGHT_MAX / (attemptsLeft === 2 ? 16 : 256)
}

export function passesFilter(weight: number, filter: AbandonedFilter): boolean {
  switch (filter) {
    case 'all':
      return true
    case 'no-last-attempts':
      return weight < MEMBER_WEIGHT_MAX
    case 'none':
      return weight === 0
    case 'last-attempt':
      return weight === MEMBER_WEIGHT_MAX
  }
}
