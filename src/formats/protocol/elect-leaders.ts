// An admin client sends this request to move the leadership of partitions. Any broker forwards it to the active controller.
import { boolean, integer, list, nullable, oneOf, struct, text } from '../../base/schema.ts'
import {
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionIndexSchema,
} from '../../model/id-schemas.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../model/limits.ts'
import { defineApi } from './api.ts'
import { errorOrNoneSchema } from './error-schema.ts'

export const partitionElectionSchema = struct({
  partition: partitionIndexSchema,
  /** Why the election failed; null if the requested replica is the leader. */
  error: errorOrNoneSchema,
  leader: nullable(nodeIdSchema),
  leaderEpoch: leaderEpochSchema,
  /** Whether the leader may lack acknowledged records. */
  unclean: boolean(),
})

export const electLeaders = defineApi({
  key: 43,
  name: 'elect-leaders',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  oneWay: false,
  doc: 'Chooses the leader of partitions of a topic. Forwarded to the active controller.',
  request: struct({
    topic: text(1_000),
    /** null: all partitions of the topic. */
    partitions: nullable(list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX)),
    /**
     * `preferred`: the first replica of each partition. `replica`: the named replica. Both must be in the ISR. `unclean`: for a
     * partition without a leader, a replica that may lack acknowledged records; the missing records are lost.
     */
    election: oneOf(['preferred', 'replica', 'unclean']),
    /** The replica to elect. null for `preferred`; for `unclean`, null selects the live replica with the most recent log. */
    replica: nullable(nodeIdSchema),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    partitions: list(partitionElectionSchema, PARTITIONS_PER_TOPIC_MAX),
  }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC',
    'INVALID_REQUEST',
    'PREFERRED_LEADER_NOT_AVAILABLE',
    'ELIGIBLE_LEADERS_NOT_AVAILABLE',
    'ELECTION_NOT_NEEDED',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})
