import type { ClusterId, NodeId } from '../../../model/ids.ts'
import type { PROBLEMS, ProblemSubject } from '../../../model/problems.ts'
import type { StandbyDescription } from '../standby-admin.ts'

/**
 * The verdict on a cluster:
 * - `healthy`: every node responds and every replica is in sync, so one node may be stopped.
 * - `degraded`: clients are served, but a node or a replica is missing.
 * - `unavailable`: some reads, writes or metadata changes fail.
 * - `unknown`: no fault was found, but a part of the cluster could not be checked.
 */
export type ClusterHealthStatus = 'healthy' | 'degraded' | 'unavailable' | 'unknown'

/** What a problem is about, such as `broker-down`. The reference of problems lists the codes. Later releases may add codes. */
export type ClusterProblemCode = keyof typeof PROBLEMS

/** One finding of `cluster.health`. */
export interface ClusterProblem {
  /** What the problem is about, for programs. */
  readonly code: ClusterProblemCode
  /** The status that this problem gives the cluster. A `warning` leaves it healthy, unless `strict` is set. */
  readonly severity: Exclude<ClusterHealthStatus, 'healthy'> | 'warning'
  /** What is wrong. */
  readonly message: string
  /** What to do about it. */
  readonly advice: string
  /** A `vltava` command that shows more or applies the remedy, without connection options; null if there is none. */
  readonly command: string | null
  /** The broker whose state or disk the problem is about; absent for other problems. */
  readonly brokerId?: NodeId
  /** The topic, group, queue, transaction or node that the problem is about. Absent if it has none. */
  readonly subject?: ProblemSubject
}

/** Something that deserves a look, such as dead letters. It never changes the status, even with `strict`. */
export interface ClusterNotice extends Omit<ClusterProblem, 'severity'> {
  /** Always `notice`. */
  readonly severity: 'notice'
}

/** A broker in the result of `cluster.health`. */
export interface BrokerHealth {
  /** The node id of the broker. */
  readonly id: NodeId
  /** The address at which clients reach the broker. */
  readonly url: string
  /**
   * `down`: fenced, and does not respond. `unreachable`: not fenced yet, but does not respond to this client, or runs an
   * incompatible version. `cut off`: responds, but has no contact with an active controller.
   */
  readonly state: 'up' | 'starting' | 'stopping' | 'cut off' | 'unreachable' | 'down'
  /** The name and version of its software, such as `vltava/0.7.0`; null if it was not reported. */
  readonly software: string | null
  /** The size of its disk; null if it was not reported. */
  readonly diskBytes: number | null
  /** The free space on its disk; null if it was not reported. */
  readonly diskFreeBytes: number | null
}

/** The controller quorum in the result of `cluster.health`. */
export interface QuorumHealth {
  /** The active controller, confirmed by a majority during the check. */
  readonly leaderId: NodeId
  /** All voters, including nodes that are controllers only. */
  readonly voters: readonly NodeId[]
  /** The voters that did not respond to the active controller during the check, or that lag behind it. */
  readonly silentVoters: readonly NodeId[]
}

/** The numbers of partitions in the result of `cluster.health`. They exclude topics that ACLs hide. */
export interface PartitionCounts {
  /** All partitions, including those of internal topics. */
  readonly total: number
  /** Partitions without a leader. */
  readonly offline: number
  /** Partitions with fewer in-sync replicas than `min.insync.replicas`. */
  readonly belowMinimum: number
  /** Partitions with a leader and a replica outside the ISR. Observers and replicas that a reassignment adds do not count. */
  readonly underReplicated: number
}

/** The consumer groups in the result of `cluster.health`. They exclude groups that could not be checked. */
export interface GroupCounts {
  /** The number of groups that were checked. */
  readonly total: number
  /** The names of the stalled groups, sorted. */
  readonly stalled: readonly string[]
  /** The names of the groups whose lag grows, sorted. */
  readonly fallingBehind: readonly string[]
}

/** The result of `cluster.health`. */
export interface ClusterHealth {
  /** The verdict, which is that of the worst problem. */
  readonly status: ClusterHealthStatus
  /** The findings, the worst first. A healthy cluster may have warnings. */
  readonly problems: readonly ClusterProblem[]
  /** Findings that change no status. */
  readonly notices: readonly ClusterNotice[]
  /** The id of the cluster; null if no broker served metadata. */
  readonly clusterId: ClusterId | null
  /** The controller quorum; null if it has no leader, or could not be checked. */
  readonly quorum: QuorumHealth | null
  /** The registered brokers without the standbys, sorted by id. */
  readonly brokers: readonly BrokerHealth[]
  /** The standbys, sorted by id; absent if none is known. Their problems are never worse than warnings. */
  readonly standbys?: readonly StandbyDescription[]
  /** The partitions; null without current metadata, because stale counts would look healthy. */
  readonly partitions: PartitionCounts | null
  /** The consumer groups; null if no broker responded. */
  readonly groups: GroupCounts | null
}
