// Counts and logs failed logins and denied operations.
import type { Clock } from '../../base/clock.ts'
import type { Log, LogFields } from '../../base/log.ts'

/** Anyone can cause denials, so each event type is limited to this many log lines per interval (SEC-53). */
const LINES_PER_INTERVAL_MAX = 20
/** Per-address limit, so that a flood from one IP cannot hide other events. */
const LINES_PER_ADDRESS_MAX = 5
const RATE_LIMIT_INTERVAL_MS = 10_000
/** Logged strings are truncated to this length, which fits any topic name. */
const STRING_MAX_LENGTH = 300

export interface AuditEvent {
  readonly protocol: 'native' | 'kafka' | 'http'
  /** The client's IP address, without the port. */
  readonly remoteAddress: string
}

interface FailedLogin extends AuditEvent {
  /** The user name that the client sent, if any. Never a password or token. */
  readonly user: string | null
  readonly mechanism: string
  readonly reason: string
}

interface DeniedOperation extends AuditEvent {
  readonly principal: string
  readonly api: string
  readonly operation: string
  readonly resource: string
  readonly resourceName: string
}

export class AuditLog {
  readonly #failedLoginLog: RateLimitedEventLog
  readonly #deniedOperationLog: RateLimitedEventLog

  constructor(environment: Environment) {
    this.#failedLoginLog = new RateLimitedEventLog('login-refused', environment)
    this.#deniedOperationLog = new RateLimitedEventLog('operation-refused', environment)
  }

  get failedLoginCount(): number {
    return this.#failedLoginLog.count
  }

  get deniedOperationCount(): number {
    return this.#deniedOperationLog.count
  }

  loginFailed(event: FailedLogin): void {
    this.#failedLoginLog.add(event)
  }

  operationDenied(event: DeniedOperation): void {
    this.#deniedOperationLog.add(event)
  }
}

interface Environment {
  readonly clock: Clock
  readonly log: Log
}

/** Logs one type of audit event. Each line's `omitted` field counts the lines suppressed since the previous one. */
class RateLimitedEventLog {
  count = 0
  readonly #eventName: string
  readonly #environment: Environment
  #loggedAddresses: string[] = []
  #intervalEndMs = Number.NEGATIVE_INFINITY
  #omittedLineCount = 0

  constructor(eventName: string, environment: Environment) {
    this.#eventName = eventName
    this.#environment = environment
  }

  add(event: AuditEvent): void {
    this.count++
    const nowMs = this.#environment.clock.monotonicMs()
    if (nowMs >= this.#intervalEndMs) {
      this.#intervalEndMs = nowMs + RATE_LIMIT_INTERVAL_MS
      this.#loggedAddresses = []
    }
    const sameAddress = this.#loggedAddresses.filter((address) => address === event.remoteAddress)
    if (
      this.#loggedAddresses.length >= LINES_PER_INTERVAL_MAX ||
      sameAddress.length >= LINES_PER_ADDRESS_MAX
    ) {
      this.#omittedLineCount++
      return
    }
    this.#loggedAddresses.push(event.remoteAddress)
    this.#environment.log.warn(this.#eventName, {
      ...truncateStrings(event),
      omitted: this.#omittedLineCount,
    })
    this.#omittedLineCount = 0
  }
}

function truncateStrings(event: AuditEvent): LogFields {
  return Object.fromEntries(
    Object.entries(event).map(([key, value]) => [
      key,
      typeof value === 'string' ? value.slice(0, STRING_MAX_LENGTH) : value,
    ]),
  )
}
