// The connection of the `Reader`, the small read-only client for browsers. It only sends small requests, and receives their responses and
// metadata notifications. The full io/net/connection.ts also serves requests, authenticates peers and measures transfers, which would take
// a sixth of the reader's budget for its bundle size.
import { deferred } from '../../base/async/deferred.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Wire } from '../../base/schema.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { metadataChanged } from '../../formats/protocol/cluster-metadata.ts'
import {
  decodeErrorMessage,
  decodeRequestBody,
  decodeResponseBody,
} from '../../formats/protocol/wire/codec.ts'
import { CONTROL_MESSAGE_API_KEY, pingSchema } from '../../formats/protocol/wire/control-messages.ts'
import { decodeFrame, encodeFrame, FRAME_KIND } from '../../formats/protocol/wire/frame.ts'
import { describeClose, NORMAL_CLOSE_CODE, PROTOCOL_VIOLATION_CLOSE_CODE } from '../../io/net/close-codes.ts'
import type { ReceivedMessage, RequestChannel } from '../../io/net/connection.ts'
import type { Channel, CloseReason } from '../../io/net/transport.ts'
import { errorNameForCode } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import { HEADER_MAX_BYTES, KEEPALIVE_INTERVAL_MS } from '../../model/limits.ts'
import type { MetadataChange } from '../cluster/cluster-view.ts'

interface PendingRequest {
  readonly api: AnyApi
  readonly timer: Timer
  readonly resolve: (response: ReceivedMessage<never>) => void
  readonly reject: (error: VltavaError) => void
}

export class ReaderConnection implements RequestChannel {
  isOpen = true
  /** The highest version of each API that the broker supports; empty before the hello. */
  remoteVersions: ReadonlyMap<number, number> = new Map()
  readonly #channel: Channel
  readonly #clock: Clock
  readonly #onMetadataChange: (change: MetadataChange) => void
  readonly #pending = new Map<number, PendingRequest>()
  readonly #closed = deferred<void>()
  readonly #closeCallbacks: ((reason: CloseReason) => void)[] = []
  #lastCorrelationId = 0
  #keepAliveTimer: Timer | null = null

  constructor(channel: Channel, clock: Clock, onMetadataChange: (change: MetadataChange) => void) {
    this.#channel = channel
    this.#clock = clock
    this.#onMetadataChange = onMetadataChange
    channel.start({
      onMessage: (message) => {
        try {
          this.#receive(message)
        } catch (thrown) {
          if (!(thrown instanceof VltavaError)) throw thrown
          this.#failAll(thrown)
          channel.close(PROTOCOL_VIOLATION_CLOSE_CODE, thrown.message)
        }
      },
      onClose: (reason) => {
        const detail = `The connection to ${channel.remoteAddress} ended (${describeClose(reason)}).`
        this.#failAll(new VltavaError('CONNECTION_LOST', detail))
        this.#closed.resolve()
        for (const callback of this.#closeCallbacks) callback(reason)
      },
    })
  }

  /** A timeout closes the connection: a dead one looks the same, and the next attempt must not use it again. */
  request<A extends AnyApi>(
    api: A,
    body: RequestOf<A>,
    { timeoutMs }: { readonly timeoutMs: number },
  ): Promise<ReceivedMessage<ResponseOf<A>>> {
    return new Promise((resolve, reject) => {
      const { remoteAddress } = this.#channel
      if (!this.isOpen)
        throw new VltavaError('CONNECTION_FAILED', `The connection to ${remoteAddress} is closed.`)
      const version = Math.min(api.version, this.remoteVersions.get(api.key) ?? api.version)
      const correlationId = this.#send(api.key, version, api.request.encode(body))
      const timer = this.#clock.setTimer(timeoutMs, () => {
        const detail = `${remoteAddress} did not respond to ${api.name} within ${timeoutMs} ms.`
        this.#failAll(new VltavaError('REQUEST_TIMED_OUT', detail))
        this.#channel.abort()
      })
      this.#pending.set(correlationId, { api, timer, resolve, reject })
    })
  }

  /** Call it while the connection is open. */
  onClose(callback: (reason: CloseReason) => void): void {
    this.#closeCallbacks.push(callback)
  }

  get closed(): Promise<void> {
    return this.#closed.promise
  }

  close(): void {
    this.#failAll(new VltavaError('CLOSED'))
    this.#channel.close(NORMAL_CLOSE_CODE, '')
  }

  #send(apiKey: number, apiVersion: number, body: Wire): number {
    const correlationId = ++this.#lastCorrelationId
    this.#channel.send(
      encodeFrame({ kind: FRAME_KIND.request, apiKey, apiVersion, correlationId, errorCode: 0, body }),
    )
    // The broker's keepalive pings queue behind a long download, so the client must send something or be considered dead.
    this.#keepAliveTimer?.cancel()
    this.#keepAliveTimer = this.#clock.setTimer(KEEPALIVE_INTERVAL_MS / 2, () => {
      if (this.#pending.size > 0 && this.remoteVersions.size > 0)
        this.#send(CONTROL_MESSAGE_API_KEY, 0, pingSchema.encode({ wantsChunks: false }))
    })
    return correlationId
  }

  /** Ignores pongs, and the notifications that brokers send to group members. */
  #receive(message: Uint8Array): void {
    const { kind, apiKey, correlationId, errorCode, body, payload } = decodeFrame(message, HEADER_MAX_BYTES)
    if (kind === FRAME_KIND.oneWay && apiKey === metadataChanged.key)
      this.#onMetadataChange(decodeRequestBody(metadataChanged, body))
    const request = kind === FRAME_KIND.response ? this.#pending.get(correlationId) : undefined
    if (request === undefined) return
    const { api, timer, resolve, reject } = request
    if (apiKey !== api.key)
      throw new VltavaError('PROTOCOL_VIOLATION', `A response of API ${apiKey} to ${api.name}.`)
    if (errorCode === 0) resolve({ body: decodeResponseBody(api, body) as never, payload })
    else reject(new VltavaError(errorNameForCode(errorCode), decodeErrorMessage(body) || undefined))
    timer.cancel()
    this.#pending.delete(correlationId)
  }

  #failAll(error: VltavaError): void {
    this.isOpen = false
    this.#keepAliveTimer?.cancel()
    for (const { timer, reject } of this.#pending.values()) {
      timer.cancel()
      reject(error)
    }
    this.#pending.clear()
  }
}
