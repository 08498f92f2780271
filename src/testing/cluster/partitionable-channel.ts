import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { ABNORMAL_CLOSE, CLOSE_CODES } from '../../io/net/close-codes.ts'
import type { Channel, ChannelHandlers, CloseReason } from '../../io/net/transport.ts'
import { KEEPALIVE_TIMEOUT_MS } from '../../model/limits.ts'

const KEEPALIVE_TIMEOUT_CLOSE: CloseReason = {
  code: CLOSE_CODES.KEEPALIVE_TIMEOUT.code,
  reason: `no sign of life for ${KEEPALIVE_TIMEOUT_MS} ms`,
}

export interface PartitionableChannelOptions {
  readonly channel: Channel
  readonly clock: Clock
  /** Called once the channel is closed in both directions. */
  readonly onClosed: (channel: PartitionableChannel) => void
}

/**
 * Wraps a channel, one end of a connection that carries messages, so that a test can block it (a network partition) or kill it (a process
 * crash). While it is blocked, messages are buffered in both directions, as with TCP retransmission. If its owner closes it meanwhile, or
 * KEEPALIVE_TIMEOUT_MS pass, the owner sees the close immediately and the peer sees it after `resumeTraffic`.
 */
export class PartitionableChannel implements Channel {
  readonly #channel: Channel
  readonly #clock: Clock
  readonly #onClosed: (channel: PartitionableChannel) => void
  #handlers: ChannelHandlers | null = null
  #isBlocked = false
  /** Counts the times the channel was blocked, so that a delayed unblock does not undo a later block. */
  #blockGeneration = 0
  #keepaliveTimer: Timer | null = null
  /** Events received while blocked, in order. `resumeTraffic` delivers them. */
  readonly #heldEvents: (() => void)[] = []
  readonly #unsentMessages: (readonly Uint8Array[])[] = []
  #unsentBytes = 0
  /** A close requested while the channel was blocked, to run once it is unblocked. */
  #deferredClose: (() => void) | null = null
  /** `closing`: the channel's user has called close() and will still get `onClose`. `gone`: it gets no more events. */
  #state: 'open' | 'closing' | 'gone' = 'open'
  #isClosed = false

  constructor(options: PartitionableChannelOptions) {
    this.#channel = options.channel
    this.#clock = options.clock
    this.#onClosed = options.onClosed
  }

  get remoteAddress(): string {
    return this.#channel.remoteAddress
  }

  get subprotocol(): string | undefined {
    return this.#channel.subprotocol
  }

  get earlyHello(): Uint8Array | undefined {
    return this.#channel.earlyHello
  }

  get bufferedBytes(): number {
    return this.#state === 'open' ? this.#channel.bufferedBytes + this.#unsentBytes : 0
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    this.#channel.start({
      onMessage: (bytes) => this.#deliverOrHold(() => this.#deliverMessage(bytes)),
      onClose: (reason) => this.#deliverOrHold(() => this.#handleClose(reason)),
      onDrain: () => this.#deliverOrHold(() => this.#notifyDrain()),
    })
  }

  limitMessages(maxBytes: number): void {
    this.#channel.limitMessages(maxBytes)
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    if (!this.#isBlocked) {
      this.#channel.send(parts)
      return
    }
    this.#unsentMessages.push(parts)
    for (const part of parts) this.#unsentBytes += part.length
  }

  close(code: number, reason: string): void {
    if (this.#state === 'gone') return
    this.#state = 'closing'
    if (this.#isBlocked) this.#closeWhileBlocked({ code, reason }, () => this.#channel.close(code, reason))
    else this.#channel.close(code, reason)
  }

  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'gone') return
    this.#state = 'closing'
    if (this.#isBlocked) this.#closeWhileBlocked(reason, () => this.#channel.abort())
    else this.#channel.abort(reason)
  }

  blockTraffic(): void {
    this.#isBlocked = true
    this.#blockGeneration++
    this.#keepaliveTimer ??= this.#clock.setTimer(KEEPALIVE_TIMEOUT_MS, () =>
      this.abort(KEEPALIVE_TIMEOUT_CLOSE),
    )
  }

  /** Delivers the buffered messages in a later event loop turn. */
  resumeTraffic(): void {
    const generation = this.#blockGeneration
    this.#clock.afterPendingIo(() => {
      if (!this.#isBlocked || generation !== this.#blockGeneration) return
      this.#unblock()
      this.#flushUnsent()
      for (const deliver of this.#heldEvents.splice(0)) deliver()
    })
  }

  /** Simulates a crash of the local process: it gets no more events, and the peer sees close code 1006. */
  closeOnProcessExit(): void {
    if (this.#isClosed) return
    this.#state = 'gone'
    if (this.#isBlocked) this.#deferredClose = () => this.#channel.abort()
    else this.#abortNow()
  }

  /** Closes the channel as in a process crash, even during a network partition. */
  destroy(): void {
    this.#state = 'gone'
    this.#unblock()
    this.#abortNow()
  }

  #unblock(): void {
    this.#isBlocked = false
    this.#keepaliveTimer?.cancel()
    this.#keepaliveTimer = null
  }

  #abortNow(): void {
    this.#channel.abort()
    // Start the channel with empty handlers, because an unstarted channel never reports its close.
    if (this.#handlers === null) this.start({ onMessage() {}, onClose() {} })
  }

  #deliverOrHold(deliver: () => void): void {
    if (this.#isBlocked) this.#heldEvents.push(deliver)
    else deliver()
  }

  #deliverMessage(bytes: Uint8Array): void {
    if (this.#state === 'open') this.#handlers!.onMessage(bytes)
  }

  #notifyDrain(): void {
    if (this.#state === 'open') this.#handlers!.onDrain?.()
  }

  #handleClose(reason: CloseReason): void {
    if (this.#isClosed) return
    this.#isClosed = true
    const shouldNotify = this.#state !== 'gone'
    this.#state = 'gone'
    if (shouldNotify) this.#handlers!.onClose(reason)
    this.#onClosed(this)
  }

  /** Calls the local `onClose` handler without delay. The underlying channel stays open until `resumeTraffic`. */
  #closeWhileBlocked(reason: CloseReason, closeUnderlying: () => void): void {
    if (this.#deferredClose !== null) return
    this.#deferredClose = closeUnderlying
    this.#clock.afterPendingIo(() => {
      if (this.#state === 'gone') return
      this.#state = 'gone'
      this.#handlers?.onClose(reason)
    })
  }

  #flushUnsent(): void {
    const hadUnsent = this.#unsentBytes > 0
    for (const parts of this.#unsentMessages.splice(0)) this.#channel.send(parts)
    this.#unsentBytes = 0
    if (this.#deferredClose !== null) this.#deferredClose()
    else if (hadUnsent && this.#channel.bufferedBytes === 0) this.#notifyDrain()
  }
}
