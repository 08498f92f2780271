import type { Clock, Timer } from '../../base/clock.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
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
    const watched: MonitoredLogin = { grant, onEnd, timer: null }
    this.#monitoredLogins.add(watched)
    const remainingMs = grant.expiresAtMs === null ? null : this.#scheduleExpiry(watched, grant.expiresAtMs)
    return { remainingMs, cancel: () => this.#stopMonitoring(watched) }
  }

  #scheduleExpiry(watched: MonitoredLogin, expiresAtMs: number): number {
    const remainingMs = Math.max(1, Math.ceil(expiresAtMs - this.#clock.wallMs()))
    watched.timer = this.#clock.setTimer(Math.min(remainingMs, EXPIRY_CHECK_MS), () => {
      if (this.#clock.wallMs() < expiresAtMs) this.#scheduleExpiry(watched, expiresAtMs)
      else this.#end(watched, 'The token or certificate of the login has expired.')
    })
    return remainingMs
  }

  #onImage(image: ClusterImage): void {
    if (image.users === this.#users) return
    this.#users = image.users
    for (const watched of this.#monitoredLogins) {
      if (isRevoked(watched.grant, image)) this.#end(watched, 'The user was deleted or has a new password.')
    }
  }

  #end(watched: MonitoredLogin, reason: string): void {
    this.#stopMonitoring(watched)
    watched.onEnd(reason)
  }

  #stopMonitoring(watched: MonitoredLogin): void {
    watched.timer?.cancel()
    this.#monitoredLogins.delete(watched)
  }
}
