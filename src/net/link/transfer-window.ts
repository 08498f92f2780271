// This room measures the link under a connection: whether bytes are moving, and how many may be in flight.

/** The window holds what the link carries in this time. Heartbeats and commits wait about as long behind bulk data. */
const WINDOW_MS = 2_000
/** A rate is measured over at least this time, so that a burst which a buffer absorbed counts for little. */
const SAMPLE_MS = 1_000
/** Until the link has been the bottleneck once, a shorter time lets the window grow eightfold in each round trip. */
const STARTUP_SAMPLE_MS = 250
/** One second on a link of 2 Mbit/s. A fast link leaves this size behind within a few round trips. */
const INITIAL_BYTES = 256 * 1024
const MIN_BYTES = 32 * 1024

/**
 * The bytes that may be in flight in one direction of a connection. The window grows with the bytes that the link has carried. It
 * shrinks only when the link was seen to be the bottleneck, so neither a pause nor a slow broker makes it smaller.
 */
export class TransferWindow {
  #bytes = INITIAL_BYTES
  #sampleStartMs = Number.NEGATIVE_INFINITY
  #sampleStartBytes = 0
  #sampleMinMs = STARTUP_SAMPLE_MS
  /** Since when the link has been busy with unfinished messages; null if it is not. */
  #saturated: { readonly sinceMs: number; readonly totalBytes: number } | null = null

  get bytes(): number {
    return this.#bytes
  }

  /** @param totalBytes all bytes that have crossed the link so far */
  carried(totalBytes: number, nowMs: number): void {
    const elapsedMs = nowMs - this.#sampleStartMs
    const bytes = windowAtRate(totalBytes - this.#sampleStartBytes, Math.max(this.#sampleMinMs, elapsedMs))
    this.#bytes = Math.max(this.#bytes, bytes)
    if (elapsedMs >= SAMPLE_MS) this.#startSample(totalBytes, nowMs)
  }

  /** A message was seen half way. If that goes on, the rate of this time is all that the link can do. */
  saturated(totalBytes: number, nowMs: number): void {
    this.#saturated ??= { sinceMs: nowMs, totalBytes }
    const elapsedMs = nowMs - this.#saturated.sinceMs
    if (elapsedMs < SAMPLE_MS) return
    this.#sampleMinMs = SAMPLE_MS
    this.#bytes = Math.max(MIN_BYTES, windowAtRate(totalBytes - this.#saturated.totalBytes, elapsedMs))
    this.#saturated = { sinceMs: nowMs, totalBytes }
    this.#startSample(totalBytes, nowMs)
  }

  /** The link has caught up. */
  drained(): void {
    this.#saturated = null
  }

  /** Forgets that the link was fast. */
  reset(totalBytes: number, nowMs: number): void {
    this.#bytes = Math.min(this.#bytes, INITIAL_BYTES)
    this.#startSample(totalBytes, nowMs)
  }

  #startSample(totalBytes: number, nowMs: number): void {
    this.#sampleStartMs = nowMs
    this.#sampleStartBytes = totalBytes
  }
}

function windowAtRate(bytes: number, elapsedMs: number): number {
  return Math.floor((bytes * WINDOW_MS) / elapsedMs)
}
