import { hostInUrl, isLoopbackHost, isWildcardUrl, parseServerUrl } from '../net/server-address.ts'
import { toSecureUrl } from '../net/tls-transport.ts'
import type { Listener } from '../net/transport.ts'
import type { NodeConfig } from './config.ts'
import { readTlsConfig } from './security/tls-config.ts'

type BoundAddress = Pick<Listener, 'port' | 'reachableHost'>

export interface AdvertisedUrl {
  readonly url: string
  /** True if the URL may not work for every client; each client is then given the address that it connected to. */
  readonly isGuess: boolean
}

/** Returns `advertised.url`, else the listen address; for a wildcard host, the node's own entry in the voter list. */
export function resolveAdvertisedUrl(config: NodeConfig, listener: BoundAddress): AdvertisedUrl {
  const found = resolveAddress(config, listener)
  // Advertise ws:// while plaintext is allowed. TLS clients keep using TLS regardless of the scheme.
  return readTlsConfig(config)?.allowsPlain === false ? { ...found, url: toSecureUrl(found.url) } : found
}

function resolveAddress(config: NodeConfig, listener: BoundAddress): AdvertisedUrl {
  const given = config.texts['advertised.url']
  const listening = given ?? `ws://${hostInUrl(config.texts['listener.host'] ?? '')}:${listener.port}`
  if (!isWildcardUrl(listening)) return { url: listening, isGuess: false }
  const own = config.peers?.find(({ nodeId }) => nodeId === config.integers['node.id'])
  if (own !== undefined && !isWildcardUrl(own.url)) {
    // Nodes on one machine may list each other by loopback address, which remote clients cannot use.
    return { url: own.url, isGuess: isLoopbackHost(parseServerUrl(own.url).host) }
  }
  const host = hostInUrl(listener.reachableHost ?? '127.0.0.1')
  return { url: `ws://${host}:${parseServerUrl(listening).port}`, isGuess: true }
}
