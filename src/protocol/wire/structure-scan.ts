// Validates untrusted msgpack in one allocation-free pass before msgpackr decodes it. Five bytes can declare an array of 2^24
// elements, and 40 bytes of nested arrays exhausted a 512 MB heap, so every count is checked against the received bytes. Also
// rejects maps (their keys would become property names), extension types (msgpackr creates objects for them) and the unused
// marker 0xc1 (SEC-10 to SEC-13).
import { VltavaError } from '../../model/errors.ts'
import { HEADER_DEPTH_MAX, HEADER_ELEMENTS_MAX } from '../../model/limits.ts'

/**
 * Checks that the bytes are exactly one msgpack value made of nil, booleans, numbers, strings, binaries and arrays, nested at
 * most HEADER_DEPTH_MAX deep, with at most HEADER_ELEMENTS_MAX values in total.
 * @throws VltavaError PROTOCOL_VIOLATION with the position of the problem
 */
export function scanStructure(bytes: Uint8Array): void {
  const end = scanValue(bytes, 0)
  if (end < bytes.length) throw protocolViolationError(end, `${bytes.length - end} bytes follow the value`)
}

/** Like `scanStructure`, for the value at `start`. Returns its exclusive end. */
export function scanValue(bytes: Uint8Array, start: number): number {
  const end = bytes.length
  /** For each enclosing array: the number of its remaining values. */
  const outer: number[] = []
  /** Remaining values on the current level. */
  let pending = 1
  let elements = 1
  let position = start
  for (;;) {
    while (pending === 0) {
      const enclosing = outer.pop()
      if (enclosing === undefined) return position
      pending = enclosing
    }
    pending--
    if (position >= end) throw protocolViolationError(end, 'the value ends early')
    const marker = bytes[position]!
    if (marker <= 0x7f || marker >= 0xe0) {
      position++
    } else if ((marker & 0xf0) === 0x90 || marker === 0xdc || marker === 0xdd) {
      const count = lengthAt(bytes, position)
      position += markerAndLengthBytes(marker)
      elements += count
      checkArray({ count, elements, depth: outer.length + 1, position, end })
      outer.push(pending)
      pending = count
    } else {
      position = endOfScalar(bytes, position)
      if (position > end) throw protocolViolationError(end, 'the value ends early')
    }
  }
}

function checkArray(array: {
  readonly count: number
  readonly elements: number
  readonly depth: number
  readonly position: number
  readonly end: number
}): void {
  const { count, elements, depth, position, end } = array
  // Each element takes at least one byte.
  if (count > end - position)
    throw protocolViolationError(position, `an array of ${count} in ${end - position} bytes`)
  if (elements > HEADER_ELEMENTS_MAX) {
    throw protocolViolationError(position, `more than ${HEADER_ELEMENTS_MAX} values in one header`)
  }
  if (depth > HEADER_DEPTH_MAX)
    throw protocolViolationError(position, `arrays nested deeper than ${HEADER_DEPTH_MAX}`)
}

/** The exclusive end of a non-array value; may lie beyond the end of `bytes`. */
function endOfScalar(bytes: Uint8Array, position: number): number {
  const marker = bytes[position]!
  if (isStringOrBinary(marker)) return position + markerAndLengthBytes(marker) + lengthAt(bytes, position)
  const size = SCALAR_BYTES[marker]
  if (size !== undefined) return position + size
  throw protocolViolationError(
    position,
    `marker 0x${marker.toString(16)} (${describeMarker(marker)}) is not allowed`,
  )
}

function isStringOrBinary(marker: number): boolean {
  return (marker & 0xe0) === 0xa0 || (marker >= 0xd9 && marker <= 0xdb) || (marker >= 0xc4 && marker <= 0xc6)
}

/** The sizes of nil, booleans, floats and integers in bytes, marker included. */
const SCALAR_BYTES: Readonly<Record<number, number>> = {
  192: 1, // nil
  194: 1, // false
  195: 1, // true
  202: 5, // float 32
  203: 9, // float 64
  204: 2, // uint 8
  205: 3, // uint 16
  206: 5, // uint 32
  207: 9, // uint 64
  208: 2, // int 8
  209: 3, // int 16
  210: 5, // int 32
  211: 9, // int 64
}

function describeMarker(marker: number): string {
  if (marker === 0xc1) return 'never used'
  return (marker & 0xf0) === 0x80 || marker === 0xde || marker === 0xdf ? 'map' : 'extension type'
}

function markerAndLengthBytes(marker: number): number {
  switch (marker) {
    case 0xc4:
    case 0xd9:
      return 2
    case 0xc5:
    case 0xda:
    case 0xdc:
      return 3
    case 0xc6:
    case 0xdb:
    case 0xdd:
      return 5
    default:
      return 1
  }
}

function lengthAt(bytes: Uint8Array, position: number): number {
  const marker = bytes[position]!
  const prefix = markerAndLengthBytes(marker)
  if (position + prefix > bytes.length) throw protocolViolationError(position, 'the value ends early')
  switch (prefix) {
    case 1:
      return (marker & 0xe0) === 0xa0 ? marker & 0x1f : marker & 0x0f
    case 2:
      return bytes[position + 1]!
    case 3:
      return (bytes[position + 1]! << 8) | bytes[position + 2]!
    default:
      return (
        ((bytes[position + 1]! << 24) |
          (bytes[position + 2]! << 16) |
          (bytes[position + 3]! << 8) |
          bytes[position + 4]!) >>>
        0
      )
  }
}

function protocolViolationError(position: number, problem: string): VltavaError {
  return new VltavaError('PROTOCOL_VIOLATION', `Malformed msgpack at byte ${position}: ${problem}.`)
}
