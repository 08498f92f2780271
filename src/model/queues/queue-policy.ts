// How a share group treats the records of one topic. The coordinator resolves the policy, and the partition leaders apply it.
import type { TopicName } from '../ids.ts'
import type { IsolationLevel } from '../transactions/transaction.ts'

/** The rate limit of a whole queue. */
export interface QueueRateLimit {
  /** The deliveries in each period. */
  readonly max: number
  /** The length of the period. */
  readonly perMs: number
  /** The deliveries that may go out at once after a quiet time. If absent, the share of 250 ms, rounded up. */
  readonly burst?: number | undefined
}

/** What a native worker asks for. An option that is not null overrides the group config. */
export interface QueueOptions {
  readonly deliveryCountLimit: number | null
  readonly lockDurationMs: number | null
  readonly backoffMs: number | null
  readonly backoffMaxMs: number | null
  /** '' discards a record after its last attempt. */
  readonly deadLetterTopic: TopicName | null
  readonly isolation: IsolationLevel | null
  readonly backoffJitterPercent?: number | undefined
  // The remaining options keep their stored value if they are absent (JOB-20), and a group config overrides them.
  readonly ordersByKey?: boolean | undefined
  /** 0 removes the limit. */
  readonly concurrencyLimit?: number | undefined
  /** A `max` of 0 removes the limit. */
  readonly rateLimit?: QueueRateLimit | undefined
}

/**
 * The options for which null means the group config or the default. So a worker that leaves one of them out says that separately, and the
 * queue keeps its value.
 */
export const RESETTABLE_OPTIONS = [
  'deliveryCountLimit',
  'lockDurationMs',
  'backoffMs',
  'backoffMaxMs',
  'backoffJitterPercent',
  'deadLetterTopic',
  'isolation',
] as const

export type ResettableOption = (typeof RESETTABLE_OPTIONS)[number]

/** How a queue treats the records of one topic. */
export interface QueuePolicy {
  /** The most deliveries of a record, including the first. */
  readonly deliveryCountLimit: number
  /** How long a lock lasts without a renewal. */
  readonly lockDurationMs: number
  /** The wait after the first release of a record. It doubles with each delivery, up to `backoffMaxMs`. */
  readonly backoffMs: number
  /** The longest wait after a release. */
  readonly backoffMaxMs: number
  /** The most acquired records of one partition. */
  readonly locksMax: number
  /** With this many records of a partition in backoff, no new records are delivered. */
  readonly backoffRecordsMax: number
  /** With this many ranges of unfinished records in a partition, no new records are delivered. */
  readonly rangesMax: number
  /** The topic for failed records. null discards rejected records and those at the delivery count limit. */
  readonly deadLetterTopic: TopicName | null
  /** Whether a dead letter has the key, value and headers of its record. */
  readonly copiesRecord: boolean
  /** Whether records of aborted and open transactions are delivered. */
  readonly isolation: IsolationLevel
  /** Whether members may renew their locks. */
  readonly allowsRenewal: boolean
  /** Each backoff is shortened by a random part of up to this percentage. Absent without jitter. */
  readonly backoffJitterPercent?: number | undefined
  /** True if a record is delivered only after the previous one with its key is finished. */
  readonly ordersByKey?: boolean | undefined
  /** The most acquired records of the whole queue. Absent without a limit. */
  readonly concurrencyLimit?: number | undefined
  /** The most deliveries of the whole queue in a period. Absent without a limit. */
  readonly rateLimit?: QueueRateLimit | undefined
  /** True while the queue is paused. */
  readonly isPaused?: boolean | undefined
  /** True if joining workers cannot change the policy. */
  readonly isPinned?: boolean | undefined
}

/** An option for which running workers have requested another value than the queue uses. */
export interface QueuePolicyConflict {
  /** The topic whose policy differs. */
  readonly topic: TopicName
  /** The option of `work()`, such as `retry.attempts`. */
  readonly option: string
  /** The value that the workers have requested, as text. */
  readonly requested: string
  /** The value that the queue uses, as text. */
  readonly effective: string
  /** The number of those workers. */
  readonly workerCount: number
  /** The client id of one of them. */
  readonly clientId: string
}

/** Where a share partition without stored state begins. A timestamp means the first record at or after it. */
export type QueueStart =
  | { readonly type: 'beginning' }
  | { readonly type: 'end' }
  | { readonly type: 'timestamp'; readonly timestampMs: number }
