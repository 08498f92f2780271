// The request with which Kafka's admin clients inspect the controller quorum.
import { defineKafkaApi } from '../codec/api.ts'
import { int16, int32, int64, list, nullable, string, uint16, uuid } from '../codec/types.ts'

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
