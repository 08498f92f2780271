// The requests of an unclean election, which gives a leaderless partition a leader that may lack committed records (ADR 67). An admin
// client first requests plans, which say who would be elected and what would be lost, and then sends back the plans that the operator
// accepts. To choose the best log, the active controller asks the brokers with `describe-log-ends`.
import { boolean, integer, list, nullable, struct, text } from '../../base/schema.ts'
import {
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../model/limits.ts'
import {
  ELECTION_PAGE_PARTITIONS_MAX,
  ELECTION_PLAN_FIELDS,
  ELECTION_STANDBY_FIELDS,
  electionPlanSchema,
  logReportSchema,
} from '../../model/unclean-election.ts'
import { defineApi } from './api.ts'
import { partitionElectionSchema } from './elect-leaders.ts'
import { errorOrNoneSchema } from './error-schema.ts'

export const describeLogEnds = defineApi({
  key: 230,
  name: 'describe-log-ends',
  effect: 'read',
  version: 0,
  caller: 'peer',
  servedBy: 'broker',
  oneWay: false,
  doc: 'Reports the logs of partitions without a leader to the active controller.',
  request: struct({
    /** The broker reports nothing before it has applied this metadata offset. */
    metadataOffset: metadataOffsetSchema,
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch in which the partition has no leader. */
        leaderEpoch: leaderEpochSchema,
      }),
      ELECTION_PAGE_PARTITIONS_MAX,
    ),
  }),
  response: struct({
    /** In the order of the request. */
    partitions: list(
      struct({
        /** Whether the log is not open yet, or may still change. The controller then asks again. */
        isPending: boolean(),
        /** null if the log is pending, or too corrupt to open. */
        log: nullable(logReportSchema),
      }),
      ELECTION_PAGE_PARTITIONS_MAX,
    ),
  }),
  errors: [],
})

export const planUncleanElections = defineApi({
  key: 231,
  name: 'plan-unclean-elections',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'controller through any broker',
  oneWay: false,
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
  oneWay: false,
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
