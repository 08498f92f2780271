// One step of a move of the whole cluster to other nodes, usually in another region (ADR 116). The targets are the nodes that take over,
// and the former nodes are all other brokers and voters. The client repeats its request until the move is done. Each step follows from the
// metadata, in this order:
// 1. The standbys among the targets are promoted, and a reassignment adds the targets to each partition. It removes nothing.
// 2. Once a partition's targets are in sync, one of them leads it and its former replicas become observers. So writes wait for both
//    regions only between these two steps, and the former nodes keep their logs.
// 3. The targets get votes, and then the former nodes lose theirs.
// 4. The former nodes become standbys.
//
// A *standby* is a node that copies every partition, but is no replica and has no vote. Its *consistent point* is the latest state of all
// partitions to which a recovery could take its logs back. An *observer* is a replica that never joins the ISR, and the other replicas are
// *synchronous*. A cordoned broker gets no new replicas. Auto-join is how the active controller gives a new controller a vote without an
// operator.

import { operand } from '../../../base/display.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId, TopicPartition } from '../../../model/ids.ts'
import { STANDBYS_MAX, VOTERS_MAX } from '../../../model/limits.ts'
import { replicaLimit } from '../../../model/replica-spread.ts'
import { MOVE_WAIT_MAX_CHARACTERS, type MoveProgress } from '../../../model/standby/move-progress.ts'
import { pointAgeText, STANDBY_STALE_MS, type StandbyStatus } from '../../../model/standby/standby-status.ts'
import type { InternalTopicFactors } from '../../../model/topic-replication.ts'
import {
  type BrokerImage,
  type ClusterImage,
  hasVote,
  isBrokerActive,
  isRegisteredBeforeRecovery,
  isStandbyNode,
  nonObserverReplicas,
  ordinaryBrokers,
  type PartitionImage,
  partitionNameOf,
  partitionsOf,
  sameOrder,
  type TopicAndPartitionImage,
} from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokerEligibility, changeRecordIfDifferent, maybeCompleteReassignment } from '../partition-change.ts'
import { neededBytes, roomAfterMoves } from '../placement/broker-capacity.ts'
import { type MovedPartition, placeOnTargets } from '../placement/place-existing-partitions.ts'
import { combinedReplicas, removingReplicas } from '../reassignment.ts'
import { settledSynchronous } from '../replication-factor.ts'
import { RECORDS_PER_STEP_MAX } from './decide-replication-factor.ts'
import { addStandbyRecords, standbysWithout } from './decide-standby.ts'
import { decideAddVoter, decideRemoveVoter, type QuorumObservation } from './decide-voters.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type MetadataChangeResponse,
} from './decision.ts'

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

interface Move {
  readonly targets: readonly NodeId[]
  /** The voters and the ordinary brokers that are no targets. They become standbys. */
  readonly formers: readonly NodeId[]
  readonly facts: MoveFacts
}

interface MoveStep extends MetadataChangeResponse {
  /** The progress of the move before this step. */
  readonly progress: MoveProgress
  /** The target that must become the active controller before the next step; null if none must. */
  readonly nextControllerId: NodeId | null
}

type Step = Pick<MoveProgress, 'stage'> &
  Partial<Pick<Decision<unknown>, 'records' | 'voterChange'>> & {
    readonly waitingFor?: string
    readonly nextControllerId?: NodeId
  }

/** Short, because one batch may repeat it for 10,000 partitions. */
const CAUSE_DETAIL = 'the cluster moves'

/** The partitions whose sizes a step needs: before the first one has cordoned the former nodes, those that a target may have to copy. */
export function partitionsToCopy(
  image: ClusterImage,
  targets: readonly NodeId[],
): readonly TopicAndPartitionImage[] {
  const hasBegun = ordinaryBrokers(image).every(({ brokerId, cordoned }) =>
    targets.includes(brokerId) ? !cordoned : cordoned,
  )
  if (hasBegun) return []
  const ordinary = targets.filter((id) => !isStandbyNode(image, id))
  return [...partitionsOf(image)].filter(({ partition }) =>
    ordinary.some((id) => !partition.replicas.includes(id)),
  )
}

export function decideMoveStep(
  context: DecisionContext,
  targets: readonly NodeId[],
  facts: MoveFacts,
): Decision<MoveStep> {
  const move = checkedMove(context, targets, facts)
  // The plan has each partition with the `synchronous` replicas, its leader first, and the `observers` that it gets on the targets. Step 1
  // writes that choice into the partitions, so every later step arrives at the same plan.
  const plan = placeOnTargets({ ...context, targets, internalFactors: facts.internalFactors })
  checkRoom(context, plan)
  const left = plan.filter((moved) => !isMoved(moved))
  // Each of the first three returns null once it has nothing left to do. Otherwise it returns records, or what the move waits for.
  const step =
    addTargets(context, move, plan) ??
    switchPartitions(context, move, left) ??
    moveVotes(context, move) ??
    makeStandbys(context, move)
  const { stage, records = [], voterChange, waitingFor, nextControllerId = null } = step
  const progress = {
    stage,
    partitions: plan.length,
    partitionsMoved: plan.length - left.length,
    standbys: context.image.standbys?.nodeIds ?? [],
    waitingFor: waitingFor?.slice(0, MOVE_WAIT_MAX_CHARACTERS) ?? null,
  }
  const response = { ...decisionOf(context, records).response, progress, nextControllerId }
  return { records, response, ...(voterChange && { voterChange }) }
}

