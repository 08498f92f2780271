// Adds, removes and promotes standbys (ADR 111). A *standby* is a node, usually in another region, that copies every partition and has no
// vote. It is in no list of replicas, so no election, reassignment or ISR can name it. An *observer* is a replica that never joins the ISR,
// and the other replicas are *synchronous*.
import { VltavaError } from '../../../model/errors.ts'
import type { IncarnationId, NodeId } from '../../../model/ids.ts'
import { REPLICAS_MAX, STANDBYS_MAX } from '../../../model/limits.ts'
import {
  type ClusterImage,
  isBrokerActive,
  isStandbyNode,
  nonObserverReplicas,
  partitionNameOf,
  partitionsOf,
  type StandbysImage,
  type TopicAndPartitionImage,
} from '../cluster-image.ts'
import { type MetadataRecord, REMOVED_STANDBYS_MAX } from '../metadata-records.ts'
import { unconditionalChangeRecord } from '../partition-change.ts'
import { checkReplicasPerBrokerLimit, type LimitRefusal } from '../placement/broker-capacity.ts'
import { type IncarnationLiveness, stillRunningMessage } from './decide-brokers.ts'
import { startReassignment } from './decide-reassign.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type MetadataChangeResponse,
} from './decision.ts'

interface ChangeStandby {
  readonly nodeId: NodeId
  /** Further nodes that `add` makes standbys in the same batch. */
  readonly otherNodeIds?: readonly NodeId[] | undefined
  readonly change: 'add' | 'remove' | 'promote'
  readonly incarnationLiveness: (incarnationId: IncarnationId) => IncarnationLiveness
}

const NO_STANDBYS: StandbysImage = { nodeIds: [], removedDirectoryIds: [] }

const PROMOTION_OVER_LIMIT: LimitRefusal = {
  code: 'INVALID_REQUEST',
  remedy:
    'A promoted standby gets a replica of every partition. Delete topics first, or keep the node as a standby.',
  memoryRemedy:
    'A promoted standby gets a replica of every partition. Give it more memory, or delete topics first.',
}

export function decideStandbyChange(
  context: DecisionContext,
  request: ChangeStandby,
): Decision<MetadataChangeResponse> {
  const { nodeId, otherNodeIds = [], change } = request
  const { nodeIds } = context.image.standbys ?? NO_STANDBYS
  if (change === 'add') return decisionOf(context, addStandbyRecords(context, [nodeId, ...otherNodeIds]))
  if (!isStandbyNode(context.image, nodeId))
    throw invalidRequest(`Node ${nodeId} is not a standby. The standbys are [${nodeIds.join(', ')}].`)
  return decisionOf(
    context,
    change === 'remove' ? removeRecords(context, request) : promoteRecords(context, nodeId),
  )
}

/** Makes nodes standbys. A node that is an observer leaves the partitions' replicas in the same batch, and so keeps its logs. */
export function addStandbyRecords(context: DecisionContext, wanted: readonly NodeId[]): MetadataRecord[] {
  const { image } = context
  const standbys = image.standbys ?? NO_STANDBYS
  const added = [...new Set(wanted)].filter((id) => !isStandbyNode(image, id))
  if (added.length === 0) return []
  const nodeIds = [...standbys.nodeIds, ...added].sort((a, b) => a - b)
  if (nodeIds.length > STANDBYS_MAX)
    throw invalidRequest(
      `A cluster can have ${STANDBYS_MAX} standbys, and this one would have ${nodeIds.length}. Remove one first.`,
    )
  const hosted = [...partitionsOf(image)].filter(({ partition }) =>
    partition.replicas.some((id) => added.includes(id)),
  )
  for (const nodeId of added) requireNoDuties(image, nodeId, hosted)
  requireNoReassignment(hosted)
  const cause = causeOf(context, 'operator', 'an observer became a standby')
  const others = (ids: readonly NodeId[]): NodeId[] => ids.filter((id) => !added.includes(id))
  return [
    ...hosted.map(({ topic, partition }) =>
      unconditionalChangeRecord(
        { topic, partition, cause },
        {
          ...partition,
          replicas: others(partition.replicas),
          observers: others(partition.observers),
          lastKnownElr: others(partition.lastKnownElr),
        },
      ),
    ),
    { type: 'standbys-changed', ...standbys, nodeIds },
  ]
}

