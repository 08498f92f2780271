// The requests with which the console and admin clients get a summary (a survey) from one broker. Each replaces a request per partition or
// group, so that an open console page puts little load on the brokers.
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
import { GROUP_KINDS, GROUP_STATES } from '../../model/group-names.ts'
import {
  metadataOffsetSchema,
  nodeIdSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import {
  LAG_METRIC_PARTITIONS_MAX,
  STATS_RESPONSE_ROWS_MAX,
  TOPIC_NAME_MAX_CHARACTERS,
  TRAFFIC_HISTORY_STEPS,
} from '../../model/limits.ts'
import { type Finding, PROBLEM_SEVERITIES, type ProblemCode } from '../../model/problems.ts'
import { diskFaultSchema } from '../../model/vitals.ts'
import { defineApi, type ResponseOf } from './api.ts'
import { COORDINATOR_ERRORS, groupIdSchema } from './groups.ts'

const nonNegativeInteger = integer(0, Number.MAX_SAFE_INTEGER)
const topicName = text(TOPIC_NAME_MAX_CHARACTERS)

export const STORE_PROBLEM_MAX_CHARACTERS = 1_000

/** Partition health, best first. `at minimum`: a replica is out of sync and the ISR cannot lose another. */
export const PARTITION_CONDITIONS = [
  'healthy',
  'under-replicated',
  'at minimum',
  'below minimum',
  'offline',
] as const

/** Clients of 0.6.0 reject any other group health status, and read `falling behind` from a field of its own. */
const WIRE_HEALTH_STATUSES = ['ok', 'catching up', 'stalled', 'stopped'] as const

export const surveyBroker = defineApi({
  key: 120,
  name: 'survey-broker',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports the resource usage and traffic of this broker.',
  request: struct({}),
  response: struct({
    /** Software name and version. */
    software: text(200),
    /** Total disk space; null if unknown. */
    diskBytes: nullable(nonNegativeInteger),
    /** Free disk space; null if unknown. */
    diskFreeBytes: nullable(nonNegativeInteger),
    /** Resident memory of the process; null if unknown. */
    memoryBytes: nullable(nonNegativeInteger),
    /** Whether disk usage has passed the warning threshold. */
    isRoomScarce: boolean(),
    /** Whether the broker rejects records because its disk is full. */
    isDiskFull: boolean(),
    /** Number of corrupt or missing logs. */
    offlineLogs: nonNegativeInteger,
    /** Number of partitions that the broker leads. */
    leaders: nonNegativeInteger,
    /** The broker's monotonic clock, for computing rates. The counters restart with the broker. */
    clockMs: nonNegativeInteger,
    /** Records received from producers. */
    recordsIn: nonNegativeInteger,
    /** Records in the batches sent to consumers. */
    recordsOut: nonNegativeInteger,
    /** Bytes received from producers. */
    bytesIn: nonNegativeInteger,
    /** Bytes sent to consumers. */
    bytesOut: nonNegativeInteger,
    /** The part of the journal that no checkpoint has freed yet; null while the broker uses no journal. */
    journalBytes: withOmittedFallback(nullable(nonNegativeInteger), null),
    /** Whether the broker has begun a graceful shutdown. */
    isStopping: withOmittedFallback(boolean(), false),
    /** The most replicas that fit into the broker's memory; null if not reported. */
    replicasMax: withOmittedFallback(nullable(nonNegativeInteger), null),
    /** Why the broker cannot use its object store; absent if it can, or has none. */
    storeProblem: optional(text(STORE_PROBLEM_MAX_CHARACTERS)),
    /** How much of the free space new replicas may take; absent if it is unknown. */
    roomBytes: optional(nonNegativeInteger),
    /** Why the broker is sidelined, so that others do its work; absent if it is not. */
    diskFault: optional(diskFaultSchema),
  }),
  errors: [],
})

export const surveyTopics = defineApi({
  key: 121,
  name: 'survey-topics',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports the health of all topics, from the metadata of this broker.',
  request: struct({
    /** The `metadataOffset` of the previous response; null for the first request. */
    knownOffset: nullable(metadataOffsetSchema),
  }),
  response: struct({
    metadataOffset: metadataOffsetSchema,
    /** The topics, unordered; null if nothing has changed since `knownOffset`. */
    topics: nullable(
      list(
        struct({
          name: topicName,
          topicId: topicIdSchema,
          /** The number of partitions. */
          partitions: nonNegativeInteger,
          /** The number of non-observer replicas that the first partition has once its replicas have moved. */
          replicationFactor: nonNegativeInteger,
          /** Partitions without a leader. */
          offline: nonNegativeInteger,
          /** Online partitions with a replica outside the ISR. */
          underReplicated: nonNegativeInteger,
          /** The number of online partitions that would fall below min.insync.replicas if they lost another in-sync replica. */
          atMinimum: nonNegativeInteger,
          /** Online partitions that reject acks=all. */
          belowMinimum: nonNegativeInteger,
          /** The condition of the worst partition. */
          condition: oneOf(PARTITION_CONDITIONS),
          /** The first of the partitions with the worst health. */
          worstPartition: partitionIndexSchema,
        }),
        STATS_RESPONSE_ROWS_MAX,
      ),
    ),
  }),
  errors: ['BROKER_FENCED'],
})

export const surveyLogs = defineApi({
  key: 122,
  name: 'survey-logs',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports the sizes of the logs that this broker leads, or of all that it hosts.',
  request: struct({
    /** A topic name for one row per partition of that topic; null for one row per topic. */
    topic: nullable(topicName),
    /** true for one row per replica that the broker hosts, including followers and observers. */
    everyReplica: withOmittedFallback(boolean(), false),
  }),
  response: struct({
    /** Unordered. Logs that cannot be measured at the moment are omitted. */
    logs: list(
      struct({
        /** The name of the topic. */
        topic: topicName,
        /** null in a per-topic row. */
        partition: nullable(partitionIndexSchema),
        /** The number of partitions summed in this row. */
        partitions: nonNegativeInteger,
        /** Offsets from the log start to the high watermark. A compacted log has fewer records than that. */
        offsets: nonNegativeInteger,
        /** The size of the log on this broker's disk, counted from its first retained offset. */
        bytes: nonNegativeInteger,
        /** The size of the log in the object store; absent if it has nothing there. */
        remoteBytes: optional(nonNegativeInteger),
      }),
      STATS_RESPONSE_ROWS_MAX,
    ),
  }),
  errors: [],
})

export const surveyLags = defineApi({
  key: 123,
  name: 'survey-lags',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports the lag of the groups that this broker coordinates.',
  request: struct({
    /** Whether to measure the share groups too. */
    withQueues: optional(boolean()),
  }),
  response: struct({
    /** The groups, unordered. */
    groups: list(
      struct({
        groupId: groupIdSchema,
        /** `classic` if the group uses Kafka's classic protocol. */
        kind: oneOf(GROUP_KINDS),
        /** The group's state; `reconciling` means that a partition is moving to another member. */
        state: oneOf(GROUP_STATES),
        /** The number of members. */
        members: nonNegativeInteger,
        /** The group's health status, as in `vltava group describe`; see also `isFallingBehind`. */
        verdict: oneOf(WIRE_HEALTH_STATUSES),
        /** The subscribed topics; for a group without members, those with committed offsets. */
        topics: list(
          struct({
            /** The name of the topic. */
            topic: topicName,
            /** The lag in offsets; null if unknown for any partition. */
            lag: nullable(nonNegativeInteger),
            /** The age of the oldest unprocessed record; null if unknown. */
            lagMs: nullable(nonNegativeInteger),
            /** The oldest open transaction that stalls the group in this topic; null if none does. */
            stalledBy: withOmittedFallback(
              nullable(
                struct({
                  topicId: topicIdSchema,
                  partition: partitionIndexSchema,
                  /** The producer id in its batches. */
                  producerId: nonNegativeInteger,
                  /** The offset of its first record. */
                  firstOffset: nonNegativeInteger,
                  /** How long it has been open. */
                  ageMs: nonNegativeInteger,
                }),
              ),
              null,
            ),
          }),
          LAG_METRIC_PARTITIONS_MAX,
        ),
        /** Whether the group is behind and its lag grows. `verdict` then says `catching up`. */
        isFallingBehind: withOmittedFallback(boolean(), false),
        /** Sent if ACLs hide a topic that the group reads. */
        hidesTopics: optional(boolean()),
      }),
      LAG_METRIC_PARTITIONS_MAX,
    ),
    /** The number of committed offsets measured, which indicates the cost of the request. */
    positions: nonNegativeInteger,
    /** Whether groups were omitted because there are too many committed offsets. */
    isTruncated: boolean(),
    /** Sent if groups may be missing, because a partition of `__consumer_offsets` has no leader or is loading. */
    hasUnavailableGroups: optional(boolean()),
    /** With `withQueues`: one row for each topic of each share group, unordered. */
    queues: optional(
      list(
        struct({
          groupId: groupIdSchema,
          /** The name of the topic. */
          topic: topicName,
          /** The number of members that subscribe to the topic. */
          members: nonNegativeInteger,
          /** The unfinished records; null if unknown for any partition. */
          lag: nullable(nonNegativeInteger),
          /** The age of the oldest unfinished record; null if unknown. */
          lagMs: nullable(nonNegativeInteger),
        }),
        LAG_METRIC_PARTITIONS_MAX,
      ),
    ),
  }),
  errors: [],
})

export const TRAFFIC_COUNTERS = ['recordsIn', 'recordsOut', 'bytesIn', 'bytesOut'] as const

export type Traffic = Readonly<Record<(typeof TRAFFIC_COUNTERS)[number], number>>
export type TrafficStep = ResponseOf<typeof surveyTraffic>['steps'][number]

/** The console asks each broker, to chart the traffic of the last hour (ADR 46). */
export const surveyTraffic = defineApi({
  key: 124,
  name: 'survey-traffic',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports the traffic of this broker in the last hour, in total or for one topic.',
  request: struct({
    /** A topic name; null for all topics except the internal ones, including deleted ones. */
    topic: nullable(text(TOPIC_NAME_MAX_CHARACTERS)),
  }),
  response: struct({
    /** The broker's monotonic clock, for computing rates from the following counters. They restart with the broker. */
    clockMs: nonNegativeInteger,
    /** Records received from producers. */
    recordsIn: nonNegativeInteger,
    /** Records in the batches sent to consumers. */
    recordsOut: nonNegativeInteger,
    /** Bytes received from producers. */
    bytesIn: nonNegativeInteger,
    /** Bytes sent to consumers. */
    bytesOut: nonNegativeInteger,
    /** Oldest first and without gaps. The last step ends now. The traffic before the first is unknown. */
    steps: list(
      struct({
        /** The length of the step. The first and the last can be shorter than the others. */
        durationMs: nonNegativeInteger,
        /** Records received during the step. */
        recordsIn: nonNegativeInteger,
        /** Records sent during the step. */
        recordsOut: nonNegativeInteger,
        /** Bytes received during the step. */
        bytesIn: nonNegativeInteger,
        /** Bytes sent during the step. */
        bytesOut: nonNegativeInteger,
      }),
      // Leaves room for a later release with shorter steps.
      10 * TRAFFIC_HISTORY_STEPS,
    ),
  }),
  errors: ['UNKNOWN_TOPIC_OR_PARTITION'],
})

const figure = nullable(nonNegativeInteger)

export type GroupHistoryResponse = ResponseOf<typeof surveyGroupHistory>
export type GroupHistory = NonNullable<GroupHistoryResponse['history']>
export type GroupHistoryStep = GroupHistory['steps'][number]

/**
 * The history is a list of steps, each a short interval with the lag at its end. For a queue (a share group), a step also counts the jobs
 * and their attempts.
 */
export const surveyGroupHistory = defineApi({
  key: 299,
  name: 'survey-group-history',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Reports the last hour of a consumer group or a share group, at its coordinator.',
  request: struct({ groupId: groupIdSchema }),
  response: struct({
    /** null if `absence` says why there is none. */
    history: nullable(
      struct({
        /** The coordinator's monotonic clock, for computing rates from the counters of two responses. */
        clockMs: nonNegativeInteger,
        /** When the history began, or the share group was last reset, by that clock. Compare two responses only if it is equal. */
        continuousSinceMs: nonNegativeInteger,
        /** Counts the attempts that succeeded. */
        succeeded: nonNegativeInteger,
        /** Counts the attempts that failed. */
        failed: nonNegativeInteger,
        /** Counts the state writes whose attempts are unknown. If it has grown, the other two counters have missed attempts. */
        uncountedWrites: nonNegativeInteger,
        /** Oldest first and without gaps. The last step ends now, and has only `succeeded` and `failed`. null stands for unknown. */
        steps: list(
          struct({
            /** The length of the step. */
            durationMs: nonNegativeInteger,
            /** At the end of the step: the lag of a consumer group, or the unfinished records of a share group. */
            lag: figure,
            /** At the end of the step: the highest time lag of a consumer group. */
            lagMs: figure,
            /** At the end of the step: the records of a share group in backoff. */
            backoff: figure,
            /** The offsets that were added to the topics of a share group during the step. */
            added: figure,
            /** The offsets that a share group finished during the step. */
            finished: figure,
            /** The attempts that succeeded during the step. */
            succeeded: figure,
            /** The attempts that failed during the step. */
            failed: figure,
          }),
          // Leaves room for a later release with shorter steps.
          10 * TRAFFIC_HISTORY_STEPS,
        ),
      }),
    ),
    /** `budget`: the coordinator has no memory for this history. `acls`: it includes a topic that the caller may not describe. */
    absence: optional(oneOf(['budget', 'acls'])),
  }),
  errors: [...COORDINATOR_ERRORS, 'GROUP_ID_NOT_FOUND'],
})

export const PROBLEM_TEXT_MAX_CHARACTERS = 2_000
/** Leaves room for a hundred codes, each with its examples and a count of the rest. */
export const PROBLEMS_PER_RESPONSE_MAX = 1_000
export const PROBLEM_SURVEY_WAIT_MAX_MS = 10_000

const problemText = text(PROBLEM_TEXT_MAX_CHARACTERS)

/**
 * A client's health check collects the problems that each node sees from the inside (ADR 72). A broker also relays this request to
 * controllers on behalf of the client.
 */
export const surveyProblems = defineApi({
  key: 125,
  name: 'survey-problems',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'node',
  doc: 'Reports the problems that this node knows of, each with its cause and remedy.',
  request: struct({
    /** How long a broker may wait for other nodes. It reports the queues that it could not measure by then as unchecked. */
    waitMs: integer(0, PROBLEM_SURVEY_WAIT_MAX_MS),
    /** Set by a broker that asks a controller for its client. The response then covers only the node's certificate, memory, disk and tasks. */
    isRelayed: boolean(),
  }),
  response: struct({
    /** The worst first. After a few problems with one code, a last entry counts the rest. */
    problems: list(
      struct({
        /** What the problem is about. Later releases may add codes, which a client shows like the others. */
        code: text(100),
        /** The status that the problem gives the cluster. */
        severity: oneOf(PROBLEM_SEVERITIES),
        /** The cause. Only a summary if it names a topic or group that the caller may not describe. */
        message: problemText,
        /** The remedy. */
        advice: problemText,
        /** The arguments of a `vltava` command; null if none helps. */
        command: nullable(problemText),
        /** What the problem is about. Absent from a summary. */
        subject: optional(
          struct({
            topic: optional(problemText),
            partition: optional(partitionIndexSchema),
            group: optional(problemText),
            queue: optional(problemText),
            nodeId: optional(nodeIdSchema),
          }),
        ),
      }),
      PROBLEMS_PER_RESPONSE_MAX,
    ),
  }),
  errors: [],
})

export type ReportedProblem = ResponseOf<typeof surveyProblems>['problems'][number]

/** A later release may report a code that this one does not know. It is shown like the others. */
export function fromReportedProblem({ code, command, ...rest }: ReportedProblem): Finding {
  return { ...rest, code: code as ProblemCode, command: command ?? undefined }
}
