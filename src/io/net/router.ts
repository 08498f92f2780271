// Dispatches the incoming requests of the native protocol to the handler of their API. It checks that the connection may call the API,
// decodes the request, applies a client's quotas, runs the handler, and sends its response or its error.
//
// An accepted connection begins in the stage `new`. Its hello makes it a `client`, or `greeted` until it has authenticated. Another node
// becomes a `peer` by proving the cluster secret. Only a peer has an `identity`, and quotas do not apply to it. `mayCall` says what each
// stage may call.
import { AssertionError, assert } from '../../base/assert.ts'
import type { Log } from '../../base/log.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { authenticate, hello, logIn } from '../../formats/protocol/hello.ts'
import { API_BY_KEY } from '../../formats/protocol/wire/api-table.ts'
import { decodeRequestBody } from '../../formats/protocol/wire/codec.ts'
import { FRAME_KIND, type Frame } from '../../formats/protocol/wire/frame.ts'
import { VltavaError } from '../../model/errors.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../../model/limits.ts'
import type { SentCloseCodeName } from './close-codes.ts'
import type { Connection, Dispatcher, OutgoingMessage, ReceivedMessage } from './connection.ts'
import { PendingResponse } from './pending-response.ts'

/** A request as passed to its handler. Take the caller's identity from the connection, never from the body. */
export interface Call<A extends AnyApi> extends ReceivedMessage<RequestOf<A>> {
  readonly connection: Connection
  /** The highest version that both ends support. */
  readonly apiVersion: number
  /** Lets the handler learn when its response has left the process, so that it can account for the memory until then. */
  readonly response: PendingResponse
}

/**
 * Sends one push, and resolves to whether another may follow (ADR 105). A fetch can allow pushes up to a limit, its window: bytes for a
 * consumer or a follower, and free slots for a queue's worker. The broker may then send new records as they arrive, without waiting for the
 * next fetch.
 * @param build resolves to null if there is nothing to send
 */
export type SendPush<Message> = (
  build: (response: PendingResponse) => Message | null | Promise<Message | null>,
) => Promise<boolean>

export interface HandlerResponse<Body> extends OutgoingMessage<Body> {
  /**
   * Sends pushes, which are further responses to the same request. Only for a request that allows them. It is called once the first
   * response is sent, and the pushes end when it resolves.
   */
  readonly push?: (send: SendPush<OutgoingMessage<Body>>) => Promise<void>
}

/** null means no response, which is allowed only for one-way calls. */
export type HandlerResult<A extends AnyApi> = HandlerResponse<ResponseOf<A>> | null

/**
 * Handles one API, synchronously or not. The result of a one-way call is dropped. A VltavaError is sent to the caller. Any other
 * error is logged and sent as UNKNOWN_SERVER_ERROR, except an AssertionError, which terminates the process.
 */
export type Handler<A extends AnyApi> = (call: Call<A>) => HandlerResult<A> | Promise<HandlerResult<A>>

export interface HandlerOptions {
  /** Closes the connection with this code after an error response; for the steps of the handshake. */
  readonly closeAfterError?: SentCloseCodeName
  /** Default: `request`. */
  readonly quota?: QuotaClass
}

/**
 * How a request is throttled when its client is over quota.
 * - `produce`, `fetch`, `read` (a point read): also charged by bytes.
 * - `priority`: delayed only briefly and never rejected, so that group members stay alive and a quota can be lifted.
 * - `exempt`: never delayed, or unauthenticated clients could use up a quota that all logins share.
 */
export type QuotaClass = 'produce' | 'fetch' | 'read' | 'request' | 'priority' | 'exempt'

export interface MeteredCall {
  readonly connection: Connection
  readonly frame: Frame
  readonly api: AnyApi
  readonly body: unknown
  readonly quota: QuotaClass
}

export interface MeteredResponse<Body = unknown> extends OutgoingMessage<Body> {
  /** The bytes that were searched for this response. Not sent: the quota counts them if they exceed the payload. */
  readonly scannedBytes?: number
}

/** Applies client quotas for the router. Requests from peers bypass it. */
export interface QuotaEnforcer {
  /** Calls `serve` now or after a delay, possibly with reduced limits in the body, or sends an error response itself. */
  admit(call: MeteredCall, serve: (body: unknown) => void): void
  /** Called just before a response is sent. Returns the throttle time in milliseconds. */
  recordResponse(call: MeteredCall, response: MeteredResponse): number
}

interface RoutedCall extends MeteredCall {
  readonly route: Route
}

interface Route extends HandlerOptions {
  readonly api: AnyApi
  readonly handler: Handler<AnyApi>
}

