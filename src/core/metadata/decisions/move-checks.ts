// The conditions for a move of the whole cluster to other nodes, the targets (ADR 116). Every step of the move checks them before it
// changes anything. INVALID_REQUEST needs an operator. The causes of the other errors may pass by themselves, so the client repeats
// the step for a while.

import { operand } from '../../../base/printable.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId, TopicPartition } from '../../../model/ids.ts'
import { STANDBYS_MAX, VOTERS_MAX } from '../../../model/limits.ts'
import type { StandbyStatus } from '../../../model/standby/standby-status.ts'
import { pointAgeText, STANDBY_STALE_MS } from '../../../model/standby/standby-text.ts'
import type { InternalTopicFactors } from '../../../model/topic-replication.ts'
import {
  type BrokerImage,
  type ClusterImage,
  isBrokerActive,
  isRegisteredBeforeRecovery,
  isStandbyNode,
  ordinaryBrokers,
} from '../cluster-image.ts'
import { partitionsOf } from '../partition-change.ts'
import { neededBytes, roomAfterMoves } from '../placement/disk-facts.ts'
import type { MovedPartition } from '../placement/move-placement.ts'
import { replicaLimit } from '../placement/replica-limit.ts'
import { removingReplicas } from '../reassignment.ts'
import type { QuorumObservation } from './decide-auto-join.ts'
import type { DecisionContext } from './decision.ts'

/** What the active controller knows besides the metadata. */
export interface MoveFacts {
  readonly quorum: QuorumObservation
  readonly standbys: readonly StandbyStatus[]
  readonly internalFactors: InternalTopicFactors
  /** Whether the broker's current run has sent a heartbeat to this controller. */
  readonly hasReported: (brokerId: NodeId) => boolean
  readonly isDiskFull: (brokerId: NodeId) => boolean
  /** Whether the broker's last heartbeat reported no damage in this log. */
  readonly isKnownIntact: (brokerId: NodeId, partition: TopicPartition) => boolean
}

export interface Move {
  readonly targets: readonly NodeId[]
  /** The voters and the ordinary brokers that are no targets. They become standbys. */
  readonly formers: readonly NodeId[]
  readonly facts: MoveFacts
}

/** @throws VltavaError that names the first obstacle and its remedy */
export function checkedMove(context: DecisionContext, targets: readonly NodeId[], facts: MoveFacts): Move {
  const { image } = context
  const nodes = [
    ...ordinaryBrokers(image)
      .filter((broker) => !isLeftBehind(image, broker))
      .map(({ brokerId }) => brokerId),
    ...image.voters.map(({ nodeId }) => nodeId),
  ]
  const formers = [...new Set(nodes)].filter((id) => !targets.includes(id)).sort((a, b) => a - b)
  const move = { targets, formers, facts }
  checkNodeIds(image, move)
  for (const nodeId of formers) checkFormer(context, nodeId, facts)
  checkPartitions(image, move)
  for (const nodeId of targets) checkTarget(image, nodeId, facts)
  return move
}

/**
 * Whether the broker has not returned since a forced recovery, and has no replicas. It has no part in the cluster then, so it must neither
 * stop a move nor become a standby.
 */
function isLeftBehind(image: ClusterImage, broker: BrokerImage): boolean {
  return (
    isRegisteredBeforeRecovery(image, broker) &&
    ![...partitionsOf(image)].some(({ partition }) => partition.replicas.includes(broker.brokerId))
  )
}

function checkNodeIds(image: ClusterImage, { targets, formers }: Move): void {
  const standbys = image.standbys?.nodeIds ?? []
  if (targets.length === 0 || targets.length > VOTERS_MAX)
    throw refusal(`Name 1 to ${VOTERS_MAX} nodes, because each one gets a vote; got ${targets.length}.`)
  const repeated = targets.find((id, i) => targets.indexOf(id) !== i)
  if (repeated !== undefined) throw refusal(`Node ${repeated} is named twice. Name each node once.`)
  const voters = image.voters.map(({ nodeId }) => nodeId)
  const known = [...new Set([...image.brokers.keys(), ...standbys, ...voters])].sort((a, b) => a - b)
  const unknown = targets.find((id) => !known.includes(id))
  if (unknown !== undefined)
    throw refusal(
      `Node ${unknown} is not in the cluster, whose nodes are [${known.join(', ')}]. ` +
        `Add it with "vltava standby add ${unknown}", start it, and wait until "vltava standby status" shows its point.`,
    )
  const controllerOnly = voters.find((id) => !image.brokers.has(id))
  if (controllerOnly !== undefined)
    throw refusal(
      `Node ${controllerOnly} votes, but has never run a broker, and every node of a move needs both roles. Restart it with ` +
        `process.roles=broker,controller, or take it out of the quorum (vltava quorum remove-voter ${controllerOnly}).`,
    )
  const after = [...standbys.filter((id) => !targets.includes(id)), ...formers]
  if (after.length > STANDBYS_MAX)
    throw refusal(
      `The move would leave ${after.length} standbys, [${after.join(', ')}], and a cluster can have ${STANDBYS_MAX}. ` +
        'Remove standbys (vltava standby remove), or decommission brokers first (vltava broker drain).',
    )
}

