// Places the replicas of new partitions. Each goes to the broker that comes first by these rules, in this order:
// 1. It is below its limit of replicas.
// 2. It spreads the partition best over racks and hosts (ADR 114). As in Kafka, that holds even for a broker that is down, which catches up
//    later. But the partition starts with enough replicas in sync for a write, if that many brokers are up (*active*).
// 3. It is active, not sidelined, and not short of disk space.
// 4. It is in one lane with the partition's other replicas (ADR 119).
// 5. It has the fewest replicas of the topic, and then the fewest of all topics.
// 6. It shares the fewest of the new partitions with the other replicas. So the load of a broker that fails or leaves goes to many.
// 7. It is next on the ring of brokers, from a random start. So on equal brokers the result is a round-robin, as in Kafka.
//
// The *ring* lists the brokers so that racks or hosts alternate, and a *lap* is one round of it. A *lane* is a small section of it whose
// brokers replicate only among themselves. A *sidelined* broker leaves its work to others, because its disk is much worse than theirs. An
// *observer* is a replica that never joins the ISR, and the other replicas are *synchronous*.
import type { Random } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import { choose, evenOut, type Shares, Tally } from '../../../model/even-shares.ts'
import type { NodeId } from '../../../model/ids.ts'
import {
  buildRing,
  lanesOf,
  leastCrowded,
  replicaLimit,
  rotated,
  type Topology,
  topologyOf,
  totalCrowding,
} from '../../../model/replica-spread.ts'
import { type ClusterImage, isBrokerActive, mayTakeReplicas } from '../cluster-image.ts'
import {
  type ClusterCapacity,
  checkReplicaCounts,
  checkReplicasPerBrokerLimit,
  reportedRoom,
  sharesOf,
} from './broker-capacity.ts'

/** The `drawback` of a broker that is down, which is worse than any shortage of disk space. */
const INACTIVE = 3

/** The replicas of each new partition, the preferred leader first. */
export type Assignments = readonly (readonly NodeId[])[]

interface NewPartitions {
  readonly topic: string
  /** The topic's total number of partitions, including existing ones. */
  readonly totalPartitionsCount: number
  /** Replicas per partition, including observers. Requires this many uncordoned brokers, at least one of them active. */
  readonly replicasCount: number
  readonly replicationFactor: number
  /** The topic's effective min.insync.replicas. */
  readonly minIsr: number
  /** The partitions that the topic has already, and the replicas of partition 0, where the round-robin began; null for a new topic. */
  readonly existing: { readonly count: number; readonly firstPartitionReplicas: readonly NodeId[] } | null
}

type Context = ClusterCapacity & { readonly random: Random }

interface Placement extends NewPartitions {
  readonly topology: Topology
  /** The brokers that may take replicas, in round-robin order. */
  readonly ring: readonly NodeId[]
  readonly lanes: readonly (readonly NodeId[])[]
  /** Ranks a broker by rule 3: 0 if nothing speaks against it, and at most INACTIVE. */
  readonly drawback: (brokerId: NodeId) => number
  /** How many more replicas the broker may host. */
  readonly free: (brokerId: NodeId) => number
  readonly replicas: Tally
  /** The position on the ring of partition 0's leader. */
  readonly first: number
  /** How many brokers are skipped between a leader and its first follower, in the first lap. */
  readonly distance: number
}

/** Returns the replicas that a request assigns to its new partitions, or else places them. Throws if they are invalid or exceed a limit. */
export function chooseReplicas(
  context: Context,
  assignments: Assignments | null | undefined,
  wanted: NewPartitions,
): Assignments {
  const { image, replicasMax } = context
  if (!assignments) {
    const shares = sharesOf(image, [wanted.topic])
    const placed = placeNewPartitions(context, wanted, shares)
    checkReplicaCounts({ replicas: shares.replicas, replicasMax }, placed)
    return placed
  }
  const checked = checkedAssignments(image, assignments, wanted)
  checkReplicasPerBrokerLimit(context, checked)
  return checked
}

/**
 * The replicas of each new partition: the preferred leader, which may be a fenced broker, the other synchronous replicas, and the
 * observers. They are added to `shares`. If the brokers cannot host them all, the result exceeds a limit, which the caller must check.
 */
