// All ids, jitter and election timeouts come from an injected `Random`, so that a seed reproduces a run.
import { toBase64Url } from './bytes.ts'

export interface Random {
  /** An integer in [0, 2^32). */
  u32(): number
  /** An integer in [0, limit). `limit` is 1 to 2^32. */
  below(limit: number): number
  fill(target: Uint8Array): void
}

/** Builds a `Random` from a source of 32-bit integers. */
export function randomFrom(u32: () => number): Random {
  return {
    u32,
    below: (limit) => randomBelow(u32, limit),
    fill(target) {
      for (let i = 0; i < target.length; i += 4) {
        let word = u32()
        for (let j = i; j < Math.min(i + 4, target.length); j++) {
          target[j] = word & 0xff
          word >>>= 8
        }
      }
    },
  }
}

/** An integer in [0, limit), without modulo bias. */
export function randomBelow(u32: () => number, limit: number): number {
  if (!Number.isInteger(limit) || limit < 1 || limit > 2 ** 32) {
    throw new RangeError(`below(limit): limit must be an integer from 1 to 2^32, got ${limit}`)
  }
  const unbiasedEnd = 2 ** 32 - (2 ** 32 % limit)
  let value = u32()
  while (value >= unbiasedEnd) value = u32()
  return value % limit
}

/** Chris Doty-Humphrey's sfc32 generator, seeded with the low 32 bits of `seed`. Not for secrets. */
export function seededRandom(seed: number): Random {
  let a = 0x9e3779b9
  let b = 0x243f6a88
  let c = seed >>> 0
  let counter = 1
  const next = (): number => {
    const sum = (((a + b) >>> 0) + counter) >>> 0
    counter = (counter + 1) >>> 0
    a = (b ^ (b >>> 9)) >>> 0
    b = (c + (c << 3)) >>> 0
    c = ((c << 21) | (c >>> 11)) >>> 0
    c = (c + sum) >>> 0
    return sum
  }
  for (let i = 0; i < 12; i++) next()
  return randomFrom(next)
}

export function randomBytes(random: Random, length: number): Uint8Array {
  const bytes = new Uint8Array(length)
  random.fill(bytes)
  return bytes
}

/** Random bytes as base64url. The default of 16 bytes gives 22 characters. */
export function randomId(random: Random, sizeBytes = 16): string {
  return toBase64Url(randomBytes(random, sizeBytes))
}
