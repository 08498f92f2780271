// Simulates one direction of TCP. A `Pipe` carries packets from one end of a WebSocket, the source, to the other, the target. The
// `NetworkLink` between their machines sets the latency and bandwidth, and is *blocked* during a network partition. The `SendWindow` counts
// the bytes that the source has sent and that are not acknowledged yet. `break` causes a *local* reset, which arrives even over a blocked
// link.
//
// When a connection ends, the packets in flight and the target fare as follows:
// - The source closes its socket, or `break` is called: a random prefix arrives, and then a reset.
// - The source aborts: the same. But here, and with `break`, packets that await retransmission are all lost.
// - The source loses power: a random prefix arrives, and no reset.
// - The source gives up retransmitting: nothing arrives, and no reset.

import type { Timer } from '../../base/clock.ts'
import type { CloseReason } from '../../io/net/transport.ts'
import type { NetworkContext, NetworkLink, NetworkProcess } from './network-context.ts'

/** A message or control frame that one end of a channel sends to the other. */
type Frame =
  | { readonly kind: 'message'; readonly number: number; readonly bytes: Uint8Array }
  | { readonly kind: 'close'; readonly reason: CloseReason }
  | { readonly kind: 'opened' | 'ping' | 'pong' }

/** A received frame or a connection reset. A locally caused reset is delivered even during a network partition. */
export type FrameOrReset = Frame | { readonly kind: 'reset'; readonly isLocal: boolean }

interface Packet {
  readonly content: FrameOrReset
  /** When the packet arrives, on the receiver's clock. */
  arrivalMs: number
}

export const CONTROL_FRAME_BYTES = 6

/** One end of a simulated connection, as its `Pipe`s see it. They call it only from timers of that end's process. */
export interface PipeEnd {
  readonly process: NetworkProcess
  readonly isClosed: boolean
  /** Whether this end accepts incoming frames: during the handshake, and once its handlers are set. */
  readonly isReceiving: boolean
  receive(arrival: FrameOrReset): void
  /** Called after each read with the number of bytes of the next message received so far. */
  partlyReceived?(bytes: number): void
  onSendBufferDrained(): void
  onRetransmitTimeout(): void
}

/** After an outage, TCP retransmits within this time; with backoff, within the duration of the outage. */
const RETRANSMIT_DELAY_MAX_MS = 200
const RESET_DELAY_MAX_MS = 100
/** With limited bandwidth, the receiver reads the next part of a long message at this interval. */
const PARTIAL_READ_INTERVAL_MS = 100
const NEVER_MS = Number.NEGATIVE_INFINITY

/**
 * One direction of a simulated TCP connection: an ordered queue that is subject to network faults. Arrival times are on the
 * target's clock, with one timer for the head of the queue. Packets never overtake each other.
 */
export class Pipe {
  readonly traceLabel: string
  readonly context: NetworkContext
  readonly source: PipeEnd
  /** Carries the TCP acknowledgements. */
  readonly reverseLink: NetworkLink
  readonly sendWindow = new SendWindow(this)
  readonly #target: PipeEnd
  readonly #link: NetworkLink
  /** The opposite direction of the same connection; set by `pairDirections`. */
  #reversePipe!: Pipe
  readonly #queue: Packet[] = []
  #deliveryTimer: Timer | null = null
  /** When `#deliveryTimer` is due. Stored because a drifting clock may read slightly less than this when the timer fires. */
  #deliveryTimerDueMs = 0
  /** When the queued bytes are fully transmitted. All times here are on the receiver's clock. */
  #transmissionEndsAtMs = NEVER_MS
  #wasLinkBlocked: boolean
  /** When a network partition last blocked the link. Meaningless if the link was never blocked. */
  #blockedAtMs: number
  /** When TCP retransmits the packets that a network partition dropped. */
  #retransmitAtMs = NEVER_MS
  #hasReset = false

  constructor(context: NetworkContext, source: PipeEnd, target: PipeEnd, connectionNumber: number) {
    const [from, to] = [source.process.name, target.process.name]
    this.traceLabel = `${from}>${to} #${connectionNumber}`
    this.context = context
    this.source = source
    this.#target = target
    this.#link = context.links.get(from, to)
    this.reverseLink = context.links.get(to, from)
    this.#wasLinkBlocked = this.#link.blocked
    this.#blockedAtMs = target.process.clock.monotonicMs()
  }

