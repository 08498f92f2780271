// The requests to the coordinator of a share group (KIP-932): the heartbeat of Kafka's share consumers, and those of admin clients.
import { defineKafkaApi } from '../codec/api.ts'
import { array, bool, int16, int32, int64, list, nullable, string, uuid } from '../codec/types.ts'
import { assignmentWithTopicNames, heartbeatResponse } from './consumer-groups.ts'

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
