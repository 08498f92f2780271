// Striped replica placement over racks and hosts, as in Kafka.
//
// Leaders are assigned round-robin on a ring of brokers, from a random start. Followers sit at a distance from the leader that
// grows after each lap, so that a failed broker's load spreads over all others. The ring alternates between racks, or between
// hosts if there is only one rack. Each follower goes to a broker that shares the least with the partition's other replicas
// (model/replica-spread.ts). If racks or hosts differ in size, the least loaded of those brokers is chosen.

import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import { type BrokerRing, buildRing } from '../../../model/broker-ring.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type LocatedBroker, leastCrowded, type Topology, topologyOf } from '../../../model/replica-spread.ts'

export type PlacementBroker = LocatedBroker

export interface PlacementRequest {
  /** At least `replicationFactor` distinct brokers. */
  readonly brokers: readonly PlacementBroker[]
  /** The racks and hosts of the whole cluster; by default, those of `brokers`. */
  readonly topology?: Topology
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

/** Returns the start that continues the pattern of partition 0's `replicas`; null if those brokers are no longer available. */
export function inferRoundRobinStart(
  replicas: readonly NodeId[],
  brokers: readonly PlacementBroker[],
  topology: Topology = topologyOf(brokers),
): RoundRobinStart | null {
  return roundRobinStartOf(buildRing(brokers, topology), replicas)
}

/** Returns each partition's replica list, preferred leader first. For every n, its first n replicas are spread as well as n can be. */
export function placeReplicas(placement: PlacementRequest, random: Random): readonly (readonly NodeId[])[] {
  const { partitions, replicationFactor } = placement
  const ring = buildRing(placement.brokers, placement.topology ?? topologyOf(placement.brokers))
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
  const { first, distance } = roundRobinStartOf(ring, stripe(initial, plan))!
  const loads = ring.isEven ? null : new Map(ring.brokers.map((brokerId) => [brokerId, 0]))
  return Array.from({ length: partitions }, (_, partition) => {
    const laps = Math.floor(partition / size)
    const start = { first: (first + partition) % size, distance: distance + laps * ring.groupsCount }
    const replicas = stripe(start, { ...plan, loads })
    if (loads !== null) for (const brokerId of replicas) loads.set(brokerId, loads.get(brokerId)! + 1)
    return replicas
  })
}

function roundRobinStartOf({ brokers }: BrokerRing, replicas: readonly NodeId[]): RoundRobinStart | null {
  const [first, second] = replicas.map((brokerId) => brokers.indexOf(brokerId))
  if (first === undefined || first === -1 || second === -1) return null
  const distance = second === undefined ? 0 : (second - first + brokers.length) % brokers.length
  return { first, distance: Math.max(0, distance - 1) }
}

/**
 * The replicas of the partition whose leader is at `first`. Among the brokers that spread it best, each follower is the next in
 * round-robin order or, if `loads` (replicas per broker) is given, the least loaded one.
 */
function stripe(
  { first, distance }: RoundRobinStart,
  plan: {
    readonly ring: BrokerRing
    readonly replicationFactor: number
    readonly loads: ReadonlyMap<NodeId, number> | null
  },
): readonly NodeId[] {
  const { ring, replicationFactor, loads } = plan
  const { brokers, topology } = ring
  const byLoad = (a: NodeId, b: NodeId): number => (loads === null ? 0 : loads.get(a)! - loads.get(b)!)
  const replicas = [brokers[first]!]
  const followers = rotated(brokers, first).slice(1)
  let candidates = rotated(followers, distance % Math.max(1, followers.length))
  while (replicas.length < replicationFactor) {
    const next = leastCrowded(topology, { candidates, others: replicas }, byLoad)!
    replicas.push(next)
    candidates = rotated(candidates, candidates.indexOf(next)).slice(1)
  }
  return replicas
}

export function rotated<Item>(items: readonly Item[], steps: number): readonly Item[] {
  return items.slice(steps).concat(items.slice(0, steps))
}
