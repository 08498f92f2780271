import type { Clock, Timer } from '../../base/clock.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { MetadataCache } from '../common/metadata-cache.ts'
import { isRevoked, type LoginGrant, usersChangedError } from './grant.ts'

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
