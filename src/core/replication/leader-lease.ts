// Decides whether a broker may still act on a leadership that its metadata names (docs/adr/0095-a-leader-holds-a-lease.md).
//
// The active controller renews the lease of all partitions. Without it, a partition's lease lasts while every replica that could
// be elected confirms that it knows no other leader. A confirmation counts from the time of its request, because the response
// may have waited in a socket buffer. The lease only bounds staleness: commits never depend on it, and elections do not wait for it.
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
  /** The leadership that a peer with newer metadata has reported. */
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
      // Nobody leads now, but a successor may have led in an epoch between.
      if (reported.leaderEpoch > leaderEpoch + 1) return others
    }
    return others.filter((id) => nowMs - (this.#confirmedAtMsByPeer.get(id) ?? NEVER) >= this.durationMs)
  }

  /** The broker to send a client to. The first possible leader may be down, so every second guess names one of the others in turn. */
  probableLeader(partition: LeasedPartition, nowMs: number): NodeId | null {
    const [first = partition.leader, ...rest] = this.possibleLeaders(partition, nowMs)
    const turn = Math.floor((nowMs - this.#renewedAtMs - this.durationMs) / GUESS_MS)
    return turn % 2 === 1 && rest.length > 0 ? rest[Math.floor(turn / 2) % rest.length]! : first
  }
}
