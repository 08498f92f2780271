// The HTTP methods of `/records`, which writes and reads a topic's records, and of `/keys/{key}`, which treats an indexed topic as a
// key-value store. A key's ETag is the version of its latest record.
//
// A write uses one of two client calls. An append is atomic, and can have guards: an id that makes a retry harmless, and a condition on the
// key's version. A send is an ordinary produce, which a POST uses if it is delayed, or if it has no guards and the topic has no key index.
//
// `topic.raw` is the client's handle for the topic, with bytes as values. `topic.validate` decodes the records as a consumer would, throws
// if one is invalid, and returns the values to store. For a topic that is served without a format, it returns them unchecked.

import { fromByteString } from '../base/bytes.ts'
import { DURATION_FORMS, parseDurationMs } from '../base/units.ts'
import type { TopicView } from '../client/cluster/cluster-view.ts'
import { showValue } from '../client/common/options.ts'
import type { Receipt } from '../client/common/records.ts'
import type { AppendReceipt } from '../client/keys/append-api.ts'
import { fittingCodec } from '../client/producer/fitting-codec.ts'
import { toRecordInput } from '../client/producer/record-input.ts'
import type { VersionedRecord } from '../client/typed/keys/topic-keys.ts'
import { VltavaError } from '../model/errors.ts'
import { hasKeyIndex } from '../model/keys.ts'
import { TIMER_DELAY_MAX_MS } from '../model/limits.ts'
import { PUBLISHED_TIMER_HEADERS } from '../model/timers.ts'
import { REQUEST_TIMEOUT_MS, Reservation } from './common/budgets.ts'
import { HttpError, isConflict, jsonReply, type Reply } from './common/reply.ts'
import {
  BINARY_TYPE,
  badRequest,
  type Call,
  conditionOf,
  contentTypeOf,
  isNotModified,
  JSON_TYPE,
  type Methods,
  mediaTypeOf,
  parameter,
  parseJson,
  trimJson,
} from './common/request.ts'
import { readBody } from './common/request-body.ts'
import type { ReadModes } from './reads/read-modes.ts'
import { openRecords } from './reads/record-source.ts'
import { bodyOf } from './reads/response-body.ts'

const JSON_LINES_PATTERN = /^application\/(?:x-ndjson|ndjson|jsonl)$/

/** curl sends this type by default, so it says nothing about the body. */
const FORM_TYPE = 'application/x-www-form-urlencoded'

const LINES_MAX = 10_000

/** The stored headers of all lines together, since each line gets a copy. */
const LINE_HEADERS_MAX_BYTES = 2 * 1024 * 1024

/** A record's objects and its receipt, which take much more memory than a short line. */
const LINE_OVERHEAD_BYTES = 512

/** What a delayed record gains when it is published: a random id and its due time. */
const TIMER_HEADERS = {
  [PUBLISHED_TIMER_HEADERS.id]: '0'.repeat(24),
  [PUBLISHED_TIMER_HEADERS.due]: '0'.repeat(13),
} as const

type AnyCall = Call<string | null>

type TextHeaders = Readonly<Record<string, string>>

interface Write {
  readonly values: readonly (Uint8Array | null)[]
  readonly headers: TextHeaders
}

/**
 * `version` is what the write requires of its key: a version, null for an absent key, `*` for any present key, or undefined for nothing.
 */
interface Guards {
  readonly id: string | undefined
  readonly version: string | null | undefined
}

/** The request headers that are stored with a record, such as a webhook's event type, signature and id. */
export interface HeaderOptions {
  /** Request headers that a write to `/records` or `/keys` stores with its record, under their names in lower case. Default: none. */
  readonly storedHeaders?: readonly string[] | undefined
  /** A request header that counts as `Idempotency-Key` on `/records` and `/keys`, such as `'X-GitHub-Delivery'`. Default: none. */
  readonly idHeader?: string | undefined
}

/** The headers that must not be stored. Every reader of the topic would see the credentials, and Vltava sets the others itself. */
export const UNSTORABLE_HEADERS = 'Authorization, Proxy-Authorization, Cookie, Content-Type and vltava-*'

export const isStorableHeader = (name: unknown): boolean =>
  typeof name === 'string' &&
  /^(?!(?:(?:proxy-)?authorization|cookie|content-type)$|vltava-)[a-z\d][\w.-]*$/i.test(name)

