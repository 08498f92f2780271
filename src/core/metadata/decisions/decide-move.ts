// One step of a move of the whole cluster to other nodes, usually in another region (ADR 116). The targets are the nodes that take over,
// and the former nodes are all other brokers and voters. The client repeats its request until the move is done. Each step follows from the
// metadata, in this order:
// 1. The standbys among the targets are promoted, and a reassignment adds the targets to each partition. It removes nothing.
// 2. Once a partition's targets are in sync, one of them leads it and its former replicas become observers. So writes wait for both
//    regions only between these two steps, and the former nodes keep their logs.
// 3. The targets get votes, and then the former nodes lose theirs.
// 4. The former nodes become standbys.
//
// A synchronous replica is one that is no observer. A cordoned broker gets no new replicas. Auto-join is how the active controller gives a
// new controller a vote without an operator. `observerId` is the id of the active controller itself.
import type { NodeId } from '../../../model/ids.ts'
import { VOTERS_MAX } from '../../../model/limits.ts'
import { MOVE_WAIT_MAX_CHARACTERS, type MoveProgress } from '../../../model/standby/move-progress.ts'
import { type ClusterImage, isStandbyNode, nonObserverReplicas, ordinaryBrokers } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import {
  brokerEligibility,
  changeRecordIfDifferent,
  maybeCompleteReassignment,
  partitionsOf,
  sameOrder,
  type TopicAndPartitionImage,
} from '../partition-change.ts'
import { type MovedPartition, placeOnTargets, settledSynchronous } from '../placement/move-placement.ts'
import { combinedReplicas } from '../reassignment.ts'
import { hasVote } from '../vote-changes.ts'
import { RECORDS_PER_STEP_MAX } from './decide-adjust-replicas.ts'
import { decideAddVoter, decideRemoveVoter } from './decide-change-voters.ts'
import { addStandbyRecords, standbysWithout } from './decide-standby.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from './decision.ts'
import { checkedMove, checkRoom, type Move, type MoveFacts } from './move-checks.ts'

export interface MoveStep extends MetadataChangeResponse {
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
  if (ordinaryBrokers(image).every(({ brokerId, cordoned }) => cordoned !== targets.includes(brokerId)))
    return []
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
  const plan = placeOnTargets({ ...context, targets, internalFactors: facts.internalFactors })
  checkRoom(context, plan)
  const left = plan.filter((moved) => !isMoved(moved))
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
  for (const { topic, partition, synchronous, observers: observing } of plan) {
    const added = synchronous.filter((id) => !settledSynchronous(partition).includes(id))
    if (added.length === 0 && observing.every((id) => partition.replicas.includes(id))) continue
    // An observer that becomes synchronous counts as added, so that min.insync.replicas does not wait for it.
    const original = (partition.reassignment?.original ?? partition.replicas).filter(
      (id) => !added.includes(id),
    )
    const target = combinedReplicas([...synchronous, ...observing], partition.replicas)
    const observers = [...partition.observers.filter((id) => formers.includes(id)), ...observing]
    const replicas = combinedReplicas(original, target)
    const state = {
      ...partition,
      replicas,
      observers,
      reassignment: { ...partition.reassignment, original, target },
    }
    const started = maybeCompleteReassignment({ partition, brokers: brokerEligibility(image) }, state)
    records.push(changeRecordIfDifferent({ topic, partition, cause }, started)!)
  }
  return records.length === 0 ? null : { stage: 'partitions', records }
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
  const name = `${topic.name}/${partition.partition}`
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
  const { image, observerId } = context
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
  if (formers.includes(observerId) && successor !== undefined)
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
  if (formers.length > 0) return { stage: 'votes', records: addStandbyRecords(context, formers) }
  const awaited = facts.standbys.find(
    ({ nodeId, state, pointAgeMs }) =>
      state === 'running' && pointAgeMs === null && context.image.brokers.get(nodeId)?.cordoned === true,
  )
  if (awaited === undefined) return { stage: 'done' }
  const waitingFor = `Standby ${awaited.nodeId} has no consistent point yet. ${awaited.obstacle ?? ''}`
  return { stage: 'points', waitingFor: waitingFor.trimEnd() }
}
