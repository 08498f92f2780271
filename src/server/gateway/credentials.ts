// The *gateway* is an HTTP server in front of the brokers. This file reads the token or password of a request to it, and the identity that
// it claims. The gateway verifies neither; the brokers do. A token is a JWT, either from an identity provider or a *cluster token*, which
// Vltava has signed. No error message quotes a token or a password.

import { toBase64 } from '../../base/bytes.ts'
import { HttpError } from '../../http/common/reply.ts'
import { badRequest, parameter } from '../../http/common/request.ts'
import { createNodeMac, createNodeRandom } from '../../io/platform/node/node-crypto.ts'
import type { Scope } from '../../model/login.ts'
import { userNameValidationError } from '../../model/users.ts'
import { isClusterToken } from '../../security/authentication/token-signer.ts'

/** Senders that read only the first scheme know Basic, so it comes first. */
const CHALLENGES = 'Basic realm="vltava", charset="UTF-8", Bearer'

const STRICT_UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export type Credentials = { readonly token: string } | { readonly user: string; readonly password: string }

/**
 * The user, and the keys to which a cluster token is limited. An application can mint such a token for each of its end users, so the keys
 * tell those end users apart. They are empty for a password and for other tokens. But if an identity provider's token names no user, the
 * token itself stands in for the keys.
 */
export type Identity = readonly [user: string, keys: string]

/** Tells credentials apart. A token has no space, so it never equals a password's id. */
export function idOf(credentials: Credentials | null): string {
  if (credentials === null) return ''
  return 'token' in credentials ? credentials.token : ` ${credentials.user}:${credentials.password}`
}

/** null if the request has none. */
export function credentialsOf(header: string | null, method: string, url: URL): Credentials | null {
  const inUrl = parameter(url, 'access_token')
  if (inUrl !== null && header !== null)
    throw badRequest('Send the token once: in the Authorization header, or as "access_token".')
  if (inUrl !== null && method !== 'GET')
    throw new HttpError(
      'UNAUTHORIZED',
      '"access_token" is only for GET. Send "Authorization: Bearer <token>".',
    )
  if (inUrl === null && header === null) return null
  const basic = /^Basic +(.*)$/i.exec(header ?? '')?.[1]
  if (basic !== undefined) return parseBasic(basic)
  const token = inUrl ?? /^Bearer +(.*)$/i.exec(header!)?.[1]
  if (token !== undefined && /^[!-~]+$/.test(token)) return { token }
  const message =
    'Send "Authorization: Bearer <token>" with one token, or a user and password with the scheme Basic.'
  throw new HttpError('UNAUTHORIZED', message)
}

/** The name ends at the first colon, so the password may have more of them (RFC 7617). */
function parseBasic(encoded: string): Credentials {
  const [, user = '', password] = /^([^:]+):(.+)$/s.exec(decodeBase64(encoded)) ?? []
  if (password !== undefined && userNameValidationError(user) === null) return { user, password }
  const message =
    'Basic needs the Base64 of "name:password" in UTF-8, with the name of a user and a password that is not empty.'
  throw new HttpError('UNAUTHORIZED', message)
}

/** Empty if the input is not Base64 of UTF-8. Replacing invalid bytes would let several passwords pass for one. */
function decodeBase64(encoded: string): string {
  try {
    return /^[A-Za-z\d+/]+={0,2}$/.test(encoded) ? STRICT_UTF8.decode(Buffer.from(encoded, 'base64')) : ''
  } catch {
    return ''
  }
}

/** Only a claim, until a broker has accepted the credentials. All tokens of a user have that user's name. */
export function identityOf(credentials: Credentials): Identity {
  if ('user' in credentials) return [`User:${credentials.user}`, '']
  const { token } = credentials
  try {
    const payload = Buffer.from(token.split('.', 2)[1]!, 'base64url').toString()
    const { sub, scopes = [] } = JSON.parse(payload) as { sub?: unknown; scopes?: readonly Scope[] }
    if (!isClusterToken(token)) return typeof sub === 'string' ? [`User:${sub}`, ''] : ['User:', token]
    const keys = scopes.flatMap(({ key, keyPrefix }) => key ?? keyPrefix ?? [])
    return [String(sub), [...new Set(keys)].sort().join('\n')]
  } catch {
    return ['User:', '']
  }
}

/** Browsers send Sec-Fetch-Site only to secure origins, and no Origin with a plain GET. All of them have "Gecko" in their User-Agent. */
function mayBeBrowser({ headers, method }: Request): boolean {
  if (headers.has('origin') || headers.has('sec-fetch-site')) return true
  return (method === 'GET' || method === 'HEAD') && /\bGecko\b/.test(headers.get('user-agent') ?? '')
}

/**
 * Refuses a password from a browser, unless the page's origin is allowed. A browser adds a remembered password to the requests of any page.
 * This check runs before the login, so that a foreign page cannot try out passwords either.
 */
export function requireIntendedPassword(request: Request, allowedOrigins: readonly string[]): void {
  if (!mayBeBrowser(request) || allowedOrigins.includes(request.headers.get('origin') ?? '')) return
  const message = 'A browser may send a password only from a page of an allowed origin. Send a token instead.'
  throw new HttpError('ORIGIN_NOT_ALLOWED', message)
}

/** The WWW-Authenticate of a 401. Some webhooks send their password only after a Basic challenge, but a browser would show a dialog. */
export function challengeFor(request: Request, target: string): string {
  const hasToken =
    /^Bearer\b/i.test(request.headers.get('authorization') ?? '') || /[?&]access_token=/.test(target)
  return hasToken || mayBeBrowser(request) ? 'Bearer' : CHALLENGES
}

const REMEMBERED_USERS_MAX = 10_000

/**
 * Remembers each user's last accepted password, so that its next login does not wait behind wrong guesses from the same address. That
 * decides only the order of logins: a broker checks the password each time.
 */
export class AcceptedPasswords {
  readonly #mac = createNodeMac()
  readonly #key = new Uint8Array(32)
  /** The user who logged in longest ago comes first. */
  readonly #digests = new Map<string, string>()

  constructor() {
    createNodeRandom().fill(this.#key)
  }

  has(credentials: Credentials): boolean {
    return 'user' in credentials && this.#digests.get(credentials.user) === this.#digestOf(credentials)
  }

  add(credentials: Credentials): void {
    if (!('user' in credentials)) return
    this.#digests.delete(credentials.user)
    this.#digests.set(credentials.user, this.#digestOf(credentials))
    if (this.#digests.size > REMEMBERED_USERS_MAX) this.#digests.delete(this.#digests.keys().next().value!)
  }

  delete(credentials: Credentials): void {
    if ('user' in credentials && this.has(credentials)) this.#digests.delete(credentials.user)
  }

  #digestOf(credentials: Credentials): string {
    return toBase64(this.#mac.hmacSha256(this.#key, Buffer.from(idOf(credentials))))
  }
}
