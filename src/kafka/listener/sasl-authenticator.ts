// Sits between a Kafka client's connection and the request handlers, and allows only ApiVersions and SASL until the client is *admitted*:
// authenticated, and within its user's limit of connections. A client that skips SASL is authenticated at its first other request, by its
// TLS certificate or as anonymous, if the settings allow that. `LoginSession` checks the credentials.

import { setTimerAfterIo } from '../../base/async/deadlines.ts'
import { viewOf } from '../../base/bytes.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { apiVersionsApi } from '../../formats/kafka-wire/apis/metadata.ts'
import {
  alterUserScramCredentialsApi,
  saslAuthenticateApi,
  saslHandshakeApi,
} from '../../formats/kafka-wire/apis/security.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { HELLO_TIMEOUT_MS, MESSAGE_UNAUTHENTICATED_MAX_BYTES } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { LoginSession, type SaslReply } from '../../security/authentication/login-session.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { perRequest } from '../serving/policy.ts'
import { Dispatcher } from './dispatch.ts'
import type { KafkaConnection } from './kafka-connection.ts'

/** Advertised even with login=off. Otherwise a client with credentials sends them without a handshake, and cannot be told why it is refused. */
export const SASL_APIS = [saslHandshakeApi, saslAuthenticateApi] as const

export class SaslAuthenticator {
  readonly #broker: BrokerNode
  readonly #connection: KafkaConnection
  readonly #handlers: Dispatcher
  /** A separate dispatcher, because SASL's handlers belong to one connection, and no quotas apply to them. */
  readonly #saslDispatcher: Dispatcher
  readonly #session: LoginSession
  /** Set from SaslHandshake until the exchange ends. After a v0 handshake, SASL messages are raw, without a Kafka header. */
  #exchange: { readonly mechanism: string; readonly isRaw: boolean } | null = null
  #isAdmitted = false

