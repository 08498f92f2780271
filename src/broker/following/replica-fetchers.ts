// Gives each partition that this broker follows to the ReplicaFetcher of its leader. A fetcher is created with its first partition,
// and stopped with its last.
import type { Connection } from '../../io/net/connection.ts'
import type { NodeId, Offset } from '../../model/ids.ts'
import type { FollowerRole } from '../partition/follower-role.ts'
import type { LeaderFetchers, Partition } from '../partition/partition.ts'
import { ReplicaFetcher, type ReplicaFetcherOptions } from './replica-fetcher.ts'

export interface ReplicaFetchersOptions extends Omit<ReplicaFetcherOptions, 'leaderId' | 'connect'> {
  readonly connect: (nodeId: NodeId) => Promise<Connection>
}

/** The fetchers of a broker, one for each leader. A partition belongs to at most one of them (INV-14). */
export class ReplicaFetchers implements LeaderFetchers {
  readonly #options: ReplicaFetchersOptions
  readonly #fetchers = new Map<NodeId, ReplicaFetcher>()
  readonly #leaderIds = new Map<Partition, NodeId>()

  constructor(options: ReplicaFetchersOptions) {
    this.#options = options
  }

  follow(partition: Partition, role: FollowerRole): void {
    this.unfollow(partition)
    const { leaderId } = role
    let fetcher = this.#fetchers.get(leaderId)
    if (fetcher === undefined) {
      fetcher = new ReplicaFetcher({
        ...this.#options,
        leaderId,
        connect: () => this.#options.connect(leaderId),
      })
      this.#fetchers.set(leaderId, fetcher)
    }
    this.#leaderIds.set(partition, leaderId)
    fetcher.add(partition, role)
  }

  unfollow(partition: Partition): void {
    const leaderId = this.#leaderIds.get(partition)
    if (leaderId === undefined) return
    this.#leaderIds.delete(partition)
    const fetcher = this.#fetchers.get(leaderId)
    fetcher?.remove(partition)
    if (fetcher?.isIdle !== true) return
    fetcher.stop()
    this.#fetchers.delete(leaderId)
  }

  /** The number of fetchers that have the partition: 1 while it follows a leader, else 0 (INV-14). */
  fetcherCount(partition: Partition): number {
    let count = 0
    for (const fetcher of this.#fetchers.values()) if (fetcher.isFetching(partition)) count++
    return count
  }

  /** Makes the next fetch report the replica's current offsets to its leader. */
  markChanged(partition: Partition): void {
    const leaderId = this.#leaderIds.get(partition)
    if (leaderId !== undefined) this.#fetchers.get(leaderId)?.markChanged(partition)
  }

  /** Lets each fetcher send a keepalive if it needs one and its leader is reachable. Returns whether any leader is missed. */
  checkLeaders(unreachable: ReadonlySet<NodeId>): boolean {
    let isOverdue = false
    for (const [leaderId, fetcher] of this.#fetchers)
      if (fetcher.checkLeader(!unreachable.has(leaderId))) isOverdue = true
    return isOverdue
  }

  sendKeepalives(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.sendKeepalive()
  }

  get connectionLostAtMsByLeader(): ReadonlyMap<NodeId, number> {
    const lost = new Map<NodeId, number>()
    for (const [leaderId, { connectionLostAtMs }] of this.#fetchers)
      if (connectionLostAtMs !== null) lost.set(leaderId, connectionLostAtMs)
    return lost
  }

  /** Call it when the rate limit for reassignments, or the set of replicas that it applies to, has changed. */
  wake(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.wake()
  }

  reportFlush(partition: Partition, flushedOffset: Offset): void {
    const leaderId = this.#leaderIds.get(partition)
    if (leaderId !== undefined) this.#fetchers.get(leaderId)?.reportFlush(partition, flushedOffset)
  }

  stop(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.stop()
    this.#fetchers.clear()
    this.#leaderIds.clear()
  }
}
