// Keeps one busy key from starving the other keys in a partition of an ordered queue.
// Such a partition normally delivers the ready record with the lowest offset, so a key with a long backlog is served again and again. In a
// "turn", the partition starts instead with the ready record that has waited longest. This class decides when a turn is due.
// Turns have a cost: they scatter the reads over the log, and split the ranges of offsets that the queue stores. So they are spaced out,
// and only a slow partition takes them. A fast partition reaches every key within seconds anyway.

/** The shortest time from the start of one turn to the start of the next. */
const TURN_INTERVAL_MS = 100
/** If the record of a turn cannot be read, the records at lower offsets wait for it at most this long. */
const TURN_TIMEOUT_MS = 1_000
/** Deliveries are counted in periods of this length, to tell a slow partition from a fast one. */
const WINDOW_MS = 1_000
/** A partition is fast if it delivers at least this number of records within `WINDOW_MS`. */
const FAST_COUNT = 1_000

export class KeyTurns {
  #isSlow = false
  #window: { readonly startMs: number; count: number } | null = null
  #nextTurnAtMs = 0
  /** When the current turn began; null if no turn is in progress. The next delivery ends the turn. */
  #beganAtMs: number | null = null
  #skippedMs = 0

  /** Whether the partition delivers so few records that it takes turns. */
  get isSlow(): boolean {
    return this.#isSlow
  }

  /** Call before records are acquired for a worker. Returns true if that acquisition is a turn. */
  begin(monotonicMs: number): boolean {
    const nowMs = monotonicMs + this.#skippedMs
    if (this.#window === null || nowMs >= this.#window.startMs + WINDOW_MS) {
      this.#isSlow = this.#window !== null && this.#window.count < FAST_COUNT
      this.#window = { startMs: nowMs, count: 0 }
    }
    if (!this.#isSlow || nowMs < this.#nextTurnAtMs) return false
    this.#beganAtMs ??= nowMs
    return nowMs < this.#beganAtMs + TURN_TIMEOUT_MS
  }

  onDelivered(count: number): void {
    if (this.#window === null) return
    this.#window.count += count
    if (this.#window.count >= FAST_COUNT) this.#isSlow = false
    if (this.#beganAtMs !== null) this.#nextTurnAtMs = this.#beganAtMs + TURN_INTERVAL_MS
    this.#beganAtMs = null
  }

  /** Stops the turns until the next period of counting begins. */
  suspend(): void {
    this.#isSlow = false
  }

  /** Adds the time that a test cluster has skipped. */
  skipTime(skippedMs: number): void {
    this.#skippedMs += skippedMs
  }
}
