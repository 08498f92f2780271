// What the client's retry loops share: which errors are retried, whether they need fresh metadata, and how long to back off.
import type { Random } from '../../base/random.ts'
import { backoffMs } from '../../io/net/backoff.ts'
import type { ErrorName, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'

/** `fail`: not retriable. `retry`: back off, then try the same broker. `refresh`: refresh metadata, back off, then retry. */
type RetryAction = 'fail' | 'retry' | 'refresh'

/** Retriable errors that do not indicate a leader change, so a metadata refresh would not help. */
const RETRY_ON_SAME_BROKER_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'CONCURRENT_TRANSACTIONS',
  'NOT_ENOUGH_REPLICAS',
  'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'OFFSET_NOT_AVAILABLE',
  'SERVER_BUSY',
  'VOTER_NOT_READY',
])

/**
 * Classifies the error of any request. OFFSET_NOT_AVAILABLE is retried and never treated as out of range: a new leader returns it
 * until its high watermark has caught up (REP-33), and resetting the position then would skip or repeat records.
 */
export function retryAction(error: VltavaError): RetryAction {
  if (!error.retriable) return 'fail'
  return RETRY_ON_SAME_BROKER_ERRORS.has(error.code) ? 'retry' : 'refresh'
}

/** No other broker would accept the client: all store the same credentials, and a lagging one returns LOGIN_UNAVAILABLE. */
export function isAuthenticationError(error: VltavaError | null): boolean {
  return error?.code === 'SASL_AUTHENTICATION_FAILED'
}

/** Whether a connection failed for a reason that only an operator can remove, so that the caller should hear of it at once. */
export function isConnectionRefusal(error: VltavaError | null): boolean {
  return isAuthenticationError(error) || error?.code === 'UNSUPPORTED_VERSION' || error?.code === 'TLS_FAILED'
}

type BackoffSettings = Pick<ResolvedClientSettings, 'retryBackoffMs' | 'retryBackoffMaxMs'>

/** @param failures consecutive failed attempts, from 1 */
export function retryDelayMs(failures: number, settings: BackoffSettings, random: Random): number {
  const { retryBackoffMs: baseMs, retryBackoffMaxMs: maxMs } = settings
  return backoffMs({ attempt: failures, baseMs, maxMs, random })
}

/** The retry and backoff state for one partition's leader. Treat the fields as read-only. */
export class LeaderRetryState {
  /** The leader epoch of the latest attempt, including one that could not be sent; -1 before the first. */
  lastAttemptEpoch: LeaderEpoch = -1
  failures = 0
  /** The earliest monotonic time of the next attempt; 0 while none has failed. */
  notBeforeMs = 0
  /** Failed attempts in the current leader epoch. Only these increase the backoff, so it restarts with a new leader. */
  #failuresInEpoch = 0

  /** Counts a failure and returns the backoff: at least 1 ms, because WorkLoop needs a wake-up time in the future. */
  nextBackoffMs(settings: BackoffSettings, random: Random): number {
    this.failures++
    return Math.max(1, retryDelayMs(++this.#failuresInEpoch, settings, random))
  }

  /** Records an attempt in this leader epoch, including one that could not be sent. */
  recordAttempt(leaderEpoch: LeaderEpoch): void {
    if (leaderEpoch > this.lastAttemptEpoch) this.#failuresInEpoch = 0
    this.lastAttemptEpoch = leaderEpoch
  }

  backOffUntil(notBeforeMs: number): void {
    this.notBeforeMs = notBeforeMs
  }

  endBackoff(nowMs: number): void {
    this.notBeforeMs = Math.min(this.notBeforeMs, nowMs)
  }

  endBackoffIfNewLeader(leaderEpoch: LeaderEpoch, nowMs: number): void {
    if (leaderEpoch > this.lastAttemptEpoch) this.endBackoff(nowMs)
  }

  recordSuccess(): void {
    this.failures = 0
    this.#failuresInEpoch = 0
    this.notBeforeMs = 0
  }
}

/** The broker gives up after this fraction of the client's timeout, so that its more specific error still arrives in time. */
const BROKER_TIMEOUT_FRACTION = 0.9

export function brokerTimeoutMs(timeoutMs: number): number {
  return Math.floor(timeoutMs * BROKER_TIMEOUT_FRACTION)
}

/** Consecutive failures of one operation. */
export interface RetryState {
  readonly error: VltavaError
  readonly firstFailureAtMs: number
  readonly failures: number
}

export function nextRetryState(before: RetryState | null, error: VltavaError, nowMs: number): RetryState {
  return { error, firstFailureAtMs: before?.firstFailureAtMs ?? nowMs, failures: (before?.failures ?? 0) + 1 }
}
