// A forced recovery (`vltava cluster recover`) rebuilds a cluster that has lost its controller quorum from one surviving node. It keeps the
// cluster id, but starts a new history, which a recovery id names. Nodes of two histories must never exchange a message
// (docs/adr/0068-a-recovery-starts-a-new-history.md). This file has the recovery as the metadata stores it, the comparison of histories,
// the copies among which an operator chooses, and how members of groups notice a recovery.
//
// The survivor may be a *standby*: a node, usually in another region, that copies every partition and the metadata. Its *point* is the
// latest consistent set of end offsets, one for each partition, up to which it has all records on its disk.
import { boolean, type Infer, integer, list, nullable, optional, struct } from '../base/schema.ts'
import {
  INT32_MAX,
  leaderEpochOrNoneSchema,
  leaderEpochSchema,
  metadataOffsetSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  recoveryIdSchema,
  topicIdSchema,
} from './id-schemas.ts'
import type { ClusterId, NodeId } from './ids.ts'
import { NODES_MAX } from './limits.ts'
import { lineageSchema } from './metadata-lineage.ts'
import { epochEntrySchema } from './unclean-election.ts'

export const recoverySchema = struct({
  /** Every node of the recovered cluster also has it in its data directory. */
  recoveryId: recoveryIdSchema,
  /** The wall time of the recovery. */
  atMs: integer(0, Number.MAX_SAFE_INTEGER),
  /** The first metadata offset of the new history. Lower broker epochs are from before the recovery. */
  metadataOffset: metadataOffsetSchema,
  /** The first leader epoch of the new history, in every topic that it inherited. */
  leaderEpoch: leaderEpochSchema,
  /** Lower producer ids are from before the recovery. */
  firstProducerId: integer(0, Number.MAX_SAFE_INTEGER),
  /** The brokers that the recovery cordoned. Their next registration uncordons them. */
  cordonedBrokerIds: list(nodeIdSchema, NODES_MAX),
  /** The `leaderEpoch` of the last recovery to a standby's point, if there was one. Earlier members of groups are removed. */
  pointEpoch: optional(leaderEpochSchema),
})

export type Recovery = Infer<typeof recoverySchema>

export interface NodeAddress {
  readonly nodeId: NodeId
  readonly url: string
}

/** A node of a later recovery has proved the cluster secret, and has refused this node. */
export interface Refusal {
  /** The later recovery. */
  readonly recoveryId: string
  readonly by: NodeAddress
  /** The cause and the remedy, for the operator. */
  readonly reason: string
}

/** Ends the advice for a lost controller quorum. */
export const RECOVERY_LAST_RESORT =
  'If the majority is lost for good, the last resort is `vltava cluster recover --data-dir DIR` on a stopped survivor.'

/** The number of recoveries up to and including this one, with which its id begins; 0 for a cluster that was never recovered. */
export function generationOf(recoveryId: string | null): number {
  return recoveryId === null ? 0 : Number.parseInt(recoveryId, 10)
}

/** The history of a node. Both ids are null on an empty directory, which takes the recovery id first, and the cluster id when it joins. */
export interface NodeHistory {
  readonly clusterId: ClusterId | null
  readonly recoveryId: string | null
}

/**
 * - `compatible`: the nodes have the same history, or the other one has an earlier one but has joined no cluster, and may still take ours.
 * - `adopt`: this node has joined no cluster yet, and takes the later history of the other.
 * - `superseded`: the other node belongs to a later recovery of this node's cluster.
 * - `conflict`: the other node is of an earlier history, or of a rival recovery with the same generation. Or it has a later recovery id but
 *   has joined no cluster, so that nothing shows that the recovery was of this node's cluster.
 */
type HistoryRelation = 'compatible' | 'adopt' | 'superseded' | 'conflict'

/** The cluster ids must be equal where both are known. */
export function compareHistories(own: NodeHistory, other: NodeHistory): HistoryRelation {
  if (own.recoveryId === other.recoveryId) return 'compatible'
  const lead = generationOf(other.recoveryId) - generationOf(own.recoveryId)
  if (lead < 0) return other.clusterId === null ? 'compatible' : 'conflict'
  if (lead === 0) return 'conflict'
  if (own.clusterId === null) return 'adopt'
  return other.clusterId === null ? 'conflict' : 'superseded'
}

/** Bounds the list of logs. It is far more than one node can host. */
const LOGS_MAX = 200_000
export const COPY_EPOCHS_MAX = 10

const logEndSchema = struct({
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  /** The end of the log, or on a standby that of its point. */
  endOffset: offsetSchema,
  /** The leader epoch of the record before `endOffset`; -1 if there is none. */
  lastEpoch: leaderEpochOrNoneSchema,
  /** The last leader epochs of the log, oldest first. Absent for a point. */
  epochs: optional(list(epochEntrySchema, COPY_EPOCHS_MAX)),
})

export type LogEnd = Infer<typeof logEndSchema>

// Describes one node's copy of the cluster's data: how far its metadata and each of its logs reach. A forced recovery rebuilds the cluster
// from a single node (ADR 68), and compares these descriptions to see whether another node has more. A standby describes its point, because
// a recovery takes its logs back to that point. Any other node describes the ends of its logs.
// A *lineage* identifies the last entry of each recent term of a metadata log, so that two diverged logs can be told apart.
export const copySchema = struct({
  /** The end of the metadata that the node's controller has applied; null if the node has none, and so cannot be recovered. */
  metadataOffset: nullable(metadataOffsetSchema),
  /** Whether the node is a standby. */
  isStandby: boolean(),
  /** The wall time of a standby's point; otherwise null. */
  pointAtMs: nullable(integer(0, Number.MAX_SAFE_INTEGER)),
  /** null if a standby has no point, or if another broker has not opened its logs since it started. */
  logs: nullable(list(logEndSchema, LOGS_MAX)),
  /** The lineage of the metadata that the node's controller has applied; absent if the node has none. */
  lineage: optional(lineageSchema),
})

export type Copy = Infer<typeof copySchema>

// A running member can find that its group or queue is gone for two reasons. An operator may have deleted it. Or a forced recovery, which
// rebuilds a cluster from an older copy of its data (ADR 68), may have undone its creation; the member must then skip no record. To tell
// the two apart, a member remembers the coordinator's position: where `__consumer_offsets` ended when it saw the group.
export const coordinatorPositionSchema = /* @__PURE__ */ struct({
  /** How often the cluster has been recovered. */
  recoveryCount: integer(0, INT32_MAX),
  /** The log end offset of the group's partition of `__consumer_offsets`. */
  endOffset: offsetSchema,
  /** The offset at which that log ended after the last recovery; 0 if there was none. */
  endOffsetAtRecovery: offsetSchema,
})

export type CoordinatorPosition = Infer<typeof coordinatorPositionSchema>

/** Whether a recovery may have removed a part of what the coordinator had stored at `seen`. */
export function mayBeUndone(
  seen: Pick<CoordinatorPosition, 'recoveryCount' | 'endOffset'>,
  now: CoordinatorPosition,
): boolean {
  const recoveries = now.recoveryCount - seen.recoveryCount
  // Only the offset of the last recovery is known, so after several recoveries anything may be undone.
  return recoveries > 1 || (recoveries === 1 && seen.endOffset > now.endOffsetAtRecovery)
}
