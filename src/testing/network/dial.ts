import type { Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Channel, ConnectOptions } from '../../net/transport.ts'
import type { Link } from './link.ts'
import type { NetworkContext } from './network-context.ts'
import { type NetworkProcess, setProcessTimer } from './party.ts'
import type { SimulatedChannel } from './simulated-channel.ts'
import type { SimulatedListener } from './simulated-listener.ts'

/** The current state of the path from a connecting process to an address. */
export interface Route {
  readonly forward: Link
  readonly back: Link
  /** Whether either direction is blocked or the target machine is off. */
  readonly isStalled: boolean
  readonly listener: SimulatedListener | null
}

export interface ConnectAttemptOptions {
  readonly context: NetworkContext
  readonly party: NetworkProcess
  readonly url: string
  readonly options: ConnectOptions
  readonly label: string
  readonly route: () => Route
  /** Creates the connection and passes one end to the listener. Returns the connecting end, which opens later. */
  readonly accept: (
    listener: SimulatedListener,
    onOpened: (channel: SimulatedChannel) => void,
  ) => SimulatedChannel
  readonly onOver: () => void
  readonly resolve: (channel: Channel) => void
  readonly reject: (error: VltavaError) => void
}

/**
 * A connection attempt: the TCP handshake, which the target's OS completes alone, then the WebSocket upgrade, which its process
 * must accept.
 */
export class ConnectAttempt {
  readonly #party: NetworkProcess
  readonly #options: ConnectAttemptOptions
  readonly #timeout: Timer
  /**
   * `held`: the route is stalled. `requested`: the upgrade request is in flight. `answered`: the response is in flight, as the
   * first message of the channel.
   */
  #state: 'held' | 'handshake' | 'requested' | 'answered' | 'over' = 'held'
  #handshake: Timer | null = null
  #destination: NetworkProcess | null = null
  #channel: SimulatedChannel | null = null

  constructor(options: ConnectAttemptOptions) {
    this.#options = options
    this.#party = options.party
    const { signal, timeoutMs } = options.options
    const callback = (): void => {
      options.context.counts.dialsTimedOut++
      this.#fail(`no channel was opened within ${timeoutMs} ms.`)
    }
    this.#timeout = setProcessTimer(this.#party, { delayMs: timeoutMs, callback })
    signal?.addEventListener('abort', this.#onAbort)
    this.#trace('dial')
    this.refresh()
  }

  /** Retries a stalled connection attempt after a network link or machine has changed. */
  refresh(): void {
    if (this.#state !== 'held') return
    const { random } = this.#options.context
    const { forward, back } = this.#options.route()
    this.#state = 'handshake'
    const roundTripMs = forward.randomLatencyMs(random) + back.randomLatencyMs(random)
    const callback = (): void => this.#request()
    this.#handshake = setProcessTimer(this.#party, { delayMs: roundTripMs, callback })
  }

  /** Abandons the attempt if the connecting process has terminated, or restarts it if the target process has. */
  partyEnded(party: NetworkProcess): void {
    if (this.#party === party) {
      this.#finishAttempt()
    } else if (this.#state === 'requested' && this.#destination === party) {
      this.#retry()
    }
  }

  readonly #onAbort = (): void => {
    this.#fail('the caller gave up.')
  }

  #request(): void {
    const { context, route } = this.#options
    const { forward, isStalled, listener } = route()
    if (isStalled) {
      this.#state = 'held'
    } else if (listener === null || forward.refuseDials) {
      context.counts.dialsRefused++
      this.#fail('connection refused; nothing listens there.')
    } else {
      this.#state = 'requested'
      this.#destination = listener.party
      const delayMs = forward.randomLatencyMs(context.random)
      const callback = (): void => this.#arrive(listener)
      setProcessTimer(listener.party, { delayMs, callback })
    }
  }

  #arrive(listener: SimulatedListener): void {
    const isLost = this.#options.route().forward.blocked || listener.isClosed
    if (this.#state === 'over') {
      if (!isLost) this.#acceptAfterTimeout(listener)
    } else if (isLost) {
      this.#retry()
    } else {
      this.#state = 'answered'
      this.#channel = this.#accept(listener)
    }
  }

  /** Handles a request that arrives after the connecting side gave up. The listener sees a channel that closes at once. */
  #acceptAfterTimeout(listener: SimulatedListener): void {
    this.#options.context.counts.lateAccepts++
    const channel = this.#accept(listener)
    if (this.#party.isAlive) channel.abort()
    else channel.die()
  }

  #retry(): void {
    this.#state = 'held'
    this.refresh()
  }

  #accept(listener: SimulatedListener): SimulatedChannel {
    this.#trace('accept')
    return this.#options.accept(listener, (channel) => this.#opened(channel))
  }

  #opened(channel: SimulatedChannel): void {
    if (this.#state === 'over') return
    if (channel.isGone) {
      this.#fail('the connection was reset before it was open.')
      return
    }
    this.#finishAttempt()
    this.#trace('open')
    this.#options.resolve(channel)
  }

  #fail(problem: string): void {
    const channel = this.#channel
    this.#finishAttempt()
    channel?.abort()
    this.#trace('dial-failed')
    this.#options.reject(new VltavaError('CONNECTION_FAILED', `${this.#options.url}: ${problem}`))
  }

  /** Ends the connection attempt. An upgrade request already in flight still reaches the listener. */
  #finishAttempt(): void {
    this.#state = 'over'
    this.#timeout.cancel()
    this.#handshake?.cancel()
    this.#options.options.signal?.removeEventListener('abort', this.#onAbort)
    this.#options.onOver()
  }

  #trace(what: string): void {
    this.#options.context.trace?.event(`${what} ${this.#options.label}`)
  }
}
