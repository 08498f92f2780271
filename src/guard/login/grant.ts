// This room finds out who a client is, and ends its connections when that is no longer true.
import { equalBytes } from '../../base/bytes.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Login } from '../../model/login.ts'
import type { ScramCredential } from '../../model/users.ts'
import type { TlsInfo } from '../../net/tls.ts'
import type { KnownMetadata } from '../common/known-metadata.ts'

/** A proved login, and the facts that end it (SEC-28). */
export interface Grant {
  readonly login: Login
  /** Milliseconds since 1970; null: never. */
  readonly expiresAtMs: number | null
  /** The password of the client, or of the maker of its token. */
  readonly password: { readonly user: string; readonly credential: ScramCredential } | null
}

/** The answer to a message of a client: the exchange is complete, or goes on. */
export type SaslStep = { readonly reply: string } & (
  | { readonly grant: Grant }
  | { readonly next: SaslExchange }
)

/** @throws VltavaError SASL_AUTHENTICATION_FAILED; a retriable one if the node cannot judge now */
export type SaslExchange = (message: string) => Promise<SaslStep>

/** null also for a certificate that has expired since the handshake. */
export function grantOfCertificate(tls: TlsInfo | null, nowMs: number): Grant | null {
  if (!tls?.subject || nowMs >= (tls.expiresAtMs ?? Number.POSITIVE_INFINITY)) return null
  return {
    login: { principal: `User:${tls.subject}`, scopes: null },
    expiresAtMs: tls.expiresAtMs,
    password: null,
  }
}

/** Why the verified certificate of a client gives no grant; null if the client sent none. */
export function certificateRefusal(tls: TlsInfo | null): string | null {
  if (tls?.subject) return 'The certificate of the client has expired.'
  return (tls?.expiresAtMs ?? null) === null
    ? null
    : 'The certificate of the client has no subject, and no URI, DNS name, email or IP address as an alternative name. Issue it with one of these.'
}

export function isRevoked({ password: restsOn }: Grant, image: ClusterImage | null): boolean {
  if (restsOn === null) return false
  const stored = image?.users.get(restsOn.user)?.credentials ?? []
  // Both keys come from the metadata, so the time tells a client nothing.
  return !stored.some(({ storedKey }) => equalBytes(storedKey, restsOn.credential.storedKey))
}

/** @throws VltavaError LOGIN_UNAVAILABLE */
export function requireImage({ image }: KnownMetadata): ClusterImage {
  if (image === null) throw new VltavaError('LOGIN_UNAVAILABLE', 'This node has not loaded the users yet.')
  return image
}

export function usersChangedError(): VltavaError {
  return new VltavaError('LOGIN_UNAVAILABLE', 'The users changed during the login; try again.')
}
