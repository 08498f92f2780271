// Carries the messages of a simulated connection from one end, the source, to the other, the target. The `NetworkLink` between their
// machines sets the latency and bandwidth, and is *blocked* during a network partition. The `SendWindow` counts the bytes that the source
// has sent and that are not acknowledged yet. `break` causes a *local* reset, which arrives even over a blocked link.
import type { Timer } from '../../base/clock.ts'
import type { NetworkContext } from './network-context.ts'
import type { NetworkLink } from './network-link.ts'
import {
  type Frame,
  type FrameOrReset,
  isLocalReset,
  type Packet,
  type PipeEnd,
  wireBytes,
} from './pipe-end.ts'
import { SendWindow, type SendWindowOptions } from './send-window.ts'

export interface PipeOptions extends Omit<SendWindowOptions, 'isPeerUnreachable'> {
  readonly target: PipeEnd
  readonly link: NetworkLink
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
  readonly #context: NetworkContext
  readonly #source: PipeEnd
  readonly #target: PipeEnd
  readonly #link: NetworkLink
  readonly #reverseLink: NetworkLink
  readonly #sendWindow: SendWindow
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

  constructor(options: PipeOptions) {
    const { context, traceLabel, source, reverseLink } = options
    this.#context = context
    this.traceLabel = traceLabel
    this.#source = source
    this.#target = options.target
    this.#link = options.link
    this.#reverseLink = reverseLink
    this.#wasLinkBlocked = options.link.blocked
    this.#blockedAtMs = options.target.process.clock.monotonicMs()
    this.#sendWindow = new SendWindow({
      context,
      traceLabel,
      source,
      reverseLink,
      isPeerUnreachable: () => this.#isPeerUnreachable,
    })
  }

  static pairDirections(forward: Pipe, back: Pipe): void {
    forward.#reversePipe = back
    back.#reversePipe = forward
  }

  get sentBytes(): number {
    return this.#sendWindow.sentBytes
  }

  get bufferedBytes(): number {
    return this.#sendWindow.bufferedBytes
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
    this.#sendWindow.recordSent(bytes)
    const isStalled = this.#isPeerUnreachable
    if (isStalled) this.#sendWindow.startRetransmitTimeout()
    if (this.#target.isClosed) {
      this.#recordLostMessage(content)
      if (!isStalled) this.#sendResetToSource(0)
      return
    }
    const { counts, random } = this.#context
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
    this.onSourceLostPower()
    this.#enqueueReset({ isLocal: false, delayMs: this.#link.randomLatencyMs(this.#context.random) })
  }

  onSourceAborted(): void {
    if (this.#awaitsRetransmit) this.#dropPacketsFrom(0)
    this.onSourceClosed()
  }

  /** The sender lost power: some packets in flight still arrive, and no TCP reset follows. */
  onSourceLostPower(): void {
    this.#sendWindow.cancelRetransmitTimeout()
    this.#dropPacketsFrom(this.#context.random.below(this.#queue.length + 1))
  }

  onSourceRetransmitTimeout(): void {
    this.#sendWindow.cancelRetransmitTimeout()
    this.#dropPacketsFrom(0)
  }

  /** Breaks the connection: some packets in flight still arrive, followed by a TCP reset. */
  break(): void {
    const { random } = this.#context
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
    if (this.#source.isClosed) return
    if (this.#isPeerUnreachable) {
      this.#sendWindow.startRetransmitTimeout()
      return
    }
    this.#sendWindow.resume()
    if (this.#target.isClosed && this.#sendWindow.hasUnacknowledgedBytes) {
      this.#sendResetToSource(this.#context.random.below(RETRANSMIT_DELAY_MAX_MS))
    }
  }

  /** Whether a network partition dropped the packets in flight, which now await retransmission. */
  get #awaitsRetransmit(): boolean {
    return this.#link.blocked || this.#target.process.clock.monotonicMs() < this.#retransmitAtMs
  }

  get #isPeerUnreachable(): boolean {
    return this.#link.blocked || this.#reverseLink.blocked || this.#target.process.machine.isPoweredOff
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
      this.#sendWindow.recordDelivered(wireBytes(head.content))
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
    for (const { content } of this.#queue) this.#context.counts.bytesHeld += wireBytes(content)
    // A broken connection cannot retransmit, so a network partition loses its packets in flight.
    if (isLocalReset(this.#queue.at(-1)?.content)) this.#dropPacketsFrom(0)
    this.#rescheduleDelivery()
  }

  #onLinkUnblocked(): void {
    const { random, hasRetransmitBackoff } = this.#context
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
    const { counts, random } = this.#context
    counts.halfOpenResets++
    const roundTripMs = this.#link.randomLatencyMs(random) + this.#reverseLink.randomLatencyMs(random)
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
    this.#context.counts.messagesLost++
    this.#context.trace?.traceEvent(`lost ${this.traceLabel}.${content.number}`)
  }

  #rescheduleDelivery(): void {
    this.#deliveryTimer?.cancel()
    this.#deliveryTimer = null
    this.#scheduleDelivery()
  }
}
