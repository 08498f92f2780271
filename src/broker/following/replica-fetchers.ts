import type { BrokerEpoch, NodeId, Offset } from '../../model/ids.ts'
import type { BrokerCounters } from '../common/broker-counters.ts'
import type { BrokerEnvironment, BrokerSettings, ConnectPeer } from '../common/broker-environment.ts'
import type { FollowerRole } from '../partition/follower-role.ts'
import type { LeaderFetchers, Partition } from '../partition/partition.ts'
import type { MovingThrottle } from './moving-throttle.ts'
import { ReplicaFetcher } from './replica-fetcher.ts'

export interface ReplicaFetchersOptions {
  readonly environment: BrokerEnvironment
  readonly settings: BrokerSettings
  readonly connectPeer: ConnectPeer
  /** The registered URL of a broker; null if unknown. */
  readonly urlOf: (nodeId: NodeId) => string | null
  readonly brokerEpoch: () => BrokerEpoch | null
  readonly counters: BrokerCounters
  readonly nodeId: NodeId
  /** Limits this broker's reassignment traffic from all leaders together. */
  readonly throttle: MovingThrottle
  readonly isDiskFull: () => boolean
}

/** The fetchers of a broker, one for each leader. A partition belongs to at most one of them (INV-14). */
export class ReplicaFetchers implements LeaderFetchers {
  readonly #options: ReplicaFetchersOptions
  readonly #fetchers = new Map<NodeId, ReplicaFetcher>()
  readonly #leaderOf = new Map<Partition, NodeId>()

  constructor(options: ReplicaFetchersOptions) {
    this.#options = options
  }

  follow(partition: Partition, role: FollowerRole): void {
    this.unfollow(partition)
    const { leaderId } = role
    let fetcher = this.#fetchers.get(leaderId)
    if (fetcher === undefined) {
      const { connectPeer, urlOf, ...shared } = this.#options
      const connect = (): ReturnType<ConnectPeer> => connectPeer(leaderId, urlOf(leaderId))
      fetcher = new ReplicaFetcher({ ...shared, leaderId, connect })
      this.#fetchers.set(leaderId, fetcher)
    }
    this.#leaderOf.set(partition, leaderId)
    fetcher.add(partition, role)
  }

  unfollow(partition: Partition): void {
    const leaderId = this.#leaderOf.get(partition)
    if (leaderId === undefined) return
    this.#leaderOf.delete(partition)
    const fetcher = this.#fetchers.get(leaderId)
    fetcher?.remove(partition)
    if (fetcher?.isIdle !== true) return
    fetcher.stop()
    this.#fetchers.delete(leaderId)
  }

  /** The number of fetchers that have the partition: 1 while it follows a leader, else 0 (INV-14). */
  countOf(partition: Partition): number {
    let count = 0
    for (const fetcher of this.#fetchers.values()) if (fetcher.fetches(partition)) count++
    return count
  }

  markChanged(partition: Partition): void {
    const leaderId = this.#leaderOf.get(partition)
    if (leaderId !== undefined) this.#fetchers.get(leaderId)?.markChanged(partition)
  }

  /** Calls `checkLeader` on every fetcher. @returns whether any leader's response is overdue */
  checkLeaders(unreachable: ReadonlySet<NodeId>): boolean {
    let isOverdue = false
    for (const [leaderId, fetcher] of this.#fetchers)
      if (fetcher.checkLeader(!unreachable.has(leaderId))) isOverdue = true
    return isOverdue
  }

  /** The leaders whose connections are lost, with the time when each was lost. */
  get lostLeaders(): ReadonlyMap<NodeId, number> {
    const lost = new Map<NodeId, number>()
    for (const [leaderId, { lostAtMs }] of this.#fetchers) if (lostAtMs !== null) lost.set(leaderId, lostAtMs)
    return lost
  }

  /** Call it when the throttle, or the set of throttled replicas, has changed. */
  wake(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.wake()
  }

  reportFlush(partition: Partition, flushedOffset: Offset): void {
    const leaderId = this.#leaderOf.get(partition)
    if (leaderId !== undefined) this.#fetchers.get(leaderId)?.reportFlush(partition, flushedOffset)
  }

  stop(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.stop()
    this.#fetchers.clear()
    this.#leaderOf.clear()
  }
}
