// Detects whether record bytes are JSON, MessagePack, text or binary, and formats them as text or hex.
import { printable, printableLine } from '../../../src/base/display.ts'
import { likelyMsgpack, msgpackText } from '../../../src/client/common/msgpack-text.ts'
import { isJson } from './exact-json.ts'
import { PREVIEW_DECODED_MAX_BYTES, PREVIEW_MAX_BYTES, SHOWN_MAX_CHARS } from './limits.ts'

export type Format = 'json' | 'msgpack' | 'text' | 'hex'

const DECODER = new TextDecoder('utf-8', { ignoreBOM: true })
const HEX_LINE_BYTES = 16

/** Decodes UTF-8; invalid bytes become U+FFFD. */
export function decodeUtf8(bytes: Uint8Array): string {
  return DECODER.decode(bytes)
}

export function encodeUtf8(text: string): Uint8Array {
  return new TextEncoder().encode(text)
}

export function toHex(bytes: Uint8Array, separator = ' '): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(separator)
}

/** @returns null unless the input is pairs of hex digits, optionally with whitespace and a 0x prefix. */
export function parseHex(text: string): Uint8Array | null {
  const digits = text.replace(/^\s*0x|\s/g, '')
  if (digits.length % 2 === 1 || /[^\da-f]/i.test(digits)) return null
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16))
}

function isReadable(text: string): boolean {
  return !/[^\P{Cc}\n\r\t]|\uFFFD/u.test(text)
}

export function isText(bytes: Uint8Array): boolean {
  return isReadable(decodeUtf8(bytes))
}

/** Returns the display formats that suit the bytes, best first. */
export function detectFormats(bytes: Uint8Array): readonly [Format, ...Format[]] {
  const decoded = msgpackText(bytes)
  if (decoded !== null) return decoded.isLikely ? ['msgpack', 'hex', 'text'] : ['hex', 'msgpack', 'text']
  const text = decodeUtf8(bytes)
  if (!isReadable(text)) return ['hex', 'text']
  return /^\s*[[{]/.test(text) && isJson(text) ? ['json', 'text', 'hex'] : ['text', 'hex']
}

/** Returns a one-line preview. The cost is independent of the record size. */
export function previewText(bytes: Uint8Array): string {
  const isCut = bytes.length > PREVIEW_MAX_BYTES
  const start = bytes.subarray(0, PREVIEW_MAX_BYTES)
  // Truncation may split a multi-byte character.
  const text = isCut ? decodeUtf8(start).replace(/\uFFFD$/, '') : decodeUtf8(start)
  const line = isReadable(text) ? printableLine(text.replace(/[\n\r\t]\s*/g, ' ')) : `0x${toHex(start, '')}`
  return isCut ? `${line}…` : line
}

/** Like `previewText`, but decodes MessagePack. Keys are not decoded, because a search takes them in hex. */
export function previewValueText(bytes: Uint8Array, wholeBytes = bytes.length): string {
  const start = bytes.subarray(0, PREVIEW_DECODED_MAX_BYTES)
  const json = likelyMsgpack(start, wholeBytes)
  if (json === null) return previewText(bytes)
  const isCut = start.length < wholeBytes || json.length > PREVIEW_MAX_BYTES
  return printableLine(json.slice(0, PREVIEW_MAX_BYTES).replace(/\p{Cs}$/u, '')) + (isCut ? '…' : '')
}

export function formatBytes(
  bytes: Uint8Array,
  format: Format,
): { readonly text: string; readonly isCut: boolean } {
  if (format === 'json') return { text: decodeUtf8(bytes), isCut: false }
  if (format === 'msgpack') return { text: msgpackText(bytes)!.json, isCut: false }
  const text = format === 'hex' ? hexDump(bytes) : decodeUtf8(bytes)
  return { text: printable(text.slice(0, SHOWN_MAX_CHARS)), isCut: text.length > SHOWN_MAX_CHARS }
}

function hexDump(bytes: Uint8Array): string {
  let dump = ''
  for (let at = 0; at < bytes.length && dump.length <= SHOWN_MAX_CHARS; at += HEX_LINE_BYTES) {
    const line = bytes.subarray(at, at + HEX_LINE_BYTES)
    const letters = String.fromCharCode(...line).replace(/[^ -~]/g, '.')
    dump += `${at.toString(16).padStart(6, '0')}  ${toHex(line).padEnd(HEX_LINE_BYTES * 3)} ${letters}\n`
  }
  return dump
}
