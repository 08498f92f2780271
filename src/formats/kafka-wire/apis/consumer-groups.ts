// The consumer group protocol of KIP-848. Members send the heartbeat to their coordinator, and admin clients describe the group there.
import {
  array,
  bool,
  defineKafkaApi,
  int8,
  int16,
  int32,
  list,
  nullable,
  string,
  struct,
  uuid,
} from '../codec/schema.ts'

export const assignmentWithTopicNames = struct({
  topicPartitions: list({ topicId: uuid(), topicName: string(), partitions: array(int32()) }),
})

/** Share groups have the same response. */
export const heartbeatResponse = {
  throttleTimeMs: int32(),
  errorCode: int16(),
  errorMessage: nullable(string()),
  memberId: nullable(string()),
  memberEpoch: int32(),
  heartbeatIntervalMs: int32(),
  assignment: nullable(struct({ topicPartitions: list({ topicId: uuid(), partitions: array(int32()) }) })),
} as const

export const consumerGroupHeartbeatApi = defineKafkaApi({
  key: 68,
  name: 'ConsumerGroupHeartbeat',
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    groupId: string(),
    memberId: string(),
    memberEpoch: int32(),
    instanceId: nullable(string()),
    rackId: nullable(string()),
    rebalanceTimeoutMs: int32({ default: -1 }),
    subscribedTopicNames: nullable(array(string(), { default: null })),
    subscribedTopicRegex: nullable(string({ since: 1 })),
    serverAssignor: nullable(string()),
    topicPartitions: nullable(list({ topicId: uuid(), partitions: array(int32()) }, { default: null })),
  },
  response: heartbeatResponse,
})

export const consumerGroupDescribeApi = defineKafkaApi({
  key: 69,
  name: 'ConsumerGroupDescribe',
  versions: [0, 1],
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
        instanceId: nullable(string()),
        rackId: nullable(string()),
        memberEpoch: int32(),
        clientId: string(),
        clientHost: string(),
        subscribedTopicNames: array(string()),
        subscribedTopicRegex: nullable(string()),
        assignment: assignmentWithTopicNames,
        targetAssignment: assignmentWithTopicNames,
        memberType: int8({ since: 1, default: -1 }),
      }),
      authorizedOperations: int32({ default: -(2 ** 31) }),
    }),
  },
})
