// Encodes and decodes msgpack. Received bytes are checked by structure-scan.ts, decoded by msgpack.ts, then validated by a schema.

import { type Schema, SchemaError, type Wire } from '../../../base/schema.ts'
import { type ErrorName, VltavaError } from '../../../model/errors.ts'
import type { Api } from '../api.ts'
import { pack, unpack } from './msgpack.ts'
import { scanStructure } from './structure-scan.ts'

export { pack }

/** Decodes bytes that passed `scanStructure`. Decoded byte strings are views on them. */
function unpackScanned(bytes: Uint8Array): unknown {
  try {
    return unpack(bytes)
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
