// A broker's addresses in the cluster metadata, and the rule that selects one of them for a client.
import { type Infer, list, nullable, struct, text, withOmittedFallback } from '../base/schema.ts'
import { ADDRESS_MAX_CHARACTERS, LISTENER_NAME_MAX_CHARACTERS, LISTENERS_MAX } from './limits.ts'

const addressesSchema = list(
  struct({ name: text(LISTENER_NAME_MAX_CHARACTERS), address: text(ADDRESS_MAX_CHARACTERS) }),
  LISTENERS_MAX,
)

/** null if the broker has no named listener. */
export const advertisedListenersSchema = withOmittedFallback(
  nullable(
    struct({
      /** Each address is a URL. */
      native: addressesSchema,
      /** Each address is host:port. */
      kafka: addressesSchema,
    }),
  ),
  null,
)

export type AdvertisedListeners = NonNullable<Infer<typeof advertisedListenersSchema>>
export type ListenerProtocol = keyof AdvertisedListeners

/** The listener that a client connected to. */
export interface ClientListener {
  readonly protocol: ListenerProtocol
  /** null for the single listener of `listener.port` or `kafka.listener.port`. */
  readonly name: string | null
  /** The inter-broker listener, or the first Kafka listener. It pairs with the unnamed listener of other brokers. */
  readonly isDefault: boolean
}

export interface BrokerAddresses {
  readonly url: string
  readonly kafkaAddress: string | null
  readonly listeners: AdvertisedListeners | null
}

/** The address of `broker` for a client of `listener`; null if the broker lacks that listener. */
export function addressOnListener(broker: BrokerAddresses, listener: ClientListener): string | null {
  const named = broker.listeners?.[listener.protocol] ?? []
  if (listener.name === null || (listener.isDefault && named.length === 0))
    return listener.protocol === 'native' ? broker.url : broker.kafkaAddress
  return named.find(({ name }) => name === listener.name)?.address ?? null
}

export function isSameListeners(a: AdvertisedListeners | null, b: AdvertisedListeners | null): boolean {
  if (a === null || b === null) return a === b
  return (['native', 'kafka'] as const).every(
    (protocol) =>
      a[protocol].length === b[protocol].length &&
      a[protocol].every(({ name, address }, i) => {
        const other = b[protocol][i]!
        return name === other.name && address === other.address
      }),
  )
}

export interface KafkaAddress {
  /** Without brackets, as Kafka's protocol carries it. */
  readonly host: string
  readonly port: number
}

/** null if the broker has no Kafka listener. */
export const kafkaAddressSchema = withOmittedFallback(nullable(text(500)), null)

/** The form in the metadata: host:port, with brackets around an IPv6 address. */
export function formatKafkaAddress({ host, port }: KafkaAddress): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

export function parseKafkaAddress(address: string): KafkaAddress {
  const colon = address.lastIndexOf(':')
  return { host: address.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(address.slice(colon + 1)) }
}
