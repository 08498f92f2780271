// The requests with which Kafka's admin clients list, describe and delete groups at their coordinators.
import { defineKafkaApi } from '../codec/api.ts'
import { array, bool, bytes, int16, int32, list, nullable, string } from '../codec/types.ts'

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
