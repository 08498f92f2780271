// A broker can *push* further responses to a distant fetcher, without waiting for its next request (ADR 105). This class decides
// whether that helps the fetcher of one session, and how far apart the pushes are. Its main input is the *fetch cycle*: the time
// from a response to the request that follows it.
import { ResponseTimes } from '../../base/response-times.ts'

/** Timers are no finer than this, so with a shorter cycle the next fetch arrives before a push could be sent. */
const DISTANCE_MIN_MS = 1
const PUSHES_PER_ROUND_TRIP_MAX = 32
/** A fetcher that stays away for this many cycles has no use for more records. */
const WINDOW_CYCLES = 4

export class PushPacing {
  #requestCount = 0
  #responseCount = 0
  /** The number of the last response whose cycle is measured. */
  #measuredResponse = 0
  /** When the last two responses were sent, by the parity of their number. */
  readonly #sentAtMs = [0, 0]
  #lastRecordsAtMs = Number.NEGATIVE_INFINITY
  #earlierRecordsAtMs = Number.NEGATIVE_INFINITY
  readonly #cycles = new ResponseTimes()

  get isUseful(): boolean {
    return this.#cycles.isDistant(DISTANCE_MIN_MS)
  }

  /** The pause between two pushes. */
  get gapMs(): number {
    return this.#cycles.gapMs(PUSHES_PER_ROUND_TRIP_MAX)
  }

  /** For how long the broker goes on pushing without a further request. */
  get windowMs(): number {
    return Math.ceil(WINDOW_CYCLES * this.#cycles.usualMs)
  }

  /** Whether a window that stands for this long saves requests: several cycles fit into it, and records have just followed each other closely. */
  savesRequests(standingMs: number, nowMs: number): boolean {
    return this.windowMs <= standingMs && nowMs - this.#earlierRecordsAtMs <= standingMs / WINDOW_CYCLES
  }

  /** Call for each response and each push that has records. */
  onRecords(nowMs: number): void {
    this.#earlierRecordsAtMs = this.#lastRecordsAtMs
    this.#lastRecordsAtMs = nowMs
  }

  /**
   * @param fetchesInFlight the fetcher's earlier requests that had no response yet when it sent this one; null if it does not say
   * @param heldMs for how long the fetcher held the request back on purpose
   */
  onRequest(fetchesInFlight: number | null, nowMs: number, heldMs = 0): void {
    const earlierCount = this.#requestCount++
    if (fetchesInFlight === null) return
    // `received` is the number of responses that the fetcher had when it sent this request, so the request ends the cycle of the last of
    // them. `age` counts the responses that were sent since. Each response is measured once, and only the last two have their times kept.
    const received = earlierCount - fetchesInFlight
    const age = this.#responseCount - received
    if (received <= this.#measuredResponse || age < 0 || age > 1) return
    this.#measuredResponse = received
    this.#cycles.add(Math.max(0, nowMs - heldMs - this.#sentAtMs[received % 2]!))
  }

  onResponse(nowMs: number): void {
    this.#sentAtMs[++this.#responseCount % 2] = nowMs
  }
}
