// What the codecs in TypeScript share. All are of the LZ77 family: their data is a series of literal bytes, and of matches that repeat
// earlier output. This file has the cursor over the input, the buffer for the output, and the search for matches.

import { viewOf } from '../../base/bytes.ts'
import { CodecError } from '../../base/cpu.ts'

export function malformedDataError(problem: string): CodecError {
  return new CodecError('broken', problem)
}

/** A read cursor; reading past `end` throws a CodecError. Positions index the whole of `bytes`, even after `readSlice`. */
export class CodecInput {
  readonly bytes: Uint8Array
  readonly view: DataView
  position = 0
  /** The position after the last readable byte. */
  end: number

  constructor(bytes: Uint8Array, view: DataView = viewOf(bytes)) {
    this.bytes = bytes
    this.view = view
    this.end = bytes.length
  }

  get remaining(): number {
    return this.end - this.position
  }

  /** Skips `count` bytes and returns the position of the first. */
  skip(count: number): number {
    const start = this.position
    if (count > this.end - start) throw malformedDataError('the data ends too early')
    this.position = start + count
    return start
  }

  byte(): number {
    return this.bytes[this.skip(1)]!
  }

  uint16(): number {
    return this.view.getUint16(this.skip(2), true)
  }

  /** Reads an unsigned little-endian integer of `count` bytes; beyond 2^53 it is not exact. */
  uint(count: number): number {
    const start = this.skip(count)
    let value = 0
    for (let i = count - 1; i >= 0; i--) value = value * 256 + this.bytes[start + i]!
    return value
  }

  /** Consumes `count` bytes and returns a cursor limited to them. */
  readSlice(count: number): CodecInput {
    const part = new CodecInput(this.bytes, this.view)
    part.position = this.skip(count)
    part.end = this.position
    return part
  }
}

/** The upper 28 bits of a skippable frame's magic number. */
const SKIPPABLE_MAGIC = 0x184d2a5

/** Calls `readFrame` after each frame's magic number. LZ4 and Zstandard concatenate frames in the same way. */
export function forEachFrame(input: CodecInput, magic: number, readFrame: () => void): void {
  do {
    const found = input.uint(4)
    if (found === magic) readFrame()
    else if (found >>> 4 === SKIPPABLE_MAGIC) input.skip(input.uint(4))
    else throw malformedDataError('a frame has a wrong magic number')
  } while (input.remaining > 0)
}

/** Copies move whole words, so they may overrun their end by this many bytes. */
const COPY_OVERRUN_BYTES = 8
/** From this length on, a typed array method copies faster than a loop. */
const BULK_COPY_MIN_BYTES = 128
/** A buffer larger than this is released after use. */
const RETAINED_MAX_BYTES = 2 * 1024 * 1024

/**
 * A codec's output buffer. Every write goes through `reserve`, which enforces the limit on the decompressed size (SEC-14). The buffer is
 * reused between calls, so each call allocates only its result.
 */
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

/** Maximum block size, so that positions and distances fit in 16 bits. */
const BLOCK_BYTES = 64 * 1024
export const MATCH_MIN_BYTES = 4

/** LZ4 demands that no match begins in the last 12 bytes of a block, and that its last 5 bytes are literals. */
const NO_MATCH_AT_END_BYTES = 12
const LAST_LITERALS_BYTES = 5
const HASH_BITS = 13

/** The greedy match finder of the Snappy and LZ4 compressors, with one candidate per hash. */
export class MatchFinder {
  /** Set by `findNextMatch`: the number of literal bytes before the match, the match distance, and the match length. */
  literalBytes = 0
  matchDistance = 0
  matchBytes = 0
  readonly #positionsByHash = new Uint16Array(1 << HASH_BITS)
  #blockStart = 0

  /** Consumes the next block of the input and resets the hash table. */
  takeBlock(input: CodecInput): CodecInput {
    this.#positionsByHash.fill(0)
    this.#blockStart = input.position
    return input.readSlice(Math.min(BLOCK_BYTES, input.remaining))
  }

  /** Looks for the next repeat of earlier bytes, without advancing `block`. Returns whether one was found. */
  findNextMatch(block: CodecInput): boolean {
    const { view, position, end } = block
    const positions = this.#positionsByHash
    const start = this.#blockStart
    // The step grows while nothing matches, so incompressible data is skipped quickly.
    for (let at = position, misses = 0; at < end - NO_MATCH_AT_END_BYTES; at += 1 + (misses++ >> 5)) {
      const word = view.getInt32(at, true)
      // Hash six bytes rather than four, which finds fewer but longer matches.
      const hash =
        (Math.imul(word, 0x9e3779b1) + Math.imul(view.getUint16(at + 4, true), 0x85ebca77)) >>>
        (32 - HASH_BITS)
      const candidate = start + positions[hash]!
      positions[hash] = at - start
      if (candidate < at && view.getInt32(candidate, true) === word) {
        this.#extendMatch(block, at, at - candidate)
        return true
      }
    }
    return false
  }

  /** Grows the four equal bytes at `at` forward, and then backward over the pending literals, and sets the result fields. */
  #extendMatch({ bytes, view, position, end }: CodecInput, at: number, matchDistance: number): void {
    const limit = end - LAST_LITERALS_BYTES
    let to = at + MATCH_MIN_BYTES
    while (to + 4 <= limit && view.getInt32(to, true) === view.getInt32(to - matchDistance, true)) to += 4
    while (to < limit && bytes[to] === bytes[to - matchDistance]) to++
    const floor = Math.max(position, this.#blockStart + matchDistance)
    let from = at
    while (from > floor && bytes[from - 1] === bytes[from - 1 - matchDistance]) from--
    this.literalBytes = from - position
    this.matchDistance = matchDistance
    this.matchBytes = to - from
  }
}
