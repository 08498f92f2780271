// The interface of an object store, which S3, a directory and an in-memory store implement, with the checks and errors that make them fail
// alike.
//
// Callers may rely on two things only: a key changes as a whole, and a call that has resolved is visible to later calls. A call that
// rejects may still take effect, at any later time. So may an earlier attempt of a call that was retried and has resolved.

import type { Bytes } from '../../../base/bytes.ts'
import type { StoreAccess } from '../../../core/metadata/settings/current-settings.ts'
import { VltavaError } from '../../../model/errors.ts'
import { isValidKey } from './store-url.ts'

export interface ObjectInfo {
  /** Relative to the store's URL. Keys consist of letters, digits and `-_./`. No part starts with a dot, and no key is also a directory. */
  readonly key: string
  readonly sizeBytes: number
}

export interface ByteRange {
  readonly position: number
  /** At least 1. */
  readonly length: number
  /**
   * A buffer of `length` bytes that receives the data and becomes the result. After a call that rejects, the store may still write to it.
   */
  readonly into?: Bytes | undefined
}

/** A body that is produced piece by piece, so that a large object is never in memory. A piece is valid until the next is requested. */
export interface StreamedBody {
  readonly sizeBytes: number
  /** From the store's `startChecksum`. It saves the store a pass over the pieces. */
  readonly checksum?: string | null
  /** May be called several times, for a checksum and for retries. Each call yields the same bytes, or throws. */
  pieces(purpose: 'checksum' | 'send'): AsyncIterable<Uint8Array>
}

/** The checksum that a store sends ahead of a body. Await each call before the next. */
export interface BodyChecksum {
  /** The bytes may be overwritten once this has resolved. */
  update(bytes: Uint8Array): Promise<void>
  /** Must be called once, also if the body is abandoned. Resolves to null if the computation was interrupted. */
  finish(): Promise<string | null>
}

export interface ObjectPage {
  /** In no particular order. A page can be empty although more follow. */
  readonly objects: readonly ObjectInfo[]
  /** With `shallow`: the prefixes one level down, each ending in `/`. */
  readonly directories: readonly string[]
  /** null on the last page. */
  readonly nextToken: string | null
}

export interface ListOptions {
  readonly token?: string | null
  readonly shallow?: boolean
}

/**
 * Every call settles within a deadline. A failure is a VltavaError that names the cause and contains no secret:
 * REMOTE_STORAGE_UNAVAILABLE if the store is unreachable or refuses, and REMOTE_OBJECT_DAMAGED if an object ends before a range.
 */
export interface ObjectStore {
  /** Contains no credentials. */
  readonly url: string
  /** Stores nothing if `pieces` throws, and then rejects with that error. */
  put(key: string, body: Uint8Array | StreamedBody): Promise<void>
  /** For a caller that reads a large body before its `put` anyway. Absent or null if the store needs no checksum. */
  startChecksum?(): BodyChecksum | null
  /** Resolves to exactly the requested bytes, which the caller owns; null only if the store says that the key does not exist. */
  get(key: string, range?: ByteRange): Promise<Bytes | null>
  head(key: string): Promise<ObjectInfo | null>
  /** Deleting a missing key succeeds. */
  delete(key: string): Promise<void>
  /** @param prefix empty, or ends in `/` */
  list(prefix: string, options?: ListOptions): Promise<ObjectPage>
  /** Rejects the calls in flight and all later ones. */
  close(): void
}

/**
 * Does no I/O. The endpoint and the credentials come from the node's settings, never from the URL.
 * @throws VltavaError INVALID_CONFIG if the URL is not supported.
 */
export type OpenObjectStore = (url: string, access: StoreAccess) => ObjectStore

/** A get without a range is for manifests and indexes. The limit keeps a foreign object from exhausting the memory. */
export const WHOLE_OBJECT_MAX_BYTES = 256 * 1024 * 1024

export const STORE_OPERATIONS = ['put', 'get', 'head', 'delete', 'list'] as const

export type StoreOperation = (typeof STORE_OPERATIONS)[number]

export function zeroPerOperation(): Record<StoreOperation, number> {
  return { put: 0, get: 0, head: 0, delete: 0, list: 0 }
}

/** Keys also come from manifests and requests, so a bad one is an error and not a bug. None may leave the store's prefix. */
export function checkKey(key: string): void {
  if (isValidKey(key)) return
  throw new VltavaError(
    'INVALID_ARGUMENT',
    `${JSON.stringify(key.slice(0, 300))} is not an object key: its parts must consist of letters, digits and -_. and must not start with a dot.`,
  )
}

