// The requests with which Kafka's admin clients read and change configs.
import { array, bool, defineKafkaApi, int8, int16, int32, list, nullable, string } from '../codec/schema.ts'

export const describeConfigsApi = defineKafkaApi({
  key: 32,
  name: 'DescribeConfigs',
  versions: [1, 4],
  flexibleFrom: 4,
  request: {
    resources: list({
      resourceType: int8(),
      resourceName: string(),
      configurationKeys: nullable(array(string())),
    }),
    includeSynonyms: bool(),
    includeDocumentation: bool({ since: 3 }),
  },
  response: {
    throttleTimeMs: int32(),
    results: list({
      errorCode: int16(),
      errorMessage: nullable(string()),
      resourceType: int8(),
      resourceName: string(),
      configs: list({
        name: string(),
        value: nullable(string()),
        readOnly: bool(),
        configSource: int8({ default: -1 }),
        isSensitive: bool(),
        synonyms: list({ name: string(), value: nullable(string()), source: int8() }),
        configType: int8({ since: 3 }),
        documentation: nullable(string({ since: 3 })),
      }),
    }),
  },
})

const alterResponse = {
  throttleTimeMs: int32(),
  responses: list({
    errorCode: int16(),
    errorMessage: nullable(string()),
    resourceType: int8(),
    resourceName: string(),
  }),
} as const

export const alterConfigsApi = defineKafkaApi({
  key: 33,
  name: 'AlterConfigs',
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    resources: list({
      resourceType: int8(),
      resourceName: string(),
      configs: list({ name: string(), value: nullable(string()) }),
    }),
    validateOnly: bool(),
  },
  response: alterResponse,
})

export const incrementalAlterConfigsApi = defineKafkaApi({
  key: 44,
  name: 'IncrementalAlterConfigs',
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    resources: list({
      resourceType: int8(),
      resourceName: string(),
      configs: list({ name: string(), configOperation: int8(), value: nullable(string()) }),
    }),
    validateOnly: bool(),
  },
  response: alterResponse,
})

export const listConfigResourcesApi = defineKafkaApi({
  key: 74,
  name: 'ListConfigResources',
  versions: [0, 1],
  flexibleFrom: 0,
  request: { resourceTypes: array(int8(), { since: 1 }) },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    configResources: list({ resourceName: string(), resourceType: int8({ since: 1, default: 16 }) }),
  },
})
