// The requests with which Kafka's admin clients create, grow and delete topics, and delete records.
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
  string,
  uuid,
} from '../codec/schema.ts'

export const createTopicsApi = defineKafkaApi({
  key: 19,
  name: 'CreateTopics',
  versions: [2, 7],
  flexibleFrom: 5,
  request: {
    topics: list({
      name: string(),
      numPartitions: int32(),
      replicationFactor: int16(),
      assignments: list({ partitionIndex: int32(), brokerIds: array(int32()) }),
      configs: list({ name: string(), value: nullable(string()) }),
    }),
    timeoutMs: int32({ default: 60_000 }),
    validateOnly: bool(),
  },
  response: {
    throttleTimeMs: int32(),
    topics: list({
      name: string(),
      topicId: uuid({ since: 7 }),
      errorCode: int16(),
      errorMessage: nullable(string()),
      topicConfigErrorCode: int16({ since: 5, tag: 0 }),
      numPartitions: int32({ since: 5, default: -1 }),
      replicationFactor: int16({ since: 5, default: -1 }),
      configs: nullable(
        list(
          {
            name: string(),
            value: nullable(string()),
            readOnly: bool(),
            configSource: int8({ default: -1 }),
            isSensitive: bool(),
          },
          { since: 5 },
        ),
      ),
    }),
  },
})

export const deleteTopicsApi = defineKafkaApi({
  key: 20,
  name: 'DeleteTopics',
  versions: [1, 6],
  flexibleFrom: 4,
  request: {
    topics: list({ name: nullable(string()), topicId: uuid() }, { since: 6 }),
    topicNames: array(string(), { until: 5 }),
    timeoutMs: int32(),
  },
  response: {
    throttleTimeMs: int32(),
    responses: list({
      name: nullable(string(), 6),
      topicId: uuid({ since: 6 }),
      errorCode: int16(),
      errorMessage: nullable(string({ since: 5 })),
    }),
  },
})

export const createPartitionsApi = defineKafkaApi({
  key: 37,
  name: 'CreatePartitions',
  versions: [0, 3],
  flexibleFrom: 2,
  request: {
    topics: list({
      name: string(),
      count: int32(),
      assignments: nullable(list({ brokerIds: array(int32()) })),
    }),
    timeoutMs: int32(),
    validateOnly: bool(),
  },
  response: {
    throttleTimeMs: int32(),
    results: list({ name: string(), errorCode: int16(), errorMessage: nullable(string()) }),
  },
})

export const deleteRecordsApi = defineKafkaApi({
  key: 21,
  name: 'DeleteRecords',
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    topics: list({ name: string(), partitions: list({ partitionIndex: int32(), offset: int64() }) }),
    timeoutMs: int32(),
  },
  response: {
    throttleTimeMs: int32(),
    topics: list({
      name: string(),
      partitions: list({ partitionIndex: int32(), lowWatermark: int64(), errorCode: int16() }),
    }),
  },
})
