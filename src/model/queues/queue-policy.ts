// How a share group treats the records of one topic. The coordinator resolves the policy, and the partition leaders apply it.
import type { TopicName } from '../ids.ts'
import type { IsolationLevel } from '../transactions/transaction.ts'

/** What a native worker asks for. An option that is not null overrides the group config. */
export interface QueueOptions {
  readonly deliveryCountLimit: number | null
  readonly lockDurationMs: number | null
  readonly backoffMs: number | null
  readonly backoffMaxMs: number | null
  /** '' discards a record after its last attempt. */
  readonly deadLetterTopic: TopicName | null
  readonly isolation: IsolationLevel | null
}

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
}

/** Where a share partition without stored state begins. A timestamp means the first record at or after it. */
export type QueueStart =
  | { readonly type: 'beginning' }
  | { readonly type: 'end' }
  | { readonly type: 'timestamp'; readonly timestampMs: number }
