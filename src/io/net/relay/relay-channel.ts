// A relay is a tunnel to another node through a third one, for a node that cannot reach its target directly. This file makes one end of
// such a tunnel look like any other `Channel`, which is a transport's pipe for messages. Each message travels as a one-way message on an
// existing connection, with the tunnel's `relayId`. relays.ts creates these channels, and passes them what arrives.
import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import { closeRelay, relayMessage } from '../../../formats/protocol/relay.ts'
import { VltavaError } from '../../../model/errors.ts'
import { MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import { CLOSE_CODES } from '../close-codes.ts'
import type { Connection } from '../connection.ts'
import type { Channel, ChannelHandlers, CloseReason } from '../transport.ts'

const RELAY_ENDED: CloseReason = { code: CLOSE_CODES.ABNORMAL.code, reason: 'the relay ended' }

interface RelayChannelOptions {
  readonly clock: Pick<Clock, 'afterPendingIo'>
  /** The connection that carries the tunnel, between the dialing node and the node that forwards its messages. */
  readonly carrierConnection: Connection
  readonly relayId: number
  readonly remoteAddress: string
  /** Called once, as soon as the channel stops accepting messages. */
  readonly onEnded: () => void
}

/**
 * One end of a channel that is tunneled through a connection between two nodes. The dialer always sends first, so no message
 * arrives before `start`. Close codes are not forwarded: the other end always sees ABNORMAL.
 */
export class RelayChannel implements Channel {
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

  /** Called when the other end closes the tunnel, or the connection that carries it closes. */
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
