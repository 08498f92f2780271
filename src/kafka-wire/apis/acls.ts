import { defineKafkaApi } from '../codec/api.ts'
import { int8, int16, int32, list, nullable, string } from '../codec/types.ts'

const errorFields = { errorCode: int16(), errorMessage: nullable(string()) } as const
const resource = { resourceType: int8(), resourceName: string(), patternType: int8({ default: 3 }) } as const
const entry = { principal: string(), host: string(), operation: int8(), permissionType: int8() } as const
const filter = {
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
  request: filter,
  response: { throttleTimeMs: int32(), ...errorFields, resources: list({ ...resource, acls: list(entry) }) },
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
      ...entry,
    }),
  },
  response: { throttleTimeMs: int32(), results: list(errorFields) },
})

export const deleteAclsApi = defineKafkaApi({
  key: 31,
  name: 'DeleteAcls',
  versions: [1, 3],
  flexibleFrom: 2,
  request: { filters: list(filter) },
  response: {
    throttleTimeMs: int32(),
    filterResults: list({ ...errorFields, matchingAcls: list({ ...errorFields, ...resource, ...entry }) }),
  },
})
