// Hash functions for SCRAM authentication. They return promises because Web Crypto is asynchronous.

export type HashName = 'SHA-256' | 'SHA-512'

export const HASH_BYTES: Readonly<Record<HashName, number>> = { 'SHA-256': 32, 'SHA-512': 64 }

export interface Pbkdf2Params {
  readonly salt: Uint8Array
  readonly iterations: number
}

export interface Hashing {
  digest(hash: HashName, data: Uint8Array): Promise<Uint8Array>
  /** `text` is encoded as UTF-8. */
  hmac(hash: HashName, key: Uint8Array, text: string): Promise<Uint8Array>
  /** PBKDF2 with an output of one digest (`Hi` in RFC 5802). It takes milliseconds, so it runs off the event loop. */
  stretch(hash: HashName, password: string, pbkdf2: Pbkdf2Params): Promise<Uint8Array>
}
