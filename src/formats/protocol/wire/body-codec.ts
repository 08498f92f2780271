// What the code in generated/ builds on. That code writes and reads the msgpack of frequent messages directly, value by value, which is
// faster than a schema. Uncommon values and encodings go through `pack` and `unpack`, so the bytes and values are always the same as a
// schema's. A marker is the first byte of a msgpack value. It gives the type: 0xc0 is nil, 0xc2 and 0xc3 are booleans, 0xcb is a float64,
// 0xcc to 0xce are unsigned integers, 0xa0 to 0xbf and 0xd9 begin strings, and 0x90 to 0x9f, 0xdc and 0xdd begin arrays.

import { viewOf } from '../../../base/bytes.ts'
import { type Schema, SchemaError, type Wire } from '../../../base/schema.ts'
import { inThisRealm, isUint8Array } from '../../../base/type-checks.ts'
import { scanValue } from './codec.ts'
import { pack, unpack } from './msgpack.ts'

/** The generated equivalent of a schema's `encode` and `decode`, straight to and from bytes. */
export interface BodyCodec<T = unknown> {
  readonly schema: Schema<T>
  write(writer: MsgpackWriter, value: T): void
  readonly read: (reader: MsgpackReader) => T
}

/** Consecutive messages share a buffer of this size, because allocating one costs more than encoding a small message. */
const BUFFER_BYTES = 8 * 1024
const NUMBER_MAX_BYTES = 9

export class MsgpackWriter {
  #bytes = new Uint8Array(0)
  #view = viewOf(this.#bytes)
  #start = 0
  #position = 0

  /** Starts a message, leaving `reservedBytes` in front for the caller to fill. Discards an unfinished one. */
  begin(reservedBytes: number): void {
    this.#position = this.#start
    this.#reserve(reservedBytes)
    this.#position += reservedBytes
  }

  /** Returns the message as a view that is never overwritten. */
  finish(): Uint8Array {
    const message = this.#bytes.subarray(this.#start, this.#position)
    if (this.#bytes.length > BUFFER_BYTES) {
      // A small message must not keep the buffer of a large one alive.
      this.#bytes = new Uint8Array(0)
      this.#view = viewOf(this.#bytes)
      this.#position = 0
    }
    this.#start = this.#position
    return message
  }

  nil(): void {
    this.#write(0xc0, 0, 0)
  }

  boolean(value: boolean): void {
    if (typeof value === 'boolean') this.#write(value ? 0xc3 : 0xc2, 0, 0)
    else this.any(value)
  }

  integer(value: number): void {
    if (typeof value !== 'number') this.any(value)
    else if (value >>> 0 === value) {
      if (value < 0x80) this.#write(value, 0, 0)
      else if (value < 0x100) this.#write(0xcc, 1, value)
      else if (value < 0x10000) this.#write(0xcd, 2, value)
      else this.#write(0xce, 4, value)
    } else if (value === -1) this.#write(0xff, 0, 0)
    else if (value >= 2 ** 32) {
      this.#write(0xcb, 0, 0)
      this.#view.setFloat64(this.#position, value)
      this.#position += 8
    } else this.any(value)
  }

  arrayLength(length: number): void {
    if (length < 16) this.#write(0x90 + length, 0, 0)
    else if (length < 0x10000) this.#write(0xdc, 2, length)
    else this.#write(0xdd, 4, length)
  }

  text(value: string): void {
    if (typeof value !== 'string' || value.length >= 0x100 || !this.#tryAscii(value)) this.any(value)
  }

  bytes(value: Uint8Array): void {
    this.any(inThisRealm(value))
  }

  any(value: Wire): void {
    const packed = pack(value)
    this.#reserve(packed.length)
    this.#bytes.set(packed, this.#position)
    this.#position += packed.length
  }

  #tryAscii(value: string): boolean {
    const { length } = value
    this.#reserve(2 + length)
    const bytes = this.#bytes
    let position = this.#position
    if (length >= 32) bytes[position++] = 0xd9
    bytes[position++] = length < 32 ? 0xa0 + length : length
    for (let i = 0; i < length; i++) {
      const code = value.charCodeAt(i)
      if (code >= 0x80) return false
      bytes[position++] = code
    }
    this.#position = position
    return true
  }

  /** Writes a marker and an unsigned integer of `sizeBytes`. Reserves enough for any number. */
  #write(marker: number, sizeBytes: number, integer: number): void {
    this.#reserve(NUMBER_MAX_BYTES)
    const bytes = this.#bytes
    let position = this.#position
    bytes[position++] = marker
    for (let shift = 8 * (sizeBytes - 1); shift >= 0; shift -= 8) bytes[position++] = integer >>> shift
    this.#position = position
  }

  #reserve(sizeBytes: number): void {
    if (this.#position + sizeBytes > this.#bytes.length) this.#moveToNewBuffer(sizeBytes)
  }

  #moveToNewBuffer(addedBytes: number): void {
    const written = this.#bytes.subarray(this.#start, this.#position)
    this.#bytes = new Uint8Array(Math.max(BUFFER_BYTES, 2 * written.length + addedBytes))
    this.#view = viewOf(this.#bytes)
    this.#bytes.set(written)
    this.#start = 0
    this.#position = written.length
  }
}

/** Topic, group and member ids recur in every message. A cached one needs no allocation, pattern check or hashing as a Map key. */
const TEXT_CACHE_SLOTS = 256

interface CachedText {
  readonly text: string
  /** The pattern that the text is known to match. */
  readonly pattern: RegExp | undefined
}

