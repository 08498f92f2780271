// One connection of the native protocol, between a client and a node or between two nodes. It encodes requests, matches responses to them
// (request-table.ts), and passes incoming requests to the router (router.ts). Every message, in either direction, goes through a
// `MessagePipe`, which counts its bytes and handles pings. The `Channel` below that only carries whole messages.
//
// A connection begins with a handshake (handshake.ts), which admits the remote end as a client or as a peer. A peer is another node that
// has proved the cluster secret. A notification is a request without a response. A push is a further response to a request that has already
// had its first one.
import { assert } from '../../base/assert.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import type { Clock } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/errors.ts'
import type { Log } from '../../base/log.ts'
import type { Schema } from '../../base/schema.ts'
import { isError } from '../../base/type-checks.ts'
import {
  type AnyApi,
  DETAIL_MAX_CHARACTERS,
  type RequestOf,
  type ResponseOf,
} from '../../formats/protocol/api.ts'
import { decodeErrorMessage, decodeResponseBody } from '../../formats/protocol/wire/codec.ts'
import {
  CONTROL_MESSAGE_API_KEY,
  decodeFrame,
  encodeFrame,
  FRAME_KIND,
  type Frame,
  isResponseKind,
  type OutgoingFrame,
  type ResponseKind,
} from '../../formats/protocol/wire/frame.ts'
import type { GeneratedCodecs } from '../../formats/protocol/wire/generated-codecs.ts'
import { ERRORS, errorNameForCode, VltavaError } from '../../model/errors.ts'
import type { IncarnationId, NodeId } from '../../model/ids.ts'
import {
  HEADER_MAX_BYTES,
  HEADER_UNAUTHENTICATED_MAX_BYTES,
  MESSAGE_MAX_BYTES,
  MESSAGE_UNAUTHENTICATED_MAX_BYTES,
  OUTPUT_BUFFER_MAX_BYTES,
  REQUESTS_IN_FLIGHT_MAX,
  THROTTLE_MAX_MS,
} from '../../model/limits.ts'
import { ANONYMOUS, type Login } from '../../model/login.ts'
import { CLOSE_CODES, type CloseCodeName, describeClose, type SentCloseCodeName } from './close-codes.ts'
import type { ResponseOutput, SendQueue } from './pending-response.ts'
import { RequestTable } from './request-table.ts'
import type { TlsInfo } from './tls.ts'
import { MessagePipe, type TransferMonitor } from './transfer-monitor.ts'
import type { Channel, CloseReason, LivenessSignals } from './transport.ts'

/** Identifies a node's process. A connection gets one, for life, once the remote node has proved the cluster secret. */
export interface PeerIdentity {
  readonly nodeId: NodeId
  readonly incarnationId: IncarnationId
}

/** A `new` remote end may call only hello, a `greeted` one only authentication, a `client` the client APIs, a `peer` all. */
type HandshakeStage = 'new' | 'greeted' | 'client' | 'peer'

/** The payload is not copied, so the caller must not modify it afterwards. */
export interface OutgoingMessage<T> {
  readonly body: T
  readonly payload?: readonly Uint8Array[]
}

export interface ReceivedMessage<T> {
  readonly body: T
  /** A view into the received message; empty if the API has no payload. */
  readonly payload: Uint8Array
  /** Only in the response to a client that is over a quota. */
  readonly throttleMs?: number
  /** Set if further responses may follow. */
  readonly pushes?: Pick<Pushes<ReceivedMessage<T>>, 'listen'>
}

export interface RequestOptions {
  readonly payload?: readonly Uint8Array[]
  /** Time until the request fails with REQUEST_TIMED_OUT. Transfer time on a slow network does not count. */
  readonly timeoutMs: number
  /** Hard timeout that applies even while bytes are being transferred. Default: none. */
  readonly limitMs?: number
  /** Called whenever the remote end reports receiving more of this request, or of the data queued before it. */
  readonly onUploadProgress?: () => void
}

