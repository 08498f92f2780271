// The requests that write records. A producer sends `produce` to partition leaders. An idempotent producer first gets its id from any
// broker with `init-producer-id`.
import {
  boolean,
  integer,
  list,
  nullable,
  struct,
  text,
  withFallback,
  withOmittedFallback,
} from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import {
  BATCH_ABSOLUTE_MAX_BYTES,
  PARTITIONS_PER_REQUEST_MAX,
  REPLICAS_MAX,
  TRANSACTIONAL_ID_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { defineApi, errorOrNoneSchema } from './api.ts'

export const produce = defineApi({
  key: 0,
  name: 'produce',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Appends record batches to partitions that this broker leads. The payload holds the batches of each partition.',
  request: struct({
    /** When to respond. 0: never. 1: once the leader has written the batches. -1 (all): once the high watermark covers them. */
    acks: integer<-1 | 0 | 1>(-1, 1),
    /** Maximum wait for the in-sync replicas (acks -1). */
    timeoutMs: integer(0, 3_600_000),
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /**
         * The leader epoch known to the client; -1 skips the check. A broker that does not know this epoch yet waits up to 500 ms
         * for metadata before rejecting the request.
         */
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        /** Bytes of the batches of this partition in the payload. */
        batchesBytes: integer(0, 2 * BATCH_ABSOLUTE_MAX_BYTES),
        /** Whether an earlier batch is still in flight. A leader without state for this producer must then reject this batch. */
        pipelined: withOmittedFallback(boolean(), false),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Required with transactional batches. The leader adds each partition to the transaction of this id. */
    transactionalId: withOmittedFallback(nullable(text(TRANSACTIONAL_ID_MAX_CHARACTERS)), null),
  }),
  response: struct({
    /** In the order of the request. */
    partitions: list(
      struct({
        error: errorOrNoneSchema,
        /** The offset of the first record (of the original, for a duplicate); 0 if `error` is set. */
        baseOffset: offsetSchema,
        /** The leader epoch that the leader wrote into the batches. */
        leaderEpoch: leaderEpochSchema,
        logStartOffset: offsetSchema,
        /** The replicas known to have the batches, the leader first. */
        replicas: withFallback(
          list(
            struct({
              /** The broker id. */
              id: nodeIdSchema,
              /** Whether the replica has fsynced the batches. */
              flushed: boolean(),
            }),
            REPLICAS_MAX,
          ),
          [],
        ),
        /**
         * The error is UNKNOWN_PRODUCER_ID: the partition has evicted this producer's state, and cannot detect a duplicate. A broker of
         * 0.6.0 sends this flag with the code INVALID_PRODUCER_EPOCH.
         */
        producerEvicted: withOmittedFallback(boolean(), false),
        /** On a topic with LogAppendTime, the timestamp of all records (of the original, for a duplicate); else -1. */
        logAppendTimeMs: withOmittedFallback(integer(-1, Number.MAX_SAFE_INTEGER), -1),
        /** The error is INVALID_TIMESTAMP. A broker of 0.6.0 sends this flag with the code INVALID_RECORD. */
        invalidTimestamp: withOmittedFallback(boolean(), false),
        /** With INVALID_RECORD: every record of the batch breaks the same rule, so splitting the batch would not help. */
        allRecordsInvalid: withOmittedFallback(boolean(), false),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  payload: { request: 'the record batches of the partitions, one after the other' },
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'CORRUPT_MESSAGE',
    'INVALID_RECORD',
    'MESSAGE_TOO_LARGE',
    'OUT_OF_ORDER_SEQUENCE_NUMBER',
    'INVALID_PRODUCER_EPOCH',
    'NOT_ENOUGH_REPLICAS',
    'DISK_FULL',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
    'SERVER_BUSY',
    'BROKER_FENCED',
    'INVALID_REQUEST',
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_TXN_STATE',
    'TRANSACTION_ABORTABLE',
    'CONCURRENT_TRANSACTIONS',
    'POLICY_VIOLATION',
  ],
})

export const initProducerId = defineApi({
  key: 22,
  name: 'init-producer-id',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Allocates a producer id that is unique in the cluster. A broker that supports this API deduplicates batches.',
  request: struct({}),
  response: struct({
    /** The id for record batch headers. The producer chooses its own epochs, from 0. */
    producerId: integer(0, Number.MAX_SAFE_INTEGER),
    /** producer.id.expiration.ms: a partition drops the producer's state this long after its last batch. */
    expirationMs: integer(1, Number.MAX_SAFE_INTEGER),
  }),
  errors: ['BROKER_FENCED', 'REQUEST_TIMED_OUT', 'UNSUPPORTED_VERSION'],
})
