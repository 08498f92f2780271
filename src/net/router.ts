import { AssertionError, assert } from '../base/assert.ts'
import type { Log } from '../base/log.ts'
import { VltavaError } from '../model/errors.ts'
import { REQUESTS_IN_FLIGHT_MAX } from '../model/limits.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../protocol/api.ts'
import { authenticate, hello } from '../protocol/hello.ts'
import { logIn } from '../protocol/security/login.ts'
import { API_BY_KEY } from '../protocol/wire/api-table.ts'
import { decodeRequestBody } from '../protocol/wire/codec.ts'
import { FRAME_KIND, type Frame } from '../protocol/wire/frame.ts'
import type { SentCloseCodeName } from './close-codes.ts'
import type { Connection, Dispatcher, Incoming, Outgoing } from './connection.ts'
import type { Meter, MeteredCall } from './meter.ts'
import { PendingResponse } from './pending-response.ts'

/** A request as its handler gets it. The connection tells who the caller is, never the message. */
export interface Call<A extends AnyApi> extends Incoming<RequestOf<A>> {
  readonly connection: Connection
  /** The version of the request: the older of the versions of both ends. */
  readonly apiVersion: number
  readonly response: PendingResponse
}

/** null: no answer, which is allowed for one-way calls only. */
export type Answer<A extends AnyApi> = Outgoing<ResponseOf<A>> | null

/**
 * Serves one API, at once or with a promise. The answer to a one-way call is dropped. The caller gets code and message of a
 * VltavaError. Any other error is logged and answered as UNKNOWN_SERVER_ERROR, except an AssertionError, which ends the process.
 */
export type Handler<A extends AnyApi> = (call: Call<A>) => Answer<A> | Promise<Answer<A>>

export interface HandlerOptions {
  /** Closes the connection with this code after an error response; for the steps of the handshake. */
  readonly closeAfterError?: SentCloseCodeName
}

/** The rules of a node. Every handler passes it, so none can be added without a check. */
export interface Gate {
  guarded(api: AnyApi, handler: Handler<AnyApi>): Handler<AnyApi>
  /** A client called an API of peers. */
  refused(connection: Connection, api: AnyApi): void
}

interface RoutedCall extends MeteredCall {
  readonly route: Route
}

interface Route extends HandlerOptions {
  readonly api: AnyApi
  readonly handler: Handler<AnyApi>
}

/** Checks whether a connection may call an API, and gives the call to its handler. */
export class Router implements Dispatcher {
  readonly #log: Log
  readonly #gate: Gate | null
  readonly #routes = new Map<number, Route>()
  #meter: Meter | null = null
  #refusedCalls = 0
  #droppedCalls = 0

  constructor(log: Log, gate: Gate | null = null) {
    this.#gate = gate
    this.#log = log
  }

  /** Requests and one-way messages that the connection was not allowed to send (SEC-30, SEC-31). */
  get refusedCalls(): number {
    return this.#refusedCalls
  }

  /** One-way messages that failed, or found no handler or no free place. Their senders get no answer. */
  get droppedCalls(): number {
    return this.#droppedCalls
  }

  handle<A extends AnyApi>(api: A, handler: Handler<A>, options: HandlerOptions = {}): void {
    // `dispatch` checks callers by this table: an API outside of it would have no check.
    assert(API_BY_KEY.get(api.key) === api, `API ${api.name} is not in the table`)
    assert(!this.#routes.has(api.key), `API ${api.name} has a handler already`)
    const given = handler as Handler<AnyApi>
    this.#routes.set(api.key, { api, handler: this.#gate?.guarded(api, given) ?? given, ...options })
  }

  meterBy(meter: Meter): void {
    this.#meter = meter
  }

  /** Serves a request or one-way message. The response of a synchronous handler leaves in this turn. */
  dispatch(connection: Connection, frame: Frame): void {
    // The check comes before the lookup of a handler, so that a stranger cannot find out which APIs this node serves.
    const api = API_BY_KEY.get(frame.apiKey)
    if (!mayCall(connection, api)) {
      if (api?.caller === 'peer') this.#gate?.refused(connection, api)
      this.#refuse(connection, frame)
      return
    }
    const route = this.#routes.get(frame.apiKey)
    try {
      checkCall(frame, route)
      this.#serve(connection, frame, route)
    } catch (error) {
      this.#fail({ connection, frame, route, error })
    }
  }

  #serve(connection: Connection, frame: Frame, route: Route): void {
    const { api } = route
    const call = { connection, frame, route, api, body: decodeRequestBody(api, frame.body) }
    if (this.#meter === null || connection.identity !== null) this.#run(call, call.body)
    else this.#meter.pass(call, (body) => this.#run(call, body))
  }

  #run(call: RoutedCall, body: unknown): void {
    const { connection, frame, route } = call
    if (!connection.served.begin()) {
      const detail = `${REQUESTS_IN_FLIGHT_MAX} requests of this connection are being served already.`
      this.#fail({ ...call, error: new VltavaError('SERVER_BUSY', detail) })
      return
    }
    const { payload, apiVersion } = frame
    const response = new PendingResponse(connection.served)
    let isParked = false
    try {
      const answer = route.handler({ connection, body, payload, apiVersion, response })
      isParked = answer instanceof Promise
      if (answer instanceof Promise) this.#park(call, answer, response)
      else this.#respond(call, answer)
    } catch (error) {
      this.#fail({ ...call, error })
    } finally {
      if (!isParked) {
        connection.served.end()
        response.finish()
      }
    }
  }