  static pairDirections(forward: Pipe, back: Pipe): void {
    forward.#reversePipe = back
    back.#reversePipe = forward
  }

  /** Whether a connection reset is in flight or was delivered. No data can follow it. */
  get hasReset(): boolean {
    return this.#hasReset
  }

  get partlyArrivedBytes(): number {
    const head = this.#queue[0]
    if (head === undefined || this.#link.blocked || head.content.kind !== 'message') return 0
    const leftMs = Math.max(0, head.arrivalMs - this.#target.process.clock.monotonicMs())
    // Special-case 0, because bytesPerMs may be Infinity, and 0 * Infinity is NaN.
    const leftBytes = leftMs === 0 ? 0 : leftMs * this.#link.bytesPerMs
    return Math.max(0, Math.floor(head.content.bytes.length - leftBytes))
  }

  send(content: Frame): void {
    if (this.#hasReset) {
      this.#recordLostMessage(content)
      return
    }
    const bytes = wireBytes(content)
    this.sendWindow.recordSent(bytes)
    const isStalled = this.isPeerUnreachable
    if (isStalled) this.sendWindow.startRetransmitTimeout()
    if (this.#target.isClosed) {
      this.#recordLostMessage(content)
      if (!isStalled) this.#sendResetToSource(0)
      return
    }
    const { counts, random } = this.context
    if (this.#link.blocked) counts.bytesHeld += bytes
    this.#queue.push({
      content,
      arrivalMs: this.#computeArrivalAtMs(bytes, this.#link.randomLatencyMs(random)),
    })
    this.#scheduleDelivery()
  }

  onTargetStarted(): void {
    this.#scheduleDelivery()
  }

  onTargetClosed(): void {
    this.#dropPacketsFrom(0)
  }

  /** The sender closed its socket: some packets in flight still arrive, followed by a TCP reset. */
  onSourceClosed(): void {
    this.#stopSending()
    this.#enqueueReset({ isLocal: false, delayMs: this.#link.randomLatencyMs(this.context.random) })
  }

  onSourceAborted(): void {
    if (this.#awaitsRetransmit) this.#dropPacketsFrom(0)
    this.onSourceClosed()
  }

  /** The sender lost power: some packets in flight still arrive, and no TCP reset follows. */
  onSourceLostPower(): void {
    this.#stopSending()
  }

  /** Keeps a random prefix of the packets in flight, and loses the rest. */
  #stopSending(): void {
    this.sendWindow.cancelRetransmitTimeout()
    this.#dropPacketsFrom(this.context.random.below(this.#queue.length + 1))
  }

  onSourceRetransmitTimeout(): void {
    this.sendWindow.cancelRetransmitTimeout()
    this.#dropPacketsFrom(0)
  }

  /** Breaks the connection: some packets in flight still arrive, followed by a TCP reset. */
  break(): void {
    const { random } = this.context
    this.#dropPacketsFrom(this.#awaitsRetransmit ? 0 : random.below(this.#queue.length + 1))
    const delayMs = this.#link.randomLatencyMs(random) + random.below(RESET_DELAY_MAX_MS)
    this.#enqueueReset({ isLocal: true, delayMs })
  }

  /** Holds or resumes delivery after a change to the network, a machine or an end of the connection. */
  onNetworkChanged(): void {
    if (this.#link.blocked !== this.#wasLinkBlocked) {
      this.#wasLinkBlocked = this.#link.blocked
      if (this.#wasLinkBlocked) this.#onLinkBlocked()
      else this.#onLinkUnblocked()
    }
    if (this.source.isClosed) return
    if (this.isPeerUnreachable) {
      this.sendWindow.startRetransmitTimeout()
      return
    }
    this.sendWindow.resume()
    if (this.#target.isClosed && this.sendWindow.hasUnacknowledgedBytes) {
      this.#sendResetToSource(this.context.random.below(RETRANSMIT_DELAY_MAX_MS))
    }
  }

  /** Whether a network partition dropped the packets in flight, which now await retransmission. */
  get #awaitsRetransmit(): boolean {
    return this.#link.blocked || this.#target.process.clock.monotonicMs() < this.#retransmitAtMs
  }

  get isPeerUnreachable(): boolean {
    return this.#link.blocked || this.reverseLink.blocked || this.#target.process.machine.isPoweredOff
  }

  #computeArrivalAtMs(bytes: number, latencyMs: number): number {
    const nowMs = this.#target.process.clock.monotonicMs()
    this.#transmissionEndsAtMs = Math.max(this.#transmissionEndsAtMs, nowMs) + bytes / this.#link.bytesPerMs
    return this.#transmissionEndsAtMs + latencyMs
  }