/** The part of a connection that the sender of a simple request needs. */
export interface RequestChannel {
  readonly isOpen: boolean
  request<A extends AnyApi>(
    api: A,
    body: RequestOf<A>,
    options: Pick<RequestOptions, 'timeoutMs'>,
  ): Promise<ReceivedMessage<ResponseOf<A>>>
  onClose(callback: (reason: CloseReason) => void): void
}

interface OpenResponse {
  readonly api: AnyApi
  readonly pushes: { add(message: ReceivedMessage<unknown>): void; end(): void }
}

export interface Dispatcher {
  dispatch(connection: Connection, frame: Frame): void
}

interface ConnectionOptions {
  readonly listenerName?: string | null
  readonly channel: Channel
  readonly router: Dispatcher
  readonly clock: Clock
  readonly log: Log
  /** Which end opened the connection. An accepted one serves only hello at first; a dialed one serves client APIs at once. */
  readonly side: 'dialed' | 'accepted'
}

/**
 * Multiplexes requests in both directions over a channel; responses may arrive in any order. Every request settles: with a
 * response, an error response, a timeout, or when the connection closes.
 */
export class Connection {
  readonly remoteAddress: string
  /** The URL that the remote end says it connected to; null if unknown. */
  readonly dialedUrl: string | null
  /** The listener that accepted the connection; null if it has no name, and on the dialing side. */
  readonly listenerName: string | null
  /** Set on the accepting side of a connection with TLS. */
  readonly tls: TlsInfo | null
  /** Detects a dead connection; null for in-process channels. */
  readonly liveness: LivenessSignals | null
  /** Tracks the progress of large uploads and downloads; null for in-process channels. */
  readonly transferMonitor: TransferMonitor | null
  readonly inboundRequests: InboundRequestTracker
  readonly codecs: GeneratedCodecs | undefined
  clientId = ''
  /** Resolves when the channel has closed; never rejects. */
  readonly closed: Promise<CloseReason>
  /** The authenticated client. Re-authentication keeps the principal but may change the auth token's scopes. */
  login: Login = ANONYMOUS

  readonly #channel: Channel
  readonly #router: Dispatcher
  readonly #log: Log
  readonly #requests: RequestTable
  readonly #messagePipe: MessagePipe
  readonly #closed: Deferred<CloseReason> = deferred()
  readonly #closeCallbacks = new Set<(reason: CloseReason) => void>()
  readonly #drainCallbacks = new Set<() => void>()
  readonly #throttleCallbacks = new Set<(apiKey: number, throttleMs: number) => void>()
  /** The requests that may get further responses, by correlation id. Created on demand, since a broker has many connections. */
  #openResponses: Map<number, OpenResponse> | null = null
  #isOpen = true
  #handshakeStage: HandshakeStage
  #peerIdentity: PeerIdentity | null = null
  #headerMaxBytes: number
  #remoteApiVersions: ReadonlyMap<number, number> | null = null
  #closeReason: CloseReason | null = null
  #isChannelClosed = false
  #responseCount = 0
  #lateResponseCount = 0

