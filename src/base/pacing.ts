// Computes how long to wait before the next attempt or request: after a failure, under a rate limit, and between requests that overlap.
import { assert } from './assert.ts'

export interface Backoff {
  /** The delay after the first failure. */
  readonly baseMs: number
  readonly maxMs: number
}

/** Doubles with each consecutive failure, counted from 1. */
export function backoffDelayMs({ baseMs, maxMs }: Backoff, failureCount: number): number {
  // Cap the exponent: otherwise the power overflows to Infinity, and 0 * Infinity is NaN.
  return Math.min(maxMs, baseMs * 2 ** Math.min(Math.max(0, failureCount - 1), 30))
}

/** The bucket holds this much time's worth of budget, which limits the burst after an idle period. */
const BURST_WINDOW_MS = 1_000

/**
 * A token bucket for throttles and quotas. While any budget is left, a whole batch may pass and overdraw it, so large batches make progress
 * and the average rate holds. Quotas also use it to count microseconds and connections.
 */
export class ThrottleBudget {
  /** The refill rate; null if unlimited. */
  #bytesPerSecond: number | null = null
  /** Bytes available at `#refilledAtMs`; negative when overdrawn. */
  #availableBytes = 0
  #refilledAtMs = 0

  get hasRateLimit(): boolean {
    return this.#bytesPerSecond !== null
  }

  /** Maximum bytes that one request should fetch for a partition; Infinity if unlimited. */
  get burstBytes(): number {
    return this.#bytesPerSecond === null ? Number.POSITIVE_INFINITY : this.#capacity
  }

  /** Sets the rate: 1 or more, or null for no limit. A negative balance carries over, unless the limit is removed. */
  setRate(bytesPerSecond: number | null, nowMs: number): void {
    assert(bytesPerSecond === null || bytesPerSecond >= 1, 'a rate must be 1 byte per second or more')
    if (bytesPerSecond === this.#bytesPerSecond) return
    const wasLimited = this.hasRateLimit
    this.#refill(nowMs)
    this.#bytesPerSecond = bytesPerSecond
    if (bytesPerSecond === null) return
    this.#availableBytes = wasLimited ? Math.min(this.#availableBytes, this.#capacity) : this.#capacity
    this.#refilledAtMs = nowMs
  }

  charge(bytes: number, nowMs: number): void {
    if (!this.hasRateLimit) return
    this.#refill(nowMs)
    this.#availableBytes -= bytes
  }

  /** Milliseconds until budget is available; 0 if it is now. */
  waitMs(nowMs: number): number {
    if (this.#bytesPerSecond === null) return 0
    this.#refill(nowMs)
    return this.#availableBytes >= 1
      ? 0
      : Math.ceil(((1 - this.#availableBytes) * 1_000) / this.#bytesPerSecond)
  }

  /** Whether the bucket is full. It then behaves like a new one, so the caller may discard it. */
  isFull(nowMs: number): boolean {
    this.#refill(nowMs)
    return this.#availableBytes >= this.#capacity
  }

  get #capacity(): number {
    return ((this.#bytesPerSecond ?? 0) * BURST_WINDOW_MS) / 1_000
  }

  #refill(nowMs: number): void {
    const elapsedMs = Math.max(0, nowMs - this.#refilledAtMs)
    this.#refilledAtMs = nowMs
    if (this.#bytesPerSecond === null) return
    this.#availableBytes = Math.min(
      this.#capacity,
      this.#availableBytes + (elapsedMs * this.#bytesPerSecond) / 1_000,
    )
  }
}

/** If the usual time is this multiple of the shortest, a disk or a CPU is the limit, and more messages would only slow it down. */
const SLOWDOWN_MAX = 3
/**
 * Detects that the network route has become longer, which the shortest sample alone would never show. Queueing makes times vary, so steady
 * long times count as a new distance: `samples` in a row, each at least `minMs`, and all within a factor of `spread`.
 */
const NEW_ROUTE = { samples: 12, minMs: 10, spread: 1.25 } as const

/**
 * The measured times of one kind of exchange (a request and its response) with one other party. They help a sender decide whether to
 * overlap its requests, or to wait for a response and send a larger batch. The time of an exchange has two parts:
 * - Distance is the latency of the network, estimated by the shortest sample. Overlapping exchanges can hide it.
 * - Work is the rest, which is spent on a disk or a CPU. Only larger batches reduce it.
 */
export class ResponseTimes {
  /** The estimate of the distance; Infinity before the first sample. */
  shortestMs: number = Number.POSITIVE_INFINITY
  /** The median of the last three samples, which ignores a single pause. */
  usualMs: number = Number.POSITIVE_INFINITY
  #lastMs: number | null = null
  #beforeLastMs: number | null = null
  readonly #steadyRun = { count: 0, minMs: 0, maxMs: 0 }

  /** Whether the distance takes at least `minMs`, and a large part of the time. */
  isDistant(minMs: number): boolean {
    return this.shortestMs >= minMs && this.usualMs < SLOWDOWN_MAX * this.shortestMs
  }

  /**
   * The time to leave between the starts of two exchanges. It is long enough that they do not queue up at the other end, and that no more
   * than about `overlapMax` are in flight at once.
   */
  gapMs(overlapMax: number): number {
    return Math.ceil(Math.max(this.shortestMs / overlapMax, this.usualMs - this.shortestMs))
  }

  add(sampleMs: number): void {
    const lastMs = this.#lastMs ?? sampleMs
    const beforeLastMs = this.#beforeLastMs ?? sampleMs
    this.usualMs = Math.max(
      Math.min(lastMs, beforeLastMs),
      Math.min(Math.max(lastMs, beforeLastMs), sampleMs),
    )
    this.shortestMs = Math.min(this.shortestMs, sampleMs)
    this.#beforeLastMs = lastMs
    this.#lastMs = sampleMs
    this.#followRoute(sampleMs)
  }

  #followRoute(sampleMs: number): void {
    const run = this.#steadyRun
    run.minMs = Math.min(run.minMs, sampleMs)
    run.maxMs = Math.max(run.maxMs, sampleMs)
    if (run.maxMs > NEW_ROUTE.spread * run.minMs) {
      run.count = 0
      run.minMs = run.maxMs = sampleMs
    }
    const isLonger = run.minMs >= Math.max(NEW_ROUTE.minMs, NEW_ROUTE.spread * this.shortestMs)
    if (++run.count >= NEW_ROUTE.samples && isLonger) this.shortestMs = run.minMs
  }
}
