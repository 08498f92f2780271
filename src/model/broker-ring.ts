// Orders the brokers in a ring that alternates between racks or hosts, and cuts the ring into lanes (ADR 119).
//
// A lane is a small group of brokers that replicate only among themselves. A broker's work for small records follows the number of brokers
// that it exchanges messages with. In lanes that number stays the same as the cluster grows.
import { groupBy } from '../base/group-by.ts'
import type { NodeId } from './ids.ts'
import { leastCrowded, type Topology, totalCrowding } from './replica-spread.ts'

/** Topics with fewer replicas use lanes of this size too, so that they need no further connections. */
const LANE_SIZE_MIN = 3

export interface BrokerRing {
  readonly brokers: readonly NodeId[]
  readonly topology: Topology
  /** Whether the best spread lets every broker have the same load. */
  readonly isEven: boolean
}

/** Orders the brokers by id, alternating between racks or hosts, starting with that of the lowest id. */
export function buildRing(brokers: readonly { readonly brokerId: NodeId }[], topology: Topology): BrokerRing {
  const ids = brokers.map(({ brokerId }) => brokerId).sort((a, b) => a - b)
  const racks = [...groupBy(ids, (id) => topology.get(id)!.rack).values()]
  const hosts = [...groupBy(ids, (id) => topology.get(id)!.host).values()]
  const sharesHosts = hosts.length < ids.length
  const groups = racks.length === 1 && sharesHosts ? hosts : racks
  const interleaved = groups.flatMap((members, group) =>
    members.map((brokerId, turn) => ({ brokerId, group, turn })),
  )
  interleaved.sort((a, b) => a.turn - b.turn || a.group - b.group)
  return {
    brokers: interleaved.map(({ brokerId }) => brokerId),
    topology,
    isEven:
      groups.every(({ length }) => length === groups[0]!.length) &&
      (!sharesHosts || hosts.length === groups.length),
  }
}

/**
 * The lanes for partitions with this number of replicas, each in the order of the ring. There are none if the ring is too short for two, or
 * if a lane would spread a partition worse than the whole ring can, or would load its brokers unevenly.
 */
export function lanesOf(
  { brokers, topology }: BrokerRing,
  replicasCount: number,
): readonly (readonly NodeId[])[] {
  const count = Math.floor(brokers.length / Math.max(LANE_SIZE_MIN, replicasCount))
  if (count < 2) return []
  const startOf = (lane: number): number => Math.floor((lane * brokers.length) / count)
  const lanes = Array.from({ length: count }, (_, lane) => brokers.slice(startOf(lane), startOf(lane + 1)))
  const best = leastCrowding(topology, brokers, replicasCount)
  const isSuitable = (lane: readonly NodeId[]): boolean =>
    leastCrowding(topology, lane, replicasCount) === best &&
    (lane.length === replicasCount ||
      buildRing(
        lane.map((brokerId) => ({ brokerId })),
        topology,
      ).isEven)
  return lanes.every(isSuitable) ? lanes : []
}

/** How much the replicas of a partition share with each other, if they are spread as well as these brokers allow. */
function leastCrowding(topology: Topology, brokers: readonly NodeId[], replicasCount: number): number {
  const others: NodeId[] = []
  while (others.length < replicasCount) {
    const candidates = brokers.filter((brokerId) => !others.includes(brokerId))
    others.push(leastCrowded(topology, { candidates, others }, () => 0)!)
  }
  return totalCrowding(topology, others)
}

export function rotated<Item>(items: readonly Item[], steps: number): readonly Item[] {
  const start = steps % Math.max(1, items.length)
  return items.slice(start).concat(items.slice(0, start))
}
