// Reads the parameters and headers of a request to the HTTP interface for records, keys and streams. Whatever could be read in two ways is
// refused.

import { editDistance } from '../../base/parsing.ts'
import { showValue } from '../../client/common/options.ts'
import { parseBoundedJson } from '../../model/bounded-json.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Budgets, Reservation } from './budgets.ts'
import { HttpError, isStreamed, type Reply } from './reply.ts'
import type { ServedTopic } from './served-topic.ts'

/** A request that has been routed and authorized. */
export interface Call<Key extends string | null = string> {
  readonly request: Request
  readonly url: URL
  readonly topic: ServedTopic
  /** The key that was authorized; null for the whole topic. */
  readonly key: Key
  /** The user or token that the request counts for in `budgets`, the limits on memory and reads that all callers share. */
  readonly caller: string
  readonly budgets: Budgets
  /** Whether a framework has had the request before the handler. */
  readonly isMounted: boolean
  /** Holds the request's body until the response is ready. */
  readonly memory: Reservation
}

export type Methods<Key extends string | null = string> = ReadonlyMap<
  string,
  (call: Call<Key>) => Promise<Reply>
>

const CONTENT_TYPE_MAX_CHARACTERS = 256

/** Any producer can store a content type, so this admits only what a response header may hold. */
const CONTENT_TYPE_PATTERN = /^([\w!#$&^.+-]+\/[\w!#$&^.+-]+)[ \t]*(?:;[ -~]*)?$/

export const JSON_TYPE = 'application/json'
export const BINARY_TYPE = 'application/octet-stream'

export function badRequest(message: string): HttpError {
  return new HttpError('BAD_REQUEST', message)
}

/**
 * Returns a query parameter, or null if it is absent. It refuses an empty one, which is usually an unset variable, and must not turn into
 * the default.
 */
export function parameter(url: URL, name: string): string | null {
  if (url.search === '') return null
  const [value = null, ...others] = url.searchParams.getAll(name)
  if (others.length > 0) throw badRequest(`The parameter "${name}" is given more than once.`)
  if (value === '') throw badRequest(`The parameter "${name}" is empty. Give it a value, or leave it out.`)
  // URLSearchParams replaces invalid UTF-8, which would give different keys the same name.
  if (value?.includes('\ufffd')) decodeComponent(url.search)
  return value
}

export function decodeComponent(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw badRequest('The URL is not percent-encoded UTF-8. Write a percent sign as %25.')
  }
}

export function parseInteger(text: string, name: string): number {
  if (/^(?:0|[1-9]\d*)$/.test(text) && Number.isSafeInteger(Number(text))) return Number(text)
  throw badRequest(
    `${name} must be a whole number from 0, without a sign or leading zeros; got ${showValue(text)}.`,
  )
}

/** The type without its parameters and in lower case; null if the text is no content type. */
export function mediaTypeOf(contentType: string): string | null {
  if (contentType.length > CONTENT_TYPE_MAX_CHARACTERS) return null
  return CONTENT_TYPE_PATTERN.exec(contentType)?.[1]?.toLowerCase() ?? null
}

export function contentTypeOf({ headers }: Request): string | null {
  const contentType = headers.get('content-type') || null
  if (contentType === null || mediaTypeOf(contentType) !== null) return contentType
  throw badRequest(`Content-Type must be a type such as application/json, got ${showValue(contentType)}.`)
}

/**
 * Returns a conditional header, with the changes undone that compressing proxies make to an ETag. nginx makes the tag weak, and Caddy and
 * Apache append the coding, such as `-gzip`. No ETag of this handler ends like that.
 */
export function conditionOf({ headers }: Request, name: 'if-match' | 'if-none-match'): string | null {
  return headers.get(name)?.replace(/W\/(?=")|(?<=\w)(?:-(?:gzip|zstd|br|deflate))+(?="|$)/g, '') ?? null
}

export function isNotModified(request: Request, etag: string): boolean {
  return listsTag(conditionOf(request, 'if-none-match') ?? '', etag)
}

function listsTag(condition: string, etag: string | undefined): boolean {
  return condition.split(',').some((tag) => [etag, '*'].includes(tag.trim()))
}

/** Parses strict UTF-8 JSON. The result is only for checks. It must not be stored, because parsing rounds large numbers (HTTP-07). */
export function parseJson(bytes: Uint8Array, what: string): unknown {
  return parseBoundedJson(bytes, (problem) => badRequest(`${what} ${problem}`))
}

/** Removes a byte-order mark and the white space around a JSON text. */
export function trimJson(bytes: Uint8Array): Uint8Array {
  const isSpace = (byte: number | undefined): boolean =>
    byte === 0x20 || byte === 0x0a || byte === 0x0d || byte === 0x09
  let start = bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? 3 : 0
  let end = bytes.length
  while (isSpace(bytes[start])) start++
  while (end > start && isSpace(bytes[end - 1])) end--
  return bytes.subarray(start, end)
}

/** Obeys If-Match on a read. A response without an ETag matches only `*`. */
export function requireMatch(request: Request, reply: Reply): Reply {
  if (listsTag(conditionOf(request, 'if-match') ?? '*', reply.headers['etag'])) return reply
  if (isStreamed(reply.body)) reply.body.cancel()
  throw new VltavaError(
    'CONDITION_FAILED',
    'If-Match failed, because the response has another ETag, or none.',
  )
}

const WRITES = /^(?:POST|PUT|DELETE) /

/** Each row has a pattern for operations such as `PUT keys`, the headers and `?parameters` that they refuse, and the remedy. */
const REFUSALS: readonly (readonly [operations: RegExp, names: string, remedy: string])[] = [
  [/./, 'X-HTTP-Method-Override X-HTTP-Method X-Method-Override ?_method', 'Use that method itself.'],
  [WRITES, 'Content-Range Range ?offset', 'A write always applies to a whole value or stream.'],
  [WRITES, 'If-Unmodified-Since', 'Use If-Match with an ETag.'],
  [WRITES, 'Transfer-Encoding', 'Send the body uncompressed.'],
  [WRITES, '?partition', 'The key chooses the partition.'],
  [/^(?:PUT|DELETE|POST streams)/, '?delay', 'Only a POST to /records can be delayed.'],
  [/^(?:GET|HEAD) keys/, '?offset ?live', 'Read or follow the history of a key at /records?key=.'],
  [/^(?:PUT|DELETE|POST records)/, 'Stream-Seq Producer-Id Producer-Epoch Producer-Seq', 'POST to a stream.'],
  [
    /^(?:POST|PUT) (?!streams)/,
    'Stream-TTL Stream-Expires-At Stream-Closed Stream-Forked-From',
    'Use a stream.',
  ],
]

/** The parameters that an operation obeys, and whose absence is no error. */
const PARAMETERS: Readonly<Record<string, readonly string[]>> = {
  'POST records': ['key', 'delay'],
  'GET records': ['key', 'partition', 'offset', 'live'],
  'GET streams': ['offset', 'live'],
}

/**
 * Refuses the headers and parameters that a route does not obey, if ignoring them would give a wrong result. All others are ignored,
 * because proxies, caches and webhooks add their own.
 */
export function requireSupportedInputs(request: Request, url: URL, resource: string): void {
  const operation = `${request.method} ${resource}`
  const query = url.searchParams
  for (const [operations, names, remedy] of REFUSALS)
    for (const name of operations.test(operation) ? names.split(' ') : []) {
      const value = name.startsWith('?') ? query.get(name.slice(1)) : request.headers.get(name)
      if (value !== null && !isHarmless(name, value, request))
        throw badRequest(`${request.method} /${resource} does not take this "${name}". ${remedy}`)
    }
  for (const given of query.keys()) {
    const meant = PARAMETERS[operation]?.find((name) => isMisspelling(given.toLowerCase(), name))
    if (meant !== undefined && !query.has(meant))
      throw badRequest(`There is no parameter "${given}". Did you mean "${meant}"?`)
  }
}

function isHarmless(name: string, value: string, { method, headers }: Request): boolean {
  // If-Match takes precedence over a date (RFC 9110, 13.1.4).
  if (name === 'If-Unmodified-Since') return headers.has('if-match')
  // Servers undo no other transfer coding. An override that names the actual method changes nothing.
  return value.toUpperCase() === (name === 'Transfer-Encoding' ? 'CHUNKED' : method)
}

/**
 * Whether `given` is `name` with swapped letters, or with one letter more or fewer. A replaced letter or another first letter does not
 * count, because that makes other words, such as `decay` and `alive`.
 */
function isMisspelling(given: string, name: string): boolean {
  if (given[0] !== name[0] || Math.abs(given.length - name.length) > 1) return false
  const sorted = (text: string): string => text.split('').sort().join('')
  return given.length === name.length ? sorted(given) === sorted(name) : editDistance(given, name) === 1
}