  constructor(options: ConnectionOptions) {
    const { channel, router, clock, log, side } = options
    this.#channel = channel
    this.#router = router
    this.#log = log
    this.#messagePipe = new MessagePipe({
      channel,
      clock,
      sendMessage: (parts) => this.#send(parts),
      nextCorrelationId: () => this.#requests.nextId(),
      onUploadProgress: () => this.#requests.uploadProgressed(),
    })
    // A browser's channel has no pings of its own, so those of the pipe stand in.
    this.liveness = channel.liveness ?? (channel.hidesPartialMessages === true ? this.#messagePipe : null)
    this.transferMonitor = this.liveness === null ? null : this.#messagePipe.monitor
    this.#requests = new RequestTable(clock, this.transferMonitor)
    this.remoteAddress = channel.remoteAddress
    this.dialedUrl = channel.dialedUrl ?? null
    this.listenerName = options.listenerName ?? null
    this.tls = channel.tls ?? null
    this.inboundRequests = new InboundRequestTracker(channel)
    this.codecs = channel.codecs
    this.closed = this.#closed.promise
    this.#handshakeStage = side === 'accepted' ? 'new' : 'client'
    this.#headerMaxBytes = side === 'accepted' ? HEADER_UNAUTHENTICATED_MAX_BYTES : HEADER_MAX_BYTES
    if (side === 'accepted') channel.limitMessages(MESSAGE_UNAUTHENTICATED_MAX_BYTES)
    channel.start({
      onMessage: (message) => this.#receive(message),
      onClose: (reason) => this.#onChannelClosed(reason),
      onDrain: () => {
        for (const callback of this.#drainCallbacks) callback()
      },
      onRead: (partialBytes) => {
        if (this.isAdmitted) this.#messagePipe.onSocketRead(partialBytes)
      },
      onStillPaused: () => this.#messagePipe.keepAliveWhilePaused(),
    })
  }

  /** False once either side has closed; no further requests or responses are sent. */
  get isOpen(): boolean {
    return this.#isOpen
  }

  get handshakeStage(): HandshakeStage {
    return this.#handshakeStage
  }

  get isAdmitted(): boolean {
    return this.#handshakeStage === 'client' || this.#handshakeStage === 'peer'
  }

  get identity(): PeerIdentity | null {
    return this.#peerIdentity
  }

  /** Bytes queued for sending. Bulk senders should pause while this is high; see `onDrain`. */
  get bufferedBytes(): number {
    return this.#channel.bufferedBytes
  }

  /** Lets the channel reuse the buffer of the message that this payload came in. The caller must be the last user of that message. */
  recycle(payload: Uint8Array): void {
    this.#channel.recycle?.(payload)
  }

  get requestsInFlight(): number {
    return this.#requests.size
  }

  get mayCarryLargeMessage(): boolean {
    return this.#messagePipe.monitor.hasLargeUploadInFlight || this.#requests.awaitsResponsePayload
  }

  get progressReportCount(): number {
    return this.#messagePipe.progressReportCount
  }

  /** The number of responses received, including those that arrived after their request had failed. */
  get responseCount(): number {
    return this.#responseCount
  }

  /** Responses ignored because their request had already failed or never existed. */
  get lateResponseCount(): number {
    return this.#lateResponseCount
  }

  /**
   * Rejects with the remote error; REQUEST_TIMED_OUT or CONNECTION_LOST (outcome unknown); CONNECTION_FAILED if closed or
   * SERVER_BUSY at REQUESTS_IN_FLIGHT_MAX (not sent); MESSAGE_TOO_LARGE; or UNSUPPORTED_VERSION.
   */
  request<A extends AnyApi>(
    api: A,
    body: RequestOf<A>,
    options: RequestOptions,
  ): Promise<ReceivedMessage<ResponseOf<A>>> {
    return new Promise((resolve, reject) => {
      if (this.#requests.size >= REQUESTS_IN_FLIGHT_MAX) {
        const detail = `${REQUESTS_IN_FLIGHT_MAX} requests to ${this.remoteAddress} wait for an answer already.`
        throw new VltavaError('SERVER_BUSY', detail)
      }
      const correlationId = this.#requests.nextId()
      if (!this.#sendRequestOrNotification(api, correlationId, body, options.payload))
        throw notSentError(api, this.remoteAddress, this.#closeReason)
      this.#requests.add(correlationId, {
        api,
        timeoutMs: options.timeoutMs,
        limitMs: options.limitMs,
        onUploadProgress: options.onUploadProgress,
        onResponse: (response) => this.#resolveWithResponse(api, response, resolve, reject),
        onFailure: reject,
      })
      if (options.payload !== undefined) this.transferMonitor?.onBatchesSent()
    })
  }

  /**
   * Sends without awaiting a response (also produce with acks 0). Returns false on a closed connection; true means queued, not
   * delivered. May throw MESSAGE_TOO_LARGE or UNSUPPORTED_VERSION.
   */
  notify<A extends AnyApi>(api: A, body: RequestOf<A>, payload?: readonly Uint8Array[]): boolean {
    const isSent = this.#sendRequestOrNotification(api, 0, body, payload)
    if (payload !== undefined) this.transferMonitor?.onBatchesSent()
    return isSent
  }

  /** Requests in flight fail now with CONNECTION_LOST; `closed` resolves later. */
  close(code: SentCloseCodeName = 'NORMAL', detail: string = CLOSE_CODES[code].meaning): void {
    if (!this.#isOpen) return
    this.#markClosed({ code: CLOSE_CODES[code].code, reason: detail })
    this.#channel.close(CLOSE_CODES[code].code, detail)
  }

  /** Closes the connection at once, without sending a close frame. */
  abort(code: CloseCodeName = 'ABNORMAL', detail: string = CLOSE_CODES[code].meaning): void {
    if (!this.#isOpen) return
    const reason = { code: CLOSE_CODES[code].code, reason: detail }
    this.#markClosed(reason)
    this.#channel.abort(reason)
  }

  /** Calls back once the channel has closed, immediately if it already has. Returns an unsubscribe function. */
  onClose(callback: (reason: CloseReason) => void): () => void {
    if (this.#isChannelClosed && this.#closeReason !== null) callback(this.#closeReason)
    else this.#closeCallbacks.add(callback)
    return () => this.#closeCallbacks.delete(callback)
  }

  /** Calls back whenever `bufferedBytes` falls to 0 from DRAIN_THRESHOLD_BYTES or more. Returns an unsubscribe function. */
  onDrain(callback: () => void): () => void {
    this.#drainCallbacks.add(callback)
    return () => this.#drainCallbacks.delete(callback)
  }

  /** Handshake step: serves the hello that came with the upgrade request, like any first message. */
  receiveEarlyHello(): void {
    if (this.#channel.earlyHello !== undefined) this.#receive(this.#channel.earlyHello)
  }

  /** Handshake step: the remote end must still authenticate as a client or peer. Until then only small messages are accepted. */
  awaitAuthentication(): void {
    assert(this.#handshakeStage === 'new', 'a connection says hello once')
    this.#handshakeStage = 'greeted'
  }

  /** Calls back with each throttle time received, which supersedes the previous one. Returns an unsubscribe function. */
  onThrottle(callback: (apiKey: number, throttleMs: number) => void): () => void {
    this.#throttleCallbacks.add(callback)
    return () => this.#throttleCallbacks.delete(callback)
  }

  /** Handshake step: serves the remote end as a client. Throws SERVER_BUSY at the limit of client connections. */
  admit(): void {
    assert(!this.isAdmitted, 'a connection is admitted once')
    if (this.#channel.admit?.('client') === false) {
      throw new VltavaError('SERVER_BUSY', 'This node has as many connections of clients as it can serve.')
    }
    this.#handshakeStage = 'client'
    this.#allowLargeMessages()
  }

  /** Handshake step: the remote end has proved the cluster secret and is served as a peer from now on. */
  admitPeer(peerIdentity: PeerIdentity): void {
    assert(
      this.#handshakeStage === 'greeted' || this.#handshakeStage === 'client',
      'an identity is proved once, after the hello',
    )
    assert(this.#peerIdentity === null, 'an identity never changes')
    this.#peerIdentity = peerIdentity
    this.#handshakeStage = 'peer'
    this.#channel.admit?.('peer')
    this.#allowLargeMessages()
  }

  #allowLargeMessages(): void {
    this.#headerMaxBytes = HEADER_MAX_BYTES
    this.#channel.limitMessages(MESSAGE_MAX_BYTES)
  }

  setRemoteVersions(versions: ReadonlyMap<number, number>): void {
    this.#remoteApiVersions = versions
  }

  handshakeCompleted(): void {
    // In a browser, this ping asks the broker to send large messages in chunks.
    if (this.#channel.hidesPartialMessages === true) this.#messagePipe.ping()
  }

  /** Sends the response to a request. Does nothing on a closed connection. May throw MESSAGE_TOO_LARGE. */
  respond<A extends AnyApi>(
    api: A,
    request: Frame,
    response: OutgoingMessage<ResponseOf<A>>,
    throttleMs = 0,
    kind: ResponseKind = FRAME_KIND.response,
  ): void {
    const { apiKey, apiVersion, correlationId } = request
    const { body, payload } = response
    const header = { kind, apiKey, apiVersion, correlationId, errorCode: 0, body, throttleMs }
    this.#encodeAndSend(api.response, header, payload)
  }

  /** Announces that the request gets no further response. */
  endPushes({ apiKey, apiVersion, correlationId }: Frame): void {
    this.#send(
      encodeFrame({ kind: FRAME_KIND.response, apiKey, apiVersion, correlationId, errorCode: 0, body: null }),
    )
  }

  /** Sends an error response. Does nothing on a closed connection. */
  respondError(request: Frame, error: VltavaError, throttleMs = 0): void {
    const { apiKey, apiVersion, correlationId } = request
    const errorCode = ERRORS[error.code].code
    const body = error.message.slice(0, DETAIL_MAX_CHARACTERS)
    this.#send(
      encodeFrame({
        kind: FRAME_KIND.response,
        apiKey,
        apiVersion,
        correlationId,
        errorCode,
        body,
        throttleMs,
      }),
    )
  }

  /** Reports the throttle time of a one-way request in a response with correlation id 0. */
  sendThrottle({ apiKey, apiVersion }: Frame, throttleMs: number): void {
    const header = { kind: FRAME_KIND.response, apiKey, apiVersion, correlationId: 0, errorCode: 0 }
    this.#send(encodeFrame({ ...header, body: null, throttleMs: Math.max(1, throttleMs) }))
  }

  /** A notification has the correlation id 0. */
  #sendRequestOrNotification(
    api: AnyApi,
    correlationId: number,
    body: unknown,
    payload?: readonly Uint8Array[],
  ): boolean {
    if (!this.#isOpen) return false
    const kind = correlationId === 0 ? FRAME_KIND.oneWay : FRAME_KIND.request
    const apiVersion = this.versionFor(api)
    const header = { kind, apiKey: api.key, apiVersion, correlationId, errorCode: 0, body, throttleMs: 0 }
    return this.#encodeAndSend(api.request, header, payload)
  }

  #encodeAndSend<T>(schema: Schema<T>, frame: OutgoingFrame<T>, payload?: readonly Uint8Array[]): boolean {
    return this.#send(
      this.codecs?.encodeFrame(schema, frame, payload) ??
        encodeFrame({ ...frame, body: schema.encode(frame.body) }, payload),
    )
  }

  /** The highest version that both ends support. Throws UNSUPPORTED_VERSION if the remote end lacks the API. */
  versionFor(api: AnyApi): number {
    if (this.#remoteApiVersions === null) return api.version
    const remote = this.#remoteApiVersions.get(api.key)
    if (remote !== undefined) return Math.min(api.version, remote)
    const detail = `${this.remoteAddress} does not know the API ${api.name}. Upgrade it.`
    throw new VltavaError('UNSUPPORTED_VERSION', detail)
  }

  #send(parts: readonly Uint8Array[]): boolean {
    if (!this.#isOpen) return false
    if (this.#channel.bufferedBytes > OUTPUT_BUFFER_MAX_BYTES) {
      const detail = `${this.#channel.bufferedBytes} bytes wait for a reader that does not read`
      this.#log.warn('connection-output-overflow', { remoteAddress: this.remoteAddress, detail })
      // Abort, because a close frame would be queued behind the unsent bytes.
      this.abort('OUTPUT_OVERFLOW', detail)
      return false
    }
    this.#messagePipe.send(parts)
    return true
  }

  #receive(bytes: Uint8Array): void {
    if (!this.#isOpen) return
    let frame: Frame | null
    try {
      frame = this.#decode(bytes)
    } catch (error) {
      this.#closeForProtocolViolation(error)
      return
    }
    if (frame === null) return
    if (isResponseKind(frame.kind)) this.#receiveResponse(frame)
    else this.#router.dispatch(this, frame)
  }

  /** Returns null for a chunk of an incomplete message, and for control messages such as pings. */
  #decode(bytes: Uint8Array): Frame | null {
    const message = this.#messagePipe.reassembleChunks(bytes)
    if (message === null) return null
    const frame = decodeFrame(message, this.#headerMaxBytes)
    const isControl = frame.apiKey === CONTROL_MESSAGE_API_KEY && this.isAdmitted
    this.transferMonitor?.recordReceived(message.length, isResponseKind(frame.kind) && !isControl)
    if (!isControl) return frame
    this.#messagePipe.handle(frame)
    this.#requests.failOverdueRequests()
    return null
  }

  #receiveResponse(frame: Frame): void {
    this.#responseCount++
    if (frame.throttleMs !== undefined) {
      for (const callback of this.#throttleCallbacks)
        callback(frame.apiKey, Math.min(frame.throttleMs, THROTTLE_MAX_MS))
    }
    const request = this.#requests.take(frame.correlationId)
    if (request === undefined) this.#receivePush(frame)
    else request.onResponse(frame)
    this.#requests.failOverdueRequests()
  }

  /** Handles a response for which no request waits. It is a push, the end of the pushes (the kind `response`), or else late. */
  #receivePush(frame: Frame): void {
    const open = this.#openResponses?.get(frame.correlationId)
    if (open === undefined) this.#lateResponseCount++
    else if (frame.kind === FRAME_KIND.response) {
      this.#openResponses!.delete(frame.correlationId)
      open.pushes.end()
    } else {
      let message: ReceivedMessage<unknown>
      try {
        message = this.#decodeResponse(open.api, frame)
      } catch (error) {
        this.#closeForProtocolViolation(error)
        return
      }
      open.pushes.add(message)
    }
  }

  #decodeResponse<A extends AnyApi>(api: A, response: Frame): ReceivedMessage<ResponseOf<A>> {
    const body =
      this.codecs?.decodeBody(api.response, response.body) ?? decodeResponseBody(api, response.body)
    const { payload, throttleMs } = response
    return throttleMs === undefined ? { body, payload } : { body, payload, throttleMs }
  }

  #expectPushes<A extends AnyApi>(api: A, { correlationId }: Frame): Pushes<ReceivedMessage<ResponseOf<A>>> {
    const pushes = new Pushes<ReceivedMessage<ResponseOf<A>>>()
    this.#openResponses ??= new Map()
    this.#openResponses.set(correlationId, { api, pushes })
    return pushes
  }

  /** Settles a request with its first response. Any kind but `response` announces that pushes follow. */
  #resolveWithResponse<A extends AnyApi>(
    api: A,
    response: Frame,
    resolve: (value: ReceivedMessage<ResponseOf<A>>) => void,
    reject: (error: unknown) => void,
  ): void {
    try {
      if (response.apiKey !== api.key) {
        throw new VltavaError('PROTOCOL_VIOLATION', `A response of API ${response.apiKey} to ${api.name}.`)
      }
      if (response.errorCode === 0) {
        const message = this.#decodeResponse(api, response)
        resolve(
          response.kind === FRAME_KIND.response
            ? message
            : { ...message, pushes: this.#expectPushes(api, response) },
        )
        return
      }
      const detail = decodeErrorMessage(response.body)
      reject(new VltavaError(errorNameForCode(response.errorCode), detail === '' ? undefined : detail))
    } catch (error) {
      // The outcome is unknown: the remote end may have processed the request.
      const detail = isError(error) ? error.message : undefined
      reject(new VltavaError('PROTOCOL_VIOLATION', detail, { cause: error, definite: false }))
      this.#closeForProtocolViolation(error)
    }
  }

  #closeForProtocolViolation(error: unknown): void {
    if (!(error instanceof VltavaError)) throw error
    this.#log.warn('protocol-violation', {
      remoteAddress: this.remoteAddress,
      detail: messageWithCauses(error),
    })
    this.close('PROTOCOL_VIOLATION', error.message)
  }

  #markClosed(reason: CloseReason): void {
    this.#isOpen = false
    this.#closeReason = reason
    this.#requests.failAll(({ api }) => connectionLostError(api, this.remoteAddress, reason))
    this.transferMonitor?.wakeUploaders()
    for (const { pushes } of this.#openResponses?.values() ?? []) pushes.end()
    this.#openResponses = null
  }

  #onChannelClosed(channelReason: CloseReason): void {
    if (this.#isOpen) this.#markClosed(channelReason)
    this.#isChannelClosed = true
    const reason = this.#closeReason ?? channelReason
    this.#closed.resolve(reason)
    const callbacks = [...this.#closeCallbacks]
    this.#closeCallbacks.clear()
    this.#drainCallbacks.clear()
    for (const callback of callbacks) callback(reason)
  }
}

