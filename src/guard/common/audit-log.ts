// This room has what logins, rules and quotas share.
import type { Clock } from '../../base/clock.ts'
import type { Log, LogFields } from '../../base/log.ts'

/** Strangers cause refusals at will, so each event gets this many lines in an interval (SEC-53). */
const LINES_MAX = 20
/** One address gets only some of them, so that its flood does not hide the others. */
const LINES_PER_ADDRESS_MAX = 5
const INTERVAL_MS = 10_000
/** Longer than the name of any topic. */
const STRING_MAX_LENGTH = 300

interface AuditEvent {
  readonly protocol: 'native' | 'kafka' | 'http'
  /** Without the port, which changes with each connection. */
  readonly remoteAddress: string
}

export interface FailedLogin extends AuditEvent {
  /** The name that the client gave, if it came so far. Never a password or a token. */
  readonly user: string | null
  readonly mechanism: string
  readonly reason: string
}

export interface DeniedOperation extends AuditEvent {
  readonly principal: string
  readonly api: string
  readonly operation: string
  readonly resource: string
  readonly resourceName: string
}

/** Logs and counts the refusals of one node. */
export class AuditLog {
  readonly #logins: EventLog
  readonly #operations: EventLog

  constructor(environment: Environment) {
    this.#logins = new EventLog('login-refused', environment)
    this.#operations = new EventLog('operation-refused', environment)
  }

  get refusedLogins(): number {
    return this.#logins.count
  }

  get refusedOperations(): number {
    return this.#operations.count
  }

  loginFailed(event: FailedLogin): void {
    this.#logins.add(event)
  }

  operationDenied(event: DeniedOperation): void {
    this.#operations.add(event)
  }
}

interface Environment {
  readonly clock: Clock
  readonly log: Log
}

/** The lines of one event. Each tells in `omitted` how many were left out before it. */
class EventLog {
  count = 0
  readonly #name: string
  readonly #environment: Environment
  /** The address of each line of this interval. */
  #addresses: string[] = []
  #endMs = Number.NEGATIVE_INFINITY
  #omitted = 0

  constructor(name: string, environment: Environment) {
    this.#name = name
    this.#environment = environment
  }

  add(event: AuditEvent): void {
    this.count++
    const nowMs = this.#environment.clock.monotonicMs()
    if (nowMs >= this.#endMs) {
      this.#endMs = nowMs + INTERVAL_MS
      this.#addresses = []
    }
    const sameAddress = this.#addresses.filter((address) => address === event.remoteAddress)
    if (this.#addresses.length >= LINES_MAX || sameAddress.length >= LINES_PER_ADDRESS_MAX) {
      this.#omitted++
      return
    }
    this.#addresses.push(event.remoteAddress)
    this.#environment.log.warn(this.#name, { ...truncateStrings(event), omitted: this.#omitted })
    this.#omitted = 0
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
