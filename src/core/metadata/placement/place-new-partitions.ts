// Places the replicas of new partitions. A partition's *spread* is better the fewer of its replicas share a rack, and then a host. As in
// Kafka, the spread takes priority over which brokers are up (*active*): a partition that is created during the outage of a rack or a host
// gets a replica there, which catches up later. But the partition always starts with a leader, and with enough replicas in sync for a write
// if that many brokers are up. A *cordoned* broker takes no new replicas.
//
// A placement in lanes is tried first, and then Kafka's round-robin placement, both over the active brokers. If each exceeds a broker's
// limit, or a broker that is down would improve the spread, the replicas are placed one by one.
import type { Random } from '../../../base/random.ts'
import { buildRing } from '../../../model/broker-ring.ts'
import type { NodeId } from '../../../model/ids.ts'
import { bestSpreadGain, leastCrowded, type Topology, topologyOf } from '../../../model/replica-spread.ts'
import { isBrokerActive, mayTakeReplicas } from '../cluster-image.ts'
import { type Assignments, checkedAssignments } from './manual-placement.ts'
import { placeInLanes } from './place-in-lanes.ts'
import { inferRoundRobinStart, placeReplicas, rotated } from './placement.ts'
import {
  checkReplicasPerBrokerLimit,
  type LimitedCluster,
  replicaCountsByBroker,
  replicaLimit,
} from './replica-limit.ts'

export interface NewPartitions {
  /** The topic's total number of partitions, including existing ones. */
  readonly totalPartitionsCount: number
  /** Replicas per partition, including observers. Requires this many uncordoned brokers, at least one of them active. */
  readonly replicasCount: number
  readonly replicationFactor: number
  /** The topic's effective min.insync.replicas. */
  readonly minIsr: number
  /** The partitions that the topic has already, and the replicas of partition 0, whose pattern is continued; null for a new topic. */
  readonly existing: { readonly count: number; readonly firstPartitionReplicas: readonly NodeId[] } | null
  /** The replicas on each broker, if the batch has placed others that the image lacks. */
  readonly replicaCounts?: ReadonlyMap<NodeId, number>
}

interface Brokers {
  readonly topology: Topology
  /** Those that may take replicas, in round-robin order. */
  readonly ids: readonly NodeId[]
  readonly active: ReadonlySet<NodeId>
  /** How many more replicas each may host. */
  readonly free: ReadonlyMap<NodeId, number>
}

/** Returns the replicas that a request assigns to its new partitions, or else places them. Throws if they are invalid or exceed a limit. */
export function chooseReplicas(
  context: LimitedCluster & { readonly random: Random },
  assignments: Assignments | null | undefined,
  wanted: NewPartitions,
): Assignments {
  const { replicationFactor, replicasCount: replicasIncludingObservers } = wanted
  const partitions = wanted.totalPartitionsCount - (wanted.existing?.count ?? 0)
  const placed = assignments
    ? checkedAssignments(context.image, assignments, {
        partitions,
        replicasIncludingObservers,
        replicationFactor,
      })
    : placeNewPartitions(context, wanted)
  checkReplicasPerBrokerLimit(context, placed)
  return placed
}

/**
 * The replicas of each new partition: the preferred leader, which may be a fenced broker, the other synchronous replicas, and the
 * observers. If the brokers cannot host them all, the result exceeds a limit, and `checkReplicasPerBrokerLimit` refuses it.
 */
