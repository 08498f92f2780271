// A forced recovery starts a new history of the cluster, and the recovered cluster refuses nodes that still have the old one (ADR 68). The
// exception is a node that it lists as a standby, which is told the new voters and rejoins. This file has the decisions of both sides:
// which standbys a starting node asks, what a node of the recovered cluster answers, and which answer the starting node follows.
//
// A recovery's *generation* counts the recoveries of the cluster up to and including it, and can be read from its id. A *standby* is a node
// that copies every partition, but is no replica and has no vote.
import type { NodeId } from '../../../model/ids.ts'
import { generationOf, type NodeAddress, type Refusal } from '../../../model/recovery.ts'
import { type ClusterImage, isStandbyNode } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'

/** What a node of a later recovery has told a starting node. */
export interface RecoveryAnswer extends Refusal {
  /** The voters of the recovered cluster; null unless that cluster lists the starting node as a standby. */
  readonly voters: readonly NodeAddress[] | null
}

export interface Rejoin extends RecoveryAnswer {
  readonly voters: readonly NodeAddress[]
}

/**
 * The standbys that have registered an address, after the records that follow `image` in the log. The records count even if they
 * are not known to be committed, because they may be. Applying them in full would slow down the start of every controller.
 */
export function standbyAddressesOf(image: ClusterImage, records: Iterable<MetadataRecord>): NodeAddress[] {
  let nodeIds = image.standbys?.nodeIds ?? []
  const urls = new Map([...image.brokers].map(([brokerId, { url }]) => [brokerId, url]))
  for (const record of records) {
    if (record.type === 'standbys-changed') nodeIds = record.nodeIds
    else if (record.type === 'broker-registered') urls.set(record.brokerId, record.url)
  }
  return nodeIds.flatMap((nodeId) => (urls.has(nodeId) ? [{ nodeId, url: urls.get(nodeId)! }] : []))
}

/** The voters that a node of the recovered cluster names to an old node; null if the old node is no standby there. */
export function votersForStandby(
  image: ClusterImage,
  nodeId: NodeId,
  configured: readonly NodeAddress[],
): NodeAddress[] | null {
  return isStandbyNode(image, nodeId) ? voterAddressesOf(image, configured) : null
}

export function voterAddressesOf(image: ClusterImage, configured: readonly NodeAddress[]): NodeAddress[] {
  return image.voters.flatMap((voter) => {
    const url =
      voter.url ??
      configured.find((peer) => peer.nodeId === voter.nodeId)?.url ??
      image.brokers.get(voter.nodeId)?.url
    return url === undefined ? [] : [{ nodeId: voter.nodeId, url }]
  })
}

/**
 * Chooses among the answers. Only the latest recovery counts. If there are two recoveries of that generation, the node joins neither,
 * because the operator must choose which one goes on.
 * @param knownRecoveryId the recovery that has refused this node before, if there was one
 * @returns the answer to act on, whose `voters` are null if the node must stay out; null if no answer counts
 */
export function decideRejoin(
  answers: readonly RecoveryAnswer[],
  knownRecoveryId: string | null,
): RecoveryAnswer | null {
  const generation = Math.max(
    generationOf(knownRecoveryId),
    ...answers.map(({ recoveryId }) => generationOf(recoveryId)),
  )
  const latest = answers.filter(({ recoveryId }) => generationOf(recoveryId) === generation)
  const [first] = latest
  if (first === undefined) return null
  const rival = latest.find(({ recoveryId }) => recoveryId !== first.recoveryId)
  if (rival === undefined) return latest.find(({ voters }) => voters !== null) ?? first
  const reason =
    `The cluster was recovered twice: node ${first.by.nodeId} serves recovery ${first.recoveryId}, and node ${rival.by.nodeId} serves ` +
    `recovery ${rival.recoveryId}. The two cannot be merged. Stop the one that you give up, and start this node again. Its data is untouched.`
  return { ...first, reason, voters: null }
}
