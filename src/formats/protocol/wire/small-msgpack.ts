// msgpack.ts for browsers, where download size matters more than speed: msgpackr is 11 kB gzipped. It handles only the values of
// `Wire`, and writes the same bytes as msgpackr.
import { viewOf } from '../../../base/bytes.ts'
import type { Wire } from '../../../base/schema.ts'

/** Encodes a value, leaving `reservedBytes` in front for the caller to fill. */
export function pack(value: Wire, reservedBytes = 0): Uint8Array {
  const encoder = new TextEncoder()
  const bytes = new Array<number>(reservedBytes).fill(0)
  const writeInteger = (marker: number, sizeBytes: number, integer: number): void => {
    bytes.push(marker)
    for (let shift = 8 * (sizeBytes - 1); shift >= 0; shift -= 8) bytes.push(integer >>> shift)
  }
  /** The markers for 8, 16 and 32 bits are consecutive. */
  const writeUnsigned = (marker8: number, integer: number): void => {
    const step = integer < 0x100 ? 0 : integer < 0x10000 ? 1 : 2
    writeInteger(marker8 + step, 1 << step, integer)
  }
  const writeBytes = (source: Uint8Array): void => {
    for (const byte of source) bytes.push(byte)
  }
  const writeNumber = (number: number): void => {
    if (number >= -32 && number < 0x80 && Number.isInteger(number)) bytes.push(number)
    else if (number >>> 0 === number) writeUnsigned(0xcc, number)
    else if (number >> 0 === number) {
      const step = number >= -0x80 ? 0 : number >= -0x8000 ? 1 : 2
      writeInteger(0xd0 + step, 1 << step, number)
    } else {
      const float = Uint8Array.of(0xcb, 0, 0, 0, 0, 0, 0, 0, 0)
      viewOf(float).setFloat64(1, number)
      writeBytes(float)
    }
  }
  const write = (item: Wire | undefined): void => {
    if (item === null || item === undefined) bytes.push(0xc0)
    else if (typeof item === 'boolean') bytes.push(item ? 0xc3 : 0xc2)
    else if (typeof item === 'number') writeNumber(item)
    else if (typeof item === 'string') {
      const utf8 = encoder.encode(item)
      if (utf8.length < 32) bytes.push(0xa0 + utf8.length)
      else writeUnsigned(0xd9, utf8.length)
      writeBytes(utf8)
    } else if (ArrayBuffer.isView(item)) {
      writeUnsigned(0xc4, item.length)
      writeBytes(item)
    } else {
      if (item.length < 16) bytes.push(0x90 + item.length)
      else if (item.length < 0x10000) writeInteger(0xdc, 2, item.length)
      else writeInteger(0xdd, 4, item.length)
      for (const element of item) write(element)
    }
  }
  write(value)
  // The conversion keeps the low byte of each number.
  return new Uint8Array(bytes)
}

/** Decodes bytes that passed `scanStructure`, which has checked all markers and lengths. Byte strings are views on them. */
export function unpack(bytes: Uint8Array): unknown {
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  const view = viewOf(bytes)
  let position = 0
  const readBytes = (length: number): Uint8Array => {
    position += length
    return bytes.subarray(position - length, position)
  }
  /** Reads 2^step bytes. A 64-bit integer beyond 2^53 is rounded to another unsafe integer, which every schema rejects. */
  const readInteger = (step: number, isSigned = false): number => {
    let integer = isSigned ? view.getInt8(position++) : view.getUint8(position++)
    for (let i = 1; i < 1 << step; i++) integer = integer * 0x100 + view.getUint8(position++)
    return integer
  }
  const readArray = (length: number): unknown[] => Array.from({ length }, read)
  /**
   * A value's first byte, its marker, gives its type. In ascending order: small integers, short arrays, short strings, nil and booleans,
   * binaries, floats, unsigned and signed integers, strings, arrays, and small negative integers.
   */
  const read = (): unknown => {
    const marker = view.getUint8(position++)
    if (marker < 0x80) return marker
    if (marker < 0xa0) return readArray(marker - 0x90)
    if (marker < 0xc0) return decoder.decode(readBytes(marker - 0xa0))
    if (marker < 0xc4) return marker === 0xc0 ? null : marker === 0xc3
    if (marker < 0xc7) return readBytes(readInteger(marker - 0xc4))
    if (marker === 0xca) return viewOf(readBytes(4)).getFloat32(0)
    if (marker === 0xcb) return viewOf(readBytes(8)).getFloat64(0)
    if (marker < 0xd4) return readInteger(marker & 3, marker >= 0xd0)
    if (marker < 0xdc) return decoder.decode(readBytes(readInteger(marker - 0xd9)))
    return marker < 0xe0 ? readArray(readInteger(marker - 0xdb)) : marker - 0x100
  }
  return read()
}
