// The messages between a consumer and its group's coordinator. As in KIP-848, a member joins and gets its assignment through heartbeats.
// The coordinator also pushes `group-changed`, so that a rebalance does not wait for the heartbeat interval.
//
// Consumers and admin clients commit and read offsets as with Kafka's OffsetCommit and OffsetFetch. The released names call a committed
// offset a position. A replay sends dead letters (copies of records whose handling failed for good) to their group again, through its retry
// topic. A recovery rebuilds a cluster from an older copy of its data.
import {
  boolean,
  integer,
  list,
  nullable,
  oneOf,
  optional,
  struct,
  text,
  withOmittedFallback,
} from '../../base/schema.ts'
import { ASSIGNORS, GROUP_NAME_PATTERN } from '../../model/group-names.ts'
import {
  INT32_MAX,
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import {
  GROUP_NAME_MAX_CHARACTERS,
  OFFSET_METADATA_MAX_CHARACTERS,
  PARTITIONS_PER_GROUP_MAX,
  PARTITIONS_PER_REQUEST_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  RACK_MAX_CHARACTERS,
  TOPIC_NAME_MAX_CHARACTERS,
  TOPICS_PER_GROUP_MAX,
} from '../../model/limits.ts'
import { coordinatorPositionSchema } from '../../model/recovery.ts'
import { defineApi, errorOrNoneSchema, type RequestOf } from './api.ts'
import { producerEpochSchema, producerIdSchema, transactionalIdSchema } from './transactions.ts'

export const groupIdSchema = text(GROUP_NAME_MAX_CHARACTERS)
export const memberIdSchema = text(GROUP_NAME_MAX_CHARACTERS, GROUP_NAME_PATTERN)
export const memberEpochSchema = integer(0, INT32_MAX)
export const wallTimeSchema = integer(0, Number.MAX_SAFE_INTEGER)
export const topicNamesSchema = list(text(TOPIC_NAME_MAX_CHARACTERS), TOPICS_PER_GROUP_MAX)

export const partitionSetSchema = list(
  struct({ topicId: topicIdSchema, partitions: list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX) }),
  TOPICS_PER_GROUP_MAX,
)

export const assignmentSchema = list(
  struct({
    /** The name of the topic. */
    topic: text(TOPIC_NAME_MAX_CHARACTERS),
    topicId: topicIdSchema,
    /** Partition numbers, ascending; never empty. */
    partitions: list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX),
  }),
  TOPICS_PER_GROUP_MAX,
)

const committedOffsetFields = {
  /** The name of the topic. */
  topic: text(TOPIC_NAME_MAX_CHARACTERS),
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The next offset to process. */
  offset: offsetSchema,
  /** The leader epoch of the record before the offset; -1 if unknown. */
  leaderEpoch: leaderEpochOrNoneSchema,
  /** The time of the last commit, by the coordinator's clock. */
  committedAtMs: wallTimeSchema,
} as const

export const committedOffsetsSchema = list(struct(committedOffsetFields), PARTITIONS_PER_GROUP_MAX)

/** Errors of every coordinator request. All but an invalid group id are retriable after rediscovering the coordinator. */
export const COORDINATOR_ERRORS = [
  'INVALID_GROUP_ID',
  'NOT_COORDINATOR',
  'COORDINATOR_LOAD_IN_PROGRESS',
  'COORDINATOR_NOT_AVAILABLE',
] as const

export const CREATE_COORDINATOR_TOPIC_ERRORS = [
  'UNSUPPORTED_VERSION',
  'INVALID_PARTITIONS',
  'INVALID_REPLICATION_FACTOR',
  'BROKER_FENCED',
] as const

export const findCoordinator = defineApi({
  key: 10,
  name: 'find-coordinator',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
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

export const commitPositions = defineApi({
  key: 8,
  name: 'commit-positions',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Commits offsets of a group, and responds when all in-sync replicas have them.',
  request: struct({
    groupId: groupIdSchema,
    /** null for an admin commit, which creates the group if needed and fails with NON_EMPTY_GROUP while it has members. */
    member: nullable(
      struct({
        memberId: memberIdSchema,
        /**
         * Any member epoch since the member was assigned the partition is accepted, so a commit does not fail because a
         * concurrent heartbeat raised the epoch.
         */
        memberEpoch: memberEpochSchema,
      }),
    ),
    /**
     * Commits the initial offsets of all partitions of the subscribed topics, assigned or not. Applied per topic, and only if it
     * has no committed offsets yet. So if only some partitions of a topic lack an offset, they were added later.
     */
    initial: boolean(),
    /** The offsets, one per partition. */
    positions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The next offset to process. */
        offset: offsetSchema,
        /** The leader epoch of the record before the offset; -1 if unknown. */
        leaderEpoch: leaderEpochOrNoneSchema,
        /** Whether the offset may decrease, as after a seek. Otherwise a lower one is a stale commit and a no-op. */
        rewind: boolean(),
        /** Stored with the offset until the next commit. */
        metadata: optional(text(OFFSET_METADATA_MAX_CHARACTERS)),
      }),
      PARTITIONS_PER_REQUEST_MAX,
    ),
    /**
     * The producer whose transaction the offsets join; they take effect when it commits. `member` may then be null even while the
     * group has members.
     */
    transaction: withOmittedFallback(
      nullable(
        struct({
          transactionalId: transactionalIdSchema,
          producerId: producerIdSchema,
          producerEpoch: producerEpochSchema,
        }),
      ),
      null,
    ),
  }),
  response: struct({
    /** In the order of the request. STALE_MEMBER_EPOCH: the partition was reassigned. OFFSET_OUT_OF_RANGE: beyond the log end. */
    positions: list(struct({ error: errorOrNoneSchema }), PARTITIONS_PER_REQUEST_MAX),
  }),
  errors: [
    ...COORDINATOR_ERRORS,
    'UNKNOWN_MEMBER_ID',
    'FENCED_MEMBER_EPOCH',
    'NON_EMPTY_GROUP',
    'GROUP_MAX_SIZE_REACHED',
    'STALE_MEMBER_EPOCH',
    'OFFSET_OUT_OF_RANGE',
    'UNKNOWN_TOPIC_ID',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'PRODUCER_FENCED',
    'INVALID_PRODUCER_EPOCH',
    'INVALID_PRODUCER_ID_MAPPING',
    'TRANSACTION_ABORTABLE',
    'CONCURRENT_TRANSACTIONS',
    'POLICY_VIOLATION',
  ],
})

