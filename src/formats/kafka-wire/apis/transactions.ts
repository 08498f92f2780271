// The requests of a transactional producer, and those with which admin clients inspect transactions and abort a hanging one
// (WriteTxnMarkers). InitProducerId is in produce.ts, because idempotent producers send it too.
import {
  array,
  bool,
  defineKafkaApi,
  int8,
  int16,
  int32,
  int64,
  list,
  nullable,
  string,
  uuid,
} from '../codec/schema.ts'

/** TxnOffsetCommit identifies topics by id from this version, and by name before it. */
export const TXN_OFFSET_TOPIC_IDS_VERSION = 6

const TOPIC_NAME_OR_ID = {
  name: string({ until: TXN_OFFSET_TOPIC_IDS_VERSION - 1 }),
  topicId: uuid({ since: TXN_OFFSET_TOPIC_IDS_VERSION }),
} as const

export const addPartitionsToTxnApi = defineKafkaApi({
  key: 24,
  name: 'AddPartitionsToTxn',
  // Versions 4 and 5 are for Kafka's brokers, but @platformatic/kafka would choose them if they were advertised.
  versions: [0, 3],
  flexibleFrom: 3,
  request: {
    v3AndBelowTransactionalId: string(),
    v3AndBelowProducerId: int64(),
    v3AndBelowProducerEpoch: int16(),
    v3AndBelowTopics: list({ name: string(), partitions: array(int32()) }),
  },
  response: {
    throttleTimeMs: int32(),
    resultsByTopicV3AndBelow: list({
      name: string(),
      resultsByPartition: list({ partitionIndex: int32(), partitionErrorCode: int16() }),
    }),
  },
})

export const addOffsetsToTxnApi = defineKafkaApi({
  key: 25,
  name: 'AddOffsetsToTxn',
  versions: [0, 4],
  flexibleFrom: 3,
  request: { transactionalId: string(), producerId: int64(), producerEpoch: int16(), groupId: string() },
  response: { throttleTimeMs: int32(), errorCode: int16() },
})

export const endTxnApi = defineKafkaApi({
  key: 26,
  name: 'EndTxn',
  versions: [0, 5],
  flexibleFrom: 3,
  request: { transactionalId: string(), producerId: int64(), producerEpoch: int16(), committed: bool() },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    producerId: int64({ since: 5, default: -1 }),
    producerEpoch: int16({ since: 5, default: -1 }),
  },
})

export const txnOffsetCommitApi = defineKafkaApi({
  key: 28,
  name: 'TxnOffsetCommit',
  versions: [0, 6],
  flexibleFrom: 3,
  request: {
    transactionalId: string(),
    groupId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    generationIdOrMemberEpoch: int32({ since: 3, default: -1 }),
    memberId: string({ since: 3 }),
    groupInstanceId: nullable(string({ since: 3 })),
    topics: list({
      ...TOPIC_NAME_OR_ID,
      partitions: list({
        partitionIndex: int32(),
        committedOffset: int64(),
        committedLeaderEpoch: int32({ since: 2, default: -1 }),
        committedMetadata: nullable(string()),
      }),
    }),
  },
  response: {
    throttleTimeMs: int32(),
    topics: list({ ...TOPIC_NAME_OR_ID, partitions: list({ partitionIndex: int32(), errorCode: int16() }) }),
  },
})

export const writeTxnMarkersApi = defineKafkaApi({
  key: 27,
  name: 'WriteTxnMarkers',
  versions: [1, 2],
  flexibleFrom: 1,
  request: {
    markers: list({
      producerId: int64(),
      producerEpoch: int16(),
      transactionResult: bool(),
      topics: list({ name: string(), partitionIndexes: array(int32()) }),
      coordinatorEpoch: int32(),
      transactionVersion: int8({ since: 2 }),
    }),
  },
  response: {
    markers: list({
      producerId: int64(),
      topics: list({ name: string(), partitions: list({ partitionIndex: int32(), errorCode: int16() }) }),
    }),
  },
})

export const describeTransactionsApi = defineKafkaApi({
  key: 65,
  name: 'DescribeTransactions',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { transactionalIds: array(string()) },
  response: {
    throttleTimeMs: int32(),
    transactionStates: list({
      errorCode: int16(),
      transactionalId: string(),
      transactionState: string(),
      transactionTimeoutMs: int32(),
      transactionStartTimeMs: int64(),
      producerId: int64(),
      producerEpoch: int16(),
      topics: list({ topic: string(), partitions: array(int32()) }),
    }),
  },
})

export const listTransactionsApi = defineKafkaApi({
  key: 66,
  name: 'ListTransactions',
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    stateFilters: array(string()),
    producerIdFilters: array(int64()),
    durationFilter: int64({ since: 1, default: -1 }),
    transactionalIdPattern: nullable(string({ since: 2 })),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    unknownStateFilters: array(string()),
    transactionStates: list({ transactionalId: string(), producerId: int64(), transactionState: string() }),
  },
})
