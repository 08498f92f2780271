// The messages of a worker of a queue (a share group). It joins and leaves at the group's coordinator. The options that it sends when it
// joins become the queue's policy: the settings in effect for one of its topics.
//
// It gets its records from the partition leaders. `share-fetch` acquires records, which locks them for the member, and `share-acknowledge`
// reports what became of them. A member's locks at a broker belong to the connection of its fetches. A record of a queue is also called a
// job. If it fails for good, a copy of it, its dead letter, can go to another topic.
//
// A record is abandoned if its lock expired or its member's connection closed. If the queue has a rate limit or a concurrency limit, each
// delivery needs a permit, which the leader requests from the group's coordinator for the member's free slots (ADR 87).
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
  withFallback,
} from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  FETCH_RESPONSE_MAX_BYTES,
  GROUP_NAME_MAX_CHARACTERS,
  PARTITIONS_PER_REQUEST_MAX,
  SHARE_BACKOFF_MAX_MS,
  SHARE_BACKOFF_RECORDS_MAX,
  SHARE_DELAY_MIN_MS,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_FETCH_EXTRA_WAIT_MAX_MS,
  SHARE_FETCH_WAIT_MAX_MS,
  SHARE_LIMIT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
  SHARE_LOCKS_MAX,
  SHARE_POLICY_CONFLICTS_MAX,
  SHARE_RATE_PERIOD_MAX_MS,
  SHARE_REASON_MAX_CHARACTERS,
  SHARE_STATE_RANGES_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  TOPICS_PER_GROUP_MAX,
} from '../../model/limits.ts'
import { RESETTABLE_OPTIONS } from '../../model/queues/queue-policy.ts'
import { ABANDONED_FILTERS, ACKNOWLEDGE_TYPES } from '../../model/queues/share-state.ts'
import { coordinatorPositionSchema } from '../../model/recovery.ts'
import { ISOLATION_LEVELS } from '../../model/transactions.ts'
import { countSchema, DETAIL_MAX_CHARACTERS, defineApi, errorOrNoneSchema, type RequestOf } from './api.ts'
import { fetchesInFlightField } from './fetch.ts'
import { COORDINATOR_ERRORS, groupIdSchema, memberIdSchema, partitionSetSchema } from './groups.ts'

const deliveryCountSchema = integer(1, SHARE_DELIVERY_COUNT_MAX)
const lockDurationSchema = integer(SHARE_LOCK_MIN_MS, SHARE_LOCK_MAX_MS)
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

