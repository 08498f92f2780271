// Authenticates a client's connections, with SCRAM or a token. If a function provides the token, each connection also authenticates again
// before its token expires. A fixed token is never renewed.

import { deferred } from '../../base/async/promises.ts'
import type { Timer } from '../../base/clock.ts'
import { randomId } from '../../base/random.ts'
import {
  authenticationFailed,
  buildClientFirst,
  buildOAuthBearerMessage,
  SCRAM_NONCE_BYTES,
} from '../../core/security/sasl-messages.ts'
import { logIn } from '../../formats/protocol/hello.ts'
import type { RequestChannel } from '../../io/net/connection.ts'
import type { LogIn } from '../../io/net/open-connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { LOGIN_TOKEN_MAX_CHARACTERS } from '../../model/limits.ts'
import { type Auth, requireHashing, type TokenAuth } from '../common/auth.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { closedError } from '../common/options.ts'
import { ScramClient } from '../common/scram-client.ts'

/** Re-authenticate after this fraction of the token's remaining lifetime, to leave time for retries. */
const RENEW_AT_LIFETIME_FRACTION = 0.7
const RENEWAL_DELAY_MIN_MS = 250

export class ClientLogin {
  /** Obtains the credentials for one connection. Runs before connecting, because the broker's handshake timeout is short. */
  readonly prepare: () => Promise<LogIn>
  readonly #environment: ClientEnvironment
  /** Timeout for the token provider function, and for a re-authentication. */
  readonly #timeoutMs: number
  /** The pending call of the auth token provider, shared by all connections. */
  #pendingToken: Promise<string> | null = null
  #cancelPendingToken: (error: VltavaError) => void = () => {}

  /** @throws VltavaError INVALID_ARGUMENT for password authentication on a web page without `crypto.subtle` */
  constructor(auth: Auth, environment: ClientEnvironment, timeoutMs: number) {
    this.#environment = environment
    this.#timeoutMs = timeoutMs
    if ('token' in auth) {
      this.prepare = () => this.#prepareTokenLogin(auth.token)
    } else {
      const scram = new ScramClient(requireHashing(environment.hashing), auth)
      this.prepare = () => Promise.resolve(this.#preparePasswordLogin(auth.user, scram))
    }
  }

  close(): void {
    this.#cancelPendingToken(closedError('client'))
  }

  #preparePasswordLogin(user: string, scram: ScramClient): LogIn {
    return (connection, remainingMs) => {
      const nonce = randomId(this.#environment.random, SCRAM_NONCE_BYTES)
      return scram.prove(buildClientFirst(user, nonce), async (message) => {
        const { body } = await connection.request(
          logIn,
          { mechanism: scram.mechanism, message },
          { timeoutMs: remainingMs() },
        )
        return body.message
      })
    }
  }

  async #prepareTokenLogin(provider: TokenAuth['token']): Promise<LogIn> {
    const token = typeof provider === 'string' ? checkedToken(provider) : await this.#getToken(provider)
    return async (connection, remainingMs) => {
      const expiresAtMs = await this.#sendToken(token, connection, remainingMs())
      if (typeof provider !== 'string') this.#renewBeforeExpiry(connection, provider, expiresAtMs)
    }
  }

  /** @returns the monotonic time at which the authentication expires */
  async #sendToken(token: string, connection: RequestChannel, timeoutMs: number): Promise<number> {
    const { body } = await connection.request(
      logIn,
      { mechanism: 'OAUTHBEARER', message: buildOAuthBearerMessage(token) },
      { timeoutMs },
    )
    return this.#environment.clock.monotonicMs() + (body.lifetimeMs ?? Number.POSITIVE_INFINITY)
  }

  #renewBeforeExpiry(connection: RequestChannel, provider: () => unknown, firstExpiresAtMs: number): void {
    const { clock, log } = this.#environment
    let expiresAtMs = firstExpiresAtMs
    let timer: Timer | null = null
    const scheduleRenewal = (): void => {
      const delayMs = Math.max(
        RENEWAL_DELAY_MIN_MS,
        (expiresAtMs - clock.monotonicMs()) * RENEW_AT_LIFETIME_FRACTION,
      )
      if (connection.isOpen) timer = clock.setTimer(delayMs, () => void renew())
    }
    const renew = async (): Promise<void> => {
      try {
        if (connection.isOpen)
          expiresAtMs = await this.#sendToken(await this.#getToken(provider), connection, this.#timeoutMs)
      } catch (thrown) {
        const { code, message } = toVltavaError(thrown)
        if (code !== 'CLOSED') log.warn('login-renewal-failed', { code, detail: message })
      }
      scheduleRenewal()
    }
    scheduleRenewal()
    connection.onClose(() => timer?.cancel())
  }

  #getToken(provider: () => unknown): Promise<string> {
    this.#pendingToken ??= this.#callTokenProvider(provider).finally(() => {
      this.#pendingToken = null
    })
    return this.#pendingToken
  }

  async #callTokenProvider(provider: () => unknown): Promise<string> {
    const { promise, resolve, reject } = deferred<unknown>()
    const fail = (how: string, cause?: unknown): void =>
      reject(new VltavaError('LOGIN_UNAVAILABLE', `The function auth.token ${how}`, { cause }))
    const timer = this.#environment.clock.setTimer(this.#timeoutMs, () =>
      fail(`gave no token within ${this.#timeoutMs} ms (connectTimeoutMs).`),
    )
    this.#cancelPendingToken = reject
    Promise.resolve()
      .then(() => provider())
      .then(resolve, (cause: unknown) => fail(`failed: ${toVltavaError(cause).message}`, cause))
    return checkedToken(await promise.finally(() => timer.cancel()))
  }
}

function checkedToken(input: unknown): string {
  // An auth token read from a file ends with a line break.
  const token = typeof input === 'string' ? input.trim() : ''
  if (/^[!-~]+$/.test(token) && token.length <= LOGIN_TOKEN_MAX_CHARACTERS) return token
  throw authenticationFailed(
    `auth.token must give the token alone: a text of 1 to ${LOGIN_TOKEN_MAX_CHARACTERS} ASCII characters without spaces.`,
  )
}
