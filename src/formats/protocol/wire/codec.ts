// Encodes and decodes values as msgpack. Received bytes are untrusted, so they take three steps: `scanStructure` checks them in one pass,
// msgpack.ts decodes them, and a schema validates the result. A marker is the first byte of a msgpack value, which gives its type.

import { type Schema, SchemaError } from '../../../base/schema.ts'
import { type ErrorName, VltavaError } from '../../../model/errors.ts'
import { HEADER_DEPTH_MAX, HEADER_ELEMENTS_MAX } from '../../../model/limits.ts'
import type { Api } from '../api.ts'
import { pack, unpack } from './msgpack.ts'

/** Decodes bytes that passed `scanStructure`. Decoded byte strings are views on them. */
function unpackScanned(bytes: Uint8Array): unknown {
  try {
    return unpack(bytes)
  } catch (error) {
    throw new VltavaError('PROTOCOL_VIOLATION', 'The bytes are not a msgpack value.', { cause: error })
  }
}

/** @throws VltavaError INVALID_REQUEST with the path of the invalid field */
export function decodeRequestBody<Request, Response>(api: Api<Request, Response>, body: Uint8Array): Request {
  return validate({ schema: api.request, code: 'INVALID_REQUEST', name: api.name, wire: unpackScanned(body) })
}

/** @throws VltavaError PROTOCOL_VIOLATION with the path of the invalid field */
export function decodeResponseBody<Request, Response>(
  api: Api<Request, Response>,
  body: Uint8Array,
): Response {
  return validate({
    schema: api.response,
    code: 'PROTOCOL_VIOLATION',
    name: api.name,
    wire: unpackScanned(body),
  })
}

/** Decodes the message of an error response; empty if the body is not a string. */
export function decodeErrorMessage(body: Uint8Array): string {
  const detail = unpackScanned(body)
  return typeof detail === 'string' ? detail : ''
}

/** Encodes a value without a frame, for files and the metadata log. */
export function encodeWire<T>(schema: Schema<T>, value: T): Uint8Array {
  // Copy, so that a stored record does not retain msgpackr's whole buffer. (`Buffer.slice` would only make a view.)
  return new Uint8Array(pack(schema.encode(value)))
}

/** Reverses `encodeWire`; byte arrays are views on `bytes`. Throws PROTOCOL_VIOLATION for anything but one valid value. */
export function decodeWire<T>(schema: Schema<T>, bytes: Uint8Array): T {
  scanStructure(bytes)
  return validate({ schema, code: 'PROTOCOL_VIOLATION', name: 'value', wire: unpackScanned(bytes) })
}

function validate<T>(input: {
  readonly schema: Schema<T>
  readonly code: ErrorName
  readonly name: string
  readonly wire: unknown
}): T {
  try {
    return input.schema.decode(input.wire, input.name)
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error
    throw new VltavaError(input.code, error.message, { cause: error })
  }
}

/**
 * Checks that the bytes are exactly one msgpack value made of nil, booleans, numbers, strings, binaries and arrays, nested at
 * most HEADER_DEPTH_MAX deep, with at most HEADER_ELEMENTS_MAX values in total.
 *
 * Five bytes can declare an array of 2^24 elements, and 40 bytes of nested arrays exhausted a 512 MB heap, so every count is checked
 * against the received bytes. It also rejects maps (their keys would become property names), extension types (msgpackr creates objects for
 * them) and the unused marker 0xc1 (SEC-10 to SEC-13).
 * @throws VltavaError PROTOCOL_VIOLATION with the position of the problem
 */
export function scanStructure(bytes: Uint8Array): void {
  const end = scanValue(bytes, 0)
  if (end < bytes.length) throw malformedError(end, `${bytes.length - end} bytes follow the value`)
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
    if (position >= end) throw malformedError(end, 'the value ends early')
    const marker = bytes[position]!
    const fixedSize = FIXED_SIZES[marker]!
    const isFixarray = (marker & 0xf0) === 0x90
    if (fixedSize > 0) {
      position += fixedSize
    } else if (isFixarray || marker === 0xdc || marker === 0xdd) {
      const count = isFixarray ? marker & 0x0f : lengthAt(bytes, position)
      position += isFixarray ? 1 : markerAndLengthBytes(marker)
      elements += count
      checkArray(count, elements, outer.length + 1, position, end)
      outer.push(pending)
      pending = count
    } else {
      position = endOfStringOrBinary(bytes, position)
    }
    if (position > end) throw malformedError(end, 'the value ends early')
  }
}

function checkArray(count: number, elements: number, depth: number, position: number, end: number): void {
  // Each element takes at least one byte.
  if (count > end - position)
    throw malformedError(position, `an array of ${count} in ${end - position} bytes`)
  if (elements > HEADER_ELEMENTS_MAX) {
    throw malformedError(position, `more than ${HEADER_ELEMENTS_MAX} values in one header`)
  }
  if (depth > HEADER_DEPTH_MAX)
    throw malformedError(position, `arrays nested deeper than ${HEADER_DEPTH_MAX}`)
}

/** The exclusive end of a string or binary with a length field; may lie beyond the end of `bytes`. Rejects any other value. */
function endOfStringOrBinary(bytes: Uint8Array, position: number): number {
  const marker = bytes[position]!
  if ((marker >= 0xd9 && marker <= 0xdb) || (marker >= 0xc4 && marker <= 0xc6))
    return position + markerAndLengthBytes(marker) + lengthAt(bytes, position)
  throw malformedError(position, `marker 0x${marker.toString(16)} (${describeMarker(marker)}) is not allowed`)
}

/** By marker: the size of a value in bytes, marker included; 0 unless the marker alone gives the size. */
const FIXED_SIZES = buildFixedSizes()

function buildFixedSizes(): Uint8Array {
  const sizes = new Uint8Array(256)
  sizes.fill(1, 0x00, 0x80) // positive fixint
  for (let length = 0; length < 32; length++) sizes[0xa0 + length] = 1 + length // fixstr
  sizes.set([1, 0, 1, 1], 0xc0) // nil, never used, false, true
  sizes.set([5, 9], 0xca) // float 32 and 64
  sizes.set([2, 3, 5, 9], 0xcc) // uint 8 to 64
  sizes.set([2, 3, 5, 9], 0xd0) // int 8 to 64
  return sizes.fill(1, 0xe0) // negative fixint
}

function describeMarker(marker: number): string {
  if (marker === 0xc1) return 'never used'
  return (marker & 0xf0) === 0x80 || marker === 0xde || marker === 0xdf ? 'map' : 'extension type'
}

/** For a string, binary or array whose marker is followed by a length field. */
function markerAndLengthBytes(marker: number): number {
  switch (marker) {
    case 0xc4:
    case 0xd9:
      return 2
    case 0xc5:
    case 0xda:
    case 0xdc:
      return 3
    default:
      return 5
  }
}

function lengthAt(bytes: Uint8Array, position: number): number {
  const marker = bytes[position]!
  const prefix = markerAndLengthBytes(marker)
  if (position + prefix > bytes.length) throw malformedError(position, 'the value ends early')
  switch (prefix) {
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

function malformedError(position: number, problem: string): VltavaError {
  return new VltavaError('PROTOCOL_VIOLATION', `Malformed msgpack at byte ${position}: ${problem}.`)
}
