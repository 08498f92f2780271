import type { Clock } from './clock.ts'
import type { Log, LogFields } from './log.ts'

const INTERVAL_MS = 10_000

/** Rate-limits warnings that unauthenticated clients can trigger: one per INTERVAL_MS for each kind (SEC-53). */
export class RateLimitedLog {
  readonly #clock: Clock
  readonly #log: Log
  readonly #nextAllowedMs = new Map<string, number>()

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = clock
    this.#log = log
  }

  /**
   * @param kind the rate-limit key; must come from a fixed set, never from input
   * @returns whether the warning was logged
   */
  warn(event: string, fields: LogFields, kind: string = event): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < (this.#nextAllowedMs.get(kind) ?? nowMs)) return false
    this.#nextAllowedMs.set(kind, nowMs + INTERVAL_MS)
    this.#log.warn(event, fields)
    return true
  }
}