function isMoved({ partition, synchronous }: MovedPartition): boolean {
  return (
    partition.reassignment === null &&
    partition.leader === synchronous[0] &&
    partition.isr.length === synchronous.length &&
    sameOrder(nonObserverReplicas(partition), synchronous)
  )
}

/** Step 1. The promotions and all reassignments are one batch, because a promoted node deletes the logs of which it is no replica. */
function addTargets(
  context: DecisionContext,
  { targets, formers }: Move,
  plan: readonly MovedPartition[],
): Step | null {
  const { image } = context
  const cause = causeOf(context, 'operator', CAUSE_DETAIL)
  const records: MetadataRecord[] = []
  const promoted = targets.filter((id) => isStandbyNode(image, id))
  if (promoted.length > 0) records.push({ type: 'standbys-changed', ...standbysWithout(image, ...promoted) })
  // Keep auto-join from giving the targets votes yet. A failure of the link between the regions could otherwise stop the quorum at any time
  // during the copying.
  for (const nodeId of promoted)
    records.push({ type: 'vote-changed', nodeId, change: 'removed', formerDirectoryId: null })
  // New partitions go to the targets from now on.
  for (const brokerId of [...targets, ...formers]) {
    const cordoned = formers.includes(brokerId)
    if (image.brokers.get(brokerId)!.cordoned !== cordoned)
      records.push({ type: 'broker-cordon-changed', brokerId, cordoned, cause })
  }
  for (const moved of plan) {
    const state = withTargetsAdded(moved, formers)
    if (state === null) continue
    const { topic, partition } = moved
    const started = maybeCompleteReassignment({ partition, brokers: brokerEligibility(image) }, state)
    records.push(changeRecordIfDifferent({ topic, partition, cause }, started)!)
  }
  return records.length === 0 ? null : { stage: 'partitions', records }
}

/**
 * The partition with a reassignment that adds its planned replicas and removes none; null if it needs none. For example, a move from the
 * nodes [1, 2] to [4, 5] reassigns it from [1, 2] to [4, 5, 1, 2].
 */
function withTargetsAdded(planned: MovedPartition, formers: readonly NodeId[]): PartitionImage | null {
  const { partition } = planned
  // `settledSynchronous` lists the synchronous replicas after any current reassignment. `combinedReplicas` appends to its first list the
  // brokers that only the second has.
  const newSynchronous = planned.synchronous.filter((id) => !settledSynchronous(partition).includes(id))
  if (newSynchronous.length === 0 && planned.observers.every((id) => partition.replicas.includes(id)))
    return null
  // An observer that becomes synchronous is left out of `original`, so that min.insync.replicas does not wait for it.
  const before = partition.reassignment?.original ?? partition.replicas
  const original = before.filter((id) => !newSynchronous.includes(id))
  const target = combinedReplicas([...planned.synchronous, ...planned.observers], partition.replicas)
  return {
    ...partition,
    replicas: combinedReplicas(original, target),
    observers: [...partition.observers.filter((id) => formers.includes(id)), ...planned.observers],
    reassignment: { ...partition.reassignment, original, target },
  }
}

/** Step 2, for the partitions whose targets are in sync and undamaged. */
function switchPartitions(
  context: DecisionContext,
  { formers, facts }: Move,
  left: readonly MovedPartition[],
): Step | null {
  if (left.length === 0) return null
  const cause = causeOf(context, 'operator', CAUSE_DETAIL)
  const ready = left.filter((moved) => whyPartitionWaits(moved, facts) === null)
  if (ready.length === 0) return { stage: 'partitions', waitingFor: whyPartitionWaits(left[0]!, facts)! }
  const records = ready.slice(0, RECORDS_PER_STEP_MAX).map(({ topic, partition, synchronous, ...moved }) => {
    const observers = [...moved.observers, ...partition.replicas.filter((id) => formers.includes(id))]
    const roles = { replicas: [...synchronous, ...observers], observers, reassignment: null }
    const state = { ...roles, leader: synchronous[0]!, isr: synchronous, elr: [], lastKnownElr: [] }
    return changeRecordIfDifferent({ topic, partition, cause }, state)!
  })
  return { stage: 'partitions', records }
}

function whyPartitionWaits(
  { topic, partition, synchronous }: MovedPartition,
  facts: MoveFacts,
): string | null {
  const name = partitionNameOf({ topic, partition })
  const lagging = synchronous.find((id) => !partition.isr.includes(id))
  if (lagging !== undefined) return `Node ${lagging} is not in sync with ${name} yet.`
  const log = { topicId: topic.topicId, partition: partition.partition }
  const damaged = synchronous.find((id) => !facts.isKnownIntact(id, log))
  return damaged === undefined
    ? null
    : `The log of ${name} on node ${damaged} is damaged. "vltava cluster health" shows its repair.`
}

