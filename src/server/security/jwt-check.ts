// Verifies the JWTs with which clients log in through SASL/OAUTHBEARER, and returns the user that a token names. Keys come from the
// configured JWKS URL only; a token's `jku`, `x5u` and `jwk` are ignored (SEC-27).

import type { JWTVerifyGetKey } from 'jose'
import { settledWithin } from '../../base/async/waiting.ts'
import type { Clock } from '../../base/clock.ts'
import { type Log, RateLimitedLog } from '../../base/log.ts'
import { authenticationFailed } from '../../core/security/sasl-messages.ts'
import { VltavaError } from '../../model/errors.ts'
import type { CheckJwt } from '../../security/authentication/tokens.ts'
import { requestJwks } from './jwks-request.ts'

/** Excludes `none`, and HMAC, with which an attacker could use the public key as the secret. */
const ALGORITHMS: readonly string[] = [
  'RS256',
  'RS384',
  'RS512',
  'PS256',
  'PS384',
  'PS512',
  'ES256',
  'ES384',
  'ES512',
  'EdDSA',
  'Ed25519',
]
/** Tolerance for `nbf`, like Kafka's sasl.oauthbearer.clock.skew.seconds. The caller enforces `exp` exactly. */
const CLOCK_SKEW_S = 30

export interface IdentityProvider {
  readonly keysUrl: URL
  /** CAs for the provider's certificate besides those of Node. */
  readonly caFile: string | null
  readonly issuer: string
  readonly audiences: readonly string[]
  readonly userClaim: string
}

/** The JWT library, jose, is loaded lazily, on the first token. */
export function createJwtCheck(provider: IdentityProvider, deps: Dependencies): CheckJwt {
  const { issuer, audiences, userClaim } = provider
  let loading: Promise<{ readonly jose: Jose; readonly keys: ProviderKeys }> | null = null
  return async (token) => {
    loading ??= import('jose').then((jose) => ({
      jose,
      keys: new ProviderKeys(jose, provider, deps),
    }))
    const { jose, keys } = await loading
    const { payload } = await jose
      .jwtVerify(token, (header, input) => keys.find(header, input), {
        algorithms: [...ALGORITHMS],
        issuer,
        audience: [...audiences],
        requiredClaims: ['exp'],
        clockTolerance: CLOCK_SKEW_S,
        currentDate: new Date(deps.clock.wallMs()),
      })
      .catch((error: Error) => {
        throw error instanceof VltavaError ? error : authenticationFailed(failureReason(jose, error))
      })
    const user = payload[userClaim]
    if (typeof user !== 'string')
      throw authenticationFailed(
        `The token names no user in its claim ${userClaim} (sasl.oauthbearer.sub.claim.name).`,
      )
    return { user, expiresAtMs: Math.min(payload.exp! * 1_000, Number.MAX_SAFE_INTEGER) }
  }
}

function failureReason({ errors }: Jose, error: Error): string {
  if (error instanceof errors.JWTExpired) return 'The token has expired. Get a new one.'
  if (error instanceof errors.JOSEAlgNotAllowed)
    return `The token must be signed with one of ${ALGORITHMS.join(', ')}.`
  if (error instanceof errors.JWSSignatureVerificationFailed) return 'The signature of the token is wrong.'
  const claim = error instanceof errors.JWTClaimValidationFailed ? error.claim : null
  if (claim === 'aud') return 'The token is for another audience (sasl.oauthbearer.expected.audience).'
  if (claim === 'iss') return 'The token has another issuer (sasl.oauthbearer.expected.issuer).'
  if (claim === 'nbf') return 'The token is not valid yet by the clock of this node.'
  return `The token is no valid JWT: ${error.message.slice(0, 200)}.`
}

type Jose = typeof import('jose')

interface Dependencies {
  readonly clock: Clock
  readonly log: Log
}

/** The timeout of a JWKS request; must be shorter than the login timeout. */
const JWKS_REQUEST_TIMEOUT_MS = 3_000
/** Logins with an unknown `kid`, or during an outage, trigger at most one JWKS request per cooldown. */
const JWKS_REFRESH_COOLDOWN_MS = 1_000
/** A revoked key works for at most this long while the provider is reachable. */
export const KEYS_MAX_AGE_MS = 300_000
/** For this long after a failed key refresh, logins wait only briefly for a retry before using cached keys. */
const PROVIDER_OUTAGE_WINDOW_MS = 60_000
export const REFRESH_WAIT_IN_OUTAGE_MS = 500

type KeyLookupArguments = Parameters<JWTVerifyGetKey>
type Key = Awaited<ReturnType<JWTVerifyGetKey>>

/**
 * Caches an identity provider's public keys. As in Kafka, a failed refresh keeps the last good keys, so that a provider outage does not
 * block logins. A successful refresh replaces all keys, so a revoked key stops working.
 */
export class ProviderKeys {
  readonly #jose: Jose
  readonly #deps: Dependencies
  readonly #url: URL
  readonly #warnings: RateLimitedLog
  /** Fetches and validates the key set, and tracks its age. */
  readonly #remoteKeySet: ReturnType<Jose['createRemoteJWKSet']>
  #lastGoodKeys: JWTVerifyGetKey | null = null
  #refreshInFlight: { readonly done: Promise<void>; readonly briefly: Promise<void> } | null = null
  /** When the last JWKS request failed; null if it succeeded. */
  #refreshFailedAtMs: number | null = null

