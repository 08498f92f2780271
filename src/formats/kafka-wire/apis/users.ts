// The requests with which Kafka's admin clients manage client quotas and SCRAM credentials.
import { defineKafkaApi } from '../codec/api.ts'
import { bool, bytes, float64, int8, int16, int32, list, nullable, string } from '../codec/types.ts'

const errorFields = { errorCode: int16(), errorMessage: nullable(string()) } as const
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
