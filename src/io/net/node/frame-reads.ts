// Chooses the buffers into which a WebSocket's socket reads, to avoid a copy. Node normally reads into new 64 KiB buffers, which the `ws`
// library then concatenates. Here the kernel writes the payload of a large frame directly into a buffer of its own, and `ws` still
// validates the frame. A payload's buffer can be recycled, and then waits as a spare for a later frame.
// Node supports such reads (`onread`) only for outgoing sockets (followers, consumers), and not for TLS over a resettable socket
// (tls-dialer.ts).

import type { Socket } from 'node:net'
import { connectWithDirectReads } from '../../../base/async/direct-reads.ts'
import { MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import { nodeNet } from '../../platform/node/node-modules.ts'
import type { HostPort } from '../server-address.ts'
import { FrameHeaderParser } from './frame-header-parser.ts'
import type { ReceiveBufferPool } from './receive-buffer-pool.ts'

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

  /** Call this after a read into `nextReadBuffer`. Returns the bytes for ws, or null while a frame's payload is incomplete. */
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

export function connectWithReadBuffers(buffers: FrameReadBuffers, { host, port }: HostPort): Socket {
  return connectWithDirectReads(buffers, (reads) => nodeNet().connect({ host, port, ...reads }))
}