export function recordMethods(reads: ReadModes, options: HeaderOptions): Methods<string | null> {
  return new Map<string, (call: AnyCall) => Promise<Reply>>([
    ['GET', (call) => reads.serve(call, (offset) => openRecords(reads.context, call, offset))],
    ['POST', (call) => postRecords(call, options)],
  ])
}

export function keyMethods(options: HeaderOptions): Methods {
  return new Map<string, (call: Call) => Promise<Reply>>([
    ['GET', getKey],
    ['HEAD', getKey],
    ['PUT', (call) => putKey(call, options)],
    ['DELETE', (call) => deleteKey(call, options)],
  ])
}

async function postRecords(call: AnyCall, options: HeaderOptions): Promise<Reply> {
  const { request, url, topic } = call
  const guards = guardsOf(call, options)
  const isGuarded = guards.id !== undefined || guards.version !== undefined
  const delay = delayOf(url)
  if (delay !== undefined && isGuarded)
    throw badRequest(
      `A delayed record takes neither ${options.idHeader ?? 'Idempotency-Key'} nor a condition.`,
    )
  const view = await topic.view()
  const isLines = JSON_LINES_PATTERN.test(mediaTypeOf(contentTypeOf(request) ?? '') ?? '')
  // Prefer an append: it is atomic, and is the only write that a login token limited to some keys allows.
  const isAppend = delay === undefined && (isGuarded || hasKeyIndex(view.configs))
  // The callback checks the permission early. `readBody` skips it for a small body that arrives at once.
  const body = await readBody(call, () => topic.requireWrite(call.key, isAppend ? 'append' : 'send'))
  const stored = storedHeadersOf(request, options)
  const given = isLines ? splitLines(call, body, stored) : singleValue(request, body, stored)
  if (body.length === 0 || given.values.length === 0)
    throw badRequest('The body is empty. It is the value of the record.')
  const write = { ...given, values: await topic.validate(call.key, given.values, given.headers) }
  const reply = (status: number, receipts: readonly object[], headers = {}): Reply =>
    jsonReply(status, isLines ? receipts : receipts[0], headers)
  if (isAppend) {
    const receipt = await append(call, write, guards)
    return reply(200, receiptsOf(receipt), call.key === null ? {} : { etag: `"${receipt.version}"` })
  }
  if (write.values.length > 1) requireEachFits(call, view, write, delay !== undefined)
  const results = await send(call, write, delay)
  return reply(
    delay === undefined ? 200 : 202,
    results.map((result) =>
      typeof result === 'string' ? { topic: topic.name, timerId: result } : receiptJson(result),
    ),
  )
}

/**
 * Returns the key's latest value. The read is linearizable, because a caller has no session, and its last write may have gone through
 * another HTTP gateway.
 */
async function getKey({ request, topic, key, caller, budgets }: Call): Promise<Reply> {
  const { environment } = topic.context
  const memory = new Reservation(budgets.pages, caller)
  const bodyBytesOf = (found: VersionedRecord<Uint8Array> | null): number =>
    found === null || request.method === 'HEAD' || isNotModified(request, `"${found.version}"`)
      ? 0
      : found.value.length
  const get = () => topic.raw.get(key, { timeout: REQUEST_TIMEOUT_MS })
  // This calls `get`, and reserves memory for the body. If a large value does not fit, it waits for memory and calls `get` again.
  const record = await memory.read(get, bodyBytesOf, environment.clock)
  memory.resize(bodyBytesOf(record))
  if (record === null) throw new HttpError('NOT_FOUND', `Topic "${topic.name}" has no key ${showValue(key)}.`)
  const validators = { etag: `"${record.version}"`, 'cache-control': 'private, no-cache' }
  if (isNotModified(request, validators.etag)) return { status: 304, headers: validators, body: null }
  const { value } = record
  const type = record.headers['content-type'] ?? ''
  const headers = {
    ...validators,
    'content-type': mediaTypeOf(type) === null ? BINARY_TYPE : type,
    'content-length': String(value.length),
  }
  if (request.method === 'HEAD') return { status: 200, headers, body: null }
  return { status: 200, headers, body: bodyOf(value, memory, environment) }
}

async function putKey(call: Call, options: HeaderOptions): Promise<Reply> {
  const { request, topic, key } = call
  const guards = guardsOf(call, options)
  const body = await readBody(call)
  const given = singleValue(request, body, storedHeadersOf(request, options))
  const write = { ...given, values: await topic.validate(key, given.values, given.headers) }
  const receipt = await append(call, write, guards)
  return jsonReply(200, receiptsOf(receipt)[0], { etag: `"${receipt.version}"` })
}

