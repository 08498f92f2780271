// Replaces a live leader whose disk is full, stalled or slow, or which too few followers can reach. Leadership moves only to an eligible
// replica that can do better, so it does not flap while conditions stay the same.
//
// A broker whose disk is much worse than those of its peers reports itself as *sidelined*, with a fault. `faultRank` orders the faults,
// from 0 for a good disk to the highest for a stalled one.
//
// `BrokerHealth` has what the brokers report in their heartbeats. A *witness* against a broker is another broker that cannot reach it. A
// broker *takes no connections* if it runs, but two witnesses reach each other, so that the fault is its own. A follower is *cut off* from
// its leader if it cannot reach the leader, and the leader either cannot reach it or takes no connections.

import type { NodeId } from '../../../model/ids.ts'
import { faultRank } from '../../../model/vitals.ts'
import type { BrokerHealth } from '../broker-health.ts'
import {
  type ClusterImage,
  isInIsrOrElr,
  nonObserverReplicas,
  type PartitionImage,
  type TopicAndPartitionImage,
} from '../cluster-image.ts'
import { minIsrLookup } from '../eligible-replicas.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { brokerEligibility, changePartition } from '../partition-change.ts'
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

/** Why a leader should be replaced. */
interface Trouble {
  /** The replicas with which a successor would do better than the leader does. */
  readonly isUsable: (brokerId: NodeId) => boolean
  /** Whether the leader can still follow, and so stays in an ISR that needs it. */
  readonly canFollow: (successor: NodeId) => boolean
  readonly describe: (successor: NodeId, others: readonly NodeId[]) => string
}

interface SuccessorCandidate {
  readonly brokerId: NodeId
  /** The usable replicas that this candidate can reach, including itself. */
  readonly reachable: readonly NodeId[]
}

/**
 * The record that moves the leadership; null if the leader is well, or no successor can reach enough replicas to commit. It first looks for
 * a successor that solves a trouble with the leader's disk, and then for one that solves a trouble with its links.
 */
function leaderHandoverRecord(context: DecisionContext, handover: HandoverContext): MetadataRecord | null {
  const { partition } = handover.target
  if (partition.leader === null) return null
  // An observer is a replica that never joins the ISR. The ELR has former ISR members that still have every committed record.
  const alive = nonObserverReplicas(partition).filter(brokerEligibility(context.image).mayLead)
  const recordFor = (trouble: Trouble | null): MetadataRecord | null =>
    trouble && electSuccessor(context, handover, { alive, trouble })
  return recordFor(diskTrouble(partition.leader, handover.health)) ?? recordFor(linkTrouble(alive, handover))
}

/** Elects the best successor that would have min.insync.replicas usable replicas; null if there is none. */
function electSuccessor(
  context: DecisionContext,
  handover: HandoverContext,
  { alive, trouble }: { readonly alive: readonly NodeId[]; readonly trouble: Trouble },
): MetadataRecord | null {
  const { target, minIsrOf } = handover
  const { partition } = target
  const { isr } = partition
  const leader = partition.leader!
  const brokers = brokerEligibility(context.image)
  const minIsr = minIsrOf(partition)
  const successor = successors(alive.filter(trouble.isUsable), handover).find((one) => {
    // A leader that is cut off still has a good disk, so it counts. One with a bad disk does not, or the hand-over would gain nothing.
    const leaderCounts =
      trouble.canFollow(one.brokerId) && trouble.isUsable(leader) && !one.reachable.includes(leader)
    return one.reachable.length + Number(leaderCounts) >= minIsr
  })
  if (successor === undefined) return null
  const { reachable } = successor
  const leaderFollows = trouble.canFollow(successor.brokerId)
  // A replica that cannot follow the new leader would only delay commits. Keep it only if the ISR would otherwise be too small.
  const hasEnoughReachableInIsr = isr.filter((brokerId) => reachable.includes(brokerId)).length >= minIsr
  const stays = (brokerId: NodeId): boolean =>
    reachable.includes(brokerId) || (!hasEnoughReachableInIsr && (brokerId !== leader || leaderFollows))
  const others = reachable.filter((brokerId) => brokerId !== successor.brokerId)
  // Run an ordinary election in which only the successor may lead, and the replicas that do not stay count as unavailable.
  const changed = changePartition({
    ...target,
    brokers: {
      serves: (brokerId) => brokers.serves(brokerId) && stays(brokerId),
      mayLead: (brokerId) => brokerId === successor.brokerId,
    },
    // Without this flag, the leader would keep its place for as long as it is in the ISR.
    handsOver: true,
    cause: causeOf(context, 'leader-handed-over', trouble.describe(successor.brokerId, others)),
  })
  // The election may reject a successor whose log crash recovery truncated. The current leader is then better than none.
  return changed?.leader === successor.brokerId ? changed : null
}

