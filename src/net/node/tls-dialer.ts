import { connect as connectTcp, isIP, type Socket } from 'node:net'
import { connect, createSecureContext, type SecureContext } from 'node:tls'
import type { ServerUrl } from '../server-address.ts'
import type { TlsCredentials } from '../tls.ts'
import { contextOptionsOf } from './tls-credentials.ts'

/** Dials sockets with TLS. Node checks the chain and the host name before it sends the first byte of the protocol. */
export class TlsDialer {
  #parsed: { readonly from: TlsCredentials | undefined; readonly context: SecureContext } | null = null

  /** @returns also the socket below, since only that one can be reset */
  dial({ host, port }: ServerUrl, credentials?: TlsCredentials): { socket: Socket; tcp: Socket } {
    if (this.#parsed === null || this.#parsed.from !== credentials)
      this.#parsed = { from: credentials, context: createSecureContext(contextOptionsOf(credentials ?? {})) }
    const tcp = connectTcp({ host, port, noDelay: true })
    // Node checks the certificate against this name. As there, an empty `servername` only turns SNI off.
    const name = credentials?.servername || host
    const socket = connect({
      socket: tcp,
      host: name,
      secureContext: this.#parsed.context,
      // RFC 6066 allows no address as the name of a server.
      ...(isIP(name) === 0 && credentials?.servername !== '' ? { servername: name } : {}),
      // NODE_TLS_REJECT_UNAUTHORIZED=0 reaches only clients that have no option for TLS, as in release 0.1.0.
      ...(credentials === undefined ? {} : { rejectUnauthorized: true }),
    })
    return { socket, tcp }
  }
}
