import { HASH_BYTES, type Hashing } from '../../../base/hashing.ts'

interface Subtle {
  digest(hash: string, data: Uint8Array): Promise<ArrayBuffer>
  importKey(...args: ['raw', Uint8Array, string | object, false, string[]]): Promise<object>
  sign(algorithm: 'HMAC', key: object, data: Uint8Array): Promise<ArrayBuffer>
  deriveBits(algorithm: object, key: object, bits: number): Promise<ArrayBuffer>
}

// Browser globals, declared here because the package compiles with Node's types.
declare const crypto: { readonly subtle?: Subtle }
declare const TextEncoder: new () => { encode(text: string): Uint8Array }

/** @returns null outside a secure context (plain HTTP other than localhost), where `crypto.subtle` is missing. */
export function createWebHashing(): Hashing | null {
  const { subtle } = crypto
  if (subtle === undefined) return null
  const encoder = new TextEncoder()
  return {
    digest: async (hash, data) => new Uint8Array(await subtle.digest(hash, data)),
    async hmac(hash, key, text) {
      const imported = await subtle.importKey('raw', key, { name: 'HMAC', hash }, false, ['sign'])
      return new Uint8Array(await subtle.sign('HMAC', imported, encoder.encode(text)))
    },
    async stretch(hash, password, { salt, iterations }) {
      const key = await subtle.importKey('raw', encoder.encode(password), 'PBKDF2', false, ['deriveBits'])
      const algorithm = { name: 'PBKDF2', hash, salt, iterations }
      return new Uint8Array(await subtle.deriveBits(algorithm, key, HASH_BYTES[hash] * 8))
    },
  }
}
