// The requests with which a client reads from a broker. `fetch` is the long poll of a consumer, for many partitions. `read` is a single
// read of one partition, without a consumer. It can wait until the replica has reached the log positions of a consistency token, which lets
// a client read its own writes from any replica. `list-offsets` finds an offset to start from, as Kafka's ListOffsets does.
//
// `fetch` and `replica-fetch` share the fields of incremental fetch sessions (KIP-227). The fetcher, a consumer or a follower, lists a
// partition again only when its position changes, and the broker responds only for partitions with changes. A session is bound to one
// ordered connection, so both ends agree on its state.
//
// A fetch can also grant a window: a number of bytes that the broker may push, as further responses to the same request, until the next
// fetch arrives. A record that arrives just after a response then need not wait a round trip for the next fetch (ADR 105).
import {
  boolean,
  bytes,
  type Infer,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  union,
  withFallback,
  withOmittedFallback,
} from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { FILTER_KEYS_MAX, LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  CONSISTENCY_TOKEN_EPOCHS_MAX,
  FETCH_RESPONSE_MAX_BYTES,
  FETCH_SESSIONS_PER_CONNECTION_MAX,
  PARTITIONS_PER_REQUEST_MAX,
  READ_RECORDS_MAX,
  REQUESTS_IN_FLIGHT_MAX,
} from '../../model/limits.ts'
import { ISOLATION_LEVELS } from '../../model/transactions.ts'
import { defineApi, errorOrNoneSchema } from './api.ts'

const sessionIdSchema = integer(1, FETCH_SESSIONS_PER_CONNECTION_MAX)

const partitionsSchema = list(
  struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
  PARTITIONS_PER_REQUEST_MAX,
)

/** Fields of every fetch request. A client that uses no session may leave them out. */
export const sessionRequestFields = {
  /** null for a sessionless fetch of only the listed partitions. */
  session: withFallback(
    nullable(
      struct({
        /** Chosen by the fetcher; unique among its sessions on this connection. */
        id: sessionIdSchema,
        /** 0 starts a new session with the listed partitions; each subsequent request increments it. */
        epoch: integer(0, Number.MAX_SAFE_INTEGER),
      }),
    ),
    null,
  ),
  /** Partitions to remove from the session. */
  forgotten: withFallback(partitionsSchema, []),
} as const

export const fetchesInFlightField = {
  /** With a window: the earlier fetches of the session that still await their response. The broker measures the round trip by it. */
  fetchesInFlight: optional(integer(0, REQUESTS_IN_FLIGHT_MAX)),
} as const

/** The fields by which a fetch grants a window (ADR 105). */
export const windowRequestFields = {
  /**
   * In a session: until the next fetch arrives, the broker may push further responses, up to this many bytes of batches together
   * with the first. `maxBytes` caps it, and the last batch may exceed it.
   */
  windowBytes: optional(integer(0, FETCH_RESPONSE_MAX_BYTES)),
  ...fetchesInFlightField,
} as const

export const continuesAtField = {
  /** Only with a window: the session has moved on to this offset after the batches, so the partition need not be listed again. */
  continuesAt: optional(offsetSchema),
} as const

/** Fields of every fetch response. */
export const sessionResponseFields = {
  /** The session id; null if the request was sessionless or the broker has no capacity for the session. */
  sessionId: nullable(sessionIdSchema),
  /** With a session: the topic and partition of each element of `partitions`. Unlisted partitions are unchanged. */
  about: partitionsSchema,
} as const

/** Absent means read_committed, so that clients from before transactions never see an aborted record. */
const isolationSchema = optional(oneOf(ISOLATION_LEVELS))

/**
 * An open transaction in a partition. It has no transactional id: partitions do not know it, and permission on a topic must not reveal it.
 */
export const openTransactionSchema = struct({
  /** The producer of the transaction. */
  producerId: integer(0, Number.MAX_SAFE_INTEGER),
  /** The offset of the transaction's first record in this partition. */
  firstOffset: offsetSchema,
  /** Milliseconds since that record was written. */
  ageMs: integer(0, Number.MAX_SAFE_INTEGER),
})

export type OpenTransactionReport = Infer<typeof openTransactionSchema>

const filterKeysSchema = optional(list(bytes(0, LOOKUP_KEY_MAX_BYTES), FILTER_KEYS_MAX))

