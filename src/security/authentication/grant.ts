// A *grant* is the result of a successful login: who the client is, and until when. This file has what the verifiers of passwords and
// tokens need to make one, makes that of a client certificate, and watches each grant until it expires or is revoked.
import { equalBytes } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { ChecksumsAndCodecs, Hashing, Mac } from '../../base/cpu.ts'
import type { Random } from '../../base/random.ts'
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

/** What the verifiers of passwords and of tokens share. */
export interface VerifierContext {
  readonly environment: {
    readonly clock: Clock
    readonly random: Random
    readonly cpu: ChecksumsAndCodecs
    readonly mac: Mac
    readonly hashing: Hashing
  }
  readonly metadata: MetadataCache
  /** The cluster secret. All nodes derive from it the key that signs tokens, and the same fake credential for an unknown user. */
  readonly secret: Uint8Array
  /** Waits for newer metadata, in case this node has not yet seen a new user or password. */
  readonly catchUp: () => Promise<void>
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

function isRevoked({ userCredential }: LoginGrant, image: ClusterImage | null): boolean {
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

/** Timers ignore wall-clock jumps, so expiry is rechecked at this interval. */
const EXPIRY_CHECK_MS = 60_000

export interface LoginLifetime {
  /** Time until the login expires, at least 1; null if it never does. */
  readonly remainingMs: number | null
  cancel(): void
}

interface MonitoredLogin {
  readonly grant: LoginGrant
  readonly onEnd: (reason: string) => void
  timer: Timer | null
}

/** Calls back when a connection's authentication expires, or its user's password is changed or deleted (SEC-28). */
export class LoginExpiryMonitor {
  readonly #clock: Clock
  readonly #metadata: MetadataCache
  readonly #monitoredLogins = new Set<MonitoredLogin>()
  #users: ClusterImage['users'] | null = null

  constructor(clock: Clock, metadata: MetadataCache) {
    this.#clock = clock
    this.#metadata = metadata
    metadata.onImage((image) => this.#onImage(image))
  }

  /** Throws LOGIN_UNAVAILABLE if the password changed during authentication. */
  watch(grant: LoginGrant, onEnd: (reason: string) => void): LoginLifetime {
    if (isRevoked(grant, this.#metadata.image)) throw usersChangedError()
    const login: MonitoredLogin = { grant, onEnd, timer: null }
    this.#monitoredLogins.add(login)
    const remainingMs = grant.expiresAtMs === null ? null : this.#scheduleExpiry(login, grant.expiresAtMs)
    return { remainingMs, cancel: () => this.#stopMonitoring(login) }
  }

  #scheduleExpiry(login: MonitoredLogin, expiresAtMs: number): number {
    const remainingMs = Math.max(1, Math.ceil(expiresAtMs - this.#clock.wallMs()))
    login.timer = this.#clock.setTimer(Math.min(remainingMs, EXPIRY_CHECK_MS), () => {
      if (this.#clock.wallMs() < expiresAtMs) this.#scheduleExpiry(login, expiresAtMs)
      else this.#end(login, 'The token or certificate of the login has expired.')
    })
    return remainingMs
  }

  #onImage(image: ClusterImage): void {
    if (image.users === this.#users) return
    this.#users = image.users
    for (const login of this.#monitoredLogins) {
      if (isRevoked(login.grant, image)) this.#end(login, 'The user was deleted or has a new password.')
    }
  }

  #end(login: MonitoredLogin, reason: string): void {
    this.#stopMonitoring(login)
    login.onEnd(reason)
  }

  #stopMonitoring(login: MonitoredLogin): void {
    login.timer?.cancel()
    this.#monitoredLogins.delete(login)
  }
}
