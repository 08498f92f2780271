import type { StaticSettings } from '../../core/metadata/settings/current-settings.ts'
import type { ListenerTls } from '../../io/net/tls.ts'
import { VltavaError } from '../../model/errors.ts'
import { interBrokerListener } from '../listeners/listener-plan.ts'

export const TLS_FILE_SETTINGS = {
  cert: 'ssl.certificate.location',
  key: 'ssl.key.location',
  ca: 'ssl.ca.location',
} as const

export interface TlsConfig extends Pick<ListenerTls, 'clientAuth'> {
  readonly paths: { readonly cert: string; readonly key: string; readonly ca: string | null }
  readonly dialsPeersInPlaintext: boolean
}

/** Returns null for a node without TLS. Throws INVALID_CONFIG for contradictory settings. */
export function readTlsConfig(config: StaticSettings): TlsConfig | null {
  const { texts } = config
  const { [TLS_FILE_SETTINGS.cert]: cert, [TLS_FILE_SETTINGS.key]: key, [TLS_FILE_SETTINGS.ca]: ca } = texts
  const clientAuth = texts['ssl.client.auth'] as TlsConfig['clientAuth']
  const interBrokerProtocol = texts['security.inter.broker.protocol']
  if (cert === null) {
    // A node without TLS may still need ssl.ca.location for its identity provider.
    const isCaUnused = ca !== null && !texts['sasl.oauthbearer.jwks.endpoint.url']?.startsWith('https:')
    if (key === null && !isCaUnused && clientAuth === 'none' && interBrokerProtocol !== 'ssl') return null
    throw invalidConfigError(
      'ssl.certificate.location: is missing, but other settings ask for TLS; name the certificate of this node.',
    )
  }
  if (key === null)
    throw invalidConfigError(
      'ssl.key.location: is missing; name the private key of ssl.certificate.location.',
    )
  if (clientAuth !== 'none' && ca === null)
    throw invalidConfigError(
      'ssl.client.auth: needs ssl.ca.location, or every public authority could name your clients.',
    )
  const { tls } = interBrokerListener(config)
  const dialsPeersInPlaintext = interBrokerProtocol === 'plaintext' || tls === 'off'
  if (dialsPeersInPlaintext && tls === 'required')
    throw invalidConfigError(
      'security.inter.broker.protocol: PLAINTEXT needs allow.plaintext.listeners=true, or the nodes would refuse each other.',
    )
  return { paths: { cert, key, ca }, clientAuth, dialsPeersInPlaintext }
}

function invalidConfigError(message: string): VltavaError {
  return new VltavaError('INVALID_CONFIG', message)
}
