// This room has the summaries for the console. Each replaces a request for every partition or group, so that an open page costs a
// broker little.
import { GROUP_KINDS, GROUP_STATES } from '../../model/group-names.ts'
import { metadataOffsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { METERED_POSITIONS_MAX, SURVEY_ROWS_MAX, TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import {
  boolean,
  integer,
  list,
  nullable,
  oneOf,
  struct,
  text,
  withUnwrittenFallback,
} from '../../schema/schema.ts'
import { defineApi } from '../api.ts'
import { groupIdSchema } from '../groups/group-schemas.ts'

const amount = integer(0, Number.MAX_SAFE_INTEGER)
const topicName = text(TOPIC_NAME_MAX_CHARACTERS)

/** From the best to the worst. Here `at minimum` means that a replica is missing, and no other may fail. */
export const CONDITIONS = ['healthy', 'under-replicated', 'at minimum', 'below minimum', 'offline'] as const

/** Clients of 0.2.0 refuse a response with any other verdict, so `falling behind` has a field of its own. */
const WIRE_VERDICTS = ['ok', 'catching up', 'stalled', 'stopped'] as const

export const surveyBroker = defineApi({
  key: 120,
  name: 'survey-broker',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Tells the resources and the traffic of this broker.',
  request: struct({}),
  response: struct({
    /** Name and version. */
    software: text(200),
    /** The size of its disk; null if unknown. */
    diskBytes: nullable(amount),
    /** The free part of its disk; null if unknown. */
    diskFreeBytes: nullable(amount),
    /** The resident memory of its process; null if unknown. */
    memoryBytes: nullable(amount),
    /** Whether its disk has passed the mark for a warning. */
    isRoomScarce: boolean(),
    /** Whether it refuses records for lack of room. */
    isDiskFull: boolean(),
    /** Its logs that are damaged or missing. */
    offlineLogs: amount,
    /** The partitions that it leads. */
    leaders: amount,
    /** Its monotonic clock, to make rates of the counters. They fall at a restart, and when a topic is deleted. */
    clockMs: amount,
    /** Records of producers. */
    recordsIn: amount,
    /** Records in the batches that consumers got. */
    recordsOut: amount,
    /** Bytes of producers. */
    bytesIn: amount,
    /** Bytes that consumers got. */
    bytesOut: amount,
  }),
  errors: [],
})

export const surveyTopics = defineApi({
  key: 121,
  name: 'survey-topics',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Tells the health of all topics, by the metadata of this broker.',
  request: struct({
    /** The `metadataOffset` of the last answer; null without one. */
    knownOffset: nullable(metadataOffsetSchema),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** In no order; null if nothing has changed. */
    topics: nullable(
      list(
        struct({
          name: topicName,
          topicId: topicIdSchema,
          /** The number of partitions. */
          partitions: amount,
          /** The voters of the first partition. */
          replicationFactor: amount,
          /** Partitions without a leader. */
          offline: amount,
          /** Led partitions whose in-sync set lacks a replica. */
          underReplicated: amount,
          /** Led partitions that cannot lose another in-sync replica. */
          atMinimum: amount,
          /** Led partitions that refuse acks=all. */
          belowMinimum: amount,
          /** The condition of the worst partition. */
          condition: oneOf(CONDITIONS),
          /** The first partition in that condition. */
          worstPartition: partitionIndexSchema,
        }),
        SURVEY_ROWS_MAX,
      ),
    ),
  }),
  errors: ['BROKER_FENCED'],
})

export const surveyLogs = defineApi({
  key: 122,
  name: 'survey-logs',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Tells the sizes of the logs that this broker leads.',
  request: struct({
    /** Asks for a row for each partition of this topic; null: for a row for each topic. */
    topic: nullable(topicName),
  }),
  response: struct({
    /** In no order. A log that cannot be measured now is left out. */
    logs: list(
      struct({
        /** The name of the topic. */
        topic: topicName,
        /** null in the row of a topic. */
        partition: nullable(partitionIndexSchema),
        /** The number of logs that the row sums. */
        partitions: amount,
        /** Offsets from the log start to the high watermark. After a compaction they hold fewer records. */
        offsets: amount,
        /** Bytes from the log start on. */
        bytes: amount,
      }),
      SURVEY_ROWS_MAX,
    ),
  }),
  errors: [],
})

export const surveyLags = defineApi({
  key: 123,
  name: 'survey-lags',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Tells the lag of the groups that this broker coordinates.',
  request: struct({}),
  response: struct({
    /** In no order. */
    groups: list(
      struct({
        groupId: groupIdSchema,
        /** As in list-groups. */
        kind: oneOf(GROUP_KINDS),
        /** As in list-groups. */
        state: oneOf(GROUP_STATES),
        /** The number of members. */
        members: amount,
        /** As `vltava group describe` reports it, but see `isFallingBehind`. */
        verdict: oneOf(WIRE_VERDICTS),
        /** The topics that it reads; without members, those with committed offsets. */
        topics: list(
          struct({
            /** The name of the topic. */
            topic: topicName,
            /** Offsets that wait; null if a part is unknown. */
            lag: nullable(amount),
            /** The age of the oldest waiting record; null if unknown. */
            lagMs: nullable(amount),
          }),
          METERED_POSITIONS_MAX,
        ),
        /** Whether the verdict is `falling behind`; `verdict` is then `catching up`. */
        isFallingBehind: withUnwrittenFallback(boolean(), false),
      }),
      METERED_POSITIONS_MAX,
    ),
    /** The positions that were measured, which tells the cost of the answer. */
    positions: amount,
    /** Whether groups are left out because they have too many positions. */
    isTruncated: boolean(),
  }),
  errors: [],
})
