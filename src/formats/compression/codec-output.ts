// A codec's output buffer. Every write goes through `reserve`, which enforces the limit on the decompressed size (SEC-14).
import { viewOf } from '../../base/bytes.ts'
import { CodecError } from '../../base/codec.ts'
import { type CodecInput, malformedDataError } from './codec-input.ts'

/** Copies move whole words, so they may overrun their end by this many bytes. */
const COPY_OVERRUN_BYTES = 8
/** From this length on, a typed array method copies faster than a loop. */
const BULK_COPY_MIN_BYTES = 128
/** A buffer larger than this is released after use. */
const RETAINED_MAX_BYTES = 2 * 1024 * 1024

/** The buffer is reused between calls, so each call allocates only its result. */
export class CodecOutput {
  bytes: Uint8Array = new Uint8Array(COPY_OVERRUN_BYTES)
  view: DataView = viewOf(this.bytes)
  length = 0
  /** The earliest position that a back-reference (match) may copy from. */
  windowStart = 0
  #maxBytes = 0
  #capacity = 0

  /** Empties the buffer, runs `write`, and returns a copy of the bytes that it appended. */
  collect(maxBytes: number, write: () => void): Uint8Array {
    this.length = 0
    this.windowStart = 0
    this.#maxBytes = maxBytes
    this.#setBuffer(this.bytes)
    try {
      write()
      return this.bytes.slice(0, this.length)
    } finally {
      if (this.bytes.length > RETAINED_MAX_BYTES) this.#setBuffer(new Uint8Array(COPY_OVERRUN_BYTES))
    }
  }

  /** Appends `count` uninitialized bytes and returns their position. May reallocate `bytes` and `view`. */
  reserve(count: number): number {
    const start = this.length
    if (start + count > this.#capacity) this.#grow(start + count)
    this.length = start + count
    return start
  }

  writeByte(value: number): void {
    const at = this.reserve(1)
    this.bytes[at] = value
  }

  /** Appends a little-endian number of up to 4 bytes. */
  writeUint(value: number, count: number): void {
    const at = this.reserve(count)
    this.view.setUint32(at, value, true)
  }

  fill(value: number, count: number): void {
    const at = this.reserve(count)
    this.bytes.fill(value, at, at + count)
  }

  copyLiterals(input: CodecInput, count: number): void {
    const from = input.skip(count)
    const to = this.reserve(count)
    if (count >= BULK_COPY_MIN_BYTES || from + count + COPY_OVERRUN_BYTES > input.bytes.length) {
      this.bytes.set(input.bytes.subarray(from, from + count), to)
      return
    }
    const { view } = this
    for (let i = 0; i < count; i += 4) view.setInt32(to + i, input.view.getInt32(from + i, true), true)
  }

  /** Copies a match from `distance` bytes back. If `count` exceeds the distance, the pattern repeats. */
  copyMatch(distance: number, count: number): void {
    if (distance < 1 || distance > this.length - this.windowStart)
      throw malformedDataError('a match points outside of the data')
    const to = this.reserve(count)
    const from = to - distance
    const { bytes, view } = this
    if (count >= BULK_COPY_MIN_BYTES) {
      // Each copy doubles the length of the repeated pattern.
      for (let done = 0; done < count; done += distance + done) {
        bytes.copyWithin(to + done, from, from + Math.min(distance + done, count - done))
      }
    } else if (distance >= 4) {
      for (let i = 0; i < count; i += 4) view.setInt32(to + i, view.getInt32(from + i, true), true)
    } else {
      for (let i = 0; i < count; i++) bytes[to + i] = bytes[from + i]!
    }
  }

  #grow(wantedBytes: number): void {
    if (wantedBytes > this.#maxBytes) throw new CodecError('too-large')
    const larger = new Uint8Array(Math.min(this.#maxBytes, 2 * wantedBytes) + COPY_OVERRUN_BYTES)
    larger.set(this.bytes.subarray(0, this.length))
    this.#setBuffer(larger)
  }

  #setBuffer(bytes: Uint8Array): void {
    this.bytes = bytes
    this.view = viewOf(bytes)
    this.#capacity = Math.min(this.#maxBytes, bytes.length - COPY_OVERRUN_BYTES)
  }
}