/** A slow disk is better than one that is stalled or full, so such a leader hands over even if its successor needs a slow follower. */
function diskTrouble(leader: NodeId, health: BrokerHealth): Trouble | null {
  const isFull = health.isDiskFull(leader)
  const sidelined = health.sidelined(leader)
  if (!isFull && sidelined === null) return null
  const rank = faultRank(isFull ? 'stalled' : sidelined?.fault)
  const state = isFull ? 'takes no records' : `is ${sidelined?.fault}: ${sidelined?.evidence}`
  return {
    isUsable: (brokerId) =>
      !health.isDiskFull(brokerId) && faultRank(health.sidelined(brokerId)?.fault) < rank,
    canFollow: () => takesRecords(leader, health),
    describe: () => `the disk of broker ${leader} ${state}`,
  }
}

/** A leader has trouble with its links if followers are cut off from it, and too few replicas are left to commit. */
function linkTrouble(
  alive: readonly NodeId[],
  { target, health, minIsrOf }: HandoverContext,
): Trouble | null {
  const leader = target.partition.leader!
  const lost = nonObserverReplicas(target.partition).filter((id) => health.isCutOffFrom(id, leader))
  if (lost.length === 0) return null
  const takesNoConnections = health.takesNoConnections(leader)
  const usable = alive.filter((brokerId) => !health.isDiskFull(brokerId) && !lost.includes(brokerId))
  // With min.insync.replicas=1, a leader could commit alone. But clients will hardly reach one that no follower reaches.
  if (usable.length >= Math.max(minIsrOf(target.partition), takesNoConnections ? 2 : 1)) return null
  return {
    isUsable: (brokerId) => takesRecords(brokerId, health),
    canFollow: (successor) =>
      takesNoConnections && takesRecords(leader, health) && !health.cannotReach(leader, successor),
    describe: (successor, others) =>
      takesNoConnections
        ? `broker ${leader} runs, but takes no connections from brokers ${health.witnessesAgainst(leader).join(', ') || lost.join(', ')}`
        : `broker ${leader} has lost its links to ${lost.join(', ')}, and broker ${successor} reaches ${others.join(', ')}`,
  }
}

function takesRecords(brokerId: NodeId, health: BrokerHealth): boolean {
  return !health.isDiskFull(brokerId) && health.sidelined(brokerId)?.fault !== 'stalled'
}

/** The ISR and ELR members other than the leader. The best disks come first, and then those that reach most of the usable replicas. */
function successors(
  usable: readonly NodeId[],
  { target, health }: HandoverContext,
): readonly SuccessorCandidate[] {
  const { partition } = target
  const leader = partition.leader!
  const known = usable.filter((brokerId) => health.hasReported(brokerId))
  const candidates: SuccessorCandidate[] = []
  for (const brokerId of known) {
    if (brokerId === leader || !isInIsrOrElr(partition, brokerId) || health.takesNoConnections(brokerId))
      continue
    // If nobody confirms what one of the candidate and the leader says about the other, the candidate may have stalled, so skip it.
    if (health.eitherReportsUnreachable(brokerId, leader) && !health.isCutOffFrom(brokerId, leader)) continue
    candidates.push({
      brokerId,
      reachable: known.filter((other) => !health.eitherReportsUnreachable(brokerId, other)),
    })
  }
  const rankOf = ({ brokerId }: SuccessorCandidate): number => faultRank(health.sidelined(brokerId)?.fault)
  return candidates.sort((a, b) => rankOf(a) - rankOf(b) || b.reachable.length - a.reachable.length)
}
