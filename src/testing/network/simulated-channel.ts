import { assert, unreachable } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { Timer } from '../../base/clock.ts'
import { CLOSE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import { CLOSE_CODES, sanitizeCloseReason } from '../../net/close-codes.ts'
import { Keepalive } from '../../net/node/keepalive.ts'
import type { Channel, ChannelHandlers, CloseReason, Liveness } from '../../net/transport.ts'
import type { NetworkContext } from './network-context.ts'
import { type NetworkProcess, setProcessTimer } from './party.ts'
import type { Pipe } from './pipe.ts'
import { type Arrival, CONTROL_BYTES, type PipeEnd } from './pipe-end.ts'

export interface SimulatedChannelOptions {
  readonly context: NetworkContext
  readonly party: NetworkProcess
  readonly remoteAddress: string
  /** The connecting end starts as `opening`, and opens when the handshake response arrives. */
  readonly state: 'opening' | 'open'
  /** Called when opening has succeeded or failed. */
  readonly onOpened?: (channel: SimulatedChannel) => void
  /** Called once this end is closed and its process, if alive, has been notified. */
  readonly onGone: (channel: SimulatedChannel) => void
}

const ABNORMAL_CLOSE: CloseReason = { code: CLOSE_CODES.ABNORMAL.code, reason: '' }

/** One end of a simulated WebSocket, with closing handshake and keepalive. Its pipes simulate TCP. */
export class SimulatedChannel implements Channel, Liveness, PipeEnd {
  readonly party: NetworkProcess
  readonly remoteAddress: string
  readonly #context: NetworkContext
  readonly #onOpened: ((channel: SimulatedChannel) => void) | undefined
  readonly #onGone: (channel: SimulatedChannel) => void
  /** The two directions of the connection, set by `attach`. */
  #outgoing!: Pipe
  #incoming!: Pipe
  #handlers: ChannelHandlers | null = null
  #state: 'opening' | 'open' | 'closing' | 'gone'
  /** The close reason, until `onClose` has been called with it. */
  #pendingCloseReason: CloseReason | null = null
  #keepalive: Keepalive | null = null
  #closeTimer: Timer | null = null
  #messageMaxBytes = MESSAGE_MAX_BYTES
  #messagesSent = 0
  #bytesRead = 0
  #pongs = 0

  constructor(options: SimulatedChannelOptions) {
    this.#context = options.context
    this.party = options.party
    this.remoteAddress = options.remoteAddress
    this.#state = options.state
    this.#onOpened = options.onOpened
    this.#onGone = options.onGone
  }

  attach(pipes: { readonly outgoing: Pipe; readonly incoming: Pipe }): void {
    this.#outgoing = pipes.outgoing
    this.#incoming = pipes.incoming
    if (this.#state === 'open') this.#keepAlive()
  }

  get isGone(): boolean {
    return this.#state === 'gone'
  }

  get isReceiving(): boolean {
    return this.#state === 'opening' || (this.#handlers !== null && this.#state !== 'gone')
  }

  get bufferedBytes(): number {
    return this.#state === 'gone' ? 0 : this.#outgoing.bufferedBytes
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    if (this.#pendingCloseReason === null) this.#incoming.targetStarted()
    else this.#notifyCloseLater()
  }

  limitMessages(maxBytes: number): void {
    this.#messageMaxBytes = maxBytes
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    const bytes = copyOf(parts)
    const number = ++this.#messagesSent
    const message = { kind: 'message', number, bytes } as const
    this.#context.counts.messagesSent++
    this.#context.trace?.sent(this.#outgoing.route, message)
    this.#outgoing.put(message)
  }

  close(code: number, reason: string): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.#context.trace?.event(`close ${this.#outgoing.route} ${code}`)
    this.#outgoing.put({ kind: 'close', reason: { code, reason: sanitizeCloseReason(reason) } })
    const callback = (): void => this.abort()
    this.#closeTimer = setProcessTimer(this.party, { delayMs: CLOSE_TIMEOUT_MS, callback })
  }

  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'gone') return
    this.#context.trace?.event(`abort ${this.#outgoing.route}`)
    this.#outgoing.sourceAborted()
    this.#markClosed()
    this.#pendingCloseReason = reason
    this.#notifyCloseLater()
  }

  /** Closes this end because its process has terminated. If the machine is still up, it sends a reset to the peer. */
  die(): void {
    if (this.#state !== 'gone') {
      if (this.party.machine.isOff) this.#outgoing.sourceLostPower()
      else this.#outgoing.sourceClosed()
      this.#markClosed()
    }
    this.#onGone(this)
  }

  receive(arrival: Arrival): void {
    switch (arrival.kind) {
      case 'message':
        this.#received(arrival)
        break
      case 'ping':
        this.#controlReceived()
        this.#outgoing.put({ kind: 'pong' })
        break
      case 'pong':
        this.#pongs++
        this.#controlReceived()
        break
      case 'opened':
        this.#state = 'open'
        this.#keepAlive()
        this.#onOpened?.(this)
        break
      case 'close':
        this.#context.trace?.event(`closed ${this.#incoming.route} ${arrival.reason.code}`)
        if (this.#state === 'open') this.#outgoing.put(arrival)
        this.#finish(arrival.reason)
        break
      case 'reset':
        this.#context.trace?.event(`reset ${this.#incoming.route}`)
        this.#finish(ABNORMAL_CLOSE)
        break
      default:
        unreachable(arrival)
    }
  }

  partlyReceived(bytes: number): void {
    if (this.#state === 'open' && this.#onOpened === undefined) this.#handlers?.onRead?.(bytes)
  }

  drained(): void {
    if (this.#state === 'open') this.#handlers?.onDrain?.()
  }

  retransmitTimedOut(): void {
    this.#outgoing.sourceGaveUp()
    this.#finish(ABNORMAL_CLOSE)
  }

  #received(message: { readonly number: number; readonly bytes: Uint8Array }): void {
    const { bytes } = message
    this.#bytesRead += bytes.length
    this.#keepalive?.messageReceived()
    // A closing end still reads messages, but does not deliver them.
    if (this.#state !== 'open') return
    if (bytes.length > this.#messageMaxBytes) {
      this.close(CLOSE_CODES.MESSAGE_TOO_LARGE.code, `a message of ${bytes.length} bytes`)
      return
    }
    this.#context.counts.messagesDelivered++
    this.#context.trace?.event(`receive ${this.#incoming.route}.${message.number}`)
    this.#handlers?.onMessage(bytes)
  }

  #controlReceived(): void {
    this.#bytesRead += CONTROL_BYTES
    this.#keepalive?.controlReceived(CONTROL_BYTES)
  }

  get liveness(): Liveness {
    return this
  }

  get receivedBytes(): number {
    return this.#bytesRead + this.#incoming.arrivingBytes
  }

  get sentBytes(): number {
    return this.#outgoing.sentBytes
  }

  get pongs(): number {
    return this.#pongs
  }

  ping(): void {
    if (this.#state === 'open') this.#outgoing.put({ kind: 'ping' })
  }

  #keepAlive(): void {
    if (!this.#context.hasKeepalive) return
    this.#keepalive = new Keepalive({
      clock: this.party.clock,
      bytesRead: () => this.receivedBytes,
      bytesWritten: () => this.sentBytes,
      ping: () => this.ping(),
      onDead: (why) => {
        this.#context.counts.keepaliveTimeouts++
        this.#context.trace?.event(`keepalive-timeout ${this.#outgoing.route}`)
        this.abort({ code: CLOSE_CODES.KEEPALIVE_TIMEOUT.code, reason: why })
      },
    })
  }

  #markClosed(): void {
    this.#state = 'gone'
    this.#incoming.targetGone()
    this.#keepalive?.stop()
    this.#closeTimer?.cancel()
  }

  #finish(reason: CloseReason): void {
    const isOpening = this.#state === 'opening'
    this.#markClosed()
    this.#pendingCloseReason = reason
    if (isOpening) this.#onOpened?.(this)
    if (this.#handlers === null) this.#onGone(this)
    else this.#notifyClose()
  }

  #notifyCloseLater(): void {
    if (this.#handlers === null) this.#onGone(this)
    else setProcessTimer(this.party, { delayMs: 0, callback: () => this.#notifyClose() })
  }

  #notifyClose(): void {
    if (this.#pendingCloseReason === null) return
    const reason = this.#pendingCloseReason
    this.#pendingCloseReason = null
    this.#handlers?.onClose(reason)
    this.#onGone(this)
  }
}

/** Copies even a single part, because two processes never share memory over a network. */
function copyOf(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 ? new Uint8Array(parts[0]!) : concatBytes(parts)
}