export const fetch = defineApi({
  key: 1,
  name: 'fetch',
  effect: 'read',
  version: 1,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reads committed record batches. Parks up to maxWaitMs until minBytes are available.',
  request: struct({
    maxWaitMs: integer(0, 300_000),
    minBytes: integer(0, FETCH_RESPONSE_MAX_BYTES),
    maxBytes: integer(1, FETCH_RESPONSE_MAX_BYTES),
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch known to the client; -1 skips the check. */
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        fetchOffset: offsetSchema,
        maxBytes: integer(1, FETCH_RESPONSE_MAX_BYTES),
        /** The leader epoch of the record before fetchOffset; -1 if unknown. */
        lastFetchedEpoch: withFallback(leaderEpochOrNoneSchema, -1),
        /** Whether a follower or observer may serve the fetch, up to its own high watermark. */
        fromReplica: withOmittedFallback(boolean(), false),
        /** With read_committed, the default, empty batches replace aborted ones. They always replace transaction markers. */
        isolation: isolationSchema,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    ...sessionRequestFields,
    /** From version 1: only records with one of these keys are returned, in every partition. It needs `session` to be null. */
    keys: filterKeysSchema,
    ...windowRequestFields,
  }),
  response: struct({
    /** The results in request order; in a fetch session, the field `about` names their partitions. */
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** Where reading ends for now: the high watermark, or with read_committed the last stable offset. */
        highWatermark: offsetSchema,
        logStartOffset: offsetSchema,
        /** Bytes of the batches of this partition in the payload. The first batch may begin below fetchOffset. */
        batchesBytes: integer(0, FETCH_RESPONSE_MAX_BYTES),
        /**
         * Set if records that the consumer has read were truncated from this log: the largest epoch up to lastFetchedEpoch, and
         * its end offset. No records are returned then.
         */
        diverging: nullable(struct({ epoch: leaderEpochOrNoneSchema, endOffset: offsetSchema })),
        /** With read_committed: the high watermark, if it is above the last stable offset. */
        unstableEndOffset: optional(offsetSchema),
        /** With read_committed: the transaction that holds the last stable offset back. */
        openTransaction: optional(openTransactionSchema),
        ...continuesAtField,
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    ...sessionResponseFields,
  }),
  payload: { response: 'the record batches of the partitions, one after the other' },
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'OFFSET_OUT_OF_RANGE',
    'OFFSET_NOT_AVAILABLE',
    'CORRUPT_MESSAGE',
    'STORAGE_ERROR',
    'BROKER_FENCED',
    'INVALID_REQUEST',
    'FETCH_SESSION_ID_NOT_FOUND',
    'INVALID_FETCH_SESSION_EPOCH',
  ],
})

export const logPositionSchema = struct({
  /** The offset after a record. */
  offset: offsetSchema,
  /** The leader epoch of that record; -1 if unknown. */
  leaderEpoch: leaderEpochOrNoneSchema,
})