  constructor(broker: BrokerNode, connection: KafkaConnection, handlers: Dispatcher) {
    const { authenticator } = broker.guard
    this.#broker = broker
    this.#connection = connection
    this.#handlers = handlers
    const closeConnection = (reason: string): void => connection.end({ looksLike: 'an ended login', reason })
    this.#session = new LoginSession(authenticator, {
      protocol: 'kafka',
      remoteAddress: connection.host,
      kafkaListener: connection.listener.name,
      connection,
      closeConnection,
    })
    this.#saslDispatcher = new Dispatcher(broker)
    this.#saslDispatcher.handle(saslHandshakeApi, perRequest(ACTIONS.authenticate), ({ request, version }) =>
      this.#handshake(request.mechanism, version),
    )
    this.#saslDispatcher.handle(saslAuthenticateApi, perRequest(ACTIONS.authenticate), ({ request }) =>
      this.#authenticate(request.authBytes),
    )
    if (authenticator.mode === 'required' && !connection.tls?.subject) this.#restrictUntilLogin()
  }

  /** Whether the client has logged in, or has begun to work without a login. */
  get isAdmitted(): boolean {
    return this.#isAdmitted
  }

  /** A SASL request never runs concurrently with another on its connection. */
  serve(frame: Uint8Array): Promise<readonly Uint8Array[]> {
    if (this.#exchange?.isRaw) return this.#handleRawSaslFrame(frame)
    const key = (frame[0]! << 8) | frame[1]!
    if (key === saslHandshakeApi.key || key === saslAuthenticateApi.key)
      return this.#saslDispatcher.serve(frame, this.#connection)
    // Re-authentication blocks no requests: the previous login stays valid until it expires.
    if (!this.#isAdmitted && key !== apiVersionsApi.key) {
      if (this.#exchange !== null)
        throw this.#session.reject(this.#exchange.mechanism, 'A request came before the end of the login.')
      this.#session.authenticateWithoutSasl()
      this.#admitWithinUserLimit()
    }
    const response = this.#handlers.serve(frame, this.#connection)
    return key === alterUserScramCredentialsApi.key ? this.#session.whileChangingUsers(response) : response
  }

  #admitWithinUserLimit(): void {
    if (this.#isAdmitted) return
    const { host, login } = this.#connection
    const error = this.#broker.guard.quotas.connectionLimits.addForUser(this.#connection, host, login)
    if (error !== null) throw error
    this.#isAdmitted = true
  }

  /** Limits the memory and time of an unauthenticated client (SEC-01, SEC-07). */
  #restrictUntilLogin(): void {
    this.#connection.restrictUntilLogin()
    const timer = setTimerAfterIo(this.#broker.environment.clock, HELLO_TIMEOUT_MS, () => {
      const reason = `The client did not log in within ${HELLO_TIMEOUT_MS} ms.`
      if (!this.#isAdmitted) this.#connection.end({ looksLike: 'a missing login', reason })
    })
    this.#connection.onClose(() => timer.cancel())
  }

  /** Begins a login with this mechanism. An admitted client may log in again unless it is anonymous, and so has no `grant`. */
  #handshake(mechanism: string, version: number): ResponseOf<typeof saslHandshakeApi> {
    const { authenticator } = this.#broker.guard
    const channel = { tls: this.#connection.tls, kafkaListener: this.#connection.listener.name }
    const mechanisms = authenticator.mechanisms(channel)
    const isExpected = this.#exchange === null && (!this.#isAdmitted || this.#session.grant !== null)
    const problem = isExpected
      ? authenticator.mechanismRejectionReason(mechanism, channel)
      : 'SaslHandshake came within a login, or after anonymous requests.'
    if (problem === null) {
      this.#exchange = { mechanism, isRaw: version === 0 }
      return { mechanisms }
    }
    this.#closeAfterResponse(this.#session.reject(mechanism, problem))
    const takesLogin = isExpected && authenticator.mode !== 'off'
    return {
      errorCode: takesLogin ? KAFKA_ERRORS.UNSUPPORTED_SASL_MECHANISM : KAFKA_ERRORS.ILLEGAL_SASL_STATE,
      mechanisms,
    }
  }

  async #authenticate(bytes: Uint8Array): Promise<ResponseOf<typeof saslAuthenticateApi>> {
    if (this.#exchange === null) {
      const errorMessage = this.#closeAfterResponse(
        this.#session.reject('none', 'SaslHandshake must come first.'),
      )
      return { errorCode: KAFKA_ERRORS.ILLEGAL_SASL_STATE, errorMessage }
    }
    try {
      const { message, lifetimeMs } = await this.#handleSaslMessage(bytes)
      return {
        errorMessage: null,
        authBytes: this.#broker.environment.cpu.encodeUtf8(message),
        sessionLifetimeMs: lifetimeMs ?? 0,
      }
    } catch (error) {
      // Rethrow a retriable error to close the connection: clients retry then, but treat any SASL error code as fatal.
      if (!(error instanceof VltavaError) || error.retriable) throw error
      return {
        errorCode: KAFKA_ERRORS.SASL_AUTHENTICATION_FAILED,
        errorMessage: this.#closeAfterResponse(error),
      }
    }
  }

  async #handleRawSaslFrame(frame: Uint8Array): Promise<readonly Uint8Array[]> {
    const reply = this.#broker.environment.cpu.encodeUtf8((await this.#handleSaslMessage(frame)).message)
    const size = new Uint8Array(4)
    viewOf(size).setInt32(0, reply.length)
    return [size, reply]
  }

  async #handleSaslMessage(bytes: Uint8Array): Promise<SaslReply> {
    const { mechanism } = this.#exchange!
    if (bytes.length > MESSAGE_UNAUTHENTICATED_MAX_BYTES) {
      throw this.#session.reject(
        mechanism,
        `A message of a login has up to ${MESSAGE_UNAUTHENTICATED_MAX_BYTES} bytes, got ${bytes.length}.`,
      )
    }
    const reply = await this.#session.handleSaslMessage(
      mechanism,
      this.#broker.environment.cpu.decodeUtf8(bytes),
    )
    if (reply.isComplete) {
      this.#connection.liftPreLoginLimits()
      this.#exchange = null
      this.#admitWithinUserLimit()
    }
    return reply
  }

  /** Marks the connection to close after the current response, and returns the error message for that response. */
  #closeAfterResponse({ message }: VltavaError): string {
    this.#connection.endAfterResponse({ looksLike: 'a refused login', reason: message })
    return message
  }
}
