// The requests with which admin clients list, describe, reset and delete queues (share groups) at their coordinators. A queue's policy is
// the settings in effect for one of its topics, such as the lock duration. Joining members set it, unless it is pinned.
import { boolean, integer, list, nullable, optional, struct, text } from '../../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  GROUPS_PER_PARTITION_MAX,
  MEMBERS_PER_GROUP_MAX,
  PARTITIONS_PER_GROUP_MAX,
  TOPICS_PER_GROUP_MAX,
} from '../../../model/limits.ts'
import { defineApi } from '../api.ts'
import {
  COORDINATOR_ERRORS,
  groupIdSchema,
  memberIdSchema,
  topicNamesSchema,
} from '../groups/group-schemas.ts'
import {
  blockageFields,
  countSchema,
  policyConflictsSchema,
  queuePolicySchema,
  queueTopicSchema,
  shareStatusSchema,
} from './queue-schemas.ts'

export const listQueues = defineApi({
  key: 145,
  name: 'list-queues',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Lists the share groups of one partition of `__consumer_offsets`, at its leader. `list-groups` leaves them out.',
  request: struct({ partition: partitionIndexSchema }),
  response: struct({
    /** The share groups, unordered. */
    queues: list(
      struct({
        groupId: groupIdSchema,
        /** The number of members. */
        members: integer(0, MEMBERS_PER_GROUP_MAX),
        /** Sent if the group is paused. */
        isPaused: optional(boolean()),
      }),
      GROUPS_PER_PARTITION_MAX,
    ),
  }),
  errors: ['NOT_COORDINATOR', 'COORDINATOR_LOAD_IN_PROGRESS', 'COORDINATOR_NOT_AVAILABLE'],
})

export const describeQueue = defineApi({
  key: 146,
  name: 'describe-queue',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: "Returns the members of a share group and its progress, which the coordinator collects from the partitions' leaders.",
  request: struct({ groupId: groupIdSchema }),
  response: struct({
    /** The members, unordered. */
    members: list(
      struct({
        memberId: memberIdSchema,
        clientId: text(GROUP_NAME_MAX_CHARACTERS),
        /** The address from which the member joined. */
        host: text(500),
        /** The subscribed topics. */
        topics: topicNamesSchema,
      }),
      MEMBERS_PER_GROUP_MAX,
    ),
    /** The topics that the group has subscribed to, or has state for. */
    topics: list(
      struct({
        /** The name of the topic. */
        topic: queueTopicSchema,
        topicId: topicIdSchema,
        /** How the group treats the records of the topic. */
        policy: queuePolicySchema,
        /** Every partition of the topic, ascending. */
        partitions: list(
          struct({
            partition: partitionIndexSchema,
            /** From the leader, or as last stored; null before the partition's first fetch. */
            status: nullable(shareStatusSchema),
            /** The records that were never delivered; null if unknown, as while the leader does not respond. */
            undeliveredCount: nullable(countSchema),
            /** Why the members get none of the waiting records, unless `pauseReason` says it. */
            blockage: optional(struct(blockageFields)),
          }),
          PARTITIONS_PER_GROUP_MAX,
        ),
        /** Sent if the policy has no dead-letter topic because that was chosen, and not just because nobody has named one. */
        discardsFailedJobs: optional(boolean()),
      }),
      TOPICS_PER_GROUP_MAX,
    ),
    /** Sent if ACLs hide a topic of the group. */
    hidesTopics: optional(boolean()),
    /** Where the policy differs from the options of the members. */
    conflicts: optional(policyConflictsSchema),
    /** Whether the coordinator knows the group as paused. */
    isPaused: optional(boolean()),
    /** Whether the coordinator knows the policy as pinned. */
    isPinned: optional(boolean()),
    /** Sent if the group is paused, but a leader may still deliver, even in a topic that ACLs hide. */
    isPausing: optional(boolean()),
  }),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND', 'INCONSISTENT_GROUP_PROTOCOL'],
})

export const resetQueue = defineApi({
  key: 147,
  name: 'reset-queue',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc:
    'Sets the start offsets of a share group without members, and forgets the delivery counts of those partitions: all of them or ' +
    'none. Creates the group if needed.',
  request: struct({
    groupId: groupIdSchema,
    /** The partitions to reset. */
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The next offset to deliver. */
        startOffset: offsetSchema,
      }),
      PARTITIONS_PER_GROUP_MAX,
    ),
    /** Only a client of 0.6.0 sends it, to cancel a job in a queue that does not exist. The request is then refused. */
    isProvisional: optional(boolean()),
  }),
  response: struct({}),
  errors: [
    ...COORDINATOR_ERRORS,
    'INCONSISTENT_GROUP_PROTOCOL',
    'INVALID_CONFIG',
    'INVALID_TOPIC',
    'NON_EMPTY_GROUP',
    'UNKNOWN_TOPIC_ID',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'GROUP_MAX_SIZE_REACHED',
    'UNSUPPORTED_VERSION',
  ],
})

export const deleteQueue = defineApi({
  key: 148,
  name: 'delete-queue',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Deletes a share group without members, or only its state for some topics. The records stay in their topics.',
  request: struct({
    groupId: groupIdSchema,
    /** null deletes the group. */
    topics: nullable(topicNamesSchema),
  }),
  response: struct({}),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND', 'INCONSISTENT_GROUP_PROTOCOL', 'NON_EMPTY_GROUP'],
})
