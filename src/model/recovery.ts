// A forced recovery (`vltava cluster recover`) rebuilds a cluster that has lost its controller quorum from one surviving node. It keeps the
// cluster id, but starts a new history, which a recovery id names. Nodes of two histories must never exchange a message
// (docs/adr/0068-a-recovery-starts-a-new-history.md). This file has the recovery as the metadata stores it, and the comparison of
// histories.
import { type Infer, integer, list, optional, struct } from '../base/schema.ts'
import { leaderEpochSchema, metadataOffsetSchema, nodeIdSchema } from './id-schemas.ts'
import type { ClusterId, NodeId } from './ids.ts'
import { NODES_MAX } from './limits.ts'
import { recoveryIdSchema } from './recovery-id-schema.ts'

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
export type HistoryRelation = 'compatible' | 'adopt' | 'superseded' | 'conflict'

/** The cluster ids must be equal where both are known. */
export function compareHistories(own: NodeHistory, other: NodeHistory): HistoryRelation {
  if (own.recoveryId === other.recoveryId) return 'compatible'
  const lead = generationOf(other.recoveryId) - generationOf(own.recoveryId)
  if (lead < 0) return other.clusterId === null ? 'compatible' : 'conflict'
  if (lead === 0) return 'conflict'
  if (own.clusterId === null) return 'adopt'
  return other.clusterId === null ? 'conflict' : 'superseded'
}
