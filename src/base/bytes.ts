// Byte helpers that avoid Buffer, so that they also run in browsers.

/** An alias for exported types: tsc would infer `Uint8Array<...>`, which TypeScript before 5.7 rejects. */
export type Bytes = Uint8Array

export function totalBytes(parts: readonly Uint8Array[]): number {
  let bytes = 0
  for (let i = 0; i < parts.length; i++) bytes += parts[i]!.length
  return bytes
}

/** Joins the parts; returns a single part uncopied. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array {
  if (parts.length === 1) return parts[0]!
  const joined = new Uint8Array(totalBytes(parts))
  let position = 0
  for (const part of parts) {
    joined.set(part, position)
    position += part.length
  }
  return joined
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}

export function equalNullableBytes(a: Uint8Array | null, b: Uint8Array | null): boolean {
  return a === null || b === null ? a === b : equalBytes(a, b)
}

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
}

const BASE64URL_ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'

/** base64url without padding (RFC 4648 section 5). */
export function toBase64Url(bytes: Uint8Array): string {
  // Join an array: concatenation would leave a V8 rope, which takes 350 bytes of heap per id instead of 40.
  const text: string[] = []
  for (let i = 0; i < bytes.length; i += 3) {
    const word = (bytes[i]! << 16) | ((bytes[i + 1] ?? 0) << 8) | (bytes[i + 2] ?? 0)
    const digits = Math.min(bytes.length - i, 3) + 1
    for (let d = 0; d < digits; d++) text.push(BASE64URL_ALPHABET[(word >>> (18 - 6 * d)) & 63]!)
  }
  return text.join('')
}

/** Decodes base64url that the caller has validated. */
export function fromBase64Url(text: string): Uint8Array {
  const bytes = new Uint8Array((text.length * 6) >> 3)
  let word = 0
  for (let i = 0; i < text.length; i++) {
    word = (word << 6) | BASE64URL_ALPHABET.indexOf(text[i]!)
    const bits = (i + 1) * 6
    if (i % 4 > 0) bytes[(bits >> 3) - 1] = word >> (bits & 7)
  }
  return bytes
}

/** base64 with padding (RFC 4648 section 4). */
export function toBase64(bytes: Uint8Array): string {
  return btoa(toByteString(bytes))
}

/** Decodes base64 that the caller has validated. */
export function fromBase64(text: string): Uint8Array {
  return fromBase64Url(text.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', ''))
}

export function isZero(bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = start; i < end; i++) if (bytes[i] !== 0) return false
  return true
}

/** The most bytes passed to one call of `String.fromCharCode`, because JavaScript engines limit the number of arguments. */
const STEP_BYTES = 4096

/** A string with one character for each byte, so that bytes can be the key of a Map. Such strings sort as their bytes do. */
export function toByteString(bytes: Uint8Array): string {
  if (bytes.length <= STEP_BYTES) return Reflect.apply(String.fromCharCode, null, bytes) as string
  let text = ''
  for (let at = 0; at < bytes.length; at += STEP_BYTES)
    text += toByteString(bytes.subarray(at, at + STEP_BYTES))
  return text
}

export function fromByteString(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0))
}
