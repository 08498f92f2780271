// Terminates TLS for a listener. The first byte distinguishes TLS from plaintext, so one port can serve both while a cluster
// migrates to TLS (ADR 33). A socket goes from `accept` through `#beginHandshake` and, with TLS, `#onSecureConnection` to `#onAccepted`.
// The file also derives the principal name of a client certificate.

import type { X509Certificate } from 'node:crypto'
import type { Socket } from 'node:net'
import { createServer, type SecureContext, type Server, type TLSSocket } from 'node:tls'
import { setTimerAfterIo } from '../../../base/async/deadlines.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import type { RateLimitedLog } from '../../../base/log.ts'
import { PRINCIPAL_MAX_CHARACTERS, TLS_HANDSHAKE_TIMEOUT_MS } from '../../../model/limits.ts'
import { nameValidationError } from '../../../model/login.ts'
import { nextTick } from '../../platform/node/node-clock.ts'
import type { ListenerTls, TlsCredentials, TlsInfo } from '../tls.ts'
import { secureContextOptions } from './tls-credentials.ts'
import {
  describeClientCertError,
  describeServerHandshakeError,
  NO_CLIENT_CERTIFICATE,
} from './tls-problems.ts'

/** The first byte of every TLS connection. No HTTP method starts with it, and as a Kafka request size it would mean 369 MB. */
const TLS_HANDSHAKE_FIRST_BYTE = 0x16

export interface AcceptedSocket {
  readonly socket: Socket
  /** The socket that the listener accepted; `socket` itself without TLS. */
  readonly tcp: Socket
  readonly tls: TlsInfo | null
}

interface TlsTerminatorOptions {
  readonly tls: ListenerTls
  readonly clock: Clock
  readonly warnings: RateLimitedLog
  /** Also called for plaintext sockets, which each protocol rejects in its own way. */
  readonly onAccepted: (accepted: AcceptedSocket) => void
  /** Builds the response to a client whose certificate is rejected. Absent if the protocol has none. */
  readonly rejectionResponse?: (problem: string) => string
}

interface PendingHandshake {
  readonly tcp: Socket
  readonly deadline: Timer
}

export class TlsTerminator {
  readonly #options: TlsTerminatorOptions
  /** This server never listens. It exists because a tls.Server verifies client certificates and a bare TLSSocket does not. */
  readonly #server: Server
  /** Keyed by address, because a TLSSocket hides its TCP socket. Bounded by the connection limit. */
  readonly #pendingHandshakes = new Map<string, PendingHandshake>()
  #credentials: TlsCredentials