async function deleteKey(call: Call, options: HeaderOptions): Promise<Reply> {
  const { request, topic, key } = call
  if (!topic.allowsTombstones) {
    const message = `Topic "${topic.name}" is defined without tombstones: true, so its consumers could not read a deletion.`
    throw new HttpError('METHOD_NOT_ALLOWED', message, { allow: 'GET, HEAD, PUT' })
  }
  const headers = storedHeadersOf(request, options)
  await topic.validate(key, [null], headers)
  await append(call, { values: [null], headers }, guardsOf(call, options))
  return { status: 204, headers: {}, body: null }
}

/**
 * Appends under the guards. For `If-Match: *`, it reads the key's version and appends on that condition, again and again while other
 * writers change the key.
 */
async function append(
  { topic, key }: AnyCall,
  { values, headers }: Write,
  { id, version }: Guards,
): Promise<AppendReceipt> {
  const { clock } = topic.context.environment
  const deadlineMs = clock.monotonicMs() + REQUEST_TIMEOUT_MS
  const options = { id, headers: toHeaderBytes(headers), timeout: REQUEST_TIMEOUT_MS }
  if (version === undefined) return await topic.raw.append(key, values, options)
  for (;;) {
    // Here undefined means that `*` has found no key, and null that the key must be absent.
    const ifVersion = version === '*' ? (await topic.raw.get(key!))?.version : version
    if (ifVersion === undefined && id === undefined) throw absentKeyError()
    // The key is absent, but this may be the retry of a request that has succeeded, such as a DELETE. So append with a condition that never
    // holds. The leader looks for the id first, and so still recognizes a duplicate.
    const condition = ifVersion === undefined ? { ifEndOffset: Number.MAX_SAFE_INTEGER } : { ifVersion }
    try {
      return await topic.raw.append(key, values, { ...options, ...condition })
    } catch (thrown) {
      if (!isConflict(thrown)) throw thrown
      if (ifVersion === undefined) throw absentKeyError()
      if (version !== '*') throw new VltavaError('CONDITION_FAILED', thrown.message)
      if (clock.monotonicMs() >= deadlineMs)
        throw new HttpError('BUSY', 'The key changes too often. Try again.')
    }
  }
}

const absentKeyError = (): VltavaError =>
  new VltavaError('CONDITION_FAILED', 'If-Match: * failed, because the key is absent.')

/**
 * Checks before a send that the longest line fits into a batch. The lines may go in several batches, so the brokers could otherwise refuse
 * one line after they have stored others.
 */
function requireEachFits({ topic, key }: AnyCall, view: TopicView, write: Write, isDelayed: boolean): void {
  const { cpu } = topic.context.environment
  const value = write.values.reduce((longest, line) => (line!.length > longest!.length ? line : longest))
  const named = toHeaderBytes({ ...write.headers, ...(isDelayed && TIMER_HEADERS) })
  const headers = Object.entries(named).map(([name, bytes]) => ({ key: name, value: bytes }))
  // For a delayed record, brokers leave this much of the limit free if its topic compresses.
  const mayGrow = isDelayed && /gzip|snappy|lz4|zstd/.test(view.allConfigs.get('compression.type') ?? '')
  const maxBytes = view.maxMessageBytes - (mayGrow ? 64 + (view.maxMessageBytes >> 7) : 0)
  const record = toRecordInput({ topic: topic.name, key, value, headers }, cpu, 0)
  if (fittingCodec(record, ['none'], { cpu, maxBytes }) !== null) return
  const message = `Record ${write.values.indexOf(value) + 1}, with its key and headers, exceeds the max.message.bytes of the topic.`
  throw new HttpError('BODY_TOO_LARGE', message)
}

/** Returns a receipt for each record, or its timer id if it is delayed. Its error is `definite` only if none of the records is stored. */
async function send(
  { topic, key }: AnyCall,
  { values, headers }: Write,
  delay: number | undefined,
): Promise<readonly (Receipt | string)[]> {
  const timeout = new AbortController()
  const timer = topic.context.environment.clock.setTimer(REQUEST_TIMEOUT_MS, () => timeout.abort())
  try {
    const shared = { key, headers: toHeaderBytes(headers) }
    const records = values.map((value) => ({ ...shared, value }))
    return await topic.raw.sendAll(records, { delay, signal: timeout.signal })
  } finally {
    timer.cancel()
  }
}

