// The requests with which a client uses a topic by key. `append` goes to the partition's leader, and writes items. An item is one batch of
// records with one key, an id against duplicates, and at most one condition, such as that the key is still at an expected version. A key's
// version is the offset after its latest record, with that record's leader epoch.
//
// `get-keys` reads the latest record of each key, from any replica. It can wait until the replica has reached the log positions of a
// consistency token, which lets a client read its own writes.
//
// The key index of a topic lets a broker find a key's latest record, and the ids in its log. A job is a record that a queue (a share group)
// reads. A delayed job is stored as a timer, and appended to its topic only when it is due.
import { boolean, bytes, integer, list, nullable, oneOf, optional, struct } from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { CALL_NUMBER_MAX, KEYS_PER_REQUEST_MAX, LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  CONSISTENCY_TOKEN_EPOCHS_MAX,
  TIMER_DELAY_MAX_MS,
} from '../../model/limits.ts'
import { SEND_ID_MAX_BYTES } from '../../model/queues/jobs.ts'
import { defineApi, errorOrNoneSchema } from './api.ts'
import { logPositionSchema } from './fetch.ts'
import { groupIdSchema } from './groups.ts'

export const keySchema = bytes(0, LOOKUP_KEY_MAX_BYTES)

export const jobDelaySchema = struct({
  /** The delay, counted from when the timer is stored. It applies if `dueMs` is null. */
  delayMs: integer(0, TIMER_DELAY_MAX_MS),
  /** Milliseconds since 1970. */
  dueMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
})

export const appendResponseSchema = struct({
  /** In the order of the request. */
  partitions: list(
    struct({
      /** If set, this request stored no item of the partition, whatever the code, and `items` is empty. */
      error: errorOrNoneSchema,
      /** In the order of the request. */
      items: list(
        struct({
          /** Set with the outcomes `refused` and `unknown`. */
          error: errorOrNoneSchema,
          /**
           * `duplicate`: the id is in the log. `conflict`: the condition failed. `lost` and `unwritten`: the record of the expected version
           * was lost, or never written. `refused`: this request did not store the item. `unknown`: it may have.
           */
          outcome: oneOf(['stored', 'duplicate', 'conflict', 'lost', 'unwritten', 'refused', 'unknown']),
          /** The offset of the item's first record, or of the original's. */
          baseOffset: offsetSchema,
          /** The offset after the last record. In a conflict: after the key's latest record (0 if absent), or the partition's end. */
          nextOffset: offsetSchema,
          /** The leader epoch of the record before `nextOffset`; -1 if there is none. */
          leaderEpoch: leaderEpochOrNoneSchema,
          /** The leader's time, which is the timestamp of all records of an item; -1 unless stored or a duplicate. */
          timestampMs: integer(-1, Number.MAX_SAFE_INTEGER),
          /** In a conflict: whether it also proves that no earlier attempt of this item was stored, or can be. */
          isFinal: boolean(),
          /** Sent if the item or its original is a delayed job, which has no offsets yet. */
          dueMs: optional(integer(0, Number.MAX_SAFE_INTEGER)),
          /** With `dueMs`: the header vltava-send-id of that job, by which `find-jobs` tells it from other jobs with its id. */
          sendId: optional(bytes(0, SEND_ID_MAX_BYTES)),
          /** Sent with a refusal because only queues without workers keep the id taken. A broker of 0.6.0 reports a duplicate instead. */
          idleQueue: optional(
            struct({
              /** One of those queues; null if it is unknown, or without `describe` on the group. */
              groupId: nullable(groupIdSchema),
            }),
          ),
          /** In a duplicate of a record: the base sequence of the original, by which a client recognizes its own earlier attempt. */
          callNumber: optional(integer(-1, CALL_NUMBER_MAX)),
        }),
        KEYS_PER_REQUEST_MAX,
      ),
    }),
    KEYS_PER_REQUEST_MAX,
  ),
})

