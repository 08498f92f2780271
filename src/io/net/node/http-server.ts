// Serves the plain HTTP requests that reach a node's WebSocket port, such as those for health checks, metrics and the console. The node's
// `handler` makes the responses. This file adapts it to `node:http`, and responds itself to what the handler does not serve.
import type { IncomingMessage, ServerResponse } from 'node:http'
import { andThen } from '../../../base/async/maybe-async.ts'
import type { Log } from '../../../base/log.ts'
import type { TlsInfo } from '../tls.ts'
import { type AnyHttpResponse, type HttpHandler, SUBPROTOCOL } from '../transport.ts'
import type { OutputBuffers } from './output-buffers.ts'
import { requestPath } from './upgrade-check.ts'

/** A weight of q=0 rejects the encoding (RFC 9110, 12.4.2). */
const ACCEPTED_ENCODINGS = /\b(br|gzip)\b(?! ?; ?q=0(?!\.0*[1-9]))/g

interface HttpExchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly handler: HttpHandler | undefined
  readonly tls: TlsInfo | null
  readonly log: Log
  /** Accounts for the memory of responses that wait in a socket. */
  readonly outputBuffers: OutputBuffers
}

/** Serves a plain HTTP request. Only GET and HEAD are supported, and bodies are not read. */
export function serveHttp(exchange: HttpExchange): void {
  const { request, response, log } = exchange
  const onError = (error: unknown): void => {
    log.error('http-request-failed', { path: requestPath(request), error })
    if (response.headersSent) response.destroy()
    else send(exchange, textResponse(500, 'the node hit an unexpected error; its log has the details'))
  }
  try {
    const result = handleRequest(exchange)
    if (result instanceof Promise) result.then((settled) => send(exchange, settled)).catch(onError)
    else send(exchange, result)
  } catch (error) {
    onError(error)
  }
}

function handleRequest(exchange: HttpExchange): AnyHttpResponse | Promise<AnyHttpResponse> {
  const { request, response, handler } = exchange
  const { method } = request
  if (method !== 'GET' && method !== 'HEAD') {
    response.setHeader('Allow', 'GET, HEAD')
    // The request may have a body, which stays unread.
    response.setHeader('Connection', 'close')
    return textResponse(405, 'only GET and HEAD are served')
  }
  const path = requestPath(request)
  const orDefault = (result: AnyHttpResponse | null): AnyHttpResponse => {
    if (result !== null) return result
    if (path !== '/') return textResponse(404, 'there is nothing at this path')
    response.setHeader('Upgrade', 'websocket')
    return textResponse(
      426,
      `this is a Vltava node: connect with a WebSocket of the subprotocol ${SUBPROTOCOL}`,
    )
  }
  // A WebSocket client whose Upgrade header a proxy has dropped needs an error, not the console page.
  if (request.headers['sec-websocket-key'] !== undefined) return orDefault(null)
  const encodings = String(request.headers['accept-encoding']).match(ACCEPTED_ENCODINGS) ?? []
  const caller = {
    tls: exchange.tls,
    host: request.socket.remoteAddress,
    authorization: request.headers.authorization,
  }
  const result = handler?.({ method, path, encodings, ...caller }) ?? null
  return andThen(result, orDefault)
}

function textResponse(status: number, body: string): AnyHttpResponse {
  return { status, body: `${body}\n`, contentType: 'text/plain; charset=utf-8' }
}

function send(exchange: HttpExchange, result: AnyHttpResponse): void {
  const { request, response, outputBuffers } = exchange
  const { socket } = request
  const body = request.method === 'HEAD' ? '' : result.body
  // Track the body's memory only at 'prefinish': a pipelined response reaches the socket only after the earlier ones.
  response.once('prefinish', () => outputBuffers.add(socket, [body]))
  response.writeHead(result.status, {
    'Content-Type': result.contentType,
    'Content-Length': Buffer.byteLength(result.body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    ...result.headers,
  })
  response.end(body)
}
