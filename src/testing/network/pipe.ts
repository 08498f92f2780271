import type { Timer } from '../../base/clock.ts'
import type { Link } from './link.ts'
import type { NetworkContext } from './network-context.ts'
import { type Arrival, type Frame, isLocalReset, type Packet, type PipeEnd, wireBytes } from './pipe-end.ts'
import { SendWindow } from './send-window.ts'

export interface PipeOptions {
  readonly context: NetworkContext
  readonly route: string
  readonly source: PipeEnd
  readonly target: PipeEnd
  readonly link: Link
  /** The network link in the opposite direction, which carries TCP acknowledgements. */
  readonly backLink: Link
}

/** After an outage, TCP retransmits within this time; with backoff, within the duration of the outage. */
const RETRANSMIT_DELAY_MAX_MS = 200
const RESET_DELAY_MAX_MS = 100
/** With limited bandwidth, the receiver reads the next part of a long message at this interval. */
const READ_INTERVAL_MS = 100
const NEVER_MS = Number.NEGATIVE_INFINITY

/**
 * One direction of a simulated TCP connection: an ordered queue that is subject to network faults. Arrival times are on the
 * target's clock, with one timer for the head of the queue. Packets never overtake each other.
 */
export class Pipe {
  readonly route: string
  readonly #context: NetworkContext
  readonly #source: PipeEnd
  readonly #target: PipeEnd
  readonly #link: Link
  readonly #backLink: Link
  readonly #window: SendWindow
  /** The opposite direction of the connection. Set by `join`. */
  #reverse!: Pipe
  readonly #queue: Packet[] = []
  #timer: Timer | null = null
  /** When `#timer` is due. Stored because a drifting clock may read slightly less than this when the timer fires. */
  #timerDueMs = 0
  /** When the queued bytes are fully transmitted. All times here are on the receiver's clock. */
  #transmitEndMs = NEVER_MS
  #isHeld: boolean
  /** When the network link was last blocked; meaningless if it never was. */
  #blockedAtMs: number
  /** When TCP retransmits the packets that a network partition dropped. */
  #retransmitAtMs = NEVER_MS
  #hasReset = false

  constructor(options: PipeOptions) {
    const { context, route, source, backLink } = options
    this.#context = context
    this.route = route
    this.#source = source
    this.#target = options.target
    this.#link = options.link
    this.#backLink = backLink
    this.#isHeld = options.link.blocked
    this.#blockedAtMs = options.target.party.clock.monotonicMs()
    this.#window = new SendWindow({ context, route, source, backLink, isStalled: () => this.#isStalled })
  }

  static join(forward: Pipe, back: Pipe): void {
    forward.#reverse = back
    back.#reverse = forward
  }

  get sentBytes(): number {
    return this.#window.sentBytes
  }

  get bufferedBytes(): number {
    return this.#window.bufferedBytes
  }

  /** Whether a connection reset is in flight or was delivered. No data can follow it. */
  get hasReset(): boolean {
    return this.#hasReset
  }