export class Router implements Dispatcher {
  readonly #log: Log
  readonly #onPeerApiDenied: ((connection: Connection, api: AnyApi) => void) | undefined
  readonly #routes = new Map<number, Route>()
  #quotas: QuotaEnforcer | null = null
  #rejectedCalls = 0
  #droppedCalls = 0

  /** @param onPeerApiDenied runs when a client calls an API that only other nodes may call */
  constructor(log: Log, onPeerApiDenied?: (connection: Connection, api: AnyApi) => void) {
    this.#onPeerApiDenied = onPeerApiDenied
    this.#log = log
  }

  /** Calls that their connection was not allowed to make (SEC-30, SEC-31). */
  get rejectedCalls(): number {
    return this.#rejectedCalls
  }

  /** One-way messages that failed, had no handler or exceeded the in-flight limit. Their senders are not notified. */
  get droppedCalls(): number {
    return this.#droppedCalls
  }

  /** Checks no ACL. A node registers the APIs of its clients through `AuthorizingRouter`, which does. */
  handle<A extends AnyApi>(api: A, handler: Handler<A>, options: HandlerOptions = {}): void {
    // Access checks look APIs up in API_BY_KEY, so an API missing from it would go unchecked.
    assert(API_BY_KEY.get(api.key) === api, `API ${api.name} is not in the table`)
    assert(!this.#routes.has(api.key), `API ${api.name} has a handler already`)
    this.#routes.set(api.key, { api, handler: handler as Handler<AnyApi>, ...options })
  }

  setQuotas(quotas: QuotaEnforcer): void {
    this.#quotas = quotas
  }

  /** A synchronous handler's response is sent before this returns. */
  dispatch(connection: Connection, frame: Frame): void {
    // Authorize before looking up the handler, so that unauthenticated callers cannot probe which APIs this node serves.
    const api = API_BY_KEY.get(frame.apiKey)
    if (!mayCall(connection, api)) {
      if (api?.caller === 'peer') this.#onPeerApiDenied?.(connection, api)
      this.#rejectForbiddenFrame(connection, frame)
      return
    }
    const route = this.#routes.get(frame.apiKey)
    try {
      checkCall(frame, route)
      this.#decodeAndApplyQuota(connection, frame, route)
    } catch (error) {
      this.#fail({ connection, frame, route }, error)
    }
  }

  #decodeAndApplyQuota(connection: Connection, frame: Frame, route: Route): void {
    const { api } = route
    // The generated codec returns null if it lacks this API or the body is invalid. The general decoder then decodes the body, or throws.
    const decoded =
      connection.codecs?.decodeBody(api.request, frame.body) ?? decodeRequestBody(api, frame.body)
    const call = { connection, frame, route, api, body: decoded, quota: route.quota ?? 'request' }
    if (this.#quotas === null || connection.identity !== null) this.#runHandler(call, call.body)
    else this.#quotas.admit(call, (body) => this.#runHandler(call, body))
  }

  #runHandler(call: RoutedCall, body: unknown): void {
    const { connection, frame, route } = call
    // `begin` counts the request as in flight until `end`, and returns false at the connection's limit.
    if (!connection.inboundRequests.begin()) {
      const detail = `${REQUESTS_IN_FLIGHT_MAX} requests of this connection are being served already.`
      this.#fail(call, new VltavaError('SERVER_BUSY', detail))
      return
    }
    const { payload, apiVersion } = frame
    const response = new PendingResponse(connection.inboundRequests)
    let isAsync = false
    try {
      const result = route.handler({ connection, body, payload, apiVersion, response })
      isAsync = result instanceof Promise
      if (result instanceof Promise) this.#awaitHandler(call, result, response)
      else this.#respond(call, result)
    } catch (error) {
      this.#fail(call, error)
    } finally {
      if (!isAsync) {
        connection.inboundRequests.end()
        response.finish()
      }
    }
  }