  constructor(options: TlsTerminatorOptions) {
    const { clientAuth, credentials } = options.tls
    this.#options = options
    this.#credentials = credentials()
    this.#server = createServer({
      requestCert: clientAuth !== 'none',
      // `#onSecureConnection` checks client certificates, so that it can send the reason for a rejection. Let Node reject clients
      // only if the listener's protocol has no such response.
      rejectUnauthorized: clientAuth === 'required' && options.rejectionResponse === undefined,
    })
    this.#applyCredentials()
    this.#server.on('secureConnection', (socket) => this.#onSecureConnection(socket))
    this.#server.on('tlsClientError', (error, socket) => this.#onHandshakeError(error, socket))
  }

  accept(tcp: Socket): void {
    // Ignore socket errors: a 'close' event always follows.
    tcp.on('error', () => {})
    const { remoteAddress } = tcp
    if (remoteAddress === undefined) {
      // The socket was already reset.
      tcp.destroy()
      return
    }
    const key = socketKey(tcp)
    // One deadline for the whole handshake, which trickling bytes cannot extend (SEC-07).
    const deadline = setTimerAfterIo(this.#options.clock, TLS_HANDSHAKE_TIMEOUT_MS, () => {
      this.#warn('timeout', remoteAddress, `no handshake within ${TLS_HANDSHAKE_TIMEOUT_MS} ms.`)
      tcp.destroy()
    })
    this.#pendingHandshakes.set(key, { tcp, deadline })
    tcp.once('close', () => {
      deadline.cancel()
      if (this.#pendingHandshakes.get(key)?.tcp === tcp) this.#pendingHandshakes.delete(key)
    })
    tcp.once('readable', () => this.#beginHandshake(tcp))
  }

  close(): void {
    for (const { tcp } of this.#pendingHandshakes.values()) tcp.destroy()
  }

  #beginHandshake(tcp: Socket): void {
    const first = tcp.read() as Buffer | null
    if (first === null) {
      tcp.destroy()
      return
    }
    tcp.unshift(first)
    if (first[0] !== TLS_HANDSHAKE_FIRST_BYTE) {
      // A stream can resume flowing only one tick after its last 'readable' listener is removed.
      nextTick(() => this.#onAccepted(tcp, null))
      return
    }
    const credentials = this.#options.tls.credentials()
    if (credentials !== this.#credentials) {
      this.#credentials = credentials
      this.#applyCredentials()
    }
    // The TLSSocket inherits this flag. If it were set, a client that leaves mid-handshake would hold a socket until the timeout.
    tcp.allowHalfOpen = false
    this.#server.emit('connection', tcp)
  }

  #applyCredentials(): void {
    const options = secureContextOptions(this.#credentials)
    this.#server.setSecureContext(options)
    if (options.allowPartialTrustChain !== true) return
    // The tls.Server of Node 20 to 24 drops `allowPartialTrustChain`, so set it through internal fields. If those disappear, this
    // fails closed: clients of an intermediate CA are rejected.
    const { _sharedCreds } = this.#server as { _sharedCreds?: SecureContext }
    const context = _sharedCreds?.context as { setAllowPartialTrustChain?(): void } | undefined
    context?.setAllowPartialTrustChain?.()
  }

  #onSecureConnection(socket: TLSSocket): void {
    // Node reports TLS errors after the handshake, such as a corrupt record, but leaves the socket open.
    socket.on('error', () => socket.destroy())
    const certificate = socket.getPeerX509Certificate()
    if (certificate === undefined) {
      if (this.#options.tls.clientAuth === 'required') this.#rejectCertificate(socket, NO_CLIENT_CERTIFICATE)
      else this.#onAccepted(socket, { subject: null, expiresAtMs: null })
    } else if (socket.authorized) {
      this.#onAccepted(socket, {
        subject: certificateName(certificate),
        expiresAtMs: Date.parse(certificate.validTo),
      })
    } else {
      this.#rejectCertificate(socket, describeClientCertError(String(socket.authorizationError)))
    }
  }

  #onAccepted(socket: Socket, tls: TlsInfo | null): void {
    const key = socketKey(socket)
    const pending = this.#pendingHandshakes.get(key)
    if (pending === undefined || pending.tcp.destroyed) {
      socket.destroy()
      return
    }
    this.#pendingHandshakes.delete(key)
    pending.deadline.cancel()
    this.#options.onAccepted({ socket, tcp: pending.tcp, tls })
  }

  #rejectCertificate(socket: TLSSocket, problem: string): void {
    this.#warn('certificate', socket.remoteAddress, problem)
    // Keep reading until the handshake timeout: closing with unread bytes would reset the connection before the response arrives.
    socket.end(this.#options.rejectionResponse?.(problem) ?? '').resume()
  }

  #onHandshakeError(error: NodeJS.ErrnoException, socket: TLSSocket): void {
    // `authorizationError` is typed as Error, but is a code string or null.
    const code: unknown = socket.authorizationError
    const problem =
      typeof code === 'string'
        ? describeClientCertError(code)
        : describeServerHandshakeError(error.code ?? '')
    // A closed TLSSocket no longer has its address. This internal field of Node is used only for logging.
    const { remoteAddress } = (socket as { _parent?: Socket })._parent ?? socket
    if (problem !== null) this.#warn('handshake', remoteAddress, problem)
    socket.destroy()
  }

  #warn(kind: string, remoteAddress: string | undefined, reason: string): void {
    this.#options.warnings.warn('tls-refused', { remoteAddress, reason }, `tls-${kind}`)
  }
}

function socketKey({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`
}

/**
 * Node's label and the principal prefix for each supported type of subject alternative name, in order of preference. The prefix
 * distinguishes a host called `admin` from the user `admin`.
 */
const ALTERNATIVE_NAMES = [
  ['URI:', 'URI:'],
  ['DNS:', 'DNS:'],
  ['email:', 'email:'],
  ['IP Address:', 'IP:'],
] as const

/**
 * Derives the principal name (after `User:`) from a verified client certificate. ACLs store it, so it must be stable across
 * releases.
 *
 * The subject, or else a subject alternative name (as service meshes issue). null if the certificate has neither.
 */
export function certificateName({ subject, subjectAltName }: X509Certificate): string | null {
  // Node escapes the values as RFC 2253 says, but gives one RDN on each line, and in the opposite order.
  if (subject) return subject.split('\n').reverse().join(',').replaceAll(' + ', '+')
  // Node writes a name with a comma or another special character as a JSON string, and escapes the comma in it.
  const entries = subjectAltName?.split(', ') ?? []
  for (const [label, prefix] of ALTERNATIVE_NAMES) {
    const written = entries.find((entry) => entry.startsWith(label))?.slice(label.length)
    if (!written) continue
    const value = written.startsWith('"') ? (JSON.parse(written) as string) : written
    const name = label === 'URI:' && /^[a-z]+:\/\//.test(value) ? value : prefix + value
    // Reject names that are invalid in an ACL, since no ACL could deny them.
    return nameValidationError('', `User:${name}`, PRINCIPAL_MAX_CHARACTERS) === null ? name : null
  }
  return null
}
