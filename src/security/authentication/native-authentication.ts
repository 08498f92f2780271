// Authenticates the clients of the native protocol. It creates a connection's login session at its `hello`, and serves `log-in` and
// `create-token`.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { logIn } from '../../formats/protocol/hello.ts'
import { createToken } from '../../formats/protocol/security.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type ClientAdmission, HANDSHAKE_STEP } from '../../io/net/handshake.ts'
import type { Call, Router } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import type { AuditLog } from '../common/audit-log.ts'
import { remoteIp } from '../common/remote-ip.ts'
import type { Authenticator } from './authenticator.ts'
import { LoginSession } from './login-session.ts'

export class NativeAuthentication implements ClientAdmission {
  readonly #authenticator: Authenticator
  readonly #audit: AuditLog
  readonly #sessions = new WeakMap<Connection, LoginSession>()

  constructor(guard: { readonly authenticator: Authenticator; readonly audit: AuditLog }, router: Router) {
    this.#authenticator = guard.authenticator
    this.#audit = guard.audit
    router.handle(logIn, async (call) => ({ body: await this.#logIn(call) }), HANDSHAKE_STEP)
    // The handler checks the caller's login itself, and no ACL restricts it.
    router.handle(createToken, (call) => ({ body: this.#createToken(call) }))
  }

  get needsLogin(): boolean {
    return this.#authenticator.mode === 'required'
  }

  /** Lets a user who changes their own password still get the response. */
  whileChangingUsers<Result>(
    connection: Connection,
    change: () => Result | Promise<Result>,
  ): Result | Promise<Result> {
    const session = this.#sessions.get(connection)
    const result = change()
    return session === undefined ? result : session.whileChangingUsers(result)
  }

  /**
   * Creates the login session, unless the client stays anonymous. `logsIn` says that SASL follows; otherwise the client is authenticated
   * now.
   */
  checkHello(connection: Connection, logsIn: boolean): void {
    const hasCertificate = (connection.tls?.expiresAtMs ?? connection.tls?.subject ?? null) !== null
    if (!logsIn && !this.needsLogin && !hasCertificate) return
    const session = new LoginSession(this.#authenticator, {
      protocol: 'native',
      remoteAddress: remoteIp(connection),
      connection,
      closeConnection: (reason) => connection.close('LOGIN_ENDED', reason),
    })
    this.#sessions.set(connection, session)
    if (!logsIn) session.authenticateWithoutSasl()
  }

  async #logIn({ connection, body }: Call<typeof logIn>): Promise<ResponseOf<typeof logIn>> {
    const session = this.#sessions.get(connection)
    if (session === undefined)
      throw new VltavaError('SASL_AUTHENTICATION_FAILED', 'The hello of this connection announced no login.')
    const reply = await session.handleSaslMessage(body.mechanism, body.message)
    if (reply.isComplete && connection.handshakeStage === 'greeted') connection.admit()
    return reply
  }

  #createToken({ connection, body }: Call<typeof createToken>): ResponseOf<typeof createToken> {
    if (!this.#authenticator.mechanisms(connection).includes('OAUTHBEARER')) {
      const detail =
        'This node takes no tokens. Set login to optional or required, and keep OAUTHBEARER in sasl.enabled.mechanisms.'
      throw new VltavaError('INVALID_REQUEST', detail)
    }
    const creator = this.#sessions.get(connection)?.grant
    // Only a client that has logged in, and is not limited to the scopes of a token, may create tokens.
    if (creator?.login.scopes === null) return this.#authenticator.tokens.create(creator, body)
    const { login } = connection
    const denied = { api: createToken.name, operation: 'create', resource: 'token', resourceName: '' }
    this.#audit.operationDenied({
      protocol: 'native',
      remoteAddress: remoteIp(connection),
      principal: login.principal,
      ...denied,
    })
    const caller = creator ? 'The holder of a scoped token' : 'An anonymous client'
    throw new VltavaError('CLUSTER_AUTHORIZATION_FAILED', `${caller} cannot make tokens. Log in as a user.`)
  }
}
