// The HTTP methods of `/streams/{path}`, and the parsing of their requests. They implement Durable Streams, a protocol for append-only
// streams that readers can resume, without its forks and subscriptions. stream-state.ts explains how a stream is stored, and decides what a
// write does to it.
//
// Two kinds of optional headers guard a write. Producer-Id, Producer-Epoch and Producer-Seq make a retry harmless, as for Kafka's
// idempotent producers. Stream-Seq is a text that must ascend from write to write.
import { concatBytes } from '../../base/bytes.ts'
import { utcText } from '../../base/display.ts'
import { calendarTimeMs } from '../../base/parsing.ts'
import { randomId } from '../../base/random.ts'
import { showValue } from '../../client/common/options.ts'
import { VltavaError } from '../../model/errors.ts'
import { HTTP_ERRORS, HttpError, type Reply } from '../common/reply.ts'
import {
  BINARY_TYPE,
  badRequest,
  type Call,
  contentTypeOf,
  JSON_TYPE,
  type Methods,
  mediaTypeOf,
  parseInteger,
  parseJson,
  trimJson,
} from '../common/request.ts'
import { readBody } from '../common/request-body.ts'
import type { ReadModes } from '../reads/read-modes.ts'
import { openStream } from './stream-source.ts'
import {
  type AppendRequest,
  type CreateRequest,
  decideAppend,
  decideCreate,
  type Expiry,
  type ProducerState,
  tailHeaders,
} from './stream-state.ts'
import type { StreamStore } from './stream-store.ts'

/** 12 characters. */
const STREAM_ID_BYTES = 9

/** The limit for a Producer-Id and a Stream-Seq, because every later record of the stream repeats them. */
const TEXT_MAX_BYTES = 128

/** 100 years. It keeps the arithmetic on times exact. */
const TTL_MAX_SECONDS = 100 * 365 * 86_400

const RFC_3339_PATTERN =
  /^(\d{4})-(\d\d)-(\d\d)[Tt ](\d\d):(\d\d):((?:[0-5]\d|60)(?:\.\d+)?)([Zz]|[+-]\d\d:\d\d)$/

/**
 * A stream is one key of a topic, and its *head* is that key's latest record, which carries the stream's whole state. `store.write` passes
 * the head (null if the stream is absent or expired) to a callback, and does so again after a conflict with another writer. The callback
 * returns the record to append, an error to throw, or `'done'` to write nothing. A producer is `[id, epoch, sequence]`.
 */
export function streamMethods(store: StreamStore, reads: ReadModes): Methods {
  return new Map<string, (call: Call) => Promise<Reply>>([
    ['GET', (call) => reads.serve(call, (offset) => openStream(reads.context, store, call.key, offset))],
    ['HEAD', (call) => describe(store, call)],
    ['PUT', (call) => create(store, call)],
    ['POST', (call) => append(store, call)],
    ['DELETE', (call) => remove(store, call)],
  ])
}

async function describe(store: StreamStore, { key }: Call): Promise<Reply> {
  const head = await store.require(key)
  const { type, ttl, expiresAt } = head.state
  const headers = {
    ...tailHeaders(head),
    'content-type': type,
    ...(ttl !== undefined && { 'stream-ttl': String(ttl) }),
    ...(expiresAt !== undefined && { 'stream-expires-at': utcText(expiresAt) }),
  }
  return { status: 200, headers, body: null }
}

async function create(store: StreamStore, call: Call): Promise<Reply> {
  const id = randomId(store.topic.context.environment.random, STREAM_ID_BYTES)
  const wanted = parseCreate(call.request, await readWrite(call), id)
  await requireRetention(store, wanted)
  const mustBeNew = call.request.headers.has('if-none-match')
  const { head, hasAppended } = await store.write(call.key, (current) =>
    mustBeNew && current !== null ? 'done' : decideCreate(current, wanted),
  )
  if (mustBeNew && !hasAppended)
    throw new VltavaError('CONDITION_FAILED', 'If-None-Match: * failed, because the stream exists.')
  const headers = { ...tailHeaders(head), 'content-type': head.state.type }
  if (!hasAppended) return { status: 200, headers, body: null }
  return { status: 201, headers: { ...headers, location: call.url.origin + call.url.pathname }, body: null }
}

async function append(store: StreamStore, call: Call): Promise<Reply> {
  const wanted = parseAppend(call.request, await readWrite(call))
  const writing = store.write(call.key, (current) => decideAppend(current, wanted))
  const { head, hasAppended } = await writing.catch((thrown: unknown) => {
    // Name the request's own sequence as the expected one. The protocol's official clients take every 409 for a gap in their sequence, and
    // would otherwise repeat the request for ever.
    if (wanted.producer !== null && thrown instanceof HttpError && HTTP_ERRORS[thrown.code] === 409)
      thrown.headers['producer-expected-seq'] ??= String(wanted.producer[2])
    throw thrown
  })
  const headers = tailHeaders(head)
  const producer = wanted.producer && head.state.producers?.find(([id]) => id === wanted.producer![0])
  if (!producer) return { status: 204, headers, body: null }
  headers['producer-epoch'] = String(producer[1])
  headers['producer-seq'] = String(producer[2])
  return { status: hasAppended && wanted.body !== null ? 200 : 204, headers, body: null }
}

async function remove(store: StreamStore, { request, key }: Call): Promise<Reply> {
  requireSupportedHeaders(request)
  await store.delete(key)
  return { status: 204, headers: {}, body: null }
}

/** Checks that the topic can take the write, and returns its body. */
async function readWrite(call: Call): Promise<Uint8Array> {
  const { topic } = call
  requireSupportedHeaders(call.request)
  if ((await topic.view()).isCompacted && (await topic.freshView()).isCompacted) {
    const message = `Topic "${topic.name}" is compacted, so it would keep only the last append of each stream. Use a topic without compaction.`
    throw new HttpError('NOT_A_STREAM', message)
  }
  return await readBody(call, () => topic.requireWrite(call.key, 'update'))
}

/** Refuses a stream that would expire only after the topic's retention has deleted its first records. */
async function requireRetention(store: StreamStore, { ttl, expiresAt }: CreateRequest): Promise<void> {
  const { topic } = store
  const lifetimeMs =
    ttl === undefined ? expiresAt && expiresAt - topic.context.environment.clock.wallMs() : ttl * 1000
  if (lifetimeMs === undefined || !(await topic.view()).expiresRecords) return
  // The owner uses the gateway's own login, because the caller may lack the permission to see the topic's configs.
  const { configs } = await store.asOwner((owner) => owner.topic.view())
  const retentionMs = Number(configs.get('retention.ms') ?? -1)
  if (retentionMs >= 0 && lifetimeMs > retentionMs)
    throw badRequest(
      `Topic "${topic.name}" keeps records for ${retentionMs / 1000} seconds, so the stream would lose data before it expires. Choose an earlier expiry.`,
    )
}

/** Refuses the headers that a write to a stream does not obey, because ignoring one would not do what the sender expects. */
function requireSupportedHeaders({ headers, method }: Request): void {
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

function parseAppend(request: Request, body: Uint8Array): AppendRequest {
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
