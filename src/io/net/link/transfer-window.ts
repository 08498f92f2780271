/** The window holds what the link transfers in this time, which bounds how long heartbeats queue behind bulk data. */
const WINDOW_TRANSFER_TIME_MS = 2_000
/** Minimum duration of a rate sample, so that a burst absorbed by a buffer has little effect. */
const SAMPLE_MS = 1_000
/** The sampling period until the network first saturates; short, so that the window can grow eightfold per round trip. */
const STARTUP_SAMPLE_MS = 250
/** The initial limit on bytes in flight: one second at 2 Mbit/s. A fast network outgrows it in a few round trips. */
const INITIAL_WINDOW_BYTES = 256 * 1024
const MIN_WINDOW_BYTES = 32 * 1024

/**
 * Limits the bytes in flight in one direction of a connection, like a congestion window, so that small requests do not queue for long
 * behind bulk data. The window grows with the measured throughput. It shrinks when the network is saturated or after `reset`, but not when
 * the connection is idle or the broker is slow.
 */
export class TransferWindow {
  #windowBytes = INITIAL_WINDOW_BYTES
  #sampleStartMs = Number.NEGATIVE_INFINITY
  #sampleStartBytes = 0
  #sampleMinMs = STARTUP_SAMPLE_MS
  /** When the network became the bottleneck; null while it is not. */
  #saturationStart: { readonly sinceMs: number; readonly totalBytes: number } | null = null

  get bytes(): number {
    return this.#windowBytes
  }

  /** @param totalBytes all bytes transferred so far */
  recordTransferred(totalBytes: number, nowMs: number): void {
    const elapsedMs = nowMs - this.#sampleStartMs
    const bytes = windowBytesAtRate(
      totalBytes - this.#sampleStartBytes,
      Math.max(this.#sampleMinMs, elapsedMs),
    )
    this.#windowBytes = Math.max(this.#windowBytes, bytes)
    if (elapsedMs >= SAMPLE_MS) this.#startSample(totalBytes, nowMs)
  }

  /** Call this while a message is partly transferred. If that lasts for SAMPLE_MS, the measured rate is the link's capacity. */
  recordSaturation(totalBytes: number, nowMs: number): void {
    this.#saturationStart ??= { sinceMs: nowMs, totalBytes }
    const elapsedMs = nowMs - this.#saturationStart.sinceMs
    if (elapsedMs < SAMPLE_MS) return
    this.#sampleMinMs = SAMPLE_MS
    this.#windowBytes = Math.max(
      MIN_WINDOW_BYTES,
      windowBytesAtRate(totalBytes - this.#saturationStart.totalBytes, elapsedMs),
    )
    this.#saturationStart = { sinceMs: nowMs, totalBytes }
    this.#startSample(totalBytes, nowMs)
  }

  endSaturation(): void {
    this.#saturationStart = null
  }

  reset(totalBytes: number, nowMs: number): void {
    this.#windowBytes = Math.min(this.#windowBytes, INITIAL_WINDOW_BYTES)
    this.#startSample(totalBytes, nowMs)
  }

  #startSample(totalBytes: number, nowMs: number): void {
    this.#sampleStartMs = nowMs
    this.#sampleStartBytes = totalBytes
  }
}

function windowBytesAtRate(bytes: number, elapsedMs: number): number {
  return Math.floor((bytes * WINDOW_TRANSFER_TIME_MS) / elapsedMs)
}
