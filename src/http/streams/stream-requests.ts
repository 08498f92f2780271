// Parses the headers and bodies with which the Durable Streams protocol creates a stream (PUT) and appends to it (POST). A stream is an
// append-only sequence of data at a URL. Two kinds of optional headers guard a write: Producer-Id, Producer-Epoch and Producer-Seq make a
// retry harmless, as for Kafka's idempotent producers, and Stream-Seq is a text that must ascend from write to write.
import { concatBytes } from '../../base/bytes.ts'
import { calendarTimeMs } from '../../base/calendar-time.ts'
import { showValue } from '../../client/common/options.ts'
import { HttpError } from '../common/reply.ts'
import {
  BINARY_TYPE,
  badRequest,
  contentTypeOf,
  JSON_TYPE,
  mediaTypeOf,
  parseInteger,
  parseJson,
  trimJson,
} from '../common/request.ts'
import type { AppendRequest, CreateRequest, Expiry } from './stream-decisions.ts'
import type { ProducerState } from './stream-state.ts'

/** The limit for a Producer-Id and a Stream-Seq, because every later record of the stream repeats them. */
const TEXT_MAX_BYTES = 128

/** 100 years. It keeps the arithmetic on times exact. */
const TTL_MAX_SECONDS = 100 * 365 * 86_400

const RFC_3339_PATTERN =
  /^(\d{4})-(\d\d)-(\d\d)[Tt ](\d\d):(\d\d):((?:[0-5]\d|60)(?:\.\d+)?)([Zz]|[+-]\d\d:\d\d)$/

/** Refuses the headers that a write to a stream does not obey, because ignoring one would not do what the sender expects. */
export function requireSupportedHeaders({ headers, method }: Request): void {
  if (
    ['stream-forked-from', 'stream-fork-offset', 'stream-fork-sub-offset'].some((name) => headers.has(name))
  )
    throw new HttpError('NOT_IMPLEMENTED', 'This server has Durable Streams without forks.')
  if (headers.has('idempotency-key') || headers.has('if-match'))
    throw badRequest(
      'A stream takes neither Idempotency-Key nor If-Match. Use Producer-Id, Producer-Epoch and Producer-Seq.',
    )
  if (headers.has('if-none-match') && (method !== 'PUT' || headers.get('if-none-match') !== '*'))
    throw badRequest('The only If-None-Match that a write to a stream takes is *, on a PUT.')
}

export function parseCreate(request: Request, body: Uint8Array, id: string): CreateRequest {
  const type = contentTypeOf(request) ?? BINARY_TYPE
  return { id, type, ...parseExpiry(request), data: dataOf(body, type), closes: closes(request) }
}

function parseExpiry({ headers }: Request): Expiry {
  const ttlText = headers.get('stream-ttl')
  const expiresAtText = headers.get('stream-expires-at')
  if (ttlText !== null && expiresAtText !== null)
    throw badRequest('Give Stream-TTL or Stream-Expires-At, not both.')
  const ttl = ttlText === null ? undefined : parseInteger(ttlText, 'Stream-TTL')
  if (ttl !== undefined && ttl > TTL_MAX_SECONDS)
    throw badRequest(`Stream-TTL is in seconds, and at most ${TTL_MAX_SECONDS}; got ${ttl}.`)
  return { ttl, expiresAt: expiresAtText === null ? undefined : parseTimeMs(expiresAtText) }
}

export function parseAppend(request: Request, body: Uint8Array): AppendRequest {
  const rest = {
    ...parseExpiry(request),
    closes: closes(request),
    seq: shortText(request, 'Stream-Seq'),
    producer: producerOf(request),
  }
  if (body.length === 0) {
    if (rest.closes) return { body: null, ...rest }
    throw badRequest('The body is empty. To close the stream, send Stream-Closed: true.')
  }
  const type = contentTypeOf(request)
  if (type === null) throw badRequest('Content-Type is missing. It must be that of the stream.')
  const data = dataOf(body, type)
  if (data === null) throw badRequest('The body is an empty array, which would append nothing.')
  return { body: { data, type }, ...rest }
}

/** JSON is stored as the text of an array, so that a read can join records by cutting their brackets. */
function dataOf(body: Uint8Array, type: string): Uint8Array | null {
  if (body.length === 0) return null
  if (mediaTypeOf(type) !== JSON_TYPE) return body
  const text = trimJson(body)
  const value = parseJson(text, 'The body')
  if (Array.isArray(value)) return value.length === 0 ? null : text
  return concatBytes([Uint8Array.of(0x5b), text, Uint8Array.of(0x5d)])
}

/** Whether the request closes the stream. The protocol demands that any value but `true` counts as no header. */
function closes({ headers }: Request): boolean {
  return headers.get('stream-closed')?.toLowerCase() === 'true'
}

function shortText({ headers }: Request, name: string): string | null {
  const text = headers.get(name)
  if (text === null || (text !== '' && text.length <= TEXT_MAX_BYTES)) return text
  throw badRequest(`${name} must have 1 to ${TEXT_MAX_BYTES} bytes, and has ${text.length}.`)
}

function producerOf(request: Request): ProducerState | null {
  const id = shortText(request, 'Producer-Id')
  const epoch = request.headers.get('producer-epoch')
  const sequence = request.headers.get('producer-seq')
  if (id === null && epoch === null && sequence === null) return null
  if (id === null || epoch === null || sequence === null)
    throw badRequest('Give Producer-Id, Producer-Epoch and Producer-Seq together, or none of them.')
  return [id, parseInteger(epoch, 'Producer-Epoch'), parseInteger(sequence, 'Producer-Seq')]
}

function parseTimeMs(text: string): number {
  const parts = RFC_3339_PATTERN.exec(text) ?? []
  // The seconds are added afterwards, because RFC 3339 allows a leap second.
  const minuteMs = calendarTimeMs(parts.slice(1, 6).map(Number), parts[7])
  if (minuteMs === null || Number(parts[1]) < 1970)
    throw badRequest(
      `Stream-Expires-At must be a time with a zone, such as 2030-01-31T12:00:00Z; got ${showValue(text)}.`,
    )
  return Math.max(0, minuteMs + Math.round(Number(parts[6]) * 1000))
}
