// Eligible leader replicas (ELR, KIP-966), and the election among them. The high watermark does not advance while the ISR is below
// min.insync.replicas, so a replica that leaves the ISR then still has every committed record.
//
// Crash recovery may have truncated the tail of such a replica's log. A flipped bit in the last batch looks like a torn write, so that tail
// may have held an acknowledged batch. Such a replica is elected only if no intact one is eligible, and then the longest log wins.
import type { NodeId } from '../../model/ids.ts'
import {
  isInIsrOrElr,
  nonObserverReplicas,
  type PartitionImage,
  type TopicImage,
  type TruncatedLogEnd,
} from './cluster-image.ts'
import { effectiveMinInsyncReplicas, type TopicConfig, topicConfigOf } from './settings/topic-configs.ts'

export type ElrState = Pick<PartitionImage, 'elr' | 'lastKnownElr'>

/**
 * The effective min.insync.replicas. During a reassignment it is capped by the original synchronous replicas only, so that a partition
 * growing from one replica to three does not wait for the new ones.
 */
export function minIsrOf(topic: TopicImage, partition: PartitionImage): number {
  return minIsrLookup(topic)(partition)
}

/** Like `minIsrOf`, but parses the topic's configs only once for all its partitions. */
export function minIsrLookup(topic: TopicImage): (partition: PartitionImage) => number {
  let config: TopicConfig | null = null
  return ({ reassignment, replicas, observers }) => {
    config ??= topicConfigOf(topic.configs)
    const synchronous = nonObserverReplicas({ replicas: reassignment?.original ?? replicas, observers })
    return effectiveMinInsyncReplicas(config, synchronous.length)
  }
}

/**
 * The ELR and last known ELR after an ISR change. Both are empty at or above min.insync.replicas, since only ISR members get new
 * commits. `distrusted` replicas may lack committed records and lose their eligibility.
 */
export function computeElr(
  partition: PartitionImage,
  change: {
    readonly isr: readonly NodeId[]
    readonly minIsr: number
    readonly distrusted: readonly NodeId[]
  },
): ElrState {
  const { isr, minIsr, distrusted } = change
  if (isr.length >= minIsr) return { elr: [], lastKnownElr: [] }
  const wereEligible = (brokerId: NodeId): boolean => isInIsrOrElr(partition, brokerId)
  const elr = partition.replicas.filter(
    (brokerId) => wereEligible(brokerId) && !isr.includes(brokerId) && !distrusted.includes(brokerId),
  )
  const lastKnownElr = partition.replicas.filter(
    (brokerId) =>
      (wereEligible(brokerId) || partition.lastKnownElr.includes(brokerId)) &&
      !isr.includes(brokerId) &&
      !elr.includes(brokerId),
  )
  return { elr, lastKnownElr }
}

export function withTruncatedLogEnd(
  tails: readonly TruncatedLogEnd[],
  tail: TruncatedLogEnd,
): readonly TruncatedLogEnd[] {
  return [...tails.filter(({ brokerId }) => brokerId !== tail.brokerId), tail]
}

/** Only ELR members' truncations matter: ISR members have caught up again, and other replicas cannot be elected. */
export function truncationsOfElrMembers(
  tails: readonly TruncatedLogEnd[],
  elr: readonly NodeId[],
): readonly TruncatedLogEnd[] {
  return tails.filter(({ brokerId }) => elr.includes(brokerId))
}

export function sameTruncations(a: readonly TruncatedLogEnd[], b: readonly TruncatedLogEnd[]): boolean {
  return (
    a.length === b.length &&
    a.every((tail, i) => tail.brokerId === b[i]!.brokerId && compareLogEnds(tail, b[i]!) === 0)
  )
}

interface ElrElection {
  /** The partition's replicas, in order of preference. */
  readonly replicas: readonly NodeId[]
  readonly elr: readonly NodeId[]
  readonly tails: readonly TruncatedLogEnd[]
  readonly mayLead: (brokerId: NodeId) => boolean
}

/**
 * Elects the first ELR member with an intact log, or returns null if the partition must wait. A truncated log can win only if all ELR
 * members' logs are truncated, and then only the longest in the highest leader epoch. So if one tail was corrupt and the others were torn
 * writes, the winner still has every committed record. `longestTruncatedLog` is set in that case.
 */
export function electFromElr(
  election: ElrElection,
): { readonly leader: NodeId; readonly longestTruncatedLog: TruncatedLogEnd | null } | null {
  const { replicas, elr, tails, mayLead } = election
  const isIntact = (brokerId: NodeId): boolean => !tails.some((tail) => tail.brokerId === brokerId)
  const intact = elr.filter(isIntact)
  const leader = replicas.find((brokerId) => intact.includes(brokerId) && mayLead(brokerId))
  if (leader !== undefined) return { leader, longestTruncatedLog: null }
  if (intact.length > 0) return null
  const longest = longestLogs(truncationsOfElrMembers(tails, elr)).filter(({ brokerId }) => mayLead(brokerId))
  const found = firstInReplicaOrder(longest, replicas)
  return found === undefined ? null : { leader: found.brokerId, longestTruncatedLog: found }
}

/** The ELR members that a leaderless partition is waiting for: those with intact logs, otherwise those with the longest log. */
export function elrMembersAwaitedAsLeader({
  elr,
  tails,
}: Pick<ElrElection, 'elr' | 'tails'>): readonly NodeId[] {
  const dropped = truncationsOfElrMembers(tails, elr)
  const intact = elr.filter((brokerId) => !dropped.some((tail) => tail.brokerId === brokerId))
  return intact.length > 0 ? intact : longestLogs(dropped).map(({ brokerId }) => brokerId)
}

/** Among the truncated ELR members that may lead now, the one with the longest log. Unlike `electFromElr`, it waits for no other member. */
export function electableReplicaWithLongestLog(election: ElrElection): NodeId | undefined {
  const alive = truncationsOfElrMembers(election.tails, election.elr).filter(({ brokerId }) =>
    election.mayLead(brokerId),
  )
  return firstInReplicaOrder(longestLogs(alive), election.replicas)?.brokerId
}

function longestLogs(tails: readonly TruncatedLogEnd[]): readonly TruncatedLogEnd[] {
  let longest: readonly TruncatedLogEnd[] = []
  for (const tail of tails) {
    const order = longest.length === 0 ? 1 : compareLogEnds(tail, longest[0]!)
    if (order > 0) longest = [tail]
    else if (order === 0) longest = [...longest, tail]
  }
  return longest
}

/** Compares logs as Raft does: by last leader epoch, then by length. */
function compareLogEnds(a: TruncatedLogEnd, b: TruncatedLogEnd): number {
  return a.leaderEpoch - b.leaderEpoch || a.endOffset - b.endOffset
}

function firstInReplicaOrder(
  tails: readonly TruncatedLogEnd[],
  replicas: readonly NodeId[],
): TruncatedLogEnd | undefined {
  const first = replicas.find((replica) => tails.some(({ brokerId }) => brokerId === replica))
  return tails.find(({ brokerId }) => brokerId === first)
}
