// The requests with which admin clients list, describe and delete consumer groups at their coordinators. The last request goes from a
// broker to the active controller, when a group first needs the topic `__consumer_offsets`.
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
} from '../../../base/schema.ts'
import { GROUP_KINDS, GROUP_STATES } from '../../../model/group-names.ts'
import { metadataOffsetSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  GROUPS_PER_PARTITION_MAX,
  LAG_METRIC_PARTITIONS_MAX,
  MEMBERS_PER_GROUP_MAX,
  RACK_MAX_CHARACTERS,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../../model/limits.ts'
import { defineApi } from '../api.ts'
import { CREATE_COORDINATOR_TOPIC_ERRORS, createCoordinatorTopicRequest } from '../coordinator-topic.ts'
import {
  assignmentSchema,
  COORDINATOR_ERRORS,
  committedOffsetsSchema,
  groupIdSchema,
  memberEpochSchema,
  memberIdSchema,
  topicNamesSchema,
  wallTimeSchema,
} from './group-schemas.ts'

export const listGroups = defineApi({
  key: 16,
  name: 'list-groups',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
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
  oneWay: false,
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
  oneWay: false,
  doc: 'Deletes a group without members, and its committed offsets.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({}),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND', 'NON_EMPTY_GROUP'],
})

export const createOffsetsTopic = defineApi({
  key: 90,
  name: 'create-offsets-topic',
  effect: 'change',
  version: 0,
  caller: 'peer',
  servedBy: 'controller',
  oneWay: false,
  doc: 'Creates `__consumer_offsets` unless it exists. All nodes must support groups.',
  request: createCoordinatorTopicRequest,
  response: struct({ metadataOffset: metadataOffsetSchema }),
  errors: [...CREATE_COORDINATOR_TOPIC_ERRORS, 'NOT_CONTROLLER', 'REQUEST_TIMED_OUT'],
})