/** Step 3. Raft changes one voter at a time, and refuses a change that would leave no responsive majority. */
function moveVotes(context: DecisionContext, { targets, formers, facts: { quorum } }: Move): Step | null {
  const { image, observerId: activeControllerId } = context
  const voting = quorum.controllers.filter((one) => hasVote(image, one))
  const newcomer = targets.find((id) => !voting.some(({ nodeId }) => nodeId === id))
  const isResponsive = (id: NodeId): boolean => voting.some((one) => one.nodeId === id && one.isCaughtUp)
  const [leaving] = formers
    .filter((id) => image.voters.some(({ nodeId }) => nodeId === id))
    .sort((a, b) => Number(isResponsive(a)) - Number(isResponsive(b)))
  // Add a voter before removing one, unless the quorum is full and a former node can make room. Unresponsive former nodes leave first.
  if (newcomer !== undefined && (image.voters.length < VOTERS_MAX || leaving === undefined))
    return { ...decideAddVoter(context, { nodeId: newcomer, directoryId: null }, quorum), stage: 'votes' }
  if (leaving === undefined) return null
  // An active controller that removes itself leaves the cluster without one for an election timeout.
  const successor = targets.find(isResponsive)
  if (formers.includes(activeControllerId) && successor !== undefined)
    return { stage: 'votes', nextControllerId: successor }
  if (newcomer === undefined && !targets.every(isResponsive)) {
    const lagging = targets.find((id) => !isResponsive(id))
    return { stage: 'votes', waitingFor: `The controller of node ${lagging} has not caught up yet.` }
  }
  return { ...decideRemoveVoter(context, { nodeId: leaving, directoryId: null }, quorum), stage: 'votes' }
}

/**
 * Step 4. The move is done once the former nodes that run have their consistent points. Step 1 has cordoned them, and the move waits only
 * for cordoned standbys. So it does not wait for a new standby that is making its first copy.
 */
function makeStandbys(context: DecisionContext, { formers, facts }: Move): Step {
  // A step reports the progress before its records, and the stage 'points' begins only once the former nodes are standbys.
  if (formers.length > 0) return { stage: 'votes', records: addStandbyRecords(context, formers) }
  const awaited = facts.standbys.find(
    ({ nodeId, state, pointAgeMs }) =>
      state === 'running' && pointAgeMs === null && context.image.brokers.get(nodeId)?.cordoned === true,
  )
  if (awaited === undefined) return { stage: 'done' }
  const waitingFor = `Standby ${awaited.nodeId} has no consistent point yet. ${awaited.obstacle ?? ''}`
  return { stage: 'points', waitingFor: waitingFor.trimEnd() }
}

/**
 * Checks the conditions for a move, which every step does before it changes anything. INVALID_REQUEST needs an operator. The causes of the
 * other errors may pass by themselves, so the client repeats the step for a while.
 * @throws VltavaError that names the first obstacle and its remedy
 */
function checkedMove(context: DecisionContext, targets: readonly NodeId[], facts: MoveFacts): Move {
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
    throw invalidRequest(
      `Name 1 to ${VOTERS_MAX} nodes, because each one gets a vote; got ${targets.length}.`,
    )
  const repeated = targets.find((id, i) => targets.indexOf(id) !== i)
  if (repeated !== undefined) throw invalidRequest(`Node ${repeated} is named twice. Name each node once.`)
  const voters = image.voters.map(({ nodeId }) => nodeId)
  const known = [...new Set([...image.brokers.keys(), ...standbys, ...voters])].sort((a, b) => a - b)
  const unknown = targets.find((id) => !known.includes(id))
  if (unknown !== undefined)
    throw invalidRequest(
      `Node ${unknown} is not in the cluster, whose nodes are [${known.join(', ')}]. ` +
        `Add it with "vltava standby add ${unknown}", start it, and wait until "vltava standby status" shows its point.`,
    )
  const controllerOnly = voters.find((id) => !image.brokers.has(id))
  if (controllerOnly !== undefined)
    throw invalidRequest(
      `Node ${controllerOnly} votes, but has never run a broker, and every node of a move needs both roles. Restart it with ` +
        `process.roles=broker,controller, or take it out of the quorum (vltava quorum remove-voter ${controllerOnly}).`,
    )
  const after = [...standbys.filter((id) => !targets.includes(id)), ...formers]
  if (after.length > STANDBYS_MAX)
    throw invalidRequest(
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
    throw invalidRequest(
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
    const name = partitionNameOf({ topic, partition })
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
    if (!room.fits(id, bytes)) throw invalidRequest(`The move ${room.lackText([id], bytes)}.`)
}

function notReady(detail: string): VltavaError {
  return new VltavaError('VOTER_NOT_READY', detail)
}

function busy(detail: string): VltavaError {
  return new VltavaError('REASSIGNMENT_IN_PROGRESS', detail)
}
