// The methods of `/records` and `/keys/{key}`.
import { DURATION_FORMS, parseDurationMs } from '../base/units.ts'
import { showValue } from '../client/common/options.ts'
import type { Receipt } from '../client/common/records.ts'
import type { AppendReceipt } from '../client/keys/append-api.ts'
import type { VersionedRecord } from '../client/typed/topic-keys.ts'
import { VltavaError } from '../model/errors.ts'
import { hasKeyIndex } from '../model/keys.ts'
import { TIMER_DELAY_MAX_MS } from '../model/limits.ts'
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
import type { ReadServices } from './reads/partition-cursor.ts'
import type { ReadModes } from './reads/read-modes.ts'
import { openRecords } from './reads/record-source.ts'
import { bodyOf } from './reads/response-body.ts'

const JSON_LINES_TYPES: readonly (string | null)[] = [
  'application/x-ndjson',
  'application/ndjson',
  'application/jsonl',
]

/** curl sends this type by default, so it says nothing about the body. */
const FORM_TYPE = 'application/x-www-form-urlencoded'

const LINES_MAX = 10_000

/** A record's objects and its receipt, which take much more memory than a short line. */
const LINE_OVERHEAD_BYTES = 512

type AnyCall = Call<string | null>

interface Write {
  readonly values: readonly (Uint8Array | null)[]
  readonly headers: Readonly<Record<string, string>>
}

/** `version` is null for an absent key, and `*` for any present one. */
interface Guards {
  readonly id: string | undefined
  readonly version: string | null | undefined
}

export function recordMethods(reads: ReadModes, services: ReadServices): Methods<string | null> {
  return new Map<string, (call: AnyCall) => Promise<Reply>>([
    [
      'GET',
      (call) => reads.serve(call, (offset, pageBytes) => openRecords(services, call, offset, pageBytes)),
    ],
    ['POST', postRecords],
  ])
}

export function keyMethods(): Methods {
  return new Map<string, (call: Call) => Promise<Reply>>([
    ['GET', getKey],
    ['HEAD', getKey],
    ['PUT', putKey],
    ['DELETE', deleteKey],
  ])
}

async function postRecords(call: AnyCall): Promise<Reply> {
  const { request, url, topic } = call
  const guards = guardsOf(call)
  const isGuarded = guards.id !== undefined || guards.version !== undefined
  const delay = delayOf(url)
  if (delay !== undefined && isGuarded)
    throw badRequest('A delayed record takes neither Idempotency-Key nor a condition.')
  const view = await topic.view()
  const isLines = JSON_LINES_TYPES.includes(mediaTypeOf(contentTypeOf(request) ?? ''))
  const body = await readBody(call, view.maxMessageBytes, topic.context.environment.clock)
  const write = isLines ? { values: splitLines(call, body), headers: {} } : singleValue(request, body)
  if (body.length === 0 || write.values.length === 0)
    throw badRequest('The body is empty. It is the value of the record.')
  await topic.validate(call.key, write.values, write.headers)
  const reply = (status: number, receipts: readonly object[], headers = {}): Reply =>
    jsonReply(status, isLines ? receipts : receipts[0], headers)
  // An append is atomic, and is the only write that a token for some keys allows.
  if (delay === undefined && (isGuarded || hasKeyIndex(view.configs))) {
    const receipt = await append(call, write, guards)
    return reply(200, receiptsOf(receipt), call.key === null ? {} : { etag: `"${receipt.version}"` })
  }
  const results = await send(call, write, delay)
  return reply(
    delay === undefined ? 200 : 202,
    results.map((result) =>
      typeof result === 'string' ? { topic: topic.name, timerId: result } : receiptJson(result),
    ),
  )
}

/** Linearizable, because a caller has no session, and its last write may have gone through another gateway. */
async function getKey({ request, topic, key, caller, budgets }: Call): Promise<Reply> {
  const { environment } = topic.context
  const memory = new Reservation(budgets.pages, caller)
  const bodyBytesOf = (found: VersionedRecord<Uint8Array> | null): number =>
    found === null || request.method === 'HEAD' || isNotModified(request, `"${found.version}"`)
      ? 0
      : found.value.length
  const get = () => topic.raw.get(key, { linearizable: true, timeout: REQUEST_TIMEOUT_MS })
  const record = await memory.read(get, bodyBytesOf, environment.clock)
  memory.resize(bodyBytesOf(record))
  if (record === null) throw new HttpError('NOT_FOUND', `Topic "${topic.name}" has no key ${showValue(key)}.`)
  const validators = { etag: `"${record.version}"`, 'cache-control': 'private, no-cache' }
  if (isNotModified(request, validators.etag)) return { status: 304, headers: validators, body: null }
  const {
    value,
    headers: { 'content-type': type = '' },
  } = record
  const headers = {
    ...validators,
    'content-type': mediaTypeOf(type) === null ? BINARY_TYPE : type,
    'content-length': String(value.length),
  }
  if (request.method === 'HEAD') return { status: 200, headers, body: null }
  return { status: 200, headers, body: bodyOf(value, memory, environment) }
}

