// Distinguishes a slow connection from a dead one. Kernels and proxies buffer megabytes, so only the receiver knows a transfer's progress.
// A connection's `TransferMonitor` observes downloads directly, and uploads through responses, pongs and the receiver's count of received
// bytes. Sent bytes are confirmed once the remote end is known to have received them. The monitor also keeps a `TransferWindow` for each
// direction. All messages of the connection pass through its `MessagePipe`, which adds the pings and reports that the monitor needs.
import type { Clock } from '../../base/clock.ts'
import type { Wire } from '../../base/schema.ts'
import { decodeWire } from '../../formats/protocol/wire/codec.ts'
import {
  CONTROL_MESSAGE_API_KEY,
  chunksFollowSchema,
  encodeFrame,
  FRAME_KIND,
  type Frame,
  pingSchema,
  progressReportSchema,
} from '../../formats/protocol/wire/frame.ts'
import { VltavaError } from '../../model/errors.ts'
import { KEEPALIVE_INTERVAL_MS } from '../../model/limits.ts'
import { EARLY_HELLO_SUBPROTOCOL } from './early-hello.ts'
import type { Channel, LivenessSignals } from './transport.ts'

/** The fewest received bytes that count as download progress; fewer may be just frame headers or pongs. */
export const MIN_PROGRESS_BYTES = 1_024
const FRAME_HEADER_BYTES = 14
/** On a slow network, a transfer of this size noticeably delays the messages queued after it. */
export const LARGE_TRANSFER_BYTES = 16 * 1024
/** A connection counts as fast once its limit on incoming bytes in flight reaches this size, which corresponds to 32 MiB/s. */
const FAST_CONNECTION_WINDOW_BYTES = 64 * 1024 * 1024
/** If two throughput measurements are further apart than this, the connection may have been idle in between. */
const THROUGHPUT_SAMPLE_GAP_MAX_MS = 750

export class TransferMonitor {
  readonly #clock: Clock
  /** Total bytes received, including those of an incomplete message. */
  readonly #receivedBytes: () => number
  /** Returns the ping's correlation id, or null if the connection is closed. */
  readonly #sendPing: () => number | null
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

