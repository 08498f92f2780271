// One HTTP request to an S3 store and its response. The exchange belongs to a call of the store (`WatchedCall`): it restarts the call's
// timeout whenever it makes progress, and ends when the call is aborted. `RangeReads` may read the body of a range past Node's HTTP parser.
// Signing and retries are in s3-store.ts.
import type { Agent, ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import { request as httpsRequest, type RequestOptions } from 'node:https'
import type { Duplex } from 'node:stream'
import { connectWithDirectReads } from '../../../base/async/direct-reads.ts'
import { type Bytes, concatBytes } from '../../../base/bytes.ts'
import { bodyBytes, type StreamedBody } from '../store/object-store.ts'
import type { WatchedCall } from './watched-calls.ts'

/** An `import` of the module would also load all of `fetch`, at every start of a broker. */
export const nodeHttp = (): typeof import('node:http') => process.getBuiltinModule('node:http')

/** Less than this is no progress, so that a trickling response times out too. */
const PROGRESS_MIN_BYTES = 16 * 1024
const BROKEN_RESPONSE = 'the connection broke during the response'

interface HttpRequest {
  readonly url: URL
  readonly options: RequestOptions
  readonly body: Uint8Array | StreamedBody | undefined
  readonly responseMaxBytes: number
  /** A buffer that may receive the body, if the response is a 206 (Partial Content) of exactly the buffer's length. */
  readonly into: Bytes | undefined
}

export interface HttpResponse {
  readonly status: number
  /** The Content-Length of a 206 may have been replaced (see RangeReads). */
  readonly headers: IncomingHttpHeaders
  /** null if it exceeds `responseMaxBytes`. */
  readonly body: Bytes | null
}

/** Sends one request, and reads its whole response. Follows no redirect. */
export function exchange(
  { url, options, body, responseMaxBytes, into }: HttpRequest,
  call: WatchedCall,
  rangeReads: RangeReads,
): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    call.signal.throwIfAborted()
    const request = (url.protocol === 'https:' ? httpsRequest : nodeHttp().request)(url, options)
    call.signal.addEventListener('abort', () => request.destroy())
    // `rangeBody` is set if `RangeReads` has taken the body, and Node then sees an empty one. `reportedBytes` is null until the response
    // begins.
    let rangeBody: Bytes | null = null
    let reportedBytes: number | null = null
    const onProgress = (receivedBytes: number): void => {
      if (reportedBytes !== null && receivedBytes - reportedBytes < PROGRESS_MIN_BYTES) return
      reportedBytes = receivedBytes
      call.progress()
    }
    const onBody = (bytes: Bytes): void => {
      rangeBody = bytes
    }
    rangeReads.receive(request, { maxBytes: responseMaxBytes, into, onProgress, onBody })
    request.on('error', (cause) =>
      reject(reportedBytes === null ? cause : new Error(BROKEN_RESPONSE, { cause })),
    )
    request.on('response', (response) => {
      onProgress(0)
      const { statusCode: status = 0, headers } = response
      readBody(response, responseMaxBytes, onProgress).then((bytes) => {
        const isSent = request.writableEnded
        if (!isSent && status < 300) reject(new Error('the server reported success before it had the body'))
        else resolve({ status, headers, body: rangeBody ?? bytes })
        if (!isSent || bytes === null) request.destroy()
      }, reject)
    })
    if (body === undefined) request.end()
    else writeBody(request, body, call).catch(reject)
  })
}

/** Withholds the last byte until the body has ended, so that a body that throws at its very end stores nothing. */
async function writeBody(
  request: ClientRequest,
  body: Uint8Array | StreamedBody,
  call: WatchedCall,
): Promise<void> {
  let leftBytes = bodyBytes(body)
  let lastByte = new Uint8Array(0)
  let resume = (): void => {}
  // Node drops the callbacks of writes if the connection is never established.
  request.on('close', () => resume())
  for await (const slice of call.slices(body, 'send')) {
    if (request.destroyed) return
    leftBytes -= slice.length
    if (leftBytes === 0) lastByte = Uint8Array.of(slice.at(-1)!)
    // Wait for each write, because the body may reuse its buffer.
    await new Promise<void>((written) => {
      resume = written
      request.write(leftBytes === 0 ? slice.subarray(0, -1) : slice, () => written())
    })
  }
  if (!request.destroyed) request.end(lastByte)
}

function readBody(
  response: IncomingMessage,
  maxBytes: number,
  onProgress: (receivedBytes: number) => void,
): Promise<Bytes | null> {
  return new Promise((resolve, reject) => {
    response.on('error', () => reject(new Error(BROKEN_RESPONSE)))
    const declared = response.headers['content-length']
    if (Number(declared) > maxBytes) return resolve(null)
    // This buffer is not zeroed, so only its received part may be returned.
    const whole =
      declared === undefined ? null : new Uint8Array(Buffer.allocUnsafeSlow(Number(declared)).buffer)
    const chunks: Uint8Array[] = []
    let receivedBytes = 0
    response.on('data', (chunk: Buffer) => {
      if (receivedBytes + chunk.length > maxBytes) return resolve(null)
      if (whole === null) chunks.push(new Uint8Array(chunk))
      else whole.set(chunk, receivedBytes)
      receivedBytes += chunk.length
      onProgress(receivedBytes)
    })
    response.on('end', () => resolve(whole?.subarray(0, receivedBytes) ?? concatBytes(chunks)))
  })
}

