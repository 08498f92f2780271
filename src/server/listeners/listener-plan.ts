// Resolves a node's settings into its listeners, and into the address that each advertises. `listener.port` and `kafka.listener.port` each
// give one listener without a name. Native listeners serve Vltava's own protocol. Of each protocol, one listener `isDefault`: the native
// one is the inter-broker listener, and the Kafka one is the first.
import type { StaticSettings } from '../../core/metadata/settings/current-settings.ts'
import {
  type HostPort,
  hostInUrl,
  isLoopbackHost,
  isWildcardHost,
  isWildcardUrl,
  parseServerUrl,
} from '../../io/net/server-address.ts'
import { type Listener, toSecureUrl } from '../../io/net/transport.ts'
import type { ClientListener, ListenerProtocol } from '../../model/broker-addresses.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  ADVERTISED_HOSTS,
  ADVERTISED_URLS,
  BIND_ADDRESSES,
  PROTOCOL_MAP,
  parseEntries,
  pathPrefixOf,
  type SecurityProtocol,
  securityProtocolNamed,
} from './listener-syntax.ts'

/** The part of a NodeConfig that listeners depend on. */
export interface ListenerConfig extends StaticSettings {
  readonly roles: { readonly broker: boolean }
  readonly peers: readonly { readonly nodeId: NodeId; readonly url: string }[] | null
}

export interface PlannedListener extends ClientListener, HostPort {
  /** From `listener.security.protocol.map` or the listener's name; null if it follows the node's TLS settings. */
  readonly securityProtocol: SecurityProtocol | null
  /** With `optional`, the port serves connections with and without TLS. */
  readonly tls: 'off' | 'optional' | 'required'
  /** The configured address as a URL, also for a Kafka listener; null if it must be derived. */
  readonly advertised: string | null
}

/** The names of each protocol's settings. */
export const SETTINGS_BY_PROTOCOL = {
  native: { list: 'listeners', advertised: 'advertised.listeners', port: 'listener.port' },
  kafka: { list: 'kafka.listeners', advertised: 'kafka.advertised.listeners', port: 'kafka.listener.port' },
} as const

/** Returns the configured listeners in their order. An unnamed Kafka listener is returned even if its port is -1 (off). */
export function planListeners(
  { texts, integers }: StaticSettings,
  protocol: ListenerProtocol,
): readonly PlannedListener[] {
  const settings = SETTINGS_BY_PROTOCOL[protocol]
  const isNative = protocol === 'native'
  const named = [...parseEntries(BIND_ADDRESSES, texts[settings.list])]
  const bound = named.length > 0 ? named : [[null, { host: '', port: integers[settings.port] }] as const]
  const advertised = parseEntries(isNative ? ADVERTISED_URLS : ADVERTISED_HOSTS, texts[settings.advertised])
  const protocols = parseEntries(PROTOCOL_MAP, texts['listener.security.protocol.map'])
  const defaultName = (isNative ? texts['inter.broker.listener.name'] : null) ?? bound[0]![0]
  return bound.map(([name, { host, port }]) => {
    const isDefault = name === null || name === defaultName
    // As in Kafka, a listener that is named SSL uses SSL without an entry in the map.
    const securityProtocol = protocols.get(name ?? '') ?? securityProtocolNamed(name)
    return {
      protocol,
      name,
      isDefault,
      host: host || (texts['listener.host'] ?? '127.0.0.1'),
      port,
      securityProtocol,
      tls: tlsMode(texts, securityProtocol),
      advertised: advertised.get(name ?? '') ?? (isNative && isDefault ? texts['advertised.url'] : null),
    }
  })
}

function tlsMode(texts: StaticSettings['texts'], protocol: SecurityProtocol | null): PlannedListener['tls'] {
  if (protocol !== null) return protocol.endsWith('SSL') ? 'required' : 'off'
  if (texts['ssl.certificate.location'] === null) return 'off'
  return texts['allow.plaintext.listeners'] === 'true' ? 'optional' : 'required'
}

