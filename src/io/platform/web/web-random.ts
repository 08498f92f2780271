import { type Random, randomBelow } from '../../../base/random.ts'

// Browser global, declared here because the package compiles with Node's types.
declare const crypto: { getRandomValues(target: Uint8Array | Uint32Array): void }

const POOL_LENGTH = 1024
/** The most that one `getRandomValues` call accepts (Web Cryptography API, section 10.1.1). */
const FILL_MAX_BYTES = 65_536

export function createWebRandom(): Random {
  const pool = new Uint32Array(POOL_LENGTH)
  let used = POOL_LENGTH
  const u32 = (): number => {
    if (used === POOL_LENGTH) {
      crypto.getRandomValues(pool)
      used = 0
    }
    return pool[used++]!
  }
  return {
    u32,
    below: (limit) => randomBelow(u32, limit),
    fill(target) {
      for (let start = 0; start < target.length; start += FILL_MAX_BYTES) {
        crypto.getRandomValues(target.subarray(start, start + FILL_MAX_BYTES))
      }
    },
  }
}
