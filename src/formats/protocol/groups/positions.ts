// The requests with which consumers and admin clients commit and read a group's offsets at its coordinator, like Kafka's OffsetCommit and
// OffsetFetch. The released names call a committed offset a position.
import { boolean, list, nullable, optional, struct, text, withOmittedFallback } from '../../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import {
  OFFSET_METADATA_MAX_CHARACTERS,
  PARTITIONS_PER_GROUP_MAX,
  PARTITIONS_PER_REQUEST_MAX,
} from '../../../model/limits.ts'
import { coordinatorPositionSchema } from '../../../model/recovery.ts'
import { defineApi } from '../api.ts'
import { errorOrNoneSchema } from '../error-schema.ts'
import {
  producerEpochSchema,
  producerIdSchema,
  transactionalIdSchema,
} from '../transactions/transaction-schemas.ts'
import {
  COORDINATOR_ERRORS,
  committedOffsetFields,
  groupIdSchema,
  memberEpochSchema,
  memberIdSchema,
  partitionSetSchema,
} from './group-schemas.ts'

export const commitPositions = defineApi({
  key: 8,
  name: 'commit-positions',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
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
  oneWay: false,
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
