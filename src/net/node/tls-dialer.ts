import { connect as connectTcp, isIP, type Socket } from 'node:net'
import { connect, createSecureContext, type SecureContext } from 'node:tls'
import type { ServerUrl } from '../server-address.ts'
import type { TlsCredentials } from '../tls.ts'
import { secureContextOptions } from './tls-credentials.ts'

/** Opens TLS connections. Node verifies the chain and the host name before it sends any application data. */
export class TlsDialer {
  #cachedContext: { readonly from: TlsCredentials | undefined; readonly context: SecureContext } | null = null

  /** Also returns the underlying TCP socket, since only that can be reset. */
  dial({ host, port }: ServerUrl, credentials?: TlsCredentials): { socket: Socket; tcp: Socket } {
    if (this.#cachedContext === null || this.#cachedContext.from !== credentials)
      this.#cachedContext = {
        from: credentials,
        context: createSecureContext(secureContextOptions(credentials ?? {})),
      }
    const tcp = connectTcp({ host, port, noDelay: true })
    // Node verifies the certificate against this name. As in tls.connect, an empty `servername` only disables SNI.
    const name = credentials?.servername || host
    const socket = connect({
      socket: tcp,
      host: name,
      secureContext: this.#cachedContext.context,
      // RFC 6066 does not allow an IP address in SNI.
      ...(isIP(name) === 0 && credentials?.servername !== '' ? { servername: name } : {}),
      // NODE_TLS_REJECT_UNAUTHORIZED=0 affects only clients without TLS options, as in release 0.1.0.
      ...(credentials === undefined ? {} : { rejectUnauthorized: true }),
    })
    return { socket, tcp }
  }
}
