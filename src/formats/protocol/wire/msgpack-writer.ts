// Writes msgpack value by value, for the generated codecs. Uncommon values go through `pack`, so the bytes are always the same.
import { viewOf } from '../../../base/bytes.ts'
import type { Wire } from '../../../base/schema.ts'
import { inThisRealm } from '../../../base/type-checks.ts'
import { pack } from './msgpack.ts'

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
