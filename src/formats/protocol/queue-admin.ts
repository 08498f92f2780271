// The requests with which admin clients list, describe, reset and delete queues (share groups) at their coordinators. A queue's policy is
// the settings in effect for one of its topics, such as the lock duration. Joining members set it, unless it is pinned. A status describes
// one share partition. A job is a record of a queue, and a dead letter is the copy of a job that has failed for good.

import { boolean, integer, list, nullable, oneOf, optional, struct, text } from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  GROUPS_PER_PARTITION_MAX,
  MEMBERS_PER_GROUP_MAX,
  PARTITIONS_PER_GROUP_MAX,
  TOPICS_PER_GROUP_MAX,
} from '../../model/limits.ts'
import { SHARE_HOLD_REASONS, SHARE_PAUSE_REASONS, unfinishedCount } from '../../model/queues/share-state.ts'
import { countSchema, DETAIL_MAX_CHARACTERS, defineApi, type ResponseOf } from './api.ts'
import { COORDINATOR_ERRORS, groupIdSchema, memberIdSchema, topicNamesSchema } from './groups.ts'
import { blockageFields, policyConflictsSchema, queuePolicySchema, queueTopicSchema } from './queues.ts'

export const shareSummaryFields = {
  /** Every record below this offset is finished. */
  startOffset: offsetSchema,
  /** No record from this offset on has been delivered. */
  endOffset: offsetSchema,
  /** Records that were delivered before, and are ready for another attempt. */
  availableCount: countSchema,
  /** Records that members hold. */
  acquiredCount: countSchema,
  /** Records that wait for their next attempt. */
  backoffCount: countSchema,
  /** Records that wait for their dead letter to be written. */
  archivingCount: countSchema,
} as const

export const shareStatusSchema = struct({
  ...shareSummaryFields,
  /** The limit that keeps new records from being delivered; null if there is none. */
  pauseReason: nullable(oneOf(SHARE_PAUSE_REASONS)),
  /** Why the dead letters cannot be written; null while they can. */
  deadLetterError: nullable(text(DETAIL_MAX_CHARACTERS)),
  /** Whether the leader has stopped delivering because the group is paused. Absent in a stored status. */
  isPaused: optional(boolean()),
  /** The policy that holds back the waiting records. */
  hold: optional(
    struct({
      /** The policy. */
      reason: oneOf(SHARE_HOLD_REASONS),
      /** With `key-order`: the unfinished record that the most others wait for. */
      blockingOffset: optional(offsetSchema),
      /** With `key-order`: how many records are known to wait for it. */
      blockedCount: optional(countSchema),
      /** With `key-order`: whether the leader looks no further ahead. */
      isLookaheadFull: optional(boolean()),
    }),
  ),
})

export const listQueues = defineApi({
  key: 145,
  name: 'list-queues',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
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
  doc: 'Deletes a share group without members, or only its state for some topics. The records stay in their topics.',
  request: struct({
    groupId: groupIdSchema,
    /** null deletes the group. */
    topics: nullable(topicNamesSchema),
  }),
  response: struct({}),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND', 'INCONSISTENT_GROUP_PROTOCOL', 'NON_EMPTY_GROUP'],
})

export const ORDER_CHECK_TIMEOUT_MS = 5_000
export const ORDER_CHECK_CONCURRENCY = 8

export interface TopicGrowth {
  readonly topic: string
  /** The new total number of partitions. */
  readonly partitions: number
}

type Description = ResponseOf<typeof describeQueue>

/**
 * The partitions whose unfinished jobs could be overtaken, if those jobs have keys. A partition with an unknown backlog is included. A
 * queue orders jobs by key only within a partition, and added partitions move keys. So the admin client and the Kafka listener both describe
 * a topic's queues before it grows, and warn by this rule.
 */
export function orderedBacklogs(
  { topics }: Description,
  { topic, partitions }: TopicGrowth,
): Description['topics'][number]['partitions'] {
  const found = topics.find((one) => one.topic === topic)
  if (!found?.policy.ordersByKey || found.partitions.length >= partitions) return []
  return found.partitions.filter(
    ({ status, undeliveredCount }) =>
      undeliveredCount !== 0 || (status !== null && unfinishedCount(status) > 0),
  )
}

export function describeOrderRisk(queue: string, topic: string): string {
  return `Queue "${queue}" orders jobs by key and has not drained "${topic}", so with more partitions a job can overtake an earlier one of its key.`
}

export function describeUncheckedOrder(reason: string): string {
  return `More partitions reorder the unfinished jobs of queues with orderByKey, and not all queues could be checked. ${reason}`
}