export function placeNewPartitions(
  { image, replicasMax, random }: LimitedCluster & { readonly random: Random },
  wanted: NewPartitions,
): Assignments {
  const { totalPartitionsCount, replicasCount, existing } = wanted
  const topology = topologyOf([...image.brokers.values()])
  const all = [...image.brokers.values()].filter(mayTakeReplicas)
  const active = all.filter(isBrokerActive)
  const counts = wanted.replicaCounts ?? replicaCountsByBroker(image)
  const ids = buildRing(all, topology).brokers
  const brokers: Brokers = {
    topology,
    ids,
    active: new Set(active.map(({ brokerId }) => brokerId)),
    free: new Map(ids.map((id) => [id, replicaLimit(replicasMax, id) - (counts.get(id) ?? 0)])),
  }
  if (active.length >= replicasCount) {
    const request = {
      brokers: active,
      topology,
      partitions: totalPartitionsCount,
      replicationFactor: replicasCount,
    }
    const firstPartitionReplicas = existing?.firstPartitionReplicas ?? null
    const start = firstPartitionReplicas && inferRoundRobinStart(firstPartitionReplicas, active, topology)
    for (const place of [
      () => placeInLanes({ ...request, firstPartitionReplicas }, random),
      () => placeReplicas({ ...request, start }, random),
    ]) {
      const placed = place()?.slice(existing?.count ?? 0)
      if (placed && fitsLimits(brokers, placed) && !gainsFromInactive(brokers, placed, wanted)) return placed
    }
  }
  const first = ids.indexOf(existing?.firstPartitionReplicas[0] ?? -1)
  const begin = first === -1 ? random.below(ids.length) : first
  const even = placeOneByOne(brokers, wanted, { begin, loads: new Map(ids.map((id) => [id, 0])) })
  if (fitsLimits(brokers, even)) return even
  // Equal shares can fill the small brokers early, and leave too few brokers for the last partitions.
  return placeOneByOne(brokers, wanted, {
    begin,
    loads: new Map(ids.map((id) => [id, -brokers.free.get(id)!])),
  })
}

function fitsLimits({ free }: Brokers, placed: Assignments): boolean {
  const left = new Map(free)
  return placed.flat().every((id) => add(left, id, -1) >= 0)
}

/** Whether a broker that is down would spread the synchronous replicas, or all replicas, of some partition better. */
function gainsFromInactive(
  { topology, ids, active }: Brokers,
  placed: Assignments,
  { replicationFactor }: NewPartitions,
): boolean {
  const targets = ids.filter((id) => !active.has(id))
  const gains = (replicas: readonly NodeId[]): boolean =>
    bestSpreadGain(topology, replicas, { movable: replicas, targets }) > 0
  return (
    targets.length > 0 &&
    placed.some((replicas) => gains(replicas.slice(0, replicationFactor)) || gains(replicas))
  )
}

/**
 * Gives each replica to the broker that spreads its partition best; among equals to an active one, and then to the least loaded.
 * Preferred leadership is spread over all brokers, including inactive ones.
 */
function placeOneByOne(
  { topology, ids, active, free }: Brokers,
  { totalPartitionsCount, replicasCount, replicationFactor, minIsr, existing }: NewPartitions,
  { begin, loads }: { readonly begin: number; readonly loads: Map<NodeId, number> },
): Assignments {
  const left = new Map(free)
  const leaderCounts = new Map<NodeId, number>()
  const activeSynchronousMin = Math.min(minIsr, replicationFactor, active.size)
  const compare = (a: NodeId, b: NodeId): number =>
    Number(active.has(b)) - Number(active.has(a)) || loads.get(a)! - loads.get(b)!
  const placed: (readonly NodeId[])[] = []
  for (let partition = existing?.count ?? 0; partition < totalPartitionsCount; partition++) {
    const rotation = rotated(ids, (begin + partition) % ids.length)
    const replicas: NodeId[] = []
    while (replicas.length < replicasCount) {
      const activeMissing = activeSynchronousMin - replicas.filter((id) => active.has(id)).length
      // The replica must be on an active broker if all remaining synchronous replicas are needed to reach `activeSynchronousMin`.
      const mustBeActive = activeMissing > 0 && activeMissing >= replicationFactor - replicas.length
      const allowed = rotation.filter((id) => !replicas.includes(id) && (!mustBeActive || active.has(id)))
      const belowLimit = allowed.filter((id) => left.get(id)! > 0)
      const candidates = belowLimit.length > 0 ? belowLimit : allowed
      const next = leastCrowded(topology, { candidates, others: replicas }, compare)!
      replicas.push(next)
      add(loads, next, 1)
      add(left, next, -1)
    }
    const preferred = replicas
      .slice(0, replicationFactor)
      .reduce((best, id) => ((leaderCounts.get(id) ?? 0) < (leaderCounts.get(best) ?? 0) ? id : best))
    add(leaderCounts, preferred, 1)
    placed.push([preferred, ...replicas.filter((id) => id !== preferred)])
  }
  return placed
}

function add(counts: Map<NodeId, number>, brokerId: NodeId, change: number): number {
  const count = (counts.get(brokerId) ?? 0) + change
  counts.set(brokerId, count)
  return count
}
