// The messages between a consumer and its group's coordinator. As in KIP-848, a member joins and gets its assignment through heartbeats.
// The coordinator also pushes `group-changed`, so that a rebalance does not wait for the heartbeat interval.
import { boolean, integer, nullable, oneOf, struct, text } from '../../../base/schema.ts'
import { ASSIGNORS } from '../../../model/group-names.ts'
import {
  INT32_MAX,
  leaderEpochSchema,
  nodeIdSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import { GROUP_NAME_MAX_CHARACTERS, RACK_MAX_CHARACTERS } from '../../../model/limits.ts'
import { defineApi } from '../api.ts'
import {
  assignmentSchema,
  COORDINATOR_ERRORS,
  groupIdSchema,
  memberEpochSchema,
  memberIdSchema,
  partitionSetSchema,
  topicNamesSchema,
} from './group-schemas.ts'

export const findCoordinator = defineApi({
  key: 10,
  name: 'find-coordinator',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Finds the coordinator of a group: the leader of its partition of `__consumer_offsets`. Any broker can respond.',
  request: struct({
    groupId: groupIdSchema,
    /** Whether to create `__consumer_offsets` if it is missing, instead of failing with GROUP_ID_NOT_FOUND. */
    create: boolean(),
  }),
  response: struct({
    brokerId: nodeIdSchema,
    /** The topic id of `__consumer_offsets`. The leader of the group's partition in it is the coordinator. */
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    leaderEpoch: leaderEpochSchema,
  }),
  errors: [
    'INVALID_GROUP_ID',
    'COORDINATOR_NOT_AVAILABLE',
    'GROUP_ID_NOT_FOUND',
    'BROKER_FENCED',
    'UNSUPPORTED_VERSION',
    'INVALID_PARTITIONS',
    'INVALID_REPLICATION_FACTOR',
  ],
})

export const groupHeartbeat = defineApi({
  key: 68,
  name: 'group-heartbeat',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Joins a group, binds the member to this connection, and returns its assignment. A member has one heartbeat in flight, and may retry one that failed.',
  request: struct({
    groupId: groupIdSchema,
    memberId: memberIdSchema,
    /** From the last response, or 0 to join. After FENCED_MEMBER_EPOCH or UNKNOWN_MEMBER_ID, drop all partitions and rejoin. */
    memberEpoch: memberEpochSchema,
    instanceId: nullable(memberIdSchema),
    clientId: text(GROUP_NAME_MAX_CHARACTERS),
    /** The member's rack; null if it has none. */
    rack: nullable(text(RACK_MAX_CHARACTERS)),
    /** The subscribed topics, which need not exist yet. */
    topics: topicNamesSchema,
    /** The preferred assignor, or null. The group uses the one that most members prefer; `uniform` wins a tie. */
    assignor: nullable(oneOf(ASSIGNORS)),
    /** How long the member may take to revoke a partition before it is removed from the group. */
    rebalanceTimeoutMs: integer(1, INT32_MAX),
    /** The assignment from the last response, plus partitions that the member has not yet revoked. Empty when joining. */
    owned: partitionSetSchema,
  }),
  response: struct({
    /** The new member epoch, from 1. It does not advance while the member has partitions to revoke. */
    memberEpoch: memberEpochSchema,
    /** Milliseconds until the next heartbeat, unless something changes. */
    heartbeatIntervalMs: integer(1, INT32_MAX),
    /** Milliseconds without a heartbeat after which the member is removed. */
    sessionTimeoutMs: integer(1, INT32_MAX),
    /** All partitions that the member may consume. It must stop and commit any others, then heartbeat at once without them. */
    assignment: assignmentSchema,
    /** Subscribed topics that do not exist. */
    missingTopics: topicNamesSchema,
  }),
  errors: [
    ...COORDINATOR_ERRORS,
    'UNKNOWN_MEMBER_ID',
    'FENCED_MEMBER_EPOCH',
    'UNRELEASED_INSTANCE_ID',
    'FENCED_INSTANCE_ID',
    'INCONSISTENT_GROUP_PROTOCOL',
    'GROUP_MAX_SIZE_REACHED',
    'INVALID_TOPIC',
    'INVALID_REQUEST',
  ],
})

/** Tells a member to heartbeat now. It carries no assignment, so it cannot contradict a heartbeat response. */
export const groupChanged = defineApi({
  key: 14,
  name: 'group-changed',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'client',
  oneWay: true,
  doc: 'The coordinator has an update for a member, or has resigned. The member sends a heartbeat at once, or right after the one in flight.',
  request: struct({ groupId: groupIdSchema, memberId: memberIdSchema }),
  response: struct({}),
  errors: [],
})

export const leaveGroup = defineApi({
  key: 13,
  name: 'leave-group',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Ends a membership. It succeeds for an unknown member too.',
  request: struct({
    groupId: groupIdSchema,
    memberId: memberIdSchema,
    /** For a static member: keeps its partitions for one session timeout, for a member with the same instance id. */
    willReturn: boolean(),
  }),
  response: struct({}),
  errors: COORDINATOR_ERRORS,
})
