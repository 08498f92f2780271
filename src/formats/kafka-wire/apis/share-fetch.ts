// The requests with which Kafka's share consumers (KIP-932) acquire and acknowledge records at partition leaders.
import { defineKafkaApi } from '../codec/api.ts'
import {
  array,
  bool,
  int8,
  int16,
  int32,
  int64,
  list,
  nullable,
  records,
  string,
  struct,
  uuid,
} from '../codec/types.ts'

const topicsWithAcknowledgements = list({
  topicId: uuid(),
  partitions: list({
    partitionIndex: int32(),
    acknowledgementBatches: list({
      firstOffset: int64(),
      lastOffset: int64(),
      acknowledgeTypes: array(int8()),
    }),
  }),
})
// Kafka's default is 0 and 0. Clients take that for a leader, so a response that knows none must say -1.
const currentLeader = struct({ leaderId: int32(), leaderEpoch: int32() })
const nodeEndpoints = list({ nodeId: int32(), host: string(), port: int32(), rack: nullable(string()) })

export const shareFetchApi = defineKafkaApi({
  key: 78,
  name: 'ShareFetch',
  versions: [1, 2],
  flexibleFrom: 0,
  request: {
    groupId: nullable(string()),
    memberId: nullable(string()),
    shareSessionEpoch: int32(),
    maxWaitMs: int32(),
    minBytes: int32(),
    maxBytes: int32({ default: 0x7fffffff }),
    maxRecords: int32(),
    batchSize: int32(),
    shareAcquireMode: int8({ since: 2 }),
    isRenewAck: bool({ since: 2 }),
    topics: topicsWithAcknowledgements,
    forgottenTopicsData: list({ topicId: uuid(), partitions: array(int32()) }),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: nullable(string()),
    acquisitionLockTimeoutMs: int32(),
    responses: list({
      topicId: uuid(),
      partitions: list({
        partitionIndex: int32(),
        errorCode: int16(),
        errorMessage: nullable(string()),
        acknowledgeErrorCode: int16(),
        acknowledgeErrorMessage: nullable(string()),
        currentLeader,
        records: records(),
        acquiredRecords: list({ firstOffset: int64(), lastOffset: int64(), deliveryCount: int16() }),
      }),
    }),
    nodeEndpoints,
  },
})

export const shareAcknowledgeApi = defineKafkaApi({
  key: 79,
  name: 'ShareAcknowledge',
  versions: [1, 2],
  flexibleFrom: 0,
  request: {
    groupId: nullable(string()),
    memberId: nullable(string()),
    shareSessionEpoch: int32(),
    isRenewAck: bool({ since: 2 }),
    topics: topicsWithAcknowledgements,
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: nullable(string()),
    acquisitionLockTimeoutMs: int32({ since: 2 }),
    responses: list({
      topicId: uuid(),
      partitions: list({
        partitionIndex: int32(),
        errorCode: int16(),
        errorMessage: nullable(string()),
        currentLeader,
      }),
    }),
    nodeEndpoints,
  },
})
