// Spreads replicas by local search, in the `Layout` from which a balance is planned. A *step* takes synchronous (not observer) replicas of
// a partition to other brokers, or swaps them with those of a smaller partition of its topic. The search ends where no step is left, which
// depends on the layout alone: planning again finds nothing.
//
// A step is taken if it spreads its partition better over racks and hosts, or as well and evens out the brokers. That has three goals, in
// this order: no overloaded broker, even shares of each topic, and even totals (`moveGain`). Where it can, a step keeps the partition
// within a *lane*, a small group of brokers that replicate only among themselves (ADR 119).
//
// Sizes are *weights*: a partition of the mean size weighs about 1, and a broker weighs as much as its replicas together. A broker with a
// `restriction` (fenced, cordoned, sidelined for a bad disk, or full) gains no replicas. Of those brokers, only a full one may give any up
// (`mayGiveUp`). The search changes a partition's `synchronous`, and its `original` stays as it was before the plan.

import { groupBy } from '../../../base/collections.ts'
import { DiskRoom } from '../../../model/disk-space.ts'
import type { Tally } from '../../../model/even-shares.ts'
import {
  bestSpreadGain,
  buildRing,
  crowding,
  lanesOf,
  offersChoice,
  type Topology,
  totalCrowding,
} from '../../../model/replica-spread.ts'
import type { StuckPartition } from '../drain-plan.ts'
import { type BrokerState, type Layout, mayGiveUp, meanOf, type PartitionState } from './layout.ts'

interface Rule {
  /** The least gain of a move toward the third goal. Evening out two empty replicas gains 1. */
  readonly gainMin: number
  /** The part of a broker's mean size by which two brokers may differ. */
  readonly sizeTolerance: number
  /**
   * In what a move must bring both of its brokers closer to the mean: in its `topic`, or in the totals as well (`all`). No later move has
   * to make up for such a move.
   */
  readonly directIn: 'all' | 'topic' | 'nothing'
}

/** Stricter than the rules that end the search, so that logs which grew a little since the last balance cause no moves. */
const WORTH_STARTING: Rule = { gainMin: 0.5, sizeTolerance: 0.05, directIn: 'nothing' }
const LAST_RULE: Rule = { gainMin: 0.25, sizeTolerance: 0.02, directIn: 'nothing' }
const SEARCH_RULES: readonly Rule[] = [
  { gainMin: 0.25, sizeTolerance: 0, directIn: 'all' },
  { gainMin: 0.25, sizeTolerance: 0, directIn: 'topic' },
  LAST_RULE,
]

type Lane = readonly BrokerState[]

interface Loads {
  readonly replicas: Tally
  readonly meanWeight: number
  readonly meanReplicas: number
  readonly meanInTopic: (topic: string) => number
}

/** One replica goes from one broker to another. A `Move` is a transfer in a given partition, and a step is a list of moves. */
interface Transfer {
  readonly from: BrokerState
  readonly to: BrokerState
}

interface Gain {
  /** Toward the second goal. */
  readonly inTopic: number
  /** Toward the third goal, less the cost of the copying. */
  readonly inTotal: number
  /** Whether the rule allows the move for its gain alone. */
  readonly evensOut: boolean
}

interface Search extends Loads {
  /** The brokers that may gain replicas. */
  readonly targets: readonly BrokerState[]
  readonly topology: Topology
  /** False if all placements spread equally well over racks and hosts. */
  readonly hasSpreadChoice: boolean
  /** Whether the topology puts all brokers into one rack, whatever racks they report. */
  readonly ignoresRacks: boolean
  /** The lanes for partitions with this number of replicas. */
  readonly lanesFor: (size: number) => readonly Lane[]
  /** The partitions of each topic, the smallest first. */
  readonly bySize: ReadonlyMap<string, readonly PartitionState[]>
}

/** One pass over all partitions. */
interface Pass extends Search {
  readonly rule: Rule
  readonly keepsLanes: boolean
  /** How many of a topic's smallest partitions have proved unable to make a transfer. It keeps the search for swaps linear. */
  readonly skipped: Map<string, number>
}

interface Move extends Transfer {
  readonly partition: PartitionState
}

