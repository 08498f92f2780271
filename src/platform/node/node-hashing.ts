import { createHash, createHmac, pbkdf2, pbkdf2Sync } from 'node:crypto'
import { promisify } from 'node:util'
import { HASH_BYTES, type Hashing } from '../../base/hashing.ts'

const OPENSSL_NAMES = { 'SHA-256': 'sha256', 'SHA-512': 'sha512' } as const

/** PBKDF2 runs on the thread pool; the other functions are fast enough to run synchronously. */
export function createNodeHashing(): Hashing {
  return {
    digest: (hash, data) => Promise.resolve(createHash(OPENSSL_NAMES[hash]).update(data).digest()),
    hmac: (hash, key, text) => Promise.resolve(createHmac(OPENSSL_NAMES[hash], key).update(text).digest()),
    stretch: (hash, password, { salt, iterations }) =>
      promisify(pbkdf2)(password, salt, iterations, HASH_BYTES[hash], OPENSSL_NAMES[hash]),
  }
}

/** Runs PBKDF2 synchronously, for the simulation, whose virtual time cannot wait for the thread pool. */
export function createSyncHashing(): Hashing {
  return {
    ...createNodeHashing(),
    stretch: (hash, password, { salt, iterations }) =>
      Promise.resolve(pbkdf2Sync(password, salt, iterations, HASH_BYTES[hash], OPENSSL_NAMES[hash])),
  }
}
