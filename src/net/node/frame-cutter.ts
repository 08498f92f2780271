import type { FrameHandlers } from '../frame-stream.ts'

const SIZE_BYTES = 4

type Receiver = Pick<FrameHandlers, 'onFrame' | 'onBadSize'>

/** Cuts the reads of a socket into frames. A frame within one read is a view of it; a longer one is joined once. */
export class FrameCutter {
  maxBytes: number
  /** The start of the next frame, with its size. */
  #begun: Buffer | null = null
  /** Allocated only at the second read of a frame, when the intake has admitted its size. */
  #frame: Buffer | null = null
  #filledBytes = 0
  #isStopped = false

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes
  }

  /** The size of the frame that has arrived in part; 0 between two frames. */
  get unfinishedBytes(): number {
    if (this.#begun === null) return this.#frame?.length ?? 0
    return this.#begun.length < SIZE_BYTES ? SIZE_BYTES : this.#begun.readInt32BE(0)
  }

  /** Ignores all further bytes. */
  stop(): void {
    this.#isStopped = true
    this.#begun = null
    this.#frame = null
  }

  /** @returns whether a frame ended in this read. */
  take(read: Buffer, receiver: Receiver): boolean {
    const bytes = this.#continueWith(read)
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
        this.#begun = bytes.subarray(at)
        break
      } else {
        receiver.onFrame(bytes.subarray(at + SIZE_BYTES, end))
        at = end
      }
    }
    return at > 0
  }

  /** Moves the begun frame into its own buffer, or in front of the read while its size is incomplete. */
  #continueWith(read: Buffer): Buffer {
    const begun = this.#begun
    if (begun === null) return read
    this.#begun = null
    if (begun.length < SIZE_BYTES) return Buffer.concat([begun, read])
    this.#frame = Buffer.allocUnsafeSlow(begun.readInt32BE(0))
    this.#filledBytes = begun.copy(this.#frame, 0, SIZE_BYTES)
    return read
  }
}