/**
 * Changes the layout in place. It repeats passes under each of SEARCH_RULES until one finds no step, and then alternates swaps and moves.
 * If there are lanes, all of this runs twice: first keeping partitions in their lanes, and then freely.
 */
export function spreadReplicas(layout: Layout): void {
  const { partitions } = layout
  const search = searchOf(layout)
  // Unless the stricter rule finds a step, the layout stays as it is.
  const trial = { ...search, rule: WORTH_STARTING, keepsLanes: false, skipped: new Map() }
  if (partitions.every((one) => bestMoves(trial, one).length + swap(trial, one).length === 0)) return
  // Single moves would leave every broker replicating with every other. So a partition leaves its lane only as a whole at first, and gives
  // up single replicas only for what neither that nor the other partitions can even out.
  const hasLanes = partitions.some(({ synchronous }) => search.lanesFor(synchronous.length).length > 0)
  for (const keepsLanes of hasLanes ? [true, false] : [false]) {
    const pass = (rule: Rule, stepOf: typeof swap): boolean =>
      takeSteps({ ...search, rule, keepsLanes, skipped: new Map() }, partitions, stepOf)
    for (const rule of SEARCH_RULES) while (pass(rule, bestMoves));
    // A swap copies twice, so it comes last.
    while (pass(LAST_RULE, swap)) while (pass(LAST_RULE, bestMoves));
  }
}

function searchOf({ brokers, partitions, topology, shares: { replicas } }: Layout): Search {
  const targets = brokers.filter(({ restriction }) => restriction === null)
  const bySize = groupBy(
    partitions.toSorted((a, b) => a.weight - b.weight),
    ({ topic }) => topic,
  )
  const means = new Map(
    [...bySize.keys()].map((topic) => [topic, meanOf(brokers, ({ id }) => replicas.inTopic(topic, id))]),
  )
  const laneBrokers = new Map(targets.filter((one) => !one.isShortOfSpace).map((one) => [one.id, one]))
  const ring = buildRing(
    [...laneBrokers.keys()].map((brokerId) => ({ brokerId })),
    topology,
  )
  const lanes: (readonly Lane[])[] = []
  return {
    targets,
    topology,
    replicas,
    bySize,
    ignoresRacks: new Set([...topology.values()].map(({ rack }) => rack)).size === 1,
    hasSpreadChoice: offersChoice(topology),
    meanWeight: meanOf(brokers, ({ weight }) => weight),
    meanReplicas: meanOf(brokers, (broker) => broker.replicas),
    meanInTopic: (topic) => means.get(topic)!,
    lanesFor(size) {
      lanes[size] ??= lanesOf(ring, size).map((lane) => lane.map((id) => laneBrokers.get(id)!))
      return lanes[size]
    },
  }
}

/** Returns whether any partition had a step to take. */
function takeSteps(pass: Pass, partitions: readonly PartitionState[], stepOf: typeof swap): boolean {
  let hasMoved = false
  for (const partition of partitions)
    for (const move of stepOf(pass, partition)) {
      applyMove(pass, move)
      hasMoved = true
    }
  return hasMoved
}

/** The lane that has all replicas of the partition. */
function laneOf({ lanesFor }: Search, { synchronous }: PartitionState): Lane | undefined {
  return lanesFor(synchronous.length).find((lane) => synchronous.every((broker) => lane.includes(broker)))
}

/**
 * The partition's next step. If it is in a lane and the pass keeps lanes, all its replicas go to another lane, or else one moves within its
 * lane. Otherwise one replica may go to any broker.
 */
function bestMoves(pass: Pass, partition: PartitionState): readonly Move[] {
  const lane = pass.keepsLanes ? laneOf(pass, partition) : undefined
  if (lane === undefined) return bestSingleMove(pass, partition, pass.targets)
  // The rule must allow each transfer, so this copies no more than single moves would.
  let best: { readonly transfers: readonly Transfer[]; readonly gain: Omit<Gain, 'evensOut'> } | null = null
  for (const transfers of laneTransfers(pass, partition, lane)) {
    const gains = transfers.map((transfer) => moveGain(pass, partition, pass.rule, transfer))
    const gain = {
      inTopic: meanOf(gains, ({ inTopic }) => inTopic),
      inTotal: meanOf(gains, ({ inTotal }) => inTotal),
    }
    if (gains.some(({ evensOut }) => !evensOut) || !mayTransfer(pass, partition, transfers)) continue
    if (best === null || compareGains(gain, best.gain) > 0) best = { transfers, gain }
  }
  return (
    best?.transfers.map((transfer) => ({ ...transfer, partition })) ?? bestSingleMove(pass, partition, lane)
  )
}