const queueOptionsSchema = struct({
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

export const blockageFields = {
  /** The cause and its remedy. */
  detail: text(DETAIL_MAX_CHARACTERS),
  /** How long the records have been held up. */
  forMs: countSchema,
} as const

export const queueHeartbeat = defineApi({
  key: 140,
  name: 'queue-heartbeat',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc:
    'Joins a share group at its coordinator, or keeps the membership alive. There is no assignment: a native member fetches from ' +
    'every partition of its topics.',
  request: struct({
    groupId: groupIdSchema,
    /** Chosen by the member. An unknown id joins. */
    memberId: memberIdSchema,
    clientId: text(GROUP_NAME_MAX_CHARACTERS),
    /** The subscribed topics. */
    topics: list(
      struct({
        /** The name of the topic. */
        topic: queueTopicSchema,
        /** Where the group begins if it is new to the topic. null: as its config says, or else at the log start. */
        from: nullable(queueStartSchema),
        /** Replaces the `deadLetterTopic` of `options` for this topic. A coordinator that sends no `conflicts` ignores it. */
        deadLetterTopic: optional(queueTopicSchema),
      }),
      TOPICS_PER_GROUP_MAX,
    ),
    /**
     * When the member joins, these replace the group's options for its topics. A null option leaves it to the group config.
     * null instead of all options keeps the group's policy as it is.
     */
    options: nullable(queueOptionsSchema),
    /**
     * The `coordinatorPosition` with which the member joined. If a recovery has undone that subscription, the group begins no later
     * than at the first record that was written after the recovery.
     */
    joinedAt: optional(coordinatorPositionSchema),
    /**
     * The fields of `options` that the member has no wish for. The group keeps their values, and takes a `deadLetterTopic` only for a topic
     * for which nobody has chosen one. A coordinator of 0.6.0 ignores this list, so the member sends the values that are in effect.
     */
    leftOut: optional(list(oneOf(RESETTABLE_OPTIONS), RESETTABLE_OPTIONS.length)),
  }),
  response: struct({
    /** The wait until the next heartbeat. */
    heartbeatIntervalMs: integer(1, 3_600_000),
    /**
     * Where the policy differs from this member's options; when it joins, also from those of the other members of its topics. Absent
     * only from a coordinator that ignores jitter, order and limits.
     */
    conflicts: optional(policyConflictsSchema),
    /** Always true. A client of 0.6.0 refuses the `burst` of a rate limit without it. */
    supportsBurst: optional(boolean()),
    /** The member sends the value from its join back as `joinedAt`. */
    coordinatorPosition: optional(coordinatorPositionSchema),
  }),
  errors: [
    ...COORDINATOR_ERRORS,
    'INCONSISTENT_GROUP_PROTOCOL',
    'GROUP_MAX_SIZE_REACHED',
    'INVALID_CONFIG',
    'INVALID_TOPIC',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'UNSUPPORTED_VERSION',
  ],
})

export const leaveQueue = defineApi({
  key: 141,
  name: 'leave-queue',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Removes a member from a share group. It succeeds for an unknown member too.',
  request: struct({ groupId: groupIdSchema, memberId: memberIdSchema }),
  response: struct({}),
  errors: COORDINATOR_ERRORS,
})

const SHARE_PARTITION_ERRORS = ['UNKNOWN_TOPIC_ID', 'NOT_LEADER_OR_FOLLOWER', 'BROKER_FENCED'] as const

export const shareFetch = defineApi({
  key: 142,
  name: 'share-fetch',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc:
    'Acquires records for a member of a share group, and parks up to maxWaitMs until there is one. If the connection closes, the ' +
    "member's records are released at once.",
  request: struct({
    groupId: groupIdSchema,
    memberId: memberIdSchema,
    /** The partitions to take records from; this broker must lead them. */
    topics: partitionSetSchema,
    /** The most records of all partitions together. 0 acquires nothing, and only waits until `hasMore` is true. */
    maxRecords: integer(0, SHARE_LOCKS_MAX),
    /** Maximum bytes of records. A larger first record is still returned. */
    maxBytes: integer(1, BATCH_ABSOLUTE_MAX_BYTES),
    maxWaitMs: integer(0, SHARE_FETCH_WAIT_MAX_MS),
    /**
     * Which of the records that a lost worker has abandoned may be acquired; `all` if absent. `last-attempt` acquires no other
     * records. `no-last-attempts` does not park while `hasLastAttempts` is true.
     */
    abandoned: optional(oneOf(ABANDONED_FILTERS)),
    /** How much longer the fetch may wait for a slow write or read that its records need. The client's timeout must cover it. */
    extraWaitMs: withFallback(integer(0, SHARE_FETCH_EXTRA_WAIT_MAX_MS), 0),
    /** The rank of these topics among the member's topics; 0 if absent. Under a limit of the group, the lowest rank is served first. */
    priority: optional(countSchema),
    /**
     * Until the member's next fetch arrives, the broker may push further responses, up to this many records and `maxBytes` together
     * with the first.
     */
    windowRecords: optional(integer(0, SHARE_LOCKS_MAX)),
    ...fetchesInFlightField,
    /** The records that the member could start, apart from those of its other fetches. Under a limit, permits follow this number. */
    freeSlots: optional(countSchema),
    /** Whether the member has no use for erasure markers. The broker then finishes them without a delivery. */
    skipsErasures: optional(boolean()),
  }),
  response: struct({
    /** Only the partitions with records or an error. */
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        error: errorOrNoneSchema,
        /** Identifies this delivery of the records. Their acknowledgements must name it. */
        lockId: countSchema,
        /** How long the locks last without a renewal; 0 if `error` is set. */
        lockDurationMs: integer(0, SHARE_LOCK_MAX_MS),
        /** The delivery count of a record's last attempt. */
        deliveryCountLimit: countSchema,
        /** Whether failed records go to a dead-letter topic. */
        hasDeadLetterTopic: boolean(),
        /** The acquired records, ascending. Every offset in a range has a record in the payload. */
        acquired: list(
          struct({
            /** The first offset of the range. */
            firstOffset: offsetSchema,
            /** The last offset of the range, inclusive. */
            lastOffset: offsetSchema,
            /** The deliveries of these records, including this one. */
            deliveryCount: deliveryCountSchema,
          }),
          SHARE_LOCKS_MAX,
        ),
        /** Bytes of the batches of this partition in the payload. */
        batchesBytes: integer(0, FETCH_RESPONSE_MAX_BYTES),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Whether another fetch is likely to get records at once. */
    hasMore: boolean(),
    /** Whether an abandoned record waits for its last attempt. */
    hasLastAttempts: optional(boolean()),
    /** The partition whose waiting records have been held up longest. */
    blockage: optional(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema, ...blockageFields }),
    ),
    /** Always true with records. Without it, a client of 0.6.0 releases no record with a `delayMs`. */
    supportsDelays: optional(boolean()),
    /**
     * Whether permits are set aside for the member's remaining `freeSlots`. A member that has filled them elsewhere sends a fetch with
     * 0 in `freeSlots`, `maxRecords` and `maxWaitMs`, which also ends its parked fetches of that priority.
     */
    expectsFetch: optional(boolean()),
  }),
  payload: {
    response: 'uncompressed record batches that hold exactly the acquired records, partition by partition',
  },
  errors: [
    ...SHARE_PARTITION_ERRORS,
    'INVALID_GROUP_ID',
    'GROUP_ID_NOT_FOUND',
    'SHARE_SESSION_LIMIT_REACHED',
    'COORDINATOR_NOT_AVAILABLE',
    'CORRUPT_MESSAGE',
    'STORAGE_ERROR',
    'INVALID_REQUEST',
  ],
})

