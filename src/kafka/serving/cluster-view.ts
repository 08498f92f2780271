// The cluster as a Kafka client sees it: each broker with its address on the listener through which that client has connected, the standbys
// (ADR 111) that the client may read from, and the leaders of partitions. A *standby* is a node, usually in another region, that copies
// every partition but is in no list of replicas. Any other broker is *ordinary*.
import type { BrokerNode } from '../../broker/broker-node.ts'
import {
  type ClusterImage,
  choreBrokerOf,
  ordinaryBrokers,
  type PartitionImage,
} from '../../core/metadata/cluster-image.ts'
import { addressOnListener, type KafkaAddress, parseKafkaAddress } from '../../model/broker-addresses.ts'
import type { LeaderEpoch, NodeId, PartitionIndex, TopicPartition } from '../../model/ids.ts'
import type { KafkaClientConnection } from './call.ts'
import { KAFKA_ERRORS } from './kafka-errors.ts'

interface KafkaBroker extends KafkaAddress {
  readonly nodeId: NodeId
  readonly rack: string | null
  readonly isFenced: boolean
}

/** null if the broker is unknown or lacks the listener that the client used. */
export function kafkaBroker(
  broker: BrokerNode,
  connection: KafkaClientConnection,
  nodeId: NodeId,
): KafkaBroker | null {
  const found = broker.image.brokers.get(nodeId)
  if (found === undefined) return null
  const { rack, fenced: isFenced } = found
  if (nodeId === broker.nodeId) return { nodeId, ...connection.brokerAddress, rack, isFenced }
  const address = addressOnListener(found, connection.listener)
  return address === null ? null : { nodeId, ...parseKafkaAddress(address), rack, isFenced }
}

/** Always includes this broker, because it may report itself as the controller and clients mishandle an empty list. */
export function kafkaBrokers(
  broker: BrokerNode,
  connection: KafkaClientConnection,
  { withFenced = false }: { readonly withFenced?: boolean } = {},
): KafkaBroker[] {
  return [...broker.image.brokers.keys()]
    .sort((a, b) => a - b)
    .flatMap((nodeId) => kafkaBroker(broker, connection, nodeId) ?? [])
    .filter(({ nodeId, isFenced }) => withFenced || !isFenced || nodeId === broker.nodeId)
}

/** The standbys that a consumer can choose with `client.rack`: they are unfenced, and no ordinary broker has their rack. */
export function readableStandbys(broker: BrokerNode, connection: KafkaClientConnection): KafkaBroker[] {
  const { image } = broker
  return (image.standbys?.nodeIds ?? [])
    .flatMap((nodeId) => kafkaBroker(broker, connection, nodeId) ?? [])
    .filter(({ rack, isFenced }) => !isFenced && rack !== null && !hasOrdinaryBroker(image, rack))
}

/**
 * The broker to report as the controller, to which clients send admin requests. Any broker can forward them, and the real controller may
 * not be a broker, so a broker names itself. A standby names an ordinary broker instead. Otherwise the requests could travel to the
 * standby's distant region, and from there back to the controller.
 */
export function reportedControllerId({ nodeId, image }: BrokerNode, listed: readonly KafkaBroker[]): NodeId {
  if (image.brokers.get(nodeId)?.isStandby !== true) return nodeId
  const ordinaryId = choreBrokerOf(image)
  return listed.find((known) => known.nodeId === ordinaryId)?.nodeId ?? nodeId
}

function hasOrdinaryBroker(image: ClusterImage, rack: string): boolean {
  return ordinaryBrokers(image).some((ordinary) => ordinary.rack === rack)
}

/** Authorized-operations bit fields for an unrestricted client. Bit n is Kafka's ACL operation n. */
export const ALL_OPERATIONS = { topic: 0x0df8, cluster: 0x1fa0, group: 0x0d48 } as const

interface PartitionMetadata {
  readonly errorCode: number
  readonly partitionIndex: PartitionIndex
  readonly leaderId: NodeId
  readonly leaderEpoch: LeaderEpoch
  readonly replicaNodes: readonly NodeId[]
  readonly isrNodes: readonly NodeId[]
  readonly offlineReplicas: readonly NodeId[]
}

/** @param standbyIds listed after the replicas */
export function partitionMetadata(
  { brokers }: ClusterImage,
  partition: PartitionImage,
  standbyIds: readonly NodeId[] = [],
): PartitionMetadata {
  const { leader, leaderEpoch, replicas, isr } = partition
  return {
    errorCode: leader === null ? KAFKA_ERRORS.LEADER_NOT_AVAILABLE : KAFKA_ERRORS.NONE,
    partitionIndex: partition.partition,
    leaderId: leader ?? -1,
    leaderEpoch,
    replicaNodes: standbyIds.length === 0 ? replicas : [...replicas, ...standbyIds],
    isrNodes: isr,
    offlineReplicas: replicas.filter((nodeId) => brokers.get(nodeId)?.fenced !== false),
  }
}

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
    // After its lease has expired, this broker has had no news from the cluster for too long to name a leader.
    if (this.#broker.lease.hasExpired({ topicId, partition })) return {}
    const found = this.#broker.newestImage.topics.get(topicId)?.partitions[partition]
    if (found === undefined || found.leader === null) return {}
    const leader = kafkaBroker(this.#broker, this.#connection, found.leader)
    if (leader === null) return {}
    if (!this.nodeEndpoints.some(({ nodeId }) => nodeId === leader.nodeId)) this.nodeEndpoints.push(leader)
    return { currentLeader: { leaderId: leader.nodeId, leaderEpoch: found.leaderEpoch } }
  }
}