export function checkPrefix(prefix: string): void {
  if (prefix === '') return
  if (!prefix.endsWith('/'))
    throw new VltavaError('INVALID_ARGUMENT', `The prefix ${JSON.stringify(prefix)} must end in a slash.`)
  checkKey(prefix.slice(0, -1))
}

export function unavailableError(url: string, problem: string): VltavaError {
  return new VltavaError('REMOTE_STORAGE_UNAVAILABLE', `Object store ${url}: ${problem}`)
}

/** The store works, and has refused this request: a retry is futile until its policy changes or a retention period ends. */
export function refusalError(url: string, problem: string): VltavaError {
  return Object.assign(unavailableError(url, problem), { isRefusal: true })
}

export function isRefusal(thrown: unknown): thrown is VltavaError {
  return thrown instanceof VltavaError && 'isRefusal' in thrown
}

/** For `catch`, where an object may stay because its bucket forbids deletions. */
export function ignoreRefusal(thrown: unknown): undefined {
  if (!isRefusal(thrown)) throw thrown
}

export function closedError(url: string): VltavaError {
  return unavailableError(url, 'the connection is closed, because the broker is stopping.')
}

export function shortObjectError(url: string, key: string, { position, length }: ByteRange): VltavaError {
  return new VltavaError(
    'REMOTE_OBJECT_DAMAGED',
    `The object ${url}/${key} has fewer than the expected ${position + length} bytes. Put back an intact copy of it.`,
  )
}

export function bodyBytes(body: Uint8Array | StreamedBody): number {
  return 'pieces' in body ? body.sizeBytes : body.length
}

/** The pieces of a body. Throws unless they add up to its size. */
export async function* checkedPieces(
  body: Uint8Array | StreamedBody,
  purpose: 'checksum' | 'send',
): AsyncGenerator<Uint8Array> {
  let leftBytes = bodyBytes(body)
  for await (const piece of 'pieces' in body ? body.pieces(purpose) : [body]) {
    leftBytes -= piece.length
    if (leftBytes < 0) break
    if (piece.length > 0) yield piece
  }
  if (leftBytes !== 0)
    throw new VltavaError('INVALID_ARGUMENT', `The body does not have its declared ${bodyBytes(body)} bytes.`)
}

/** Every object below the prefix, in no particular order. Only one page is in memory. */
export async function* listObjects(store: ObjectStore, prefix: string): AsyncGenerator<ObjectInfo> {
  let token: string | null = null
  do {
    const page = await store.list(prefix, { token })
    yield* page.objects
    token = page.nextToken
  } while (token !== null)
}

/** Whole pages, joined until they have at least `batchKeys` objects. */
export async function* listInBatches(
  store: ObjectStore,
  prefix: string,
  batchKeys: number,
): AsyncGenerator<ObjectInfo[]> {
  const objects: ObjectInfo[] = []
  let token: string | null = null
  do {
    const page = await store.list(prefix, { token })
    objects.push(...page.objects)
    token = page.nextToken
    if (objects.length >= batchKeys) yield objects.splice(0)
  } while (token !== null)
  if (objects.length > 0) yield objects
}

/** Runs a request, and may delay or repeat it. `sizeBytes` is 0 if the size of the response is small or unknown. */
type ReadRunner = <Result>(request: () => Promise<Result>, sizeBytes: number) => Promise<Result>

/**
 * Wraps a store so that its `get` and `head` go through `run`. If an object is shorter than the requested range, `run` does not see the
 * error, because no retry can fix it.
 */
export function withReadsThrough(store: ObjectStore, run: ReadRunner): ObjectStore {
  return {
    url: store.url,
    async get(key, range) {
      const request = (): Promise<Bytes | null | VltavaError> =>
        store.get(key, range).catch((error: unknown) => {
          if (error instanceof VltavaError && error.code === 'REMOTE_OBJECT_DAMAGED') return error
          throw error
        })
      const result = await run(request, range?.length ?? 0)
      if (result instanceof VltavaError) throw result
      return result
    },
    head: (key) => run(() => store.head(key), 0),
    put: (key, body) => store.put(key, body),
    delete: (key) => store.delete(key),
    list: (prefix, options) => store.list(prefix, options),
    close: () => store.close(),
  }
}