export const read = defineApi({
  key: 85,
  name: 'read',
  effect: 'read',
  version: 1,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reads committed records of one partition from any replica, once that replica has the records that a token names.',
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The leader epoch known to the client; -1 skips the check. */
    currentLeaderEpoch: leaderEpochOrNoneSchema,
    /** Log positions that the replica must have committed before it responds. */
    after: list(logPositionSchema, CONSISTENCY_TOKEN_EPOCHS_MAX),
    /** Maximum wait for the replica to commit the log positions in `after`. The request never waits for newer records. */
    maxWaitMs: integer(0, 300_000),
    /** Where to start reading. */
    from: union({
      /** At the log start. */
      beginning: struct({}),
      /** At an offset. */
      place: logPositionSchema,
      /** Relative to the end of the log. */
      last: struct({
        /** Number of offsets before the end, not counting markers and, with read_committed, aborted records. */
        count: offsetSchema,
      }),
      /** At the first record with this timestamp or a later one. */
      timestamp: struct({
        /** Milliseconds since 1970. */
        timestampMs: integer(0, Number.MAX_SAFE_INTEGER),
      }),
    }),
    /** The response ends with the batch that reaches this record count; 0 returns no records. */
    limit: integer(0, READ_RECORDS_MAX),
    /** Maximum bytes of batches. A larger first batch is still returned, on its own. */
    maxBytes: integer(1, BATCH_ABSOLUTE_MAX_BYTES),
    /** With read_committed, the default, the last stable offset takes the place of the high watermark, also for `after`. */
    isolation: isolationSchema,
    /** From version 1: only records with one of these keys are returned and count for `limit`. */
    keys: filterKeysSchema,
  }),
  response: struct({
    /**
     * For each log position in the request's `after`, whether the replica has committed it. `met`: it has, or the record was deleted since.
     * `behind`: the record may still arrive. `lost`: no clean election can bring it back. `unwritten`: the leader of its epoch never wrote
     * it. If any is `lost` or `unwritten`, no records are returned.
     */
    verdicts: list(oneOf(['met', 'behind', 'lost', 'unwritten']), CONSISTENCY_TOKEN_EPOCHS_MAX),
    /** The replica's high watermark, or its last stable offset under `read_committed`. For monotonic reads, pass it in the next request's `after`. */
    committed: logPositionSchema,
    /** Where the result begins: at `from`, or after the offsets without records that follow it. The first batch may begin below it. */
    firstOffset: offsetSchema,
    /** Set if the record before `from` was truncated: the last position at which the logs agree. No records are returned then. */
    divergence: nullable(logPositionSchema),
    /** The high watermark at any isolation level. If it is above `committed`, an open transaction holds records back. */
    highWatermark: optional(offsetSchema),
  }),
  payload: { response: 'the record batches' },
  errors: [
    'REPLICA_BEHIND',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'OFFSET_OUT_OF_RANGE',
    'CORRUPT_MESSAGE',
    'STORAGE_ERROR',
    'SERVER_BUSY',
    'BROKER_FENCED',
    'INVALID_REQUEST',
  ],
})

/** The log start offset, the high watermark, or the first record at or after a time. */
export const offsetSpecSchema = union({
  earliest: struct({}),
  latest: struct({
    /** Go back this many records, as a consumer would get them. */
    minus: optional(offsetSchema),
    /** Take the offset at which the log ended after the last recovery of the cluster, if that is lower. `minus` counts from there. */
    atRecovery: optional(boolean()),
  }),
  timestamp: struct({ timestampMs: integer(0, Number.MAX_SAFE_INTEGER) }),
})

/** Moves from an offset by a number of records, as a consumer would get them. It stays between the log start and the high watermark. */
export const shiftSchema = struct({
  fromOffset: offsetSchema,
  /** The shift ends here at the latest, and goes backward if this is below `fromOffset`. */
  untilOffset: offsetSchema,
  count: offsetSchema,
})

export const listOffsets = defineApi({
  key: 2,
  name: 'list-offsets',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Finds offsets in partitions that this broker leads, and returns the bounds of their logs.',
  request: struct({
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        spec: offsetSpecSchema,
        /** Requests `epochEndOffset` for this leader epoch. */
        endOfEpoch: optional(leaderEpochSchema),
        /** Requests the offset to which this shift leads, instead of that of `spec`. */
        shift: optional(shiftSchema),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** With read_committed, the default, the last stable offset takes the place of the high watermark, also in the response. */
    isolation: isolationSchema,
  }),
  response: struct({
    /** In the order of the request. */
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** null if no committed record has this timestamp or a later one. */
        offset: nullable(offsetSchema),
        leaderEpoch: leaderEpochSchema,
        logStartOffset: offsetSchema,
        highWatermark: offsetSchema,
        logEndOffset: offsetSchema,
        /** Every transaction with a record below it has ended. Sent only if it is below `highWatermark`. */
        lastStableOffset: optional(offsetSchema),
        /** With `lastStableOffset`: the transaction that holds it back. */
        openTransaction: optional(openTransactionSchema),
        /** Where the epochs after `endOfEpoch` begin; the log end offset if there are none. */
        epochEndOffset: optional(offsetSchema),
        /**
         * How far the leader has counted; sent for a `shift`, and for a `minus` that is not complete. If the count is not complete, because a
         * request may read only so much, `offset` takes the remaining offsets for records.
         */
        counted: optional(struct({ offset: offsetSchema, records: offsetSchema, isComplete: boolean() })),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'OFFSET_NOT_AVAILABLE',
    'BROKER_FENCED',
  ],
})
