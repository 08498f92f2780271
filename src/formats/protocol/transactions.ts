// The requests with which a transactional producer finds its coordinator, gets an epoch, and ends transactions. They always have the
// semantics of transaction version 2 (KIP-890): leaders add their partitions to a transaction, and each transaction has its own epoch.
//
// Operators inspect and abort transactions with the requests from `list-transactions` on. A hanging transaction is open in a partition
// although no coordinator knows it, so it blocks read_committed consumers until an operator aborts it.
import { boolean, integer, list, nullable, oneOf, optional, struct, text, union } from '../../base/schema.ts'
import {
  INT32_MAX,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import {
  PARTITIONS_PER_REQUEST_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  PARTITIONS_PER_TRANSACTION_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  TRANSACTIONAL_ID_MAX_CHARACTERS,
  TRANSACTIONS_PER_RESPONSE_MAX,
} from '../../model/limits.ts'
import { TRANSACTION_STATES } from '../../model/transactions.ts'
import { defineApi } from './api.ts'

export const transactionalIdSchema = text(TRANSACTIONAL_ID_MAX_CHARACTERS)
export const producerIdSchema = integer(0, Number.MAX_SAFE_INTEGER)
export const producerEpochSchema = integer(0, 32_767)

/** Errors of every request to a transaction coordinator. Find the coordinator again, and repeat the request. */
export const TRANSACTION_COORDINATOR_ERRORS = [
  'NOT_COORDINATOR',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
] as const

export const findTransactionCoordinator = defineApi({
  key: 130,
  name: 'find-transaction-coordinator',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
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

const millisecondsSchema = integer(0, Number.MAX_SAFE_INTEGER)

const transactionSchema = struct({
  transactionalId: transactionalIdSchema,
  producerId: producerIdSchema,
  producerEpoch: producerEpochSchema,
  /** A transaction is open in `ongoing`, `prepare-commit` and `prepare-abort`. */
  state: oneOf(TRANSACTION_STATES),
  /** The age at which the coordinator aborts a transaction of this id. */
  transactionTimeoutMs: integer(0, INT32_MAX),
  /** How long the transaction has been open; null if none is. */
  ageMs: nullable(millisecondsSchema),
  /** When the state last changed. */
  updatedAtMs: millisecondsSchema,
  /** When the open transaction began. Sent if one is open, by a broker that accepts the target `exact` of `abort-transaction`. */
  startedAtMs: optional(millisecondsSchema),
})

export const listTransactions = defineApi({
  key: 135,
  name: 'list-transactions',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the transactions that this broker coordinates. The responses of all brokers are complete if they cover every partition of `__transaction_state`.',
  request: struct({
    /** false lists the open transactions, oldest first. true lists all transactional ids, sorted. */
    all: boolean(),
    /** Only ids that begin with this text. */
    prefix: transactionalIdSchema,
    /** Only ids that sort after this text, by UTF-16 code units. */
    after: transactionalIdSchema,
    /** The most transactions to return. */
    limit: integer(1, TRANSACTIONS_PER_RESPONSE_MAX),
  }),
  response: struct({
    /** The first transactions that match. */
    transactions: list(transactionSchema, TRANSACTIONS_PER_RESPONSE_MAX),
    /** Whether more than `limit` match. */
    hasMore: boolean(),
    /** The partitions of `__transaction_state` that this response covers. */
    statePartitions: list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX),
    /** The number of partitions of `__transaction_state`; 0 if it does not exist. */
    statePartitionCount: integer(0, PARTITIONS_PER_TOPIC_MAX),
  }),
  errors: [...TRANSACTION_COORDINATOR_ERRORS],
})

export const describeTransaction = defineApi({
  key: 136,
  name: 'describe-transaction',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Returns the state of a transactional id, at its coordinator.',
  request: struct({ transactionalId: transactionalIdSchema }),
  response: struct({
    /** The id, its producer and its state. */
    transaction: transactionSchema,
    /** The partitions of the open transaction, unordered. */
    partitions: list(
      struct({
        /** The name of the topic. */
        topic: text(TOPIC_NAME_MAX_CHARACTERS),
        partition: partitionIndexSchema,
      }),
      PARTITIONS_PER_TRANSACTION_MAX,
    ),
    /** Whether ACLs allow the caller to abort the transactions of this id. */
    mayAbort: boolean(),
    /** Sent if ACLs hide a topic of the transaction. */
    hidesTopics: optional(boolean()),
  }),
  errors: [...TRANSACTION_COORDINATOR_ERRORS, 'INVALID_REQUEST', 'TRANSACTIONAL_ID_NOT_FOUND'],
})

export const abortTransaction = defineApi({
  key: 137,
  name: 'abort-transaction',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Aborts a transaction for an operator. By transactional id alone it is not idempotent: a retry can abort the next transaction.',
  request: struct({
    /** `id` and `exact` go to the coordinator. `hanging` goes to the leader of the partition, which checks that no coordinator has it. */
    target: union({
      /** The open transaction of an id. */
      id: struct({ transactionalId: transactionalIdSchema }),
      /** A transaction in one partition. */
      hanging: struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The offset of the transaction's first record. */
        firstOffset: offsetSchema,
      }),
      /** One transaction of an id, as it was listed or described. */
      exact: struct({
        transactionalId: transactionalIdSchema,
        producerId: producerIdSchema,
        producerEpoch: producerEpochSchema,
        /** Tells apart the transactions of a producer that keeps its epoch, as in transaction version 1. */
        startedAtMs: millisecondsSchema,
      }),
    }),
  }),
  response: struct({
    /** false if the target was no undecided transaction. */
    aborted: boolean(),
  }),
  errors: [
    ...TRANSACTION_COORDINATOR_ERRORS,
    'CONCURRENT_TRANSACTIONS',
    'INVALID_REQUEST',
    'INVALID_TXN_STATE',
    'TRANSACTIONAL_ID_NOT_FOUND',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'NOT_ENOUGH_REPLICAS',
    'REQUEST_TIMED_OUT',
  ],
})

