// Every problem that Vltava can report. `cluster health`, the console's overview, the metrics and the alert rules all use this table.

import { operand, shellQuote, withOptions } from '../base/display.ts'
import type { NodeId, Offset, PartitionIndex } from './ids.ts'

/**
 * Worst first; a fault that was seen outranks what could not be seen. `unavailable`, `degraded` and `unknown` hold up a rolling
 * restart, so they are only for problems that make records unreadable, or make it unsafe to stop a node.
 * A `warning` counts with `--strict`, a `notice` never.
 */
export const PROBLEM_SEVERITIES = ['unavailable', 'degraded', 'unknown', 'warning', 'notice'] as const

export type ProblemSeverity = (typeof PROBLEM_SEVERITIES)[number]

interface ProblemKind {
  /** The severity, unless a finding names its own. */
  readonly severity: ProblemSeverity
  /** Names no topic, group or node: it replaces the message for users who may not see those. */
  readonly summary: string
}

function kind(severity: ProblemSeverity, summary: string): ProblemKind {
  return { severity, summary }
}

/** Each code has a row in docs/reference/problems.md. Released codes keep their names. */
export const PROBLEMS = {
  // The check itself
  unreachable: kind('unknown', 'No broker responds'),
  refused: kind('unknown', 'The brokers refuse the health check'),
  'not-authorized': kind('unknown', 'ACLs hide a part of the cluster'),
  'problems-unchecked': kind('unknown', 'A broker did not report its problems'),

  // The quorum
  'no-controller': kind('unavailable', 'No controller is active'),
  'voter-silent': kind('degraded', 'A voter does not respond, or lags'),
  'voter-missing': kind('degraded', 'A controller has no vote'),
  'metadata-conflict': kind('degraded', 'A node has metadata that the active controller has lost'),
  'voter-list-stale': kind('warning', 'The settings of a controller list no other voter'),
  'quorum-fragile': kind('warning', 'The quorum would not survive the loss of one node'),
  'quorum-in-one-rack': kind('warning', 'The quorum would not survive the loss of one rack'),

  // After a forced recovery
  'cleanup-held': kind('notice', 'Retention and compaction wait after a forced recovery'),
  'unused-logs-kept': kind('notice', 'A broker keeps logs from before a forced recovery or a conflict'),

  // Brokers
  'broker-down': kind('degraded', 'A broker is down'),
  'broker-not-ready': kind('degraded', 'A broker is starting or stopping'),
  'broker-unreachable': kind('degraded', 'A broker does not respond'),
  'broker-cut-off': kind('degraded', 'A broker has no contact with the active controller'),
  'replicas-cut-off': kind('degraded', 'A broker refuses clients because it cannot confirm who leads'),
  'broker-links-down': kind('degraded', 'Some brokers cannot reach a broker that runs'),
  'cpu-starved': kind('warning', 'A node gets too little CPU time'),
  'memory-low': kind('warning', 'A node has nearly used up a memory budget'),
  'task-failing': kind('warning', 'A background task keeps failing'),
  'certificate-expiring': kind('warning', 'A TLS certificate is about to expire, or has expired'),
  'tls-files-unusable': kind('warning', 'A node cannot use its changed TLS files'),
  'mixed-versions': kind('warning', 'The nodes run different releases'),
  'upgrade-not-finalized': kind('notice', 'The upgrade is not finalized'),

  // Standbys
  'standby-down': kind('warning', 'A standby is down, cut off or not started'),
  'standby-no-point': kind('warning', 'A standby has no consistent point'),
  'standby-stale': kind('warning', 'The consistent point of a standby is old, or its age is unknown'),

  // Disks
  'disk-stalled': kind('degraded', 'The disk of a node has stalled'),
  'disk-slow': kind('warning', 'The disk of a node is slow'),
  'disk-full': kind('degraded', 'A broker has a full disk'),
  'disk-low': kind('warning', 'A node is running out of disk space'),
  'disk-fills-soon': kind('warning', 'Topics without a retention limit will soon fill a disk'),
  'logs-offline': kind('degraded', 'A broker has damaged or missing logs'),
  'logs-damaged': kind('degraded', 'A replica has corrupt or missing records'),
  'logs-conflict': kind('degraded', 'A replica has committed records that its leader lacks'),
  'log-tails-saved': kind('warning', 'A broker has saved truncated records that may have been acknowledged'),
  'logs-unreadable': kind('warning', 'A broker cannot read a log from its disk'),

  // Partitions
  'partitions-unchecked': kind('unknown', 'The state of the partitions is unknown'),
  'partitions-offline': kind('unavailable', 'Partitions have no leader'),
  'leader-cannot-load': kind('unavailable', 'A leader cannot load its log from the object store'),
  'partitions-below-minimum': kind('unavailable', 'Partitions have too few in-sync replicas for acks=all'),
  'partitions-under-replicated': kind('degraded', 'Partitions have a replica that is out of sync'),
  'key-index-refused': kind('notice', 'A topic cannot get the key index that was requested'),
  'key-index-stalled': kind('warning', 'A replica cannot update its key index'),
  'erasure-overdue': kind('warning', 'An erasure takes longer than allowed'),
  'key-index-behind': kind('warning', 'A replica is building its key index'),

  // Replication factors
  'too-few-replicas': kind('warning', 'Topics have fewer replicas than they should'),
  'too-few-brokers': kind('warning', 'There are too few brokers for the replicas that topics should have'),
  'min-isr-equals-replicas': kind('warning', 'A topic needs all of its replicas for acks=all'),

  // The spread of replicas
  'replicas-not-spread': kind(
    'warning',
    'Partitions have more replicas in one rack or on one host than necessary',
  ),
  'rack-missing': kind('notice', 'Racks are ignored, because a broker has none'),

  // The object store
  'object-store-unavailable': kind('warning', 'A broker cannot use the object store'),
  'object-store-not-owned': kind('warning', 'The cluster does not own its prefix in the object store'),
  'object-store-temporary': kind('warning', 'The object store is in a temporary directory'),
  'object-store-refuses-deletes': kind('notice', 'The object store refuses deletions'),
  'unknown-objects-kept': kind('notice', 'The object store has objects of a former cluster'),

  // Tiering and backups
  'uploads-overdue': kind('warning', 'Uploads of tiered topics are late'),
  'uploads-failing': kind('warning', 'Uploads of a tiered topic fail'),
  'history-damaged': kind('warning', 'Objects of a tiered topic are damaged, and are being repaired'),
  'history-lost': kind('degraded', 'Records of a tiered topic are lost'),
  'backup-failed': kind('warning', 'The latest backup has failed'),
  'backup-overdue': kind('warning', 'A scheduled backup is overdue'),
  'backup-partial': kind('warning', 'The latest backup lacks records'),
  'backup-damaged': kind('warning', 'Objects of a backup are missing or corrupt'),

  // Restores
  'restore-running': kind('warning', 'A restore has not finished'),
  'restore-stalled': kind('warning', 'A restore cannot go on'),
  'history-in-place': kind('warning', 'Restored records are only in the object store'),
  'history-download-stalled': kind('warning', 'A broker cannot download restored records'),

  // Consumer groups
  'groups-stalled': kind('warning', 'Consumer groups are stalled'),
  'groups-blocked': kind('warning', 'Consumer groups wait for an open transaction'),
  'groups-falling-behind': kind('warning', 'The lag of consumer groups keeps growing'),
  'offset-beyond-end': kind('warning', 'A group or a queue is beyond the end of a log'),
  'groups-unchecked': kind('warning', 'Some consumer groups could not be checked'),

  // Queues and timers
  'queue-stalled': kind('warning', 'A queue is stalled'),
  'queue-at-limit': kind('warning', 'A queue is at a limit, and gets no new records'),
  'queue-losing-records': kind('warning', 'Records were deleted before a queue had finished them'),
  'queue-holding-records': kind('warning', 'A topic keeps records past its retention for its queues'),
  'queue-without-workers': kind('notice', 'A queue has a backlog and no worker'),
  'queue-paused': kind('notice', 'A queue is paused'),
  'queue-policy-conflict': kind('warning', 'Workers disagree with the policy of their queue'),
  'queue-key-backlog': kind('warning', 'The backlog of some keys holds up an ordered queue'),
  'queues-unchecked': kind('warning', 'Some queues could not be checked'),
  'dead-letters-pending': kind('notice', 'Dead letters are yet to be replayed or skipped'),
  'dead-letters-stuck': kind('warning', 'A queue cannot write its dead letters'),
  'timers-overdue': kind('warning', 'Delayed records are late'),
  'timers-blocked': kind('warning', 'A topic does not take its delayed records'),
} as const

