// Polls the lag of the followers that a consumer fetches from, for `health()`. It queries the leaders, because an isolated
// follower believes that it is up to date.
import type { Timer } from '../../base/clock.ts'
import { describeReplicas } from '../../formats/protocol/describe-replicas.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, type TopicView } from '../cluster/cluster-view.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState } from './subscription-state.ts'

const POLL_INTERVAL_MIN_MS = 1_000
/** A consumer of many partitions polls less often, to bound the load on the leaders. */
const INTERVAL_PER_PARTITION_MS = 5
const REQUEST_TIMEOUT_MS = 5_000

export class ReplicaLagPoller {
  readonly #context: ClientContext
  readonly #topic: string
  readonly #subscription: SubscriptionState
  readonly #leadersBeingQueried = new Set<number>()
  #timer: Timer

  constructor(context: ClientContext, topic: string, subscription: SubscriptionState) {
    this.#context = context
    this.#topic = topic
    this.#subscription = subscription
    this.#timer = context.environment.clock.setTimer(POLL_INTERVAL_MIN_MS, () => this.#poll())
  }

  close(): void {
    this.#timer.cancel()
  }

  #poll(): void {
    const { metadata, environment } = this.#context
    const states = [...this.#subscription.partitions()]
    const delayMs = Math.max(POLL_INTERVAL_MIN_MS, states.length * INTERVAL_PER_PARTITION_MS)
    this.#timer = environment.clock.setTimer(delayMs, () => this.#poll())
    const topic = metadata.view.topic(this.#topic)
    if (topic === null) return
    const byLeader = new Map<BrokerView, PartitionState[]>()
    for (const state of states) {
      const leader = leaderOf(metadata.view, topic, state.partition)
      if (leader === null) state.replicaSelector.clearLag()
      else if (
        leader.brokerId !== state.replicaSelector.brokerId &&
        !this.#leadersBeingQueried.has(leader.brokerId)
      ) {
        if (!byLeader.has(leader)) byLeader.set(leader, [])
        byLeader.get(leader)!.push(state)
      }
    }
    for (const [leader, followed] of byLeader) {
      this.#requestLag(leader, topic, followed).catch((thrown: unknown) => {
        if (!(thrown instanceof VltavaError)) throw thrown
        for (const { replicaSelector } of followed) replicaSelector.clearLag()
      })
    }
  }

  async #requestLag(leader: BrokerView, topic: TopicView, states: readonly PartitionState[]): Promise<void> {
    const { topicId } = topic
    const partitions = states.map(({ partition }) => ({
      topicId,
      partition,
      currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch,
    }))
    this.#leadersBeingQueried.add(leader.brokerId)
    try {
      const connection = await this.#context.connections.dial(leader)
      const { body } = await connection.request(
        describeReplicas,
        { partitions },
        { timeoutMs: REQUEST_TIMEOUT_MS },
      )
      for (const [i, { replicaSelector }] of states.entries())
        replicaSelector.updateLag(body.partitions[i]?.replicas ?? [])
    } finally {
      this.#leadersBeingQueried.delete(leader.brokerId)
    }
  }
}
