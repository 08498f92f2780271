// The address of a Kafka listener in the metadata: host:port, with brackets around an IPv6 address.
import { nullable, text, withOmittedFallback } from '../base/schema.ts'

export interface KafkaAddress {
  /** Without brackets, as Kafka's protocol carries it. */
  readonly host: string
  readonly port: number
}

/** null if the broker has no Kafka listener. */
export const kafkaAddressSchema = withOmittedFallback(nullable(text(500)), null)

export function formatKafkaAddress({ host, port }: KafkaAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

export function parseKafkaAddress(address: string): KafkaAddress {
  const colon = address.lastIndexOf(':')
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) }
}
