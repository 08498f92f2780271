// Works out the address that a node advertises for each of its listeners. A listener that is bound to all interfaces has no obvious
// address, so unless the configuration gives one, the result is only a guess.
import {
  hostInUrl,
  isLoopbackHost,
  isWildcardHost,
  isWildcardUrl,
  parseServerUrl,
} from '../../io/net/server-address.ts'
import { toSecureUrl } from '../../io/net/tls-transport.ts'
import type { Listener } from '../../io/net/transport.ts'
import {
  interBrokerListener,
  type ListenerConfig,
  ownVoterUrl,
  type PlannedListener,
} from './listener-plan.ts'
import { pathPrefixOf } from './listener-syntax.ts'

type BoundAddress = Pick<Listener, 'port' | 'reachableHost'>

export interface AdvertisedUrl {
  readonly url: string
  /** True if the URL may not work for every client; each client is then given the address that it connected to. */
  readonly isGuess: boolean
}

/**
 * Returns a native listener's configured URL, else its listen address. For a wildcard host, the inter-broker listener takes the
 * node's own entry in the voter list.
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

/** The host to advertise for a Kafka listener without a configured address, given the native listener that it pairs with. */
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
