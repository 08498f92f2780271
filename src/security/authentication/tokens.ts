// Issues and verifies the bearer tokens with which clients log in through OAUTHBEARER. There are three kinds:
// - A token that the cluster issued for an authenticated client. It is limited to scopes. If its creator logged in with a password, the
//   token ends when that password changes.
// - An operator token, which the holder of the cluster secret signs without asking the cluster.
// - A JWT of an external identity provider.
import { authenticationFailed } from '../../core/security/sasl-messages.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { createToken } from '../../formats/protocol/security.ts'
import { VltavaError } from '../../model/errors.ts'
import { LOGIN_TOKEN_MAX_CHARACTERS } from '../../model/limits.ts'
import { OPERATOR_PRINCIPAL, scopesValidationError, userNameOf } from '../../model/login.ts'
import { type ScramCredential, userNameValidationError } from '../../model/users.ts'
import type { VerifierContext } from './grant.ts'
import { type LoginGrant, requireImage } from './grant.ts'
import { isClusterToken, TokenSigner } from './token-signer.ts'

/** Verifies an identity provider's JWT. Throws SASL_AUTHENTICATION_FAILED or LOGIN_UNAVAILABLE. */
export type CheckJwt = (token: string) => Promise<{ readonly user: string; readonly expiresAtMs: number }>

export class Tokens {
  readonly #context: VerifierContext
  readonly #signer: TokenSigner
  /** null if no identity provider is configured. */
  readonly #checkJwt: CheckJwt | null

  constructor(context: VerifierContext, checkJwt: CheckJwt | null) {
    this.#context = context
    this.#checkJwt = checkJwt
    this.#signer = new TokenSigner(context.environment, context.secret)
  }

  /**
   * Issues a token that expires no later than its creator's session. If the creator has logged in with a password, the token's `stamp` is a
   * fingerprint of the stored password, so the token no longer matches once that password changes.
   */
  create(
    creator: LoginGrant,
    { scopes, lifetimeMs }: RequestOf<typeof createToken>,
  ): ResponseOf<typeof createToken> {
    const { environment, metadata } = this.#context
    const problem = scopesValidationError(scopes)
    if (problem !== null) throw new VltavaError('INVALID_REQUEST', problem)
    const { principal } = creator.login
    const requestedExp = Math.ceil((environment.clock.wallMs() + lifetimeMs) / 1_000)
    const exp = Math.min(requestedExp, Math.floor((creator.expiresAtMs ?? Number.POSITIVE_INFINITY) / 1_000))
    const stamp =
      creator.userCredential === null
        ? {}
        : { stamp: this.#signer.passwordFingerprint(creator.userCredential.credential.storedKey) }
    const token = this.#signer.sign({
      sub: principal,
      exp,
      aud: requireImage(metadata).clusterId ?? '',
      scopes,
      ...stamp,
    })
    if (token.length <= LOGIN_TOKEN_MAX_CHARACTERS) return { token, principal, expiresAtMs: exp * 1_000 }
    throw new VltavaError(
      'INVALID_REQUEST',
      `The token would have ${token.length} characters; ${LOGIN_TOKEN_MAX_CHARACTERS} are allowed. Use prefixes.`,
    )
  }

  /** Whether this is an operator token, which works even if OAUTHBEARER is disabled. It may have expired; only `check` tests that. */
  isOperatorToken(token: string): boolean {
    const claims = this.#signer.verify(token)
    return claims?.sub === OPERATOR_PRINCIPAL && claims.scopes === undefined
  }

  /** Verifies a token of any kind, and returns its principal, its scopes (null for no limit) and its expiry. */
  async check(token: string): Promise<LoginGrant> {
    const grant = await (isClusterToken(token)
      ? this.#checkClusterToken(token)
      : this.#checkIdentityProviderToken(token))
    const lateMs = this.#context.environment.clock.wallMs() - grant.expiresAtMs!
    if (lateMs < 0) return grant
    throw authenticationFailed(
      `The token expired ${Math.ceil(lateMs / 1_000)} s ago by the clock of this node. Get a new one.`,
    )
  }

  async #checkClusterToken(token: string): Promise<LoginGrant> {
    const { metadata, catchUp } = this.#context
    const claims = this.#signer.verify(token)
    if (claims === null || (claims.aud !== undefined && claims.aud !== requireImage(metadata).clusterId)) {
      throw authenticationFailed(
        'The token is damaged, or was made in another cluster or with another cluster secret.',
      )
    }
    const grant = {
      login: { principal: claims.sub, scopes: claims.scopes ?? null },
      expiresAtMs: claims.exp * 1_000,
    }
    if (claims.stamp === undefined) return { ...grant, userCredential: null }
    const user = userNameOf(claims.sub)
    const findCredential = (): ScramCredential | undefined =>
      requireImage(metadata)
        .users.get(user)
        ?.credentials.find((one) => this.#signer.passwordFingerprint(one.storedKey) === claims.stamp)
    const credential = findCredential() ?? (await catchUp().then(findCredential))
    if (credential !== undefined) return { ...grant, userCredential: { user, credential } }
    throw authenticationFailed('The maker of the token was deleted or has a new password. Get a new token.')
  }

  async #checkIdentityProviderToken(token: string): Promise<LoginGrant> {
    if (this.#checkJwt === null) {
      throw authenticationFailed(
        'This is no token of the cluster, and the node trusts no other issuer (sasl.oauthbearer.jwks.endpoint.url).',
      )
    }
    const { user, expiresAtMs } = await this.#checkJwt(token)
    const problem = userNameValidationError(user)
    if (problem !== null) throw authenticationFailed(`The subject of the token cannot be a user. ${problem}`)
    return { login: { principal: `User:${user}`, scopes: null }, expiresAtMs, userCredential: null }
  }
}
