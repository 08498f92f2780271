// The requests of a transactional producer. InitProducerId is in produce.ts, because idempotent producers send it too.
import { defineKafkaApi } from '../codec/api.ts'
import { array, bool, int16, int32, int64, list, nullable, string, uuid } from '../codec/types.ts'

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
