// Spreads replicas by local search. A move is made if it spreads its partition better over racks and hosts, or as well and lowers
//
//   the sum over the brokers of  replicas² + weight²,   where the weight is the size in mean partitions.
//
// So large partitions even out the bytes, and empty ones the counts. Every move lowers that measure, so the search ends. It ends
// where no move is left, which depends on the layout alone: planning again finds nothing.
//
// A move takes one synchronous replica of a partition to another broker. It changes only the `Layout`, the model from which `admin` plans a
// balance of the cluster. Where it can, the search first takes whole partitions from one lane of brokers to another (ADR 119).
import { buildRing, lanesOf } from '../../../model/broker-ring.ts'
import { bestSpreadGain, crowding, offersChoice, type Topology } from '../../../model/replica-spread.ts'
import type { StuckPartition } from '../drain-plan.ts'
import { type BrokerState, type Layout, mayGiveUp, meanOf, type PartitionState } from './layout.ts'

/** A move must narrow the gap between two brokers by this part of its size, or it is not worth copying. */
const COPY_COST = 0.1

interface Rule {
  /** The least gain of a move. Evening out two empty replicas gains 1. */
  readonly gainMin: number
  /** The part of a broker's mean size by which two brokers may differ. */
  readonly sizeTolerance: number
  /** Whether the move must bring both of its brokers closer to the mean. */
  readonly isDirect: boolean
}

/** Stricter than the rules that end the search, so that logs which grew a little since the last balance cause no moves. */
const WORTH_STARTING: Rule = { gainMin: 0.5, sizeTolerance: 0.05, isDirect: false }
/** Direct moves come first, because no later move has to make up for them. */
const SEARCH_RULES: readonly Rule[] = [
  { gainMin: 0.25, sizeTolerance: 0, isDirect: true },
  { gainMin: 0.25, sizeTolerance: 0.02, isDirect: false },
]

interface Search {
  readonly targets: readonly BrokerState[]
  readonly topology: Topology
  /** False if all placements spread equally well over racks and hosts. */
  readonly hasSpreadChoice: boolean
  /** Whether the topology puts all brokers into one rack, whatever racks they report. */
  readonly ignoresRacks: boolean
  readonly meanWeight: number
  readonly meanReplicas: number
}

type Lane = readonly BrokerState[]

interface Move {
  readonly from: BrokerState
  readonly to: BrokerState
  /** How much the move improves the partition's spread over racks and hosts; see `crowding`. */
  readonly spreadGain: number
  readonly gain: number
}

export function spreadReplicas({ brokers, partitions, topology }: Layout): void {
  const search: Search = {
    targets: brokers.filter(({ restriction }) => restriction === null),
    topology,
    ignoresRacks: new Set([...topology.values()].map(({ rack }) => rack)).size === 1,
    hasSpreadChoice: offersChoice(topology),
    meanWeight: meanOf(brokers, ({ weight }) => weight),
    meanReplicas: meanOf(brokers, ({ replicas }) => replicas),
  }
  if (partitions.every((partition) => bestMove(search, partition, WORTH_STARTING) === null)) return
  // Single moves would leave every broker replicating with every other. So a partition that fills a lane first moves as a whole, and gives
  // up single replicas only for what neither that nor the other partitions can even out.
  const lanesFor = laneLookup(search)
  const wholeOrSingle = (partition: PartitionState, rule: Rule): readonly Move[] => {
    const lanes = lanesFor(partition.synchronous.length)
    const source = lanes.find((lane) => lane.every((broker) => partition.synchronous.includes(broker)))
    return source ? bestLaneMove(search, partition, rule, { source, lanes }) : single(partition, rule)
  }
  const single = (partition: PartitionState, rule: Rule): readonly Move[] => {
    const move = bestMove(search, partition, rule)
    return move === null ? [] : [move]
  }
  const hasLanes = partitions.some(({ synchronous }) => lanesFor(synchronous.length).length > 0)
  for (const movesOf of hasLanes ? [wholeOrSingle, single] : [single])
    for (const rule of SEARCH_RULES) moveWhilePossible(partitions, (partition) => movesOf(partition, rule))
}

function moveWhilePossible(
  partitions: readonly PartitionState[],
  movesOf: (partition: PartitionState) => readonly Move[],
): void {
  for (let hasMoved = true; hasMoved; ) {
    hasMoved = false
    for (const partition of partitions)
      for (const move of movesOf(partition)) {
        applyMove(partition, move)
        hasMoved = true
      }
  }
}

/** Returns a function that gives the lanes of exactly this many brokers. */
function laneLookup({ targets, topology }: Search): (size: number) => readonly Lane[] {
  const byId = new Map(targets.map((broker) => [broker.id, broker]))
  const ring = buildRing(
    targets.map(({ id }) => ({ brokerId: id })),
    topology,
  )
  const bySize = new Map<number, readonly Lane[]>()
  return (size) => {
    const lanes =
      bySize.get(size) ??
      lanesOf(ring, size).flatMap((lane) => (lane.length === size ? [lane.map((id) => byId.get(id)!)] : []))
    bySize.set(size, lanes)
    return lanes
  }
}

