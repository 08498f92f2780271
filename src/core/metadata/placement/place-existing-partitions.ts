// Chooses the replicas of existing partitions: for another replication factor, or for a move of the cluster.
//
// A move takes the whole cluster from its former nodes to the targets, which are usually in another region (ADR 116). An *observer* is a
// replica that never joins the ISR, and the others are *synchronous*. A cordoned broker gets no new replicas.
// `settledSynchronous` returns the synchronous replicas that a partition has once its running reassignment, if any, has ended.

import { operand } from '../../../base/display.ts'
import { VltavaError } from '../../../model/errors.ts'
import { choose, evenOut, Tally } from '../../../model/even-shares.ts'
import type { NodeId } from '../../../model/ids.ts'
import {
  leastCrowded,
  replicaLimit,
  rotated,
  type Topology,
  topologyOf,
} from '../../../model/replica-spread.ts'
import { isCoordinatorTopic } from '../../../model/topic-name.ts'
import type { InternalTopicFactors } from '../../../model/topic-replication.ts'
import {
  type ClusterImage,
  nonObserverReplicas,
  ordinaryBrokers,
  type PartitionImage,
  partitionsOf,
  type TopicAndPartitionImage,
} from '../cluster-image.ts'
import { expectedReplicationFactor, explicitMinIsr, settledSynchronous } from '../replication-factor.ts'
import { type ClusterCapacity, sharesOf } from './broker-capacity.ts'

/** A partition that gets another replication factor. Its observers stay as they are. */
interface Resize {
  readonly image: ClusterImage
  readonly topology: Topology
  readonly partition: PartitionImage
  readonly replicationFactor: number
  /** The brokers from which to choose. There must be enough. */
  readonly candidates: readonly NodeId[]
  /** Negative if broker `a` should have the replica rather than `b`, where both spread the partition equally well. */
  readonly compare: (a: NodeId, b: NodeId) => number
}

/** Appends the new replicas, so that the preferred leader stays. */
export function withMoreReplicas(resize: Resize): readonly NodeId[] {
  const { partition } = resize
  const synchronous = nonObserverReplicas(partition)
  return [...partition.replicas, ...extend(synchronous, resize).slice(synchronous.length)]
}

/** Keeps the leader, so that no election is needed, unless its broker is cordoned or is no candidate. */
export function withFewerReplicas(resize: Resize): readonly NodeId[] {
  const { image, partition, candidates } = resize
  const leader = candidates.filter((id) => id === partition.leader && !image.brokers.get(id)!.cordoned)
  const kept = extend(leader, resize)
  return partition.replicas.filter((id) => kept.includes(id) || partition.observers.includes(id))
}

/** Adds candidates to `first`, up to the replication factor. Prefers uncordoned brokers, then the best spread, then goes by `compare`. */
function extend(
  first: readonly NodeId[],
  { image, topology, replicationFactor, candidates, compare }: Resize,
): readonly NodeId[] {
  const chosen = [...first]
  while (chosen.length < replicationFactor) {
    const rest = candidates.filter((id) => !chosen.includes(id))
    const open = rest.filter((id) => !image.brokers.get(id)!.cordoned)
    const choice = { candidates: open.length > 0 ? open : rest, others: chosen }
    chosen.push(leastCrowded(topology, choice, (a, b) => compare(a, b) || a - b)!)
  }
  return chosen
}

interface MoveInput extends ClusterCapacity {
  /** The nodes to which the cluster moves. */
  readonly targets: readonly NodeId[]
  readonly internalFactors: InternalTopicFactors
}

export interface MovedPartition extends TopicAndPartitionImage {
  /** The synchronous replicas after the move, the preferred leader first. */
  readonly synchronous: readonly NodeId[]
  readonly observers: readonly NodeId[]
}

interface Placement extends MoveInput {
  /**
   * True while no broker is cordoned. The first step of a move cordons the former nodes, so until then every replica is one that an
   * operator or the creation of its topic chose.
   */
  readonly isFirstStep: boolean
  readonly loads: Tally
  readonly topology: Topology
}

/**
 * Chooses the replicas and the leader that each partition has after a move. The first step of a move writes this choice into the
 * partitions, and planning again then gives the same result. So nothing else has to remember it.
 * @throws VltavaError INVALID_REQUEST if the targets cannot host the replicas
 */
export function placeOnTargets(input: MoveInput): readonly MovedPartition[] {
  const { image } = input
  const isFirstStep = !ordinaryBrokers(image).some(({ cordoned }) => cordoned)
  // Only the rack and host of each target are passed on, because a target that is still a standby or cordoned will be neither afterwards.
  const topology = topologyOf(
    [...image.brokers.values()]
      .filter(({ brokerId }) => input.targets.includes(brokerId))
      .map(({ brokerId, rack, host }) => ({ brokerId, rack, host })),
  )
  const placement = {
    ...input,
    isFirstStep,
    topology,
    loads: sharesOf(image, image.topicIds.keys()).replicas,
  }
  // Partitions with few replicas have few possible leaders, so they choose first.
  const sized = [...partitionsOf(image)]
    .map((target) => ({ ...target, factor: factorAfterMove(placement, target) }))
    .sort((a, b) => a.factor - b.factor)
  return withEvenLeaders(sized.map((target) => place(placement, target)))
}