export function placeNewPartitions(context: Context, wanted: NewPartitions, shares: Shares): Assignments {
  // `shares` has two tallies, of replicas and of preferred leaders. A `Tally` counts for each broker, both by topic and in total.
  const placement = placementOf(context, wanted, shares.replicas)
  const { topic, ring, replicas, free } = placement
  let placed = placeAll(placement, evenCost(placement))
  if (placed.flat().some((id) => free(id) < 0)) {
    // Equal shares can fill the small brokers early, and leave too few brokers for the last partitions. Undo the counts, and place again
    // without lanes, on the brokers that are furthest below their limits.
    for (const id of placed.flat()) replicas.add(topic, id, -1)
    placed = placeAll({ ...placement, lanes: [] }, (id) => -free(id))
  }
  const { replicationFactor, first, distance, existing } = placement
  // Choose a leader for each partition, and then even out those choices. `shares` counts them anew as the final lists are built.
  // `choose` takes the candidate that leads the least, and counts it. `evenOut` may then change the `chosen` of any result in place.
  const leaders = placed.map((all, i) => {
    const inTurn = rotated(ring, first + (existing?.count ?? 0) + i)
    const synchronous = all.slice(0, replicationFactor)
    return choose(
      shares.leaders,
      topic,
      inTurn.filter((id) => synchronous.includes(id)),
    )
  })
  evenOut(shares.leaders, leaders)
  for (const { chosen } of leaders) shares.leaders.add(topic, chosen, -1)
  return leaders.map(({ chosen, candidates }, i) => {
    // The followers take turns as the first, so that the partitions of a leader that fails go to all of them.
    const followers = rotated(candidates, candidates.indexOf(chosen)).slice(1)
    const turn = distance + shares.leaders.inTopic(topic, chosen)
    shares.leaders.add(topic, chosen)
    return [chosen, ...rotated(followers, turn), ...placed[i]!.slice(replicationFactor)]
  })
}

function placementOf(context: Context, wanted: NewPartitions, replicas: Tally): Placement {
  const { image, replicasMax, random } = context
  const topology = topologyOf([...image.brokers.values()])
  const all = [...image.brokers.values()].filter(mayTakeReplicas)
  const room = reportedRoom(context)
  const drawbacks = new Map(
    all.map((one) => [one.brokerId, isBrokerActive(one) ? room.shortage(one.brokerId) : INACTIVE]),
  )
  const drawback = (id: NodeId): number => drawbacks.get(id)!
  const ring = buildRing(all, topology).brokers
  const sound = all.filter(({ brokerId }) => drawback(brokerId) === 0)
  // Further partitions continue the round-robin of partition 0. It starts at random for a new topic, or if that leader is not on the ring.
  const [leader = -1, follower = -1] = (wanted.existing?.firstPartitionReplicas ?? []).map((id) =>
    ring.indexOf(id),
  )
  const start =
    leader === -1
      ? { first: random.below(ring.length), distance: random.below(ring.length) }
      : { first: leader, distance: (follower - leader - 1 + 2 * ring.length) % ring.length }
  return {
    ...wanted,
    ...start,
    topology,
    ring,
    lanes: lanesOf(buildRing(sound, topology), wanted.replicasCount),
    drawback,
    free: (id) => replicaLimit(replicasMax, id) - replicas.total(id),
    replicas,
  }
}

/**
 * A broker's replicas of the topic, plus less than half a replica for how far its total is from the mean. Between brokers, the total thus
 * only breaks ties. Summed over a lane it can outweigh a replica, which keeps lanes of different sizes from drifting apart.
 */
function evenCost({ topic, ring, replicas }: Placement): (brokerId: NodeId) => number {
  const before = new Map(ring.map((id) => [id, replicas.total(id)]))
  const mean = [...before.values()].reduce((sum, count) => sum + count, 0) / ring.length
  return (id) => {
    const excess = before.get(id)! - mean
    return replicas.inTopic(topic, id) + excess / (2 * Math.abs(excess) + 2)
  }
}

/**
 * Picks the brokers of each partition twice: from the whole ring, and from each lane. The cheapest lane wins, if one is below the limits
 * and spreads the partition as well as the whole ring does.
 */
function placeAll(placement: Placement, cost: (brokerId: NodeId) => number): Assignments {
  const { topic, ring, lanes, topology, replicationFactor, first, distance, free } = placement
  const crowdingOf = (ids: readonly NodeId[]): string =>
    `${totalCrowding(topology, ids.slice(0, replicationFactor))} ${totalCrowding(topology, ids)}`
  const costOf = (ids: readonly NodeId[]): number => ids.reduce((sum, id) => sum + cost(id), 0)
  const placed: (readonly NodeId[])[] = []
  // Counts the new partitions that two brokers share. The id of the one stands in for the name of a topic.
  const pairs = new Tally()
  for (
    let partition = placement.existing?.count ?? 0;
    partition < placement.totalPartitionsCount;
    partition++
  ) {
    // The order of rule 7: the broker whose turn it is, and then the others from a point that moves on with each lap.
    const [next, ...rest] = rotated(ring, first + partition)
    const inTurn = [next!, ...rotated(rest, distance + Math.floor(partition / ring.length))]
    // The totals only decide who gets the topic's last replicas. Before that, they would put the same brokers together in every lap.
    const isLastLap = (placement.totalPartitionsCount - partition - 1) * placement.replicasCount < ring.length
    // Rounding removes the part of `evenCost` that comes from the totals.
    const rules = { cost: isLastLap ? cost : (id: NodeId) => Math.round(cost(id)), pairs }
    const anywhere = pick(placement, inTurn, rules)
    const bestCrowding = lanes.length === 0 ? '' : crowdingOf(anywhere)
    const [inLane] = rotated(lanes, first + partition)
      .map((lane) =>
        pick(
          placement,
          inTurn.filter((id) => lane.includes(id)),
          rules,
        ),
      )
      .filter((ids) => ids.every((id) => free(id) > 0) && crowdingOf(ids) === bestCrowding)
      .sort((a, b) => costOf(a) - costOf(b))
    const chosen = inLane ?? anywhere
    for (const id of chosen) placement.replicas.add(topic, id)
    for (const id of chosen) for (const other of chosen) pairs.add(String(id), other)
    placed.push(chosen)
  }
  return placed
}

