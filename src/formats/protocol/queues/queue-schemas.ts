// The schemas that the requests about queues share. Options are what a worker requests when it joins a queue. The policy is what is then in
// effect for one topic of the queue. A status describes one share partition.
import {
  boolean,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  union,
} from '../../../base/schema.ts'
import { offsetSchema } from '../../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  SHARE_BACKOFF_MAX_MS,
  SHARE_BACKOFF_RECORDS_MAX,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_LIMIT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
  SHARE_LOCKS_MAX,
  SHARE_POLICY_CONFLICTS_MAX,
  SHARE_RATE_PERIOD_MAX_MS,
  SHARE_STATE_RANGES_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../../model/limits.ts'
import { SHARE_HOLD_REASONS, SHARE_PAUSE_REASONS } from '../../../model/queues/share-state.ts'
import { ISOLATION_LEVELS } from '../../../model/transactions.ts'
import { DETAIL_MAX_CHARACTERS } from '../error-schema.ts'

export const countSchema = integer(0, Number.MAX_SAFE_INTEGER)
export const deliveryCountSchema = integer(1, SHARE_DELIVERY_COUNT_MAX)
export const lockDurationSchema = integer(SHARE_LOCK_MIN_MS, SHARE_LOCK_MAX_MS)
export const queueTopicSchema = text(TOPIC_NAME_MAX_CHARACTERS)
const backoffSchema = integer(0, SHARE_BACKOFF_MAX_MS)
const rateLimitSchema = struct({
  /** The deliveries in each period. */
  max: integer(0, SHARE_LIMIT_MAX),
  /** The length of the period. */
  perMs: integer(1, SHARE_RATE_PERIOD_MAX_MS),
  /** The deliveries that may go out at once after a quiet time. If absent, the share of 250 ms. */
  burst: optional(integer(1, SHARE_LIMIT_MAX)),
})

export const queueStartSchema = union({
  /** At the log start. */
  beginning: struct({}),
  /** At the end of the log. */
  end: struct({}),
  /** At the first record with this timestamp or a later one. */
  timestamp: struct({
    /** Milliseconds since 1970. */
    timestampMs: integer(0, Number.MAX_SAFE_INTEGER),
  }),
})

export const queueOptionsSchema = struct({
  /** The most deliveries of a record. */
  deliveryCountLimit: nullable(deliveryCountSchema),
  /** How long a lock lasts without a renewal. */
  lockDurationMs: nullable(lockDurationSchema),
  /** The wait after the first release of a record. */
  backoffMs: nullable(backoffSchema),
  /** The longest wait after a release. */
  backoffMaxMs: nullable(backoffSchema),
  /** The topic for failed records; empty discards them. The caller needs `write` permission on it. */
  deadLetterTopic: nullable(queueTopicSchema),
  /** Whether records of aborted and open transactions are delivered. */
  isolation: nullable(oneOf(ISOLATION_LEVELS)),
  /** Each backoff is shortened by a random part of up to this percentage. */
  backoffJitterPercent: optional(integer(0, 100)),
  /** Whether the records of a key are delivered one after another. If absent, the stored value stays. */
  ordersByKey: optional(boolean()),
  /** The most acquired records of the whole group; 0 removes the limit. If absent, the stored value stays. */
  concurrencyLimit: optional(integer(0, SHARE_LIMIT_MAX)),
  /** The most deliveries of the whole group; a `max` of 0 removes the limit. If absent, the stored value stays. */
  rateLimit: optional(rateLimitSchema),
})

export const queuePolicySchema = struct({
  /** The most deliveries of a record. */
  deliveryCountLimit: deliveryCountSchema,
  /** How long a lock lasts without a renewal. */
  lockDurationMs: lockDurationSchema,
  /** The wait after the first release of a record. It doubles with each delivery. */
  backoffMs: backoffSchema,
  /** The longest wait after a release. */
  backoffMaxMs: backoffSchema,
  /** The most acquired records of one partition. */
  locksMax: integer(1, SHARE_LOCKS_MAX),
  /** With this many records of a partition in backoff, no new records are delivered. */
  backoffRecordsMax: integer(1, SHARE_BACKOFF_RECORDS_MAX),
  /** With this many ranges of unfinished records in a partition, no new records are delivered. */
  rangesMax: integer(1, SHARE_STATE_RANGES_MAX),
  /** The topic for failed records; null discards them. */
  deadLetterTopic: nullable(queueTopicSchema),
  /** Whether a dead letter has the key, value and headers of its record. */
  copiesRecord: boolean(),
  /** Whether records of aborted and open transactions are delivered. */
  isolation: oneOf(ISOLATION_LEVELS),
  /** Whether members may renew their locks. */
  allowsRenewal: boolean(),
  /** Each backoff is shortened by a random part of up to this percentage. */
  backoffJitterPercent: optional(integer(0, 100)),
  /** Whether the records of a key are delivered one after another. */
  ordersByKey: optional(boolean()),
  /** The most acquired records of the whole group. */
  concurrencyLimit: optional(integer(1, SHARE_LIMIT_MAX)),
  /** The most deliveries of the whole group. */
  rateLimit: optional(rateLimitSchema),
  /** Whether the group delivers nothing. */
  isPaused: optional(boolean()),
  /** Whether joining members leave the policy as it is. */
  isPinned: optional(boolean()),
})

export const policyConflictsSchema = list(
  struct({
    /** The topic whose policy differs. */
    topic: queueTopicSchema,
    /** The name of the option in the client. */
    option: text(100),
    /** The value that the members have requested. */
    requested: text(500),
    /** The value that the group uses. */
    effective: text(500),
    /** The number of those members. */
    workerCount: countSchema,
    /** The client id of one of them. */
    clientId: text(GROUP_NAME_MAX_CHARACTERS),
  }),
  SHARE_POLICY_CONFLICTS_MAX,
)

export const shareSummaryFields = {
  /** Every record below this offset is finished. */
  startOffset: offsetSchema,
  /** No record from this offset on has been delivered. */
  endOffset: offsetSchema,
  /** Records that were delivered before, and are ready for another attempt. */
  availableCount: countSchema,
  /** Records that members hold. */
  acquiredCount: countSchema,
  /** Records that wait for their next attempt. */
  backoffCount: countSchema,
  /** Records that wait for their dead letter to be written. */
  archivingCount: countSchema,
} as const

export const shareStatusSchema = struct({
  ...shareSummaryFields,
  /** The limit that keeps new records from being delivered; null if there is none. */
  pauseReason: nullable(oneOf(SHARE_PAUSE_REASONS)),
  /** Why the dead letters cannot be written; null while they can. */
  deadLetterError: nullable(text(DETAIL_MAX_CHARACTERS)),
  /** Whether the leader has stopped delivering because the group is paused. Absent in a stored status. */
  isPaused: optional(boolean()),
  /** The policy that holds back the waiting records. */
  hold: optional(
    struct({
      /** The policy. */
      reason: oneOf(SHARE_HOLD_REASONS),
      /** With `key-order`: the unfinished record that the most others wait for. */
      blockingOffset: optional(offsetSchema),
      /** With `key-order`: how many records are known to wait for it. */
      blockedCount: optional(countSchema),
      /** With `key-order`: whether the leader looks no further ahead. */
      isLookaheadFull: optional(boolean()),
    }),
  ),
})

export const blockageFields = {
  /** The cause and its remedy. */
  detail: text(DETAIL_MAX_CHARACTERS),
  /** How long the records have been held up. */
  forMs: countSchema,
} as const
