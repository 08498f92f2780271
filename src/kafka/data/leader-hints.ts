import type { BrokerNode } from '../../broker/broker-node.ts'
import type { LeaderEpoch, NodeId, TopicPartition } from '../../model/ids.ts'
import { type KafkaBroker, kafkaBroker } from '../serving/brokers.ts'
import type { KafkaClientConnection } from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'

interface LeaderHint {
  readonly currentLeader?: { readonly leaderId: NodeId; readonly leaderEpoch: LeaderEpoch }
}

/** Adds the current leaders to a response, which saves the client a Metadata request (KIP-951). */
export class LeaderHints {
  readonly nodeEndpoints: KafkaBroker[] = []
  readonly #broker: BrokerNode
  readonly #connection: KafkaClientConnection

  constructor(broker: BrokerNode, connection: KafkaClientConnection) {
    this.#broker = broker
    this.#connection = connection
  }

  forError(errorCode: number, { topicId, partition }: TopicPartition): LeaderHint {
    if (errorCode !== KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER && errorCode !== KAFKA_ERRORS.FENCED_LEADER_EPOCH)
      return {}
    if (this.#broker.lease.hasExpired({ topicId, partition })) return {}
    const found = this.#broker.newestImage.topics.get(topicId)?.partitions[partition]
    if (found === undefined || found.leader === null) return {}
    const leader = kafkaBroker(this.#broker, this.#connection, found.leader)
    if (leader === null) return {}
    if (!this.nodeEndpoints.some(({ nodeId }) => nodeId === leader.nodeId)) this.nodeEndpoints.push(leader)
    return { currentLeader: { leaderId: leader.nodeId, leaderEpoch: found.leaderEpoch } }
  }
}