/** Throws if the node has a vote or a synchronous replica. `hosted` lists the partitions with a replica on a node that is being added. */
function requireNoDuties(
  image: ClusterImage,
  nodeId: NodeId,
  hosted: readonly TopicAndPartitionImage[],
): void {
  const remedy =
    'Use a node that has not started yet, or run "vltava cluster move-to" with the nodes that are to take over, which makes all others standbys.'
  if (image.voters.some((voter) => voter.nodeId === nodeId))
    throw invalidRequest(
      `Node ${nodeId} votes in the controller quorum, and a standby must not. ${remedy} ` +
        `To remove only its vote, run "vltava quorum remove-voter ${nodeId}".`,
    )
  const synchronous = hosted.filter(({ partition }) => nonObserverReplicas(partition).includes(nodeId))
  if (synchronous.length > 0)
    throw invalidRequest(
      `Broker ${nodeId} has a synchronous replica of ${partitionNameOf(synchronous[0]!)}` +
        `${synchronous.length > 1 ? ` and ${synchronous.length - 1} more` : ''}, and a standby must have none. ${remedy} ` +
        `To move only its replicas, run "vltava broker drain ${nodeId}".`,
    )
}

/**
 * Removes a stopped standby, and remembers its directory, which can never register again: erasures and compaction no longer wait for
 * it. A standby that was only cut off would also return as an ordinary node, and get a vote and replicas across the link to its site.
 */
function removeRecords(
  context: DecisionContext,
  { nodeId, incarnationLiveness }: ChangeStandby,
): MetadataRecord[] {
  const broker = context.image.brokers.get(nodeId)
  const remaining = standbysWithout(context.image, nodeId)
  if (broker === undefined) return [{ type: 'standbys-changed', ...remaining }]
  const problem = stillRunningMessage(broker, incarnationLiveness(broker.incarnationId))
  if (problem !== null) throw invalidRequest(`Standby ${nodeId} ${problem}`)
  const removedDirectoryIds = [...remaining.removedDirectoryIds, broker.directoryId].slice(
    -REMOVED_STANDBYS_MAX,
  )
  const cause = causeOf(context, 'operator', `an operator removed standby ${nodeId}`)
  return [
    { type: 'standbys-changed', ...remaining, removedDirectoryIds },
    { type: 'broker-unregistered', brokerId: nodeId, brokerEpoch: broker.brokerEpoch, cause },
    // The voters stay as they are. This record keeps a controller with this node id from joining them by itself.
    { type: 'vote-changed', nodeId, change: 'removed', formerDirectoryId: null },
  ]
}

/**
 * Turns a standby into an ordinary node. A reassignment adds it to each partition, so it keeps its logs, and no write waits for it until it
 * has caught up. A reassignment in progress gets it as a further target, because such a move may wait for the very records of the standby.
 */
function promoteRecords(context: DecisionContext, nodeId: NodeId): MetadataRecord[] {
  const { image } = context
  const broker = image.brokers.get(nodeId)
  if (!isBrokerActive(broker))
    throw invalidRequest(
      `Standby ${nodeId} is not running, or the cluster has not admitted it. Start it first. If it runs, "vltava cluster health" says why.`,
    )
  const all = [...partitionsOf(image)]
  const full = all.find(({ partition }) => partition.replicas.length >= REPLICAS_MAX)
  if (full !== undefined)
    throw invalidRequest(
      `${partitionNameOf(full)} has ${REPLICAS_MAX} replicas, which is the limit. Remove one first.`,
    )
  checkReplicasPerBrokerLimit(
    context,
    all.map(() => [nodeId]),
    PROMOTION_OVER_LIMIT,
  )
  const cause = causeOf(context, 'operator', `an operator promoted standby ${nodeId}`)
  return [
    { type: 'standbys-changed', ...standbysWithout(image, nodeId) },
    // This gives no vote yet, but allows the node's controller to join the voters by itself.
    { type: 'vote-changed', nodeId, change: 'added', formerDirectoryId: null },
    // The drain that let the node become a standby has left it cordoned.
    { type: 'broker-cordon-changed', brokerId: nodeId, cordoned: false, cause },
    ...all.flatMap((target) => {
      const { reassignment, replicas } = target.partition
      return (
        startReassignment(
          context,
          { ...target, cause },
          { replicas: [...(reassignment?.target ?? replicas), nodeId] },
        ) ?? []
      )
    }),
  ]
}

/** The standbys without these nodes. The nodes' registered directories also leave the list of those that may not register again. */
export function standbysWithout(
  { standbys = NO_STANDBYS, brokers }: ClusterImage,
  ...nodeIds: readonly NodeId[]
): StandbysImage {
  const directoryIds = nodeIds.map((id) => brokers.get(id)?.directoryId)
  return {
    nodeIds: standbys.nodeIds.filter((id) => !nodeIds.includes(id)),
    removedDirectoryIds: standbys.removedDirectoryIds.filter((id) => !directoryIds.includes(id)),
  }
}

function requireNoReassignment(targets: readonly TopicAndPartitionImage[]): void {
  const moving = targets.find(({ partition }) => partition.reassignment !== null)
  if (moving === undefined) return
  throw new VltavaError(
    'REASSIGNMENT_IN_PROGRESS',
    `The replicas of ${partitionNameOf(moving)} are being changed. Wait until \`vltava partition reassign --list\` lists nothing.`,
  )
}
