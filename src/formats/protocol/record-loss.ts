// The requests with which an operator's admin client gives up corrupt records that no repair can bring back. It first asks brokers which
// offsets of a partition are corrupt. It then has the leader replace those offsets with empty batches, so that consumers can read past
// them.
import { boolean, list, oneOf, optional, struct } from '../../base/schema.ts'
import { nodeIdSchema, offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { NODES_MAX } from '../../model/limits.ts'
import { defineApi } from './api.ts'

/** The most corrupt ranges in one message. A log with more of them takes several requests. */
export const LOST_RANGES_MAX = 1_000

const target = { topicId: topicIdSchema, partition: partitionIndexSchema } as const
const rangesSchema = list(
  struct({
    /** The first corrupt offset. */
    startOffset: offsetSchema,
    /** Exclusive. */
    endOffset: offsetSchema,
  }),
  LOST_RANGES_MAX,
)

export const describeCorruptRanges = defineApi({
  key: 233,
  name: 'describe-corrupt-ranges',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc: "Lists the offsets that are known to be corrupt in this broker's replica of a partition.",
  request: struct({
    ...target,
    /** Whether to ask the other replicas and the standbys for these offsets. */
    comparesCopies: optional(boolean()),
  }),
  response: struct({
    brokerId: nodeIdSchema,
    logEndOffset: offsetSchema,
    /** The corrupt offsets. */
    ranges: rangesSchema,
    /** With `comparesCopies`, if there are corrupt offsets and other copies. */
    copies: optional(
      list(
        struct({
          brokerId: nodeIdSchema,
          /** Whether the broker is a standby. */
          isStandby: boolean(),
          /** `has-records`: it has some of the offsets, and knows of no damage in them. `unknown`: it did not respond. */
          state: oneOf(['has-records', 'lacks-records', 'unknown']),
        }),
        NODES_MAX,
      ),
    ),
  }),
  errors: ['UNKNOWN_TOPIC_ID', 'NOT_LEADER_OR_FOLLOWER'],
})

export const acceptRecordLoss = defineApi({
  key: 234,
  name: 'accept-record-loss',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  oneWay: false,
  doc:
    'Replaces the listed corrupt ranges of a partition that this broker leads by empty batches. Refused while another copy may ' +
    'have the records, or if the damage has grown beyond a listed range. Ranges that are intact again are ignored.',
  request: struct({
    ...target,
    /** The offsets to give up, from describe-corrupt-ranges. */
    ranges: rangesSchema,
  }),
  response: struct({}),
  errors: [
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'POLICY_VIOLATION',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
  ],
})
