// Gives each partition that this broker follows to the ReplicaFetcher of its leader. A fetcher is created with its first partition,
// and stopped with its last.
import type { NodeId } from '../../model/ids.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import type { FollowerRole } from '../partition/follower-role.ts'
import type { Partition } from '../partition/partition.ts'
import type { ReassignmentThrottle } from './reassignment-throttle.ts'
import { ReplicaFetcher } from './replica-fetcher.ts'

export class ReplicaFetchers {
  readonly #context: BrokerContext
  readonly #throttle: ReassignmentThrottle
  readonly #fetchers = new Map<NodeId, ReplicaFetcher>()

  constructor(context: BrokerContext, throttle: ReassignmentThrottle) {
    this.#context = context
    this.#throttle = throttle
  }

  /** The partition's previous role must have been unfollowed. */
  follow(partition: Partition, role: FollowerRole): ReplicaFetcher {
    const { leaderId } = role
    const fetcher =
      this.#fetchers.get(leaderId) ?? new ReplicaFetcher(this.#context, leaderId, this.#throttle)
    this.#fetchers.set(leaderId, fetcher)
    fetcher.add(partition, role)
    return fetcher
  }

  unfollow(partition: Partition, { leaderId }: FollowerRole): void {
    const fetcher = this.#fetchers.get(leaderId)
    fetcher?.remove(partition.key)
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
    for (const fetcher of this.#fetchers.values()) fetcher.maybeSendFetch()
  }

  stop(): void {
    for (const fetcher of this.#fetchers.values()) fetcher.stop()
    this.#fetchers.clear()
  }
}
