// A large WebSocket frame arrives in many socket reads, which the `ws` library would concatenate into a new buffer. This file sits between
// the socket and `ws`, and copies the frame's payload into a buffer of the node's pool instead, which can be reused. `ws` gets the same
// bytes in the same order and validates them, but gets the payload in one piece.
// It serves the sockets that cannot read directly into a pooled buffer: accepted ones, and those with TLS (see frame-reads.ts).
import type { Readable } from 'node:stream'
import { freeSocketRead } from './array-buffers.ts'
import { FrameHeaderParser, HEADER_MAX_BYTES } from './frame-header-parser.ts'
import { POOLED_MIN_BYTES, type ReceiveBufferPool } from './receive-buffer-pool.ts'

interface PayloadAssemblerOptions {
  readonly pool: ReceiveBufferPool
  /** No memory is allocated for a larger frame. */
  readonly messageMaxBytes: () => number
  /** Called for each read, after ws has got the frames that it completes. Must not keep the read. */
  readonly onRead: (read: Buffer) => void
}

/** Intercepts the socket's 'data' events by wrapping `emit`. That comes after the socket's flow control, so pausing works as usual. */
export function assemblePayloads(socket: Readable, options: PayloadAssemblerOptions): void {
  const emit: (event: string | symbol, ...args: unknown[]) => boolean = socket.emit.bind(socket)
  const assembler = new PayloadAssembler(options, (bytes) => emit('data', bytes))
  socket.emit = (event: string | symbol, ...args: unknown[]): boolean => {
    if (event === 'data') {
      assembler.push(args[0] as Buffer)
      return true
    }
    if (event === 'close' || event === 'end') {
      // ws now takes the unread bytes from the socket itself, and they must not overtake the collected ones.
      socket.emit = emit
      assembler.forwardCollected()
    }
    return emit(event, ...args)
  }
}

class PayloadAssembler {
  readonly #options: PayloadAssemblerOptions
  readonly #forward: (bytes: Buffer) => void
  readonly #headers = new FrameHeaderParser()
  /**
   * The payload collected so far. At first it is a view of the frame's first read. The pooled buffer is taken only at the second read,
   * which happens once the limit on request memory allows it.
   */
  #payload: Buffer | null = null
  #filledBytes = 0
  /** The frame's first read, if `ws` has no view of it, so that it can be freed once it is copied. */
  #firstRead: Buffer | null = null

  constructor(options: PayloadAssemblerOptions, forward: (bytes: Buffer) => void) {
    this.#options = options
    this.#forward = forward
  }

  push(read: Buffer): void {
    const copiedBytes = this.#continuePayload(read)
    this.#headers.read(read)
    if (copiedBytes < read.length) this.#forwardUntilLargePayload(read, copiedBytes)
    this.#options.onRead(read)
    if (copiedBytes === read.length) freeSocketRead(read)
  }

  forwardCollected(): void {
    const payload = this.#payload
    this.#payload = null
    if (payload !== null && this.#filledBytes > 0) this.#forward(payload.subarray(0, this.#filledBytes))
  }

  #continuePayload(read: Buffer): number {
    const collected = this.#payload
    if (collected === null) return 0
    const { payloadBytes } = this.#headers
    if (collected.length < payloadBytes) {
      this.#payload = this.#options.pool.take(payloadBytes)
      this.#payload.set(collected)
      if (this.#firstRead !== null) freeSocketRead(this.#firstRead)
      this.#firstRead = null
    }
    const copiedBytes = read.copy(this.#payload!, this.#filledBytes)
    this.#filledBytes += copiedBytes
    if (this.#filledBytes === payloadBytes) this.forwardCollected()
    return copiedBytes
  }

  #forwardUntilLargePayload(read: Buffer, start: number): void {
    const bytes = read.subarray(start)
    const { payloadBytes, remainingPayloadBytes } = this.#headers
    const payloadStart = bytes.length - (payloadBytes - remainingPayloadBytes)
    const isPoolable = payloadBytes >= POOLED_MIN_BYTES && payloadBytes <= this.#options.messageMaxBytes()
    if (!isPoolable || remainingPayloadBytes === 0 || payloadStart <= 0) {
      this.#forward(bytes)
      return
    }
    this.#payload = bytes.subarray(payloadStart)
    this.#filledBytes = this.#payload.length
    const before = bytes.subarray(0, payloadStart)
    this.#firstRead = before.length <= HEADER_MAX_BYTES ? read : null
    this.#forward(this.#firstRead === null ? before : Buffer.from(before))
  }
}
