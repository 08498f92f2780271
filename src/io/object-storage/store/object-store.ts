// The interface of an object store, which S3, a directory and an in-memory store implement. Callers may rely on two things only: a key
// changes as a whole, and a call that has resolved is visible to later calls. A call that rejects may still take effect, at any later time.
// So may an earlier attempt of a call that was retried and has resolved.

import type { Bytes } from '../../../base/bytes.ts'
import type { StoreAccess } from '../../../core/metadata/settings/current-settings.ts'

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
