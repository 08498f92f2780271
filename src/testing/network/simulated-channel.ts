// One end of a connection in the simulated network. To a node or a client it is a `Channel`, as a real WebSocket is. Two *pipes*, one for
// each direction, simulate TCP underneath. They call `receive` and the other methods of `PipeEnd`.
import { assert, unreachable } from '../../base/assert.ts'
import type { Timer } from '../../base/clock.ts'
import type { GeneratedCodecs } from '../../formats/protocol/wire/generated-codecs.ts'
import { ABNORMAL_CLOSE, CLOSE_CODES, sanitizeCloseReason } from '../../io/net/close-codes.ts'
import { concatIntoCopy } from '../../io/net/memory-channel.ts'
import { Keepalive } from '../../io/net/node/keepalive.ts'
import type { Channel, ChannelHandlers, CloseReason, LivenessSignals } from '../../io/net/transport.ts'
import { CLOSE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import { MessageLanes } from './message-lanes.ts'
import type { NetworkContext } from './network-context.ts'
import { type NetworkProcess, setProcessTimer } from './network-process.ts'
import type { Pipe } from './pipe.ts'
import { CONTROL_FRAME_BYTES, type FrameOrReset, type PipeEnd } from './pipe-end.ts'

export interface SimulatedChannelOptions {
  readonly context: NetworkContext
  readonly process: NetworkProcess
  readonly remoteAddress: string
  /** The connecting end starts as `opening`, and opens when the handshake response arrives. */
  readonly state: 'opening' | 'open'
  /** Called when opening has succeeded or failed. */
  readonly onOpened?: (channel: SimulatedChannel) => void
  /** Called once this end is closed and its process, if alive, has been notified. */
  readonly onClosed: (channel: SimulatedChannel) => void
}

/** Sees the traffic of one end of a connection, at the moment when its process sends or gets it. */
export interface ChannelTap {
  onReceived(message: Uint8Array): void
  onSent(message: Uint8Array): void
  /** No message follows. May be called more than once. */
  onClosed(): void
}

/** One end of a simulated WebSocket, with closing handshake and keepalive. Its pipes simulate TCP. */
export class SimulatedChannel implements Channel, LivenessSignals, PipeEnd {
  readonly process: NetworkProcess
  readonly remoteAddress: string
  tap: ChannelTap | null = null
  subprotocol: string | undefined
  /** On the accepting end: the protocol's first request, if it came with the upgrade request. */
  earlyHello: Uint8Array | undefined
  readonly #context: NetworkContext
  readonly #onOpened: ((channel: SimulatedChannel) => void) | undefined
  readonly #onClosed: (channel: SimulatedChannel) => void
  /** Both pipes are set by `attach`, after construction. */
  #outgoingPipe!: Pipe
  #incomingPipe!: Pipe
  #handlers: ChannelHandlers | null = null
  #state: 'opening' | 'open' | 'closing' | 'closed'
  /** The close reason, until `onClose` has been called with it. */
  #pendingCloseReason: CloseReason | null = null
  /** Set by `delayMessages`. It delays responses and notifications independently, so that each kind can overtake the other. */
  #lanes: MessageLanes | null = null
  #keepalive: Keepalive | null = null
  #closeTimer: Timer | null = null
  #messageMaxBytes = MESSAGE_MAX_BYTES
  #sentMessageCount = 0
  #bytesRead = 0
  #receivedPongCount = 0

  constructor(options: SimulatedChannelOptions) {
    this.#context = options.context
    this.process = options.process
    this.remoteAddress = options.remoteAddress
    this.#state = options.state
    this.#onOpened = options.onOpened
    this.#onClosed = options.onClosed
  }

  attach(pipes: { readonly outgoing: Pipe; readonly incoming: Pipe }): void {
    this.#outgoingPipe = pipes.outgoing
    this.#incomingPipe = pipes.incoming
    if (this.#state === 'open') this.#startKeepalive()
  }

  get codecs(): GeneratedCodecs {
    return this.#context.codecs
  }

  get isClosed(): boolean {
    return this.#state === 'closed'
  }

  get isReceiving(): boolean {
    return this.#state === 'opening' || (this.#handlers !== null && this.#state !== 'closed')
  }

  get bufferedBytes(): number {
    return this.#state === 'closed' ? 0 : this.#outgoingPipe.bufferedBytes
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    if (this.#pendingCloseReason === null) this.#incomingPipe.onTargetStarted()
    else this.#notifyCloseLater()
  }

  /** Delays the responses and notifications that arrive from now on. All messages must be frames of the native protocol. */
  delayMessages(nextDelayMs: () => number): void {
    const deliver = (message: Uint8Array): void => this.#deliver(message)
    this.#lanes = new MessageLanes({ process: this.process, nextDelayMs, deliver })
  }

  limitMessages(maxBytes: number): void {
    this.#messageMaxBytes = maxBytes
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    const bytes = concatIntoCopy(parts)
    const number = ++this.#sentMessageCount
    const message = { kind: 'message', number, bytes } as const
    this.#context.counts.messagesSent++
    this.#context.trace?.traceMessageSent(this.#outgoingPipe.traceLabel, message)
    this.tap?.onSent(bytes)
    this.#outgoingPipe.send(message)
  }

  close(code: number, reason: string): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.tap?.onClosed()
    this.#context.trace?.traceEvent(`close ${this.#outgoingPipe.traceLabel} ${code}`)
    this.#outgoingPipe.send({ kind: 'close', reason: { code, reason: sanitizeCloseReason(reason) } })
    this.#closeTimer = setProcessTimer(this.process, CLOSE_TIMEOUT_MS, () => this.abort())
  }

  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'closed') return
    this.#context.trace?.traceEvent(`abort ${this.#outgoingPipe.traceLabel}`)
    this.#outgoingPipe.onSourceAborted()
    this.#markClosed()
    this.#pendingCloseReason = reason
    this.#notifyCloseLater()
  }

  /** If the machine is still up, the peer gets a reset. */
  closeOnProcessExit(): void {
    if (this.#state !== 'closed') {
      if (this.process.machine.isPoweredOff) this.#outgoingPipe.onSourceLostPower()
      else this.#outgoingPipe.onSourceClosed()
      this.#markClosed()
    }
    this.#onClosed(this)
  }

  receive(arrival: FrameOrReset): void {
    if (arrival.kind === 'close' || arrival.kind === 'reset') this.#lanes?.flush()
    if (this.#state === 'closed') return
    switch (arrival.kind) {
      case 'message':
        this.#onMessageReceived(arrival)
        break
      case 'ping':
        this.#onControlFrameReceived()
        this.#outgoingPipe.send({ kind: 'pong' })
        break
      case 'pong':
        this.#receivedPongCount++
        this.#onControlFrameReceived()
        break
      case 'opened':
        this.#state = 'open'
        this.#startKeepalive()
        this.#onOpened?.(this)
        break
      case 'close':
        this.#context.trace?.traceEvent(`closed ${this.#incomingPipe.traceLabel} ${arrival.reason.code}`)
        if (this.#state === 'open') this.#outgoingPipe.send(arrival)
        this.#closeAndNotify(arrival.reason)
        break
      case 'reset':
        this.#context.trace?.traceEvent(`reset ${this.#incomingPipe.traceLabel}`)
        this.#closeAndNotify(ABNORMAL_CLOSE)
        break
      default:
        unreachable(arrival)
    }
  }

  partlyReceived(bytes: number): void {
    if (this.#state === 'open' && this.#onOpened === undefined) this.#handlers?.onRead?.(bytes)
  }

  onSendBufferDrained(): void {
    if (this.#state === 'open') this.#handlers?.onDrain?.()
  }

  onRetransmitTimeout(): void {
    this.#outgoingPipe.onSourceRetransmitTimeout()
    this.#closeAndNotify(ABNORMAL_CLOSE)
  }

  #onMessageReceived(message: { readonly number: number; readonly bytes: Uint8Array }): void {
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
    this.#context.trace?.traceEvent(`receive ${this.#incomingPipe.traceLabel}.${message.number}`)
    if (this.#lanes === null) this.#deliver(bytes)
    else this.#lanes.add(bytes)
  }

  #deliver(message: Uint8Array): void {
    if (this.#state !== 'open') return
    this.tap?.onReceived(message)
    this.#handlers?.onMessage(message)
  }

  #onControlFrameReceived(): void {
    this.#bytesRead += CONTROL_FRAME_BYTES
    this.#keepalive?.pingOrPongReceived(CONTROL_FRAME_BYTES)
  }

  get liveness(): LivenessSignals {
    return this
  }

  get receivedBytes(): number {
    return this.#bytesRead + this.#incomingPipe.partlyArrivedBytes
  }

  get sentBytes(): number {
    return this.#outgoingPipe.sentBytes
  }

  get pongs(): number {
    return this.#receivedPongCount
  }

  ping(): void {
    if (this.#state === 'open') this.#outgoingPipe.send({ kind: 'ping' })
  }

  #startKeepalive(): void {
    if (!this.#context.hasKeepalive) return
    this.#keepalive = new Keepalive({
      clock: this.process.clock,
      bytesRead: () => this.receivedBytes,
      bytesWritten: () => this.sentBytes,
      ping: () => this.ping(),
      onDead: (reason) => {
        this.#context.counts.keepaliveTimeouts++
        this.#context.trace?.traceEvent(`keepalive-timeout ${this.#outgoingPipe.traceLabel}`)
        this.abort({ code: CLOSE_CODES.KEEPALIVE_TIMEOUT.code, reason })
      },
    })
  }

  #markClosed(): void {
    this.#state = 'closed'
    this.tap?.onClosed()
    this.#incomingPipe.onTargetClosed()
    this.#lanes?.flush()
    this.#keepalive?.stop()
    this.#closeTimer?.cancel()
  }

  #closeAndNotify(reason: CloseReason): void {
    const isOpening = this.#state === 'opening'
    this.#markClosed()
    this.#pendingCloseReason = reason
    if (isOpening) this.#onOpened?.(this)
    if (this.#handlers === null) this.#onClosed(this)
    else this.#notifyClose()
  }

  #notifyCloseLater(): void {
    if (this.#handlers === null) this.#onClosed(this)
    else setProcessTimer(this.process, 0, () => this.#notifyClose())
  }

  #notifyClose(): void {
    if (this.#pendingCloseReason === null) return
    const reason = this.#pendingCloseReason
    this.#pendingCloseReason = null
    this.#handlers?.onClose(reason)
    this.#onClosed(this)
  }
}
