// Opens a WebSocket on the simulated network: the attempt of the connecting side, and the listeners that it reaches. The steps are modelled
// separately, because a fault or a timeout can hit between any two: the TCP handshake, the upgrade request, and its response.

import { type Deferred, deferred } from '../../base/async/promises.ts'
import type { Timer } from '../../base/clock.ts'
import { CLOSE_CODES } from '../../io/net/close-codes.ts'
import { formatHostPort, type HostPort } from '../../io/net/server-address.ts'
import type { Channel, ConnectOptions, HttpHandler, Listener, ListenOptions } from '../../io/net/transport.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type NetworkContext,
  type NetworkLink,
  type NetworkProcess,
  setProcessTimer,
} from './network-context.ts'
import type { SimulatedChannel } from './simulated-channel.ts'

/** The current state of the path from a connecting process to an address. */
export interface NetworkRoute {
  readonly forwardLink: NetworkLink
  readonly reverseLink: NetworkLink
  /** Whether either direction is blocked or the target machine is off. */
  readonly isUnreachable: boolean
  readonly listener: SimulatedListener | null
}

interface ConnectAttemptOptions {
  readonly context: NetworkContext
  readonly process: NetworkProcess
  readonly url: string
  readonly options: ConnectOptions
  readonly traceLabel: string
  readonly route: () => NetworkRoute
  /** Creates the connection and passes one end to the listener. Returns the connecting end, which opens later. */
  readonly accept: (
    listener: SimulatedListener,
    onOpened: (channel: SimulatedChannel) => void,
  ) => SimulatedChannel
  readonly onFinished: () => void
  readonly resolve: (channel: Channel) => void
  readonly reject: (error: VltavaError) => void
}

/** The target's OS completes the TCP handshake alone; its process must then accept the WebSocket upgrade. */
export class ConnectAttempt {
  readonly #process: NetworkProcess
  readonly #options: ConnectAttemptOptions
  readonly #timeoutTimer: Timer
  /**
   * The states in their order. `blocked`: the attempt waits for a change of the network. `handshake`: TCP's round trip runs, and ends in
   * `blocked` again if the target is unreachable. `requested`: the upgrade request is in flight; if it is lost, the handshake starts again.
   * `accepted`: its response is in flight. `finished`: the channel is open, or the attempt has failed or was abandoned.
   */
  #state: 'blocked' | 'handshake' | 'requested' | 'accepted' | 'finished' = 'blocked'
  #handshakeTimer: Timer | null = null
  #targetProcess: NetworkProcess | null = null
  #channel: SimulatedChannel | null = null

  constructor(options: ConnectAttemptOptions) {
    this.#options = options
    this.#process = options.process
    const { signal, timeoutMs } = options.options
    this.#timeoutTimer = setProcessTimer(this.#process, timeoutMs, () => {
      options.context.counts.dialsTimedOut++
      this.#fail(`no channel was opened within ${timeoutMs} ms.`)
    })
    signal?.addEventListener('abort', this.#onAbort)
    this.#trace('dial')
    this.retryIfBlocked()
  }

  /** Called after a network link or machine has changed. */
  retryIfBlocked(): void {
    if (this.#state !== 'blocked') return
    const { random } = this.#options.context
    const { forwardLink, reverseLink } = this.#options.route()
    this.#state = 'handshake'
    const roundTripMs = forwardLink.randomLatencyMs(random) + reverseLink.randomLatencyMs(random)
    this.#handshakeTimer = setProcessTimer(this.#process, roundTripMs, () => this.#sendUpgradeRequest())
  }

  /** Abandons the attempt if the connecting process has terminated, or restarts it if the target process has. */
  onProcessEnded(process: NetworkProcess): void {
    if (this.#process === process) {
      this.#finishAttempt()
    } else if (this.#state === 'requested' && this.#targetProcess === process) {
      this.#retry()
    }
  }

  readonly #onAbort = (): void => {
    this.#fail('the caller gave up.')
  }

  #sendUpgradeRequest(): void {
    const { context, route } = this.#options
    const { forwardLink, isUnreachable, listener } = route()
    if (isUnreachable) {
      this.#state = 'blocked'
    } else if (listener === null || forwardLink.refuseDials) {
      context.counts.dialsRefused++
      this.#fail('connection refused; nothing listens there.')
    } else {
      this.#state = 'requested'
      this.#targetProcess = listener.process
      const delayMs = forwardLink.randomLatencyMs(context.random)
      setProcessTimer(listener.process, delayMs, () => this.#onUpgradeRequestArrived(listener))
    }
  }

  #onUpgradeRequestArrived(listener: SimulatedListener): void {
    const isLost = this.#options.route().forwardLink.blocked || listener.isClosed
    if (this.#state === 'finished') {
      if (!isLost) this.#acceptAbandoned(listener)
    } else if (isLost) {
      this.#retry()
    } else {
      this.#state = 'accepted'
      this.#channel = this.#accept(listener)
    }
  }

  /** Handles a request that arrives after the connecting side gave up. The listener sees a channel that closes at once. */
  #acceptAbandoned(listener: SimulatedListener): void {
    this.#options.context.counts.lateAccepts++
    const channel = this.#accept(listener)
    if (this.#process.isAlive) channel.abort()
    else channel.closeOnProcessExit()
  }

  #retry(): void {
    this.#state = 'blocked'
    this.retryIfBlocked()
  }

  #accept(listener: SimulatedListener): SimulatedChannel {
    this.#trace('accept')
    return this.#options.accept(listener, (channel) => this.#onChannelOpened(channel))
  }

  #onChannelOpened(channel: SimulatedChannel): void {
    if (this.#state === 'finished') return
    if (channel.isClosed) {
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

  /** An upgrade request already in flight still reaches the listener. */
  #finishAttempt(): void {
    this.#state = 'finished'
    this.#timeoutTimer.cancel()
    this.#handshakeTimer?.cancel()
    this.#options.options.signal?.removeEventListener('abort', this.#onAbort)
    this.#options.onFinished()
  }

  #trace(what: string): void {
    this.#options.context.trace?.(`${what} ${this.#options.traceLabel}`)
  }
}