/** The moves that take a partition from its lane to the best other one. The rule must allow each, so this copies no more than single moves would. */
function bestLaneMove(
  search: Search,
  partition: PartitionState,
  rule: Rule,
  { source, lanes }: { readonly source: Lane; readonly lanes: readonly Lane[] },
): readonly Move[] {
  const racksIn = (lane: Lane): number => new Set(lane.map(({ rack }) => rack)).size
  const gainOf = (moves: readonly Move[]): number => moves.reduce((sum, { gain }) => sum + gain, 0)
  let best: readonly Move[] = []
  for (const lane of lanes) {
    // The lanes spread equally well, unless the topology ignores the racks.
    if (racksIn(lane) < racksIn(source) || !lane.every((to) => fits(partition, to))) continue
    const moves = lane.map((to, i) => {
      const from = source[i]!
      return { from, to, spreadGain: 0, ...loadGain(search, partition, rule, { from, to }) }
    })
    if (moves.every(({ evensOut }) => evensOut) && gainOf(moves) > gainOf(best)) best = moves
  }
  return best
}

/**
 * The partitions that stay badly spread after the search, because the better brokers lack disk space. The health check will go on reporting
 * them, since it does not know how much space a move needs.
 */
export function crowdedForLackOfSpace({ brokers, partitions, topology }: Layout): readonly StuckPartition[] {
  if (!offersChoice(topology)) return []
  const belowLimit = brokers.filter(({ replicas, replicasMax }) => replicas < replicasMax).map(({ id }) => id)
  return partitions.flatMap(({ topic, original: { partition, observers }, synchronous }) => {
    const replicas = synchronous.map(({ id }) => id)
    const movable = synchronous.filter(mayGiveUp).map(({ id }) => id)
    const targets = belowLimit.filter((id) => !observers.includes(id))
    if (bestSpreadGain(topology, replicas, { movable, targets }) === 0) return []
    const reason =
      'the brokers that would spread its replicas better lack disk space; free some, or enlarge their disks'
    return [{ topic, partition, reason }]
  })
}

/**
 * The move of the partition that improves its spread the most, and among those the one with the highest gain; null if the rule allows none.
 */
function bestMove(search: Search, partition: PartitionState, rule: Rule): Move | null {
  const { targets, topology, hasSpreadChoice, ignoresRacks } = search
  const { synchronous } = partition
  let best: Move | null = null
  for (const from of synchronous) {
    if (!mayGiveUp(from)) continue
    const others = synchronous.filter((replica) => replica !== from).map(({ id }) => id)
    // `crowding` measures how much a replica on a broker would share racks and hosts with the partition's others. Lower is better.
    const sharedNow = crowding(topology, from.id, others)
    for (const to of targets) {
      const { gain, evensOut } = loadGain(search, partition, rule, { from, to })
      if (!(evensOut || (hasSpreadChoice && sharedNow > 0)) || !fits(partition, to)) continue
      const spreadGain = sharedNow - crowding(topology, to.id, others)
      if (
        spreadGain < 0 ||
        (spreadGain === 0 && (!evensOut || (ignoresRacks && joinsRack(synchronous, from, to))))
      )
        continue
      if (best === null || (spreadGain - best.spreadGain || gain - best.gain) > 0)
        best = { from, to, spreadGain, gain }
    }
  }
  return best
}

/** By how much a move lowers the measure, less the cost of its copying, and whether the rule allows it for that gain alone. */
function loadGain(
  { meanWeight, meanReplicas }: Search,
  { weight }: PartitionState,
  rule: Rule,
  { from, to }: Pick<Move, 'from' | 'to'>,
): { readonly gain: number; readonly evensOut: boolean } {
  // `cost` is what the move must gain to be worth its copying. `halfStep` below is the excess that a broker needs for its part of the gain
  // to be positive, or the deficit for a broker that receives the replica.
  const cost = weight * (COPY_COST * weight + rule.sizeTolerance * meanWeight)
  // Each of the two brokers adds its own part to the gain, which is half the decrease of the measure.
  const excess = (broker: BrokerState): number =>
    weight * (broker.weight - meanWeight) + broker.replicas - meanReplicas
  const halfStep = (weight * weight + 1) / 2
  const sourceGain = excess(from) - halfStep
  const targetGain = -excess(to) - halfStep
  const gain = sourceGain + targetGain - cost
  return { gain, evensOut: gain > rule.gainMin && (!rule.isDirect || (sourceGain > 0 && targetGain > 0)) }
}

/** Even while racks are ignored, a move that only evens out the load must not undo their spread. */
function joinsRack(synchronous: readonly BrokerState[], from: BrokerState, to: BrokerState): boolean {
  return othersInRack(synchronous, from, to.rack) > othersInRack(synchronous, from, from.rack)
}

/** Brokers without a rack count as one rack. */
function othersInRack(synchronous: readonly BrokerState[], moved: BrokerState, rack: string | null): number {
  let count = 0
  for (const replica of synchronous) if (replica !== moved && replica.rack === rack) count++
  return count
}

function fits({ synchronous, original }: PartitionState, to: BrokerState): boolean {
  if (to.replicas >= to.replicasMax || original.bytes > to.spareBytes) return false
  return !synchronous.includes(to) && !original.observers.includes(to.id)
}

function applyMove(partition: PartitionState, { from, to }: Move): void {
  const { bytes } = partition.original
  partition.synchronous[partition.synchronous.indexOf(from)] = to
  for (const [broker, sign] of [
    [from, -1],
    [to, 1],
  ] as const) {
    broker.replicas += sign
    broker.bytes += sign * bytes
    broker.weight += sign * partition.weight
    broker.spareBytes -= sign * bytes
  }
}
