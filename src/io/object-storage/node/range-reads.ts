// Speeds up range downloads from S3. Node's HTTP client allocates two buffers for every 64 KiB of a response, and collecting them costs
// more than the download. Here the socket reads the body of a large range (status 206) directly into its final buffer. Node then gets the
// head (the status line and the headers) with a Content-Length of 0, so it still validates the head and manages the connection. Every other
// response passes through unchanged.
import type { Agent, ClientRequest } from 'node:http'
import type { Duplex } from 'node:stream'
import { connectWithDirectReads } from '../../../base/async/direct-reads.ts'
import type { Bytes } from '../../../base/bytes.ts'

const SCRATCH_BYTES = 64 * 1024
const HEAD_END = '\r\n\r\n'
const FRAMING_HEADERS = /\r\n(?:content-length|transfer-encoding)[^\r]*/gi

export interface RangeReceiver {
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

/** Chooses the buffer for each read of one connection. */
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

/** Makes the connections of an agent read through `RangeReadBuffers`. */
export class RangeReads {
  readonly #buffersBySocket = new WeakMap<Duplex, RangeReadBuffers>()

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
