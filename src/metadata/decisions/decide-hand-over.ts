// Replaces a live leader that cannot commit, because its disk is full or it cannot reach enough followers. Leadership moves only
// to an eligible replica that can commit, so it does not flap while conditions stay the same.
import type { NodeId } from '../../model/ids.ts'
import type { BrokerConditions } from '../broker-conditions.ts'
import { type ClusterImage, isEligible, type PartitionImage, votersOf } from '../cluster-image.ts'
import { minIsrsOf } from '../eligible-replicas.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokersOf, changePartition, type PartitionTarget } from '../partition-change.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

/** Keeps the metadata batch within its size limit; the next heartbeat continues with the rest. */
const HAND_OVERS_AT_ONCE = 1_000

/**
 * Caches a negative result of `decideHandOvers` until the image or the broker health changes. It runs on every heartbeat, and a
 * network or disk failure can last for days.
 */
export class HandOvers {
  readonly #conditions: BrokerConditions
  /** The inputs of the last scan that found nothing to do. */
  #settled: { readonly image: ClusterImage; readonly revision: number } | null = null

  constructor(conditions: BrokerConditions) {
    this.#conditions = conditions
  }

  decide(context: DecisionContext): Decision<null> {
    const { image } = context
    const { revision } = this.#conditions
    if (this.#settled?.image === image && this.#settled.revision === revision) {
      return { records: [], response: null }
    }
    const decision = decideHandOvers(context, this.#conditions)
    if (decision.records.length === 0) this.#settled = { image, revision }
    return decision
  }
}

/** Returns no records if every leader can commit or has no better successor. */
export function decideHandOvers(context: DecisionContext, conditions: BrokerConditions): Decision<null> {
  const records: MetadataRecord[] = []
  if (conditions.areAllWell) return { records, response: null }
  for (const topic of context.image.topics.values()) {
    const minIsrOf = minIsrsOf(topic)
    for (const partition of topic.partitions) {
      const record = handOver(context, { target: { topic, partition }, conditions, minIsrOf })
      if (record !== null) records.push(record)
      if (records.length === HAND_OVERS_AT_ONCE) return { records, response: null }
    }
  }
  return { records, response: null }
}

interface Situation {
  readonly target: PartitionTarget
  readonly conditions: BrokerConditions
  readonly minIsrOf: (partition: PartitionImage) => number
}

interface Candidate {
  readonly brokerId: NodeId
  /** The replicas that this candidate can reach and that have free disk space, including itself. */
  readonly partners: readonly NodeId[]
}

function handOver(context: DecisionContext, situation: Situation): MetadataRecord | null {
  const { target, conditions, minIsrOf } = situation
  const { partition } = target
  const { leader, isr } = partition
  if (leader === null) return null
  const voters = votersOf(partition)
  const isFull = conditions.isFull(leader)
  const lost = voters.filter((brokerId) => conditions.isLinkLost(leader, brokerId))
  if (!isFull && lost.length === 0) return null
  const brokers = brokersOf(context.image)
  const alive = voters.filter(brokers.mayLead)
  const minIsr = minIsrOf(partition)
  const left = alive.filter((brokerId) => !conditions.isFull(brokerId) && !lost.includes(brokerId))
  if (!isFull && left.length >= minIsr) return null
  const successor = bestOf(alive, situation)
  if (successor === null || successor.partners.length < minIsr) return null
  const { partners } = successor
  // A replica that cannot follow the new leader would only delay commits. Keep it only if the ISR would otherwise be too small.
  const isEnough = isr.filter((brokerId) => partners.includes(brokerId)).length >= minIsr
  const stays = (brokerId: NodeId): boolean =>
    partners.includes(brokerId) || (!isEnough && brokerId !== leader)
  const others = partners.filter((brokerId) => brokerId !== successor.brokerId)
  const detail = isFull
    ? `the disk of broker ${leader} takes no records`
    : `broker ${leader} has lost its links to ${lost.join(', ')}, and broker ${successor.brokerId} reaches ${others.join(', ')}`
  const changed = changePartition({
    ...target,
    brokers: {
      serves: (brokerId) => brokers.serves(brokerId) && stays(brokerId),
      mayLead: (brokerId) => brokerId === successor.brokerId,
    },
    mayBeUnclean: false,
    handsOver: true,
    cause: causeOf(context, 'leader-handed-over', detail),
  })
  // The election may reject a successor with a truncated log. Keeping the current leader is then better than having none.
  return changed?.leader === successor.brokerId ? changed : null
}

/** The eligible successor that can replicate to the most replicas, or null. */
function bestOf(alive: readonly NodeId[], { target, conditions }: Situation): Candidate | null {
  const { partition } = target
  const leader = partition.leader!
  const known = alive.filter((brokerId) => conditions.isKnown(brokerId) && !conditions.isFull(brokerId))
  let best: Candidate | null = null
  for (const brokerId of known) {
    if (brokerId === leader || !isEligible(partition, brokerId)) continue
    // If only one side reports the other as unreachable, this candidate may be the one that stalled.
    if (conditions.isLinkDoubtful(brokerId, leader) && !conditions.isLinkLost(brokerId, leader)) continue
    const partners = known.filter((other) => !conditions.isLinkDoubtful(brokerId, other))
    if (partners.length > (best?.partners.length ?? 0)) best = { brokerId, partners }
  }
  return best
}
