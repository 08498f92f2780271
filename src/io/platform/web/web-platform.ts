// The clock, random numbers, hashing and checksums of browsers and Bun. Their globals are declared here, because the package compiles with
// Node's types.
import { type Clock, clampTimerDelayMs } from '../../../base/clock.ts'
import { type ChecksumsAndCodecs, HASH_BYTES, type Hashing } from '../../../base/cpu.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { type Random, randomBelow } from '../../../base/random.ts'

declare const performance: { now(): number }
declare function setTimeout(callback: () => void, delayMs: number): unknown
declare function clearTimeout(timeout: unknown): void
declare const crypto: { readonly subtle?: Subtle; getRandomValues(target: Uint8Array | Uint32Array): void }
declare const TextEncoder: new () => { encode(text: string): Uint8Array }
declare const TextDecoder: new (
  label: string,
  options: { readonly ignoreBOM: boolean },
) => { decode(bytes: Uint8Array): string }

interface Subtle {
  digest(hash: string, data: Uint8Array): Promise<ArrayBuffer>
  importKey(...args: ['raw', Uint8Array, string | object, false, string[]]): Promise<object>
  sign(algorithm: 'HMAC', key: object, data: Uint8Array): Promise<ArrayBuffer>
  deriveBits(algorithm: object, key: object, bits: number): Promise<ArrayBuffer>
}

/** In background tabs, browsers throttle timers to once a second or once a minute. */
export function createWebClock(): Clock {
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    setTimer(delayMs, callback) {
      const dueMs = performance.now() + clampTimerDelayMs(delayMs)
      // Browser timers may fire early because of rounding, but `Clock` guarantees at least the full delay.
      const fire = (): void => {
        const leftMs = dueMs - performance.now()
        if (leftMs > 0) timeout = setTimeout(fire, Math.ceil(leftMs))
        else callback()
      }
      let timeout = setTimeout(fire, Math.ceil(clampTimerDelayMs(delayMs)))
      return { cancel: () => clearTimeout(timeout) }
    },
    afterPendingIo(callback) {
      // Two timers: the first runs after the events that are already queued, the second after those that arrived meanwhile.
      let timeout = setTimeout(() => {
        timeout = setTimeout(callback, 0)
      }, 0)
      return { cancel: () => clearTimeout(timeout) }
    },
  }
}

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

/** Checksums and UTF-8. It imports no codec, so that a page can load those on demand. */
export function createWebChecksums(): Omit<ChecksumsAndCodecs, 'codec'> {
  const encoder = new TextEncoder()
  // `ignoreBOM` keeps a leading U+FEFF, so that strings round-trip unchanged.
  const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
  return {
    crc32c,
    encodeUtf8: (text) => encoder.encode(text),
    decodeUtf8: (bytes) => decoder.decode(bytes),
  }
}