  constructor(clock: Clock, receivedBytes: () => number, sendPing: () => number | null) {
    this.#clock = clock
    this.#receivedBytes = receivedBytes
    this.#sendPing = sendPing
    this.#receivedBytesAtMessageEnd = this.#receivedBytesAtLastProgress = receivedBytes()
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
    this.#downloadWindow.recordTransferred(this.#receivedBytes(), this.#clock.monotonicMs())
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
    this.#uploadWindow.recordTransferred(this.#confirmedSentBytes, this.#clock.monotonicMs())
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

  /** Called for each complete message. Unless it is a response (`isRequested`), its bytes do not count as download progress. */
  recordReceived(bytes: number, isRequested: boolean): void {
    this.#receivedBytesAtMessageEnd = this.#receivedBytes()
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
    const id = this.#sendPing()
    if (id !== null) this.#sentBytesByPingId.set(id, this.#sentBytes)
  }

  pongReceived(correlationId: number): void {
    this.confirmDelivered(this.#sentBytesByPingId.get(correlationId) ?? 0)
  }

  /** Handles the remote end's report of its total received bytes. Returns whether that confirms additional bytes. */
  onUploadProgressReport(receivedBytes: number): boolean {
    if (receivedBytes <= Math.max(this.#confirmedSentBytes, this.#remoteReceivedBytes)) return false
    const nowMs = this.#clock.monotonicMs()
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
    const receivedBytes = this.#receivedBytes()
    const requestedBytes = receivedBytes - this.#nonResponseBytes
    const hasProgressed = requestedBytes - this.#receivedBytesAtLastProgress >= MIN_PROGRESS_BYTES
    if (hasProgressed) this.#downloadProgressAtMs = this.#lastDownloadPollAtMs
    if (hasProgressed || requestedBytes < this.#receivedBytesAtLastProgress)
      this.#receivedBytesAtLastProgress = requestedBytes
    // The link counts as saturated for as long as polls in close succession each find a partly received message.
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
    this.#downloadWindow.reset(this.#receivedBytes(), nowMs)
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

/** This interval must stay well below the 500 ms after which the sender of a slow message suspects a stuck connection. */
const PROGRESS_REPORT_INTERVAL_MS = 200

interface MessagePipeOptions {
  readonly channel: Channel
  readonly clock: Clock
  /** Returns false if the connection is closed. */
  readonly sendMessage: (parts: readonly Uint8Array[]) => boolean
  readonly nextCorrelationId: () => number
  readonly onUploadProgress: () => void
}

/**
 * Every message between a connection and its channel passes through here: out through `send`, and in through `reassembleChunks`. The pipe
 * counts their bytes, and adds control messages, which let each end tell a slow network from a dead one. Those are frames with a reserved
 * API key, and never reach the router:
 * - A ping is answered by a pong, which confirms that everything before the ping has arrived.
 * - A progress report gives the number of bytes received so far, while a large message is still arriving.
 * - A chunk announcement says that the next message comes in several parts. A browser asks for chunks, because its WebSocket does not show
 *   a partly received message.
 *
 * The pipe's pings replace WebSocket pings where those are unavailable, as in browsers.
 */
export class MessagePipe implements LivenessSignals {
  readonly monitor: TransferMonitor
  readonly #options: MessagePipeOptions
  #completedMessageBytes = 0
  #incomingChunks: ChunkedMessage | null = null
  #sendsChunks = false
  /** True if the remote end is a browser (it has requested chunks), which cannot see WebSocket pongs. */
  #remoteNeedsProgressReports = false
  #hasRequestedChunks = false
  #pongCount = 0
  #progressReportCount = 0
  #lastSendIdleCheck = { atMs: Number.NEGATIVE_INFINITY, sentBytes: 0 }
  /** When the next progress report is due for a partly received message; null between messages. */
  #progressReportDueMs: number | null = null

  constructor(options: MessagePipeOptions) {
    const { channel, clock } = options
    const { liveness } = channel
    this.#options = options
    this.monitor = new TransferMonitor(
      clock,
      liveness === undefined ? () => this.receivedBytes : () => liveness.receivedBytes,
      () => this.#sendPing(),
    )
  }

  get receivedBytes(): number {
    return this.#completedMessageBytes + (this.#incomingChunks?.filledBytes ?? 0)
  }

  get sentBytes(): number {
    return this.monitor.sentBytes
  }

  get pongs(): number {
    return this.#pongCount
  }

  get progressReportCount(): number {
    return this.#progressReportCount
  }

  ping(): void {
    this.monitor.ping()
  }

  send(parts: readonly Uint8Array[]): void {
    const { channel } = this.#options
    let messageBytes = 0
    for (const part of parts) messageBytes += part.length
    if (this.#sendsChunks && messageBytes >= CHUNKING_THRESHOLD_BYTES) {
      this.send(controlFrame(FRAME_KIND.oneWay, 0, chunksFollowSchema.encode({ messageBytes })))
      for (const chunk of splitIntoChunks(parts, messageBytes)) channel.send(chunk)
    } else if (this.monitor.sentBytes > 0 || channel.subprotocol !== EARLY_HELLO_SUBPROTOCOL) {
      // The condition skips the first message if it is a hello that went with the upgrade request. Both ends still count its bytes.
      channel.send(parts)
    }
    this.monitor.recordSent(messageBytes)
  }

  /** Returns the complete message, or null while chunks are missing. Throws PROTOCOL_VIOLATION for excess bytes. */
  reassembleChunks(bytes: Uint8Array): Uint8Array | null {
    if (this.#options.channel.hidesPartialMessages === true && bytes.length >= MIN_PROGRESS_BYTES)
      this.#pingIfNothingSent()
    const message = this.#incomingChunks === null ? bytes : this.#incomingChunks.add(bytes)
    if (message === null) return null
    this.#incomingChunks = null
    this.#completedMessageBytes += message.length
    // Each ping says whether this end wants chunks, so a change of that needs a new ping.
    if (this.#pongCount > 0 && this.#wantsChunks !== this.#hasRequestedChunks) this.ping()
    return message
  }

  /**
   * Handles a ping (a request), a chunk announcement (one-way), a pong (a response with the ping's correlation id) or a progress report (a
   * response with the id 0). Throws a VltavaError if it is malformed.
   */
  handle({ kind, correlationId, body }: Frame): void {
    if (kind === FRAME_KIND.request) {
      this.#sendsChunks = decodeWire(pingSchema, body).wantsChunks
      this.#remoteNeedsProgressReports ||= this.#sendsChunks
      this.#sendReceivedBytes(correlationId, 0)
    } else if (kind === FRAME_KIND.oneWay) {
      if (this.#options.channel.hidesPartialMessages !== true)
        throw new VltavaError(
          'PROTOCOL_VIOLATION',
          'Chunks were announced, and this end has not asked for them.',
        )
      this.#incomingChunks = new ChunkedMessage(decodeWire(chunksFollowSchema, body).messageBytes)
    } else if (correlationId !== 0) {
      this.#pongCount++
      this.monitor.pongReceived(correlationId)
    } else if (this.monitor.onUploadProgressReport(decodeWire(progressReportSchema, body).receivedBytes)) {
      this.#progressReportCount++
      this.#options.onUploadProgress()
    } else {
      // An unchanged count of received bytes serves as a pong: the remote end is alive but has paused reading.
      this.#pongCount++
    }
  }

  /**
   * Sends progress reports while a message is slow to arrive. `partialBytes` counts the received bytes of an incomplete message; 0 between
   * messages.
   */
  onSocketRead(partialBytes: number): void {
    if (partialBytes === 0) {
      this.#progressReportDueMs = null
      return
    }
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#progressReportDueMs !== null && nowMs < this.#progressReportDueMs) return
    if (this.#progressReportDueMs !== null) this.#sendReceivedBytes(0, partialBytes)
    this.#progressReportDueMs = nowMs + PROGRESS_REPORT_INTERVAL_MS
  }

  /** Shows a browser that this end is alive. It cannot see WebSocket pongs, so it gets a progress report instead. */
  keepAliveWhilePaused(): void {
    if (this.#remoteNeedsProgressReports) this.#sendReceivedBytes(0, 0)
  }

  /** The broker's keepalive pings queue behind a long download, so the client must send something or be considered dead. */
  #pingIfNothingSent(): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#lastSendIdleCheck.atMs < KEEPALIVE_INTERVAL_MS / 2) return
    if (this.sentBytes === this.#lastSendIdleCheck.sentBytes) this.ping()
    this.#lastSendIdleCheck = { atMs: nowMs, sentBytes: this.sentBytes }
  }

  /** Sends a pong for the ping with this id, or a progress report if the id is 0. `partialBytes` is as in `onSocketRead`. */
  #sendReceivedBytes(correlationId: number, partialBytes: number): void {
    const body = progressReportSchema.encode({
      receivedBytes: this.#completedMessageBytes + partialBytes,
    })
    this.#options.sendMessage(controlFrame(FRAME_KIND.response, correlationId, body))
  }

  /**
   * Whether to ask the remote end to split large messages into chunks. Chunking costs a copy, so fast connections skip it;
   * stuck-connection-replacer.ts replaces such a connection if it slows down.
   */
  get #wantsChunks(): boolean {
    return this.#options.channel.hidesPartialMessages === true && !this.monitor.isDownloadFast
  }

  #sendPing(): number | null {
    const { sendMessage, nextCorrelationId } = this.#options
    const correlationId = nextCorrelationId()
    this.#hasRequestedChunks = this.#wantsChunks
    const body = pingSchema.encode({ wantsChunks: this.#hasRequestedChunks })
    return sendMessage(controlFrame(FRAME_KIND.request, correlationId, body)) ? correlationId : null
  }
}

function controlFrame(kind: Frame['kind'], correlationId: number, body: Wire): readonly Uint8Array[] {
  return encodeFrame({
    kind,
    apiKey: CONTROL_MESSAGE_API_KEY,
    apiVersion: 0,
    correlationId,
    errorCode: 0,
    body,
  })
}

const CHUNK_MIN_BYTES = 16 * 1024
/**
 * The most chunks of one message. Each costs the receiver an event, and 32 suffice as signs of life, since message sizes adapt to the
 * network.
 */
const CHUNKS_MAX = 32

const CHUNKING_THRESHOLD_BYTES = 2 * CHUNK_MIN_BYTES

/**
 * The WebSocket of browsers and Bun delivers only complete messages, so a slow network looks like a dead one. Such clients
 * therefore receive large messages in chunks.
 *
 * Copies nothing: each chunk is a list of views.
 */
function splitIntoChunks(
  parts: readonly Uint8Array[],
  messageBytes: number,
): readonly (readonly Uint8Array[])[] {
  const chunkBytes = Math.max(CHUNK_MIN_BYTES, Math.ceil(messageBytes / CHUNKS_MAX))
  const chunks: Uint8Array[][] = []
  let freeBytes = 0
  for (const part of parts) {
    for (let position = 0; position < part.length; ) {
      if (freeBytes === 0) {
        chunks.push([])
        freeBytes = chunkBytes
      }
      const slice = part.subarray(position, position + freeBytes)
      chunks.at(-1)!.push(slice)
      position += slice.length
      freeBytes -= slice.length
    }
  }
  return chunks
}

class ChunkedMessage {
  readonly #message: Uint8Array
  #filledBytes = 0

  constructor(messageBytes: number) {
    this.#message = new Uint8Array(messageBytes)
  }

  get filledBytes(): number {
    return this.#filledBytes
  }

  /** Returns the message once it is complete, else null. */
  add(chunk: Uint8Array): Uint8Array | null {
    const { length } = this.#message
    if (this.#filledBytes + chunk.length > length) {
      throw new VltavaError('PROTOCOL_VIOLATION', `The chunks of a message exceed its ${length} bytes.`)
    }
    this.#message.set(chunk, this.#filledBytes)
    this.#filledBytes += chunk.length
    return this.#filledBytes === length ? this.#message : null
  }
}
