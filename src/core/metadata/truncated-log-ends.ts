// Leader election among replicas whose log tail was truncated by crash recovery. A flipped bit in the last batch looks like a
// torn write, so recovery may truncate an acknowledged batch. Such a replica is elected only if no intact one is eligible, and
// then the longest log wins (KIP-966, unclean recovery).
import type { LeaderEpoch, NodeId, Offset } from '../../model/ids.ts'

export interface TruncatedLogEnd {
  readonly brokerId: NodeId
  /** The leader epoch of the last remaining batch; -1 if the log is empty. */
  readonly leaderEpoch: LeaderEpoch
  readonly endOffset: Offset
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
    a.every((tail, i) => {
      const other = b[i]!
      return (
        tail.brokerId === other.brokerId &&
        tail.leaderEpoch === other.leaderEpoch &&
        tail.endOffset === other.endOffset
      )
    })
  )
}

export interface ElrElection {
  /** The partition's replicas, in order of preference. */
  readonly replicas: readonly NodeId[]
  readonly elr: readonly NodeId[]
  readonly tails: readonly TruncatedLogEnd[]
  readonly mayLead: (brokerId: NodeId) => boolean
}

/** `longestTruncatedLog` is set if crash recovery truncated the logs of all ELR members, so that the longest was elected. */
export interface ElrLeader {
  readonly leader: NodeId
  readonly longestTruncatedLog: TruncatedLogEnd | null
}

/**
 * Elects the first ELR member with an intact log, or returns null if the partition must wait. A truncated log can win only if all
 * ELR members' logs are truncated, and then only the longest in the highest leader epoch. So if one tail was corrupt and the
 * others were torn writes, the winner still has every committed record.
 */
export function electFromElr(election: ElrElection): ElrLeader | null {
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
