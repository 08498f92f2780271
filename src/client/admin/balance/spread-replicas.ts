// Spreads replicas by local search. A move is made if it improves the rack spread of its partition, or keeps that spread and lowers
//
//   the sum over the brokers of  replicas² + weight²,   where the weight is the size in mean partitions.
//
// So large partitions even out the bytes, and empty ones the counts. Every move lowers that measure, so the search ends. It ends
// where no move is left, which depends on the layout alone: planning again finds nothing.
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
  /** As in the placement of new partitions, racks are a goal only if every broker has one. */
  readonly repairsRacks: boolean
  readonly meanWeight: number
  readonly meanReplicas: number
}

interface Move {
  readonly from: BrokerState
  readonly to: BrokerState
  /** How many fewer of the other replicas share a rack with the moved one. */
  readonly rackGain: number
  readonly gain: number
}

export function spreadReplicas({ brokers, partitions }: Layout): void {
  const search: Search = {
    targets: brokers.filter(({ restriction }) => restriction === null),
    repairsRacks: brokers.every(({ rack }) => rack !== null),
    meanWeight: meanOf(brokers, ({ weight }) => weight),
    meanReplicas: meanOf(brokers, ({ replicas }) => replicas),
  }
  if (partitions.every((partition) => bestMove(search, partition, WORTH_STARTING) === null)) return
  for (const rule of SEARCH_RULES) {
    for (let hasMoved = true; hasMoved; ) {
      hasMoved = false
      for (const partition of partitions) {
        const move = bestMove(search, partition, rule)
        if (move === null) continue
        applyMove(partition, move)
        hasMoved = true
      }
    }
  }
}

function bestMove(search: Search, partition: PartitionState, rule: Rule): Move | null {
  const { targets, repairsRacks, meanWeight, meanReplicas } = search
  const { voters, weight } = partition
  const cost = weight * (COPY_COST * weight + rule.sizeTolerance * meanWeight)
  // Each of the two brokers adds its own part to the gain, which is half the decrease of the measure.
  const excess = (broker: BrokerState): number =>
    weight * (broker.weight - meanWeight) + broker.replicas - meanReplicas
  const halfStep = (weight * weight + 1) / 2
  let best: Move | null = null
  for (const from of voters) {
    if (!mayGiveUp(from)) continue
    const sourceGain = excess(from) - halfStep
    const sharedNow = othersInRack(voters, from, from.rack)
    for (const to of targets) {
      const targetGain = -excess(to) - halfStep
      const gain = sourceGain + targetGain - cost
      const evensOut = gain > rule.gainMin && (!rule.isDirect || (sourceGain > 0 && targetGain > 0))
      if (!(evensOut || (repairsRacks && sharedNow > 0)) || !fits(partition, to)) continue
      const unshared = sharedNow - othersInRack(voters, from, to.rack)
      const rackGain = repairsRacks ? unshared : 0
      if (unshared < 0 || (rackGain === 0 && !evensOut)) continue
      if (best === null || (rackGain - best.rackGain || gain - best.gain) > 0)
        best = { from, to, rackGain, gain }
    }
  }
  return best
}

/** Brokers without a rack count as one rack. */
function othersInRack(voters: readonly BrokerState[], moved: BrokerState, rack: string | null): number {
  let count = 0
  for (const voter of voters) if (voter !== moved && voter.rack === rack) count++
  return count
}

function fits({ voters, original }: PartitionState, to: BrokerState): boolean {
  if (to.replicas >= to.replicasMax || original.bytes > to.spareBytes) return false
  return !voters.includes(to) && !original.observers.includes(to.id)
}

function applyMove(partition: PartitionState, { from, to }: Move): void {
  const { bytes } = partition.original
  partition.voters[partition.voters.indexOf(from)] = to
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
