import type { FrameHandlers } from '../frame-stream.ts'
import { freeSocketRead, type ReceiveBufferPool } from './receive-buffer-pool.ts'

const SIZE_PREFIX_BYTES = 4

type Receiver = Pick<FrameHandlers, 'onFrame' | 'onBadSize'>

/** Splits a stream into size-prefixed frames. A frame within one socket read is a view of it; a longer one is copied once. */
export class FrameSplitter {
  maxFrameBytes: number
  #partialFrameFirstChunk: Buffer | null = null
  /** The buffer of an incomplete frame. Allocated only on the frame's second read, once the request memory limit allows it. */
  #partialFrameBuffer: Buffer | null = null
  #filledBytes = 0
  #isStopped = false
  readonly #pool: ReceiveBufferPool | undefined

  /** With a pool, the splitter owns the reads, and frees those that it has copied. */
  constructor(maxFrameBytes: number, pool?: ReceiveBufferPool) {
    this.#pool = pool
    this.maxFrameBytes = maxFrameBytes
  }

  /** The full size of the frame that is being received; 0 between frames. */
  get partialFrameSizeBytes(): number {
    if (this.#partialFrameFirstChunk === null) return this.#partialFrameBuffer?.length ?? 0
    return this.#partialFrameFirstChunk.length < SIZE_PREFIX_BYTES
      ? SIZE_PREFIX_BYTES
      : this.#partialFrameFirstChunk.readInt32BE(0)
  }

  stop(): void {
    this.#isStopped = true
    this.#partialFrameFirstChunk = null
    this.#partialFrameBuffer = null
  }

  /** Completes the frame of earlier reads, delivers the whole frames that follow, and keeps the rest. Returns whether a frame ended. */
  push(read: Buffer, receiver: Receiver): boolean {
    const bytes = this.#joinPartialFrame(read)
    let at = 0
    const frame = this.#partialFrameBuffer
    if (frame !== null) {
      at = bytes.copy(frame, this.#filledBytes)
      this.#filledBytes += at
      if (this.#filledBytes < frame.length) {
        if (this.#pool !== undefined) freeSocketRead(read)
        return false
      }
      this.#partialFrameBuffer = null
      receiver.onFrame(frame)
    }
    while (!this.#isStopped && at < bytes.length) {
      const size = at + SIZE_PREFIX_BYTES <= bytes.length ? bytes.readInt32BE(at) : 0
      const end = at + SIZE_PREFIX_BYTES + size
      if (size < 0 || size > this.maxFrameBytes) {
        this.stop()
        receiver.onBadSize(bytes.subarray(at), this.maxFrameBytes)
      } else if (end > bytes.length) {
        this.#partialFrameFirstChunk = bytes.subarray(at)
        break
      } else {
        receiver.onFrame(bytes.subarray(at + SIZE_PREFIX_BYTES, end))
        at = end
      }
    }
    return at > 0
  }

  /** At a frame's second read, moves its first bytes into its own buffer, or before `read` if they lack part of the size prefix. */
  #joinPartialFrame(read: Buffer): Buffer {
    const partial = this.#partialFrameFirstChunk
    if (partial === null) return read
    this.#partialFrameFirstChunk = null
    if (partial.length < SIZE_PREFIX_BYTES) return Buffer.concat([partial, read])
    const sizeBytes = partial.readInt32BE(0)
    this.#partialFrameBuffer = this.#pool?.take(sizeBytes) ?? Buffer.allocUnsafeSlow(sizeBytes)
    this.#filledBytes = partial.copy(this.#partialFrameBuffer, 0, SIZE_PREFIX_BYTES)
    return read
  }
}
