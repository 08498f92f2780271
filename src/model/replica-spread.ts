// The rule for where the replicas of a partition should lie: in as many racks as possible, and then on as many hosts (ADR 114).
// `topologyOf` gives each broker a rack number and a host number, and `crowding` scores a place for a replica by what it would share with
// the others.
//
// The controller's placement, the draining of a broker, the balancer and the health check all use this one rule. So none of them undoes a
// choice of another, or reports it as a problem. Standbys, which copy every partition without being in its replica list, are left out.
//
// For placement, `buildRing` orders the brokers to alternate between racks or hosts, and `lanesOf` cuts that ring into small groups.

import { groupBy } from '../base/collections.ts'
import type { NodeId } from './ids.ts'
import { REPLICAS_MAX, REPLICAS_PER_BROKER_MAX } from './limits.ts'

interface LocatedBroker {
  readonly brokerId: NodeId
  readonly rack: string | null
  readonly host?: string | undefined
  readonly fenced?: boolean | undefined
  readonly cordoned?: boolean | undefined
  readonly isStandby?: boolean | undefined
}

/** Brokers with the same number fail together. Each host lies in one rack. */
interface FailureDomains {
  /** Null for a broker without a rack that is down or cordoned, while the racks of the others count. */
  readonly rack: number | null
  readonly host: number
}

export type Topology = ReadonlyMap<NodeId, FailureDomains>

/** Sharing a rack with one more replica outweighs sharing a host with all of them. */
const RACK_WEIGHT = 2 * REPLICAS_MAX

/** Topics with fewer replicas use lanes (`lanesOf`) of this size too, so that they need no further connections. */
const LANE_SIZE_MIN = 3

/**
 * Assigns the failure domains. Racks are used only if every live broker that may take replicas has one. Hosts are used only if every broker
 * that is not cordoned has one, even if it is down. A broker whose place is unknown could be anywhere, so it must not look like a better
 * place for a replica.
 */
export function topologyOf(all: readonly LocatedBroker[]): Topology {
  const brokers = all.filter(({ isStandby }) => !isStandby)
  const rackOf = rackLookup(brokers)
  const usesRacks = brokers.some(({ rack }) => rack !== null) && brokersWithoutRack(brokers).length === 0
  const usesHosts = brokers.every(({ host, cordoned }) => cordoned || host !== undefined)
  const numbers = new Map<string, number>()
  // Gives each distinct name a number of its own. If racks are not used, all share one; if hosts are not used, each broker is one.
  const numberOf = (...name: readonly (string | number | null)[]): number => {
    const key = JSON.stringify(name)
    if (!numbers.has(key)) numbers.set(key, numbers.size)
    return numbers.get(key)!
  }
  return new Map(
    brokers.map((broker) => {
      const { brokerId } = broker
      const rackName = usesRacks ? rackOf(broker) : ''
      const rack = rackName === null ? null : numberOf(rackName)
      return [brokerId, { rack, host: numberOf(rack, usesHosts ? (broker.host ?? brokerId) : brokerId) }]
    }),
  )
}

/** The live brokers that may take replicas, and have no rack of their own or of their host. */
export function brokersWithoutRack(all: readonly LocatedBroker[]): readonly NodeId[] {
  const brokers = all.filter(({ isStandby }) => !isStandby)
  const rackOf = rackLookup(brokers)
  return brokers
    .filter((broker) => !broker.fenced && !broker.cordoned && rackOf(broker) === null)
    .map(({ brokerId }) => brokerId)
}

/** A broker without a rack is in that of the other brokers on its host, if they agree. */
function rackLookup(brokers: readonly LocatedBroker[]): (broker: LocatedBroker) => string | null {
  const byHost = new Map<string | undefined, string | null>()
  for (const { host, rack } of brokers) {
    if (host === undefined || rack === null) continue
    byHost.set(host, byHost.has(host) && byHost.get(host) !== rack ? null : rack)
  }
  return ({ rack, host }) => rack ?? byHost.get(host) ?? null
}

/** False if all placements are equally good: on one host, or in one rack with a host for each broker. */
export function offersChoice(topology: Topology): boolean {
  const domains = [...topology.values()]
  const hostsCount = new Set(domains.map(({ host }) => host)).size
  return (
    hostsCount > 1 && (hostsCount < domains.length || domains.some(({ rack }) => rack !== domains[0]!.rack))
  )
}

/**
 * How much a replica on this broker would share with the `others` of its partition; lower is better. Adding replicas one at a time,
 * each where this is lowest, gives the best spread that the brokers allow.
 */
