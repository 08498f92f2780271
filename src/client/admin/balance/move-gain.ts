// Judges whether moving a replica evens out the brokers. These goals count, each only where the ones before it are indifferent:
// 1. No broker has far more bytes than the mean.
// 2. The brokers have even shares of the replica's topic: the sum of the squared counts is low.
// 3. The sum over the brokers of  replicas² + weight²  is low. So large partitions even out the bytes, and empty ones the counts.
//
// Every move that a rule allows comes closer to them, so a search ends. A weight is a size in mean partitions.
import type { Tally } from '../../../model/even-shares.ts'
import type { BrokerState, PartitionState } from './layout.ts'

/** A move must narrow the gap between two brokers by this part of its size, or it is not worth copying. */
const COPY_COST = 0.1
/** Even shares of a topic may load a broker up to this multiple of the mean weight, plus one mean partition. */
const OVERLOAD_FACTOR = 1.25

export interface Rule {
  /** The least gain of a move toward the third goal. Evening out two empty replicas gains 1. */
  readonly gainMin: number
  /** The part of a broker's mean size by which two brokers may differ. */
  readonly sizeTolerance: number
  /** In what a move must bring both of its brokers closer to the mean. No later move has to make up for such a move. */
  readonly directIn: 'all' | 'topic' | 'nothing'
}

export interface Loads {
  readonly replicas: Tally
  readonly meanWeight: number
  readonly meanReplicas: number
  readonly meanInTopic: (topic: string) => number
}

export interface Transfer {
  readonly from: BrokerState
  readonly to: BrokerState
}

export interface Gain {
  /** Toward the second goal. */
  readonly inTopic: number
  /** Toward the third goal, less the cost of the copying. */
  readonly inTotal: number
  /** Whether the rule allows the move for its gain alone. */
  readonly evensOut: boolean
}

export function moveGain(
  loads: Loads,
  { topic, weight }: PartitionState,
  rule: Rule,
  transfer: Transfer,
): Gain {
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
export function isSwapWorthwhile(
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
