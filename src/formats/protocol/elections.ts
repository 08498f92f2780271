// The requests with which an admin client moves the leadership of partitions. Any broker forwards them to the active controller.
//
// An unclean election gives a leaderless partition a leader that may lack committed records (ADR 67). The client first requests plans,
// which say who would be elected and what would be lost, and then sends back the plans that the operator accepts.
import { boolean, integer, list, nullable, oneOf, struct, text } from '../../base/schema.ts'
import {
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionIndexSchema,
} from '../../model/id-schemas.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../model/limits.ts'
import {
  ELECTION_PAGE_PARTITIONS_MAX,
  ELECTION_PLAN_FIELDS,
  ELECTION_STANDBY_FIELDS,
  electionPlanSchema,
} from '../../model/unclean-election.ts'
import { defineApi, errorOrNoneSchema } from './api.ts'

const partitionElectionSchema = struct({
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

export const planUncleanElections = defineApi({
  key: 231,
  name: 'plan-unclean-elections',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  doc: 'Reports which replicas unclean elections would choose, and what the others would lose. Forwarded to the active controller.',
  request: struct({
    /** null: all topics, including internal ones. */
    topic: nullable(text(1_000)),
    /** Partitions of `topic`; null: all of them, or without a topic all that have no leader. */
    partitions: nullable(list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX)),
    /** The replica to elect; null: the one with the most recent log. */
    replica: nullable(nodeIdSchema),
    /** The last partition of the previous page; null for the first page. */
    after: nullable(
      struct({
        /** The name of its topic. */
        topic: text(1_000),
        partition: partitionIndexSchema,
      }),
    ),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    /** Ordered by topic name and partition. */
    plans: list(
      struct({
        ...ELECTION_PLAN_FIELDS,
        /** Why no replica can be elected now. */
        error: errorOrNoneSchema,
        ...ELECTION_STANDBY_FIELDS,
      }),
      ELECTION_PAGE_PARTITIONS_MAX,
    ),
    /** Whether another page follows. */
    hasMore: boolean(),
  }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_TOPIC',
    'INVALID_REQUEST',
    'ELIGIBLE_LEADERS_NOT_AVAILABLE',
    'ELECTION_NOT_NEEDED',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})

export const electUncleanLeaders = defineApi({
  key: 232,
  name: 'elect-unclean-leaders',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  respondsAfterApply: true,
  doc: 'Carries out planned unclean elections, except those that would now lose more. Forwarded to the active controller.',
  request: struct({
    /** As plan-unclean-elections returned them. */
    plans: list(electionPlanSchema, ELECTION_PAGE_PARTITIONS_MAX),
    timeoutMs: integer(0, 300_000),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** In the order of the request. */
    partitions: list(partitionElectionSchema, ELECTION_PAGE_PARTITIONS_MAX),
  }),
  errors: [
    'UNKNOWN_TOPIC_OR_PARTITION',
    'INVALID_REQUEST',
    'ELIGIBLE_LEADERS_NOT_AVAILABLE',
    'ELECTION_NOT_NEEDED',
    'NOT_CONTROLLER',
    'REQUEST_TIMED_OUT',
  ],
})
