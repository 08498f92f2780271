// Decides when an ordered partition delivers the key that has waited longest, instead of its lowest offset. Such a turn scatters
// the reads and splits the stored ranges. So turns have a pace, and a fast partition takes none: it reaches every key within seconds.

const TURN_INTERVAL_MS = 100
/** A record that cannot be read holds up those before it for this long at most. */
const TURN_TIMEOUT_MS = 1_000
const WINDOW_MS = 1_000
/** A partition with this many deliveries in a window is fast. */
const FAST_COUNT = 1_000

export class KeyTurns {
  #isSlow = false
  #window: { readonly startMs: number; count: number } | null = null
  #nextTurnAtMs = 0
  #beganAtMs: number | null = null
  #skippedMs = 0

  get isSlow(): boolean {
    return this.#isSlow
  }

  /** Whether the acquisition that begins now is a turn. */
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

  /** Takes no turns for the rest of the window. */
  suspend(): void {
    this.#isSlow = false
  }

  /** Adds the time that a test cluster has skipped. */
  skipTime(skippedMs: number): void {
    this.#skippedMs += skippedMs
  }
}
