// Tells a slow link from a dead one. Kernels and proxies buffer megabytes, so only the receiver knows how far a transfer has come:
// this end watches the bytes that arrive, and learns about the bytes that it sent from responses, pongs and progress reports.
import type { Clock } from '../../base/clock.ts'
import { TransferWindow } from './transfer-window.ts'

/** From this number of bytes on, they are data and not the heads of frames or pongs. */
export const PROGRESS_BYTES = 1_024
/** The largest head of a WebSocket frame. */
const FRAME_HEAD_BYTES = 14
/** A transfer of this size delays what is queued behind it on a slow link. */
export const LARGE_TRANSFER_BYTES = 16 * 1024
/** The window of a link of 32 MiB/s. */
const FAST_WINDOW_BYTES = 64 * 1024 * 1024
/** Between two observations that are further apart, the link may have been idle. */
const OBSERVATION_GAP_MAX_MS = 750

export interface LinkMonitorOptions {
  readonly clock: Clock
  /** All bytes received so far, including those of an unfinished message. */
  readonly receivedBytes: () => number
  /** Sends a ping that `pongReceived` will follow. @returns its correlation id; null if the connection is closed */
  readonly sendPing: () => number | null
}

export class LinkMonitor {
  readonly #options: LinkMonitorOptions
  readonly #download = new TransferWindow()
  readonly #upload = new TransferWindow()
  /** Where each unanswered ping ends in the sent bytes, by correlation id, the oldest first. */
  readonly #pings = new Map<number, number>()
  readonly #uploadWaiters = new Set<() => void>()
  #downloads = 0
  #sentBytes = 0
  #confirmedBytes = 0
  #reportedBytes = 0
  #reportedAtMs = Number.NEGATIVE_INFINITY
  /** The received bytes when the last whole message had arrived. */
  #bytesAtMessage: number
  /** Bytes of messages that no request waits for. They could flow for ever, so they are no progress. */
  #unrequestedBytes = 0
  #bytesAtProgress: number
  #polledAtMs = Number.NEGATIVE_INFINITY
  #downloadedAtMs = Number.NEGATIVE_INFINITY

  constructor(options: LinkMonitorOptions) {
    this.#options = options
    this.#bytesAtMessage = this.#bytesAtProgress = options.receivedBytes()
  }

  /** The bytes of all messages sent. */
  get sentBytes(): number {
    return this.#sentBytes
  }

  /** The part of `sentBytes` that is known to have arrived. */
  get confirmedBytes(): number {
    return this.#confirmedBytes
  }

  /** When the other end last reported progress with a message that was arriving slowly. */
  get uploadProgressAtMs(): number {
    return this.#reportedAtMs
  }

  /** Whether the largest response arrives within half a second, so that its progress need not be seen. */
  get isDownloadFast(): boolean {
    return this.#download.bytes >= FAST_WINDOW_BYTES
  }

  get isUploading(): boolean {
    return this.#sentBytes - this.#confirmedBytes >= LARGE_TRANSFER_BYTES
  }

  /** The bytes that the response to a further fetch should have: the window is shared with the bulk downloads in flight. */
  get downloadShareBytes(): number {
    const { clock, receivedBytes } = this.#options
    this.#download.carried(receivedBytes(), clock.monotonicMs())
    return Math.max(LARGE_TRANSFER_BYTES, Math.floor(this.#download.bytes / (this.#downloads + 1)))
  }

  /** A fetch was sent that is likely to fill its share. @returns ends it */
  beginDownload(): () => void {
    this.#downloads++
    return () => void this.#downloads--
  }

  /** The bytes that bulk senders may add before they wait for `onUploadRoom`. Negative after a large message. */
  get uploadRoomBytes(): number {
    this.#upload.carried(this.#confirmedBytes, this.#options.clock.monotonicMs())
    return this.#upload.bytes - (this.#sentBytes - this.#confirmedBytes)
  }

  /** Calls back once, when more bytes are known to have arrived or the connection has closed. */
  onUploadRoom(callback: () => void): void {
    this.#uploadWaiters.add(callback)
    this.#pingIfHalfFull()
  }

  sent(bytes: number): void {
    this.#sentBytes += bytes
  }

  /** Bulk data was sent. Its response may take long or never come, so a ping finds out when it has arrived. */
  payloadSent(): void {
    this.#pingIfHalfFull()
  }

  /** A whole message has arrived. */
  received(bytes: number, isRequested: boolean): void {
    this.#bytesAtMessage = this.#options.receivedBytes()
    if (!isRequested) this.#unrequestedBytes += bytes + FRAME_HEAD_BYTES
  }

  /** The other end has received the sent bytes up to here. */
  confirm(bytes: number): void {
    if (bytes <= this.#confirmedBytes) return
    this.#confirmedBytes = Math.min(bytes, this.#sentBytes)
    if (this.#pings.size > 0) {
      for (const [id, endBytes] of this.#pings) if (endBytes <= bytes) this.#pings.delete(id)
    }
    if (this.#uploadWaiters.size > 0) this.wakeUploaders()
  }

  /** Its pong arrives after all that both ends have sent so far. */
  ping(): void {
    const id = this.#options.sendPing()
    if (id !== null) this.#pings.set(id, this.#sentBytes)
  }

  pongReceived(correlationId: number): void {
    this.confirm(this.#pings.get(correlationId) ?? 0)
  }

  /** The other end is in the middle of a message. @returns whether it has received more than was known */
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
   * Call it regularly while requests are in flight.
   * @returns a time at which responses were still arriving: the poll before the one that saw them, so that it is never too late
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

  /** A request has timed out. If the link hides its progress, that is the only sign that it has become slow. */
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