async function putKey(call: Call): Promise<Reply> {
  const { request, topic, key } = call
  const guards = guardsOf(call)
  const { maxMessageBytes } = await topic.view()
  const write = singleValue(request, await readBody(call, maxMessageBytes, topic.context.environment.clock))
  await topic.validate(key, write.values, write.headers)
  const receipt = await append(call, write, guards)
  return jsonReply(200, receiptsOf(receipt)[0], { etag: `"${receipt.version}"` })
}

async function deleteKey(call: Call): Promise<Reply> {
  const { topic, key } = call
  if (!topic.allowsTombstones) {
    const message = `Topic "${topic.name}" is defined without tombstones: true, so its consumers could not read a deletion.`
    throw new HttpError('METHOD_NOT_ALLOWED', message, { allow: 'GET, HEAD, PUT' })
  }
  await topic.validate(key, [null], {})
  await append(call, { values: [null], headers: {} }, guardsOf(call))
  return { status: 204, headers: {}, body: null }
}

async function append(
  { topic, key }: AnyCall,
  { values, headers }: Write,
  { id, version }: Guards,
): Promise<AppendReceipt> {
  const { clock } = topic.context.environment
  const deadlineMs = clock.monotonicMs() + REQUEST_TIMEOUT_MS
  const options = { id, headers, timeout: REQUEST_TIMEOUT_MS }
  if (version === undefined) return await topic.raw.append(key, values, options)
  for (;;) {
    const ifVersion = version === '*' ? (await topic.raw.get(key!, { linearizable: true }))?.version : version
    if (ifVersion === undefined)
      throw new VltavaError('CONDITION_FAILED', 'If-Match: * failed, because the key is absent.')
    try {
      return await topic.raw.append(key, values, { ...options, ifVersion })
    } catch (thrown) {
      if (!isConflict(thrown)) throw thrown
      if (version !== '*') throw new VltavaError('CONDITION_FAILED', thrown.message)
      if (clock.monotonicMs() >= deadlineMs)
        throw new HttpError('BUSY', 'The key changes too often. Try again.')
    }
  }
}

/** Its error is `definite` only if none of the records is stored. */
async function send(
  { topic, key }: AnyCall,
  { values, headers }: Write,
  delay: number | undefined,
): Promise<readonly (Receipt | string)[]> {
  const timeout = new AbortController()
  const timer = topic.context.environment.clock.setTimer(REQUEST_TIMEOUT_MS, () => timeout.abort())
  try {
    return await topic.raw.sendAll(
      values.map((value) => ({ key, value, headers })),
      { delay, signal: timeout.signal },
    )
  } finally {
    timer.cancel()
  }
}

function guardsOf({ request, key }: AnyCall): Guards {
  const id = request.headers.get('idempotency-key') ?? undefined
  const ifMatch = conditionOf(request, 'if-match')
  const ifNoneMatch = conditionOf(request, 'if-none-match')
  if (id === '') throw badRequest('Idempotency-Key is empty. Give it a value, or leave it out.')
  if (ifMatch === null && ifNoneMatch === null) return { id, version: undefined }
  if (key === null) throw badRequest('A condition needs the parameter "key".')
  if (ifMatch === null && ifNoneMatch === '*') return { id, version: null }
  const tag = ifNoneMatch === null ? /^(?:"([^"*]+)"|([^\s",]+))$/.exec(ifMatch!) : null
  if (tag !== null) return { id, version: tag[1] ?? tag[2] }
  throw badRequest('A write takes one condition: If-Match with one ETag or *, or If-None-Match: *.')
}

function delayOf(url: URL): number | undefined {
  const text = parameter(url, 'delay')
  const delayMs = text === null ? undefined : parseDurationMs(text)
  if (delayMs !== null && (delayMs ?? 0) <= TIMER_DELAY_MAX_MS) return delayMs
  throw badRequest(`The delay must be ${DURATION_FORMS}, and at most 366 days; got ${showValue(text)}.`)
}

function singleValue(request: Request, body: Uint8Array): Write {
  const type = contentTypeOf(request)
  const mediaType = mediaTypeOf(type ?? '')
  const value = mediaType === JSON_TYPE && body[0] === 0xef ? trimJson(body) : body
  if (mediaType === JSON_TYPE) parseJson(value, 'The body')
  return {
    values: [value],
    headers: type === null || mediaType === FORM_TYPE ? {} : { 'content-type': type },
  }
}

function splitLines({ memory }: AnyCall, body: Uint8Array): Uint8Array[] {
  const values: Uint8Array[] = []
  for (let start = 0, number = 1; start < body.length; number++) {
    const newline = body.indexOf(0x0a, start)
    const end = newline < 0 ? body.length : newline
    const line = trimJson(body.subarray(start, end))
    start = end + 1
    if (line.length === 0) continue
    parseJson(line, `Line ${number}`)
    if (values.push(line) > LINES_MAX)
      throw new HttpError(
        'BODY_TOO_LARGE',
        `The body has more than ${LINES_MAX} records. Send fewer at a time.`,
      )
  }
  memory.addNow(values.length * LINE_OVERHEAD_BYTES)
  return values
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
