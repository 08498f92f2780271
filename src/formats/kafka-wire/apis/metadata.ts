// The requests with which Kafka's clients ask any broker for its API versions, and for the brokers, topics and leaders of the cluster.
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
  struct,
  uuid,
} from '../codec/schema.ts'

export const apiVersionsApi = defineKafkaApi({
  key: 18,
  name: 'ApiVersions',
  versions: [0, 5],
  flexibleFrom: 3,
  request: {
    clientSoftwareName: string({ since: 3 }),
    clientSoftwareVersion: string({ since: 3 }),
    clusterId: nullable(string({ since: 5 })),
    nodeId: int32({ since: 5, default: -1 }),
  },
  response: {
    errorCode: int16(),
    apiKeys: list({ apiKey: int16(), minVersion: int16(), maxVersion: int16() }),
    throttleTimeMs: int32({ since: 1 }),
    supportedFeatures: list(
      { name: string(), minVersion: int16(), maxVersion: int16() },
      { since: 3, tag: 0 },
    ),
    finalizedFeaturesEpoch: int64({ since: 3, tag: 1, default: -1 }),
    finalizedFeatures: list(
      { name: string(), maxVersionLevel: int16(), minVersionLevel: int16() },
      { since: 3, tag: 2 },
    ),
    zkMigrationReady: bool({ since: 3, tag: 3 }),
  },
})

export const metadataApi = defineKafkaApi({
  key: 3,
  name: 'Metadata',
  versions: [0, 13],
  flexibleFrom: 9,
  request: {
    topics: nullable(list({ topicId: uuid({ since: 10 }), name: nullable(string(), 10) }), 1),
    allowAutoTopicCreation: bool({ since: 4, default: true }),
    includeClusterAuthorizedOperations: bool({ since: 8, until: 10 }),
    includeTopicAuthorizedOperations: bool({ since: 8 }),
  },
  response: {
    throttleTimeMs: int32({ since: 3 }),
    brokers: list({ nodeId: int32(), host: string(), port: int32(), rack: nullable(string({ since: 1 })) }),
    clusterId: nullable(string({ since: 2 })),
    controllerId: int32({ since: 1, default: -1 }),
    topics: list({
      errorCode: int16(),
      name: nullable(string(), 12),
      topicId: uuid({ since: 10 }),
      isInternal: bool({ since: 1 }),
      partitions: list({
        errorCode: int16(),
        partitionIndex: int32(),
        leaderId: int32(),
        leaderEpoch: int32({ since: 7, default: -1 }),
        replicaNodes: array(int32()),
        isrNodes: array(int32()),
        offlineReplicas: array(int32(), { since: 5 }),
      }),
      topicAuthorizedOperations: int32({ since: 8, default: -(2 ** 31) }),
    }),
    clusterAuthorizedOperations: int32({ since: 8, until: 10, default: -(2 ** 31) }),
    errorCode: int16({ since: 13 }),
  },
})

export const describeClusterApi = defineKafkaApi({
  key: 60,
  name: 'DescribeCluster',
  versions: [0, 2],
  flexibleFrom: 0,
  request: {
    includeClusterAuthorizedOperations: bool(),
    endpointType: int8({ since: 1, default: 1 }),
    includeFencedBrokers: bool({ since: 2 }),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: nullable(string()),
    endpointType: int8({ since: 1, default: 1 }),
    clusterId: string(),
    controllerId: int32({ default: -1 }),
    brokers: list({
      brokerId: int32(),
      host: string(),
      port: int32(),
      rack: nullable(string()),
      isFenced: bool({ since: 2 }),
    }),
    clusterAuthorizedOperations: int32({ default: -(2 ** 31) }),
  },
})

export const describeTopicPartitionsApi = defineKafkaApi({
  key: 75,
  name: 'DescribeTopicPartitions',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    topics: list({ name: string() }),
    responsePartitionLimit: int32({ default: 2000 }),
    cursor: nullable(struct({ topicName: string(), partitionIndex: int32() })),
  },
  response: {
    throttleTimeMs: int32(),
    topics: list({
      errorCode: int16(),
      name: nullable(string()),
      topicId: uuid(),
      isInternal: bool(),
      partitions: list({
        errorCode: int16(),
        partitionIndex: int32(),
        leaderId: int32(),
        leaderEpoch: int32({ default: -1 }),
        replicaNodes: array(int32()),
        isrNodes: array(int32()),
        eligibleLeaderReplicas: nullable(array(int32(), { default: null })),
        lastKnownElr: nullable(array(int32(), { default: null })),
        offlineReplicas: array(int32()),
      }),
      topicAuthorizedOperations: int32({ default: -(2 ** 31) }),
    }),
    nextCursor: nullable(struct({ topicName: string(), partitionIndex: int32() })),
  },
})
