// Decides whether a queue worker is stalled, and why.
import { VltavaError } from '../../model/errors.ts'
import type { RetryState } from '../groups/group-context.ts'
import type { Stall } from '../groups/group-options.ts'

/** A problem that lasts this long is no ordinary failover. It is then reported at this interval. */
export const STALLED_AFTER_MS = 10_000

/** A queue worker's status, for health checks and monitoring. */
export interface QueueWorkerHealth {
  /** The worker is open and has had no fatal error. */
  readonly live: boolean
  /** Live and not stalled. Stays true when there are no records, and while records only wait for running handlers. */
  readonly progressing: boolean
  /** What has been failing, or has kept waiting records from the worker, for 10 seconds; otherwise null. */
  readonly stalled: Stall | null
  /** The member id in the group. */
  readonly memberId: string
  /** The handlers that are running. */
  readonly runningRecords: number
  /** How long the oldest running handler has run; 0 if none is running. */
  readonly longestRunningMs: number
  /** Finished records whose acknowledgement the broker has not confirmed yet. */
  readonly unconfirmedRecords: number
  /** The worker's fatal error, or else the cause of its stall, or else an error that persists. */
  readonly lastError: VltavaError | null
}

export interface QueueProblem extends Pick<RetryState, 'error' | 'firstFailureAtMs'> {
  readonly reason: Stall['reason']
}

/** Something that keeps records from the worker although no request has failed. */
export interface Wait {
  readonly reason: Stall['reason']
  readonly sinceMs: number
  readonly detail: string
}

export function isStall({ firstFailureAtMs }: QueueProblem, nowMs: number): boolean {
  return nowMs - firstFailureAtMs >= STALLED_AFTER_MS
}

export function toStall({ reason, error }: QueueProblem): Stall {
  return { reason, detail: error.message, record: null }
}

/**
 * The problem to report: the failure that has lasted longest, unless that is no stall yet and one of the waits is.
 * @param waits the most specific first
 */
export function mainProblem(
  failures: readonly QueueProblem[],
  waits: readonly Wait[],
  nowMs: number,
): QueueProblem | null {
  const [longest = null] = failures.toSorted((a, b) => a.firstFailureAtMs - b.firstFailureAtMs)
  const wait = waits.find(({ sinceMs }) => nowMs - sinceMs >= STALLED_AFTER_MS)
  if (wait === undefined || (longest !== null && isStall(longest, nowMs))) return longest
  const detail = longest === null ? wait.detail : `${wait.detail} ${longest.error.message}`
  const error = new VltavaError(longest?.error.code ?? 'REQUEST_TIMED_OUT', detail, { definite: true })
  return { reason: wait.reason, firstFailureAtMs: wait.sinceMs, error }
}