/** For each other lane, the transfers that take the whole partition to its least loaded brokers. */
function laneTransfers(
  { lanesFor, replicas }: Search,
  { topic, synchronous }: PartitionState,
  source: Lane,
): readonly (readonly Transfer[])[] {
  const leaving = source.filter((broker) => synchronous.includes(broker))
  return lanesFor(synchronous.length)
    .filter((lane) => lane !== source)
    .map((lane) => {
      const least = lane.toSorted((a, b) => replicas.compare(topic, a.id, b.id)).slice(0, leaving.length)
      return lane.filter((to) => least.includes(to)).map((to, i) => ({ from: leaving[i]!, to }))
    })
}

/**
 * The best move of one replica; none if the rule allows none. Moves are ranked by how much they improve the partition's spread, then by
 * whether the target has enough disk space, and then by their gain.
 */
function bestSingleMove(
  pass: Pass,
  partition: PartitionState,
  targets: readonly BrokerState[],
): readonly Move[] {
  const { topology, hasSpreadChoice, rule } = pass
  const { synchronous } = partition
  let best: (Move & { readonly spreadGain: number; readonly gain: Gain }) | null = null
  for (const from of synchronous) {
    if (!mayGiveUp(from)) continue
    const others = synchronous.filter((replica) => replica !== from).map(({ id }) => id)
    // `crowding` measures how much a replica on a broker would share racks and hosts with the partition's others. Lower is better.
    const sharedNow = crowding(topology, from.id, others)
    for (const to of targets) {
      if (synchronous.includes(to)) continue
      const gain = moveGain(pass, partition, rule, { from, to })
      if (!(gain.evensOut || (hasSpreadChoice && sharedNow > 0))) continue
      const spreadGain = sharedNow - crowding(topology, to.id, others)
      if (spreadGain < 0 || (spreadGain === 0 && !gain.evensOut)) continue
      // Null for the first candidate, and otherwise positive if this move ranks above the best so far.
      const advantage =
        best &&
        (spreadGain - best.spreadGain || shortage(best.to) - shortage(to) || compareGains(gain, best.gain))
      if (advantage !== null && advantage <= 0) continue
      if (spreadGain > 0 ? fits(partition, to) : mayTransfer(pass, partition, [{ from, to }]))
        best = { partition, from, to, spreadGain, gain }
    }
  }
  return best === null ? [] : [best]
}

/** The moves that swap the partition with the smallest one of its topic that can go the other way, if that evens out the bytes. */
function swap(pass: Pass, larger: PartitionState): readonly Move[] {
  const { topic, synchronous } = larger
  const sorted = pass.bySize.get(topic)!
  if (larger.weight <= sorted[0]!.weight) return []
  const lane = laneOf(pass, larger)
  // Swaps only refine the sizes, which is not worth leaving a lane for.
  const singles = synchronous.flatMap((from) => (lane ?? pass.targets).map((to) => [{ from, to }]))
  for (const transfers of [...(lane ? laneTransfers(pass, larger, lane) : []), ...singles]) {
    const isUneven = ({ from, to }: Transfer): boolean =>
      from.weight - to.weight > pass.rule.sizeTolerance * pass.meanWeight
    if (!transfers.every(isUneven) || !mayTransfer(pass, larger, transfers)) continue
    const back = transfers.map(({ from, to }) => ({ from: to, to: from }))
    const smaller = smallestFor(pass, topic, back)
    if (
      smaller === undefined ||
      !transfers.every((one) => isSwapWorthwhile(pass, { larger, smaller }, pass.rule, one))
    )
      continue
    return [
      ...transfers.map((one) => ({ ...one, partition: larger })),
      ...back.map((one) => ({ ...one, partition: smaller })),
    ]
  }
  return []
}

