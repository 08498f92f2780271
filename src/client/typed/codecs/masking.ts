// Tells whether a schema's output still shows a text or a number of its input. One that only determines the output, as a password does its
// hash, is as hidden as one that is dropped, and must not be stored.
import { toBase64 } from '../../../base/bytes.ts'
import { isUint8Array } from '../../../base/type-checks.ts'
import type { Places } from './field-effects.ts'
import { timeMsOf } from './schema-trial.ts'

/** A flag or a code such as 'yes', 'CZ' or 404 is too short to be a secret, and often becomes a label. */
const SHORT_CODE = /^(?:\p{L}{0,3}|\d)$/u
const CODE_NUMBER_MAX = 999
const WORDS = /[\p{L}\d]+/gu

export function isMasked(value: unknown, output: Places): boolean {
  const shown = [...output.values()]
  if (typeof value === 'object' || typeof value === 'boolean' || value === undefined) return false
  if (shown.map(identityOf).includes(identityOf(value))) return false
  const text = [...output.keys(), ...shown.flatMap(spellingsOf)].join(' ').toLowerCase()
  if (typeof value !== 'string' && shown.some(isDigest)) return !text.includes(`${value as number}`)
  if (typeof value !== 'string') return Number(value) > CODE_NUMBER_MAX && !/\d|true|false/.test(shown.join())
  const words = new Set(text.match(WORDS))
  const isShown = (word: string): boolean => words.has(word) || text.includes(word)
  return !SHORT_CODE.test(value) && !(value.toLowerCase().match(WORDS) ?? []).every(isShown)
}

export function isDigest(value: unknown): boolean {
  return isUint8Array(value) || (typeof value === 'string' && /[\w+/.]{24}/.test(value))
}

/** The same for the spellings of a text, a number or a time. */
export function identityOf(value: unknown): unknown {
  const timeMs = timeMsOf(value)
  if (!Number.isNaN(timeMs) && (typeof value !== 'string' || /^[-+\d.:TZ ]*$/.test(value))) return timeMs
  return String(value).trim().toLowerCase()
}

/** A schema may have decoded the value from one of these. */
function spellingsOf(value: unknown): string[] {
  if (typeof value === 'string') return [value, toBase64(new TextEncoder().encode(value))]
  if (!isUint8Array(value)) return [String(value)]
  const hex = Array.from(value, (byte) => byte.toString(16).padStart(2, '0')).join('')
  return [new TextDecoder().decode(value), toBase64(value), hex]
}
