// Reads the parameters and headers of a request to the HTTP interface for records, keys and streams. Whatever could be read in two ways is
// refused.

import { showValue } from '../../client/common/options.ts'
import { parseBoundedJson } from '../../model/bounded-json.ts'
import type { Budgets, Reservation } from './budgets.ts'
import { HttpError, type Reply } from './reply.ts'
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

export function listsTag(condition: string, etag: string | undefined): boolean {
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