export function interBrokerListener(config: StaticSettings): PlannedListener {
  const listeners = planListeners(config, 'native')
  // Only unchecked settings can name a listener that does not exist.
  return listeners.find(({ isDefault }) => isDefault) ?? listeners[0]!
}

/** Where the inter-broker listener is bound, and whether it accepts TLS. */
export function interBrokerEndpoint(config: StaticSettings): HostPort & { readonly isTls: boolean } {
  const { host, port, tls } = interBrokerListener(config)
  return { host, port, isTls: tls !== 'off' }
}

/** This node's URL in `controller.quorum.voters`; null if it is not listed. */
export function ownVoterUrl({ peers, integers }: ListenerConfig): string | null {
  return peers?.find(({ nodeId }) => nodeId === integers['node.id'])?.url ?? null
}

export function describeListener({ protocol, name }: ClientListener): string {
  return `${protocol === 'kafka' ? 'Kafka ' : ''}listener${name === null ? '' : ` ${name}`}`
}

type BoundAddress = Pick<Listener, 'port' | 'reachableHost'>

/** A listener that is bound to all interfaces has no obvious address, so unless the configuration gives one, its URL is only a guess. */
export interface AdvertisedUrl {
  readonly url: string
  /** True if the URL may not work for every client; each client is then given the address that it connected to. */
  readonly isGuess: boolean
}

/**
 * Returns a native listener's configured URL, else its listen address. For a wildcard host, the inter-broker listener takes the
 * node's own entry in the voter list. Without such an entry, and for other listeners, it guesses an address of this machine.
 */
export function resolveAdvertisedUrl(
  config: ListenerConfig,
  bound: BoundAddress,
  listener: PlannedListener = interBrokerListener(config),
): AdvertisedUrl {
  const found = resolveAddress(config, bound, listener)
  // Advertise ws:// while plaintext is allowed. TLS clients keep using TLS regardless of the scheme.
  return listener.tls === 'required' ? { ...found, url: toSecureUrl(found.url) } : found
}

function resolveAddress(
  config: ListenerConfig,
  bound: BoundAddress,
  listener: PlannedListener,
): AdvertisedUrl {
  const listening = listener.advertised ?? `ws://${hostInUrl(listener.host)}:${bound.port}`
  if (!isWildcardUrl(listening)) return { url: listening, isGuess: false }
  const own = listener.isDefault ? ownVoterUrl(config) : null
  if (own !== null && !isWildcardUrl(own)) {
    // Nodes on one machine may list each other by loopback address, which remote clients cannot use.
    return { url: own, isGuess: isLoopbackHost(parseServerUrl(own).host) }
  }
  const host = hostInUrl(bound.reachableHost ?? '127.0.0.1')
  return { url: `ws://${host}:${parseServerUrl(listening).port}`, isGuess: true }
}

/**
 * The host to advertise for a Kafka listener without a configured address, given the native listener that it pairs with. A Kafka listener
 * that is bound to a specific host of its own advertises that; any other takes the host of the native listener's URL.
 */
export function deriveKafkaHost(
  kafka: PlannedListener,
  native: AdvertisedUrl & Pick<PlannedListener, 'host'>,
): { readonly host: string; readonly isGuess: boolean } {
  if (kafka.host !== native.host && !isWildcardHost(kafka.host)) return { host: kafka.host, isGuess: false }
  const { host } = parseServerUrl(native.url)
  return { host, isGuess: native.isGuess || (kafka.host !== native.host && isLoopbackHost(host)) }
}

/** The paths under which a proxy may pass requests on to this listener. */
export function pathPrefixes(config: ListenerConfig, listener: PlannedListener): readonly string[] {
  const urls = [listener.advertised, listener.isDefault ? ownVoterUrl(config) : null]
  const prefixes = urls.map((url) => pathPrefixOf(url ?? '')).filter((path) => path !== '')
  // Longest first, in case one prefix begins with the other.
  return prefixes.toSorted((a, b) => b.length - a.length)
}
