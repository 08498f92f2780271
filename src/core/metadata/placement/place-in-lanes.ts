// Places each new partition within one lane of brokers (model/broker-ring.ts). The lanes take turns, so that a small topic uses all of
// them. Within a lane, the replicas are striped as in a cluster of that size.
import type { Random } from '../../../base/random.ts'
import { buildRing, lanesOf } from '../../../model/broker-ring.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Topology } from '../../../model/replica-spread.ts'
import type { Assignments } from './manual-placement.ts'
import { inferRoundRobinStart, type PlacementRequest, placeReplicas, rotated } from './placement.ts'

export interface LanePlacementRequest extends Omit<PlacementRequest, 'start'> {
  readonly topology: Topology
  /** The replicas of partition 0 of an existing topic, whose pattern is continued. */
  readonly firstPartitionReplicas: readonly NodeId[] | null
}

/** Returns null if the brokers form no lanes, or if an existing topic does not begin in one. */
export function placeInLanes(request: LanePlacementRequest, random: Random): Assignments | null {
  const { brokers, topology, partitions, replicationFactor, firstPartitionReplicas: existing } = request
  const all = lanesOf(buildRing(brokers, topology), replicationFactor)
  if (all.length === 0) return null
  const firstLane =
    existing === null
      ? random.below(all.length)
      : all.findIndex((lane) => existing.every((brokerId) => lane.includes(brokerId)))
  if (firstLane === -1) return null
  const lanes = rotated(all, firstLane).map((lane) =>
    brokers.filter(({ brokerId }) => lane.includes(brokerId)),
  )
  const inLane = { topology, replicationFactor }
  const firstReplicas =
    existing ?? placeReplicas({ ...inLane, brokers: lanes[0]!, partitions: 1 }, random)[0]!
  const { first, distance } = inferRoundRobinStart(firstReplicas, lanes[0]!, topology)!
  // In each lap, every broker leads one partition.
  const laps = Math.ceil(partitions / brokers.length)
  const byLane = lanes.map((lane, index) => {
    // Each lane begins one broker further, so that the leaders of neighboring partitions are in different racks.
    const start = { first: (first + index) % lane.length, distance }
    return placeReplicas({ ...inLane, brokers: lane, partitions: laps * lane.length, start }, random)
  })
  const longest = Math.max(...lanes.map(({ length }) => length))
  const placed: (readonly NodeId[])[] = []
  for (let lap = 0; lap < laps; lap++)
    for (let turn = 0; turn < longest; turn++)
      for (const [index, { length }] of lanes.entries())
        if (turn < length) placed.push(byLane[index]![lap * length + turn]!)
  return placed.slice(0, partitions)
}
