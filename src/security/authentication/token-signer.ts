// Tokens signed by the cluster are JWTs, so that tools can read `sub` and `exp`. The header is a fixed string, so a token cannot
// choose its algorithm or key (SEC-27). jose is not used: it needs threads, which simulations lack.
//
// All tokens are signed with one key, which is derived from the cluster secret.
import { fromBase64Url, toBase64Url } from '../../base/bytes.ts'
import type { ChecksumsAndCodecs, Mac } from '../../base/cpu.ts'
import type { ClusterId } from '../../model/ids.ts'
import type { Scope } from '../../model/login.ts'

/** The JWT header {"alg":"HS256","kid":"vltava.v1"} in base64url. */
const HEADER = 'eyJhbGciOiJIUzI1NiIsImtpZCI6InZsdGF2YS52MSJ9'

interface Claims {
  readonly sub: string
  /** Expiry as Unix time in seconds. */
  readonly exp: number
  /** The cluster that the token is for. Only operator tokens, which are made without asking the cluster, lack `aud` and `scopes`. */
  readonly aud?: ClusterId
  readonly scopes?: readonly Scope[]
  /** An HMAC of the token creator's credential, if they logged in with a password. */
  readonly stamp?: string
}

export function isClusterToken(token: string): boolean {
  return token.startsWith(`${HEADER}.`)
}

/** The `sub` claim of any JWT, without verification. Only for the audit log. */
export function unverifiedSubject(token: string, cpu: ChecksumsAndCodecs): string | null {
  const [, body = ''] = token.split('.', 2)
  try {
    const { sub } = JSON.parse(cpu.decodeUtf8(fromBase64Url(body))) as { readonly sub?: unknown }
    return typeof sub === 'string' ? sub : null
  } catch {
    return null
  }
}

export class TokenSigner {
  readonly #cpu: ChecksumsAndCodecs
  readonly #mac: Mac
  readonly #key: Uint8Array

  constructor({ cpu, mac }: { readonly cpu: ChecksumsAndCodecs; readonly mac: Mac }, secret: Uint8Array) {
    this.#cpu = cpu
    this.#mac = mac
    this.#key = mac.hmacSha256(secret, cpu.encodeUtf8('vltava.v1 tokens'))
  }

  sign(claims: Claims): string {
    return this.#withSignature(toBase64Url(this.#cpu.encodeUtf8(JSON.stringify(claims))))
  }

  /** Returns null unless the signature is right. It checks nothing else: the caller must check `exp`, `aud` and `stamp`. */
  verify(token: string): Claims | null {
    const cpu = this.#cpu
    const [, body = ''] = token.split('.', 2)
    if (!this.#mac.equal(cpu.encodeUtf8(token), cpu.encodeUtf8(this.#withSignature(body)))) return null
    return JSON.parse(cpu.decodeUtf8(fromBase64Url(body))) as Claims
  }

  /** Fingerprints a credential with an HMAC, so that a token cannot be used for offline password guessing. */
  passwordFingerprint(storedKey: Uint8Array): string {
    return this.#hmac(`stamp ${toBase64Url(storedKey)}`)
  }

  #withSignature(body: string): string {
    const signed = `${HEADER}.${body}`
    return `${signed}.${this.#hmac(signed)}`
  }

  #hmac(text: string): string {
    return toBase64Url(this.#mac.hmacSha256(this.#key, this.#cpu.encodeUtf8(text)))
  }
}
