import { createHash, createHmac, pbkdf2, pbkdf2Sync } from 'node:crypto'
import { promisify } from 'node:util'
import { HASH_BYTES, type Hashing } from '../../base/hashing.ts'

const OPENSSL_NAMES = { 'SHA-256': 'sha256', 'SHA-512': 'sha512' } as const

/** Only PBKDF2 is slow enough to run on the thread pool. */
export function createNodeHashing(): Hashing {
  return {
    digest: (hash, data) => Promise.resolve(createHash(OPENSSL_NAMES[hash]).update(data).digest()),
    hmac: (hash, key, text) => Promise.resolve(createHmac(OPENSSL_NAMES[hash], key).update(text).digest()),
    stretch: (hash, password, { salt, iterations }) =>
      promisify(pbkdf2)(password, salt, iterations, HASH_BYTES[hash], OPENSSL_NAMES[hash]),
  }
}

/** For the simulation: virtual time does not wait for the thread pool. */
export function createSyncHashing(): Hashing {
  return {
    ...createNodeHashing(),
    stretch: (hash, password, { salt, iterations }) =>
      Promise.resolve(pbkdf2Sync(password, salt, iterations, HASH_BYTES[hash], OPENSSL_NAMES[hash])),
  }
}
