import type { Mac } from '../../../base/cpu.ts'
import { type Random, randomFrom } from '../../../base/random.ts'
import { nodeCrypto } from './builtins.ts'

/** Random integers are fetched in bulk, because each call to the system generator costs about 0.5 us. */
const RANDOM_POOL_LENGTH = 1024

export function createNodeRandom(): Random {
  const pool = new Uint32Array(RANDOM_POOL_LENGTH)
  let used = RANDOM_POOL_LENGTH
  const u32 = (): number => {
    if (used === RANDOM_POOL_LENGTH) {
      nodeCrypto().randomFillSync(pool)
      used = 0
    }
    return pool[used++]!
  }
  return { ...randomFrom(u32), fill: (target) => void nodeCrypto().randomFillSync(target) }
}

export function createNodeMac(): Mac {
  const { createHmac, timingSafeEqual } = nodeCrypto()
  return {
    hmacSha256: (key, data) => createHmac('sha256', key).update(data).digest(),
    // timingSafeEqual throws on different lengths. The length is not secret: both sides are digests.
    equal: (a, b) => a.length === b.length && timingSafeEqual(a, b),
  }
}

export interface Digest {
  update(text: string): void
  /** The hex digest of the input so far; `update` may be called again. */
  current(): string
}

export function createNodeDigest(): Digest {
  const hash = nodeCrypto().createHash('sha256')
  return {
    update: (text) => void hash.update(text),
    current: () => hash.copy().digest('hex'),
  }
}
