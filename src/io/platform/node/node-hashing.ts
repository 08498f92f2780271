import { HASH_BYTES, type Hashing } from '../../../base/hashing.ts'
import { nodeCrypto, nodeUtil } from './builtins.ts'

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
