// A grant is the result of a successful login: who the client is, and until when. This file also makes the grant of a client certificate.
import { equalBytes } from '../../base/bytes.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { TlsInfo } from '../../io/net/tls.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Login } from '../../model/login.ts'
import type { ScramCredential } from '../../model/users.ts'
import type { MetadataCache } from '../common/metadata-cache.ts'

/** A successful authentication and the conditions that end it (SEC-28). */
export interface LoginGrant {
  readonly login: Login
  /** Expiry in Unix milliseconds; null for never. */
  readonly expiresAtMs: number | null
  /** The credential of the authenticated user, or of the creator of the client's auth token. Changing it ends the session. */
  readonly userCredential: { readonly user: string; readonly credential: ScramCredential } | null
}

/** The server's reply to a SASL message, with the authentication result or a handler for the next message. */
export type SaslStepResult = { readonly reply: string } & (
  | { readonly grant: LoginGrant }
  | { readonly next: SaslMessageHandler }
)

/** @throws VltavaError SASL_AUTHENTICATION_FAILED, or a retriable error if the node cannot decide now */
export type SaslMessageHandler = (message: string) => Promise<SaslStepResult>

/** Returns null if the client certificate has no subject, or expired after the handshake. */
export function certificateGrant(tls: TlsInfo | null, nowMs: number): LoginGrant | null {
  if (!tls?.subject || nowMs >= (tls.expiresAtMs ?? Number.POSITIVE_INFINITY)) return null
  return {
    login: { principal: `User:${tls.subject}`, scopes: null },
    expiresAtMs: tls.expiresAtMs,
    userCredential: null,
  }
}

/** Why a verified client certificate was not accepted; null if the client sent none. */
export function certificateRejectionReason(tls: TlsInfo | null): string | null {
  if (tls?.subject) return 'The certificate of the client has expired.'
  return (tls?.expiresAtMs ?? null) === null
    ? null
    : 'The certificate of the client has no subject, and no URI, DNS name, email or IP address as an alternative name. Issue it with one of these.'
}

export function isRevoked({ userCredential }: LoginGrant, image: ClusterImage | null): boolean {
  if (userCredential === null) return false
  const stored = image?.users.get(userCredential.user)?.credentials ?? []
  // No constant-time comparison needed: both keys come from the metadata.
  return !stored.some(({ storedKey }) => equalBytes(storedKey, userCredential.credential.storedKey))
}

export function requireImage({ image }: MetadataCache): ClusterImage {
  if (image === null) throw new VltavaError('LOGIN_UNAVAILABLE', 'This node has not loaded the users yet.')
  return image
}

export function usersChangedError(): VltavaError {
  return new VltavaError('LOGIN_UNAVAILABLE', 'The users changed during the login; try again.')
}
