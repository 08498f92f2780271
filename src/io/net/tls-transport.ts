import type { TlsCredentials } from './tls.ts'
import type { Transport } from './transport.ts'

export function toSecureUrl(url: string): string {
  return url.replace(/^ws:/i, 'wss:')
}

/** Forces TLS for every address. Metadata and voter lists may still contain ws:// URLs, which must not cause a downgrade. */
export function withForcedTls(transport: Transport): Transport {
  return { connect: (url, options) => transport.connect(toSecureUrl(url), options) }
}

export function withCredentials(transport: Transport, credentials: () => TlsCredentials): Transport {
  return { connect: (url, options) => transport.connect(url, { ...options, credentials: credentials() }) }
}
