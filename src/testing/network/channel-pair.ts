import type { LinkTable } from './link.ts'
import type { NetworkContext } from './network-context.ts'
import type { NetworkProcess } from './party.ts'
import { Pipe } from './pipe.ts'
import { SimulatedChannel } from './simulated-channel.ts'

export interface ChannelPairOptions {
  readonly context: NetworkContext
  readonly links: LinkTable
  readonly number: number
  readonly dialer: NetworkProcess
  readonly acceptor: NetworkProcess
  /** The host:port that the connecting side used. */
  readonly address: string
  readonly onDialerOpened: (channel: SimulatedChannel) => void
  readonly onAcceptedGone: (channel: SimulatedChannel) => void
  readonly onOver: (pair: ChannelPair) => void
}

/**
 * A simulated connection: its two ends and a pipe for each direction. The connecting end opens when the handshake response
 * arrives.
 */
export class ChannelPair {
  readonly dialer: SimulatedChannel
  readonly accepted: SimulatedChannel
  readonly #options: ChannelPairOptions
  readonly #forwardPipe: Pipe
  readonly #backwardPipe: Pipe

  constructor(options: ChannelPairOptions) {
    this.#options = options
    const { context, links, number, dialer, acceptor } = options
    this.dialer = new SimulatedChannel({
      context,
      party: dialer,
      remoteAddress: options.address,
      state: 'opening',
      onOpened: options.onDialerOpened,
      onGone: () => this.#ended(),
    })
    this.accepted = new SimulatedChannel({
      context,
      party: acceptor,
      remoteAddress: dialer.name,
      state: 'open',
      onGone: (channel) => {
        options.onAcceptedGone(channel)
        this.#ended()
      },
    })
    const link = links.get(dialer.name, acceptor.name)
    const backLink = links.get(acceptor.name, dialer.name)
    this.#forwardPipe = new Pipe({
      context,
      route: `${dialer.name}>${acceptor.name} #${number}`,
      source: this.dialer,
      target: this.accepted,
      link,
      backLink,
    })
    this.#backwardPipe = new Pipe({
      context,
      route: `${acceptor.name}>${dialer.name} #${number}`,
      source: this.accepted,
      target: this.dialer,
      link: backLink,
      backLink: link,
    })
    Pipe.join(this.#forwardPipe, this.#backwardPipe)
    this.dialer.attach({ outgoing: this.#forwardPipe, incoming: this.#backwardPipe })
    this.accepted.attach({ outgoing: this.#backwardPipe, incoming: this.#forwardPipe })
    this.#backwardPipe.put({ kind: 'opened' })
  }

  get isIntact(): boolean {
    const { dialer, accepted } = this
    return !dialer.isGone && !accepted.isGone && !this.#forwardPipe.hasReset && !this.#backwardPipe.hasReset
  }

  get names(): readonly [dialer: string, acceptor: string] {
    return [this.dialer.party.name, this.accepted.party.name]
  }

  /** Resets the connection, with an independent delay for each direction. It must not be closed or reset already. */
  break(): void {
    const { context } = this.#options
    context.counts.channelsBroken++
    context.trace?.event(`break ${this.#forwardPipe.route}`)
    this.#forwardPipe.break()
    this.#backwardPipe.break()
  }

  /** Updates delivery in both directions after a change to the network, a machine or an end of the connection. */
  refresh(): void {
    this.#forwardPipe.refresh()
    this.#backwardPipe.refresh()
  }

  partyEnded(party: NetworkProcess): void {
    if (this.dialer.party === party) this.dialer.die()
    if (this.accepted.party === party) this.accepted.die()
  }

  #ended(): void {
    if (this.dialer.isGone && this.accepted.isGone) this.#options.onOver(this)
  }
}
