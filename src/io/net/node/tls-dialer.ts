import type { Socket } from 'node:net'
import type { SecureContext } from 'node:tls'
import { nodeNet, nodeTls } from '../../platform/node/node-modules.ts'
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
        context: nodeTls().createSecureContext(secureContextOptions(credentials ?? {})),
      }
    const tcp = nodeNet().connect({ host, port, noDelay: true })
    // Node verifies the certificate against this name. As in tls.connect, an empty `servername` only disables SNI.
    const name = credentials?.servername || host
    const socket = nodeTls().connect({
      socket: tcp,
      host: name,
      secureContext: this.#cachedContext.context,
      // RFC 6066 does not allow an IP address in SNI.
      ...(nodeNet().isIP(name) === 0 && credentials?.servername !== '' ? { servername: name } : {}),
      // NODE_TLS_REJECT_UNAUTHORIZED=0 affects only clients without TLS options.
      ...(credentials === undefined ? {} : { rejectUnauthorized: credentials.skipsVerification !== true }),
    })
    return { socket, tcp }
  }
}