  #park(call: RoutedCall, parked: Promise<Answer<AnyApi>>, response: PendingResponse): void {
    const { connection, frame } = call
    connection.served.hold(frame)
    parked.then(
      (answer) => {
        connection.served.free(frame)
        connection.served.end()
        try {
          this.#respond(call, answer)
        } catch (error) {
          this.#fail({ ...call, error })
        }
        response.finish()
      },
      (error: unknown) => {
        connection.served.free(frame)
        connection.served.end()
        this.#fail({ ...call, error })
        response.finish()
      },
    )
  }

  #respond(call: RoutedCall, answer: Answer<AnyApi>): void {
    const { connection, frame, api } = call
    if (answer === null) {
      if (frame.kind !== FRAME_KIND.request) return
      throw new VltavaError('INVALID_REQUEST', `This ${api.name} has no response; send it one-way.`)
    }
    const throttleMs = connection.identity === null ? this.#meter?.answered(call, answer) : 0
    if (frame.kind === FRAME_KIND.request) connection.respond(api, frame, answer, throttleMs)
  }

  #refuse(connection: Connection, frame: Frame): void {
    this.#refusedCalls++
    const isNew = !connection.isAdmitted
    if (frame.kind === FRAME_KIND.request) {
      const detail = isNew
        ? 'The first request of a connection is hello. The login or proof that it announces comes next.'
        : `API ${frame.apiKey} is served only to nodes that proved the cluster secret.`
      connection.respondError(frame, new VltavaError('CLUSTER_AUTHORIZATION_FAILED', detail))
    }
    if (isNew) connection.close('HELLO_EXPECTED')
  }

  #fail(failure: {
    readonly connection: Connection
    readonly frame: Frame
    readonly route: Route | undefined
    readonly error: unknown
  }): void {
    const { connection, frame, route, error } = failure
    if (error instanceof AssertionError) throw error
    if (!(error instanceof VltavaError)) {
      const { remoteAddress } = connection
      this.#log.error('request-failed', { api: route?.api.name ?? frame.apiKey, remoteAddress, error })
    }
    if (frame.kind === FRAME_KIND.request) {
      // The message of any other error can hold paths and internals; it stays in the log.
      const answered = error instanceof VltavaError ? error : new VltavaError('UNKNOWN_SERVER_ERROR')
      connection.respondError(frame, answered)
    } else {
      this.#droppedCalls++
    }
    if (route?.closeAfterError !== undefined) connection.close(route.closeAfterError)
  }
}

function mayCall(connection: Connection, api: AnyApi | undefined): boolean {
  // A mere claim to be a peer must not get around the login (SEC-32).
  if (connection.session === 'greeted') return api === logIn || api === authenticate || api === hello
  // Only a connection that said hello learns that an API is unknown.
  if (api === undefined) return connection.session !== 'new'
  switch (api.caller) {
    case 'anyone':
      return true
    case 'client':
      return connection.session !== 'new'
    case 'peer':
      return connection.session === 'peer' && connection.identity !== null
  }
}

function checkCall(frame: Frame, route: Route | undefined): asserts route is Route {
  if (route === undefined) {
    const api = API_BY_KEY.get(frame.apiKey)
    const detail =
      api === undefined
        ? `API ${frame.apiKey} is not known here; this node may run an older version.`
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
