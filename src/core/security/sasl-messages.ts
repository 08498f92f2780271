// Parses and formats the messages of SCRAM (RFC 5802, section 7), PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628). Errors never quote
// a message: a client that uses the wrong mechanism may have sent its password in it (SEC-36).
import { fromBase64, toBase64 } from '../../base/bytes.ts'
import type { Pbkdf2Params } from '../../base/cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import { SCRAM_ITERATIONS_MAX, SCRAM_ITERATIONS_MIN } from '../../model/limits.ts'

/** Random bytes that each side contributes to the SCRAM nonce. */
export const SCRAM_NONCE_BYTES = 24

const SASL_NAME = '(?:[^=,\\0]|=2C|=3D){1,1024}'
const NONCE = '[!-+\\--~]{1,1024}'
const BASE64 = '[A-Za-z0-9+/]{1,2048}={0,2}'
const EXTENSIONS = '(?:,[A-Za-z]+=[^,]*)*'
/** The GS2 header. A client that requires channel binding (`p=`) does not match. */
const GS2_HEADER = `[ny],(?:a=(${SASL_NAME}))?,`
// The patterns that only a server needs are built in pure calls, so that bundlers can drop them from the browser client (`Reader`).
const CLIENT_FIRST_PATTERN = /* @__PURE__ */ (() =>
  new RegExp(`^(${GS2_HEADER})(n=(${SASL_NAME}),r=(${NONCE})${EXTENSIONS})$`))()
const SERVER_FIRST_PATTERN = new RegExp(`^r=(${NONCE}),s=(${BASE64}),i=(\\d{1,20})${EXTENSIONS}$`)
const CLIENT_FINAL_PATTERN = /* @__PURE__ */ (() =>
  new RegExp(`^(c=(${BASE64}),r=([^,]+)${EXTENSIONS}),p=(${BASE64})$`))()
const BEARER_HEADER_PATTERN = /* @__PURE__ */ (() => new RegExp(`^${GS2_HEADER}$`))()

export function authenticationFailed(detail: string): VltavaError {
  return new VltavaError('SASL_AUTHENTICATION_FAILED', detail)
}

function matchMessage(form: RegExp, message: string, name: string): RegExpExecArray {
  const parts = form.exec(message)
  if (parts === null) throw authenticationFailed(`This is no ${name}. Check the mechanism of the client.`)
  return parts
}

const unescapeSaslName = (name: string): string => name.replaceAll('=2C', ',').replaceAll('=3D', '=')

/** Rejects impersonation: the SASL authorization id must be empty or equal to the user. */
export function checkAuthzid(authzid: string, user: string): void {
  if (authzid !== '' && authzid !== user)
    throw authenticationFailed('A client cannot act as another user. Leave the authorization id empty.')
}

export interface ScramClientFirstMessage {
  /** The GS2 header, with which SCRAM's client-first message begins. */
  readonly header: string
  readonly withoutHeader: string
  readonly user: string
  readonly nonce: string
}

export function buildClientFirst(user: string, nonce: string): ScramClientFirstMessage {
  return {
    header: 'n,,',
    withoutHeader: `n=${user.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`,
    user,
    nonce,
  }
}

export function readClientFirst(message: string): ScramClientFirstMessage {
  const [, header, authzid = '', bare, user, nonce] = matchMessage(
    CLIENT_FIRST_PATTERN,
    message,
    'first message of SCRAM',
  )
  checkAuthzid(authzid, user!)
  return { header: header!, withoutHeader: bare!, user: unescapeSaslName(user!), nonce: nonce! }
}

export function buildServerFirst(nonce: string, { salt, iterations }: Pbkdf2Params): string {
  return `r=${nonce},s=${toBase64(salt)},i=${iterations}`
}

/** Bounds the iteration count, which a rogue server could abuse to crack the password or stall the client (SEC-27). */
export function readServerFirst(
  message: string,
  clientNonce: string,
): Pbkdf2Params & { readonly nonce: string } {
  const [, nonce = '', salt, count] = matchMessage(SERVER_FIRST_PATTERN, message, 'challenge of SCRAM')
  if (!nonce.startsWith(clientNonce) || nonce === clientNonce)
    throw authenticationFailed('The challenge of the broker belongs to another login.')
  const iterations = Number(count)
  if (iterations < SCRAM_ITERATIONS_MIN || iterations > SCRAM_ITERATIONS_MAX) {
    throw authenticationFailed(
      `The broker asks for ${count} iterations; ${SCRAM_ITERATIONS_MIN} to ${SCRAM_ITERATIONS_MAX} are allowed.`,
    )
  }
  return { nonce, salt: fromBase64(salt!), iterations }
}

interface ScramClientFinalMessage {
  readonly withoutProof: string
  /** The GS2 header, echoed from the client-first message. */
  readonly header: Uint8Array
  readonly nonce: string
  readonly proof: Uint8Array
}

export function readClientFinal(message: string): ScramClientFinalMessage {
  const [, withoutProof, header, nonce, proof] = matchMessage(
    CLIENT_FINAL_PATTERN,
    message,
    'final message of SCRAM',
  )
  return {
    withoutProof: withoutProof!,
    header: fromBase64(header!),
    nonce: nonce!,
    proof: fromBase64(proof!),
  }
}

/** XOR with the client signature: turns ClientKey into ClientProof, and back. */
export function xorBytes(bytes: Uint8Array, signature: Uint8Array): Uint8Array {
  return bytes.map((byte, index) => byte ^ (signature[index] ?? 0))
}

export function readPlain(message: string): { readonly user: string; readonly password: string } {
  const [, authzid, user, password] = matchMessage(
    /^([^\0]*)\0([^\0]+)\0([^\0]+)$/,
    message,
    'user and password of PLAIN',
  )
  checkAuthzid(authzid!, user!)
  return { user: user!, password: password! }
}

export function buildOAuthBearerMessage(token: string): string {
  return `n,,\x01auth=Bearer ${token}\x01\x01`
}

export function readOAuthBearerMessage(message: string): {
  readonly token: string
  readonly authzid: string
} {
  const [header, ...pairs] = message.split('\x01')
  const [, authzid = ''] = matchMessage(BEARER_HEADER_PATTERN, header!, 'message of OAUTHBEARER')
  const auth = pairs.find((pair) => pair.startsWith('auth=')) ?? ''
  const [, token] = matchMessage(/^auth=Bearer +([^ ][^\0]*)$/i, auth, 'message of OAUTHBEARER')
  return { token: token!, authzid: unescapeSaslName(authzid) }
}
