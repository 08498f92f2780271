import type { Timer } from '../../base/clock.ts'
import type { Link } from './link.ts'
import { type NetworkContext, randomRetransmitTimeoutMs } from './network-context.ts'
import type { PipeEnd } from './pipe-end.ts'

export interface SendWindowOptions {
  readonly context: NetworkContext
  readonly route: string
  readonly source: PipeEnd
  /** Carries the TCP acknowledgements. */
  readonly backLink: Link
  readonly isStalled: () => boolean
}

/**
 * The sender's TCP state for a pipe: unacknowledged bytes, backpressure beyond the socket buffers, and the retransmission
 * timeout. Its timers run on the sender's clock.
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

  get hasUnacknowledged(): boolean {
    return this.#sentBytes > this.#acknowledgedBytes
  }

  sent(bytes: number): void {
    this.#sentBytes += bytes
  }

  delivered(bytes: number): void {
    this.#deliveredBytes += bytes
    const { backLink, source } = this.#options
    if (backLink.blocked || source.isGone) return
    // Without backpressure the sender cannot observe an acknowledgement, so apply it at once and save a timer.
    if (this.bufferedBytes === 0) this.#acknowledgedBytes = this.#deliveredBytes
    else this.#startAck()
  }

  /** Starts the timer after which TCP gives up on unacknowledged bytes, unless it is running or there are none. */
  stall(): void {
    const { context, source } = this.#options
    if (this.#retransmitTimer !== null || source.isGone || !this.hasUnacknowledged) return
    this.#retransmitTimer = source.party.clock.setTimer(randomRetransmitTimeoutMs(context), this.#giveUp)
  }

  /** Called when messages and acknowledgements get through again. */
  resume(): void {
    this.stop()
    if (this.#deliveredBytes > this.#acknowledgedBytes) this.#startAck()
  }

  stop(): void {
    this.#retransmitTimer?.cancel()
    this.#retransmitTimer = null
  }

  #startAck(): void {
    if (this.#ackTimer !== null) return
    const { context, source, backLink } = this.#options
    this.#ackTimer = source.party.clock.setTimer(backLink.randomLatencyMs(context.random), this.#acknowledge)
  }

  readonly #acknowledge = (): void => {
    this.#ackTimer = null
    const { source, backLink } = this.#options
    if (source.isGone || backLink.blocked) return
    const hadBuffered = this.bufferedBytes > 0
    this.#acknowledgedBytes = this.#deliveredBytes
    if (hadBuffered && this.bufferedBytes === 0) source.drained()
  }

  readonly #giveUp = (): void => {
    this.#retransmitTimer = null
    const { context, route, source, isStalled } = this.#options
    if (source.isGone || !isStalled() || !this.hasUnacknowledged) return
    context.counts.retransmitTimeouts++
    context.trace?.event(`retransmit-timeout ${route}`)
    source.retransmitTimedOut()
  }
}
