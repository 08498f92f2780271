// Decides whether a broker may still act on a leadership that its metadata names (docs/adr/0095-a-leader-holds-a-lease.md). A broker that
// is cut off may have missed an election. It can rule that out in two ways, each of which holds for `durationMs`:
// - A *renewal*: the broker has fetched and applied all metadata of the active controller. That covers all partitions.
// - A *confirmation*: another broker has responded, and this one has learned of every election that the other knows. Without a renewal, a
//   partition needs a confirmation from each other replica that could be elected.
//
// Both count from the time of their request, because the response may have waited in a socket buffer. The lease only bounds staleness:
// commits never depend on it, and elections do not wait for it.
import type { LeaderEpoch, NodeId } from '../../model/ids.ts'

const NEVER = Number.NEGATIVE_INFINITY
/** How long `probableLeader` keeps to one guess. */
const GUESS_MS = 1_000

export interface Leadership {
  readonly leader: NodeId | null
  readonly leaderEpoch: LeaderEpoch
}

export interface LeasedPartition extends Leadership {
  /** The leader, and the replicas that the controller could elect by itself, in the order of its preference. */
  readonly candidates: readonly NodeId[]
  /** The leadership that a peer with newer metadata has reported; `deleted` if that metadata no longer has the partition. */
  readonly reported?: Leadership | 'deleted' | undefined
}

export class LeaderLease {
  readonly durationMs: number
  readonly #nodeId: NodeId
  readonly #confirmedAtMsByPeer = new Map<NodeId, number>()
  #renewedAtMs = NEVER

  constructor(nodeId: NodeId, durationMs: number) {
    this.#nodeId = nodeId
    this.durationMs = durationMs
  }

  /** Call once the broker has applied all metadata that the active controller had committed at `requestedAtMs`. */
  renew(requestedAtMs: number): void {
    this.#renewedAtMs = Math.max(this.#renewedAtMs, requestedAtMs)
  }

  /** Call once the broker knows every election that the peer knew at `requestedAtMs`. */
  confirm(peerId: NodeId, requestedAtMs: number): void {
    this.#confirmedAtMsByPeer.set(peerId, requestedAtMs)
  }

  coversAllPartitions(nowMs: number): boolean {
    return nowMs - this.#renewedAtMs < this.durationMs
  }

  /**
   * Whether to ask the other replicas for confirmations. That begins halfway through the lease, so that an outage of the controllers
   * interrupts nothing.
   */
  needsConfirmations(nowMs: number): boolean {
    return nowMs - this.#renewedAtMs >= this.durationMs / 2
  }

  /** The other brokers that may lead the partition by now. The lease holds if there are none. */
  possibleLeaders(partition: LeasedPartition, nowMs: number): readonly NodeId[] {
    if (this.coversAllPartitions(nowMs)) return []
    const { leader, leaderEpoch, candidates, reported } = partition
    const others = candidates.filter((id) => id !== this.#nodeId)
    if (reported === 'deleted') return others
    if (reported !== undefined && reported.leaderEpoch > leaderEpoch && reported.leader !== leader) {
      if (reported.leader !== null) return [reported.leader]
      // The peer reports no leader. If only one epoch has passed, nobody has succeeded the leader. After more, another replica may have led
      // in an epoch between.
      if (reported.leaderEpoch > leaderEpoch + 1) return others
    }
    return others.filter((id) => nowMs - (this.#confirmedAtMsByPeer.get(id) ?? NEVER) >= this.durationMs)
  }

  /**
   * The broker to send a client to. The first possible leader may be down, so every second guess names one of the others in turn. With the
   * possible leaders 2, 3 and 4, the guesses from the end of the lease on are 2, 3, 2, 4, 2, 3 and so on.
   */
  probableLeader(partition: LeasedPartition, nowMs: number): NodeId | null {
    const [first = partition.leader, ...rest] = this.possibleLeaders(partition, nowMs)
    const turn = Math.floor((nowMs - this.#renewedAtMs - this.durationMs) / GUESS_MS)
    return turn % 2 === 1 && rest.length > 0 ? rest[Math.floor(turn / 2) % rest.length]! : first
  }
}
