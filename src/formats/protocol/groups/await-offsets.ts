// Lets a client wait until a consumer group has processed certain records (ADR 76). The client sends `await-offsets` to the group's
// coordinator, which responds once the group has committed one of the offsets. Meanwhile the coordinator sends `offsets-awaited` to the
// members that own those partitions, so that they commit as soon as they get there, and not at their next interval.
import { integer, list, struct, text } from '../../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../../model/id-schemas.ts'
import {
  PARTITIONS_PER_GROUP_MAX,
  PARTITIONS_PER_TOPIC_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
} from '../../../model/limits.ts'
import { defineApi, type RequestOf } from '../api.ts'
import { COORDINATOR_ERRORS, groupIdSchema, memberIdSchema } from './group-schemas.ts'

export const awaitOffsets = defineApi({
  key: 93,
  name: 'await-offsets',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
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
