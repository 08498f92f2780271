// The requests that a member of a queue (a share group) sends to the partition leaders. `share-fetch` acquires records, which locks them
// for the member, and `share-acknowledge` reports what became of them. A member's locks at a broker belong to the connection of its
// fetches.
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
  withFallback,
} from '../../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  FETCH_RESPONSE_MAX_BYTES,
  PARTITIONS_PER_REQUEST_MAX,
  SHARE_BACKOFF_MAX_MS,
  SHARE_DELAY_MIN_MS,
  SHARE_FETCH_EXTRA_WAIT_MAX_MS,
  SHARE_FETCH_WAIT_MAX_MS,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCKS_MAX,
  SHARE_REASON_MAX_CHARACTERS,
} from '../../../model/limits.ts'
import { ABANDONED_FILTERS, ACKNOWLEDGE_TYPES } from '../../../model/queues/share-state.ts'
import { defineApi } from '../api.ts'
import { errorOrNoneSchema } from '../error-schema.ts'
import { fetchesInFlightField } from '../fetch-session.ts'
import { groupIdSchema, memberIdSchema, partitionSetSchema } from '../groups/group-schemas.ts'
import { blockageFields, countSchema, deliveryCountSchema } from './queue-schemas.ts'

const SHARE_PARTITION_ERRORS = ['UNKNOWN_TOPIC_ID', 'NOT_LEADER_OR_FOLLOWER', 'BROKER_FENCED'] as const

export const shareFetch = defineApi({
  key: 142,
  name: 'share-fetch',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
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
  oneWay: false,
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
  oneWay: false,
  doc: "Ends a member's parked fetches at this broker, and takes back the records that it still holds without counting their delivery.",
  request: struct({ groupId: groupIdSchema, memberId: memberIdSchema }),
  response: struct({}),
  errors: [],
})