function connectionLostError(api: AnyApi, remoteAddress: string, reason: CloseReason): VltavaError {
  const detail = `The connection to ${remoteAddress} ended while ${api.name} was in flight (${describeClose(reason)}).`
  return new VltavaError('CONNECTION_LOST', detail, { definite: false, cause: reason.error })
}

function notSentError(api: AnyApi, remoteAddress: string, reason: CloseReason | null): VltavaError {
  const detail = `${api.name} was not sent: the connection to ${remoteAddress} is closed (${describeClose(reason)}).`
  return new VltavaError('CONNECTION_FAILED', detail, { definite: true, cause: reason?.error })
}

/**
 * Receives the pushes of one request. A push can arrive before the caller has handled the first response, so pushes are kept until
 * `listen`.
 */
class Pushes<Message> {
  readonly #early: Message[] = []
  #onPush: ((message: Message) => void) | null = null
  #onEnd: (() => void) | undefined
  #hasEnded = false

  /** `onEnd` follows the last push, or the close of the connection. */
  listen(onPush: (message: Message) => void, onEnd?: () => void): void {
    for (const message of this.#early.splice(0)) onPush(message)
    this.#onPush = onPush
    this.#onEnd = onEnd
    if (this.#hasEnded) onEnd?.()
  }

  add(message: Message): void {
    if (this.#onPush === null) this.#early.push(message)
    else this.#onPush(message)
  }

  end(): void {
    this.#hasEnded = true
    this.#onEnd?.()
  }
}

/** Limits one connection's incoming requests in progress, and accounts for their payload memory. */
class InboundRequestTracker implements ResponseOutput {
  readonly #channel: Channel
  #inFlightCount = 0

  constructor(channel: Channel) {
    this.#channel = channel
  }

  get remoteAddress(): string {
    return this.#channel.remoteAddress
  }

  get sendQueue(): SendQueue | null {
    return this.#channel.sendQueue ?? null
  }

  disconnect(reason: string): void {
    this.#channel.abort({ code: CLOSE_CODES.OUTPUT_OVERFLOW.code, reason })
  }

  get isNearLimit(): boolean {
    return this.#inFlightCount >= 0.75 * REQUESTS_IN_FLIGHT_MAX
  }

  setPaused(isPaused: boolean): void {
    this.#channel.setPaused?.(isPaused)
  }

  /** Counts a request as in flight, or returns false at REQUESTS_IN_FLIGHT_MAX. */
  begin(): boolean {
    if (this.#inFlightCount >= REQUESTS_IN_FLIGHT_MAX) return false
    this.#inFlightCount++
    return true
  }

  end(): void {
    this.#inFlightCount--
  }

  reservePayloadMemory({ payload }: Frame): void {
    if (payload.length > 0) this.#channel.requestBytes?.hold(payload.length)
  }

  releasePayloadMemory({ payload }: Frame): void {
    if (payload.length > 0) this.#channel.requestBytes?.free(payload.length)
  }
}
