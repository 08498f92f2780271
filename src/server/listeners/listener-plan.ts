// Resolves a node's settings into its listeners. `listener.port` and `kafka.listener.port` each give one listener without a name.
import type { StaticSettings } from '../../core/metadata/settings/current-settings.ts'
import type { HostPort } from '../../io/net/server-address.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClientListener, ListenerProtocol } from '../../model/listeners/advertised-listeners.ts'
import {
  ADVERTISED_HOSTS,
  ADVERTISED_URLS,
  BIND_ADDRESSES,
  PROTOCOL_MAP,
  parseEntries,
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

export function describeListener({ protocol, name }: Pick<ClientListener, 'protocol' | 'name'>): string {
  return `${protocol === 'kafka' ? 'Kafka ' : ''}listener${name === null ? '' : ` ${name}`}`
}
