// The requests with which admin clients list, describe and delete consumer groups at their coordinators, and measure their lag.
import {
  boolean,
  decimal,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  withFallback,
  withOmittedFallback,
} from '../../base/schema.ts'
import { GROUP_KINDS, GROUP_STATES } from '../../model/group-names.ts'
import {
  leaderEpochOrNoneSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  GROUPS_PER_PARTITION_MAX,
  LAG_METRIC_PARTITIONS_MAX,
  MEMBERS_PER_GROUP_MAX,
  PARTITIONS_PER_REQUEST_MAX,
  RACK_MAX_CHARACTERS,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../model/limits.ts'
import { defineApi } from './api.ts'
import { openTransactionSchema } from './fetch.ts'
import {
  assignmentSchema,
  COORDINATOR_ERRORS,
  committedOffsetsSchema,
  groupIdSchema,
  memberEpochSchema,
  memberIdSchema,
  topicNamesSchema,
  wallTimeSchema,
} from './groups.ts'

export const listGroups = defineApi({
  key: 16,
  name: 'list-groups',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Lists the groups of one partition of `__consumer_offsets`, at its leader. Without that topic a cluster has no groups.',
  request: struct({ partition: partitionIndexSchema }),
  response: struct({
    /** The groups, unordered. */
    groups: list(
      struct({
        groupId: groupIdSchema,
        /** `reconciling`: a partition is moving to another member. */
        state: oneOf(GROUP_STATES),
        /** The number of members. */
        members: integer(0, MEMBERS_PER_GROUP_MAX),
        /** `classic` if its current or most recent members use Kafka's classic protocol. */
        kind: oneOf(GROUP_KINDS),
      }),
      GROUPS_PER_PARTITION_MAX,
    ),
  }),
  errors: ['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS', 'COORDINATOR_NOT_AVAILABLE'],
})

export const describeGroup = defineApi({
  key: 15,
  name: 'describe-group',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Returns the members and committed offsets of a group.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({
    /** `reconciling`: a partition is moving to another member. */
    state: oneOf(GROUP_STATES),
    /** Incremented when members, subscriptions or subscribed topics change. */
    groupEpoch: memberEpochSchema,
    /** The assignor in use. A classic group names the protocol that its members chose, if any. */
    assignor: text(GROUP_NAME_MAX_CHARACTERS),
    /** The coordinator's current time, for comparison with the other timestamps. */
    nowMs: wallTimeSchema,
    /** The members, unordered. */
    members: list(
      struct({
        memberId: memberIdSchema,
        /** The group epoch at the member's last assignment change; 0 for a static member that has left. */
        memberEpoch: memberEpochSchema,
        instanceId: nullable(memberIdSchema),
        clientId: text(GROUP_NAME_MAX_CHARACTERS),
        /** The address from which the member joined. */
        host: text(500),
        /** The member's rack; null if it has none. */
        rack: nullable(text(RACK_MAX_CHARACTERS)),
        /** The subscribed topics. */
        topics: topicNamesSchema,
        /** False while the coordinator waits for the member to reconnect. */
        isConnected: boolean(),
        /** When the member was last assigned a partition, or when this coordinator took over. */
        assignedAtMs: wallTimeSchema,
        /** The partitions for which the member may commit, including those being revoked. */
        assignment: assignmentSchema,
      }),
      MEMBERS_PER_GROUP_MAX,
    ),
    /** All committed offsets of the group. */
    positions: committedOffsetsSchema,
    /** `classic` if its current or most recent members use Kafka's classic protocol. */
    kind: oneOf(GROUP_KINDS),
    /** The lag trend of each partition that the coordinator has observed for long enough. */
    lagTrends: withFallback(
      list(
        struct({
          /** The name of the topic. */
          topic: text(TOPIC_NAME_MAX_CHARACTERS),
          topicId: topicIdSchema,
          partition: partitionIndexSchema,
          /** Offsets per second by which the lag grows; negative while it shrinks. */
          growthPerSecond: decimal(),
        }),
        LAG_METRIC_PARTITIONS_MAX,
      ),
      [],
    ),
    /** Sent if ACLs hide a topic that the group reads. */
    hidesTopics: optional(boolean()),
  }),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND'],
})

export const deleteGroup = defineApi({
  key: 42,
  name: 'delete-group',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Deletes a group without members, and its committed offsets.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({}),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND', 'NON_EMPTY_GROUP'],
})

/**
 * Admin clients and group coordinators send a group's committed offsets to a broker, because only a partition's leader knows the high
 * watermark and the age of the first unprocessed record.
 */
export const measureLag = defineApi({
  key: 91,
  name: 'measure-lag',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Measures how far offsets are behind the high watermark, in offsets and in time.',
  request: struct({
    /** Whether the broker queries the leaders of the partitions that it does not lead. */
    relay: boolean(),
    /** The offsets to measure. A partition may appear more than once. */
    positions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The next offset to process. If it is below the log start offset, lag is measured from there. */
        offset: offsetSchema,
        /** The leader epoch that was stored with the offset. */
        leaderEpoch: optional(leaderEpochOrNoneSchema),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /** Whether to skip the time lag. The leader then reads no records, so `lagMs` may be null and `lag` counts markers too. */
    skipsAges: withOmittedFallback(boolean(), false),
  }),
  response: struct({
    /** In the order of the request. null if no leader with a confirmed high watermark responded in time. */
    lags: list(
      nullable(
        struct({
          logStartOffset: offsetSchema,
          highWatermark: offsetSchema,
          /** The number of offsets up to the high watermark, less the markers and aborted records in the first 256 KiB. */
          lag: offsetSchema,
          /**
           * The first unprocessed record's age; 0 without lag. null if the read timed out or the timestamp is missing or in the
           * future.
           */
          lagMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
          /** Set if a read_committed consumer at the offset gets no record until this transaction ends. */
          openTransaction: optional(openTransactionSchema),
          /** Set if the log has lost records before the offset, and newer ones have taken their place. Lag is measured from here. */
          divergenceOffset: optional(offsetSchema),
        }),
      ),
      PARTITIONS_PER_REQUEST_MAX,
    ),
  }),
  errors: [],
})
