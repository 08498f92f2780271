// Tracks how long the controller and the coordinators have recently taken to commit a change and respond. On a slow cluster, the timeouts
// of such requests grow with that time. All calls of a client share it, so that a new call need not time out first to learn it.
import { AdaptiveTimeout } from '../../base/async/adaptive-timeout.ts'
import type { Clock } from '../../base/clock.ts'

export class CommitTimes {
  readonly #clock: Clock
  /** Sets the timeout of each attempt, and also learns from the attempts that time out. */
  readonly #attempts: AdaptiveTimeout
  /** Learns only from the attempts that succeed. */
  readonly #responses: AdaptiveTimeout

  constructor(clock: Clock) {
    this.#clock = clock
    this.#attempts = new AdaptiveTimeout(clock)
    this.#responses = new AdaptiveTimeout(clock)
  }

  /** Makes one attempt, with a timeout of at least `minMs`. */
  async attempt<T>(minMs: number, request: (timeoutMs: number) => Promise<T>): Promise<T> {
    const startedAtMs = this.#clock.monotonicMs()
    const response = await this.#attempts.run(minMs, request)
    this.#responses.recordSince(startedAtMs)
    return response
  }

  /** Enough time for this many requests in a row. Only successful ones count, so an outage extends no deadline. */
  timeForMs(requestCount: number): number {
    return requestCount * this.#responses.atLeast(0)
  }
}