export function crowding(topology: Topology, brokerId: NodeId, others: readonly NodeId[]): number {
  const own = topology.get(brokerId)
  if (own === undefined) return 0
  let inRack = 0
  let onHost = 0
  for (const otherId of others) {
    const other = topology.get(otherId)
    if (other?.rack === own.rack) inRack++
    if (other?.host === own.host) onHost++
  }
  return RACK_WEIGHT * (own.rack === null ? mostInOneRack(topology, others) : inRack) + onHost
}

/** How much the replicas of one partition share with each other; lower is better. */
export function totalCrowding(topology: Topology, replicas: readonly NodeId[]): number {
  return replicas.reduce((sum, id, i) => sum + crowding(topology, id, replicas.slice(0, i)), 0)
}

/** A broker whose rack is unknown is assumed to be in the worst one. */
function mostInOneRack(topology: Topology, brokerIds: readonly NodeId[]): number {
  const racks = brokerIds.map((brokerId) => topology.get(brokerId)?.rack)
  return Math.max(0, ...racks.map((rack) => racks.filter((other) => other === rack).length))
}

/** Whether a result of `bestSpreadGain` means a better spread over racks. Hosts alone change a crowding by less than REPLICAS_MAX. */
export function isRackGain(gain: number): boolean {
  return gain > REPLICAS_MAX
}

/** By how much the best move of one of the `movable` replicas to one of the `targets` would lower its crowding; 0 if none would. */
export function bestSpreadGain(
  topology: Topology,
  replicas: readonly NodeId[],
  { movable, targets }: { readonly movable: readonly NodeId[]; readonly targets: readonly NodeId[] },
): number {
  let best = 0
  for (const from of movable) {
    const others = replicas.filter((brokerId) => brokerId !== from)
    const now = crowding(topology, from, others)
    if (now === 0) continue
    for (const to of targets)
      if (!replicas.includes(to)) best = Math.max(best, now - crowding(topology, to, others))
  }
  return best
}

/** The candidate that shares the least with the `others`; among equals, the first by `compare`, and then the first in the list. */
export function leastCrowded(
  topology: Topology,
  { candidates, others }: { readonly candidates: readonly NodeId[]; readonly others: readonly NodeId[] },
  compare: (a: NodeId, b: NodeId) => number,
): NodeId | null {
  let best: NodeId | null = null
  let least = Number.POSITIVE_INFINITY
  for (const brokerId of candidates) {
    const shared = crowding(topology, brokerId, others)
    if (best !== null && (shared - least || compare(brokerId, best)) >= 0) continue
    best = brokerId
    least = shared
  }
  return best
}

/** The most replicas that a broker may host, however well another would spread. `replicasMax` has the limits that follow from memory. */
export function replicaLimit(replicasMax: ReadonlyMap<NodeId, number> | undefined, brokerId: NodeId): number {
  return Math.min(REPLICAS_PER_BROKER_MAX, replicasMax?.get(brokerId) ?? REPLICAS_PER_BROKER_MAX)
}

/** The brokers in an order that alternates between racks or hosts. */
interface BrokerRing {
  readonly brokers: readonly NodeId[]
  readonly topology: Topology
  /** True if the best spread is sure to let every broker have the same load. */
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
    // The groups must be equally large. With racks of 3 brokers and 1, the lone broker would get a replica of every partition that has two.
    // And if any brokers share a host, each group must be a single host. Take racks {A, B} and {C, D}, where only A and B share a host:
    // with three replicas, C and D would get every partition, and A and B only half of them each.
    isEven:
      groups.every(({ length }) => length === groups[0]!.length) &&
      (!sharesHosts || hosts.length === groups.length),
  }
}

/**
 * A lane is a small group of brokers that replicate only among themselves (ADR 119). A broker's work for small records follows the number
 * of brokers that it exchanges messages with. In lanes that number stays the same as the cluster grows.
 *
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
  const best = bestTotalCrowding(topology, brokers, replicasCount)
  const isSuitable = (lane: readonly NodeId[]): boolean =>
    bestTotalCrowding(topology, lane, replicasCount) === best &&
    (lane.length === replicasCount ||
      buildRing(
        lane.map((brokerId) => ({ brokerId })),
        topology,
      ).isEven)
  return lanes.every(isSuitable) ? lanes : []
}

/** How much the replicas of a partition share with each other, if they are spread as well as these brokers allow. */
function bestTotalCrowding(topology: Topology, brokers: readonly NodeId[], replicasCount: number): number {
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
