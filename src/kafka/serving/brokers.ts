// The brokers as a Kafka client sees them: each with its address on the listener through which that client has connected.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { addressOnListener, type KafkaAddress, parseKafkaAddress } from '../../model/broker-addresses.ts'
import type { NodeId } from '../../model/ids.ts'
import type { KafkaClientConnection } from './call.ts'

export interface KafkaBroker extends KafkaAddress {
  readonly nodeId: NodeId
  readonly rack: string | null
  readonly isFenced: boolean
}

export type Broker = Pick<BrokerNode, 'nodeId' | 'image'>
export type Caller = Pick<KafkaClientConnection, 'brokerAddress' | 'listener'>

/** null if the broker is unknown or lacks the listener that the client used. */
export function kafkaBroker(broker: Broker, connection: Caller, nodeId: NodeId): KafkaBroker | null {
  const found = broker.image.brokers.get(nodeId)
  if (found === undefined) return null
  const { rack, fenced: isFenced } = found
  if (nodeId === broker.nodeId) return { nodeId, ...connection.brokerAddress, rack, isFenced }
  const address = addressOnListener(found, connection.listener)
  return address === null ? null : { nodeId, ...parseKafkaAddress(address), rack, isFenced }
}

/** Always includes this broker, because it may report itself as the controller and clients mishandle an empty list. */
export function kafkaBrokers(
  broker: Broker,
  connection: Caller,
  { withFenced = false }: { readonly withFenced?: boolean } = {},
): KafkaBroker[] {
  return [...broker.image.brokers.keys()]
    .sort((a, b) => a - b)
    .flatMap((nodeId) => kafkaBroker(broker, connection, nodeId) ?? [])
    .filter(({ nodeId, isFenced }) => withFenced || !isFenced || nodeId === broker.nodeId)
}
