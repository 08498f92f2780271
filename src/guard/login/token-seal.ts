// The form of the tokens that a cluster signs itself. They are JWTs, so that tools can read `sub` and `exp`. Their header is one
// fixed text, so no token chooses its algorithm or key (SEC-27). jose is not used here: it needs threads, and simulations have none.
import { fromBase64Url, toBase64Url } from '../../base/bytes.ts'
import type { Cpu, Mac } from '../../base/cpu.ts'
import type { ClusterId } from '../../model/ids.ts'
import type { Scope } from '../../model/login.ts'

/** {"alg":"HS256","kid":"vltava.v1"} */
const HEADER = 'eyJhbGciOiJIUzI1NiIsImtpZCI6InZsdGF2YS52MSJ9'

export interface Claims {
  /** The principal. */
  readonly sub: string
  /** Seconds since 1970. */
  readonly exp: number
  /** Only the token of an operator has no cluster and no scopes. */
  readonly aud?: ClusterId
  readonly scopes?: readonly Scope[]
  /** Stands for the password of the maker, if that logged in with one. */
  readonly stamp?: string
}

export function isClusterToken(token: string): boolean {
  return token.startsWith(`${HEADER}.`)
}

/** The `sub` of any JWT, unchecked. It serves only the audit log, like the name beside a wrong password. */
export function unverifiedSubject(token: string, cpu: Cpu): string | null {
  const [, body = ''] = token.split('.', 2)
  try {
    const { sub } = JSON.parse(cpu.decodeUtf8(fromBase64Url(body))) as { readonly sub?: unknown }
    return typeof sub === 'string' ? sub : null
  } catch {
    return null
  }
}

export class TokenSeal {
  readonly #cpu: Cpu
  readonly #mac: Mac
  readonly #key: Uint8Array

  /** @param secret the cluster secret */
  constructor({ cpu, mac }: { readonly cpu: Cpu; readonly mac: Mac }, secret: Uint8Array) {
    this.#cpu = cpu
    this.#mac = mac
    this.#key = mac.hmacSha256(secret, cpu.encodeUtf8('vltava.v1 tokens'))
  }

  sign(claims: Claims): string {
    return this.#withSignature(toBase64Url(this.#cpu.encodeUtf8(JSON.stringify(claims))))
  }

  /** @returns null unless a holder of the secret signed exactly this text */
  verify(token: string): Claims | null {
    const cpu = this.#cpu
    const [, body = ''] = token.split('.', 2)
    if (!this.#mac.equal(cpu.encodeUtf8(token), cpu.encodeUtf8(this.#withSignature(body)))) return null
    return JSON.parse(cpu.decodeUtf8(fromBase64Url(body))) as Claims
  }

  /** Keyed, so that the holder of a token cannot test guesses of the password against it. */
  passwordStamp(storedKey: Uint8Array): string {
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
