// The requests with which a transactional producer finds its coordinator, gets an epoch, and ends transactions. They always have the
// semantics of transaction version 2 (KIP-890): leaders add their partitions to a transaction, and each transaction has its own epoch.

import { boolean, integer, list, nullable, optional, struct } from '../../../base/schema.ts'
import {
  INT32_MAX,
  leaderEpochSchema,
  nodeIdSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'
import {
  producerEpochSchema,
  producerIdSchema,
  TRANSACTION_COORDINATOR_ERRORS,
  transactionalIdSchema,
} from './transaction-schemas.ts'

export const findTransactionCoordinator = defineApi({
  key: 130,
  name: 'find-transaction-coordinator',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Finds the coordinator of a transactional id: the leader of its partition of `__transaction_state`. Any broker can respond.',
  request: struct({
    transactionalId: transactionalIdSchema,
    /** Whether to create `__transaction_state` if it is missing, instead of failing with TRANSACTIONAL_ID_NOT_FOUND. */
    create: boolean(),
  }),
  response: struct({
    brokerId: nodeIdSchema,
    /** The topic id of `__transaction_state`. */
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    leaderEpoch: leaderEpochSchema,
    /** The leader of each partition of the topic, by which a client can choose an id for a coordinator. Absent if they are too many. */
    leaders: optional(list(nullable(nodeIdSchema), PARTITIONS_PER_REQUEST_MAX)),
  }),
  errors: [
    'INVALID_REQUEST',
    'COORDINATOR_NOT_AVAILABLE',
    'TRANSACTIONAL_ID_NOT_FOUND',
    'BROKER_FENCED',
    'UNSUPPORTED_VERSION',
    'INVALID_PARTITIONS',
    'INVALID_REPLICATION_FACTOR',
  ],
})

export const initTransactions = defineApi({
  key: 131,
  name: 'init-transactions',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Gives a transactional id a new producer epoch. This aborts its open transaction, and fences its previous producer.',
  request: struct({
    transactionalId: transactionalIdSchema,
    /** The coordinator aborts a transaction this long after its first write. At most transaction.max.timeout.ms. */
    transactionTimeoutMs: integer(0, INT32_MAX),
    /**
     * What the caller used last, to recover from a timeout. The request then fails with PRODUCER_FENCED if another producer has
     * taken the id. null takes the id in any case.
     */
    current: nullable(struct({ producerId: producerIdSchema, producerEpoch: producerEpochSchema })),
    /** Whether the client generated the id, so that no later process will use it. It then expires after 15 idle minutes. */
    automatic: boolean(),
  }),
  response: struct({ producerId: producerIdSchema, producerEpoch: producerEpochSchema }),
  errors: [
    ...TRANSACTION_COORDINATOR_ERRORS,
    'CONCURRENT_TRANSACTIONS',
    'INVALID_REQUEST',
    'INVALID_TRANSACTION_TIMEOUT',
    'PRODUCER_FENCED',
    'POLICY_VIOLATION',
  ],
})

/**
 * If `end-transaction` took this long, the transaction's markers may not be written yet. A coordinator waits up to 2 s for them, and its
 * response does not say whether they arrived.
 */
export const SLOW_END_MS = 1_500

export const endTransaction = defineApi({
  key: 26,
  name: 'end-transaction',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Commits or aborts a transaction. Responds once the decision is stored and, unless they are slow, its markers. A retry gets the same response.',
  request: struct({
    transactionalId: transactionalIdSchema,
    producerId: producerIdSchema,
    producerEpoch: producerEpochSchema,
    /** false aborts. A transaction without writes can be aborted, but not committed. */
    commit: boolean(),
  }),
  response: struct({
    /** The producer id of the next transaction. It changes when the epochs are used up. */
    producerId: producerIdSchema,
    /** The epoch of the next transaction, whose sequences start at 0. */
    producerEpoch: producerEpochSchema,
  }),
  errors: [
    ...TRANSACTION_COORDINATOR_ERRORS,
    'CONCURRENT_TRANSACTIONS',
    'INVALID_REQUEST',
    'INVALID_PRODUCER_ID_MAPPING',
    'INVALID_TXN_STATE',
    'PRODUCER_FENCED',
  ],
})