function guardsOf({ request, key }: AnyCall, options: HeaderOptions): Guards {
  const id = idOf(request, options)
  const ifMatch = conditionOf(request, 'if-match')
  const ifNoneMatch = conditionOf(request, 'if-none-match')
  if (ifMatch === null && ifNoneMatch === null) return { id, version: undefined }
  if (key === null) throw badRequest('A condition needs the parameter "key".')
  if (ifMatch === null && ifNoneMatch === '*') return { id, version: null }
  const tag = ifNoneMatch === null ? /^(?:"([^"*]+)"|([^\s",]+))$/.exec(ifMatch!) : null
  if (tag !== null) return { id, version: tag[1] ?? tag[2] }
  throw badRequest('A write takes one condition: If-Match with one ETag or *, or If-None-Match: *.')
}

function delayOf(url: URL): number | undefined {
  const text = parameter(url, 'delay')
  if (text === null) return undefined
  const delayMs = parseDurationMs(text)
  if (delayMs !== null && delayMs <= TIMER_DELAY_MAX_MS) return delayMs
  throw badRequest(`The delay must be ${DURATION_FORMS}, and at most 366 days; got ${showValue(text)}.`)
}

/** JSON is checked, and loses its byte-order mark (0xef…) unless headers are stored. */
function singleValue(request: Request, body: Uint8Array, stored: TextHeaders): Write {
  const type = contentTypeOf(request)
  const mediaType = mediaTypeOf(type ?? '')
  const value = mediaType === JSON_TYPE && body[0] === 0xef ? trimJson(body) : body
  if (mediaType === JSON_TYPE) parseJson(value, 'The body')
  return {
    // A stored header may be a signature, which covers the byte-order mark too.
    values: [Object.keys(stored).length > 0 ? body : value],
    headers: type === null || mediaType === FORM_TYPE ? stored : { 'content-type': type, ...stored },
  }
}

function splitLines({ memory }: AnyCall, body: Uint8Array, headers: TextHeaders): Write {
  const values: Uint8Array[] = []
  const headerBytes = Object.entries(headers).flat().join('').length
  const linesMax = Math.min(LINES_MAX, Math.floor(LINE_HEADERS_MAX_BYTES / headerBytes))
  for (let start = 0, number = 1; start < body.length; number++) {
    const newline = body.indexOf(0x0a, start)
    const end = newline < 0 ? body.length : newline
    const line = trimJson(body.subarray(start, end))
    start = end + 1
    if (line.length === 0) continue
    parseJson(line, `Line ${number}`)
    if (values.push(line) > linesMax)
      throw new HttpError(
        'BODY_TOO_LARGE',
        `The body has more than ${linesMax} records. Send fewer at a time.`,
      )
  }
  memory.addNow(values.length * (LINE_OVERHEAD_BYTES + headerBytes))
  return { values, headers }
}

function receiptJson({ topic, partition, offset, timestampMs }: Receipt): object {
  return { topic, partition, offset, timestamp: timestampMs }
}

/** For a duplicate, these are the original's records. */
function receiptsOf(receipt: AppendReceipt): object[] {
  const { firstOffset, offset, duplicate } = receipt
  return Array.from({ length: offset - firstOffset + 1 }, (_, i) => ({
    ...receiptJson(receipt),
    offset: firstOffset + i,
    duplicate,
  }))
}

function idOf({ headers }: Request, { idHeader = 'Idempotency-Key' }: HeaderOptions): string | undefined {
  const standard = headers.get('idempotency-key')
  const id = headers.get(idHeader) ?? standard ?? undefined
  if (standard !== null && id !== standard)
    throw badRequest(`${idHeader} and Idempotency-Key differ. Give only one id.`)
  const name = standard === null ? idHeader : 'Idempotency-Key'
  if (id === '') throw badRequest(`${name} is empty. Give it a value, or leave it out.`)
  return id
}

function storedHeadersOf({ headers }: Request, { storedHeaders = [] }: HeaderOptions): TextHeaders {
  const present = storedHeaders.filter((name) => headers.has(name))
  return Object.fromEntries(present.map((name) => [name.toLowerCase(), headers.get(name)!]))
}

/** Restores the bytes that were sent. `Headers` has one character for each, except in runtimes that decode UTF-8. */
function toHeaderBytes(headers: TextHeaders): Record<string, string | Uint8Array> {
  const restore = (text: string) => (/^[ -~]*$|[\u0100-\uffff]/.test(text) ? text : fromByteString(text))
  return Object.fromEntries(Object.entries(headers).map(([name, text]) => [name, restore(text)]))
}
