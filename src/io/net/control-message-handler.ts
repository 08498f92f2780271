// Control messages let each end of a connection tell a slow network from a dead one. They are frames with a reserved API key, and never
// reach the router:
// - A ping is answered by a pong, which confirms that everything before the ping has arrived.
// - A progress report gives the number of bytes received so far, while a large message is still arriving.
// - A chunk announcement says that the next message comes in several parts. A browser asks for chunks, because its WebSocket does not show
//   a partly received message.
import type { Clock } from '../../base/clock.ts'
import type { Wire } from '../../base/schema.ts'
import { decodeWire, encodeBody } from '../../formats/protocol/wire/codec.ts'
import {
  CONTROL_MESSAGE_API_KEY,
  chunksFollowSchema,
  pingSchema,
  progressReportSchema,
} from '../../formats/protocol/wire/control-messages.ts'
import { encodeFrame, FRAME_KIND, type Frame } from '../../formats/protocol/wire/frame.ts'
import { VltavaError } from '../../model/errors.ts'
import { KEEPALIVE_INTERVAL_MS } from '../../model/limits.ts'
import { EARLY_HELLO_SUBPROTOCOL } from './early-hello.ts'
import { CHUNKING_THRESHOLD_BYTES, ChunkedMessage, splitIntoChunks } from './link/message-chunks.ts'
import { MIN_PROGRESS_BYTES, TransferMonitor } from './link/transfer-monitor.ts'
import type { Channel, LivenessSignals } from './transport.ts'

/** This interval must stay well below the 500 ms after which the sender of a slow message suspects a stuck connection. */
const PROGRESS_REPORT_INTERVAL_MS = 200

interface ControlMessageHandlerOptions {
  readonly channel: Channel
  readonly clock: Clock
  /** Returns false if the connection is closed. */
  readonly sendMessage: (parts: readonly Uint8Array[]) => boolean
  readonly nextCorrelationId: () => number
  readonly onUploadProgress: () => void
}

/** Each connection has one handler. Its pings replace WebSocket pings where those are unavailable, as in browsers. */
export class ControlMessageHandler implements LivenessSignals {
  readonly monitor: TransferMonitor
  readonly #options: ControlMessageHandlerOptions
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

  constructor(options: ControlMessageHandlerOptions) {
    const { channel, clock } = options
    const { liveness } = channel
    this.#options = options
    this.monitor = new TransferMonitor({
      clock,
      receivedBytes: liveness === undefined ? () => this.receivedBytes : () => liveness.receivedBytes,
      sendPing: () => this.#sendPing(),
    })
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
      this.send(controlFrame(FRAME_KIND.oneWay, 0, encodeBody(chunksFollowSchema, { messageBytes })))
      for (const chunk of splitIntoChunks(parts, messageBytes)) channel.send(chunk)
    } else if (this.monitor.sentBytes > 0 || channel.subprotocol !== EARLY_HELLO_SUBPROTOCOL) {
      // Skip the first message if it is a hello that went with the upgrade request. Both ends still count its bytes.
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

  /** `partialBytes` counts the received bytes of an incomplete message; 0 between messages. */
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

  #sendReceivedBytes(correlationId: number, partialBytes: number): void {
    const body = encodeBody(progressReportSchema, {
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
    const body = encodeBody(pingSchema, { wantsChunks: this.#hasRequestedChunks })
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
