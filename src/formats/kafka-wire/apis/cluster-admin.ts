// The requests with which Kafka's admin clients inspect replicas and their producers, elect leaders, reassign partitions, and inspect the
// controller quorum.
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
  uint16,
  uuid,
} from '../codec/schema.ts'

export const alterReplicaLogDirsApi = defineKafkaApi({
  key: 34,
  name: 'AlterReplicaLogDirs',
  versions: [1, 2],
  flexibleFrom: 2,
  request: { dirs: list({ path: string(), topics: list({ name: string(), partitions: array(int32()) }) }) },
  response: {
    throttleTimeMs: int32(),
    results: list({ topicName: string(), partitions: list({ partitionIndex: int32(), errorCode: int16() }) }),
  },
})

export const describeLogDirsApi = defineKafkaApi({
  key: 35,
  name: 'DescribeLogDirs',
  versions: [1, 5],
  flexibleFrom: 2,
  request: { topics: nullable(list({ topic: string(), partitions: array(int32()) })) },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16({ since: 3 }),
    results: list({
      errorCode: int16(),
      logDir: string(),
      topics: list({
        name: string(),
        partitions: list({
          partitionIndex: int32(),
          partitionSize: int64(),
          offsetLag: int64(),
          isFutureKey: bool(),
        }),
      }),
      totalBytes: int64({ since: 4, default: -1 }),
      usableBytes: int64({ since: 4, default: -1 }),
      isCordoned: bool({ since: 5 }),
    }),
  },
})

export const describeProducersApi = defineKafkaApi({
  key: 61,
  name: 'DescribeProducers',
  versions: [0, 0],
  flexibleFrom: 0,
  request: { topics: list({ name: string(), partitionIndexes: array(int32()) }) },
  response: {
    throttleTimeMs: int32(),
    topics: list({
      name: string(),
      partitions: list({
        partitionIndex: int32(),
        errorCode: int16(),
        errorMessage: nullable(string()),
        activeProducers: list({
          producerId: int64(),
          producerEpoch: int32(),
          lastSequence: int32({ default: -1 }),
          lastTimestamp: int64({ default: -1 }),
          coordinatorEpoch: int32(),
          currentTxnStartOffset: int64({ default: -1 }),
        }),
      }),
    }),
  },
})

export const electLeadersApi = defineKafkaApi({
  key: 43,
  name: 'ElectLeaders',
  versions: [0, 2],
  flexibleFrom: 2,
  request: {
    electionType: int8({ since: 1 }),
    topicPartitions: nullable(list({ topic: string(), partitions: array(int32()) })),
    timeoutMs: int32({ default: 60_000 }),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16({ since: 1 }),
    replicaElectionResults: list({
      topic: string(),
      partitionResult: list({ partitionId: int32(), errorCode: int16(), errorMessage: nullable(string()) }),
    }),
  },
})

export const alterPartitionReassignmentsApi = defineKafkaApi({
  key: 45,
  name: 'AlterPartitionReassignments',
  versions: [0, 1],
  flexibleFrom: 0,
  request: {
    timeoutMs: int32({ default: 60_000 }),
    allowReplicationFactorChange: bool({ since: 1, default: true }),
    topics: list({
      name: string(),
      partitions: list({ partitionIndex: int32(), replicas: nullable(array(int32(), { default: null })) }),
    }),
  },
  response: {
    throttleTimeMs: int32(),
    allowReplicationFactorChange: bool({ since: 1, default: true }),
    errorCode: int16(),
    errorMessage: nullable(string()),
    responses: list({
      name: string(),
      partitions: list({ partitionIndex: int32(), errorCode: int16(), errorMessage: nullable(string()) }),
    }),
  },
})

export const listPartitionReassignmentsApi = defineKafkaApi({
  key: 46,
  name: 'ListPartitionReassignments',
  versions: [0, 0],
  flexibleFrom: 0,
  request: {
    timeoutMs: int32({ default: 60_000 }),
    topics: nullable(list({ name: string(), partitionIndexes: array(int32()) }, { default: null })),
  },
  response: {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: nullable(string()),
    topics: list({
      name: string(),
      partitions: list({
        partitionIndex: int32(),
        replicas: array(int32()),
        addingReplicas: array(int32()),
        removingReplicas: array(int32()),
      }),
    }),
  },
})

const replicaStates = list({
  replicaId: int32(),
  replicaDirectoryId: uuid({ since: 2 }),
  logEndOffset: int64(),
  lastFetchTimestamp: int64({ since: 1, default: -1 }),
  lastCaughtUpTimestamp: int64({ since: 1, default: -1 }),
})

export const describeQuorumApi = defineKafkaApi({
  key: 55,
  name: 'DescribeQuorum',
  versions: [0, 2],
  flexibleFrom: 0,
  request: { topics: list({ topicName: string(), partitions: list({ partitionIndex: int32() }) }) },
  response: {
    errorCode: int16(),
    errorMessage: nullable(string({ since: 2 })),
    topics: list({
      topicName: string(),
      partitions: list({
        partitionIndex: int32(),
        errorCode: int16(),
        errorMessage: nullable(string({ since: 2 })),
        leaderId: int32(),
        leaderEpoch: int32(),
        highWatermark: int64(),
        currentVoters: replicaStates,
        observers: replicaStates,
      }),
    }),
    nodes: list(
      { nodeId: int32(), listeners: list({ name: string(), host: string(), port: uint16() }) },
      { since: 2 },
    ),
  },
})