export const fetchPositions = defineApi({
  key: 9,
  name: 'fetch-positions',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Returns the committed offsets of a group, including every commit accepted before this request.',
  request: struct({
    groupId: groupIdSchema,
    /** null for all topics. */
    topics: nullable(partitionSetSchema),
    /** Whether to wait briefly for transactions with pending offsets of these partitions, then fail with UNSTABLE_OFFSET_COMMIT. */
    requireStable: withOmittedFallback(boolean(), false),
  }),
  response: struct({
    /** Only partitions with a committed offset. Unknown groups and deleted topics have none. */
    positions: list(
      struct({
        ...committedOffsetFields,
        /** The metadata of the last commit. Sent only for the groups in which replays of dead letters store their progress. */
        metadata: optional(text(OFFSET_METADATA_MAX_CHARACTERS)),
      }),
      PARTITIONS_PER_GROUP_MAX,
    ),
    /** Whether an earlier group of this name left progress in a retry topic. An initial commit for that topic takes it over. */
    hasRetryProgress: withOmittedFallback(boolean(), false),
    /** Always true for the group of a replay. A client of 0.6.0 stores no `metadata` without it. */
    keepsMetadata: optional(boolean()),
    /** Lets a member find out later whether a recovery has undone these offsets. */
    coordinatorPosition: optional(coordinatorPositionSchema),
  }),
  errors: [...COORDINATOR_ERRORS, 'UNSTABLE_OFFSET_COMMIT'],
})

/**
 * Lets a client wait until a group has processed certain records (ADR 76). Meanwhile the coordinator sends `offsets-awaited` to the members
 * that own those partitions, so that they commit as soon as they get there, and not at their next interval.
 */
export const awaitOffsets = defineApi({
  key: 93,
  name: 'await-offsets',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Waits until a group has committed any one of the offsets, and returns its committed offsets. It ends an earlier wait of this connection for the same group and topic.',
  request: struct({
    groupId: groupIdSchema,
    topicId: topicIdSchema,
    /** The awaited offsets, one per partition. */
    offsets: list(
      struct({
        partition: partitionIndexSchema,
        /** The lowest committed offset that ends the wait. */
        offset: offsetSchema,
      }),
      PARTITIONS_PER_TOPIC_MAX,
    ),
    /** The longest wait. A coordinator with too many waiting requests responds at once. */
    maxWaitMs: integer(0, 30_000),
  }),
  response: struct({
    /** The requested partitions that have a committed offset, whether or not it is the awaited one. */
    positions: list(
      struct({
        partition: partitionIndexSchema,
        /** The next offset to process. */
        offset: offsetSchema,
        /** The leader epoch of the record before the offset; -1 if unknown. */
        leaderEpoch: leaderEpochOrNoneSchema,
      }),
      PARTITIONS_PER_TOPIC_MAX,
    ),
  }),
  errors: [...COORDINATOR_ERRORS, 'UNKNOWN_TOPIC_ID', 'INCONSISTENT_GROUP_PROTOCOL'],
})

export const offsetsAwaited = defineApi({
  key: 94,
  name: 'offsets-awaited',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'client',
  oneWay: true,
  doc: 'Asks a member to commit as soon as it has reached one of the offsets. It holds until the next such message or heartbeat of the member, and may be ignored.',
  request: struct({
    groupId: groupIdSchema,
    memberId: memberIdSchema,
    /** The partitions that the member owns, or is about to be assigned, for which a client waits. */
    offsets: list(
      struct({
        /** The name of the topic. */
        topic: text(TOPIC_NAME_MAX_CHARACTERS),
        partition: partitionIndexSchema,
        /** The lowest committed offset that ends a wait. */
        offset: offsetSchema,
      }),
      PARTITIONS_PER_GROUP_MAX,
    ),
  }),
  response: struct({}),
  errors: [],
})

export type AwaitedOffsets = RequestOf<typeof offsetsAwaited>['offsets']
