// One connection of the simulated network. The dialer is the process that connected, and the acceptor is the one that listens. Each has a
// `SimulatedChannel`, its end of the WebSocket, and two `Pipe`s carry the TCP traffic between them.
import type { NetworkContext } from './network-context.ts'
import type { NetworkLinkTable } from './network-link.ts'
import type { NetworkProcess } from './network-process.ts'
import { Pipe } from './pipe.ts'
import { SimulatedChannel } from './simulated-channel.ts'

export interface ChannelPairOptions {
  readonly context: NetworkContext
  readonly links: NetworkLinkTable
  readonly connectionNumber: number
  readonly dialer: NetworkProcess
  readonly acceptor: NetworkProcess
  /** The host:port that the connecting side used. */
  readonly address: string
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

  constructor(options: ChannelPairOptions) {
    this.#options = options
    const { context, links, connectionNumber, dialer, acceptor } = options
    this.dialerChannel = new SimulatedChannel({
      context,
      process: dialer,
      remoteAddress: options.address,
      state: 'opening',
      onOpened: options.onDialerOpened,
      onClosed: () => this.#notifyIfBothEndsClosed(),
    })
    this.acceptedChannel = new SimulatedChannel({
      context,
      process: acceptor,
      remoteAddress: dialer.name,
      state: 'open',
      onClosed: (channel) => {
        options.onAcceptedChannelClosed(channel)
        this.#notifyIfBothEndsClosed()
      },
    })
    const link = links.get(dialer.name, acceptor.name)
    const reverseLink = links.get(acceptor.name, dialer.name)
    this.#forwardPipe = new Pipe({
      context,
      traceLabel: `${dialer.name}>${acceptor.name} #${connectionNumber}`,
      source: this.dialerChannel,
      target: this.acceptedChannel,
      link,
      reverseLink,
    })
    this.#backwardPipe = new Pipe({
      context,
      traceLabel: `${acceptor.name}>${dialer.name} #${connectionNumber}`,
      source: this.acceptedChannel,
      target: this.dialerChannel,
      link: reverseLink,
      reverseLink: link,
    })
    Pipe.pairDirections(this.#forwardPipe, this.#backwardPipe)
    this.dialerChannel.attach({ outgoing: this.#forwardPipe, incoming: this.#backwardPipe })
    this.acceptedChannel.attach({ outgoing: this.#backwardPipe, incoming: this.#forwardPipe })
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
    const { context } = this.#options
    context.counts.channelsBroken++
    context.trace?.traceEvent(`break ${this.#forwardPipe.traceLabel}`)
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
