// Avoids a copy: Node normally reads into new 64 KiB buffers, which ws then concatenates. Here the kernel writes each frame
// directly into its own buffer, and ws still validates it. Node supports this (`onread`) only for outgoing sockets (followers,
// consumers), and not for TLS over a resettable socket (tls-dialer.ts).
import { connect, type Socket } from 'node:net'
import { MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import type { HostPort } from '../server-address.ts'
import { FrameHeaderParser } from './frame-header-parser.ts'

/** The read buffer used between frames is small, because its contents are copied. */
const SCRATCH_BYTES = 16 * 1024

/** Chooses the buffer for each read and forwards all bytes in order. It never overwrites bytes that it has forwarded. */
export class FrameReadBuffers {
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES)
  /** Parses WebSocket frame headers; null until the HTTP upgrade. */
  #headerParser: FrameHeaderParser | null = null
  /** The partly received frame payload. The buffer is uninitialized, so it is passed on only when full. */
  #partialPayload: Buffer | null = null
  #nextReadBuffer: Buffer = this.#scratch

  get nextReadBuffer(): Buffer {
    return this.#nextReadBuffer
  }

  startParsingFrames(): void {
    this.#headerParser = new FrameHeaderParser()
  }

  /** Call this after a read into `nextReadBuffer`. Returns the bytes for ws, or null while a frame's payload is incomplete. */
  takeBytesToForward(readBytes: number): Buffer | null {
    const headers = this.#headerParser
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
    // Forward each frame header immediately, so that ws can reject an oversized frame.
    if (headers === null || headers.remainingPayloadBytes === 0 || headers.payloadBytes > MESSAGE_MAX_BYTES) {
      return this.#copyFromScratch(readBytes)
    }
    const receivedBytes = headers.payloadBytes - headers.remainingPayloadBytes
    this.#partialPayload = Buffer.allocUnsafeSlow(headers.payloadBytes)
    this.#scratch.copy(this.#partialPayload, 0, readBytes - receivedBytes, readBytes)
    this.#nextReadBuffer = this.#partialPayload.subarray(receivedBytes)
    return this.#copyFromScratch(readBytes - receivedBytes)
  }

  /** The copy avoids Buffer's shared pool, where a retained message would pin more memory than the consumer accounts for. */
  #copyFromScratch(bytes: number): Buffer {
    const copy = Buffer.allocUnsafeSlow(bytes)
    this.#scratch.copy(copy, 0, 0, bytes)
    return copy
  }
}

export function connectWithReadBuffers(buffers: FrameReadBuffers, { host, port }: HostPort): Socket {
  const callback = (readBytes: number): boolean => {
    try {
      const bytes = buffers.takeBytesToForward(readBytes)
      return bytes === null || socket.push(bytes)
    } catch (error) {
      // After an exception Node would read into the same buffer again, which may belong to a message by now.
      socket.destroy()
      throw error
    }
  }
  const socket = connect({ host, port, onread: { buffer: () => buffers.nextReadBuffer, callback } })
  return socket
}
