// The requests with which Kafka's producers get a producer id, and write records to partition leaders.
import {
  defineKafkaApi,
  int16,
  int32,
  int64,
  list,
  nullable,
  records,
  string,
  struct,
  uuid,
} from '../codec/schema.ts'

/** Produce identifies topics by id from this version, and by name before it. */
export const PRODUCE_TOPIC_IDS_VERSION = 13

const TOPIC_NAME_OR_ID = {
  name: string({ until: PRODUCE_TOPIC_IDS_VERSION - 1 }),
  topicId: uuid({ since: PRODUCE_TOPIC_IDS_VERSION }),
} as const

export const produceApi = defineKafkaApi({
  key: 0,
  name: 'Produce',
  versions: [3, 13],
  // librdkafka before 2.11.1 compresses only if version 0 is advertised (KAFKA-18659).
  advertisedMinVersion: 0,
  flexibleFrom: 9,
  request: {
    transactionalId: nullable(string()),
    acks: int16(),
    timeoutMs: int32(),
    topicData: list({
      ...TOPIC_NAME_OR_ID,
      partitionData: list({ index: int32(), records: nullable(records()) }),
    }),
  },
  response: {
    responses: list({
      ...TOPIC_NAME_OR_ID,
      partitionResponses: list({
        index: int32(),
        errorCode: int16(),
        baseOffset: int64(),
        logAppendTimeMs: int64({ default: -1 }),
        logStartOffset: int64({ since: 5, default: -1 }),
        recordErrors: list({ batchIndex: int32(), batchIndexErrorMessage: nullable(string()) }, { since: 8 }),
        errorMessage: nullable(string({ since: 8 })),
        currentLeader: struct(
          { leaderId: int32({ default: -1 }), leaderEpoch: int32({ default: -1 }) },
          { since: 10, tag: 0 },
        ),
      }),
    }),
    throttleTimeMs: int32(),
    nodeEndpoints: list(
      { nodeId: int32(), host: string(), port: int32(), rack: nullable(string()) },
      { since: 10, tag: 0 },
    ),
  },
})

export const initProducerIdApi = defineKafkaApi({
  key: 22,
  name: 'InitProducerId',
  versions: [0, 5],
  flexibleFrom: 2,
  request: {
    transactionalId: nullable(string()),
    transactionTimeoutMs: int32(),
    producerId: int64({ since: 3, default: -1 }),
    producerEpoch: int16({ since: 3, default: -1 }),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    producerId: int64({ default: -1 }),
    producerEpoch: int16(),
  },
})