/** The topic's smallest partition that can make these transfers, and does not leave a lane by them. */
function smallestFor(pass: Pass, topic: string, transfers: readonly Transfer[]): PartitionState | undefined {
  const sorted = pass.bySize.get(topic)!
  const key = `${topic} ${transfers.map(({ from, to }) => `${from.id}>${to.id}`).join()}`
  const isAble = (partition: PartitionState): boolean =>
    mayTransfer(pass, partition, transfers) &&
    (laneOf(pass, partition) === undefined ||
      laneOf(pass, { ...partition, synchronous: replicasAfter(partition, transfers) }) !== undefined)
  let index = pass.skipped.get(key) ?? 0
  while (index < sorted.length && !isAble(sorted[index]!)) index++
  pass.skipped.set(key, index)
  return sorted[index]
}

function compareGains(a: Omit<Gain, 'evensOut'>, b: Omit<Gain, 'evensOut'>): number {
  return a.inTopic - b.inTopic || a.inTotal - b.inTotal
}

function shortage({ isShortOfSpace }: BrokerState): number {
  return Number(isShortOfSpace === true)
}

/** Whether the replicas fit, and leave the partition spread as well. Even while racks are ignored, their spread is not undone. */
function mayTransfer(
  { topology, ignoresRacks }: Search,
  partition: PartitionState,
  transfers: readonly Transfer[],
): boolean {
  const { synchronous } = partition
  if (
    !transfers.every(({ from, to }) => synchronous.includes(from) && mayGiveUp(from) && fits(partition, to))
  )
    return false
  const moved = replicasAfter(partition, transfers)
  const crowdingOf = (brokers: Lane): number =>
    totalCrowding(
      topology,
      brokers.map(({ id }) => id),
    )
  return (
    crowdingOf(moved) <= crowdingOf(synchronous) &&
    (!ignoresRacks || pairsInRacks(moved) <= pairsInRacks(synchronous))
  )
}

function replicasAfter({ synchronous }: PartitionState, transfers: readonly Transfer[]): BrokerState[] {
  return synchronous.map((broker) => transfers.find(({ from }) => from === broker)?.to ?? broker)
}

/** Brokers without a rack count as one rack. */
function pairsInRacks(brokers: readonly BrokerState[]): number {
  return brokers.reduce(
    (sum, { rack }, i) => sum + brokers.slice(0, i).filter((other) => other.rack === rack).length,
    0,
  )
}

function fits({ synchronous, original }: PartitionState, to: BrokerState): boolean {
  if (to.restriction !== null || to.replicas >= to.replicasMax || original.bytes > to.spareBytes) return false
  return !synchronous.includes(to) && !original.observers.includes(to.id)
}

function applyMove({ replicas }: Search, { partition, from, to }: Move): void {
  const { bytes } = partition.original
  partition.synchronous[partition.synchronous.indexOf(from)] = to
  for (const [broker, sign] of [
    [from, -1],
    [to, 1],
  ] as const) {
    replicas.add(partition.topic, broker.id, sign)
    broker.replicas += sign
    broker.bytes += sign * bytes
    broker.weight += sign * partition.weight
    broker.spareBytes -= sign * bytes
  }
}

/** A move must narrow the gap between two brokers by this part of its size, or it is not worth copying. */
const COPY_COST = 0.1
/** Even shares of a topic may load a broker up to this multiple of the mean weight, plus one mean partition. */
const OVERLOAD_FACTOR = 1.25

/**
 * Judges whether moving a replica evens out the brokers. These goals count, each only where the ones before it are indifferent:
 * 1. No broker has far more bytes than the mean.
 * 2. The brokers have even shares of the replica's topic: the sum of the squared counts is low.
 * 3. The sum over the brokers of  replicas² + weight²  is low. So large partitions even out the bytes, and empty ones the counts.
 *
 * Every move that a rule allows comes closer to them, so a search ends. A weight is a size in mean partitions.
 */
