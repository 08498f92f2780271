// XXH64 with seed 0, the checksum of Zstandard frames (doc/xxhash_spec.md of Cyan4973/xxHash). The loop over the data works on
// pairs of 32-bit halves, because BigInt would allocate for each word; the few steps after it use BigInt.
import { viewOf } from '../../base/bytes.ts'

const PRIME_1 = 0x9e3779b185ebca87n
const PRIME_2 = 0xc2b2ae3d27d4eb4fn
const PRIME_3 = 0x165667b19e3779f9n
const PRIME_4 = 0x85ebca77c2b2ae63n
const PRIME_5 = 0x27d4eb2f165667c5n
const PRIME_1_HIGH = 0x9e3779b1 | 0
const PRIME_1_LOW = 0x85ebca87 | 0
const PRIME_2_HIGH = 0xc2b2ae3d | 0
const PRIME_2_LOW = 0x27d4eb4f

/** Four lanes take 8 bytes each in turn. */
const STRIPE_BYTES = 32

/** The low 32 bits of the hash, which is all that a Zstandard frame stores. */
export function xxhash64Low(bytes: Uint8Array): number {
  const view = viewOf(bytes)
  let at = bytes.length - (bytes.length % STRIPE_BYTES)
  let hash = (at === 0 ? PRIME_5 : hashStripes(view, at)) + BigInt(bytes.length)
  for (; at + 8 <= bytes.length; at += 8)
    hash = rotate(hash ^ scramble(view.getBigUint64(at, true)), 27n) * PRIME_1 + PRIME_4
  for (; at + 4 <= bytes.length; at += 4)
    hash = rotate(hash ^ (BigInt(view.getUint32(at, true)) * PRIME_1), 23n) * PRIME_2 + PRIME_3
  for (; at < bytes.length; at++) hash = rotate(hash ^ (BigInt(bytes[at]!) * PRIME_5), 11n) * PRIME_1
  hash = fold(fold(fold(hash, 33n) * PRIME_2, 29n) * PRIME_3, 32n)
  return Number(BigInt.asUintN(32, hash))
}

function hashStripes(view: DataView, end: number): bigint {
  const lanes = [PRIME_1 + PRIME_2, PRIME_2, 0n, -PRIME_1].map((seed, i) => hashLane(view, 8 * i, end, seed))
  let hash = [1n, 7n, 12n, 18n].reduce((sum, bits, i) => sum + rotate(lanes[i]!, bits), 0n)
  for (const lane of lanes) hash = (hash ^ scramble(lane)) * PRIME_1 + PRIME_4
  return hash
}

/** For each word of the lane: lane = rotate(lane + word * PRIME_2, 31) * PRIME_1. */
function hashLane(view: DataView, start: number, end: number, seed: bigint): bigint {
  let low = Number(BigInt.asIntN(32, seed)) | 0
  let high = Number(BigInt.asIntN(32, seed >> 32n)) | 0
  for (let at = start; at < end; at += STRIPE_BYTES) {
    const wordLow = view.getInt32(at, true)
    const sumLow = (low + Math.imul(wordLow, PRIME_2_LOW)) | 0
    const carry = Number(sumLow >>> 0 < low >>> 0)
    const sumHigh =
      (high + carry + productHigh(view.getInt32(at + 4, true), wordLow, PRIME_2_HIGH, PRIME_2_LOW)) | 0
    const rotatedLow = (sumLow << 31) | (sumHigh >>> 1)
    high = productHigh((sumHigh << 31) | (sumLow >>> 1), rotatedLow, PRIME_1_HIGH, PRIME_1_LOW)
    low = Math.imul(rotatedLow, PRIME_1_LOW)
  }
  return (BigInt(high) << 32n) | BigInt(low >>> 0)
}

/** Bits 32 to 63 of the product of two 64-bit numbers. */
function productHigh(aHigh: number, aLow: number, bHigh: number, bLow: number): number {
  const first = (Math.imul(aLow >>> 16, bLow & 0xffff) + (Math.imul(aLow & 0xffff, bLow & 0xffff) >>> 16)) | 0
  const second = (Math.imul(aLow & 0xffff, bLow >>> 16) + (first & 0xffff)) | 0
  const ofLows = Math.imul(aLow >>> 16, bLow >>> 16) + (first >>> 16) + (second >>> 16)
  return (ofLows + Math.imul(aLow, bHigh) + Math.imul(aHigh, bLow)) | 0
}

function scramble(word: bigint): bigint {
  return rotate(word * PRIME_2, 31n) * PRIME_1
}

function rotate(unbounded: bigint, bits: bigint): bigint {
  const word = BigInt.asUintN(64, unbounded)
  return BigInt.asUintN(64, word << bits) | (word >> (64n - bits))
}

function fold(unbounded: bigint, bits: bigint): bigint {
  const word = BigInt.asUintN(64, unbounded)
  return word ^ (word >> bits)
}
