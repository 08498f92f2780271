// Maps each key to its latest offset in bounded memory, for compaction (Kafka: SkimpyOffsetMap). It stores and compares whole
// keys, because a hash collision would lose the latest value of a key. An entry takes a slot of 16 bytes, plus its key and its length.
import { assert } from '../../base/assert.ts'
import type { Offset } from '../../model/ids.ts'
import { COMPACTION_KEY_MAX_BYTES } from '../../model/limits.ts'

export interface KeySlice {
  readonly bytes: Uint8Array
  readonly position: number
  readonly length: number
}

const HASH_SLOT_BYTES = 16
const KEY_CHUNK_BYTES = 1024 * 1024
const KEY_LENGTH_PREFIX_BYTES = 4
/** Linear probing gets slow above this load factor. */
const LOAD_FACTOR_MAX = 0.75
const HASH_SLOTS_MIN = 64

export class KeyMap {
  readonly #hashSeed: readonly [number, number]
  readonly #slotIndexMask: number
  readonly #keyCountMax: number
  readonly #keyChunksMax: number
  /**
   * The hash table, in one array so that a key touches one new memory page and costs one cache miss instead of three. Each slot
   * starts with two 32-bit words: the key's hash, and its address plus one (0 marks a free slot).
   */
  readonly #hashTableUint32View: Uint32Array
  /** A float64 view of the hash table; the second half of each slot holds the key's log offset. */
  readonly #hashTableFloat64View: Float64Array
  readonly #keyChunks: Uint8Array[] = []
  /** Bytes used in the last key chunk. Starts as full, so that the first key allocates a chunk. */
  #lastChunkUsedBytes = KEY_CHUNK_BYTES
  #count = 0

  /**
   * @param maxBytes for all keys and entries, 1 MiB or more; memory for keys is allocated as needed.
   * @param keysMax an upper bound on the number of keys, so that a small log gets a small table.
   * @param seed two secret random int32 values, so that clients cannot choose colliding keys (hash flooding).
   */
  constructor(maxBytes: number, keysMax: number, seed: readonly [number, number]) {
    assert(maxBytes >= KEY_CHUNK_BYTES, 'a key map has at least 1 MiB')
    // Half of the memory is for the table and half for the keys; both fill up together at keys of about 20 bytes.
    const slotsMax = maxBytes / 2 / HASH_SLOT_BYTES
    const wantedSlots = Math.min(slotsMax, Math.ceil(keysMax / LOAD_FACTOR_MAX) + 1)
    // A power of two, so that a mask gives the slot. It is at least `wantedSlots` if the memory allows that.
    const slots = 2 ** Math.floor(Math.log2(Math.max(HASH_SLOTS_MIN, Math.min(slotsMax, 2 * wantedSlots))))
    this.#hashSeed = seed
    this.#slotIndexMask = slots - 1
    this.#keyCountMax = Math.floor(slots * LOAD_FACTOR_MAX)
    this.#keyChunksMax = Math.max(1, Math.floor((maxBytes - slots * HASH_SLOT_BYTES) / KEY_CHUNK_BYTES))
    // The table never grows: rehashing millions of entries would block the event loop.
    const table = new ArrayBuffer(slots * HASH_SLOT_BYTES)
    this.#hashTableUint32View = new Uint32Array(table)
    this.#hashTableFloat64View = new Float64Array(table)
  }

  get count(): number {
    return this.#count
  }

