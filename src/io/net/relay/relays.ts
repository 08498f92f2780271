// Tunnels between two nodes through a third, as for a broker that cannot reach the active controller directly. The *carrier* is the
// caller's connection to the relaying node, and can hold several tunnels. The relaying node connects to the target and forwards messages
// without decoding them. When either side closes it closes the other, so the target detects a dead caller as quickly as on a direct
// connection.
import type { Clock } from '../../../base/clock.ts'
import { closeRelay, openRelay, relayMessage } from '../../../formats/protocol/relay.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import { OUTPUT_BUFFER_MAX_BYTES, RELAYS_PER_CONNECTION_MAX } from '../../../model/limits.ts'
import type { Connection } from '../connection.ts'
import type { Call, Router } from '../router.ts'
import type { Channel, Transport } from '../transport.ts'
import { RelayChannel } from './relay-channel.ts'

interface RelaysOptions {
  readonly clock: Clock
  readonly router: Pick<Router, 'handle'>
  /** Opens a channel to another node, without a handshake. */
  readonly dial: (nodeId: NodeId) => Promise<Channel>
}

export class Relays {
  readonly #options: RelaysOptions
  readonly #channels = new Map<Connection, Map<number, RelayChannel>>()
  #nextRelayId = 0

  /** Only authenticated peers may call the relay APIs. */
  constructor(options: RelaysOptions) {
    this.#options = options
    const { router } = options
    router.handle(openRelay, async (call) => {
      await this.#handleOpenRelay(call)
      return { body: {} }
    })
    router.handle(relayMessage, ({ connection, body, payload }) => {
      this.#channels.get(connection)?.get(body.relayId)?.receive(payload)
      return null
    })
    router.handle(closeRelay, ({ connection, body }) => {
      this.#channels.get(connection)?.get(body.relayId)?.onTunnelClosed()
      return null
    })
  }

  /** A transport that reaches `nodeId` through the node at the other end of `carrier`. URLs serve only as labels. */
  transportTo(nodeId: NodeId, carrier: Connection): Transport {
    return {
      connect: async (url, { timeoutMs }) => {
        const relayId = this.#nextRelayId++
        const channel = this.#add(carrier, relayId, url)
        try {
          await carrier.request(openRelay, { relayId, nodeId }, { timeoutMs })
          return channel
        } catch (error) {
          channel.abort()
          if (!(error instanceof VltavaError)) throw error
          throw new VltavaError('CONNECTION_FAILED', `No connection to ${url}: ${error.message}`, {
            cause: error,
          })
        }
      },
    }
  }

  close(): void {
    for (const channels of this.#channels.values())
      for (const channel of [...channels.values()]) channel.abort()
  }

  async #handleOpenRelay({ connection, body }: Call<typeof openRelay>): Promise<void> {
    const caller = this.#add(connection, body.relayId, connection.remoteAddress)
    let target: Channel
    try {
      target = await this.#options.dial(body.nodeId)
    } catch (error) {
      caller.onTunnelClosed()
      throw error
    }
    caller.start({
      onMessage: (message) => {
        if (target.bufferedBytes > OUTPUT_BUFFER_MAX_BYTES) caller.abort()
        else target.send([message])
      },
      onClose: () => target.abort(),
    })
    target.start({ onMessage: (message) => caller.send([message]), onClose: () => caller.abort() })
  }

  #add(carrierConnection: Connection, relayId: number, remoteAddress: string): RelayChannel {
    if (!carrierConnection.isOpen)
      throw new VltavaError('CONNECTION_FAILED', `The link to ${carrierConnection.remoteAddress} is closed.`)
    const channels = this.#channels.get(carrierConnection) ?? this.#trackConnection(carrierConnection)
    if (channels.has(relayId)) throw new VltavaError('INVALID_REQUEST', `Relay ${relayId} is open already.`)
    if (channels.size >= RELAYS_PER_CONNECTION_MAX)
      throw new VltavaError('SERVER_BUSY', `This connection carries ${channels.size} relays already.`)
    const onEnded = (): void => void channels.delete(relayId)
    const channel = new RelayChannel({
      clock: this.#options.clock,
      carrierConnection,
      relayId,
      remoteAddress,
      onEnded,
    })
    channels.set(relayId, channel)
    return channel
  }

  #trackConnection(carrier: Connection): Map<number, RelayChannel> {
    const channels = new Map<number, RelayChannel>()
    this.#channels.set(carrier, channels)
    carrier.onClose(() => {
      this.#channels.delete(carrier)
      for (const channel of [...channels.values()]) channel.onTunnelClosed()
    })
    return channels
  }
}
