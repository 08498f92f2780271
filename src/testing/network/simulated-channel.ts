// One connection of the simulated network. The dialer is the process that connected, and the acceptor is the one that listens. Each has a
// `SimulatedChannel`, which is a `Channel` to a node or a client, as a real WebSocket is. Two `Pipe`s, one for each direction, simulate TCP
// underneath, and call `receive` and the other methods of `PipeEnd`.

import { assert, unreachable } from '../../base/assert.ts'
import type { Timer } from '../../base/clock.ts'
import { API_BY_KEY } from '../../formats/protocol/wire/api-table.ts'
import { decodeFrame, isResponseKind } from '../../formats/protocol/wire/frame.ts'
import type { GeneratedCodecs } from '../../formats/protocol/wire/generated-codecs.ts'
import { ABNORMAL_CLOSE, CLOSE_CODES, sanitizeCloseReason } from '../../io/net/close-codes.ts'
import { concatIntoCopy } from '../../io/net/memory-transport.ts'
import { Keepalive } from '../../io/net/node/keepalive.ts'
import type { Channel, ChannelHandlers, CloseReason, LivenessSignals } from '../../io/net/transport.ts'
import { CLOSE_TIMEOUT_MS, HEADER_MAX_BYTES, MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import { type NetworkContext, type NetworkProcess, setProcessTimer } from './network-context.ts'
import { CONTROL_FRAME_BYTES, type FrameOrReset, Pipe, type PipeEnd } from './pipe.ts'

interface ChannelPairOptions {
  readonly connectionNumber: number
  readonly dialer: NetworkProcess
  readonly acceptor: NetworkProcess
  /** The host:port that the connecting side used. */
  readonly address: string
  /** Called when opening has succeeded or failed. */
  readonly onDialerOpened: (channel: SimulatedChannel) => void
  readonly onAcceptedChannelClosed: (channel: SimulatedChannel) => void
  readonly onBothEndsClosed: (pair: ChannelPair) => void
}

/** A simulated connection: two ends and a pipe for each direction. The dialer's end opens when the handshake response arrives. */
export class ChannelPair {
  readonly dialerChannel: SimulatedChannel
  readonly acceptedChannel: SimulatedChannel
  readonly #options: ChannelPairOptions
  readonly #forwardPipe: Pipe
  readonly #backwardPipe: Pipe

  constructor(context: NetworkContext, options: ChannelPairOptions) {
    this.#options = options
    const { connectionNumber } = options
    this.dialerChannel = new SimulatedChannel(context, options, 'dialer', () =>
      this.#notifyIfBothEndsClosed(),
    )
    this.acceptedChannel = new SimulatedChannel(context, options, 'acceptor', (channel) => {
      options.onAcceptedChannelClosed(channel)
      this.#notifyIfBothEndsClosed()
    })
    this.#forwardPipe = new Pipe(context, this.dialerChannel, this.acceptedChannel, connectionNumber)
    this.#backwardPipe = new Pipe(context, this.acceptedChannel, this.dialerChannel, connectionNumber)
    Pipe.pairDirections(this.#forwardPipe, this.#backwardPipe)
    this.dialerChannel.attach(this.#forwardPipe, this.#backwardPipe)
    this.acceptedChannel.attach(this.#backwardPipe, this.#forwardPipe)
    this.#backwardPipe.send({ kind: 'opened' })
  }

  get isIntact(): boolean {
    const { dialerChannel, acceptedChannel } = this
    return (
      !dialerChannel.isClosed &&
      !acceptedChannel.isClosed &&
      !this.#forwardPipe.hasReset &&
      !this.#backwardPipe.hasReset
    )
  }

  get hostNames(): readonly [dialer: string, acceptor: string] {
    return [this.dialerChannel.process.name, this.acceptedChannel.process.name]
  }

  /** Resets the connection, with an independent delay for each direction. It must not be closed or reset already. */
  break(): void {
    const { context } = this.#forwardPipe
    context.counts.channelsBroken++
    context.trace?.(`break ${this.#forwardPipe.traceLabel}`)
    this.#forwardPipe.break()
    this.#backwardPipe.break()
  }

  onNetworkChanged(): void {
    this.#forwardPipe.onNetworkChanged()
    this.#backwardPipe.onNetworkChanged()
  }

  onProcessEnded(process: NetworkProcess): void {
    if (this.dialerChannel.process === process) this.dialerChannel.closeOnProcessExit()
    if (this.acceptedChannel.process === process) this.acceptedChannel.closeOnProcessExit()
  }

  #notifyIfBothEndsClosed(): void {
    if (this.dialerChannel.isClosed && this.acceptedChannel.isClosed) this.#options.onBothEndsClosed(this)
  }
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
  /** `closing` lasts from `close` until the peer's close frame or a timeout. `abort` and a reset lead straight to `closed`. */
  #state: 'opening' | 'open' | 'closing' | 'closed'
  /** The close reason, until `onClose` has been called with it. If the channel is not started yet, `start` makes up for that call. */
  #pendingCloseReason: CloseReason | null = null
  /** Set by `delayMessages`. It delays responses and notifications independently, so that each kind can overtake the other. */
  #lanes: MessageLanes | null = null
  #keepalive: Keepalive | null = null
  #closeTimer: Timer | null = null
  #messageMaxBytes = MESSAGE_MAX_BYTES
  #sentMessageCount = 0
  #bytesRead = 0
  #receivedPongCount = 0

  /**
   * The dialer's end starts as `opening`, and opens when the handshake response arrives.
   * @param onClosed called once this end is closed and its process, if alive, has been notified
   */
  constructor(
    context: NetworkContext,
    pair: ChannelPairOptions,
    end: 'dialer' | 'acceptor',
    onClosed: (channel: SimulatedChannel) => void,
  ) {
    const isDialer = end === 'dialer'
    this.#context = context
    this.process = pair[end]
    this.remoteAddress = isDialer ? pair.address : pair.dialer.name
    this.#state = isDialer ? 'opening' : 'open'
    this.#onOpened = isDialer ? pair.onDialerOpened : undefined
    this.#onClosed = onClosed
  }

  attach(outgoing: Pipe, incoming: Pipe): void {
    this.#outgoingPipe = outgoing
    this.#incomingPipe = incoming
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
    return this.#state === 'closed' ? 0 : this.#outgoingPipe.sendWindow.bufferedBytes
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    if (this.#pendingCloseReason === null) this.#incomingPipe.onTargetStarted()
    else this.#notifyCloseLater()
  }

  /** Delays the responses and notifications that arrive from now on. All messages must be frames of the native protocol. */
  delayMessages(nextDelayMs: () => number): void {
    this.#lanes = new MessageLanes(this.process, nextDelayMs, (message) => this.#deliver(message))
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
    this.#context.trace?.(
      `send ${this.#outgoingPipe.traceLabel}.${number} len=${bytes.length} crc=${this.#context.crc32c(bytes).toString(16)}`,
    )
    this.tap?.onSent(bytes)
    this.#outgoingPipe.send(message)
  }

  close(code: number, reason: string): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.tap?.onClosed()
    this.#context.trace?.(`close ${this.#outgoingPipe.traceLabel} ${code}`)
    this.#outgoingPipe.send({ kind: 'close', reason: { code, reason: sanitizeCloseReason(reason) } })
    this.#closeTimer = setProcessTimer(this.process, CLOSE_TIMEOUT_MS, () => this.abort())
  }

  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'closed') return
    this.#context.trace?.(`abort ${this.#outgoingPipe.traceLabel}`)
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
        this.#context.trace?.(`closed ${this.#incomingPipe.traceLabel} ${arrival.reason.code}`)
        if (this.#state === 'open') this.#outgoingPipe.send(arrival)
        this.#closeAndNotify(arrival.reason)
        break
      case 'reset':
        this.#context.trace?.(`reset ${this.#incomingPipe.traceLabel}`)
        this.#closeAndNotify(ABNORMAL_CLOSE)
        break
      default:
        unreachable(arrival)
    }
  }

  partlyReceived(bytes: number): void {
    const isAcceptor = this.#onOpened === undefined
    if (this.#state === 'open' && isAcceptor) this.#handlers?.onRead?.(bytes)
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
    this.#context.trace?.(`receive ${this.#incomingPipe.traceLabel}.${message.number}`)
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
    return this.#outgoingPipe.sendWindow.sentBytes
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
        this.#context.trace?.(`keepalive-timeout ${this.#outgoingPipe.traceLabel}`)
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

  /** For a close that comes from the network: notifies the owner at once. After its own `abort`, a timer notifies it instead. */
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

/** The delayed messages of one kind, which keep their order. */
interface Lane {
  readonly held: { readonly message: Uint8Array; readonly dueMs: number }[]
  timer: Timer | null
}

/**
 * An optional fault: delays the responses and the notifications (one-way messages) that arrive on one connection independently, so that
 * each kind can overtake the other. TCP keeps their order, but the processes do not: a response may wait for a write at its sender, and for
 * its promise at its receiver. There is one lane for notifications, and one for all other messages.
 */
class MessageLanes {
  readonly #process: NetworkProcess
  /** Called once for each response and each notification. */
  readonly #nextDelayMs: () => number
  readonly #deliver: (message: Uint8Array) => void
  readonly #notifications: Lane = { held: [], timer: null }
  readonly #others: Lane = { held: [], timer: null }

  constructor(process: NetworkProcess, nextDelayMs: () => number, deliver: (message: Uint8Array) => void) {
    this.#process = process
    this.#nextDelayMs = nextDelayMs
    this.#deliver = deliver
  }

  add(message: Uint8Array): void {
    const { kind, apiKey } = decodeFrame(message, HEADER_MAX_BYTES)
    const isNotification = API_BY_KEY.get(apiKey)?.oneWay === true
    const lane = isNotification ? this.#notifications : this.#others
    const delayMs = isNotification || isResponseKind(kind) ? this.#nextDelayMs() : 0
    if (delayMs === 0 && lane.held.length === 0) {
      this.#deliver(message)
      return
    }
    lane.held.push({ message, dueMs: this.#process.clock.monotonicMs() + delayMs })
    this.#schedule(lane)
  }

  /**
   * Delivers all delayed messages at once. It is called when the connection closes, because a close must not overtake a message that has
   * arrived.
   */
  flush(): void {
    for (const lane of [this.#others, this.#notifications]) {
      lane.timer?.cancel()
      lane.timer = null
      for (const { message } of lane.held.splice(0)) this.#deliver(message)
    }
  }

  #schedule(lane: Lane): void {
    const process = this.#process
    const [first] = lane.held
    if (first === undefined || lane.timer !== null) return
    lane.timer = setProcessTimer(process, Math.max(0, first.dueMs - process.clock.monotonicMs()), () => {
      lane.timer = null
      // A drifting clock may read slightly less than the due time.
      const nowMs = Math.max(first.dueMs, process.clock.monotonicMs())
      while (lane.held.length > 0 && lane.held[0]!.dueMs <= nowMs) this.#deliver(lane.held.shift()!.message)
      this.#schedule(lane)
    })
  }
}
