// A forced recovery restarts a cluster from one node, and gives up whatever that node lacks (ADR 68). So it first asks the other nodes that
// still run for their copy: where their metadata and their logs end. This file compares each copy with this node's, and detects a recovery
// that this node has missed. Either can be a reason to refuse. Each recovery of a cluster has the next generation number.
//
// A *standby* is a node that copies every partition without being a replica. Its *point* is the latest consistent state of all partitions
// that it has in full. A *lineage* sums up a metadata log by the last entry of each Raft term.
import { type NodeId, partitionKey } from '../../../model/ids.ts'
import { type Lineage, lacksPosition, lastPositionOf } from '../../../model/metadata-lineage.ts'
import { type Copy, generationOf, type LogEnd, type Refusal } from '../../../model/recovery.ts'
import { TRANSACTIONS_TOPIC } from '../../../model/topic-name.ts'
import { type ClusterImage, isStandbyNode } from '../cluster-image.ts'

/** Another node of the cluster that responds. */
export interface RunningNode {
  readonly nodeId: NodeId
  /** The number of recoveries in its history; null if it did not get as far as saying that. */
  readonly recoveryCount: number | null
  /** Set if the node seems to run, but the handshake with it failed, so that it could not be asked. It may belong to a later recovery. */
  readonly isUnasked?: true
  /** What a recovery on that node would keep. A string is the reason why that is unknown. */
  readonly copy: Copy | string
}

/**
 * How the copy of another node compares with this node's:
 * - `better`: it has records or metadata that this node lacks, and lacks no record of this node.
 * - `mixed`: each of the two has records that the other lacks.
 * - `no-better`: this node has every record that the other has. Later metadata does not make up for missing records.
 * - `diverged`: one of the two is a standby, and the other has not continued the standby's history.
 * - `unknown`: the copies cannot be compared.
 */
export type CopyComparison = { readonly nodeId: NodeId; readonly isStandby: boolean } & (
  | { readonly verdict: 'unknown'; readonly reason: string }
  | { readonly verdict: 'diverged' }
  | {
      readonly verdict: 'better' | 'mixed' | 'no-better'
      /** False for a node without metadata, whose logs can only join a recovery on another node. */
      readonly isRecoverable: boolean
      /** The time of the other node's point; null if its copy is no point. */
      readonly pointAtMs: number | null
      readonly offsetsOnlyThere: number
      readonly offsetsOnlyHere: number
    }
)

export interface Comparing {
  readonly image: ClusterImage
  /** What a recovery on this node keeps. */
  readonly logs: readonly LogEnd[]
  readonly lineage?: Lineage
  /** Whether this node is a standby that is being recovered to its point, so that `logs` end there. */
  readonly isAtPoint?: boolean | undefined
}

/** @param running undefined if the node does not respond */
export function compareCopy(
  own: Comparing,
  nodeId: NodeId,
  running: RunningNode | undefined,
): CopyComparison {
  const { image } = own
  const node = { nodeId, isStandby: isStandbyNode(image, nodeId) }
  const unknown = (reason: string): CopyComparison => ({ ...node, verdict: 'unknown', reason })
  if (running === undefined) return unknown('it does not respond')
  const { copy, recoveryCount } = running
  if (recoveryCount !== null && recoveryCount !== generationOfImage(image))
    return unknown('it belongs to another history of the cluster')
  if (typeof copy === 'string') return unknown(copy)
  // A standby's point has only committed records. So if one of the two copies is a point, the other has diverged if its metadata
  // contradicts the standby's, or if its logs have other records in place of the point's.
  const hasPoint = copy.pointAtMs !== null || own.isAtPoint === true
  if (hasPoint && haveParted(own.lineage, copy.lineage)) return { ...node, verdict: 'diverged' }
  if (copy.logs === null)
    return unknown(
      copy.isStandby ? 'it has no consistent point' : 'it has not opened its logs since it started',
    )
  const [here, there] = [comparableLogs(image, own.logs), comparableLogs(image, copy.logs)]
  const isOverwritten = own.isAtPoint
    ? overwritesPoint(there, here)
    : hasPoint && overwritesPoint(here, there)
  if (isOverwritten) return { ...node, verdict: 'diverged' }
  const offsetsOnlyThere = offsetsBeyond(there, here)
  const offsetsOnlyHere = offsetsBeyond(here, there)
  const hasLaterMetadata = (copy.metadataOffset ?? -1) > image.metadataOffset
  const isAhead = offsetsOnlyThere > 0 || (hasLaterMetadata && offsetsOnlyHere === 0)
  const ifAhead = offsetsOnlyHere === 0 ? 'better' : 'mixed'
  return {
    nodeId,
    isStandby: copy.isStandby,
    verdict: isAhead ? ifAhead : 'no-better',
    isRecoverable: copy.metadataOffset !== null,
    pointAtMs: copy.pointAtMs,
    offsetsOnlyThere,
    offsetsOnlyHere,
  }
}

