import type { FrameHandlers } from '../frame-stream.ts'

const SIZE_BYTES = 4

type Receiver = Pick<FrameHandlers, 'onFrame' | 'onBadSize'>

/**
 * Splits a byte stream into size-prefixed frames. A frame that lies within one socket read is a view of that buffer; a longer one
 * is copied once.
 */
export class FrameSplitter {
  maxBytes: number
  #partialFrameStart: Buffer | null = null
  /** The buffer of an incomplete frame. Allocated only on the frame's second read, once the request memory limit allows it. */
  #frame: Buffer | null = null
  #filledBytes = 0
  #isStopped = false

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes
  }

  /** The full size of the frame that is being received; 0 between frames. */
  get unfinishedBytes(): number {
    if (this.#partialFrameStart === null) return this.#frame?.length ?? 0
    return this.#partialFrameStart.length < SIZE_BYTES ? SIZE_BYTES : this.#partialFrameStart.readInt32BE(0)
  }

  stop(): void {
    this.#isStopped = true
    this.#partialFrameStart = null
    this.#frame = null
  }

  /** Returns whether a frame ended in this read. */
  push(read: Buffer, receiver: Receiver): boolean {
    const bytes = this.#joinPartialFrame(read)
    let at = 0
    const frame = this.#frame
    if (frame !== null) {
      at = bytes.copy(frame, this.#filledBytes)
      this.#filledBytes += at
      if (this.#filledBytes < frame.length) return false
      this.#frame = null
      receiver.onFrame(frame)
    }
    while (!this.#isStopped && at < bytes.length) {
      const size = at + SIZE_BYTES <= bytes.length ? bytes.readInt32BE(at) : 0
      const end = at + SIZE_BYTES + size
      if (size < 0 || size > this.maxBytes) {
        this.stop()
        receiver.onBadSize(bytes.subarray(at), this.maxBytes)
      } else if (end > bytes.length) {
        this.#partialFrameStart = bytes.subarray(at)
        break
      } else {
        receiver.onFrame(bytes.subarray(at + SIZE_BYTES, end))
        at = end
      }
    }
    return at > 0
  }

  #joinPartialFrame(read: Buffer): Buffer {
    const partial = this.#partialFrameStart
    if (partial === null) return read
    this.#partialFrameStart = null
    if (partial.length < SIZE_BYTES) return Buffer.concat([partial, read])
    this.#frame = Buffer.allocUnsafeSlow(partial.readInt32BE(0))
    this.#filledBytes = partial.copy(this.#frame, 0, SIZE_BYTES)
    return read
  }
}