export const shareAcknowledge = defineApi({
  key: 143,
  name: 'share-acknowledge',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc:
    'Accepts, releases, rejects or returns acquired records, or renews their locks. Responds once the changes are stored; renewals ' +
    'alone need no write. Each acknowledgement succeeds or fails by itself.',
  request: struct({
    groupId: groupIdSchema,
    memberId: memberIdSchema,
    /** The ranges, in any order. An empty list starts the writes that `mayWait` has delayed. */
    acknowledgements: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** From the fetch that delivered the records. */
        lockId: countSchema,
        /** The first offset of the range. */
        firstOffset: offsetSchema,
        /** The last offset of the range, inclusive. */
        lastOffset: offsetSchema,
        /** `release` counts the attempt and starts the backoff; `return` does neither. */
        type: oneOf(ACKNOWLEDGE_TYPES),
        /** With `release` and `reject`: the header `vltava-dead-letter-error`, if the record becomes a dead letter. */
        error: nullable(text(SHARE_REASON_MAX_CHARACTERS)),
        /** Likewise the header `vltava-dead-letter-cause`. */
        cause: nullable(text(SHARE_REASON_MAX_CHARACTERS)),
        /** With `release`: the records wait this long instead of their backoff, and the attempt does not count. */
        delayMs: optional(integer(SHARE_DELAY_MIN_MS, SHARE_BACKOFF_MAX_MS)),
        /** With `release`: the job's own first backoff. */
        backoffMs: optional(integer(0, SHARE_BACKOFF_MAX_MS)),
        /** With `release`: the job's own longest backoff. The queue's applies too. */
        backoffMaxMs: optional(integer(0, SHARE_BACKOFF_MAX_MS)),
        /** Like `delayMs`, but the attempt counts. */
        retryAfterMs: optional(integer(0, SHARE_BACKOFF_MAX_MS)),
      }),
      SHARE_LOCKS_MAX,
    ),
    /** Whether accepts may wait about 100 ms for a write that they can share. They take effect at the leader at once. */
    mayWait: optional(boolean()),
  }),
  response: struct({
    /** In the order of the request. After INVALID_RECORD_STATE nothing has changed; after other errors the outcome is unknown. */
    errors: list(errorOrNoneSchema, SHARE_LOCKS_MAX),
  }),
  errors: [...SHARE_PARTITION_ERRORS, 'INVALID_RECORD_STATE', 'REQUEST_TIMED_OUT', 'INVALID_REQUEST'],
})

export const closeShareSession = defineApi({
  key: 144,
  name: 'close-share-session',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: "Ends a member's parked fetches at this broker, and takes back the records that it still holds without counting their delivery.",
  request: struct({ groupId: groupIdSchema, memberId: memberIdSchema }),
  response: struct({}),
  errors: [],
})

/** A partition's leader pushes this to the member for which the jobs are locked, so that it can stop working on them. */
export const jobsCancelled = defineApi({
  key: 256,
  name: 'jobs-cancelled',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'client',
  oneWay: true,
  doc: 'Records that a member holds were cancelled. It can overtake their delivery, so a member keeps it until they arrive. The leader repeats it at each renewal.',
  request: struct({
    memberId: memberIdSchema,
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** From the fetch that delivered the records. */
    lockId: integer(0, Number.MAX_SAFE_INTEGER),
    /** The first offset of the range. */
    firstOffset: offsetSchema,
    /** The last offset of the range, inclusive. */
    lastOffset: offsetSchema,
  }),
  response: struct({}),
  errors: [],
})

export type CancelledJobs = RequestOf<typeof jobsCancelled>
