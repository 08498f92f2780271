// One end of the exchange of pings, progress reports and chunks (protocol/wire/link-control.ts).
import type { Clock } from '../base/clock.ts'
import { VltavaError } from '../model/errors.ts'
import { KEEPALIVE_INTERVAL_MS } from '../model/limits.ts'
import { decodeWire, encodeBody } from '../protocol/wire/codec.ts'
import { encodeFrame, FRAME_KIND, type Frame } from '../protocol/wire/frame.ts'
import {
  chunksFollowSchema,
  LINK_CONTROL_KEY,
  pingSchema,
  progressReportSchema,
} from '../protocol/wire/link-control.ts'
import type { Wire } from '../schema/schema.ts'
import { LinkMonitor, PROGRESS_BYTES } from './link/link-monitor.ts'
import { CHUNKED_FROM_BYTES, ChunkedMessage, splitIntoChunks } from './link/message-chunks.ts'
import type { Channel, Pulse } from './transport.ts'

/** Well below the half second after which a sender suspects its connection (net/stuck-watch.ts). */
const REPORT_INTERVAL_MS = 200

export interface LinkControlOptions {
  readonly channel: Channel
  readonly clock: Clock
  /** Sends a message through the connection, which calls `send` here. @returns false if it is closed */
  readonly sendMessage: (parts: readonly Uint8Array[]) => boolean
  readonly nextCorrelationId: () => number
  /** The other end has reported that more of the sent bytes have arrived. */
  readonly onUploadProgress: () => void
}

/** It is also the pulse of a channel whose platform has no pings. */
export class LinkControl implements Pulse {
  readonly monitor: LinkMonitor
  readonly #options: LinkControlOptions
  /** The bytes of all whole messages received. */
  #messageBytes = 0
  #incoming: ChunkedMessage | null = null
  #sendsChunks = false
  /** Whether the other end has ever asked for chunks. Such a client cannot see WebSocket pongs. */
  #isOtherEndBlind = false
  /** The value in the last ping. */
  #askedForChunks = false
  #pongs = 0
  #progressReports = 0
  #isUnderstood = false
  /** The last check whether this end has been silent. */
  #lastCheck = { atMs: Number.NEGATIVE_INFINITY, sentBytes: 0 }
  /** When the next progress report is due; null between two messages. */
  #reportDueMs: number | null = null

  constructor(options: LinkControlOptions) {
    const { channel, clock } = options
    const { pulse } = channel
    this.#options = options
    this.monitor = new LinkMonitor({
      clock,
      receivedBytes: pulse === undefined ? () => this.receivedBytes : () => pulse.receivedBytes,
      sendPing: () => this.#sendPing(),
    })
  }

  get receivedBytes(): number {
    return this.#messageBytes + (this.#incoming?.filledBytes ?? 0)
  }

  get sentBytes(): number {
    return this.monitor.sentBytes
  }

  get pongs(): number {
    return this.#pongs
  }

  /** An older broker sends no chunks, so its silence may be a large message. */
  get isBlind(): boolean {
    return !this.#isUnderstood
  }

  /** Reports that told of more received bytes. */
  get progressReports(): number {
    return this.#progressReports
  }

  ping(): void {
    this.monitor.ping()
  }

  /** Gives a message to the channel, in chunks if the other end wants that. */
  send(parts: readonly Uint8Array[]): void {
    const { channel } = this.#options
    let messageBytes = 0
    for (const part of parts) messageBytes += part.length
    if (this.#sendsChunks && messageBytes >= CHUNKED_FROM_BYTES) {
      this.send(controlFrame(FRAME_KIND.oneWay, 0, encodeBody(chunksFollowSchema, { messageBytes })))
      for (const chunk of splitIntoChunks(parts, messageBytes)) channel.send(chunk)
    } else {
      channel.send(parts)
    }
    this.monitor.sent(messageBytes)
  }

