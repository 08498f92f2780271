// How standbys (ADR 111) appear to Kafka's clients. A consumer in a standby's rack may read from it, but admin requests are steered to the
// ordinary brokers, which are those that are not standbys.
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
 * The broker to report as the controller, to which clients send admin requests. Any broker can forward them, and the real controller may
 * not be a broker, so a broker names itself. A standby names an ordinary broker instead. Otherwise the requests could travel to the
 * standby's distant region, and from there back to the controller.
 */
export function reportedControllerId({ nodeId, image }: Broker, listed: readonly KafkaBroker[]): NodeId {
  if (image.brokers.get(nodeId)?.isStandby !== true) return nodeId
  const ordinaryId = choreBrokerOf(image)
  return listed.find((known) => known.nodeId === ordinaryId)?.nodeId ?? nodeId
}

function hasOrdinaryBroker(image: ClusterImage, rack: string): boolean {
  return ordinaryBrokers(image).some((ordinary) => ordinary.rack === rack)
}
