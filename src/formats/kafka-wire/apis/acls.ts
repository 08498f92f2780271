// The requests with which Kafka's admin clients list, create and delete ACLs.
import { defineKafkaApi } from '../codec/api.ts'
import { int8, int16, int32, list, nullable, string } from '../codec/types.ts'

const errorFields = { errorCode: int16(), errorMessage: nullable(string()) } as const
const resourceFields = {
  resourceType: int8(),
  resourceName: string(),
  patternType: int8({ default: 3 }),
} as const
const aclEntryFields = {
  principal: string(),
  host: string(),
  operation: int8(),
  permissionType: int8(),
} as const
const aclFilterFields = {
  resourceTypeFilter: int8(),
  resourceNameFilter: nullable(string()),
  patternTypeFilter: int8({ default: 3 }),
  principalFilter: nullable(string()),
  hostFilter: nullable(string()),
  operation: int8(),
  permissionType: int8(),
} as const

export const describeAclsApi = defineKafkaApi({
  key: 29,
  name: 'DescribeAcls',
  versions: [1, 3],
  flexibleFrom: 2,
  request: aclFilterFields,
  response: {
    throttleTimeMs: int32(),
    ...errorFields,
    resources: list({ ...resourceFields, acls: list(aclEntryFields) }),
  },
})

export const createAclsApi = defineKafkaApi({
  key: 30,
  name: 'CreateAcls',
  versions: [1, 3],
  flexibleFrom: 2,
  request: {
    creations: list({
      resourceType: int8(),
      resourceName: string(),
      resourcePatternType: int8({ default: 3 }),
      ...aclEntryFields,
    }),
  },
  response: { throttleTimeMs: int32(), results: list(errorFields) },
})

export const deleteAclsApi = defineKafkaApi({
  key: 31,
  name: 'DeleteAcls',
  versions: [1, 3],
  flexibleFrom: 2,
  request: { filters: list(aclFilterFields) },
  response: {
    throttleTimeMs: int32(),
    filterResults: list({
      ...errorFields,
      matchingAcls: list({ ...errorFields, ...resourceFields, ...aclEntryFields }),
    }),
  },
})