  #scheduleDelivery(): void {
    if (this.#deliveryTimer !== null || !this.#target.isReceiving) return
    const head = this.#queue[0]
    if (head === undefined || this.#isBlocked(head)) return
    const { clock } = this.#target.process
    const isLong = wireBytes(head.content) > PARTIAL_READ_INTERVAL_MS * this.#link.bytesPerMs
    this.#deliveryTimerDueMs = isLong
      ? Math.min(head.arrivalMs, clock.monotonicMs() + PARTIAL_READ_INTERVAL_MS)
      : head.arrivalMs
    this.#deliveryTimer = clock.setTimer(this.#deliveryTimerDueMs - clock.monotonicMs(), this.#deliver)
  }

  readonly #deliver = (): void => {
    this.#deliveryTimer = null
    const nowMs = Math.max(this.#deliveryTimerDueMs, this.#target.process.clock.monotonicMs())
    // Deliver everything that has arrived, like one socket read. A handler may close the channel at any message.
    while (this.#target.isReceiving) {
      const head = this.#queue[0]
      if (head === undefined || head.arrivalMs > nowMs || this.#isBlocked(head)) break
      this.#queue.shift()
      this.sendWindow.recordDelivered(wireBytes(head.content))
      this.#target.receive(head.content)
    }
    if (Number.isFinite(this.#link.bytesPerMs)) this.#target.partlyReceived?.(this.partlyArrivedBytes)
    this.#scheduleDelivery()
  }

  #isBlocked({ content }: Packet): boolean {
    return this.#link.blocked && !isLocalReset(content)
  }

  #onLinkBlocked(): void {
    this.#blockedAtMs = this.#target.process.clock.monotonicMs()
    for (const { content } of this.#queue) this.context.counts.bytesHeld += wireBytes(content)
    // A broken connection cannot retransmit, so a network partition loses its packets in flight.
    if (isLocalReset(this.#queue.at(-1)?.content)) this.#dropPacketsFrom(0)
    this.#rescheduleDelivery()
  }

  #onLinkUnblocked(): void {
    const { random, hasRetransmitBackoff } = this.context
    const heldMs = Math.floor(this.#target.process.clock.monotonicMs() - this.#blockedAtMs)
    const nextAttemptMaxMs = hasRetransmitBackoff
      ? Math.max(RETRANSMIT_DELAY_MAX_MS, heldMs)
      : RETRANSMIT_DELAY_MAX_MS
    const delayMs = this.#link.randomLatencyMs(random) + random.below(nextAttemptMaxMs)
    this.#transmissionEndsAtMs = NEVER_MS
    this.#retransmitAtMs = this.#target.process.clock.monotonicMs() + delayMs
    for (const packet of this.#queue)
      packet.arrivalMs = this.#computeArrivalAtMs(wireBytes(packet.content), delayMs)
    this.#rescheduleDelivery()
  }

  /** TCP responds to a packet for an unknown connection with a reset (RST). */
  #sendResetToSource(delayMs: number): void {
    const reverse = this.#reversePipe
    if (reverse.#hasReset) return
    const { counts, random } = this.context
    counts.halfOpenResets++
    const roundTripMs = this.#link.randomLatencyMs(random) + this.reverseLink.randomLatencyMs(random)
    reverse.#enqueueReset({ isLocal: false, delayMs: delayMs + roundTripMs })
  }

  #enqueueReset(reset: { readonly isLocal: boolean; readonly delayMs: number }): void {
    if (this.#hasReset) return
    this.#hasReset = true
    if (this.#target.isClosed) return
    const content = { kind: 'reset', isLocal: reset.isLocal } as const
    this.#queue.push({ content, arrivalMs: this.#computeArrivalAtMs(0, reset.delayMs) })
    this.#scheduleDelivery()
  }

  /** Drops the packets from index `kept` on. A reset is kept, because it is not part of the byte stream. */
  #dropPacketsFrom(kept: number): void {
    if (kept >= this.#queue.length) return
    const lost = this.#queue.splice(kept)
    const last = lost.at(-1)
    for (const { content } of lost) this.#recordLostMessage(content)
    if (last?.content.kind === 'reset') this.#queue.push(last)
    this.#transmissionEndsAtMs = NEVER_MS
    this.#rescheduleDelivery()
  }

  #recordLostMessage(content: FrameOrReset): void {
    if (content.kind !== 'message') return
    this.context.counts.messagesLost++
    this.context.trace?.(`lost ${this.traceLabel}.${content.number}`)
  }

  #rescheduleDelivery(): void {
    this.#deliveryTimer?.cancel()
    this.#deliveryTimer = null
    this.#scheduleDelivery()
  }
}

/**
 * The sender's TCP state for one direction of a simulated connection: unacknowledged bytes, backpressure beyond the socket buffers, and the
 * retransmission timeout. Its timers run on the sender's clock.
 */
class SendWindow {
  readonly #pipe: Pipe
  #sentBytes = 0
  #deliveredBytes = 0
  #acknowledgedBytes = 0
  #ackTimer: Timer | null = null
  #retransmitTimer: Timer | null = null

  constructor(pipe: Pipe) {
    this.#pipe = pipe
  }

  get sentBytes(): number {
    return this.#sentBytes
  }

  get bufferedBytes(): number {
    const { socketBufferBytes } = this.#pipe.context
    return Math.max(0, this.#sentBytes - this.#acknowledgedBytes - socketBufferBytes)
  }

  get hasUnacknowledgedBytes(): boolean {
    return this.#sentBytes > this.#acknowledgedBytes
  }

  recordSent(bytes: number): void {
    this.#sentBytes += bytes
  }

  recordDelivered(bytes: number): void {
    this.#deliveredBytes += bytes
    const { reverseLink, source } = this.#pipe
    if (reverseLink.blocked || source.isClosed) return
    // Without backpressure the sender cannot observe an acknowledgement, so apply it at once and save a timer.
    if (this.bufferedBytes === 0) this.#acknowledgedBytes = this.#deliveredBytes
    else this.#scheduleAck()
  }

  /** Starts the timer after which TCP gives up on unacknowledged bytes, unless it is running or there are none. */
  startRetransmitTimeout(): void {
    const { context, source } = this.#pipe
    if (this.#retransmitTimer !== null || source.isClosed || !this.hasUnacknowledgedBytes) return
    const { minMs, maxMs } = context.retransmitTimeoutMs
    const timeoutMs = minMs + context.random.below(Math.floor(maxMs - minMs) + 1)
    this.#retransmitTimer = source.process.clock.setTimer(timeoutMs, this.#onRetransmitTimeout)
  }

  /** Called when messages and acknowledgements get through again. */
  resume(): void {
    this.cancelRetransmitTimeout()
    if (this.#deliveredBytes > this.#acknowledgedBytes) this.#scheduleAck()
  }

  cancelRetransmitTimeout(): void {
    this.#retransmitTimer?.cancel()
    this.#retransmitTimer = null
  }

  #scheduleAck(): void {
    if (this.#ackTimer !== null) return
    const { context, source, reverseLink } = this.#pipe
    this.#ackTimer = source.process.clock.setTimer(
      reverseLink.randomLatencyMs(context.random),
      this.#acknowledge,
    )
  }

  readonly #acknowledge = (): void => {
    this.#ackTimer = null
    const { source, reverseLink } = this.#pipe
    if (source.isClosed || reverseLink.blocked) return
    const hadBuffered = this.bufferedBytes > 0
    this.#acknowledgedBytes = this.#deliveredBytes
    if (hadBuffered && this.bufferedBytes === 0) source.onSendBufferDrained()
  }

  readonly #onRetransmitTimeout = (): void => {
    this.#retransmitTimer = null
    const { context, traceLabel, source } = this.#pipe
    if (source.isClosed || !this.#pipe.isPeerUnreachable || !this.hasUnacknowledgedBytes) return
    context.counts.retransmitTimeouts++
    context.trace?.(`retransmit-timeout ${traceLabel}`)
    source.onRetransmitTimeout()
  }
}

function wireBytes(content: FrameOrReset): number {
  return content.kind === 'message' ? content.bytes.length : CONTROL_FRAME_BYTES
}

function isLocalReset(content: FrameOrReset | undefined): boolean {
  return content?.kind === 'reset' && content.isLocal
}
