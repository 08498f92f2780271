// The requests of share groups (KIP-932). Share consumers acquire and acknowledge records at partition leaders. Their heartbeat and the
// requests of admin clients go to the group's coordinator.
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
  records,
  string,
  struct,
  uuid,
} from '../codec/schema.ts'
import { assignmentWithTopicNames, heartbeatResponse } from './consumer-groups.ts'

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

export const shareGroupHeartbeatApi = defineKafkaApi({
  key: 76,
  name: 'ShareGroupHeartbeat',
  versions: [1, 1],
  flexibleFrom: 0,
  request: {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    rackId: nullable(string()),
    subscribedTopicNames: nullable(array(string(), { default: null })),
  },
  response: heartbeatResponse,
})

export const shareGroupDescribeApi = defineKafkaApi({
  key: 77,
  name: 'ShareGroupDescribe',
  versions: [1, 1],
  flexibleFrom: 0,
  request: { groupIds: array(string()), includeAuthorizedOperations: bool() },
  response: {
    throttleTimeMs: int32(),
    groups: list({
      errorCode: int16(),
      errorMessage: nullable(string()),
      groupId: string(),
      groupState: string(),
      groupEpoch: int32(),
      assignmentEpoch: int32(),
      assignorName: string(),
      members: list({
        memberId: string(),
        rackId: nullable(string()),
        memberEpoch: int32(),
        clientId: string(),
        clientHost: string(),
        subscribedTopicNames: array(string()),
        assignment: assignmentWithTopicNames,
      }),
      authorizedOperations: int32({ default: -(2 ** 31) }),
    }),
  },
})

export const describeShareGroupOffsetsApi = defineKafkaApi({
  key: 90,
  name: 'DescribeShareGroupOffsets',
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groups: list({
      groupId: string(),
      topics: nullable(list({ topicName: string(), partitions: array(int32()) })),
    }),
  },
  response: {
    throttleTimeMs: int32(),
    groups: list({
      groupId: string(),
      topics: list({
        topicName: string(),
        topicId: uuid(),
        partitions: list({
          partitionIndex: int32(),
          startOffset: int64(),
          leaderEpoch: int32(),
          lag: int64({ since: 1, default: -1 }),
          errorCode: int16(),
          errorMessage: nullable(string()),
        }),
      }),
      errorCode: int16(),
      errorMessage: nullable(string()),
    }),
  },
})

export const alterShareGroupOffsetsApi = defineKafkaApi({
  key: 91,
  name: 'AlterShareGroupOffsets',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    groupId: string(),
    topics: list({
      topicName: string(),
      partitions: list({ partitionIndex: int32(), startOffset: int64() }),
    }),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: nullable(string()),
    responses: list({
      topicName: string(),
      topicId: uuid(),
      partitions: list({ partitionIndex: int32(), errorCode: int16(), errorMessage: nullable(string()) }),
    }),
  },
})

export const deleteShareGroupOffsetsApi = defineKafkaApi({
  key: 92,
  name: 'DeleteShareGroupOffsets',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { groupId: string(), topics: list({ topicName: string() }) },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: nullable(string()),
    responses: list({
      topicName: string(),
      topicId: uuid(),
      errorCode: int16(),
      errorMessage: nullable(string()),
    }),
  },
})
