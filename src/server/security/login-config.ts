// Reads and checks a node's settings for logins, which is how clients authenticate: whether one is required, the SASL mechanisms, and the
// identity provider whose JWTs count for OAUTHBEARER. That provider publishes its keys at a JWKS URL.
import { decodeText } from '../../base/unicode.ts'
import type { StaticSettings } from '../../core/metadata/settings/current-settings.ts'
import { VltavaError } from '../../model/errors.ts'
import { JWKS_MAX_BYTES } from '../../model/limits.ts'
import type { LoginMode } from '../../security/authentication/authenticator.ts'
import { cannotBeRead, readBoundedFileSync } from './input-files.ts'
import type { IdentityProvider } from './jwt-check.ts'

const JWKS_URL_SETTING = 'sasl.oauthbearer.jwks.endpoint.url'
const ISSUER_SETTING = 'sasl.oauthbearer.expected.issuer'
const AUDIENCE_SETTING = 'sasl.oauthbearer.expected.audience'

export interface LoginConfig {
  readonly mode: LoginMode
  readonly mechanisms: readonly string[]
  readonly provider: IdentityProvider | null
}

const invalidSettingError = (name: string, problem: string): VltavaError =>
  new VltavaError('INVALID_CONFIG', `${name}: ${problem}.`)

const splitCommas = (text: string | null): string[] =>
  (text ?? '')
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '')

/** Throws INVALID_CONFIG for inconsistent settings, or a JWKS file without keys. */
export function readLoginConfig({ texts, named }: StaticSettings): LoginConfig {
  const mode = texts.login as LoginMode
  const unused = [...named].find((name) => name.startsWith('sasl.'))
  // An operator used to Kafka would wrongly assume that sasl.* settings turn authentication on.
  if (unused !== undefined && !named.has('login'))
    throw invalidSettingError(unused, 'has no effect without logins; set login to required or optional')
  const mechanisms = [
    ...new Set(splitCommas(texts['sasl.enabled.mechanisms']).map((name) => name.toUpperCase())),
  ]
  const missing = ([JWKS_URL_SETTING, ISSUER_SETTING, AUDIENCE_SETTING] as const).filter(
    (name) => splitCommas(texts[name]).length === 0,
  )
  if (missing.length === 3) return { mode, mechanisms, provider: null }
  if (missing.length > 0)
    throw invalidSettingError(
      missing[0]!,
      'is needed too; a JWT counts only with the right keys, issuer and audience',
    )
  if (!mechanisms.includes('OAUTHBEARER'))
    throw invalidSettingError(JWKS_URL_SETTING, 'needs OAUTHBEARER in sasl.enabled.mechanisms')
  const provider = {
    keysUrl: checkedJwksUrl(texts[JWKS_URL_SETTING]!),
    caFile: texts['ssl.ca.location'],
    issuer: texts[ISSUER_SETTING]!,
    audiences: splitCommas(texts[AUDIENCE_SETTING]),
    userClaim: texts['sasl.oauthbearer.sub.claim.name']!,
  }
  return { mode, mechanisms, provider }
}

/** Only a file: URL is read now, because a node must be able to start while the identity provider is down. */
function checkedJwksUrl(text: string): URL {
  try {
    const url = new URL(text)
    if (
      url.protocol !== 'file:' ||
      Array.isArray(JSON.parse(decodeText(readBoundedFileSync(url, JWKS_MAX_BYTES)))?.keys)
    )
      return url
  } catch (error) {
    // Do not report a SyntaxError: it quotes the file, which may be a private key.
    if (!(error instanceof SyntaxError))
      throw invalidSettingError(
        JWKS_URL_SETTING,
        `${text} ${cannotBeRead((error as NodeJS.ErrnoException).path ?? text, error)}`,
      )
  }
  throw invalidSettingError(JWKS_URL_SETTING, `${text} must hold JSON of the form {"keys": [...]}`)
}
