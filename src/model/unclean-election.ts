// How the controller learns what the replicas' logs hold, and the plan of an unclean election, which gives a leaderless partition a leader
// that may lack committed records (KIP-966). Each replica sends the controller a report of its log. The controller compares the reports,
// and plans which replica to elect, and what each other replica would lose. The file also has the report of a log conflict, at its end.
//
// An *observer* is a replica that never joins the ISR. A *standby* is a node that copies every partition without being one of its replicas.
import { boolean, type Infer, list, nullable, oneOf, optional, struct, text } from '../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from './id-schemas.ts'
import { REPLICAS_MAX, STANDBYS_MAX, TOPIC_NAME_MAX_CHARACTERS } from './limits.ts'

/** A request covers at most this many partitions and replicas, which keeps it and its metadata batch far below their limits. */
export const ELECTION_PAGE_PARTITIONS_MAX = 1_000
const ELECTION_PAGE_REPLICAS_MAX = 10_000

/** The leader epochs in one report. Logs that diverged before these epochs are compared as if they had nothing in common. */
export const REPORTED_EPOCHS_MAX = 50

/** Where a leader epoch begins in a log. Two logs are compared by their lists of these. */
export const epochEntrySchema = struct({
  /** The leader epoch. */
  epoch: leaderEpochSchema,
  /** The offset of the epoch's first record. */
  startOffset: offsetSchema,
})

// In a tiered partition, the old records are objects in the object store, and `isBehindObjects` compares the local log with those.
// `refusedLeader` is set by a follower that had committed records which its last leader lacked, and so refused to truncate them.
export const logReportSchema = struct({
  /** The first offset of the log, including the part in the object store. */
  logStartOffset: offsetSchema,
  logEndOffset: offsetSchema,
  /** The offset below which the replica knows its records to be committed. */
  highWatermark: offsetSchema,
  /** The last leader epochs that have records, oldest first. */
  epochs: list(epochEntrySchema, REPORTED_EPOCHS_MAX),
  /** The number of offsets within the log that cannot be read. */
  damagedRecords: offsetSchema,
  /** Whether the log ends before the partition's objects or contradicts them, so that a leader would load it from the store. */
  isBehindObjects: boolean(),
  /** The last leader, if the replica found that it lacks committed records. */
  refusedLeader: optional(nodeIdSchema),
})

export type LogReport = Infer<typeof logReportSchema>

const replicaOutcomeSchema = struct({
  brokerId: nodeIdSchema,
  /**
   * `reported`: the log is known. Otherwise the broker is `down`, is `starting`, runs but is `silent`, or has a log that is
   * `unreadable`. `too-old` only keeps its place on the wire.
   */
  state: oneOf(['reported', 'down', 'starting', 'silent', 'unreadable', 'too-old']),
  /** Whether the replica is an observer, which becomes a synchronous replica if it is elected. */
  isObserver: boolean(),
  /** Whether the replica is known to have every acknowledged record, so that starting it loses nothing. */
  isEligible: boolean(),
  /** The leader epoch of the last record; -1 if the log is empty, null if it is unknown. */
  lastLeaderEpoch: nullable(leaderEpochOrNoneSchema),
  /** null if the log is unknown. */
  logEndOffset: nullable(offsetSchema),
  /** The number of offsets within the log that cannot be read; null if the log is unknown. */
  damagedRecords: nullable(offsetSchema),
  /** At most this many offsets at the end of the log are dropped, because the leader lacks them; null if that is unknown. */
  lostRecords: nullable(offsetSchema),
  /** The offsets at the start of the log that are dropped, because the leader's log starts later. Absent if there are none. */
  lostAtStart: optional(
    struct({
      /** The first offset of this log. */
      startOffset: offsetSchema,
      /** Exclusive. */
      endOffset: offsetSchema,
    }),
  ),
})

export type ReplicaOutcome = Infer<typeof replicaOutcomeSchema>

export const ELECTION_PLAN_FIELDS = {
  /** The name of the topic. */
  topic: text(TOPIC_NAME_MAX_CHARACTERS),
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The leader epoch in which the partition has no leader. */
  leaderEpoch: leaderEpochSchema,
  /** The replica to elect; null if there is none now. */
  leader: nullable(nodeIdSchema),
  /** What each replica has, and what it would lose. */
  replicas: list(replicaOutcomeSchema, REPLICAS_MAX),
} as const

/** Appended to a plan, after any other fields of its message. */
export const ELECTION_STANDBY_FIELDS = {
  /** What each standby has that the leader lacks. Absent without standbys. */
  standbys: optional(list(replicaOutcomeSchema, STANDBYS_MAX)),
} as const

export const electionPlanSchema = struct({ ...ELECTION_PLAN_FIELDS, ...ELECTION_STANDBY_FIELDS })

export type ElectionPlan = Infer<typeof electionPlanSchema>

/** Splits partitions into the groups that fit into one request. */
export function* electionPages<T>(all: Iterable<T>, replicasOf: (one: T) => number): Generator<T[]> {
  let page: T[] = []
  let replicas = 0
  for (const one of all) {
    if (page.length === ELECTION_PAGE_PARTITIONS_MAX || replicas >= ELECTION_PAGE_REPLICAS_MAX) {
      yield page
      page = []
      replicas = 0
    }
    page.push(one)
    replicas += replicasOf(one)
  }
  if (page.length > 0) yield page
}

// A log conflict: the leader of a partition lacks records that another replica has, and that are or may be committed. The replica must not
// simply truncate them. A broker reports the conflict in its heartbeat, and the controller decides which log wins (ADR 92).
export const logConflictSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The epoch of the leader that lacks the records. */
  leaderEpoch: leaderEpochSchema,
  /** The replica that has them. If that is the sender, they are committed; otherwise they may be. */
  replicaId: nodeIdSchema,
})

export type LogConflict = Infer<typeof logConflictSchema>
