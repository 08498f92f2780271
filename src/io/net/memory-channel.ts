import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { CLOSE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import { ABNORMAL_CLOSE, CLOSE_CODES, sanitizeCloseReason } from './close-codes.ts'
import type { Channel, ChannelHandlers, CloseReason } from './transport.ts'

type Packet = { readonly bytes: Uint8Array } | { readonly close: CloseReason }

/**
 * One end of an in-process channel, which carries messages as a WebSocket does, but without a socket. Messages are copied and delivered in
 * order through Clock.afterPendingIo, never synchronously, so two ends that respond to each other immediately cannot starve the event loop.
 */
export class MemoryChannel implements Channel {
  readonly remoteAddress: string
  readonly #clock: Clock
  readonly #onClosed: (channel: MemoryChannel) => void
  #otherEnd!: MemoryChannel
  #handlers: ChannelHandlers | null = null
  #inbox: Packet[] = []
  #isDeliveryScheduled = false
  #abortReason: CloseReason | null = null
  #closeTimer: Timer | null = null
  #bufferedBytes = 0
  #messageMaxBytes = MESSAGE_MAX_BYTES
  #state: 'open' | 'closing' | 'closed' = 'open'

  constructor(clock: Clock, remoteAddress: string, onClosed: (channel: MemoryChannel) => void) {
    this.#clock = clock
    this.remoteAddress = remoteAddress
    this.#onClosed = onClosed
  }

  static join(a: MemoryChannel, b: MemoryChannel): void {
    a.#otherEnd = b
    b.#otherEnd = a
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    this.#scheduleDelivery()
  }

  limitMessages(maxBytes: number): void {
    this.#messageMaxBytes = maxBytes
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    const bytes = concatIntoCopy(parts)
    this.#bufferedBytes += bytes.length
    this.#otherEnd.#enqueue({ bytes })
  }

  close(code: number, reason: string): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.#otherEnd.#enqueue({ close: { code, reason: sanitizeCloseReason(reason) } })
    // Time out the close: an end that was never started does not echo the close frame.
    this.#closeTimer = this.#clock.setTimer(CLOSE_TIMEOUT_MS, () => this.abort())
  }

  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'closed') return
    this.#otherEnd.#abortThisEnd(ABNORMAL_CLOSE)
    this.#abortThisEnd(reason)
  }

  /** Closes this end asynchronously and discards undelivered messages. */
  #abortThisEnd(reason: CloseReason): void {
    if (this.#state === 'closed' || this.#abortReason !== null) return
    this.#state = 'closing'
    this.#abortReason = reason
    this.#scheduleDelivery()
  }

  #enqueue(packet: Packet): void {
    if (this.#state === 'closed') return
    this.#inbox.push(packet)
    this.#scheduleDelivery()
  }

  #scheduleDelivery(): void {
    if (this.#isDeliveryScheduled || this.#handlers === null) return
    if (this.#inbox.length === 0 && this.#abortReason === null) return
    this.#isDeliveryScheduled = true
    this.#clock.afterPendingIo(() => this.#deliver())
  }

  #deliver(): void {
    this.#isDeliveryScheduled = false
    if (this.#abortReason !== null) {
      this.#finishClose(this.#abortReason)
      return
    }
    const packets = this.#inbox
    this.#inbox = []
    for (const packet of packets) {
      if ('close' in packet) {
        if (this.#state === 'open') this.#otherEnd.#enqueue(packet)
        this.#finishClose(packet.close)
        return
      }
      this.#receive(packet.bytes)
      // A handler may have aborted the channel, which discards the remaining messages.
      if (this.#abortReason !== null) return
    }
  }

  #receive(bytes: Uint8Array): void {
    const sender = this.#otherEnd
    sender.#onReadByRemote(bytes.length)
    if (this.#state !== 'open') return
    if (bytes.length <= this.#messageMaxBytes) this.#handlers?.onMessage(bytes)
    else this.close(CLOSE_CODES.MESSAGE_TOO_LARGE.code, `a message of ${bytes.length} bytes`)
  }

  #onReadByRemote(bytes: number): void {
    if (this.#state === 'closed') return
    this.#bufferedBytes -= bytes
    if (this.#bufferedBytes === 0 && this.#state === 'open') this.#handlers?.onDrain?.()
  }

  #finishClose(reason: CloseReason): void {
    this.#state = 'closed'
    this.#bufferedBytes = 0
    this.#inbox = []
    this.#closeTimer?.cancel()
    this.#handlers?.onClose(reason)
    this.#onClosed(this)
  }
}

/** Copies even a single part: the two ends of a channel must not share memory. */
export function concatIntoCopy(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 ? new Uint8Array(parts[0]!) : concatBytes(parts)
}
