// The pitfalls of Unicode's encodings. UTF-8 cannot hold a lone surrogate, which `slice` leaves when it cuts an emoji in half, and encoders
// replace it silently with U+FFFD. Windows tools and spreadsheets save text with a byte-order mark (BOM), often in UTF-16, so the encoding
// of a file must be found from its first bytes.

export const LONE_SURROGATE = 'UTF-8 cannot hold a lone surrogate; call toWellFormed()'

/** Whether the text has no lone surrogate. The native method takes constant time for Latin-1 text, but browsers before 2023 lack it. */
export function isWellFormed(text: string): boolean {
  return (text as { isWellFormed?(): boolean }).isWellFormed?.() ?? !/\p{Surrogate}/u.test(text)
}

export function toWellFormed(text: string): string {
  return text.replace(/\p{Surrogate}/gu, '\ufffd')
}

export type TextEncoding = 'UTF-8' | 'UTF-16LE' | 'UTF-16BE'

/** The encoding that the byte-order mark names; null if there is none. */
export function detectBom([first, second, third]: Uint8Array): TextEncoding | null {
  if (first === 0xff && second === 0xfe) return 'UTF-16LE'
  if (first === 0xfe && second === 0xff) return 'UTF-16BE'
  return first === 0xef && second === 0xbb && third === 0xbf ? 'UTF-8' : null
}

/** Detects UTF-16 by a byte-order mark or by alternating zero bytes at the start; otherwise assumes UTF-8. */
export function detectEncoding(bytes: Uint8Array): TextEncoding {
  const [first, second, third, fourth] = bytes
  if (first === 0 && second !== 0 && third === 0 && fourth !== 0 && fourth !== undefined) return 'UTF-16BE'
  if (first !== 0 && second === 0 && third !== 0 && fourth === 0) return 'UTF-16LE'
  return detectBom(bytes) ?? 'UTF-8'
}

/** Decodes a text file and strips its byte-order mark. Invalid bytes become U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return new TextDecoder(detectEncoding(bytes)).decode(bytes)
}
