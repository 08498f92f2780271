// Distinguishes a slow connection from a dead one. Kernels and proxies buffer megabytes, so only the receiver knows a transfer's progress.
// Downloads are observed directly; uploads through responses, pongs and the receiver's count of received bytes.
// The monitor also keeps a window for each direction: a limit on the bytes in flight, which follows the measured throughput, so that small
// requests do not queue for long behind bulk data. Sent bytes are confirmed once the remote end is known to have received them.
import type { Clock } from '../../../base/clock.ts'
import { TransferWindow } from './transfer-window.ts'

/** The fewest received bytes that count as download progress; fewer may be just frame headers or pongs. */
export const MIN_PROGRESS_BYTES = 1_024
const FRAME_HEADER_BYTES = 14
/** On a slow network, a transfer of this size noticeably delays the messages queued after it. */
export const LARGE_TRANSFER_BYTES = 16 * 1024
/** A connection counts as fast once its limit on incoming bytes in flight reaches this size, which corresponds to 32 MiB/s. */
const FAST_CONNECTION_WINDOW_BYTES = 64 * 1024 * 1024
/** If two throughput measurements are further apart than this, the connection may have been idle in between. */
const THROUGHPUT_SAMPLE_GAP_MAX_MS = 750

interface TransferMonitorOptions {
  readonly clock: Clock
  /** Total bytes received, including those of an incomplete message. */
  readonly receivedBytes: () => number
  /** Returns the ping's correlation id, or null if the connection is closed. */
  readonly sendPing: () => number | null
}

export class TransferMonitor {
  readonly #options: TransferMonitorOptions
  readonly #downloadWindow = new TransferWindow()
  readonly #uploadWindow = new TransferWindow()
  /** For each ping in flight, by correlation id: the total bytes sent up to and including it. */
  readonly #sentBytesByPingId = new Map<number, number>()
  readonly #uploadCapacityWaiters = new Set<() => void>()
  #largeFetchesInFlight = 0
  #sentBytes = 0
  #confirmedSentBytes = 0
  #remoteReceivedBytes = 0
  #lastProgressReportAtMs = Number.NEGATIVE_INFINITY
  #receivedBytesAtMessageEnd: number
  /** Received bytes other than responses. Notifications could arrive forever, so they do not count as progress. */
  #nonResponseBytes = 0
  #receivedBytesAtLastProgress: number
  #lastDownloadPollAtMs = Number.NEGATIVE_INFINITY
  #downloadProgressAtMs = Number.NEGATIVE_INFINITY

  constructor(options: TransferMonitorOptions) {
    this.#options = options
    this.#receivedBytesAtMessageEnd = this.#receivedBytesAtLastProgress = options.receivedBytes()
  }

  get sentBytes(): number {
    return this.#sentBytes
  }

  get confirmedSentBytes(): number {
    return this.#confirmedSentBytes
  }

  get uploadProgressAtMs(): number {
    return this.#lastProgressReportAtMs
  }

  /** Whether even the largest response would arrive within 500 ms, so that there is no need to watch a download's progress. */
  get isDownloadFast(): boolean {
    return this.#downloadWindow.bytes >= FAST_CONNECTION_WINDOW_BYTES
  }

  get hasLargeUploadInFlight(): boolean {
    return this.#sentBytes - this.#confirmedSentBytes >= LARGE_TRANSFER_BYTES
  }

