// An entry of the key index says where a key or an id occurs in the log (ADR 88). It has six 32-bit words:
//
//   0, 1  64 bits of the hash
//   2     8 more bits of the hash, and the upper 24 bits of the offset
//   3     the lower 29 bits of the offset, and 3 bits of flags
//   4, 5  the record's extent in its batch and its checksum, or 0
//
// So comparing the first four words orders entries by hash, and then by offset.
//
// An *id* is what a client gives an append, so that a repetition is recognized. An *erasure marker* is a tombstone that erases all earlier
// records of its key.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { HEADER_BYTES, readVarint } from '../../formats/record/batch-format.ts'
import type { Offset } from '../../model/ids.ts'
import { halfSipHash, type KeySlice } from '../log/key-map.ts'

export const ENTRY_WORDS = 6
export const HASH_SEED_WORDS = 12
export const TOMBSTONE_FLAG = 1
export const TRANSACTIONAL_FLAG = 2

const OFFSET_LOW_LIMIT = 2 ** 29

/** The 72-bit hash of a key or an id. `high` and `low` are signed 32-bit integers, which V8 does not allocate, and `extra` has 8 bits. */
export interface KeyHash {
  readonly high: number
  readonly low: number
  readonly extra: number
}

export interface KeyEntry {
  readonly offset: Offset
  readonly flags: number
  readonly extent: number
  readonly checksum: number
}

export interface KeyHasher {
  readonly seed: readonly number[]
  ofKey(key: KeySlice): KeyHash
  /** Hashes the id of an appended record. An id is scoped to its key, so the key's hash is mixed into the seed. */
  ofId(key: KeyHash | null, id: KeySlice): KeyHash
}

/** @param seed HASH_SEED_WORDS secret random words, so that clients cannot choose keys that collide */
export function keyHasher(seed: readonly number[]): KeyHasher {
  const pair = (index: number, key: KeyHash | null): [number, number] => [
    seed[2 * index]! ^ (key?.high ?? 0),
    seed[2 * index + 1]! ^ (key?.low ?? 0),
  ]
  const hash = (slice: KeySlice, pairs: readonly [number, number][]): KeyHash => ({
    high: halfSipHash(slice, pairs[0]!) | 0,
    low: halfSipHash(slice, pairs[1]!) | 0,
    extra: halfSipHash(slice, pairs[2]!) & 0xff,
  })
  const keyPairs = [pair(0, null), pair(1, null), pair(2, null)]
  return {
    seed,
    ofKey: (key) => hash(key, keyPairs),
    ofId: (key, id) => hash(id, [pair(3, key), pair(4, key), pair(5, key)]),
  }
}

/** Every erasure marker has an entry with this hash. */
export const ANY_ERASURE: KeyHash = { high: 0, low: 0, extra: 0 }

/** The erasure markers of a key have an entry with this hash, so that finding them takes no walk through its history. */
export function erasureHash({ high, low, extra }: KeyHash): KeyHash {
  return { high: ~high, low: ~low, extra }
}

export function sliceOf(bytes: Uint8Array): KeySlice {
  return { bytes, position: 0, length: bytes.length }
}

export function writeEntry(words: Int32Array, at: number, hash: KeyHash, entry: KeyEntry): void {
  words[at] = hash.high
  words[at + 1] = hash.low
  words[at + 2] = (hash.extra << 24) | Math.floor(entry.offset / OFFSET_LOW_LIMIT)
  words[at + 3] = (entry.offset << 3) | entry.flags
  words[at + 4] = entry.extent
  words[at + 5] = entry.checksum
}

export function readEntry(words: Int32Array, at: number): KeyEntry {
  return {
    offset: offsetAt(words, at),
    flags: words[at + 3]! & 7,
    extent: words[at + 4]!,
    checksum: words[at + 5]!,
  }
}

export function copyEntry(source: Int32Array, from: number, target: Int32Array, to: number): void {
  for (let word = 0; word < ENTRY_WORDS; word++) target[to + word] = source[from + word]!
}

export function offsetAt(words: Int32Array, at: number): Offset {
  return (words[at + 2]! & 0xffffff) * OFFSET_LOW_LIMIT + (words[at + 3]! >>> 3)
}

/** Negative if the entry's hash sorts before this one. */
export function compareToHash(words: Int32Array, at: number, hash: KeyHash): number {
  return words[at]! - hash.high || words[at + 1]! - hash.low || (words[at + 2]! >>> 24) - hash.extra
}

export function compareEntries(a: Int32Array, atA: number, b: Int32Array, atB: number): number {
  return (
    a[atA]! - b[atB]! ||
    a[atA + 1]! - b[atB + 1]! ||
    (a[atA + 2]! >>> 0) - (b[atB + 2]! >>> 0) ||
    (a[atA + 3]! >>> 0) - (b[atB + 3]! >>> 0)
  )
}

/** Stands in for the extent of a record that can be read only together with its batch. */
export const NO_EXTENT = 0

const LENGTH_BITS = 9
const LENGTH_UNIT_BYTES = 64

/**
 * A record's *extent* lets a lookup read it without its batch, which may be a thousand times larger. It has 23 bits for the position in the
 * batch, and 9 for the length, rounded up.
 *
 * The batch's checksum cannot verify a part of the batch, so the entry also has a checksum over the batch header and the record. That
 * checksum stops matching when compaction rewrites the batch.
 */
export function packExtent(position: number, sizeBytes: number): number {
  const units = Math.ceil(sizeBytes / LENGTH_UNIT_BYTES)
  return units < 1 << LENGTH_BITS && position < 1 << (32 - LENGTH_BITS)
    ? (position << LENGTH_BITS) | units
    : NO_EXTENT
}

export function extentPosition(extent: number): number {
  return extent >>> LENGTH_BITS
}

export function extentMaxBytes(extent: number): number {
  return (extent & ((1 << LENGTH_BITS) - 1)) * LENGTH_UNIT_BYTES
}

/**
 * Takes a batch header followed by the bytes of an extent, which can reach beyond the record. Returns the header and the record alone, or
 * null if they do not have the checksum.
 */
export function verifyExtent(
  bytes: Uint8Array,
  checksum: number,
  cpu: ChecksumsAndCodecs,
): Uint8Array | null {
  const length = { position: HEADER_BYTES, value: 0 }
  if (!readVarint(bytes, length, bytes.length) || length.value <= 0) return null
  const cut = bytes.subarray(0, length.position + length.value)
  return (cpu.crc32c(cut) | 0) === checksum ? cut : null
}
