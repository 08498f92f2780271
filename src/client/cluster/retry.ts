// The reaction to an error, and the pause before the next attempt.
import type { Random } from '../../base/random.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import type { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { backoffMs } from '../../net/backoff.ts'

/**
 * `fail`: the same request would fail again. `retry`: ask the same broker after a pause. `refresh`: the client's metadata
 * may be out of date; refresh it, then try again after a pause.
 */
export type RetryAction = 'fail' | 'retry' | 'refresh'

/** Retriable errors that say nothing about who leads: fresh metadata would not help. */
const SAME_BROKER: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'NOT_ENOUGH_REPLICAS',
  'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'OFFSET_NOT_AVAILABLE',
  'SERVER_BUSY',
  'VOTER_NOT_READY',
])

/**
 * The rule for every error of a request to a partition's leader or to the cluster. OFFSET_NOT_AVAILABLE is retried and
 * never treated as out of range: a new leader answers it until its high watermark has caught up (REP-33), and resetting
 * the position then would skip or repeat records.
 */
export function retryAction(error: VltavaError): RetryAction {
  if (!error.retriable) return 'fail'
  return SAME_BROKER.has(error.code) ? 'retry' : 'refresh'
}

/** All brokers judge a login alike, and one that lags says LOGIN_UNAVAILABLE instead. So no other one is worth a try. */
export function isLoginRefused(error: VltavaError | null): boolean {
  return error?.code === 'SASL_AUTHENTICATION_FAILED'
}

/** The options of the same names, which the client, its producers and its consumers have. */
export interface BackoffSettings {
  readonly retryBackoffMs: number
  readonly retryBackoffMaxMs: number
}

/** The pause before the next attempt, in milliseconds. @param failures failed attempts in a row, from 1. */
export function retryPauseMs(failures: number, settings: BackoffSettings, random: Random): number {
  const { retryBackoffMs: baseMs, retryBackoffMaxMs: maxMs } = settings
  return backoffMs({ attempt: failures, baseMs, maxMs, random })
}

/** When the leader of one partition may be asked again. Changes only in its methods. */
export class LeaderRetry {
  /** The leader epoch of the newest attempt, or the one in which no attempt was possible; -1 before the first. */
  triedEpoch: LeaderEpoch = -1
  /** Failed attempts in a row. */
  failures = 0
  /** The earliest monotonic time of the next attempt; 0 while none has failed. */
  notBeforeMs = 0
  /** The part of `failures` in `triedEpoch`. The pause grows with these only: a new leader is not to blame for the old one. */
  #failuresInEpoch = 0

  /**
   * Counts a failure.
   * @returns the pause that it calls for, in milliseconds: at least 1, because a work loop wakes only for times to come.
   */
  pauseAfterFailureMs(settings: BackoffSettings, random: Random): number {
    this.failures++
    return Math.max(1, retryPauseMs(++this.#failuresInEpoch, settings, random))
  }

  /** An attempt was made in this leader epoch, or was not possible in it. */
  tried(leaderEpoch: LeaderEpoch): void {
    if (leaderEpoch > this.triedEpoch) this.#failuresInEpoch = 0
    this.triedEpoch = leaderEpoch
  }

  waitUntil(notBeforeMs: number): void {
    this.notBeforeMs = notBeforeMs
  }

  endPause(nowMs: number): void {
    this.notBeforeMs = Math.min(this.notBeforeMs, nowMs)
  }

  /** Ends the pause if this leader epoch is newer than the tried one. */
  tryNewLeader(leaderEpoch: LeaderEpoch, nowMs: number): void {
    if (leaderEpoch > this.triedEpoch) this.endPause(nowMs)
  }

  succeeded(): void {
    this.failures = 0
    this.#failuresInEpoch = 0
    this.notBeforeMs = 0
  }
}

/** A broker gives up after this part of the client's timeout, so that its answer, which says why, still arrives. */
const BROKER_TIMEOUT_PART = 0.9

/** How long a broker may work on a request, in whole milliseconds. @param timeoutMs how long the client waits. */
export function brokerTimeoutMs(timeoutMs: number): number {
  return Math.floor(timeoutMs * BROKER_TIMEOUT_PART)
}
