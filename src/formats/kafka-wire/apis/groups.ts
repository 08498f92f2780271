// The requests with which Kafka's clients find a coordinator and take part in a group under the classic rebalance protocol, and those with
// which admin clients list, describe and delete groups.
import {
  array,
  bool,
  bytes,
  defineKafkaApi,
  int8,
  int16,
  int32,
  list,
  nullable,
  string,
} from '../codec/schema.ts'

export const findCoordinatorApi = defineKafkaApi({
  key: 10,
  name: 'FindCoordinator',
  versions: [0, 6],
  flexibleFrom: 3,
  request: {
    key: string({ until: 3 }),
    keyType: int8({ since: 1 }),
    coordinatorKeys: array(string(), { since: 4 }),
  },
  response: {
    throttleTimeMs: int32({ since: 1 }),
    errorCode: int16({ until: 3 }),
    errorMessage: nullable(string({ since: 1, until: 3 })),
    nodeId: int32({ until: 3 }),
    host: string({ until: 3 }),
    port: int32({ until: 3 }),
    coordinators: list(
      {
        key: string(),
        nodeId: int32(),
        host: string(),
        port: int32(),
        errorCode: int16(),
        errorMessage: nullable(string()),
      },
      { since: 4 },
    ),
  },
})

export const joinGroupApi = defineKafkaApi({
  key: 11,
  name: 'JoinGroup',
  versions: [0, 9],
  flexibleFrom: 6,
  request: {
    groupId: string(),
    sessionTimeoutMs: int32(),
    rebalanceTimeoutMs: int32({ since: 1, default: -1 }),
    memberId: string(),
    groupInstanceId: nullable(string({ since: 5 })),
    protocolType: string(),
    protocols: list({ name: string(), metadata: bytes() }),
    reason: nullable(string({ since: 8 })),
  },
  response: {
    throttleTimeMs: int32({ since: 2 }),
    errorCode: int16(),
    generationId: int32({ default: -1 }),
    protocolType: nullable(string({ since: 7 })),
    protocolName: nullable(string(), 7),
    leader: string(),
    skipAssignment: bool({ since: 9 }),
    memberId: string(),
    members: list({ memberId: string(), groupInstanceId: nullable(string({ since: 5 })), metadata: bytes() }),
  },
})

export const syncGroupApi = defineKafkaApi({
  key: 14,
  name: 'SyncGroup',
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: string(),
    generationId: int32(),
    memberId: string(),
    groupInstanceId: nullable(string({ since: 3 })),
    protocolType: nullable(string({ since: 5 })),
    protocolName: nullable(string({ since: 5 })),
    assignments: list({ memberId: string(), assignment: bytes() }),
  },
  response: {
    throttleTimeMs: int32({ since: 1 }),
    errorCode: int16(),
    protocolType: nullable(string({ since: 5 })),
    protocolName: nullable(string({ since: 5 })),
    assignment: bytes(),
  },
})

export const heartbeatApi = defineKafkaApi({
  key: 12,
  name: 'Heartbeat',
  versions: [0, 4],
  flexibleFrom: 4,
  request: {
    groupId: string(),
    generationId: int32(),
    memberId: string(),
    groupInstanceId: nullable(string({ since: 3 })),
  },
  response: { throttleTimeMs: int32({ since: 1 }), errorCode: int16() },
})

export const leaveGroupApi = defineKafkaApi({
  key: 13,
  name: 'LeaveGroup',
  versions: [0, 5],
  flexibleFrom: 4,
  request: {
    groupId: string(),
    memberId: string({ until: 2 }),
    members: list(
      { memberId: string(), groupInstanceId: nullable(string()), reason: nullable(string({ since: 5 })) },
      { since: 3 },
    ),
  },
  response: {
    throttleTimeMs: int32({ since: 1 }),
    errorCode: int16(),
    members: list(
      { memberId: string(), groupInstanceId: nullable(string()), errorCode: int16() },
      { since: 3 },
    ),
  },
})

export const describeGroupsApi = defineKafkaApi({
  key: 15,
  name: 'DescribeGroups',
  versions: [0, 6],
  flexibleFrom: 5,
  request: { groups: array(string()), includeAuthorizedOperations: bool({ since: 3 }) },
  response: {
    throttleTimeMs: int32({ since: 1 }),
    groups: list({
      errorCode: int16(),
      errorMessage: nullable(string({ since: 6 })),
      groupId: string(),
      groupState: string(),
      protocolType: string(),
      protocolData: string(),
      members: list({
        memberId: string(),
        groupInstanceId: nullable(string({ since: 4 })),
        clientId: string(),
        clientHost: string(),
        memberMetadata: bytes(),
        memberAssignment: bytes(),
      }),
      authorizedOperations: int32({ since: 3, default: -(2 ** 31) }),
    }),
  },
})

export const listGroupsApi = defineKafkaApi({
  key: 16,
  name: 'ListGroups',
  versions: [0, 5],
  flexibleFrom: 3,
  request: { statesFilter: array(string(), { since: 4 }), typesFilter: array(string(), { since: 5 }) },
  response: {
    throttleTimeMs: int32({ since: 1 }),
    errorCode: int16(),
    groups: list({
      groupId: string(),
      protocolType: string(),
      groupState: string({ since: 4 }),
      groupType: string({ since: 5 }),
    }),
  },
})

export const deleteGroupsApi = defineKafkaApi({
  key: 42,
  name: 'DeleteGroups',
  versions: [0, 3],
  flexibleFrom: 2,
  request: { groupsNames: array(string()) },
  response: {
    throttleTimeMs: int32(),
    results: list({ groupId: string(), errorCode: int16(), errorMessage: nullable(string({ since: 3 })) }),
  },
})