/** Checks that a node which is no target can become a standby. It may be down, and is then a standby when it starts again. */
function checkFormer({ image, replicasMax }: DecisionContext, nodeId: NodeId, { quorum }: MoveFacts): void {
  const isController =
    image.voteChanges.has(nodeId) ||
    [...image.voters, ...quorum.controllers].some((controller) => controller.nodeId === nodeId)
  const decommission = `decommission it first (vltava broker drain ${nodeId}, then vltava broker unregister ${nodeId})`
  if (!isController)
    throw notReady(
      `Broker ${nodeId} would become a standby, which needs a controller for its copy of the metadata, and it runs none. ` +
        `Restart it with process.roles=broker,controller and itself in controller.quorum.voters, or ${decommission}.`,
    )
  const partitions = [...image.topics.values()].reduce((sum, topic) => sum + topic.partitions.length, 0)
  const limit = replicaLimit(replicasMax, nodeId)
  if (partitions > limit)
    throw refusal(
      `Node ${nodeId} would become a standby, which has a copy of all ${partitions} partitions, but its limit is ${limit} replicas. ` +
        `Give it more memory, delete topics, or ${decommission}.`,
    )
}

/** A target must run both roles and have disk space. If it is a standby, it needs a recent point, and no obstacle to its next one. */
function checkTarget(image: ClusterImage, nodeId: NodeId, facts: MoveFacts): void {
  if (!isBrokerActive(image.brokers.get(nodeId)))
    throw notReady(
      `Node ${nodeId} is not running. Start it, or leave it out of the list of nodes. If it does run, "vltava cluster health" says why the cluster has not admitted it.`,
    )
  if (!facts.hasReported(nodeId))
    throw notReady(`Node ${nodeId} has not reported to the active controller. Check that it runs.`)
  if (!facts.quorum.controllers.some((controller) => controller.nodeId === nodeId))
    throw notReady(
      `Node ${nodeId} runs no controller, so it cannot get a vote. Restart it with process.roles=broker,controller and itself ` +
        'in controller.quorum.voters, or leave it out of the list of nodes.',
    )
  if (facts.isDiskFull(nodeId)) throw notReady(`The disk of node ${nodeId} is full. Free some space first.`)
  if (!isStandbyNode(image, nodeId)) return
  const { pointAgeMs, obstacle } = facts.standbys.find((status) => status.nodeId === nodeId)!
  const advice = `${obstacle === null ? '' : `${obstacle} `}Repeat this when "vltava standby status" shows a recent point and no obstacle.`
  if (pointAgeMs === null) throw notReady(`Standby ${nodeId} has no consistent point yet. ${advice}`)
  // Any obstacle stops the move. One possible obstacle is a log that conflicts with its leader's, and that log may be the better copy.
  if (obstacle !== null || pointAgeMs > STANDBY_STALE_MS)
    throw notReady(
      `Standby ${nodeId} does not keep up: its point is ${pointAgeText(pointAgeMs)} old. ${advice}`,
    )
}

/**
 * Refuses a partition that has no leader, is being downloaded by a restore, or has its replicas changed by someone else. A move's
 * reassignments only add replicas, and start in the same batch that promotes the targets that are standbys. So a reassignment is someone
 * else's if it removes a replica, or if a target is still a standby.
 */
function checkPartitions(image: ClusterImage, { targets }: Move): void {
  const promotes = targets.some((id) => isStandbyNode(image, id))
  for (const { topic, partition } of partitionsOf(image)) {
    const name = `${topic.name}/${partition.partition}`
    if (partition.leader === null)
      throw new VltavaError(
        'LEADER_NOT_AVAILABLE',
        `Partition ${name} has no leader, so nothing can copy it. "vltava cluster health" says how to bring it back.`,
      )
    if (partition.remoteLog?.source?.download === true)
      throw busy(`Partition ${name} is being restored. Wait for the end of the restore.`)
    const factor = topic.replication?.target ?? null
    if (factor !== null)
      throw busy(
        `The replication factor of ${topic.name} is being changed to ${factor}. Wait for the end, or set the one that it has now ` +
          `(vltava topic alter ${operand(topic.name)} --replication-factor).`,
      )
    if (partition.reassignment !== null && (promotes || removingReplicas(partition).length > 0))
      throw busy(
        `The replicas of ${name} are being changed. Wait until "vltava partition reassign --list" lists nothing, or cancel the change.`,
      )
  }
}

/** Refuses a plan whose new replicas do not fit on a target. A standby has its copies already. */
export function checkRoom(context: DecisionContext, plan: readonly MovedPartition[]): void {
  const gainedBytes = new Map<NodeId, number>()
  for (const moved of plan)
    for (const id of [...moved.synchronous, ...moved.observers])
      if (!moved.partition.replicas.includes(id) && !isStandbyNode(context.image, id))
        gainedBytes.set(id, (gainedBytes.get(id) ?? 0) + neededBytes(context, moved))
  if (gainedBytes.size === 0) return
  const room = roomAfterMoves(context)
  for (const [id, bytes] of gainedBytes)
    if (!room.fits(id, bytes)) throw refusal(`The move ${room.lackText([id], bytes)}.`)
}

function refusal(detail: string): VltavaError {
  return new VltavaError('INVALID_REQUEST', detail)
}

function notReady(detail: string): VltavaError {
  return new VltavaError('VOTER_NOT_READY', detail)
}

function busy(detail: string): VltavaError {
  return new VltavaError('REASSIGNMENT_IN_PROGRESS', detail)
}
