// Tells whether a schema's output still shows a text or a number of its input. One that only determines the output, as a password does its
// hash, is as hidden as one that is dropped, and must not be stored.
import { toBase64 } from '../../../base/bytes.ts'
import { isUint8Array } from '../../../base/type-checks.ts'
import type { Places } from './field-effects.ts'
import { timeMsOf } from './schema-trial.ts'

/** A flag or a code such as 'yes', 'CZ' or 404 is too short to be a secret, and often becomes a label. A hash or stars show otherwise. */
const SHORT_CODE = /^(?:\p{L}{0,3}|\d)$/u
const CODE_NUMBER_MAX = 999
const WORDS = /[\p{L}\d]+/gu

export function isMasked(value: unknown, output: Places): boolean {
  const shown = [...output.values()]
  if (typeof value === 'object' || typeof value === 'boolean' || value === undefined) return false
  if (shown.map(identityOf).includes(identityOf(value))) return false
  const text = [...output.keys(), ...shown.flatMap(spellingsOf)].join(' ').toLowerCase()
  const isBlanked = shown.some(isDigest) || /[*•]{2}/.test(text)
  if (typeof value !== 'string')
    return isBlanked ? !text.includes(`${value as number}`) : hidesDigits(Number(value), shown.join())
  const words = new Set(text.match(WORDS))
  const isShown = (word: string): boolean => words.has(word) || text.includes(word)
  return (isBlanked || !SHORT_CODE.test(value)) && !(value.toLowerCase().match(WORDS) ?? []).every(isShown)
}

/** Whether the text has three or more of a long number's last digits, or no digit. Anything else is taken for a conversion. */
function hidesDigits(value: number, text: string): boolean {
  const [all, some] = [value, text].map((one) => String(one).replace(/\D/g, '')) as [string, string]
  const isEnd = some.length > 2 && some !== all && all.endsWith(some)
  return value > CODE_NUMBER_MAX && (isEnd || !/\d|true|false/.test(text))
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
