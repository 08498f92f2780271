// Encodes and decodes msgpack. Received bytes are checked by structure-scan.ts, decoded by msgpackr, then validated by a schema.
import { Packr, RESERVE_START_SPACE } from 'msgpackr/pack'
import type { ErrorName } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import { type Schema, SchemaError, type Wire } from '../../schema/schema.ts'
import type { Api } from '../api.ts'
import { scanStructure } from './structure-scan.ts'

// `useRecords: false` makes each message decodable on its own. Integers from 2^32 on are written as float64, which is exact up to
// 2^53. A received int64 becomes a number if that is exact, else a bigint, which every schema rejects.
const PACKR_OPTIONS = {
  useRecords: false,
  encodeUndefinedAsNil: true,
  useToJSON: false,
  // The cast is needed because the type declarations of msgpackr 2.1 lack the documented value 'auto'.
  int64AsType: 'auto' as 'number',
} as const

const packr = new Packr(PACKR_OPTIONS)

/** Encodes a value, leaving `reservedBytes` (0 to 255) in front for the caller to fill. The result's ArrayBuffer is shared. */
export function pack(value: Wire, reservedBytes = 0): Uint8Array {
  return packr.pack(value, RESERVE_START_SPACE | reservedBytes)
}

/** Decodes bytes that passed `scanStructure`. Decoded byte strings are views on them. */
function unpackScanned(bytes: Uint8Array): unknown {
  try {
    return packr.unpack(bytes)
  } catch (error) {
    throw new VltavaError('PROTOCOL_VIOLATION', 'The bytes are not a msgpack value.', { cause: error })
  }
}

export function encodeBody<T>(schema: Schema<T>, value: T): Wire {
  return schema.encode(value)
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
