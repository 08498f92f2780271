// The checks and errors that all implementations of ObjectStore share, so that they fail alike.
import { VltavaError } from '../../../model/errors.ts'
import type { ByteRange, StreamedBody } from './object-store.ts'
import { isValidKey } from './store-url.ts'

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
