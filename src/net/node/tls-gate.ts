// Stands between the accepted sockets of a listener and its protocol. The first byte tells TLS from plain, so one port serves both
// while a cluster moves to TLS (ADR 33).
import type { Socket } from 'node:net'
import { createServer, type SecureContext, type Server, type TLSSocket } from 'node:tls'
import { setTimerAfterIo } from '../../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { LimitedLog } from '../../base/limited-log.ts'
import { TLS_HANDSHAKE_TIMEOUT_MS } from '../../model/limits.ts'
import { nextTick } from '../../platform/node/real-timers.ts'
import type { ListenerTls, TlsCredentials, TlsInfo } from '../tls.ts'
import { certificateName } from './certificate-name.ts'
import { contextOptionsOf } from './tls-credentials.ts'
import { acceptProblem, clientCertificateProblem, NO_CLIENT_CERTIFICATE } from './tls-problems.ts'

/** Begins every TLS connection. No HTTP method begins so, and as the size of a Kafka request it would mean 369 MB. */
const HANDSHAKE_RECORD = 0x16

export interface Accepted {
  /** Carries the protocol. */
  readonly socket: Socket
  /** The socket that the listener accepted; `socket` itself without TLS. */
  readonly tcp: Socket
  readonly tls: TlsInfo | null
}

export interface TlsGateOptions {
  readonly tls: ListenerTls
  readonly clock: Clock
  readonly warnings: LimitedLog
  /** Gets plain sockets too: each protocol refuses them in its own way. */
  readonly onAccepted: (accepted: Accepted) => void
  /** The answer to a caller whose certificate is refused. Absent if the protocol has none. */
  readonly refusalText?: (problem: string) => string
}

interface Waiting {
  readonly tcp: Socket
  readonly deadline: Timer
}

export class TlsGate {
  readonly #options: TlsGateOptions
  /** Never listens. Only a server verifies client certificates; a bare TLSSocket does not. */
  readonly #server: Server
  /** By their addresses, since no public field names the socket below a TLSSocket. Limited by the accepted sockets. */
  readonly #waiting = new Map<string, Waiting>()
  #credentials: TlsCredentials

  constructor(options: TlsGateOptions) {
    const { clientAuth, credentials } = options.tls
    this.#options = options
    this.#credentials = credentials()
    this.#server = createServer({
      requestCert: clientAuth !== 'none',
      // #secured judges every certificate. Node's own refusal gives no reason, so it serves only protocols that cannot give one.
      rejectUnauthorized: clientAuth === 'required' && options.refusalText === undefined,
    })
    this.#useCredentials()
    this.#server.on('secureConnection', (socket) => this.#secured(socket))
    this.#server.on('tlsClientError', (error, socket) => this.#failed(error, socket))
  }

  enter(tcp: Socket): void {
    // 'close' follows every error.
    tcp.on('error', () => {})
    const { remoteAddress } = tcp
    if (remoteAddress === undefined) {
      // It is reset already.
      tcp.destroy()
      return
    }
    const addresses = addressesOf(tcp)
    // One deadline for the whole handshake, which bytes that drip do not prolong (SEC-07).
    const deadline = setTimerAfterIo(this.#options.clock, TLS_HANDSHAKE_TIMEOUT_MS, () => {
      this.#warn('timeout', remoteAddress, `no handshake within ${TLS_HANDSHAKE_TIMEOUT_MS} ms.`)
      tcp.destroy()
    })
    this.#waiting.set(addresses, { tcp, deadline })
    tcp.once('close', () => {
      deadline.cancel()
      if (this.#waiting.get(addresses)?.tcp === tcp) this.#waiting.delete(addresses)
    })
    tcp.once('readable', () => this.#begin(tcp))
  }

  /** Ends the handshakes under way. */
  close(): void {
    for (const { tcp } of this.#waiting.values()) tcp.destroy()
  }

  #begin(tcp: Socket): void {
    const first = tcp.read() as Buffer | null
    if (first === null) {
      tcp.destroy()
      return
    }
    tcp.unshift(first)
    if (first[0] !== HANDSHAKE_RECORD) {
      // A stream can flow again only a tick after its last listener for 'readable' has gone.
      nextTick(() => this.#pass(tcp, null))
      return
    }
    const credentials = this.#options.tls.credentials()
    if (credentials !== this.#credentials) {
      this.#credentials = credentials
      this.#useCredentials()
    }
    // The TLSSocket inherits this. A caller that leaves within the handshake would otherwise keep its place until the deadline.
    tcp.allowHalfOpen = false
    this.#server.emit('connection', tcp)
  }

  #useCredentials(): void {
    const options = contextOptionsOf(this.#credentials)
    this.#server.setSecureContext(options)
    if (options.allowPartialTrustChain !== true) return
    // A tls.Server of Node 20 to 24 drops this option, so it is set on the context that the server has just made. Without these
    // inner fields, clients of an intermediate CA would be refused, and none would be let in by mistake.
    const { _sharedCreds } = this.#server as { _sharedCreds?: SecureContext }
    const context = _sharedCreds?.context as { setAllowPartialTrustChain?(): void } | undefined
    context?.setAllowPartialTrustChain?.()
  }

  #secured(socket: TLSSocket): void {
    // Node reports an error of TLS after the handshake, such as a damaged record, but leaves the socket open.
    socket.on('error', () => socket.destroy())
    const certificate = socket.getPeerX509Certificate()
    if (certificate === undefined) {
      if (this.#options.tls.clientAuth === 'required') this.#refuse(socket, NO_CLIENT_CERTIFICATE)
      else this.#pass(socket, { subject: null, expiresAtMs: null })
    } else if (socket.authorized) {
      this.#pass(socket, {
        subject: certificateName(certificate),
        expiresAtMs: Date.parse(certificate.validTo),
      })
    } else {
      this.#refuse(socket, clientCertificateProblem(String(socket.authorizationError)))
    }
  }

  #pass(socket: Socket, tls: TlsInfo | null): void {
    const addresses = addressesOf(socket)
    const waiting = this.#waiting.get(addresses)
    if (waiting === undefined || waiting.tcp.destroyed) {
      socket.destroy()
      return
    }
    this.#waiting.delete(addresses)
    waiting.deadline.cancel()
    this.#options.onAccepted({ socket, tcp: waiting.tcp, tls })
  }

  #refuse(socket: TLSSocket, problem: string): void {
    this.#warn('certificate', socket.remoteAddress, problem)
    // It reads on, since closing with unread bytes resets the connection before the answer arrives. The deadline still runs.
    socket.end(this.#options.refusalText?.(problem) ?? '').resume()
  }

  #failed(error: NodeJS.ErrnoException, socket: TLSSocket): void {
    // The types say Error, but Node stores the code, or null.
    const code: unknown = socket.authorizationError
    const problem =
      typeof code === 'string' ? clientCertificateProblem(code) : acceptProblem(error.code ?? '')
    // A closed TLSSocket has lost its address. Only the log relies on this inner field of Node.
    const { remoteAddress } = (socket as { _parent?: Socket })._parent ?? socket
    if (problem !== null) this.#warn('handshake', remoteAddress, problem)
    socket.destroy()
  }

  #warn(kind: string, remoteAddress: string | undefined, reason: string): void {
    this.#options.warnings.warn('tls-refused', { remoteAddress, reason }, `tls-${kind}`)
  }
}

function addressesOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}