export type ProblemCode = keyof typeof PROBLEMS

/** What a problem is about. A problem of several topics names none of them, and one of several partitions of a topic names one. */
export interface ProblemSubject {
  /** The name of a topic. */
  readonly topic?: string | undefined
  /** A partition of `topic`. */
  readonly partition?: PartitionIndex | undefined
  /** The name of a consumer group. */
  readonly group?: string | undefined
  /** The name of a queue. */
  readonly queue?: string | undefined
  /** The id of an open transaction. */
  readonly transactionalId?: string | undefined
  /** The broker or controller that reports a problem of its own. */
  readonly nodeId?: NodeId | undefined
}

/** One occurrence of a problem. */
export interface Finding {
  readonly code: ProblemCode
  /** Replaces the severity in `PROBLEMS`. */
  readonly severity?: ProblemSeverity
  /** The cause, without a final period. Findings with the same text are merged, so one about a single node must name it. */
  readonly message: string
  /** The remedy, in full sentences. Following it must not destroy a record, unless the command lists that loss first. */
  readonly advice: string
  /** The arguments of a `vltava` command that accepts connection options. Quote names with `shellQuote`. */
  readonly command?: string | undefined
  /** The broker that a finding of the client is about. */
  readonly brokerId?: NodeId
  /** A node adds the topic if `topics` has only one. Its findings must list these names in `topics` and `groups` too. */
  readonly subject?: ProblemSubject | undefined
}

/** A finding of a node. A user who may not describe everything that its texts name gets only the summary of its code. */
export interface NodeFinding extends Finding {
  readonly topics?: readonly string[]
  readonly groups?: readonly string[]
  /** Set it if the texts quote an error that may name any topic or group. They then need `describe-configs` on the cluster. */
  readonly mayNameAnything?: boolean
}

export function severityOf({ code, severity }: Finding): ProblemSeverity {
  return severity ?? PROBLEMS[code].severity
}

export function compareSeverities(
  a: { readonly severity: ProblemSeverity },
  b: { readonly severity: ProblemSeverity },
): number {
  return PROBLEM_SEVERITIES.indexOf(a.severity) - PROBLEM_SEVERITIES.indexOf(b.severity)
}

/** The arguments of the `vltava` command that deletes the records before an offset, for messages that suggest it as a remedy. */
export function deleteRecordsCommand(topic: string, partition: PartitionIndex, before: Offset): string {
  const options = ` --partition ${partition} --before ${before}`
  return withOptions(`topic delete-records ${operand(shellQuote(topic))}`, options)
}