  /**
   * Takes what the channel delivered.
   * @returns a whole message; null while chunks are missing. @throws VltavaError PROTOCOL_VIOLATION
   */
  assemble(bytes: Uint8Array): Uint8Array | null {
    if (this.#options.channel.hidesPartialMessages === true && bytes.length >= PROGRESS_BYTES)
      this.#pingIfSilent()
    const message = this.#incoming === null ? bytes : this.#incoming.add(bytes)
    if (message === null) return null
    this.#incoming = null
    this.#messageBytes += message.length
    if (this.#isUnderstood && this.#wantsChunks !== this.#askedForChunks) this.ping()
    return message
  }

  /** Handles a message with LINK_CONTROL_KEY. @throws VltavaError if it is malformed */
  handle({ kind, correlationId, errorCode, body }: Frame): void {
    if (kind === FRAME_KIND.request) {
      this.#sendsChunks = decodeWire(pingSchema, body).wantsChunks
      this.#isOtherEndBlind ||= this.#sendsChunks
      this.#report(correlationId, 0)
    } else if (kind === FRAME_KIND.oneWay) {
      if (this.#options.channel.hidesPartialMessages !== true)
        throw new VltavaError(
          'PROTOCOL_VIOLATION',
          'Chunks were announced, and this end has not asked for them.',
        )
      this.#incoming = new ChunkedMessage(decodeWire(chunksFollowSchema, body).messageBytes)
    } else if (correlationId !== 0) {
      this.#pongs++
      this.#isUnderstood = errorCode === 0
      this.monitor.pongReceived(correlationId)
    } else if (this.monitor.progressReported(decodeWire(progressReportSchema, body).receivedBytes)) {
      this.#progressReports++
      this.#options.onUploadProgress()
    } else {
      // The other end is alive but does not read, so this stands in for its pong.
      this.#pongs++
    }
  }

  /** Called after each read of the socket. @param partialBytes the received part of an unfinished message; 0 without one */
  read(partialBytes: number): void {
    if (partialBytes === 0) {
      this.#reportDueMs = null
      return
    }
    const nowMs = this.#options.clock.monotonicMs()
    if (this.#reportDueMs !== null && nowMs < this.#reportDueMs) return
    if (this.#reportDueMs !== null) this.#report(0, partialBytes)
    this.#reportDueMs = nowMs + REPORT_INTERVAL_MS
  }

  /** This end has stopped reading. The channel shows that with WebSocket pongs, which a browser cannot see. */
  stillPaused(): void {
    if (this.#isOtherEndBlind) this.#report(0, 0)
  }

  /** The keepalive pings of the broker wait behind a long download. It would take a client that sends nothing meanwhile for dead. */
  #pingIfSilent(): void {
    const nowMs = this.#options.clock.monotonicMs()
    if (nowMs - this.#lastCheck.atMs < KEEPALIVE_INTERVAL_MS / 2) return
    if (this.sentBytes === this.#lastCheck.sentBytes) this.ping()
    this.#lastCheck = { atMs: nowMs, sentBytes: this.sentBytes }
  }

  #report(correlationId: number, partialBytes: number): void {
    const body = encodeBody(progressReportSchema, { receivedBytes: this.#messageBytes + partialBytes })
    this.#options.sendMessage(controlFrame(FRAME_KIND.response, correlationId, body))
  }

  /** Chunks cost a copy, so a fast link goes without. If it turns slow, the stuck-connection watch replaces the connection. */
  get #wantsChunks(): boolean {
    return this.#options.channel.hidesPartialMessages === true && !this.monitor.isDownloadFast
  }

  #sendPing(): number | null {
    const { sendMessage, nextCorrelationId } = this.#options
    const correlationId = nextCorrelationId()
    this.#askedForChunks = this.#wantsChunks
    const body = encodeBody(pingSchema, { wantsChunks: this.#askedForChunks })
    return sendMessage(controlFrame(FRAME_KIND.request, correlationId, body)) ? correlationId : null
  }
}

function controlFrame(kind: Frame['kind'], correlationId: number, body: Wire): readonly Uint8Array[] {
  return encodeFrame({ kind, apiKey: LINK_CONTROL_KEY, apiVersion: 0, correlationId, errorCode: 0, body })
}
