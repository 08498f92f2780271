// The framing of a native protocol message:
//
//   u32 LE header length | header (msgpack) | payload (raw record batches, may be empty)
//   header = [kind, apiKey, apiVersion, correlationId, errorCode, body, throttleMs?]
//
// kind is 0 for a request, 1 for a response, 2 for one-way. The API's schema defines the body; an error response has a string instead. Each
// side numbers its own requests; a response echoes the correlation id, and a one-way message has 0. The integers outside the body have at
// most 32 bits. Readers ignore unknown trailing header fields.
//
// A fetch can allow the broker to send further responses without a request, up to a number of bytes. It may then get several responses of
// kind 3, and then one of kind 1 with a nil body (ADR 105).

import { viewOf } from '../../../base/bytes.ts'
import { boolean, integer, struct, type Wire } from '../../../base/schema.ts'
import { VltavaError } from '../../../model/errors.ts'
import { HEADER_MAX_BYTES, MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import { scanStructure, scanValue } from './codec.ts'
import { pack } from './msgpack.ts'

export const FRAME_KIND = { request: 0, response: 1, oneWay: 2, openResponse: 3 } as const

type FrameKind = (typeof FRAME_KIND)[keyof typeof FRAME_KIND]

export type ResponseKind = (typeof FRAME_KIND)['response' | 'openResponse']

export function isResponseKind(kind: number): kind is ResponseKind {
  return kind === FRAME_KIND.response || kind === FRAME_KIND.openResponse
}

interface FrameFields {
  readonly kind: FrameKind
  readonly apiKey: number
  readonly apiVersion: number
  /** An unsigned 32-bit integer. */
  readonly correlationId: number
  /** 0: no error. Only responses have other codes. */
  readonly errorCode: number
  /** The quota throttle time, in responses. Absent for 0. */
  readonly throttleMs?: number
}

export interface OutgoingFrame<Body = Wire> extends FrameFields {
  readonly body: Body
}

export interface Frame extends FrameFields {
  /** The msgpack bytes of the body: checked by `scanStructure`, but not yet validated against a schema. */
  readonly body: Uint8Array
  readonly payload: Uint8Array
}

export const LENGTH_PREFIX_BYTES = 4
const FIXARRAY_OF_6 = 0x96
const FIXARRAY_OF_15 = 0x9f

/**
 * Returns the parts of a message: length and header, followed by the uncopied payload parts.
 * @throws VltavaError MESSAGE_TOO_LARGE when the header or the whole message exceeds its limit
 */
export function encodeFrame(frame: OutgoingFrame, payload?: readonly Uint8Array[]): readonly Uint8Array[] {
  const { kind, apiKey, apiVersion, correlationId, errorCode, body, throttleMs = 0 } = frame
  const header = [kind, apiKey, apiVersion, correlationId, errorCode, body]
  if (throttleMs > 0) header.push(throttleMs)
  return completeFrame(pack(header, LENGTH_PREFIX_BYTES), payload)
}

/** Checks the size limits and fills in the length. `prefix` is the encoded header after LENGTH_PREFIX_BYTES of free space. */
export function completeFrame(prefix: Uint8Array, payload?: readonly Uint8Array[]): readonly Uint8Array[] {
  const headerBytes = prefix.length - LENGTH_PREFIX_BYTES
  if (headerBytes > HEADER_MAX_BYTES) {
    throw new VltavaError(
      'MESSAGE_TOO_LARGE',
      `The message has a header of ${headerBytes} bytes; at most ${HEADER_MAX_BYTES} are allowed. Ask for less at a time.`,
    )
  }
  prefix[0] = headerBytes
  prefix[1] = headerBytes >>> 8
  prefix[2] = headerBytes >>> 16
  prefix[3] = headerBytes >>> 24
  if (payload === undefined) return [prefix]
  let messageBytes = prefix.length
  for (const part of payload) messageBytes += part.length
  if (messageBytes > MESSAGE_MAX_BYTES) {
    throw new VltavaError(
      'MESSAGE_TOO_LARGE',
      `The message has ${messageBytes} bytes; at most ${MESSAGE_MAX_BYTES} are allowed. Send less at a time.`,
    )
  }
  return [prefix].concat(payload)
}

/**
 * Decodes a received message. Body and payload are views on it.
 * @param headerMaxBytes HEADER_UNAUTHENTICATED_MAX_BYTES before the hello, HEADER_MAX_BYTES afterwards
 * @throws VltavaError PROTOCOL_VIOLATION
 */
export function decodeFrame(message: Uint8Array, headerMaxBytes: number): Frame {
  if (message.length < LENGTH_PREFIX_BYTES) {
    throw protocolViolationError(`a message of ${message.length} bytes is too short for a header length`)
  }
  const headerBytes = (message[0]! | (message[1]! << 8) | (message[2]! << 16) | (message[3]! << 24)) >>> 0
  // Never trust a declared length that exceeds the received bytes.
  if (headerBytes > message.length - LENGTH_PREFIX_BYTES) {
    throw protocolViolationError(
      `a header of ${headerBytes} bytes is announced in a message of ${message.length}`,
    )
  }
  if (headerBytes > headerMaxBytes) {
    throw protocolViolationError(
      `a header of ${headerBytes} bytes; at most ${headerMaxBytes} are allowed here`,
    )
  }
  const header = message.subarray(LENGTH_PREFIX_BYTES, LENGTH_PREFIX_BYTES + headerBytes)
  scanStructure(header)
  return parseHeader(header, message.subarray(LENGTH_PREFIX_BYTES + headerBytes))
}

/** Parses the header's leading integers by hand, without msgpackr: they decide whether the body is decoded at all. */
function parseHeader(header: Uint8Array, payload: Uint8Array): Frame {
  const marker = header[0]!
  if (marker < FIXARRAY_OF_6 || marker > FIXARRAY_OF_15) {
    throw protocolViolationError('a header is an array of 6 fields, or a few more')
  }
  let position = 1
  const kind = integerAt(header, position)
  position += msgpackIntegerSize(header, position)
  const apiKey = integerAt(header, position)
  position += msgpackIntegerSize(header, position)
  const apiVersion = integerAt(header, position)
  position += msgpackIntegerSize(header, position)
  const correlationId = integerAt(header, position)
  position += msgpackIntegerSize(header, position)
  const errorCode = integerAt(header, position)
  position += msgpackIntegerSize(header, position)
  if (kind !== FRAME_KIND.request && kind !== FRAME_KIND.oneWay && !isResponseKind(kind)) {
    throw protocolViolationError(`kind ${kind} is none of 0 to 3`)
  }
  if (apiKey < 0 || apiVersion < 0 || correlationId < 0) {
    throw protocolViolationError('apiKey, apiVersion and correlationId must not be negative')
  }
  if (errorCode !== 0 && kind !== FRAME_KIND.response) {
    throw protocolViolationError(`error code ${errorCode} in a message that is no response`)
  }
  const bodyEnd = marker === FIXARRAY_OF_6 ? header.length : scanValue(header, position)
  const frame: Frame = {
    kind,
    apiKey,
    apiVersion,
    correlationId,
    errorCode,
    body: header.subarray(position, bodyEnd),
    payload,
  }
  const hasThrottle = isResponseKind(kind) && marker !== FIXARRAY_OF_6
  return hasThrottle ? { ...frame, throttleMs: integerAt(header, bodyEnd) } : frame
}

function integerAt(header: Uint8Array, position: number): number {
  const marker = header[position]!
  if (marker <= 0x7f) return marker
  if (marker >= 0xe0) return marker - 0x100
  switch (marker) {
    case 0xcc:
      return header[position + 1]!
    case 0xcd:
      return (header[position + 1]! << 8) | header[position + 2]!
    case 0xce:
      return viewOf(header).getUint32(position + 1)
    case 0xd0:
      return (header[position + 1]! << 24) >> 24
    case 0xd1:
      return ((header[position + 1]! << 24) >> 16) | header[position + 2]!
    case 0xd2:
      return viewOf(header).getInt32(position + 1)
    default:
      throw protocolViolationError(`byte ${position} of a header must begin an integer of at most 32 bits`)
  }
}

function msgpackIntegerSize(header: Uint8Array, position: number): number {
  const marker = header[position]!
  if (marker <= 0x7f || marker >= 0xe0) return 1
  if (marker === 0xcc || marker === 0xd0) return 2
  return marker === 0xcd || marker === 0xd1 ? 3 : 5
}

function protocolViolationError(problem: string): VltavaError {
  return new VltavaError('PROTOCOL_VIOLATION', `Malformed message: ${problem}.`)
}

/** The API key of the control messages of a connection; no API may use it. They bypass the router, so no ACL or quota delays them. */
export const CONTROL_MESSAGE_API_KEY = 1_000

/** A ping request. The response carries the receiver's count of received bytes. */
export const pingSchema = struct({
  /** Whether the sender wants large messages in chunks, because its platform cannot observe partly received messages. */
  wantsChunks: boolean(),
})

/** The count of received bytes. It answers a ping, and is sent unsolicited (correlation id 0) while a message arrives slowly. */
export const progressReportSchema = struct({
  /** Total message bytes received on this connection, including a partly received message. */
  receivedBytes: integer(0, Number.MAX_SAFE_INTEGER),
})

/** A one-way message: the next WebSocket messages are the chunks of one message. */
export const chunksFollowSchema = struct({
  messageBytes: integer(1, MESSAGE_MAX_BYTES),
})