  /** The `maxBytes` for the next fetch: the limit on incoming bytes in flight, divided among the large fetches. */
  get nextFetchMaxBytes(): number {
    const { clock, receivedBytes } = this.#options
    this.#downloadWindow.recordTransferred(receivedBytes(), clock.monotonicMs())
    return Math.max(
      LARGE_TRANSFER_BYTES,
      Math.floor(this.#downloadWindow.bytes / (this.#largeFetchesInFlight + 1)),
    )
  }

  /** Counts a large fetch as in flight until the returned function is called, which lowers `nextFetchMaxBytes` meanwhile. */
  beginLargeFetch(): () => void {
    this.#largeFetchesInFlight++
    return () => void this.#largeFetchesInFlight--
  }

  /** How many more bytes may be sent before earlier ones are confirmed. At 0 or less, wait for `onUploadCapacity`. */
  get uploadCapacityBytes(): number {
    this.#uploadWindow.recordTransferred(this.#confirmedSentBytes, this.#options.clock.monotonicMs())
    return this.#uploadWindow.bytes - (this.#sentBytes - this.#confirmedSentBytes)
  }

  /** Calls back once, when more sent bytes are confirmed or the connection closes. */
  onUploadCapacity(callback: () => void): void {
    this.#uploadCapacityWaiters.add(callback)
    this.#pingIfWindowHalfFull()
  }

  recordSent(bytes: number): void {
    this.#sentBytes += bytes
  }

  /** Called after sending record batches. Their response may be slow or never come, so a ping confirms their arrival. */
  onBatchesSent(): void {
    this.#pingIfWindowHalfFull()
  }

  recordReceived(bytes: number, isRequested: boolean): void {
    this.#receivedBytesAtMessageEnd = this.#options.receivedBytes()
    if (!isRequested) this.#nonResponseBytes += bytes + FRAME_HEADER_BYTES
  }

  confirmDelivered(bytes: number): void {
    if (bytes <= this.#confirmedSentBytes) return
    this.#confirmedSentBytes = Math.min(bytes, this.#sentBytes)
    if (this.#sentBytesByPingId.size > 0) {
      for (const [id, endBytes] of this.#sentBytesByPingId)
        if (endBytes <= bytes) this.#sentBytesByPingId.delete(id)
    }
    if (this.#uploadCapacityWaiters.size > 0) this.wakeUploaders()
  }

  /** Sends a ping. Its pong confirms all bytes sent so far, and arrives after all data that the remote end has already sent. */
  ping(): void {
    const id = this.#options.sendPing()
    if (id !== null) this.#sentBytesByPingId.set(id, this.#sentBytes)
  }

  pongReceived(correlationId: number): void {
    this.confirmDelivered(this.#sentBytesByPingId.get(correlationId) ?? 0)
  }

  /** Handles the remote end's report of its total received bytes. Returns whether that confirms additional bytes. */
  onUploadProgressReport(receivedBytes: number): boolean {
    if (receivedBytes <= Math.max(this.#confirmedSentBytes, this.#remoteReceivedBytes)) return false
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#lastProgressReportAtMs > THROUGHPUT_SAMPLE_GAP_MAX_MS)
      this.#uploadWindow.endSaturation()
    this.#remoteReceivedBytes = receivedBytes
    this.#lastProgressReportAtMs = nowMs
    this.#uploadWindow.recordSaturation(receivedBytes, nowMs)
    this.confirmDelivered(receivedBytes)
    return true
  }

  /** Call regularly while requests are in flight. Returns a lower bound of when response bytes last arrived. */
  pollDownloadProgress(nowMs: number): number {
    const receivedBytes = this.#options.receivedBytes()
    const requestedBytes = receivedBytes - this.#nonResponseBytes
    const hasProgressed = requestedBytes - this.#receivedBytesAtLastProgress >= MIN_PROGRESS_BYTES
    if (hasProgressed) this.#downloadProgressAtMs = this.#lastDownloadPollAtMs
    if (hasProgressed || requestedBytes < this.#receivedBytesAtLastProgress)
      this.#receivedBytesAtLastProgress = requestedBytes
    if (nowMs - this.#lastDownloadPollAtMs > THROUGHPUT_SAMPLE_GAP_MAX_MS)
      this.#downloadWindow.endSaturation()
    if (receivedBytes - this.#receivedBytesAtMessageEnd >= MIN_PROGRESS_BYTES)
      this.#downloadWindow.recordSaturation(receivedBytes, nowMs)
    else this.#downloadWindow.endSaturation()
    this.#lastDownloadPollAtMs = nowMs
    return this.#downloadProgressAtMs
  }

  /** Shrinks both limits on bytes in flight, because a timeout may be the only sign that the network has slowed down. */
  onRequestTimeout(nowMs: number): void {
    this.#downloadWindow.reset(this.#options.receivedBytes(), nowMs)
    this.#uploadWindow.reset(this.#confirmedSentBytes, nowMs)
  }

  wakeUploaders(): void {
    const waiters = [...this.#uploadCapacityWaiters]
    this.#uploadCapacityWaiters.clear()
    for (const callback of waiters) callback()
  }

  #pingIfWindowHalfFull(): void {
    if (
      this.#sentBytesByPingId.size === 0 &&
      this.#sentBytes - this.#confirmedSentBytes >= this.#uploadWindow.bytes / 2
    )
      this.ping()
  }
}
