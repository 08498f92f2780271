// Receives the payload of a large WebSocket frame into one buffer that can be reused. Node normally reads into new 64 KiB buffers, which
// the `ws` library then concatenates. In both ways below, `ws` gets the same bytes in the same order and validates them, but gets the
// payload in one piece.
// - With `FrameReadBuffers`, the kernel writes the payload directly into a buffer of its own, which saves the copy. The buffer can be
//   recycled, and then waits as a spare for a later frame. Node supports such reads (`onread`) only for outgoing sockets (followers,
//   consumers), and not for TLS over a resettable socket.
// - `assemblePayloads` serves a node's other sockets. It sits between the socket and `ws`, and copies the payload into a buffer of the
//   node's pool.

import type { Readable } from 'node:stream'
import { MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import { freeSocketRead, POOLED_MIN_BYTES, type ReceiveBufferPool } from './receive-buffer-pool.ts'
import { FrameHeaderParser, HEADER_MAX_BYTES } from './ws-frames.ts'

/** The read buffer used between frames is small, because its contents are copied. */
const SCRATCH_BYTES = 16 * 1024
const SPARES_MAX = 2
/** A recycled buffer may be this much larger than its frame, which pins that much more memory than a consumer accounts for. */
const SPARE_OVERSIZE_FACTOR = 1.25
/** Recycled buffers are given up after this many reads that had no use for them. */
const SPARES_UNUSED_READS_MAX = 32

/** Chooses the buffer for each read and forwards all bytes in order. It overwrites forwarded bytes only after `recycle`. */
export class FrameReadBuffers {
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  /** Parses WebSocket frame headers; null until the HTTP upgrade. */
  #headerParser: FrameHeaderParser | null = null
  /** The partly received frame payload. The buffer is uninitialized, so it is passed on only when full. */
  #partialPayload: Buffer | null = null
  #nextReadBuffer: Buffer = this.#scratch
  #lastReadBytes = 0
  /** The buffers that hold one frame's payload and nothing else. */
  readonly #payloadBuffers = new WeakSet<ArrayBufferLike>()
  /** Oldest first. */
  readonly #spares: ArrayBufferLike[] = []
  #readsSinceRecycling = 0
  readonly #pool: ReceiveBufferPool | undefined

  /** A node passes its pool, which then decides about reuse instead of `recycle`. */
  constructor(pool?: ReceiveBufferPool) {
    this.#pool = pool
  }

  get nextReadBuffer(): Buffer {
    return this.#nextReadBuffer
  }

  /** `unreadBytes` came with the HTTP response. If they end within a frame, reassembly is left to ws. */
  startParsingFrames(unreadBytes = 0): void {
    if (unreadBytes > this.#lastReadBytes) return
    const headers = new FrameHeaderParser()
    headers.read(this.#scratch.subarray(this.#lastReadBytes - unreadBytes, this.#lastReadBytes))
    if (headers.isBetweenMessages) this.#headerParser = headers
  }

  /** Uses the buffer of this view for a later frame. Ignores buffers that are not the payload of a large frame. */
  recycle({ buffer }: Uint8Array): void {
    if (!this.#payloadBuffers.delete(buffer)) return
    this.#readsSinceRecycling = 0
    if (this.#spares.push(buffer) > SPARES_MAX) this.#spares.shift()
  }

  /**
   * Call this after a read into `nextReadBuffer`. Returns the bytes for ws:
   * - After a read into a payload's buffer: the payload once it is whole, and null until then.
   * - After a read into the scratch buffer: a copy. If the read ends within a payload, that part moves to a buffer of its own instead,
   *   which the next reads fill.
   */
  takeBytesToForward(readBytes: number): Buffer | null {
    const headers = this.#headerParser
    this.#lastReadBytes = readBytes
    headers?.read(this.#nextReadBuffer, readBytes)
    const payload = this.#partialPayload
    if (payload !== null) {
      if (readBytes < this.#nextReadBuffer.length) {
        this.#nextReadBuffer = this.#nextReadBuffer.subarray(readBytes)
        return null
      }
      this.#partialPayload = null
      this.#nextReadBuffer = this.#scratch
      return payload
    }
    if (++this.#readsSinceRecycling === SPARES_UNUSED_READS_MAX) this.#spares.length = 0
    // Forward each frame header immediately, so that ws can reject an oversized frame.
    if (headers === null || headers.remainingPayloadBytes === 0 || headers.payloadBytes > MESSAGE_MAX_BYTES) {
      return this.#copyFromScratch(readBytes)
    }
    const receivedBytes = headers.payloadBytes - headers.remainingPayloadBytes
    this.#partialPayload = this.#allocatePayload(headers.payloadBytes)
    this.#scratch.copy(this.#partialPayload, 0, readBytes - receivedBytes, readBytes)
    this.#nextReadBuffer = this.#partialPayload.subarray(receivedBytes)
    return this.#copyFromScratch(readBytes - receivedBytes)
  }

  #allocatePayload(bytes: number): Buffer {
    if (this.#pool !== undefined) return this.#pool.take(bytes)
    const index = this.#spares.findIndex(
      ({ byteLength }) => byteLength >= bytes && byteLength <= bytes * SPARE_OVERSIZE_FACTOR,
    )
    const payload =
      index === -1 ? Buffer.allocUnsafeSlow(bytes) : Buffer.from(this.#spares.splice(index, 1)[0]!, 0, bytes)
    if (bytes > SCRATCH_BYTES) this.#payloadBuffers.add(payload.buffer)
    return payload
  }

  /** The copy avoids Buffer's shared pool, where a retained message would pin more memory than the consumer accounts for. */
  #copyFromScratch(bytes: number): Buffer {
    const copy = Buffer.allocUnsafeSlow(bytes)
    this.#scratch.copy(copy, 0, 0, bytes)
    return copy
  }
}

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

  /** Copies the start of the read into the payload that is being collected, if any. Returns the number of bytes copied. */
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

  /** Forwards the read from `start` on. If it ends in a large, incomplete frame, the part after that frame's header is held back. */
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
    // If only a header precedes the payload, ws gets a copy of it, so that the read can be freed later.
    this.#firstRead = before.length <= HEADER_MAX_BYTES ? read : null
    this.#forward(this.#firstRead === null ? before : Buffer.from(before))
  }
}