  /** Stores the offset of a key, unless a higher one is known. Returns false, with nothing changed, if the map is full. */
  put(key: KeySlice, offset: Offset): boolean {
    const hash = halfSipHash(key, this.#hashSeed)
    const slot = this.#findHashSlot(hash, key)
    if (this.#hashTableUint32View[keyAddressFieldIndex(slot)] !== 0) {
      if (offset > this.#hashTableFloat64View[logOffsetFieldIndex(slot)]!)
        this.#hashTableFloat64View[logOffsetFieldIndex(slot)] = offset
      return true
    }
    if (this.#count === this.#keyCountMax) return false
    const address = this.#storeKeyBytes(key)
    if (address === null) return false
    this.#hashTableUint32View[hashFieldIndex(slot)] = hash
    this.#hashTableUint32View[keyAddressFieldIndex(slot)] = address + 1
    this.#hashTableFloat64View[logOffsetFieldIndex(slot)] = offset
    this.#count++
    return true
  }

  /** The highest offset of the key; -1 if unknown. */
  latestOffset(key: KeySlice): Offset {
    const slot = this.#findHashSlot(halfSipHash(key, this.#hashSeed), key)
    return this.#hashTableUint32View[keyAddressFieldIndex(slot)] === 0
      ? -1
      : this.#hashTableFloat64View[logOffsetFieldIndex(slot)]!
  }

  /** The slot of the key, or the free slot where it belongs. LOAD_FACTOR_MAX guarantees a free one. */
  #findHashSlot(hash: number, key: KeySlice): number {
    let slot = hash & this.#slotIndexMask
    const words = this.#hashTableUint32View
    while (words[keyAddressFieldIndex(slot)] !== 0) {
      if (words[hashFieldIndex(slot)] === hash && this.#isKeyAt(words[keyAddressFieldIndex(slot)]! - 1, key))
        return slot
      slot = (slot + 1) & this.#slotIndexMask
    }
    return slot
  }

  #isKeyAt(address: number, { bytes, position, length }: KeySlice): boolean {
    const chunk = this.#keyChunks[Math.floor(address / KEY_CHUNK_BYTES)]!
    const at = address % KEY_CHUNK_BYTES
    if (keyLengthAt(chunk, at) !== length) return false
    for (let i = 0; i < length; i++)
      if (chunk[at + KEY_LENGTH_PREFIX_BYTES + i] !== bytes[position + i]) return false
    return true
  }

  #storeKeyBytes({ bytes, position, length }: KeySlice): number | null {
    assert(length <= COMPACTION_KEY_MAX_BYTES, 'the key is too long for the key map')
    if (this.#lastChunkUsedBytes + KEY_LENGTH_PREFIX_BYTES + length > KEY_CHUNK_BYTES) {
      if (this.#keyChunks.length === this.#keyChunksMax) return null
      this.#keyChunks.push(new Uint8Array(KEY_CHUNK_BYTES))
      this.#lastChunkUsedBytes = 0
    }
    const chunk = this.#keyChunks[this.#keyChunks.length - 1]!
    const at = this.#lastChunkUsedBytes
    for (let i = 0; i < KEY_LENGTH_PREFIX_BYTES; i++) chunk[at + i] = length >>> (8 * i)
    for (let i = 0; i < length; i++) chunk[at + KEY_LENGTH_PREFIX_BYTES + i] = bytes[position + i]!
    this.#lastChunkUsedBytes += KEY_LENGTH_PREFIX_BYTES + length
    return (this.#keyChunks.length - 1) * KEY_CHUNK_BYTES + at
  }
}

function hashFieldIndex(slot: number): number {
  return slot * 4
}

function keyAddressFieldIndex(slot: number): number {
  return slot * 4 + 1
}

function logOffsetFieldIndex(slot: number): number {
  return slot * 2 + 1
}

function keyLengthAt(chunk: Uint8Array, at: number): number {
  return chunk[at]! | (chunk[at + 1]! << 8) | (chunk[at + 2]! << 16) | (chunk[at + 3]! << 24)
}

/** HalfSipHash-2-4 with 32-bit output: a keyed hash for hash tables with untrusted keys. */
export function halfSipHash(key: KeySlice, seed: readonly [number, number]): number {
  const { bytes, position, length } = key
  let v0 = seed[0]
  let v1 = seed[1]
  let v2 = 0x6c796765 ^ v0
  let v3 = 0x74656462 ^ v1
  const words = (length >>> 2) + 1
  for (let word = 0; word < words + 2; word++) {
    // The last word holds the length and the remaining bytes; two more iterations finalize the hash.
    let message = 0
    if (word < words - 1) {
      const at = position + 4 * word
      message = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)
    } else if (word === words - 1) {
      message = length << 24
      for (let i = 0; i < (length & 3); i++) message |= bytes[position + 4 * word + i]! << (8 * i)
    }
    if (word < words) v3 ^= message
    else if (word === words) v2 ^= 0xff
    for (let round = 0; round < 2; round++) {
      v0 = (v0 + v1) | 0
      v1 = ((v1 << 5) | (v1 >>> 27)) ^ v0
      v0 = (v0 << 16) | (v0 >>> 16)
      v2 = (v2 + v3) | 0
      v3 = ((v3 << 8) | (v3 >>> 24)) ^ v2
      v0 = (v0 + v3) | 0
      v3 = ((v3 << 7) | (v3 >>> 25)) ^ v0
      v2 = (v2 + v1) | 0
      v1 = ((v1 << 13) | (v1 >>> 19)) ^ v2
      v2 = (v2 << 16) | (v2 >>> 16)
    }
    if (word < words) v0 ^= message
  }
  return (v1 ^ v3) >>> 0
}