const SCRATCH_BYTES = 64 * 1024
const HEAD_END = '\r\n\r\n'
const FRAMING_HEADERS = /\r\n(?:content-length|transfer-encoding)[^\r]*/gi

interface RangeReceiver {
  readonly maxBytes: number
  /** Receives the body if it has the same length. */
  readonly into?: Bytes | undefined
  onProgress(receivedBytes: number): void
  /** Called with the complete body, before Node gets the head. */
  onBody(body: Bytes): void
}

interface PartialResponse {
  readonly receiver: RangeReceiver
  readonly head: Buffer
  /** It is not zeroed, so it is passed on only when it is full. */
  readonly body: Bytes
}

/** Chooses the buffer for each read of one connection, for `RangeReads`. The *head* of a response is its status line and its headers. */
export class RangeReadBuffers {
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  #nextReadBuffer: Uint8Array = this.#scratch
  /** Set only until the next read, so that bytes inside a body are never taken for a head. */
  #receiver: RangeReceiver | null = null
  #partial: PartialResponse | null = null

  get nextReadBuffer(): Uint8Array {
    return this.#nextReadBuffer
  }

  get isReceiving(): boolean {
    return this.#receiver !== null || this.#partial !== null
  }

  /** Call this before the request is sent. */
  expectResponse(receiver: RangeReceiver): void {
    this.#receiver = receiver
  }

  /** Call this after a read into `nextReadBuffer`. Returns the bytes for Node, or null while a body is incomplete. */
  takeBytesToForward(readBytes: number): Buffer | null {
    const receiver = this.#receiver
    this.#receiver = null
    if (this.#partial !== null) return this.#advance(this.#partial, readBytes)
    const bytes = this.#scratch.subarray(0, readBytes)
    const range = receiver === null ? null : parseRangeHead(bytes, receiver.maxBytes)
    if (receiver === null || range === null) return Buffer.from(bytes)
    const body =
      receiver.into?.length === range.bodyBytes
        ? receiver.into
        : new Uint8Array(Buffer.allocUnsafeSlow(range.bodyBytes).buffer)
    this.#partial = { receiver, head: range.headWithoutBody, body }
    this.#nextReadBuffer = body
    return this.#advance(this.#partial, bytes.copy(body, 0, range.headBytes))
  }

  #advance({ receiver, head, body }: PartialResponse, readBytes: number): Buffer | null {
    this.#nextReadBuffer = this.#nextReadBuffer.subarray(readBytes)
    receiver.onProgress(body.length - this.#nextReadBuffer.length)
    if (this.#nextReadBuffer.length > 0) return null
    this.#partial = null
    this.#nextReadBuffer = this.#scratch
    receiver.onBody(body)
    return head
  }
}

/** null unless the bytes have the whole head of a 206 with one plain length, and only a part of its body. */
function parseRangeHead(
  bytes: Buffer,
  maxBytes: number,
): { readonly headWithoutBody: Buffer; readonly headBytes: number; readonly bodyBytes: number } | null {
  const end = bytes.indexOf(HEAD_END)
  if (end === -1) return null
  const headBytes = end + HEAD_END.length
  const head = bytes.toString('latin1', 0, headBytes)
  const length = /^\r\ncontent-length: *(\d+)$/i.exec(head.match(FRAMING_HEADERS)?.join('') ?? '')
  if (length === null || !head.startsWith('HTTP/1.1 206 ')) return null
  const bodyBytes = Number(length[1])
  if (bodyBytes > maxBytes || headBytes + bodyBytes <= bytes.length) return null
  const headWithoutBody = Buffer.from(head.replace(length[0], '\r\nContent-Length: 0'), 'latin1')
  return { headWithoutBody, headBytes, bodyBytes }
}

/**
 * Speeds up range downloads from S3. Node's HTTP client allocates two buffers for every 64 KiB of a response, and collecting them costs
 * more than the download. Here the socket reads the body of a large range (status 206) directly into its final buffer. Node then gets the
 * head (the status line and the headers) with a Content-Length of 0, so it still validates the head and manages the connection. Every other
 * response passes through unchanged.
 */
export class RangeReads {
  readonly #buffersBySocket = new WeakMap<Duplex, RangeReadBuffers>()

  /** Makes the agent's connections read through `RangeReadBuffers`. */
  constructor(agent: Agent) {
    const connect = agent.createConnection.bind(agent)
    agent.createConnection = (options) => {
      const buffers = new RangeReadBuffers()
      const socket = connectWithDirectReads(buffers, (reads) => connect({ ...options, ...reads })!)
      this.#buffersBySocket.set(socket, buffers)
      return socket
    }
  }

  receive(request: ClientRequest, receiver: RangeReceiver): void {
    request.on('socket', (socket) => {
      const buffers = this.#buffersBySocket.get(socket)
      buffers?.expectResponse(receiver)
      request.on('response', () => {
        // If a response is still expected, Node has parsed bytes from before the request. Close the socket, so that the real response
        // cannot reach a buffer that has a new owner by then.
        if (buffers?.isReceiving === true) socket.destroy()
      })
    })
  }
}
