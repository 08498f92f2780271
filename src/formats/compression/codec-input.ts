import { viewOf } from '../../base/bytes.ts'
import { CodecError } from '../../base/codec.ts'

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
