// Verifies the JWTs with which clients log in through SASL/OAUTHBEARER, and returns the user that a token names. Keys come from the
// configured JWKS URL only; a token's `jku`, `x5u` and `jwk` are ignored (SEC-27).

import { authenticationFailed } from '../../core/security/sasl-messages.ts'
import { VltavaError } from '../../model/errors.ts'
import type { CheckJwt } from '../../security/authentication/tokens.ts'
import { type Dependencies, type Jose, type JwksSource, ProviderKeys } from './provider-keys.ts'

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

export interface IdentityProvider extends JwksSource {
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
