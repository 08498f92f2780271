import type { BrokerIdentity } from '../../broker/common/broker-environment.ts'
import type { KafkaListener } from './kafka-listeners.ts'
import type { NativeListener } from './native-listeners.ts'

type Addresses = Pick<BrokerIdentity, 'url' | 'nativeListeners' | 'kafkaAddress' | 'listeners'>

/** The addresses that a broker registers, and those that it gives its own clients. */
export function brokerAddresses(
  native: readonly NativeListener[],
  kafka: readonly KafkaListener[],
): Addresses {
  const own = { url: native.find(({ isDefault }) => isDefault)!.url, nativeListeners: native }
  const listeners = {
    native: native.flatMap(({ name, url }) => (name === null ? [] : [{ name, address: url }])),
    kafka: kafka.flatMap(({ name, address }) => (name === null ? [] : [{ name, address }])),
  }
  const hasNames = listeners.native.length + listeners.kafka.length > 0
  return { ...own, kafkaAddress: kafka[0]?.address ?? null, listeners: hasNames ? listeners : null }
}
