import { defineKafkaApi } from '../codec/api.ts'
import { int16, int32, int64, list, nullable, records, string, struct } from '../codec/types.ts'

export const produceApi = defineKafkaApi({
  key: 0,
  name: 'Produce',
  versions: [3, 12],
  // librdkafka before 2.11.1 compresses only if version 0 is advertised (KAFKA-18659).
  advertisedMinVersion: 0,
  // Versions 11 and 12 differ from 10 only within transactions, which advertising them would promise. They are served for clients
  // that are pinned to a release and do not negotiate.
  advertisedMaxVersion: 10,
  flexibleFrom: 9,
  request: {
    transactionalId: nullable(string()),
    acks: int16(),
    timeoutMs: int32(),
    topicData: list({
      name: string(),
      partitionData: list({ index: int32(), records: nullable(records()) }),
    }),
  },
  response: {
    responses: list({
      name: string(),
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
