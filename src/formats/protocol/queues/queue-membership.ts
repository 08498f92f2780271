// The requests with which a worker joins and leaves a queue (a share group) at the group's coordinator. The options that it sends when it
// joins become the queue's policy: the settings in effect for its topics. The worker gets its records from the partition leaders.
import { boolean, integer, list, nullable, oneOf, optional, struct, text } from '../../../base/schema.ts'
import { GROUP_NAME_MAX_CHARACTERS, TOPICS_PER_GROUP_MAX } from '../../../model/limits.ts'
import { RESETTABLE_OPTIONS } from '../../../model/queues/queue-policy.ts'
import { coordinatorPositionSchema } from '../../../model/recovery.ts'
import { defineApi } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema, memberIdSchema } from '../groups/group-schemas.ts'
import {
  policyConflictsSchema,
  queueOptionsSchema,
  queueStartSchema,
  queueTopicSchema,
} from './queue-schemas.ts'

export const queueHeartbeat = defineApi({
  key: 140,
  name: 'queue-heartbeat',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc:
    'Joins a share group at its coordinator, or keeps the membership alive. There is no assignment: a native member fetches from ' +
    'every partition of its topics.',
  request: struct({
    groupId: groupIdSchema,
    /** Chosen by the member. An unknown id joins. */
    memberId: memberIdSchema,
    clientId: text(GROUP_NAME_MAX_CHARACTERS),
    /** The subscribed topics. */
    topics: list(
      struct({
        /** The name of the topic. */
        topic: queueTopicSchema,
        /** Where the group begins if it is new to the topic. null: as its config says, or else at the log start. */
        from: nullable(queueStartSchema),
        /** Replaces the `deadLetterTopic` of `options` for this topic. A coordinator that sends no `conflicts` ignores it. */
        deadLetterTopic: optional(queueTopicSchema),
      }),
      TOPICS_PER_GROUP_MAX,
    ),
    /**
     * When the member joins, these replace the group's options for its topics. A null option leaves it to the group config.
     * null instead of all options keeps the group's policy as it is.
     */
    options: nullable(queueOptionsSchema),
    /**
     * The `coordinatorPosition` with which the member joined. If a recovery has undone that subscription, the group begins no later
     * than at the first record that was written after the recovery.
     */
    joinedAt: optional(coordinatorPositionSchema),
    /**
     * The fields of `options` that the member has no wish for. The group keeps their values, and takes a `deadLetterTopic` only for a topic
     * for which nobody has chosen one. A coordinator of 0.6.0 ignores this list, so the member sends the values that are in effect.
     */
    leftOut: optional(list(oneOf(RESETTABLE_OPTIONS), RESETTABLE_OPTIONS.length)),
  }),
  response: struct({
    /** The wait until the next heartbeat. */
    heartbeatIntervalMs: integer(1, 3_600_000),
    /**
     * Where the policy differs from this member's options; when it joins, also from those of the other members of its topics. Absent
     * only from a coordinator that ignores jitter, order and limits.
     */
    conflicts: optional(policyConflictsSchema),
    /** Always true. A client of 0.6.0 refuses the `burst` of a rate limit without it. */
    supportsBurst: optional(boolean()),
    /** The member sends the value from its join back as `joinedAt`. */
    coordinatorPosition: optional(coordinatorPositionSchema),
  }),
  errors: [
    ...COORDINATOR_ERRORS,
    'INCONSISTENT_GROUP_PROTOCOL',
    'GROUP_MAX_SIZE_REACHED',
    'INVALID_CONFIG',
    'INVALID_TOPIC',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'UNSUPPORTED_VERSION',
  ],
})

export const leaveQueue = defineApi({
  key: 141,
  name: 'leave-queue',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Removes a member from a share group. It succeeds for an unknown member too.',
  request: struct({ groupId: groupIdSchema, memberId: memberIdSchema }),
  response: struct({}),
  errors: COORDINATOR_ERRORS,
})
