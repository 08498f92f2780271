import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Log } from '../../base/log.ts'
import type { TlsInfo } from '../tls.ts'
import { type HttpAnswer, type HttpHandler, SUBPROTOCOL } from '../transport.ts'
import type { OutputBuffers } from './output-buffers.ts'
import { pathOf } from './upgrade-check.ts'

/** A weight of 0 refuses the coding (RFC 9110, 12.4.2). */
const ACCEPTED_ENCODINGS = /\b(br|gzip)\b(?! ?; ?q=0(?!\.0*[1-9]))/g

interface HttpExchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  readonly handler: HttpHandler | undefined
  readonly tls: TlsInfo | null
  readonly log: Log
  readonly outputBuffers: OutputBuffers
}

/** Answers a plain HTTP request. Only GET and HEAD exist, and bodies are not read. */
export function answerHttp(exchange: HttpExchange): void {
  const { request, response, log } = exchange
  const onError = (error: unknown): void => {
    log.error('http-request-failed', { path: pathOf(request), error })
    if (response.headersSent) response.destroy()
    else send(exchange, text(500, 'the node hit an unexpected error; its log has the details'))
  }
  try {
    const answer = answerOf(exchange)
    if (answer instanceof Promise) answer.then((settled) => send(exchange, settled)).catch(onError)
    else send(exchange, answer)
  } catch (error) {
    onError(error)
  }
}

function answerOf(exchange: HttpExchange): HttpAnswer | Promise<HttpAnswer> {
  const { request, response, handler } = exchange
  const { method } = request
  if (method !== 'GET' && method !== 'HEAD') {
    response.setHeader('Allow', 'GET, HEAD')
    // The request may have a body, which stays unread.
    response.setHeader('Connection', 'close')
    return text(405, 'only GET and HEAD are served')
  }
  const path = pathOf(request)
  const orRefusal = (answer: HttpAnswer | null): HttpAnswer => {
    if (answer !== null) return answer
    if (path !== '/') return text(404, 'there is nothing at this path')
    response.setHeader('Upgrade', 'websocket')
    return text(426, `this is a Vltava node: connect with a WebSocket of the subprotocol ${SUBPROTOCOL}`)
  }
  // A proxy has dropped the Upgrade header of a client, to which a page would explain nothing.
  if (request.headers['sec-websocket-key'] !== undefined) return orRefusal(null)
  const encodings = String(request.headers['accept-encoding']).match(ACCEPTED_ENCODINGS) ?? []
  const caller = {
    tls: exchange.tls,
    host: request.socket.remoteAddress,
    authorization: request.headers.authorization,
  }
  const answer = handler?.({ method, path, encodings, ...caller }) ?? null
  return answer instanceof Promise ? answer.then(orRefusal) : orRefusal(answer)
}

function text(status: number, body: string): HttpAnswer {
  return { status, body: `${body}\n`, contentType: 'text/plain; charset=utf-8' }
}

function send(exchange: HttpExchange, answer: HttpAnswer): void {
  const { request, response, outputBuffers } = exchange
  const { socket } = request
  const body = request.method === 'HEAD' ? '' : answer.body
  // The response to a pipelined request reaches the socket only after those before it.
  response.once('prefinish', () => outputBuffers.add(socket, [body]))
  response.writeHead(answer.status, {
    'Content-Type': answer.contentType,
    'Content-Length': Buffer.byteLength(answer.body),
    'Cache-Control': 'no-store',
    'X-Content-Type-Options': 'nosniff',
    ...answer.headers,
  })
  response.end(body)
}
