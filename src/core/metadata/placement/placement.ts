// Rack-aware striped replica placement, as in Kafka.
//
// Leaders are assigned round-robin on a ring of brokers, from a random start. Followers sit at a distance from the leader that
// grows after each lap, so that a failed broker's load spreads over all others. With racks, the ring alternates between racks,
// and followers go to the racks with the fewest replicas of the partition. If racks differ in size, the least loaded candidate is
// chosen.
import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BrokerImage } from '../cluster-image.ts'

export type PlacementBroker = Pick<BrokerImage, 'brokerId' | 'rack'>

export interface PlacementRequest {
  /** At least `replicationFactor` distinct brokers. Racks are ignored unless every broker has one. */
  readonly brokers: readonly PlacementBroker[]
  readonly partitions: number
  readonly replicationFactor: number
  /** Where the round-robin starts; random by default. */
  readonly start?: RoundRobinStart | null
}

export interface RoundRobinStart {
  /** The position of the first partition's leader in the round-robin broker order. */
  readonly first: number
  /** The number of brokers skipped, in round-robin order, between the leader and its first follower. */
  readonly distance: number
}

export interface BrokerRing {
  readonly brokers: readonly NodeId[]
  /** Each broker's rack number, from 0; all 0 if any broker has no rack. */
  readonly rackNumbers: readonly number[]
  readonly rackSizes: readonly number[]
}

/** Returns the start that continues the pattern of partition 0's `replicas`; null if those brokers are no longer available. */
export function inferRoundRobinStart(
  replicas: readonly NodeId[],
  brokers: readonly PlacementBroker[],
): RoundRobinStart | null {
  return roundRobinStartOf(buildRing(brokers), replicas)
}

/**
 * Returns each partition's replica list, preferred leader first. With racks, a partition's first n replicas are in min(n, racks)
 * racks, and no rack gets two more than another rack that still has a free broker.
 */
export function placeReplicas(placement: PlacementRequest, random: Random): readonly (readonly NodeId[])[] {
  const { partitions, replicationFactor } = placement
  const ring = buildRing(placement.brokers)
  const size = ring.brokers.length
  assert(
    replicationFactor >= 1 && replicationFactor <= size,
    `${replicationFactor} replicas do not fit on ${size} brokers`,
  )
  const initial = {
    first: placement.start?.first ?? random.below(size),
    distance: placement.start?.distance ?? random.below(size),
  }
  const plan = { ring, replicationFactor, loads: null }
  // Replace the requested distance between leader and first follower by the one that partition 0 really gets, so that
  // `inferRoundRobinStart` can later derive it from that partition's replicas.
  const { first, distance } = roundRobinStartOf(ring, brokerIdsAt(ring, replicaPositions(initial, plan)))!
  // With equal-sized racks, striping is already balanced. Otherwise track the load, or some brokers would get more replicas.
  const isEven = ring.rackSizes.every((brokers) => brokers === ring.rackSizes[0])
  const loads = isEven ? null : ring.brokers.map(() => 0)
  return Array.from({ length: partitions }, (_, partition) => {
    const laps = Math.floor(partition / size)
    const start = { first: (first + partition) % size, distance: distance + laps * ring.rackSizes.length }
    const positions = replicaPositions(start, { ...plan, loads })
    if (loads !== null) for (const at of positions) loads[at]!++
    return brokerIdsAt(ring, positions)
  })
}

function brokerIdsAt({ brokers }: BrokerRing, positions: readonly number[]): readonly NodeId[] {
  return positions.map((at) => brokers[at]!)
}

