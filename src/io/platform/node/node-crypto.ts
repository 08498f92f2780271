// Random numbers, MACs, digests and password hashing on node:crypto.
import { HASH_BYTES, type Hashing, type Mac } from '../../../base/cpu.ts'
import { type Random, randomFrom } from '../../../base/random.ts'
import { nodeCrypto, nodeUtil } from './node-modules.ts'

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

const OPENSSL_NAMES = { 'SHA-256': 'sha256', 'SHA-512': 'sha512' } as const

/** PBKDF2 runs on the thread pool; the other functions are fast enough to run synchronously. */
export function createNodeHashing(): Hashing {
  const { createHash, createHmac, pbkdf2 } = nodeCrypto()
  return {
    digest: (hash, data) => Promise.resolve(createHash(OPENSSL_NAMES[hash]).update(data).digest()),
    hmac: (hash, key, text) => Promise.resolve(createHmac(OPENSSL_NAMES[hash], key).update(text).digest()),
    stretch: (hash, password, { salt, iterations }) =>
      nodeUtil().promisify(pbkdf2)(password, salt, iterations, HASH_BYTES[hash], OPENSSL_NAMES[hash]),
  }
}

/** Runs PBKDF2 synchronously, for the simulation, whose virtual time cannot wait for the thread pool. */
export function createSyncHashing(): Hashing {
  const { pbkdf2Sync } = nodeCrypto()
  return {
    ...createNodeHashing(),
    stretch: (hash, password, { salt, iterations }) =>
      Promise.resolve(pbkdf2Sync(password, salt, iterations, HASH_BYTES[hash], OPENSSL_NAMES[hash])),
  }
}
