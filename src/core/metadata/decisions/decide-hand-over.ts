// Replaces a live leader that cannot commit, because its disk is full or it cannot reach enough followers. Leadership moves only
// to an eligible replica that can commit, so it does not flap while conditions stay the same.
import type { NodeId } from '../../../model/ids.ts'
import type { BrokerHealth } from '../broker-health.ts'
import {
  type ClusterImage,
  isInIsrOrElr,
  nonObserverReplicas,
  type PartitionImage,
} from '../cluster-image.ts'
import { minIsrLookup } from '../eligible-replicas.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokerEligibility, changePartition, type TopicAndPartitionImage } from '../partition-change.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'

/** Keeps the metadata batch within its size limit; remaining leaders move on the next heartbeat. */
const HANDOVERS_PER_BATCH_MAX = 1_000

/**
 * Finds leaders that cannot commit, and hands their partitions over. After a scan that finds none, it does not scan again until
 * the metadata or broker health changes: it is called on every heartbeat, and a network or disk failure can last for days.
 */
export class LeaderHandover {
  readonly #health: BrokerHealth
  #lastScanWithoutHandovers: { readonly image: ClusterImage; readonly revision: number } | null = null

  constructor(health: BrokerHealth) {
    this.#health = health
  }

  decide(context: DecisionContext): Decision<null> {
    const { image } = context
    const { reportChangeCount } = this.#health
    if (
      this.#lastScanWithoutHandovers?.image === image &&
      this.#lastScanWithoutHandovers.revision === reportChangeCount
    ) {
      return { records: [], response: null }
    }
    const decision = decideHandOvers(context, this.#health)
    if (decision.records.length === 0) this.#lastScanWithoutHandovers = { image, revision: reportChangeCount }
    return decision
  }
}

export function decideHandOvers(context: DecisionContext, health: BrokerHealth): Decision<null> {
  const records: MetadataRecord[] = []
  if (health.allHealthy) return { records, response: null }
  for (const topic of context.image.topics.values()) {
    const minIsrOf = minIsrLookup(topic)
    for (const partition of topic.partitions) {
      const record = leaderHandoverRecord(context, { target: { topic, partition }, health, minIsrOf })
      if (record !== null) records.push(record)
      if (records.length === HANDOVERS_PER_BATCH_MAX) return { records, response: null }
    }
  }
  return { records, response: null }
}

interface HandoverContext {
  readonly target: TopicAndPartitionImage
  readonly health: BrokerHealth
  readonly minIsrOf: (partition: PartitionImage) => number
}

interface SuccessorCandidate {
  readonly brokerId: NodeId
  /** The replicas that this candidate can reach and that have free disk space, including itself. */
  readonly reachable: readonly NodeId[]
}

/** The record that moves the leadership; null if the leader can commit, or no successor can reach enough replicas to commit. */
function leaderHandoverRecord(context: DecisionContext, handover: HandoverContext): MetadataRecord | null {
  const { target, health, minIsrOf } = handover
  const { partition } = target
  const { leader, isr } = partition
  if (leader === null) return null
  const synchronous = nonObserverReplicas(partition)
  const isFull = health.isDiskFull(leader)
  const lost = synchronous.filter((brokerId) => health.bothReportUnreachable(leader, brokerId))
  if (!isFull && lost.length === 0) return null
  const brokers = brokerEligibility(context.image)
  const alive = synchronous.filter(brokers.mayLead)
  const minIsr = minIsrOf(partition)
  const usable = alive.filter((brokerId) => !health.isDiskFull(brokerId) && !lost.includes(brokerId))
  if (!isFull && usable.length >= minIsr) return null
  const successor = bestSuccessor(alive, handover)
  if (successor === null || successor.reachable.length < minIsr) return null
  const { reachable } = successor
  // A replica that cannot follow the new leader would only delay commits. Keep it only if the ISR would otherwise be too small.
  const hasEnoughReachableInIsr = isr.filter((brokerId) => reachable.includes(brokerId)).length >= minIsr
  const stays = (brokerId: NodeId): boolean =>
    reachable.includes(brokerId) || (!hasEnoughReachableInIsr && brokerId !== leader)
  const others = reachable.filter((brokerId) => brokerId !== successor.brokerId)
  const detail = isFull
    ? `the disk of broker ${leader} takes no records`
    : `broker ${leader} has lost its links to ${lost.join(', ')}, and broker ${successor.brokerId} reaches ${others.join(', ')}`
  // Run an ordinary election in which only the successor may lead, and the replicas that do not stay count as unavailable.
  const changed = changePartition({
    ...target,
    brokers: {
      serves: (brokerId) => brokers.serves(brokerId) && stays(brokerId),
      mayLead: (brokerId) => brokerId === successor.brokerId,
    },
    handsOver: true,
    cause: causeOf(context, 'leader-handed-over', detail),
  })
  // The election may reject a successor whose log crash recovery truncated. The current leader is then better than none.
  return changed?.leader === successor.brokerId ? changed : null
}

/** The ISR or ELR member, other than the leader, that can replicate to the most replicas; null if none qualifies. */
function bestSuccessor(
  alive: readonly NodeId[],
  { target, health }: HandoverContext,
): SuccessorCandidate | null {
  const { partition } = target
  const leader = partition.leader!
  const known = alive.filter((brokerId) => health.hasReported(brokerId) && !health.isDiskFull(brokerId))
  let best: SuccessorCandidate | null = null
  for (const brokerId of known) {
    if (brokerId === leader || !isInIsrOrElr(partition, brokerId)) continue
    // If only one of the candidate and the leader reports the other as unreachable, the candidate may have stalled, so skip it.
    if (health.eitherReportsUnreachable(brokerId, leader) && !health.bothReportUnreachable(brokerId, leader))
      continue
    const reachable = known.filter((other) => !health.eitherReportsUnreachable(brokerId, other))
    if (reachable.length > (best?.reachable.length ?? 0)) best = { brokerId, reachable }
  }
  return best
}
