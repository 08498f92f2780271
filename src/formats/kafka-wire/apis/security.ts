// The requests with which Kafka's clients authenticate a connection with SASL, and those with which admin clients manage ACLs, client
// quotas and SCRAM credentials.
import {
  array,
  bool,
  bytes,
  defineKafkaApi,
  float64,
  int8,
  int16,
  int32,
  int64,
  list,
  nullable,
  string,
  UNREACHABLE_VERSION,
} from '../codec/schema.ts'

export const saslHandshakeApi = defineKafkaApi({
  key: 17,
  name: 'SaslHandshake',
  versions: [0, 1],
  flexibleFrom: UNREACHABLE_VERSION,
  request: { mechanism: string() },
  response: { errorCode: int16(), mechanisms: array(string()) },
})

export const saslAuthenticateApi = defineKafkaApi({
  key: 36,
  name: 'SaslAuthenticate',
  versions: [0, 2],
  flexibleFrom: 2,
  request: { authBytes: bytes() },
  response: {
    errorCode: int16(),
    errorMessage: nullable(string()),
    authBytes: bytes(),
    sessionLifetimeMs: int64({ since: 1 }),
  },
})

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

const quotaEntity = list({ entityType: string(), entityName: nullable(string()) })

export const describeClientQuotasApi = defineKafkaApi({
  key: 48,
  name: 'DescribeClientQuotas',
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    components: list({ entityType: string(), matchType: int8(), match: nullable(string()) }),
    strict: bool(),
  },
  response: {
    throttleTimeMs: int32(),
    ...errorFields,
    entries: nullable(list({ entity: quotaEntity, values: list({ key: string(), value: float64() }) })),
  },
})

export const alterClientQuotasApi = defineKafkaApi({
  key: 49,
  name: 'AlterClientQuotas',
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    entries: list({ entity: quotaEntity, ops: list({ key: string(), value: float64(), remove: bool() }) }),
    validateOnly: bool(),
  },
  response: { throttleTimeMs: int32(), entries: list({ ...errorFields, entity: quotaEntity }) },
})

export const describeUserScramCredentialsApi = defineKafkaApi({
  key: 50,
  name: 'DescribeUserScramCredentials',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { users: nullable(list({ name: string() })) },
  response: {
    throttleTimeMs: int32(),
    ...errorFields,
    results: list({
      user: string(),
      ...errorFields,
      credentialInfos: list({ mechanism: int8(), iterations: int32() }),
    }),
  },
})

export const alterUserScramCredentialsApi = defineKafkaApi({
  key: 51,
  name: 'AlterUserScramCredentials',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    deletions: list({ name: string(), mechanism: int8() }),
    upsertions: list({
      name: string(),
      mechanism: int8(),
      iterations: int32(),
      salt: bytes(),
      saltedPassword: bytes(),
    }),
  },
  response: { throttleTimeMs: int32(), results: list({ user: string(), ...errorFields }) },
})