  #awaitHandler(
    call: RoutedCall,
    pendingResult: Promise<HandlerResult<AnyApi>>,
    response: PendingResponse,
  ): void {
    const { connection, frame } = call
    // The payload, the raw bytes beside the body such as record batches, counts toward the memory for requests while the handler runs.
    connection.inboundRequests.reservePayloadMemory(frame)
    pendingResult.then(
      (result) => {
        connection.inboundRequests.releasePayloadMemory(frame)
        connection.inboundRequests.end()
        try {
          this.#respond(call, result)
        } catch (error) {
          this.#fail(call, error)
        }
        response.finish()
      },
      (error: unknown) => {
        connection.inboundRequests.releasePayloadMemory(frame)
        connection.inboundRequests.end()
        this.#fail(call, error)
        response.finish()
      },
    )
  }

  #respond(call: RoutedCall, result: HandlerResult<AnyApi>): void {
    const { connection, frame, api } = call
    if (result === null) {
      if (frame.kind !== FRAME_KIND.request) return
      throw new VltavaError('INVALID_REQUEST', `This ${api.name} has no response; send it one-way.`)
    }
    const throttleMs = this.#chargeQuota(call, result)
    if (frame.kind !== FRAME_KIND.request) return
    if (result.push === undefined || throttleMs > 0) {
      connection.respond(api, frame, result, throttleMs)
      return
    }
    // An open response, with a throttle time of 0, tells the caller that pushes may follow. A throttled caller gets none.
    connection.respond(api, frame, result, 0, FRAME_KIND.openResponse)
    result.push(this.#pushSender(call)).then(
      () => connection.endPushes(frame),
      (error: unknown) => this.#fail(call, error),
    )
  }

  #pushSender(call: RoutedCall): SendPush<OutgoingMessage<unknown>> {
    const { connection, frame, api } = call
    return async (build) => {
      const response = new PendingResponse(connection.inboundRequests)
      try {
        const message = await build(response)
        if (message === null) return false
        const throttleMs = this.#chargeQuota(call, message)
        connection.respond(api, frame, message, throttleMs, FRAME_KIND.openResponse)
        return throttleMs === 0
      } finally {
        response.finish()
      }
    }
  }

  /** Returns the throttle time. */
  #chargeQuota(call: RoutedCall, response: OutgoingMessage<unknown>): number {
    return call.connection.identity === null ? (this.#quotas?.recordResponse(call, response) ?? 0) : 0
  }

  #rejectForbiddenFrame(connection: Connection, frame: Frame): void {
    this.#rejectedCalls++
    const isNew = !connection.isAdmitted
    if (frame.kind === FRAME_KIND.request) {
      const detail = isNew
        ? 'The first request of a connection is hello. The login or proof that it announces comes next.'
        : `API ${frame.apiKey} is served only to nodes that proved the cluster secret.`
      connection.respondError(frame, new VltavaError('CLUSTER_AUTHORIZATION_FAILED', detail))
    }
    if (isNew) connection.close('HELLO_EXPECTED')
  }

  #fail(call: { connection: Connection; frame: Frame; route: Route | undefined }, error: unknown): void {
    const { connection, frame, route } = call
    if (error instanceof AssertionError) throw error
    if (!(error instanceof VltavaError)) {
      const { remoteAddress } = connection
      this.#log.error('request-failed', { api: route?.api.name ?? frame.apiKey, remoteAddress, error })
    }
    if (frame.kind === FRAME_KIND.request) {
      // Other error messages may contain paths and internals, so they are only logged.
      const publicError = error instanceof VltavaError ? error : new VltavaError('UNKNOWN_SERVER_ERROR')
      connection.respondError(frame, publicError)
    } else {
      this.#droppedCalls++
    }
    if (route?.closeAfterError !== undefined) connection.close(route.closeAfterError)
  }
}

function mayCall(connection: Connection, api: AnyApi | undefined): boolean {
  // Claiming to be a peer must not bypass authentication (SEC-32).
  if (connection.handshakeStage === 'greeted') return api === logIn || api === authenticate || api === hello
  // Before the hello request, an unknown API is treated as forbidden rather than reported as unknown.
  if (api === undefined) return connection.handshakeStage !== 'new'
  switch (api.caller) {
    case 'anyone':
      return true
    case 'client':
      return connection.handshakeStage !== 'new'
    case 'peer':
      return connection.handshakeStage === 'peer' && connection.identity !== null
  }
}

function checkCall(frame: Frame, route: Route | undefined): asserts route is Route {
  if (route === undefined) {
    const api = API_BY_KEY.get(frame.apiKey)
    const detail =
      api === undefined
        ? `API ${frame.apiKey} is not known here. If a later release has it, upgrade this node.`
        : `This node does not serve ${api.name}; a node with the role ${api.servedBy} does.`
    throw new VltavaError('UNSUPPORTED_VERSION', detail)
  }
  const { api } = route
  if (frame.apiVersion > api.version) {
    const detail = `${api.name} version ${frame.apiVersion} is not known here; up to ${api.version} is.`
    throw new VltavaError('UNSUPPORTED_VERSION', detail)
  }
  if (api.oneWay && frame.kind === FRAME_KIND.request) {
    throw new VltavaError('INVALID_REQUEST', `${api.name} is one-way; it has no response to wait for.`)
  }
}
