// Authenticates one client connection of either protocol, by SASL or by a client certificate, and closes it when the login expires or is
// revoked. A grant is the result of a successful login: who the client is, and until when.
import { authenticationFailed } from '../../core/security/sasl-messages.ts'
import type { TlsInfo } from '../../io/net/tls.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Login } from '../../model/login.ts'
import type { Authenticator, LoginAttempt } from './authenticator.ts'
import {
  certificateGrant,
  certificateRejectionReason,
  type LoginGrant,
  type LoginLifetime,
  type SaslMessageHandler,
} from './grant.ts'

interface LoginSessionOptions {
  readonly protocol: 'native' | 'kafka'
  readonly remoteAddress: string
  readonly kafkaListener?: string | null
  readonly connection: {
    login: Login
    readonly tls: TlsInfo | null
    readonly isOpen: boolean
    onClose(callback: () => void): unknown
  }
  /** Closes the connection without responding to pending requests. */
  readonly closeConnection: (reason: string) => void
}

export interface SaslReply {
  readonly message: string
  readonly isComplete: boolean
  /** The session lifetime once authenticated; null if unlimited. */
  readonly lifetimeMs: number | null
}

const LOGIN_HINTS = {
  native: 'Give the client a user and password or a token (the option auth; --user or --token-file).',
  kafka: 'Set security.protocol of the client to SASL_SSL or SASL_PLAINTEXT.',
} as const

/** The authentication state of one connection. After its first login, its principal never changes. Close the connection after any error. */
export class LoginSession {
  readonly #authenticator: Authenticator
  readonly #options: LoginSessionOptions
  #grant: LoginGrant | null = null
  #lifetime: LoginLifetime | null = null
  #saslExchangeInProgress: { readonly attempt: LoginAttempt; readonly next: SaslMessageHandler } | null = null
  /** True while a message is being checked, and for good after one has failed. */
  #rejectsSaslMessages = false
  #pendingUserChangeCount = 0
  #revocationReason: string | null = null

  constructor(authenticator: Authenticator, options: LoginSessionOptions) {
    this.#authenticator = authenticator
    this.#options = options
    options.connection.onClose(() => this.#lifetime?.cancel())
  }

  get grant(): LoginGrant | null {
    return this.#grant
  }

  /** Authenticates by client certificate, or else as anonymous. Throws SASL_AUTHENTICATION_FAILED. */
  authenticateWithoutSasl(): void {
    const { connection, protocol } = this.#options
    const grant = certificateGrant(connection.tls, this.#authenticator.clock.wallMs())
    const problem = certificateRejectionReason(connection.tls)
    if (grant !== null) this.#applyGrant(grant)
    else if (problem !== null) throw this.reject('certificate', problem)
    else if (this.#authenticator.mode === 'required')
      throw this.reject('none', `This cluster needs a login. ${LOGIN_HINTS[protocol]}`)
  }

  /** Handles one (re-)authentication message. Throws SASL_AUTHENTICATION_FAILED or a retriable error. */
  async handleSaslMessage(mechanism: string, message: string): Promise<SaslReply> {
    const inProgress = this.#saslExchangeInProgress
    const attempt = inProgress?.attempt ?? this.#newAttempt(mechanism)
    if (this.#rejectsSaslMessages || attempt.mechanism !== mechanism)
      throw this.reject(mechanism, 'Another login is in progress on this connection.')
    // This flag stays set after a failure, so each connection gets only one password guess.
    this.#rejectsSaslMessages = true
    try {
      const step = await (inProgress === null
        ? this.#authenticator.beginSaslExchange(attempt, message)
        : inProgress.next(message))
      if (!this.#options.connection.isOpen)
        throw new VltavaError('CONNECTION_LOST', 'The connection ended during the login.')
      const lifetimeMs = 'grant' in step ? this.#applyGrant(step.grant) : null
      this.#saslExchangeInProgress = 'next' in step ? { attempt, next: step.next } : null
      this.#rejectsSaslMessages = false
      return { message: step.reply, isComplete: 'grant' in step, lifetimeMs }
    } catch (error) {
      this.#authenticator.auditFailure(attempt, error)
      throw error
    }
  }

  /**
   * Awaits a request that alters users. If the change revokes the caller's own login, its permissions end at once, but the
   * connection stays open until the response is sent.
   */
  async whileChangingUsers<T>(change: T | Promise<T>): Promise<T> {
    this.#pendingUserChangeCount++
    try {
      return await change
    } finally {
      this.#pendingUserChangeCount--
      const reason = this.#revocationReason
      if (reason !== null)
        this.#authenticator.clock.afterPendingIo(() => this.#options.closeConnection(reason))
    }
  }

  /** Audits a failed login and returns the error for the client. */
  reject(mechanism: string, detail: string): VltavaError {
    const error = authenticationFailed(detail)
    this.#authenticator.auditFailure(
      this.#saslExchangeInProgress?.attempt ?? this.#newAttempt(mechanism),
      error,
    )
    return error
  }

  #revoke(grant: LoginGrant, reason: string): void {
    const { connection, closeConnection } = this.#options
    // An empty list of scopes allows nothing, whereas null would mean no restriction.
    connection.login = { principal: grant.login.principal, scopes: [] }
    this.#grant = { ...grant, login: connection.login }
    this.#revocationReason = reason
    if (this.#pendingUserChangeCount === 0) closeConnection(reason)
  }

  #newAttempt(mechanism: string): LoginAttempt {
    const { protocol, remoteAddress, kafkaListener, connection } = this.#options
    return { protocol, remoteAddress, kafkaListener, tls: connection.tls, mechanism, user: null }
  }

  /** Returns the login's remaining lifetime in ms; null if unlimited. */
  #applyGrant(grant: LoginGrant): number | null {
    const { connection } = this.#options
    if (this.#grant !== null && connection.login.principal !== grant.login.principal) {
      throw authenticationFailed(
        `This connection belongs to ${connection.login.principal}. Open another one for another user.`,
      )
    }
    // Skip the expiry timer if the connection has closed. An acks=0 producer may disconnect before its request is served.
    const lifetime = connection.isOpen
      ? this.#authenticator.expiryMonitor.watch(grant, (reason) => this.#revoke(grant, reason))
      : null
    this.#lifetime?.cancel()
    this.#lifetime = lifetime
    this.#grant = grant
    connection.login = grant.login
    return lifetime?.remainingMs ?? null
  }
}