/** The brokers for one partition, the synchronous replicas first. Among equals, the earlier of `brokers` wins. */
function pick(
  { topology, replicasCount, replicationFactor, minIsr, drawback, free }: Placement,
  brokers: readonly NodeId[],
  { cost, pairs }: { readonly cost: (brokerId: NodeId) => number; readonly pairs: Tally },
): readonly NodeId[] {
  const isActive = (id: NodeId): boolean => drawback(id) !== INACTIVE
  const chosen: NodeId[] = []
  const shared = (id: NodeId): number =>
    chosen.reduce((sum, other) => sum + pairs.inTopic(String(other), id), 0)
  const compare = (a: NodeId, b: NodeId): number =>
    drawback(a) - drawback(b) || cost(a) - cost(b) || shared(a) - shared(b)
  const activeMin = Math.min(minIsr, replicationFactor, brokers.filter(isActive).length)
  while (chosen.length < replicasCount) {
    const activeMissing = activeMin - chosen.filter(isActive).length
    // The replica must be on an active broker if all remaining synchronous replicas are needed to reach `activeMin`.
    const mustBeActive = activeMissing > 0 && activeMissing >= replicationFactor - chosen.length
    const allowed = brokers.filter((id) => !chosen.includes(id) && (!mustBeActive || isActive(id)))
    const belowLimit = allowed.filter((id) => free(id) > 0)
    const candidates = belowLimit.length > 0 ? belowLimit : allowed
    chosen.push(leastCrowded(topology, { candidates, others: chosen }, compare)!)
  }
  return chosen
}

/**
 * Validates the replicas that a request names for new partitions, in place of the controller's own placement. Returns them with the
 * inactive brokers moved to the end, where enough others are active.
 */
function checkedAssignments(
  image: ClusterImage,
  assignments: Assignments,
  wanted: NewPartitions,
): Assignments {
  const count = wanted.totalPartitionsCount - (wanted.existing?.count ?? 0)
  if (assignments.length !== count) {
    throw new VltavaError(
      'INVALID_REPLICA_ASSIGNMENT',
      `There are ${count} new partitions, but ${assignments.length} lists of replicas. Give one list for each.`,
    )
  }
  for (const replicas of assignments) {
    const problem = invalidAssignmentReason(image, replicas, wanted)
    if (problem !== null) {
      throw new VltavaError(
        'INVALID_REPLICA_ASSIGNMENT',
        `The list of replicas [${replicas.join(', ')}] ${problem}.`,
      )
    }
  }
  return assignments.map((replicas) => withActiveSynchronous(image, replicas, wanted.replicationFactor))
}

function invalidAssignmentReason(
  { brokers }: ClusterImage,
  replicas: readonly NodeId[],
  wanted: NewPartitions,
): string | null {
  if (replicas.length !== wanted.replicasCount)
    return `must name ${wanted.replicasCount} brokers, like that of partition 0`
  if (new Set(replicas).size < replicas.length) return 'names a broker twice'
  for (const brokerId of replicas) {
    const broker = brokers.get(brokerId)
    if (broker === undefined)
      return `names the unknown broker ${brokerId}. Known brokers: [${[...brokers.keys()].join(', ')}]`
    if (broker.isStandby) return `names broker ${brokerId}, which is a standby`
    if (!mayTakeReplicas(broker)) return `names broker ${brokerId}, which is cordoned. Uncordon it first`
  }
  const synchronous = replicas.slice(0, wanted.replicationFactor)
  return synchronous.some((brokerId) => isBrokerActive(brokers.get(brokerId)))
    ? null
    : 'needs a broker that is alive, to lead'
}

/** If enough of the brokers are active to fill the replication factor, the inactive ones become the observers. */
function withActiveSynchronous(
  { brokers }: ClusterImage,
  replicas: readonly NodeId[],
  replicationFactor: number,
): readonly NodeId[] {
  const active = replicas.filter((brokerId) => isBrokerActive(brokers.get(brokerId)))
  if (active.length < replicationFactor) return replicas
  return [...active, ...replicas.filter((brokerId) => !active.includes(brokerId))]
}
