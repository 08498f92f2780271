// Chooses the partition of a record with a key, as Kafka's default partitioner does.
import { assert } from '../../base/assert.ts'
import type { PartitionIndex } from '../../model/ids.ts'

const MURMUR2_SEED = 0x9747b28c
const MURMUR2_MULTIPLIER = 0x5bd1e995
const MURMUR2_SHIFT_BITS = 24

/** Kafka's `toPositive(murmur2(key)) % partitionsCount`. Adding partitions to a topic changes the result. */
export function partitionForKey(key: Uint8Array, partitionsCount: number): PartitionIndex {
  assert(partitionsCount > 0, 'a topic has at least one partition')
  return (murmur2(key) & 0x7fffffff) % partitionsCount
}

/** Little-endian MurmurHash2 with Kafka's seed, so that all clients agree on partitions. Returns a signed int32. */
export function murmur2(bytes: Uint8Array): number {
  const length = bytes.length
  const wordsEnd = length - (length % 4)
  let hash = MURMUR2_SEED ^ length
  for (let i = 0; i < wordsEnd; i += 4) {
    let word = bytes[i]! | (bytes[i + 1]! << 8) | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24)
    word = Math.imul(word, MURMUR2_MULTIPLIER)
    word ^= word >>> MURMUR2_SHIFT_BITS
    word = Math.imul(word, MURMUR2_MULTIPLIER)
    hash = Math.imul(hash, MURMUR2_MULTIPLIER) ^ word
  }
  if (wordsEnd < length) {
    for (let i = length - 1; i >= wordsEnd; i--) hash ^= bytes[i]! << (8 * (i - wordsEnd))
    hash = Math.imul(hash, MURMUR2_MULTIPLIER)
  }
  hash ^= hash >>> 13
  hash = Math.imul(hash, MURMUR2_MULTIPLIER)
  return hash ^ (hash >>> 15)
}
