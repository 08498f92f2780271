// The connections of the `Reader`, the small read-only client for browsers: one per broker address. Callers back off between attempts.

import { deferred } from '../../base/async/promises.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Wire } from '../../base/schema.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { metadataChanged } from '../../formats/protocol/cluster-metadata.ts'
import { hello } from '../../formats/protocol/hello.ts'
import {
  decodeErrorMessage,
  decodeRequestBody,
  decodeResponseBody,
} from '../../formats/protocol/wire/codec.ts'
import {
  CONTROL_MESSAGE_API_KEY,
  decodeFrame,
  encodeFrame,
  FRAME_KIND,
  pingSchema,
} from '../../formats/protocol/wire/frame.ts'
import { describeClose, NORMAL_CLOSE_CODE, PROTOCOL_VIOLATION_CLOSE_CODE } from '../../io/net/close-codes.ts'
import type { ReceivedMessage, RequestChannel } from '../../io/net/connection.ts'
import { checkServerRelease } from '../../io/net/handshake-checks.ts'
import type { Channel, CloseReason } from '../../io/net/transport.ts'
import { errorNameForCode, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { HEADER_MAX_BYTES, KEEPALIVE_INTERVAL_MS } from '../../model/limits.ts'
import { type BrokerAddress, withAddressHint } from '../cluster/any-broker.ts'
import { CLIENT_SOFTWARE } from '../cluster/bootstrap.ts'
import { ClientLogin } from '../cluster/client-login.ts'
import type { ClusterView, MetadataChange } from '../cluster/cluster-view.ts'
import { LongPolls } from '../cluster/long-polls.ts'
import type { ResolvedClientSettings } from '../common/client-options.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import { closedError } from '../common/options.ts'

interface PoolEntry {
  /** Set during the handshake already, so that `close` ends it. */
  connection?: ReaderConnection
  /** Set once the handshake is complete. */
  nodeId?: NodeId
  opening?: Promise<ReaderConnection>
  hasFailed?: boolean
  /**
   * The node that an earlier connection found at this address. If it is the wanted broker, the address is known to be right, so an error
   * gets no hint about wrong addresses.
   */
  readonly lastNodeId?: NodeId | undefined
}

export class ReaderConnections {
  readonly longPolls = new LongPolls()
  /** Each is called with the metadata notifications of all connected brokers. */
  readonly metadataListeners = new Set<(change: MetadataChange) => void>()
  readonly #environment: ClientEnvironment
  readonly #settings: ResolvedClientSettings
  readonly #view: ClusterView
  readonly #login: ClientLogin | null
  readonly #entries = new Map<string, PoolEntry>()
  readonly #abort = new AbortController()

  constructor(environment: ClientEnvironment, settings: ResolvedClientSettings, view: ClusterView) {
    const { auth, connectTimeoutMs: timeoutMs } = settings
    this.#environment = environment
    this.#settings = settings
    this.#view = view
    this.#login = auth === null ? null : new ClientLogin(auth, environment, timeoutMs)
  }

  /** Like the full client, it also finds a broker by its id, since a bootstrap address may differ from the advertised one. */
  connectedTo({ url, brokerId }: BrokerAddress): ReaderConnection | null {
    for (const [entryUrl, { connection, nodeId }] of this.#entries) {
      const isMatch = brokerId === null ? entryUrl === url : nodeId === brokerId
      if (isMatch && nodeId !== undefined && connection!.isOpen) return connection!
    }
    return null
  }

  /** Whether the last attempt to connect to this address failed. */
  isBackingOff({ url }: BrokerAddress): boolean {
    return this.#entries.get(url)?.hasFailed === true
  }

  /** Returns the connection to this broker. Concurrent calls share one attempt to connect. */
  async dial(address: BrokerAddress): Promise<ReaderConnection> {
    this.#checkOpen()
    const open = this.connectedTo(address)
    if (open !== null) return open
    const { url, brokerId } = address
    let entry = this.#entries.get(url)
    if (entry?.opening === undefined || entry.hasFailed || entry.connection?.isOpen === false) {
      entry = { lastNodeId: entry?.nodeId ?? entry?.lastNodeId }
      entry.opening = this.#open(url, entry)
      this.#entries.set(url, entry)
    }
    try {
      const connection = await entry.opening!
      if (brokerId === null || entry.nodeId === brokerId) return connection
      const detail = `${url} should be broker ${brokerId}, but node ${entry.nodeId} answered.`
      throw new VltavaError('CONNECTION_FAILED', detail)
    } catch (error) {
      const wasReached = [...this.#entries.values()].some(
        (one) => (one.nodeId ?? one.lastNodeId) === brokerId,
      )
      throw entry.lastNodeId === brokerId ? error : withAddressHint(error, address, wasReached)
    }
  }

  async close(): Promise<void> {
    this.#abort.abort()
    this.#login?.close()
    const connections = [...this.#entries.values()].flatMap(({ connection }) => connection ?? [])
    for (const connection of connections) connection.close()
    await Promise.all(connections.map(({ closed }) => closed))
  }

  async #open(url: string, entry: PoolEntry): Promise<ReaderConnection> {
    const { clock, transport } = this.#environment
    const { clientId, connectTimeoutMs: timeoutMs } = this.#settings
    try {
      const logIn = await this.#login?.prepare()
      const channel = await transport.connect(url, { timeoutMs, isPeer: false, signal: this.#abort.signal })
      const connection = new ReaderConnection(channel, clock, (change) => {
        for (const listener of this.metadataListeners) listener(change)
      })
      entry.connection = connection
      this.#checkOpen()
      // A node of another cluster refuses the hello because of the cluster id.
      const { clusterId } = this.#view
      const request = { software: CLIENT_SOFTWARE, clusterId, peer: null, logsIn: !!logIn, clientId }
      const { body: server } = await connection.request(hello, request, { timeoutMs })
      checkServerRelease(server, url, 'Upgrade the cluster.')
      if (!server.isBroker) {
        const detail = `Node ${server.nodeId} at ${url} is a controller only; give the addresses of brokers.`
        throw new VltavaError('CONNECTION_FAILED', detail)
      }
      await logIn?.(connection, () => timeoutMs)
      connection.remoteVersions = new Map(server.apiVersions.map(({ key, version }) => [key, version]))
      entry.nodeId = server.nodeId
      return connection
    } catch (thrown) {
      entry.hasFailed = true
      entry.connection?.close()
      // As in the full client, a broken handshake counts as a failure to connect, which is retriable.
      const { code, message } = toVltavaError(thrown)
      if (!['REQUEST_TIMED_OUT', 'CONNECTION_LOST', 'PROTOCOL_VIOLATION'].includes(code)) throw thrown
      throw new VltavaError('CONNECTION_FAILED', message, { cause: thrown })
    }
  }

  #checkOpen(): void {
    if (this.#abort.signal.aborted) throw closedError('reader')
  }
}

interface PendingRequest {
  readonly api: AnyApi
  readonly timer: Timer
  readonly resolve: (response: ReceivedMessage<never>) => void
  readonly reject: (error: VltavaError) => void
}

/**
 * It only sends small requests, and receives their responses and metadata notifications. The full io/net/connection.ts also serves
 * requests, authenticates peers and measures transfers, which would take a sixth of the reader's budget for its bundle size.
 */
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