export const append = defineApi({
  key: 210,
  name: 'append',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Appends independent items, each unless its id is in the log or its condition fails. Every result waits for its commit.',
  request: struct({
    /** Maximum wait for the in-sync replicas. */
    timeoutMs: integer(0, 300_000),
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch known to the client; -1 skips the check. */
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        /** Items of one key are decided in this order. After a retriable error, the later items of that key get an error too. */
        items: list(
          struct({
            /** The key of every record of the item. Without a key on an indexed topic, murmur2 of a caller's id is the partition. */
            key: nullable(keySchema),
            /** Bytes in the payload: one uncompressed batch without a producer id, whose first record has the header vltava-id. */
            batchBytes: integer(0, BATCH_ABSOLUTE_MAX_BYTES),
            /** Whether the client made the id at random for this item and this condition. Any other id needs the key index. */
            isIdGenerated: boolean(),
            /** What must hold. All but `end-offset` need the key index. */
            condition: oneOf(['none', 'absent', 'version', 'end-offset']),
            /** With `version`: the offset after the key's latest record. With `end-offset`: the end of the partition. Else 0. */
            expectedOffset: offsetSchema,
            /** With `version`: the leader epoch of that record. Else -1. */
            expectedEpoch: leaderEpochOrNoneSchema,
            /** For one record with a caller's id and no condition. Only a broker that has `find-jobs` reads it. */
            job: optional(
              struct({
                /** Whether the id is free once every queue has finished its record. This and `delay` need the header vltava-send-id. */
                isUntilFinished: boolean(),
                /** Stores the record as a timer. */
                delay: nullable(jobDelaySchema),
                /** Set when a timer is published: earlier records with the id do not count. With null, a delayed job takes the id too. */
                freeBelow: nullable(offsetSchema),
              }),
            ),
          }),
          KEYS_PER_REQUEST_MAX,
        ),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
  }),
  response: appendResponseSchema,
  payload: { request: 'the batches of the items, one after the other' },
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'KEY_IN_TRANSACTION',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'LEADER_NOT_AVAILABLE',
    'CORRUPT_MESSAGE',
    'INVALID_RECORD',
    'INVALID_TOPIC',
    'UNSUPPORTED_VERSION',
    'POLICY_VIOLATION',
    'DUPLICATE_RESOURCE',
    'COORDINATOR_NOT_AVAILABLE',
    'MESSAGE_TOO_LARGE',
    'NOT_ENOUGH_REPLICAS',
    'DISK_FULL',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
    'SERVER_BUSY',
    'BROKER_FENCED',
    'INVALID_REQUEST',
  ],
})

export const getKeys = defineApi({
  key: 211,
  name: 'get-keys',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reads the latest committed record of each key from any replica, once that replica has the records that a token names.',
  request: struct({
    /** Maximum wait for the replica to commit the log positions in `after`. */
    maxWaitMs: integer(0, 300_000),
    /** A partition may be listed several times, with different positions. */
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch known to the client; -1 skips the check. */
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        /** Log positions that must be below the replica's high watermark. */
        after: list(logPositionSchema, CONSISTENCY_TOKEN_EPOCHS_MAX),
        /** Keys whose murmur2 partition this is. */
        keys: list(keySchema, KEYS_PER_REQUEST_MAX),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
    /** If true, only the leader serves a partition, and only after it has confirmed its leadership. */
    linearizable: optional(boolean()),
  }),
  response: struct({
    /** In the order of the request. */
    partitions: list(
      struct({
        /** If set, `keys` is empty. */
        error: errorOrNoneSchema,
        /** As in `read`. If any is `lost` or `unwritten`, `keys` is empty. */
        verdicts: list(oneOf(['met', 'behind', 'lost', 'unwritten']), CONSISTENCY_TOKEN_EPOCHS_MAX),
        /** The high watermark at which the keys were read. For monotonic reads, pass it in the next request's `after`. */
        committed: logPositionSchema,
        /** In the order of the request. */
        keys: list(
          struct({
            error: errorOrNoneSchema,
            /**
             * Bytes in the payload: an uncompressed batch with only the key's latest record. 0: the key is absent. -1: there is an
             * error, or else the response is full, and the client must request the key again.
             */
            batchBytes: integer(-1, BATCH_ABSOLUTE_MAX_BYTES),
          }),
          KEYS_PER_REQUEST_MAX,
        ),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
    /** As in the request. A broker that leaves it out has ignored that field, so its results may be stale. */
    linearizable: optional(boolean()),
  }),
  payload: { response: 'the batches of the keys, one after the other' },
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'KEY_IN_TRANSACTION',
    'REPLICA_BEHIND',
    'LEADER_NOT_AVAILABLE',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'CORRUPT_MESSAGE',
    'MESSAGE_TOO_LARGE',
    'STORAGE_ERROR',
    'SERVER_BUSY',
    'BROKER_FENCED',
    'INVALID_REQUEST',
  ],
})