export const listHangingTransactions = defineApi({
  key: 138,
  name: 'list-hanging-transactions',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the transactions that are open in a partition that this broker leads, but that no coordinator will end.',
  request: struct({}),
  response: struct({
    /** Oldest first. */
    transactions: list(
      struct({
        /** The name of the topic. */
        topic: text(TOPIC_NAME_MAX_CHARACTERS),
        partition: partitionIndexSchema,
        producerId: producerIdSchema,
        producerEpoch: producerEpochSchema,
        /** The offset of the transaction's first record. */
        firstOffset: offsetSchema,
        /** How long the transaction has been open. */
        ageMs: millisecondsSchema,
      }),
      TRANSACTIONS_PER_RESPONSE_MAX,
    ),
    /** Whether the list is full, and younger transactions were left out. */
    hasMore: boolean(),
  }),
  errors: ['COORDINATOR_NOT_AVAILABLE'],
})

export const identifyTransactions = defineApi({
  key: 139,
  name: 'identify-transactions',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Finds the transactional ids of transactions that are open in partitions. A partition knows only the producer id.',
  request: struct({
    /** The transactions to look up. */
    transactions: list(
      struct({ topicId: topicIdSchema, partition: partitionIndexSchema, producerId: producerIdSchema }),
      TRANSACTIONS_PER_RESPONSE_MAX,
    ),
    /**
     * null: the broker asks all coordinators, and passes over those that fail. Otherwise it searches only its own state, and fails
     * unless it has loaded these partitions of `__transaction_state` in at least these epochs.
     */
    statePartitions: nullable(
      list(
        struct({ partition: partitionIndexSchema, leaderEpoch: leaderEpochSchema }),
        PARTITIONS_PER_TOPIC_MAX,
      ),
    ),
  }),
  response: struct({
    /** In the order of the request. null if no open transaction of the producer was found with that partition, or ACLs hide it. */
    transactionalIds: list(nullable(transactionalIdSchema), TRANSACTIONS_PER_RESPONSE_MAX),
  }),
  errors: ['NOT_COORDINATOR'],
})
