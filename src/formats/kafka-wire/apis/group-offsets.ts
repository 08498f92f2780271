// The requests with which Kafka's consumers and admin clients commit, read and delete a group's offsets at its coordinator.
import {
  array,
  bool,
  defineKafkaApi,
  int16,
  int32,
  int64,
  list,
  nullable,
  string,
  UNREACHABLE_VERSION,
  uuid,
} from '../codec/schema.ts'

/** OffsetCommit and OffsetFetch identify topics by id from this version, and by name before it. */
export const OFFSET_TOPIC_IDS_VERSION = 10

const TOPIC_NAME_OR_ID = {
  name: string({ until: OFFSET_TOPIC_IDS_VERSION - 1 }),
  topicId: uuid({ since: OFFSET_TOPIC_IDS_VERSION }),
} as const

export const offsetCommitApi = defineKafkaApi({
  key: 8,
  name: 'OffsetCommit',
  versions: [2, 10],
  flexibleFrom: 8,
  request: {
    groupId: string(),
    generationIdOrMemberEpoch: int32({ default: -1 }),
    memberId: string(),
    groupInstanceId: nullable(string({ since: 7 })),
    retentionTimeMs: int64({ until: 4, default: -1 }),
    topics: list({
      ...TOPIC_NAME_OR_ID,
      partitions: list({
        partitionIndex: int32(),
        committedOffset: int64(),
        committedLeaderEpoch: int32({ since: 6, default: -1 }),
        committedMetadata: nullable(string()),
      }),
    }),
  },
  response: {
    throttleTimeMs: int32({ since: 3 }),
    topics: list({ ...TOPIC_NAME_OR_ID, partitions: list({ partitionIndex: int32(), errorCode: int16() }) }),
  },
})

export const offsetFetchApi = defineKafkaApi({
  key: 9,
  name: 'OffsetFetch',
  versions: [1, 10],
  flexibleFrom: 6,
  request: {
    groupId: string({ until: 7 }),
    topics: nullable(list({ name: string(), partitionIndexes: array(int32()) }, { until: 7 }), 2),
    groups: list(
      {
        groupId: string(),
        memberId: nullable(string({ since: 9 })),
        memberEpoch: int32({ since: 9, default: -1 }),
        topics: nullable(list({ ...TOPIC_NAME_OR_ID, partitionIndexes: array(int32()) })),
      },
      { since: 8 },
    ),
    requireStable: bool({ since: 7 }),
  },
  response: {
    throttleTimeMs: int32({ since: 3 }),
    topics: list(
      {
        name: string(),
        partitions: list({
          partitionIndex: int32(),
          committedOffset: int64(),
          committedLeaderEpoch: int32({ since: 5, default: -1 }),
          metadata: nullable(string()),
          errorCode: int16(),
        }),
      },
      { until: 7 },
    ),
    errorCode: int16({ since: 2, until: 7 }),
    groups: list(
      {
        groupId: string(),
        topics: list({
          ...TOPIC_NAME_OR_ID,
          partitions: list({
            partitionIndex: int32(),
            committedOffset: int64(),
            committedLeaderEpoch: int32({ default: -1 }),
            metadata: nullable(string()),
            errorCode: int16(),
          }),
        }),
        errorCode: int16(),
      },
      { since: 8 },
    ),
  },
})

export const offsetDeleteApi = defineKafkaApi({
  key: 47,
  name: 'OffsetDelete',
  versions: [0, 0],
  flexibleFrom: UNREACHABLE_VERSION,
  request: {
    groupId: string(),
    topics: list({ name: string(), partitions: list({ partitionIndex: int32() }) }),
  },
  response: {
    errorCode: int16(),
    throttleTimeMs: int32(),
    topics: list({ name: string(), partitions: list({ partitionIndex: int32(), errorCode: int16() }) }),
  },
})