/** Whether each of two metadata logs certainly lacks the last entry of the other. */
function haveParted(a: Lineage | undefined, b: Lineage | undefined): boolean {
  if (a === undefined || b === undefined) return false
  return lacksPosition(a, lastPositionOf(b)) && lacksPosition(b, lastPositionOf(a))
}

/**
 * Whether one of the logs has a later leader epoch that starts below the end of a standby's point. The records of a point are committed, so
 * that leader has lost some of them.
 */
function overwritesPoint(logs: ReadonlyMap<string, LogEnd>, points: ReadonlyMap<string, LogEnd>): boolean {
  return [...points].some(([key, point]) => {
    const later = logs.get(key)?.epochs?.find(({ epoch }) => epoch > point.lastEpoch)
    return point.lastEpoch >= 0 && later !== undefined && later.startOffset < point.endOffset
  })
}

/** A figure by which the previews on two stopped nodes can be compared. */
export function sumOfLogEnds({ image, logs }: Comparing): number {
  return offsetsBeyond(comparableLogs(image, logs), new Map())
}

/**
 * The logs by partition, without those of deleted topics and of the transaction coordinators. A recovery to a point empties the latter, so
 * they say nothing about which copy is better.
 */
function comparableLogs(image: ClusterImage, logs: readonly LogEnd[]): ReadonlyMap<string, LogEnd> {
  const transactionsId = image.topicIds.get(TRANSACTIONS_TOPIC)
  return new Map(
    logs
      .filter(({ topicId }) => topicId !== transactionsId && !image.deletedTopics.has(topicId))
      .map((log) => [partitionKey(log.topicId, log.partition), log]),
  )
}

/** The number of offsets, over all partitions, by which `logs` reach further than `others`. An overwritten log counts for nothing. */
function offsetsBeyond(logs: ReadonlyMap<string, LogEnd>, others: ReadonlyMap<string, LogEnd>): number {
  let sum = 0
  for (const [key, { endOffset, lastEpoch }] of logs) {
    const other = others.get(key)
    // A later leader has written over the end of this log, so the cluster had given that up already.
    const isOverwritten = other !== undefined && lastEpoch >= 0 && lastEpoch < other.lastEpoch
    if (!isOverwritten) sum += Math.max(0, endOffset - (other?.endOffset ?? 0))
  }
  return sum
}

export function generationOfImage({ recovery }: ClusterImage): number {
  return generationOf(recovery?.recoveryId ?? null)
}

export interface LaterRecovery {
  readonly generation: number
  /** The nodes that respond as its members. */
  readonly servingNodes: readonly NodeId[]
  /** The node that has refused this one, if that is stored. */
  readonly refusedBy: NodeId | null
}

/**
 * The latest recovery that this node has missed; null if nothing tells of one.
 * @param refusal what this node has stored when a node of a later recovery refused it; null if none did
 */
export function findLaterRecovery(
  image: ClusterImage,
  refusal: Partial<Refusal> | null,
  running: readonly RunningNode[],
): LaterRecovery | null {
  const own = generationOfImage(image)
  const serving = running.filter(({ recoveryCount }) => (recoveryCount ?? 0) > own)
  if (refusal === null && serving.length === 0) return null
  const counts = serving.map(({ recoveryCount }) => recoveryCount!)
  return {
    generation: Math.max(own + 1, generationOf(refusal?.recoveryId ?? null), ...counts),
    servingNodes: serving.map(({ nodeId }) => nodeId),
    refusedBy: refusal?.by?.nodeId ?? null,
  }
}
