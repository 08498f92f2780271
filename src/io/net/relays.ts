// Tunnels between two nodes through a third, as for a broker that cannot reach the active controller directly. The *carrier* is the
// caller's connection to the relaying node, and can hold several tunnels. The relaying node connects to the target and forwards messages
// without decoding them. When either side closes it closes the other, so the target detects a dead caller as quickly as on a direct
// connection.

import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { closeRelay, openRelay, relayMessage } from '../../formats/protocol/peer/partial-failures.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { MESSAGE_MAX_BYTES, OUTPUT_BUFFER_MAX_BYTES, RELAYS_PER_CONNECTION_MAX } from '../../model/limits.ts'
import { CLOSE_CODES } from './close-codes.ts'
import type { Connection } from './connection.ts'
import type { Call, Router } from './router.ts'
import type { Channel, ChannelHandlers, CloseReason, Transport } from './transport.ts'

export class Relays {
  readonly #clock: Clock
  /** Opens a channel to another node, without a handshake. */
  readonly #dial: (nodeId: NodeId) => Promise<Channel>
  readonly #channels = new Map<Connection, Map<number, RelayChannel>>()
  #nextRelayId = 0

  /** Only authenticated peers may call the relay APIs. */
  constructor(clock: Clock, router: Router, dial: (nodeId: NodeId) => Promise<Channel>) {
    this.#clock = clock
    this.#dial = dial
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

  /** Runs on the relaying node: dials the target, and joins that channel to the caller's tunnel. */
  async #handleOpenRelay({ connection, body }: Call<typeof openRelay>): Promise<void> {
    const caller = this.#add(connection, body.relayId, connection.remoteAddress)
    let target: Channel
    try {
      target = await this.#dial(body.nodeId)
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
      clock: this.#clock,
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

const RELAY_ENDED: CloseReason = { code: CLOSE_CODES.ABNORMAL.code, reason: 'the relay ended' }

interface RelayChannelOptions {
  readonly clock: Clock
  /** The connection that carries the tunnel, between the dialing node and the node that forwards its messages. */
  readonly carrierConnection: Connection
  readonly relayId: number
  readonly remoteAddress: string
  /** Called once, as soon as the channel stops accepting messages. */
  readonly onEnded: () => void
}

/**
 * One end of a tunnel, which looks like any other `Channel`. Each message travels as a one-way message on the carrier, with the tunnel's
 * `relayId`. The dialer always sends first, so no message arrives before `start`. Close codes are not forwarded: the other end always sees
 * ABNORMAL.
 */
class RelayChannel implements Channel {
  readonly remoteAddress: string
  readonly #options: RelayChannelOptions
  #handlers: ChannelHandlers | null = null
  #closeReason: CloseReason | null = null
  #messageMaxBytes = MESSAGE_MAX_BYTES

  constructor(options: RelayChannelOptions) {
    this.#options = options
    this.remoteAddress = options.remoteAddress
  }

  get isOpen(): boolean {
    return this.#closeReason === null
  }

  get bufferedBytes(): number {
    return this.#options.carrierConnection.bufferedBytes
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    this.#reportClose()
  }

  limitMessages(maxBytes: number): void {
    this.#messageMaxBytes = maxBytes
  }

  send(parts: readonly Uint8Array[]): void {
    if (!this.isOpen) return
    const { carrierConnection, relayId } = this.#options
    try {
      carrierConnection.notify(relayMessage, { relayId }, parts)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      this.close(CLOSE_CODES.MESSAGE_TOO_LARGE.code, error.message)
    }
  }

  close(code: number, reason: string): void {
    this.abort({ code, reason })
  }

  abort(reason: CloseReason = RELAY_ENDED): void {
    if (!this.isOpen) return
    const { carrierConnection, relayId } = this.#options
    this.onTunnelClosed(reason)
    carrierConnection.notify(closeRelay, { relayId })
  }

  receive(message: Uint8Array): void {
    if (!this.isOpen) return
    if (message.length <= this.#messageMaxBytes) this.#handlers?.onMessage(message)
    else this.close(CLOSE_CODES.MESSAGE_TOO_LARGE.code, `a message of ${message.length} bytes`)
  }

  /** Ends this side, as when the other end or the carrier has closed. Unlike `abort`, it does not notify the other end. */
  onTunnelClosed(reason: CloseReason = RELAY_ENDED): void {
    if (!this.isOpen) return
    this.#closeReason = reason
    this.#options.onEnded()
    this.#reportClose()
  }

  #reportClose(): void {
    const handlers = this.#handlers
    const reason = this.#closeReason
    if (handlers !== null && reason !== null)
      this.#options.clock.afterPendingIo(() => handlers.onClose(reason))
  }
}
