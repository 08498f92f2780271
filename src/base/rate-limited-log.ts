import type { Clock } from './clock.ts'
import type { Log, LogFields } from './log.ts'

const INTERVAL_MS = 10_000

/** Rate-limits warnings that unauthenticated clients can trigger: `linesMax` per INTERVAL_MS for each kind (SEC-53). */
export class RateLimitedLog {
  readonly #clock: Clock
  readonly #log: Log
  readonly #linesMax: number
  readonly #intervals = new Map<string, { readonly endMs: number; lines: number }>()

  constructor({ clock, log }: { readonly clock: Clock; readonly log: Log }, linesMax = 1) {
    this.#clock = clock
    this.#log = log
    this.#linesMax = linesMax
  }

  /**
   * @param kind the rate-limit key; must come from a fixed set, never from input
   * @returns whether the warning was logged
   */
  warn(event: string, fields: LogFields, kind: string = event): boolean {
    const nowMs = this.#clock.monotonicMs()
    let interval = this.#intervals.get(kind)
    if (interval === undefined || nowMs >= interval.endMs) {
      interval = { endMs: nowMs + INTERVAL_MS, lines: 0 }
      this.#intervals.set(kind, interval)
    }
    if (interval.lines >= this.#linesMax) return false
    interval.lines++
    this.#log.warn(event, fields)
    return true
  }
}
