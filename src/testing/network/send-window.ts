import type { Timer } from '../../base/clock.ts'
import { type NetworkContext, randomRetransmitTimeoutMs } from './network-context.ts'
import type { NetworkLink } from './network-link.ts'
import type { PipeEnd } from './pipe-end.ts'

export interface SendWindowOptions {
  readonly context: NetworkContext
  readonly traceLabel: string
  readonly source: PipeEnd
  /** Carries the TCP acknowledgements. */
  readonly reverseLink: NetworkLink
  readonly isPeerUnreachable: () => boolean
}

/**
 * The sender's TCP state for one direction of a simulated connection: unacknowledged bytes, backpressure beyond the socket buffers, and the
 * retransmission timeout. Its timers run on the sender's clock.
 */
export class SendWindow {
  readonly #options: SendWindowOptions
  #sentBytes = 0
  #deliveredBytes = 0
  #acknowledgedBytes = 0
  #ackTimer: Timer | null = null
  #retransmitTimer: Timer | null = null

  constructor(options: SendWindowOptions) {
    this.#options = options
  }

  get sentBytes(): number {
    return this.#sentBytes
  }

  get bufferedBytes(): number {
    const { socketBufferBytes } = this.#options.context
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
    const { reverseLink, source } = this.#options
    if (reverseLink.blocked || source.isClosed) return
    // Without backpressure the sender cannot observe an acknowledgement, so apply it at once and save a timer.
    if (this.bufferedBytes === 0) this.#acknowledgedBytes = this.#deliveredBytes
    else this.#scheduleAck()
  }

  /** Starts the timer after which TCP gives up on unacknowledged bytes, unless it is running or there are none. */
  startRetransmitTimeout(): void {
    const { context, source } = this.#options
    if (this.#retransmitTimer !== null || source.isClosed || !this.hasUnacknowledgedBytes) return
    this.#retransmitTimer = source.process.clock.setTimer(
      randomRetransmitTimeoutMs(context),
      this.#onRetransmitTimeout,
    )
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
    const { context, source, reverseLink } = this.#options
    this.#ackTimer = source.process.clock.setTimer(
      reverseLink.randomLatencyMs(context.random),
      this.#acknowledge,
    )
  }

  readonly #acknowledge = (): void => {
    this.#ackTimer = null
    const { source, reverseLink } = this.#options
    if (source.isClosed || reverseLink.blocked) return
    const hadBuffered = this.bufferedBytes > 0
    this.#acknowledgedBytes = this.#deliveredBytes
    if (hadBuffered && this.bufferedBytes === 0) source.onSendBufferDrained()
  }

  readonly #onRetransmitTimeout = (): void => {
    this.#retransmitTimer = null
    const { context, traceLabel, source, isPeerUnreachable } = this.#options
    if (source.isClosed || !isPeerUnreachable() || !this.hasUnacknowledgedBytes) return
    context.counts.retransmitTimeouts++
    context.trace?.traceEvent(`retransmit-timeout ${traceLabel}`)
    source.onRetransmitTimeout()
  }
}