  constructor(jose: Jose, { keysUrl: url, caFile }: IdentityProvider, deps: Dependencies) {
    this.#jose = jose
    this.#deps = deps
    this.#url = url
    this.#warnings = new RateLimitedLog(deps)
    this.#remoteKeySet = jose.createRemoteJWKSet(url, {
      timeoutDuration: JWKS_REQUEST_TIMEOUT_MS,
      cooldownDuration: JWKS_REFRESH_COOLDOWN_MS,
      cacheMaxAge: KEYS_MAX_AGE_MS,
      [jose.customFetch]: async (_, { headers, signal }) =>
        Response.json(await requestJwks({ url, caFile, headers, signal, nowMs: deps.clock.wallMs() })),
    })
  }

  /**
   * Returns the public key that verifies a token. It refreshes the keys in three cases:
   * - It has none. It waits for the result.
   * - They are old, and no refresh has failed within the cooldown. After a failure in the outage window, it waits only briefly.
   * - They lack the token's key id (`kid`), and no refresh has ended within the cooldown. It waits for the result.
   * Throws SASL_AUTHENTICATION_FAILED or LOGIN_UNAVAILABLE.
   */
  async find(...lookup: KeyLookupArguments): Promise<Key> {
    if (this.#lastGoodKeys === null) await this.#refresh('done')
    else if (!this.#remoteKeySet.fresh && !this.#refreshFailedWithin(JWKS_REFRESH_COOLDOWN_MS))
      await this.#refresh(this.#refreshFailedWithin(PROVIDER_OUTAGE_WINDOW_MS) ? 'briefly' : 'done')
    let key = await this.#lookUp(lookup)
    const shouldRefetch =
      key === null && !this.#remoteKeySet.coolingDown && !this.#refreshFailedWithin(JWKS_REFRESH_COOLDOWN_MS)
    if (shouldRefetch) {
      await this.#refresh('done')
      key = await this.#lookUp(lookup)
    }
    if (key !== null) return key
    // The key may be a new one that the node could not fetch, so return a retriable error.
    if (this.#refreshFailedAtMs !== null) throw keysUnavailableError()
    throw authenticationFailed('The token is signed with a key that the identity provider does not list.')
  }

  async #lookUp(lookup: KeyLookupArguments): Promise<Key | null> {
    const { errors } = this.#jose
    if (this.#lastGoodKeys === null) throw keysUnavailableError()
    try {
      return await this.#lastGoodKeys(...lookup)
    } catch (error) {
      if (error instanceof errors.JWKSNoMatchingKey) return null
      if (error instanceof errors.JWKSMultipleMatchingKeys)
        throw authenticationFailed(
          'The identity provider has several keys, so the token must name one in kid.',
        )
      this.#warnKeysUnavailable(error, false)
      throw keysUnavailableError()
    }
  }

  /** Concurrent logins share one JWKS request. With `briefly`, this waits for at most REFRESH_WAIT_IN_OUTAGE_MS. Never rejects. */
  #refresh(until: 'done' | 'briefly'): Promise<void> {
    if (this.#refreshInFlight === null) {
      const done = this.#fetchKeySet().finally(() => {
        this.#refreshInFlight = null
      })
      this.#refreshInFlight = {
        done,
        briefly: settledWithin(this.#deps.clock, [done], REFRESH_WAIT_IN_OUTAGE_MS),
      }
    }
    return this.#refreshInFlight[until]
  }

  async #fetchKeySet(): Promise<void> {
    try {
      await this.#remoteKeySet.reload()
      this.#lastGoodKeys = this.#jose.createLocalJWKSet(this.#remoteKeySet.jwks()!)
      if (this.#refreshFailedAtMs !== null) this.#deps.log.info('jwks-available', { url: this.#url.href })
      this.#refreshFailedAtMs = null
    } catch (error) {
      this.#refreshFailedAtMs = this.#deps.clock.wallMs()
      this.#warnKeysUnavailable(error, this.#lastGoodKeys !== null)
    }
  }

  /** Uses the wall clock, as jose does for key age. Returns false if the clock was set back. */
  #refreshFailedWithin(periodMs: number): boolean {
    const elapsedMs =
      this.#refreshFailedAtMs === null ? -1 : this.#deps.clock.wallMs() - this.#refreshFailedAtMs
    return elapsedMs >= 0 && elapsedMs < periodMs
  }

  /** The cause may name paths and hosts, so it is logged but not sent to the client (SEC-37). */
  #warnKeysUnavailable(error: unknown, usesLastGoodKeys: boolean): void {
    this.#warnings.warn('jwks-unavailable', { url: this.#url.href, usesLastGoodKeys, error })
  }
}

function keysUnavailableError(): VltavaError {
  return new VltavaError(
    'LOGIN_UNAVAILABLE',
    'The node cannot load the keys of the identity provider; its log has the cause.',
  )
}