function moveGain(loads: Loads, { topic, weight }: PartitionState, rule: Rule, transfer: Transfer): Gain {
  const { replicas, meanWeight, meanReplicas } = loads
  const { from, to } = transfer
  // Each of the two brokers adds its own part to the gain, which is half the decrease of the sum. `halfStep` is the excess that a broker
  // needs for its part to be positive, or the deficit for a broker that receives the replica.
  const excess = (broker: BrokerState): number =>
    weight * (broker.weight - meanWeight) + broker.replicas - meanReplicas
  const halfStep = (weight * weight + 1) / 2
  const sourceGain = excess(from) - halfStep
  const targetGain = -excess(to) - halfStep
  const inTotal = sourceGain + targetGain - weight * (COPY_COST * weight + rule.sizeTolerance * meanWeight)
  const fromCount = replicas.inTopic(topic, from.id)
  const toCount = replicas.inTopic(topic, to.id)
  // Positive if the move evens out the topic's shares, and 0 if the two brokers only trade their counts.
  const inTopic = fromCount - toCount - 1
  const relief = overloadRelief(loads, weight, transfer)
  const isOverloaded = from.weight > overloadLimit(loads) + rule.sizeTolerance * meanWeight
  const isBetter =
    (relief > COPY_COST * weight && isOverloaded) ||
    (relief >= 0 && (inTopic > 0 || (inTopic === 0 && inTotal > rule.gainMin)))
  const isDirect = (): boolean =>
    fromCount > loads.meanInTopic(topic) &&
    toCount < loads.meanInTopic(topic) &&
    (rule.directIn === 'topic' ? inTopic > 0 : sourceGain > 0 && targetGain > 0)
  return {
    inTopic,
    inTotal,
    evensOut: isBetter && !to.isShortOfSpace && (rule.directIn === 'nothing' || isDirect()),
  }
}

/** Whether it evens out the bytes if a partition moves this way, and a smaller one of its topic the other way. No count changes. */
function isSwapWorthwhile(
  { meanWeight }: Loads,
  { larger, smaller }: Readonly<Record<'larger' | 'smaller', PartitionState>>,
  rule: Rule,
  { from, to }: Transfer,
): boolean {
  const weight = larger.weight - smaller.weight
  const cost = COPY_COST * (larger.weight + smaller.weight) + rule.sizeTolerance * meanWeight
  const gain = weight * (from.weight - to.weight - weight - cost)
  return weight > 0 && gain > rule.gainMin && !to.isShortOfSpace && !from.isShortOfSpace
}

function overloadLimit({ meanWeight }: Loads): number {
  return OVERLOAD_FACTOR * meanWeight + 1
}

/** By how much a move lowers the weight that the brokers have beyond the limit. */
function overloadRelief(loads: Loads, weight: number, { from, to }: Transfer): number {
  const beyondLimit = (load: number): number => Math.min(weight, Math.max(0, load - overloadLimit(loads)))
  return beyondLimit(from.weight) - beyondLimit(to.weight + weight)
}

/**
 * The partitions that stay badly spread after the search, because the better brokers lack disk space. The health check will go on reporting
 * them, since it does not know how much space a move needs.
 */
export function crowdedForLackOfSpace({ brokers, partitions, topology }: Layout): readonly StuckPartition[] {
  if (!offersChoice(topology)) return []
  const belowLimit = brokers.filter(({ replicas, replicasMax }) => replicas < replicasMax).map(({ id }) => id)
  const room = new DiskRoom(
    new Map(
      brokers.map(({ id, spareBytes, restriction }) => {
        const roomBytes = restriction === null ? Math.floor(spareBytes) : 0
        return [id, { roomBytes, isLow: false, isFull: false }]
      }),
    ),
  )
  return partitions.flatMap(({ topic, original: { partition, observers, bytes }, synchronous }) => {
    const replicas = synchronous.map(({ id }) => id)
    const movable = synchronous.filter(mayGiveUp).map(({ id }) => id)
    const better = belowLimit.filter(
      (id) => !observers.includes(id) && bestSpreadGain(topology, replicas, { movable, targets: [id] }) > 0,
    )
    if (better.length === 0) return []
    const reason = `the brokers that would spread its replicas better lack disk space: it ${room.lackText(better, bytes)}`
    return [{ topic, partition, reason }]
  })
}
