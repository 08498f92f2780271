// Distinguishes a slow link from a dead one. Kernels and proxies buffer megabytes, so only the receiver knows a transfer's
// progress. Downloads are observed directly; upload progress is inferred from responses, pongs and progress reports.
import type { Clock } from '../../base/clock.ts'
import { TransferWindow } from './transfer-window.ts'

/** The minimum that counts as progress; fewer bytes may be just frame headers or pongs. */
export const PROGRESS_BYTES = 1_024
const FRAME_HEADER_BYTES = 14
/** On a slow link, a transfer of this size noticeably delays the messages queued after it. */
export const LARGE_TRANSFER_BYTES = 16 * 1024
/** The transfer window of a link that counts as fast (32 MiB/s). */
const FAST_WINDOW_BYTES = 64 * 1024 * 1024
/** If two progress measurements are further apart than this, the link may have been idle in between. */
const OBSERVATION_GAP_MAX_MS = 750

export interface LinkMonitorOptions {
  readonly clock: Clock
  /** Total bytes received, including those of an incomplete message. */
  readonly receivedBytes: () => number
  /** @returns the correlation id that `pongReceived` will get; null if the connection is closed */
  readonly sendPing: () => number | null
}

export class LinkMonitor {
  readonly #options: LinkMonitorOptions
  readonly #download = new TransferWindow()
  readonly #upload = new TransferWindow()
  /** `sentBytes` after each outstanding ping, by correlation id, oldest first. */
  readonly #pings = new Map<number, number>()
  readonly #uploadWaiters = new Set<() => void>()
  #downloads = 0
  #sentBytes = 0
  #confirmedBytes = 0
  #reportedBytes = 0
  #reportedAtMs = Number.NEGATIVE_INFINITY
  /** `receivedBytes` at the end of the last complete message. */
  #bytesAtMessage: number
  /** Received bytes other than responses. Notifications could arrive forever, so they do not count as progress. */
  #unrequestedBytes = 0
  #bytesAtProgress: number
  #polledAtMs = Number.NEGATIVE_INFINITY
  #downloadedAtMs = Number.NEGATIVE_INFINITY

  constructor(options: LinkMonitorOptions) {
    this.#options = options
    this.#bytesAtMessage = this.#bytesAtProgress = options.receivedBytes()
  }

  get sentBytes(): number {
    return this.#sentBytes
  }

  /** The part of `sentBytes` that is known to have arrived. */
  get confirmedBytes(): number {
    return this.#confirmedBytes
  }

  get uploadProgressAtMs(): number {
    return this.#reportedAtMs
  }

  /** Whether even the largest response would arrive within 500 ms, so that download progress need not be visible. */
  get isDownloadFast(): boolean {
    return this.#download.bytes >= FAST_WINDOW_BYTES
  }

  get isUploading(): boolean {
    return this.#sentBytes - this.#confirmedBytes >= LARGE_TRANSFER_BYTES
  }

  /** The `maxBytes` for the next fetch: an equal share of the download window among the large fetches in flight. */
  get downloadShareBytes(): number {
    const { clock, receivedBytes } = this.#options
    this.#download.transferred(receivedBytes(), clock.monotonicMs())
    return Math.max(LARGE_TRANSFER_BYTES, Math.floor(this.#download.bytes / (this.#downloads + 1)))
  }

  /** Registers a fetch that is likely to fill its share of the window. @returns a function to call when it completes */
  beginDownload(): () => void {
    this.#downloads++
    return () => void this.#downloads--
  }

  /** Free bytes in the upload window; negative after a large message. At 0 or less, wait for `onUploadCapacity`. */
  get uploadCapacityBytes(): number {
    this.#upload.transferred(this.#confirmedBytes, this.#options.clock.monotonicMs())
    return this.#upload.bytes - (this.#sentBytes - this.#confirmedBytes)
  }

  /** Calls back once, when more sent bytes are confirmed or the connection closes. */
  onUploadCapacity(callback: () => void): void {
    this.#uploadWaiters.add(callback)
    this.#pingIfHalfFull()
  }

  sent(bytes: number): void {
    this.#sentBytes += bytes
  }

  /** Called after sending bulk data. Its response may be slow or never come, so a ping confirms its arrival. */
  payloadSent(): void {
    this.#pingIfHalfFull()
  }

  received(bytes: number, isRequested: boolean): void {
    this.#bytesAtMessage = this.#options.receivedBytes()
    if (!isRequested) this.#unrequestedBytes += bytes + FRAME_HEADER_BYTES
  }

  /** Records that the remote end has received the first `bytes` bytes sent. */
  confirm(bytes: number): void {
    if (bytes <= this.#confirmedBytes) return
    this.#confirmedBytes = Math.min(bytes, this.#sentBytes)
    if (this.#pings.size > 0) {
      for (const [id, endBytes] of this.#pings) if (endBytes <= bytes) this.#pings.delete(id)
    }
    if (this.#uploadWaiters.size > 0) this.wakeUploaders()
  }

  /** Sends a ping. Its pong arrives after all data that either end has sent so far. */
  ping(): void {
    const id = this.#options.sendPing()
    if (id !== null) this.#pings.set(id, this.#sentBytes)
  }

  pongReceived(correlationId: number): void {
    this.confirm(this.#pings.get(correlationId) ?? 0)
  }

  /** Handles a progress report for a partly received message. @returns whether it confirms additional bytes */
  progressReported(receivedBytes: number): boolean {
    if (receivedBytes <= Math.max(this.#confirmedBytes, this.#reportedBytes)) return false
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#reportedAtMs > OBSERVATION_GAP_MAX_MS) this.#upload.drained()
    this.#reportedBytes = receivedBytes
    this.#reportedAtMs = nowMs
    this.#upload.saturated(receivedBytes, nowMs)
    this.confirm(receivedBytes)
    return true
  }

  /**
   * Call regularly while requests are in flight.
   * @returns a lower bound of when response bytes last arrived
   */
  poll(nowMs: number): number {
    const receivedBytes = this.#options.receivedBytes()
    const requestedBytes = receivedBytes - this.#unrequestedBytes
    const hasProgressed = requestedBytes - this.#bytesAtProgress >= PROGRESS_BYTES
    if (hasProgressed) this.#downloadedAtMs = this.#polledAtMs
    if (hasProgressed || requestedBytes < this.#bytesAtProgress) this.#bytesAtProgress = requestedBytes
    if (nowMs - this.#polledAtMs > OBSERVATION_GAP_MAX_MS) this.#download.drained()
    if (receivedBytes - this.#bytesAtMessage >= PROGRESS_BYTES) this.#download.saturated(receivedBytes, nowMs)
    else this.#download.drained()
    this.#polledAtMs = nowMs
    return this.#downloadedAtMs
  }

  /** Resets both transfer windows after a request timeout, which may be the only sign that the link has slowed down. */
  timedOut(nowMs: number): void {
    this.#download.reset(this.#options.receivedBytes(), nowMs)
    this.#upload.reset(this.#confirmedBytes, nowMs)
  }

  wakeUploaders(): void {
    const waiters = [...this.#uploadWaiters]
    this.#uploadWaiters.clear()
    for (const callback of waiters) callback()
  }

  #pingIfHalfFull(): void {
    if (this.#pings.size === 0 && this.#sentBytes - this.#confirmedBytes >= this.#upload.bytes / 2)
      this.ping()
  }
}
