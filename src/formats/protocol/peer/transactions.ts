// The requests between a transaction coordinator and the leaders of a transaction's partitions. A leader sends `verify-transactions` before
// it appends a transaction's first batch (KIP-890). The coordinator sends `write-markers` to end the transaction in each partition.
import { boolean, integer, list, struct } from '../../../base/schema.ts'
import {
  brokerEpochSchema,
  leaderEpochSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { PEER_REQUEST_ITEMS_MAX } from '../../../model/limits.ts'
import type { TransactionVersion } from '../../../model/transactions.ts'
import { defineApi, errorOrNoneSchema } from '../api.ts'
import {
  producerEpochSchema,
  producerIdSchema,
  TRANSACTION_COORDINATOR_ERRORS,
  transactionalIdSchema,
} from '../transactions.ts'

export const verifyTransactions = defineApi({
  key: 24,
  name: 'verify-transactions',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: "Asks the coordinator whether a leader may append a transaction's first batch to a partition.",
  request: struct({
    /** One entry for each transaction and partition. */
    partitions: list(
      struct({
        transactionalId: transactionalIdSchema,
        producerId: producerIdSchema,
        producerEpoch: producerEpochSchema,
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The transaction version. 1 checks that the client has added the partition; 2 adds it. */
        version: integer<TransactionVersion>(1, 2),
        /** The leader epoch of the coordinator's partition, as the sender knows it. A coordinator of an earlier epoch must not respond. */
        coordinatorEpoch: leaderEpochSchema,
      }),
      PEER_REQUEST_ITEMS_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request; null allows the append. */
    errors: list(errorOrNoneSchema, PEER_REQUEST_ITEMS_MAX),
  }),
  errors: [
    ...TRANSACTION_COORDINATOR_ERRORS,
    'CONCURRENT_TRANSACTIONS',
    'INVALID_PRODUCER_ID_MAPPING',
    'PRODUCER_FENCED',
    'TRANSACTION_ABORTABLE',
    'POLICY_VIOLATION',
    'UNKNOWN_TOPIC_ID',
  ],
})

export const writeMarkers = defineApi({
  key: 27,
  name: 'write-markers',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  doc: 'Appends transaction markers to partitions that this broker leads, and responds once they are committed.',
  request: struct({
    /** The sender's broker epoch. */
    brokerEpoch: brokerEpochSchema,
    /** Counts the sender's requests. One that a later request has overtaken on another connection is refused. */
    sequence: integer(0, Number.MAX_SAFE_INTEGER),
    /** Maximum wait for the in-sync replicas. */
    timeoutMs: integer(0, 300_000),
    /** One entry for each transaction and partition. */
    markers: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch of the partition. The marker is refused in any other. */
        leaderEpoch: leaderEpochSchema,
        producerId: producerIdSchema,
        producerEpoch: producerEpochSchema,
        /** false aborts. */
        commit: boolean(),
        /** 2 if `producerEpoch` is one above that of the transaction's batches, else 1. */
        version: integer<TransactionVersion>(1, 2),
        /** The coordinator's partition of `__transaction_state`. */
        coordinatorPartition: partitionIndexSchema,
        /** The leader epoch of that partition. The receiver's metadata must have the same. */
        coordinatorEpoch: leaderEpochSchema,
      }),
      PEER_REQUEST_ITEMS_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request; null for a committed marker. */
    errors: list(errorOrNoneSchema, PEER_REQUEST_ITEMS_MAX),
  }),
  errors: [
    'OPERATION_NOT_ATTEMPTED',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'TRANSACTION_COORDINATOR_FENCED',
    'INVALID_PRODUCER_EPOCH',
    'NOT_ENOUGH_REPLICAS',
    'REQUEST_TIMED_OUT',
    'DISK_FULL',
    'STORAGE_ERROR',
  ],
})
