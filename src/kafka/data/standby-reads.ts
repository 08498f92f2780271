// Decides when a Kafka consumer reads from a standby in its own rack instead of from the leader (KIP-392). Unlike an ISR member, a standby
// may lag without limit. So the leader redirects a consumer only to a standby that is nearly caught up (`choose`), and a standby that has
// fallen behind sends its consumers back to the leader (`isLagging`).
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { FollowerRole } from '../../broker/partition/follower-role.ts'
import type { LeaderRole } from '../../broker/partition/leader-role.ts'
import type { Partition } from '../../broker/partition/partition.ts'
import type { NodeId, Offset, TopicPartition } from '../../model/ids.ts'
import type { KafkaClientConnection } from '../serving/call.ts'

/**
 * After redirecting a consumer, the leader does not redirect it again for this long. The leader cannot see whether the consumer reaches the
 * standby, and a redirect carries no records, so a consumer that comes back must be served here. The time exceeds the clients' default
 * request timeout of 30 s.
 */
export const REDIRECT_PAUSE_MS = 60_000

/**
 * A high watermark of the leader that the standby had not reached at `setAtMs`. The standby is lagging if it takes too long to reach it.
 */
interface CatchUpTarget {
  readonly offset: Offset
  readonly setAtMs: number
}

export class StandbyReads {
  readonly #broker: BrokerNode
  readonly #redirectedAtMs = new WeakMap<KafkaClientConnection, WeakMap<LeaderRole, number>>()
  readonly #targets = new WeakMap<FollowerRole, CatchUpTarget>()

  constructor(broker: BrokerNode) {
    this.#broker = broker
  }

  /** On the leader: the standby to which it may redirect this fetch, or null. */
  choose(
    connection: KafkaClientConnection,
    position: TopicPartition & { readonly fetchOffset: Offset },
    standbyIds: readonly NodeId[],
  ): NodeId | null {
    const leader = this.#find(position)?.leader ?? null
    if (leader === null) return null
    const redirectedAtMs = this.#redirectedAtMs.get(connection)?.get(leader) ?? Number.NEGATIVE_INFINITY
    if (this.#nowMs - redirectedAtMs < REDIRECT_PAUSE_MS) return null
    // Half of the lag at which the standby sends consumers back, so that they do not alternate.
    const lagMaxMs = this.#broker.settings.replicaLagTimeMaxMs / 2
    return standbyIds.find((id) => leader.canStandbyServe(id, position.fetchOffset, lagMaxMs)) ?? null
  }

  onRedirected(connection: KafkaClientConnection, partition: TopicPartition): void {
    const leader = this.#find(partition)?.leader ?? null
    if (leader === null) return
    const times = this.#redirectedAtMs.get(connection) ?? new WeakMap<LeaderRole, number>()
    this.#redirectedAtMs.set(connection, times.set(leader, this.#nowMs))
  }

  /** On a standby: whether it still lacks records that were committed over replica.lag.time.max.ms ago. */
  isLagging(partition: TopicPartition): boolean {
    const follower = this.#find(partition)?.follower ?? null
    if (follower === null) return false
    const { logEndOffset, leaderHighWatermark } = follower.stateMachine
    const target = this.#targets.get(follower)
    if (target !== undefined && logEndOffset < target.offset)
      return this.#nowMs - target.setAtMs > this.#broker.settings.replicaLagTimeMaxMs
    if (logEndOffset < leaderHighWatermark)
      this.#targets.set(follower, { offset: leaderHighWatermark, setAtMs: this.#nowMs })
    return false
  }

  get #nowMs(): number {
    return this.#broker.environment.clock.monotonicMs()
  }

  #find({ topicId, partition }: TopicPartition): Partition | null {
    const { registry } = this.#broker
    return registry.find(registry.keyOf(topicId, partition))
  }
}