const FIRST_EPHEMERAL_PORT = 49_152

/** The listening ports, by host and port. */
export class ListenerTable {
  readonly #listeners = new Map<string, SimulatedListener>()
  /** The host that last listened at each address. It refuses connections to that address after the listener closes. */
  readonly #hostNameByAddress = new Map<string, string>()
  #nextPort = FIRST_EPHEMERAL_PORT

  get size(): number {
    return this.#listeners.size
  }

  at(address: HostPort): SimulatedListener | null {
    return this.#listeners.get(formatHostPort(address)) ?? null
  }

  /** The name of the host that owns an address. If nothing ever listened there, it is the address's host name. */
  hostNameAt(address: HostPort): string {
    return this.#hostNameByAddress.get(formatHostPort(address)) ?? address.host
  }

  listen(process: NetworkProcess, options: ListenOptions): Promise<Listener> {
    return new Promise((resolve, reject) => {
      // The promises of a terminated process never settle.
      if (!process.isAlive) return
      const { host } = options
      const port = options.port === 0 ? this.#findFreePort(host) : options.port
      const key = formatHostPort({ host, port })
      if (this.#listeners.has(key)) {
        const detail = `port ${port} on ${host} is in use; choose another one, or stop what listens there.`
        setProcessTimer(process, 0, () => reject(new VltavaError('INVALID_ARGUMENT', detail)))
        return
      }
      const listener = new SimulatedListener(process, { ...options, port }, () => this.#listeners.delete(key))
      this.#listeners.set(key, listener)
      this.#hostNameByAddress.set(key, process.name)
      setProcessTimer(process, 0, () => resolve(listener))
    })
  }

  onProcessEnded(process: NetworkProcess): void {
    for (const [key, listener] of this.#listeners)
      if (listener.process === process) this.#listeners.delete(key)
  }

  #findFreePort(host: string): number {
    while (this.#listeners.has(formatHostPort({ host, port: this.#nextPort }))) this.#nextPort++
    return this.#nextPort++
  }
}

/** A listening port on the simulated network. Closing it closes the channels that it has accepted, and resolves once they are gone. */
class SimulatedListener implements Listener {
  readonly process: NetworkProcess
  readonly port: number
  readonly #options: ListenOptions
  readonly #onClose: () => void
  readonly #channels = new Set<SimulatedChannel>()
  #closed: Deferred<void> | null = null

  constructor(process: NetworkProcess, options: ListenOptions, onClose: () => void) {
    this.process = process
    this.port = options.port
    this.#options = options
    this.#onClose = onClose
  }

  get isClosed(): boolean {
    return this.#closed !== null
  }

  get httpHandler(): HttpHandler | null {
    return this.#options.httpHandler ?? null
  }

  /** Must be called from a timer of the listening process. */
  accept(channel: SimulatedChannel): void {
    this.#channels.add(channel)
    this.#options.onChannel(channel)
  }

  removeChannel(channel: SimulatedChannel): void {
    this.#channels.delete(channel)
    if (this.#channels.size === 0 && this.process.isAlive) this.#closed?.resolve()
  }

  close(): Promise<void> {
    if (this.#closed !== null) return this.#closed.promise
    const closed = deferred<void>()
    this.#closed = closed
    this.#onClose()
    if (this.#channels.size === 0) setProcessTimer(this.process, 0, closed.resolve)
    const { code, meaning } = CLOSE_CODES.SHUTTING_DOWN
    for (const channel of [...this.#channels]) channel.close(code, meaning)
    return closed.promise
  }
}
