// How standbys (ADR 111) appear to Kafka's clients.
import { type ClusterImage, choreBrokerOf, ordinaryBrokers } from '../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'
import { type Broker, type Caller, type KafkaBroker, kafkaBroker } from './brokers.ts'

/** The standbys that a consumer can choose with `client.rack`: they are unfenced, and no ordinary broker has their rack. */
export function readableStandbys(broker: Broker, connection: Caller): KafkaBroker[] {
  const { image } = broker
  return (image.standbys?.nodeIds ?? [])
    .flatMap((nodeId) => kafkaBroker(broker, connection, nodeId) ?? [])
    .filter(({ rack, isFenced }) => !isFenced && rack !== null && !hasOrdinaryBroker(image, rack))
}

/**
 * The broker to report as the controller, to which clients send admin requests. Any broker can forward them, and the real
 * controller may not be a broker. A standby names an ordinary broker, or those requests could cross its link twice.
 */
export function reportedControllerId({ nodeId, image }: Broker, listed: readonly KafkaBroker[]): NodeId {
  if (image.brokers.get(nodeId)?.isStandby !== true) return nodeId
  const ordinaryId = choreBrokerOf(image)
  return listed.find((known) => known.nodeId === ordinaryId)?.nodeId ?? nodeId
}

function hasOrdinaryBroker(image: ClusterImage, rack: string): boolean {
  return ordinaryBrokers(image).some((ordinary) => ordinary.rack === rack)
}