/** Orders the brokers by id, alternating between racks, starting with the rack of the lowest id. */
export function buildRing(brokers: readonly PlacementBroker[]): BrokerRing {
  const sorted = [...brokers].sort((a, b) => a.brokerId - b.brokerId)
  const hasRacks = sorted.every(({ rack }) => rack !== null)
  const byRack = new Map<string | null, NodeId[]>()
  for (const { brokerId, rack } of sorted) {
    const name = hasRacks ? rack : null
    const members = byRack.get(name)
    if (members === undefined) byRack.set(name, [brokerId])
    else members.push(brokerId)
  }
  const interleaved = [...byRack.values()].flatMap((members, rack) =>
    members.map((brokerId, turn) => ({ brokerId, rack, turn })),
  )
  interleaved.sort((a, b) => a.turn - b.turn || a.rack - b.rack)
  return {
    brokers: interleaved.map(({ brokerId }) => brokerId),
    rackNumbers: interleaved.map(({ rack }) => rack),
    rackSizes: [...byRack.values()].map(({ length }) => length),
  }
}

function roundRobinStartOf({ brokers }: BrokerRing, replicas: readonly NodeId[]): RoundRobinStart | null {
  const [first, second] = replicas.map((brokerId) => brokers.indexOf(brokerId))
  if (first === undefined || first === -1 || second === -1) return null
  const distance = second === undefined ? 0 : (second - first + brokers.length) % brokers.length
  return { first, distance: Math.max(0, distance - 1) }
}

/** The positions, in the round-robin broker order, of the replicas of the partition whose leader is at `first`. */
function replicaPositions(
  { first, distance }: RoundRobinStart,
  plan: {
    readonly ring: BrokerRing
    readonly replicationFactor: number
    readonly loads: readonly number[] | null
  },
): readonly number[] {
  const { rackNumbers, rackSizes } = plan.ring
  const replicasPerRack = rackSizes.map(() => 0)
  const positions: number[] = []
  const hasReplicaByPosition = new Uint8Array(rackNumbers.length)
  const take = (at: number): void => {
    positions.push(at)
    hasReplicaByPosition[at] = 1
    replicasPerRack[rackNumbers[at]!]!++
  }
  take(first)
  let brokersToSkip = distance % Math.max(1, rackNumbers.length - 1)
  while (positions.length < plan.replicationFactor) {
    const isRackLeft = positions.length < rackSizes.length
    const minReplicasPerRack = isRackLeft
      ? 0
      : Math.min(...replicasPerRack.filter((replicas, rack) => replicas < rackSizes[rack]!))
    brokersToSkip = nextFollowerRingDistance(first, {
      brokersToSkip,
      hasReplicaByPosition,
      rackNumbers,
      replicasPerRack,
      minReplicasPerRack,
      loads: plan.loads,
    })
    take((first + 1 + brokersToSkip) % rackNumbers.length)
    brokersToSkip++
  }
  return positions
}

interface FollowerPlacementSearch {
  /** The number of brokers after the leader, in round-robin order, to skip before the search for a follower starts. */
  readonly brokersToSkip: number
  readonly hasReplicaByPosition: Uint8Array
  readonly rackNumbers: readonly number[]
  /** How many of the partition's replicas each rack already has. Only the racks with the fewest may take the next one. */
  readonly replicasPerRack: readonly number[]
  readonly minReplicasPerRack: number
  readonly loads: readonly number[] | null
}

/**
 * Picks the next follower: the first eligible broker in round-robin order or, if `loads` (replicas per broker) is given, the
 * least loaded one. Returns the number of brokers between the leader and that follower.
 */
function nextFollowerRingDistance(
  first: number,
  {
    brokersToSkip: start,
    hasReplicaByPosition,
    rackNumbers,
    replicasPerRack,
    minReplicasPerRack,
    loads,
  }: FollowerPlacementSearch,
): number {
  const size = rackNumbers.length
  let best = -1
  let least = Number.POSITIVE_INFINITY
  for (let step = 0, skip = start; step < size - 1; step++, skip++) {
    if (skip >= size - 1) skip = 0
    const at = first + 1 + skip < size ? first + 1 + skip : first + 1 + skip - size
    if (hasReplicaByPosition[at] !== 0 || replicasPerRack[rackNumbers[at]!] !== minReplicasPerRack) continue
    if (loads === null) return skip
    if (loads[at]! >= least) continue
    best = skip
    least = loads[at]!
  }
  assert(best !== -1, 'no broker is left for a replica')
  return best
}