  /** The bytes of the next message that have already arrived. */
  get arrivingBytes(): number {
    const head = this.#queue[0]
    if (head === undefined || this.#link.blocked || head.content.kind !== 'message') return 0
    const leftMs = Math.max(0, head.arrivalMs - this.#target.party.clock.monotonicMs())
    // Special-case 0, because bytesPerMs may be Infinity, and 0 * Infinity is NaN.
    const leftBytes = leftMs === 0 ? 0 : leftMs * this.#link.bytesPerMs
    return Math.max(0, Math.floor(head.content.bytes.length - leftBytes))
  }

  put(content: Frame): void {
    if (this.#hasReset) {
      this.#lose(content)
      return
    }
    const bytes = wireBytes(content)
    this.#window.sent(bytes)
    const isStalled = this.#isStalled
    if (isStalled) this.#window.stall()
    if (this.#target.isGone) {
      this.#lose(content)
      if (!isStalled) this.#resetSource(0)
      return
    }
    const { counts, random } = this.#context
    if (this.#link.blocked) counts.bytesHeld += bytes
    this.#queue.push({ content, arrivalMs: this.#arrivalMs(bytes, this.#link.randomLatencyMs(random)) })
    this.#arm()
  }

  targetStarted(): void {
    this.#arm()
  }

  /** Drops all packets in flight, because the receiving end has closed. */
  targetGone(): void {
    this.#dropFrom(0)
  }

  /** The source has closed its socket: some packets in flight still arrive, then a reset. */
  sourceClosed(): void {
    this.sourceLostPower()
    this.#putReset({ isLocal: false, delayMs: this.#link.randomLatencyMs(this.#context.random) })
  }

  sourceAborted(): void {
    if (this.#awaitsRetransmit) this.#dropFrom(0)
    this.sourceClosed()
  }

  /** The source machine has lost power: some packets in flight still arrive, and no reset follows. */
  sourceLostPower(): void {
    this.#window.stop()
    this.#dropFrom(this.#context.random.below(this.#queue.length + 1))
  }

  /** Drops all packets in flight, because the sender's TCP has given up retransmitting. */
  sourceGaveUp(): void {
    this.#window.stop()
    this.#dropFrom(0)
  }

  /** Breaks the connection: some packets in flight still arrive, then a reset. */
  break(): void {
    const { random } = this.#context
    this.#dropFrom(this.#awaitsRetransmit ? 0 : random.below(this.#queue.length + 1))
    const delayMs = this.#link.randomLatencyMs(random) + random.below(RESET_DELAY_MAX_MS)
    this.#putReset({ isLocal: true, delayMs })
  }

  /** Holds or resumes delivery after a change to the network, a machine or an end of the connection. */
  refresh(): void {
    if (this.#link.blocked !== this.#isHeld) {
      this.#isHeld = this.#link.blocked
      if (this.#isHeld) this.#hold()
      else this.#release()
    }
    if (this.#source.isGone) return
    if (this.#isStalled) {
      this.#window.stall()
      return
    }
    this.#window.resume()
    if (this.#target.isGone && this.#window.hasUnacknowledged) {
      this.#resetSource(this.#context.random.below(RETRANSMIT_DELAY_MAX_MS))
    }
  }

  /** Whether a network partition dropped the packets in flight, which now await retransmission. */
  get #awaitsRetransmit(): boolean {
    return this.#link.blocked || this.#target.party.clock.monotonicMs() < this.#retransmitAtMs
  }

  get #isStalled(): boolean {
    return this.#link.blocked || this.#backLink.blocked || this.#target.party.machine.isOff
  }

  #arrivalMs(bytes: number, latencyMs: number): number {
    const nowMs = this.#target.party.clock.monotonicMs()
    this.#transmitEndMs = Math.max(this.#transmitEndMs, nowMs) + bytes / this.#link.bytesPerMs
    return this.#transmitEndMs + latencyMs
  }

  #arm(): void {
    if (this.#timer !== null || !this.#target.isReceiving) return
    const head = this.#queue[0]
    if (head === undefined || this.#isBlocked(head)) return
    const { clock } = this.#target.party
    const isLong = wireBytes(head.content) > READ_INTERVAL_MS * this.#link.bytesPerMs
    this.#timerDueMs = isLong
      ? Math.min(head.arrivalMs, clock.monotonicMs() + READ_INTERVAL_MS)
      : head.arrivalMs
    this.#timer = clock.setTimer(this.#timerDueMs - clock.monotonicMs(), this.#deliver)
  }

  readonly #deliver = (): void => {
    this.#timer = null
    const nowMs = Math.max(this.#timerDueMs, this.#target.party.clock.monotonicMs())
    // Deliver everything that has arrived, like one socket read. A handler may close the channel at any message.
    while (this.#target.isReceiving) {
      const head = this.#queue[0]
      if (head === undefined || head.arrivalMs > nowMs || this.#isBlocked(head)) break
      this.#queue.shift()
      this.#window.delivered(wireBytes(head.content))
      this.#target.receive(head.content)
    }
    if (Number.isFinite(this.#link.bytesPerMs)) this.#target.partlyReceived?.(this.arrivingBytes)
    this.#arm()
  }

  #isBlocked({ content }: Packet): boolean {
    return this.#link.blocked && !isLocalReset(content)
  }

  #hold(): void {
    this.#blockedAtMs = this.#target.party.clock.monotonicMs()
    for (const { content } of this.#queue) this.#context.counts.bytesHeld += wireBytes(content)
    // A broken connection cannot retransmit, so a network partition loses its packets in flight.
    if (isLocalReset(this.#queue.at(-1)?.content)) this.#dropFrom(0)
    this.#rearm()
  }

  #release(): void {
    const { random, backsOff } = this.#context
    const heldMs = Math.floor(this.#target.party.clock.monotonicMs() - this.#blockedAtMs)
    const nextAttemptMaxMs = backsOff ? Math.max(RETRANSMIT_DELAY_MAX_MS, heldMs) : RETRANSMIT_DELAY_MAX_MS
    const delayMs = this.#link.randomLatencyMs(random) + random.below(nextAttemptMaxMs)
    this.#transmitEndMs = NEVER_MS
    this.#retransmitAtMs = this.#target.party.clock.monotonicMs() + delayMs
    for (const packet of this.#queue) packet.arrivalMs = this.#arrivalMs(wireBytes(packet.content), delayMs)
    this.#rearm()
  }

  /** Sends a reset (RST) back to the sender, as TCP does for an unknown connection. */
  #resetSource(delayMs: number): void {
    const reverse = this.#reverse
    if (reverse.#hasReset) return
    const { counts, random } = this.#context
    counts.halfOpenResets++
    const roundTripMs = this.#link.randomLatencyMs(random) + this.#backLink.randomLatencyMs(random)
    reverse.#putReset({ isLocal: false, delayMs: delayMs + roundTripMs })
  }

  #putReset(reset: { readonly isLocal: boolean; readonly delayMs: number }): void {
    if (this.#hasReset) return
    this.#hasReset = true
    if (this.#target.isGone) return
    const content = { kind: 'reset', isLocal: reset.isLocal } as const
    this.#queue.push({ content, arrivalMs: this.#arrivalMs(0, reset.delayMs) })
    this.#arm()
  }

  /** Drops the packets from index `kept` on. A reset is kept, because it is not part of the byte stream. */
  #dropFrom(kept: number): void {
    if (kept >= this.#queue.length) return
    const lost = this.#queue.splice(kept)
    const last = lost.at(-1)
    for (const { content } of lost) this.#lose(content)
    if (last?.content.kind === 'reset') this.#queue.push(last)
    this.#transmitEndMs = NEVER_MS
    this.#rearm()
  }

  #lose(content: Arrival): void {
    if (content.kind !== 'message') return
    this.#context.counts.messagesLost++
    this.#context.trace?.event(`lost ${this.route}.${content.number}`)
  }

  #rearm(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#arm()
  }
}