/**
 * The bytes must have passed `scanStructure`, which has checked all markers and lengths. The methods throw a SchemaError without details;
 * the schema's own decoder can name the field and the problem.
 */
export class MsgpackReader {
  readonly #noBytes = new Uint8Array(0)
  readonly #float = new DataView(new ArrayBuffer(8))
  readonly #texts = new Array<CachedText | null>(TEXT_CACHE_SLOTS).fill(null)
  #bytes: Uint8Array = this.#noBytes
  #position = 0

  read<T>(bytes: Uint8Array, readValue: (reader: MsgpackReader) => T): T {
    this.#bytes = bytes
    this.#position = 0
    try {
      return readValue(this)
    } finally {
      // The view would keep the message's payload alive.
      this.#bytes = this.#noBytes
    }
  }

  /** Consumes the next value only if it is nil. */
  takeNil(): boolean {
    if (this.#bytes[this.#position] !== 0xc0) return false
    this.#position++
    return true
  }

  boolean(): boolean {
    const marker = this.#bytes[this.#position++]
    return marker === 0xc2 || marker === 0xc3 ? marker === 0xc3 : reject()
  }

  integer<T extends number>(min: number, max: number): T {
    const marker = this.#bytes[this.#position++]!
    let value: number
    if (marker < 0x80) value = marker
    else if (marker >= 0xe0) value = marker - 0x100
    else if (marker >= 0xcc && marker <= 0xce) value = this.#unsigned(1 << (marker - 0xcc))
    else value = this.#wideInteger(marker)
    return value >= min && value <= max ? (value as T) : reject()
  }

  arrayLength(min: number, max: number): number {
    const marker = this.#bytes[this.#position++]!
    let length = -1
    if ((marker & 0xf0) === 0x90) length = marker & 0x0f
    else if (marker === 0xdc || marker === 0xdd) length = this.#unsigned(marker === 0xdc ? 2 : 4)
    return length >= min && length <= max ? length : reject()
  }

  text<T extends string>(charactersMax: number, pattern?: RegExp): T {
    const bytes = this.#bytes
    const marker = bytes[this.#position]!
    const isFixstr = (marker & 0xe0) === 0xa0
    if (!isFixstr && marker !== 0xd9) return this.#uncachedText(charactersMax, pattern) as T
    const start = this.#position + (isFixstr ? 1 : 2)
    const length = isFixstr ? marker & 0x1f : bytes[start - 1]!
    const end = start + length
    // The slot is a hash of only the last byte, the middle byte and the length, so a hit is compared in full.
    const slot = (31 * bytes[end - 1]! + 7 * bytes[end - 1 - (length >> 1)]! + length) % TEXT_CACHE_SLOTS
    const cached = this.#texts[slot]!
    const isValid = cached !== null && cached.pattern === pattern && length <= charactersMax
    if (isValid && equalsAscii(cached.text, bytes, start, length)) {
      this.#position = end
      return cached.text as T
    }
    const text = this.#uncachedText(charactersMax, pattern)
    this.#texts[slot] = { text, pattern }
    return text as T
  }

  bytes(lengthMin: number, lengthMax: number): Uint8Array {
    const value = this.any()
    return isUint8Array(value) && value.length >= lengthMin && value.length <= lengthMax ? value : reject()
  }

  any(): Wire {
    const start = this.#position
    this.skip(1)
    return unpack(this.#bytes.subarray(start, this.#position)) as Wire
  }

  skip(count: number): void {
    for (let i = 0; i < count; i++) this.#position = scanValue(this.#bytes, this.#position)
  }

  #unsigned(sizeBytes: number): number {
    let value = 0
    for (let i = 0; i < sizeBytes; i++) value = value * 0x100 + this.#bytes[this.#position + i]!
    this.#position += sizeBytes
    return value
  }

  #wideInteger(marker: number): number {
    let value: Wire
    if (marker === 0xcb) {
      for (let i = 0; i < 8; i++) this.#float.setUint8(i, this.#bytes[this.#position + i]!)
      this.#position += 8
      value = this.#float.getFloat64(0)
    } else {
      this.#position--
      value = this.any()
    }
    return Number.isSafeInteger(value) ? (value as number) : reject()
  }

  #uncachedText(charactersMax: number, pattern: RegExp | undefined): string {
    const value = this.#takeAsciiFixstr() ?? this.any()
    const isValid = typeof value === 'string' && value.length <= charactersMax
    return isValid && pattern?.test(value) !== false ? value : reject()
  }

  /** Keeps a cache miss cheap in a request for more topics than the cache holds. */
  #takeAsciiFixstr(): string | null {
    const marker = this.#bytes[this.#position]!
    if ((marker & 0xe0) !== 0xa0) return null
    const codes = new Array<number>(marker & 0x1f)
    for (let i = 0; i < codes.length; i++) {
      codes[i] = this.#bytes[this.#position + 1 + i]!
      if (codes[i]! >= 0x80) return null
    }
    this.#position += 1 + codes.length
    return String.fromCharCode.apply(null, codes)
  }
}

function equalsAscii(text: string, bytes: Uint8Array, start: number, length: number): boolean {
  if (text.length !== length) return false
  for (let i = 0; i < length; i++) {
    const byte = bytes[start + i]!
    if (byte >= 0x80 || byte !== text.charCodeAt(i)) return false
  }
  return true
}

function reject(): never {
  throw new SchemaError('value', 'does not match its schema')
}
