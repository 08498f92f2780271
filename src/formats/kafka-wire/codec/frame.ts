// Kafka's framing: `int32 size | header | body`. Decoders take the bytes after the size; encoders write the size too. Decoders throw
// VltavaError INVALID_REQUEST and, like Kafka's broker, ignore trailing bytes. A header and its body each have their own version. The flag
// that is passed after a version says whether that version is flexible, with compact lengths and tagged fields (KIP-482).
import { totalBytes, viewOf } from '../../../base/bytes.ts'
import { Decoder } from './decode.ts'
import { Encoder } from './encode.ts'
import {
  type Decoded,
  type Encodable,
  int16,
  int32,
  type KafkaApi,
  nullable,
  type RequestOf,
  type ResponseOf,
  string,
  struct,
} from './schema.ts'

const FRAME_SIZE_BYTES = 4
const API_VERSIONS_KEY = 18

const FRAME_SIZE_FIELD = int32()
/** These header fields never use compact encoding, so a server can read them without knowing the API. */
const REQUEST_HEADER = struct({
  apiKey: int16(),
  apiVersion: int16(),
  correlationId: int32(),
  clientId: nullable(string()),
})
/** A flexible request header ends with tagged fields. */
const REQUEST_HEADER_TAGGED_FIELDS = struct({})
const RESPONSE_HEADER = struct({ correlationId: int32() })

export interface RequestHeader {
  readonly apiKey: number
  readonly apiVersion: number
  readonly correlationId: number
  /** A null client id is decoded as ''. */
  readonly clientId: string
  /** The byte position from which the layout depends on the API and its version. */
  readonly bodyStart: number
}

export function decodeRequestHeader(frame: Uint8Array): RequestHeader {
  const decoder = new Decoder(frame, 0, 'The request header', 1, false)
  const { apiKey, apiVersion, correlationId, clientId } = decoder.read(REQUEST_HEADER)
  return { apiKey, apiVersion, correlationId, clientId: clientId ?? '', bodyStart: decoder.position }
}

/** The caller must have checked that the API supports the version. */
export function decodeRequest<Api extends KafkaApi>(
  api: Api,
  { apiVersion, bodyStart }: RequestHeader,
  frame: Uint8Array,
): RequestOf<Api> {
  const decoder = new Decoder(frame, bodyStart, api.name, apiVersion, apiVersion >= api.flexibleFrom)
  decoder.read(REQUEST_HEADER_TAGGED_FIELDS)
  return decoder.read(api.request)
}

export function encodeResponse<Api extends KafkaApi>(
  api: Api,
  version: number,
  correlationId: number,
  response: NoInfer<ResponseOf<Api>>,
): Uint8Array[] {
  return finishFrame(
    startFrame()
      .write(RESPONSE_HEADER, { correlationId }, 0, hasFlexibleResponseHeader(api, version))
      .write(api.response, response, version, version >= api.flexibleFrom),
  )
}

export function encodeRequest<Api extends KafkaApi>(
  api: Api,
  version: number,
  correlationId: number,
  request: NoInfer<Encodable<Api['request']>>,
  clientId: string | null = null,
): Uint8Array[] {
  const flexible = version >= api.flexibleFrom
  return finishFrame(
    startFrame()
      .write(REQUEST_HEADER, { apiKey: api.key, apiVersion: version, correlationId, clientId }, 1, false)
      .write(REQUEST_HEADER_TAGGED_FIELDS, {}, 1, flexible)
      .write(api.request, request, version, flexible),
  )
}

export function decodeResponse<Api extends KafkaApi>(
  api: Api,
  version: number,
  frame: Uint8Array,
  maxElements?: number,
): { readonly correlationId: number; readonly response: Decoded<Api['response']> } {
  const header = new Decoder(frame, 0, api.name, version, hasFlexibleResponseHeader(api, version))
  const { correlationId } = header.read(RESPONSE_HEADER)
  const body = new Decoder(
    frame,
    header.position,
    api.name,
    version,
    version >= api.flexibleFrom,
    maxElements,
  )
  return { correlationId, response: body.read(api.response) }
}

/** A client must be able to read the ApiVersions error code before it knows the server's versions (KIP-511). */
function hasFlexibleResponseHeader(api: KafkaApi, version: number): boolean {
  return version >= api.flexibleFrom && api.key !== API_VERSIONS_KEY
}

function startFrame(): Encoder {
  return new Encoder().write(FRAME_SIZE_FIELD, 0, 0, false)
}

function finishFrame(encoder: Encoder): Uint8Array[] {
  const parts = encoder.finish()
  viewOf(parts[0]!).setInt32(0, totalBytes(parts) - FRAME_SIZE_BYTES)
  return parts
}