/**
 * The partition's replication factor on the targets. During a move, a partition has a full set of replicas on the former nodes and another
 * on the targets, so the larger set counts, and not their sum. The result is raised to the factor that the topic should have, and capped at
 * the number of targets.
 */
function factorAfterMove(
  { image, targets, internalFactors, isFirstStep }: Placement,
  { topic, partition }: TopicAndPartitionImage,
): number {
  const synchronous = settledSynchronous(partition)
  const onTargets = synchronous.filter((id) => targets.includes(id)).length
  // `requested` is a replication factor that the topic's owner has asked for, as opposed to the default.
  const isRequested = (topic.replication?.requested ?? null) !== null
  const current =
    isFirstStep && !isRequested ? synchronous.length : Math.max(onTargets, synchronous.length - onTargets)
  const minIsr = explicitMinIsr(topic) ?? 1
  if (targets.length < Math.min(minIsr, current))
    throw new VltavaError(
      'INVALID_REQUEST',
      `Topic ${topic.name} has min.insync.replicas ${minIsr}, which the nodes [${targets.join(', ')}] cannot meet. Move to more ` +
        `nodes, or lower it first: vltava topic alter ${operand(topic.name)} --config min.insync.replicas=${targets.length}`,
    )
  return Math.min(targets.length, Math.max(current, expectedReplicationFactor(image, topic, internalFactors)))
}

/**
 * Chooses one partition's replicas among the targets. It keeps the synchronous replicas that are there already, and adds further ones from
 * the targets that are below their replica limit (`free`), and from those that are observers of the partition.
 */
function place(
  placement: Placement,
  { topic, partition, factor }: TopicAndPartitionImage & { readonly factor: number },
): MovedPartition {
  const { image, targets, loads, isFirstStep, topology } = placement
  const limits = isCoordinatorTopic(topic.name) ? undefined : placement.replicasMax
  const observing = partition.observers.filter((id) => targets.includes(id))
  const others = targets.filter((id) => !partition.replicas.includes(id))
  const free = others.filter((id) => loads.total(id) < replicaLimit(limits, id))
  // Adds brokers from `pool` to `replicas`, until there are `count` or the pool is used up.
  const grow = (replicas: readonly NodeId[], pool: readonly NodeId[], count: number): readonly NodeId[] => {
    const candidates = pool.filter((id) => !replicas.includes(id))
    const replicationFactor = Math.min(count, replicas.length + candidates.length)
    if (replicationFactor <= replicas.length) return replicas
    const chosen = { ...partition, replicas, observers: [], reassignment: null }
    const compare = (a: NodeId, b: NodeId): number => loads.compare(topic.name, a, b)
    return withMoreReplicas({ image, topology, partition: chosen, replicationFactor, candidates, compare })
  }
  const kept = settledSynchronous(partition).filter((id) => targets.includes(id))
  // The first step prefers targets without a replica, so that the observers that somebody chose stay observers. Later steps prefer the
  // observers: a move turns the former replicas into observers, so if the move is reversed, those are the replicas from before it.
  const [preferred, further] = isFirstStep ? [free, observing] : [observing, free]
  const synchronous = grow(grow(kept, preferred, factor), further, factor)
  if (synchronous.length < factor) {
    const full = others.find((id) => !free.includes(id))!
    throw new VltavaError(
      'INVALID_REQUEST',
      `Node ${full} cannot host a replica of ${topic.name}/${partition.partition}, because the move would take it over its limit ` +
        `of ${replicaLimit(limits, full)} replicas. Delete topics, move to more nodes, or give the node more memory.`,
    )
  }
  // The observers on the targets stay. The first step also adds observers, up to the number that the partition has now.
  const existing = [...synchronous, ...observing.filter((id) => !synchronous.includes(id))]
  const all = isFirstStep ? grow(existing, free, factor + partition.observers.length) : existing
  for (const id of all) if (free.includes(id)) loads.add(topic.name, id)
  return { topic, partition, synchronous, observers: all.slice(synchronous.length) }
}

/**
 * Spreads the preferred leaders evenly over the targets. A partition keeps its preferred leader if that is a target and the partition gains
 * no replica.
 */
function withEvenLeaders(placed: readonly MovedPartition[]): readonly MovedPartition[] {
  const leaders = new Tally()
  const choices = placed.map(({ topic, partition, synchronous }) => {
    const before = settledSynchronous(partition)
    const keepsLeader = before[0] === synchronous[0] && synchronous.every((id) => before.includes(id))
    return choose(leaders, topic.name, keepsLeader ? synchronous.slice(0, 1) : synchronous)
  })
  evenOut(leaders, choices)
  // Rotating keeps the order of the followers different, and with it the successors of a leader that fails.
  return placed.map((moved, i) => ({
    ...moved,
    synchronous: rotated(moved.synchronous, moved.synchronous.indexOf(choices[i]!.chosen)),
  }))
}
