// Tells whether a schema's output still shows a text or a number of its input. One that only determines the output, as a password does its
// hash, is as hidden as one that is dropped, and must not be stored. The tests are heuristics on the spelling of both values.
import { toBase64 } from '../../../base/bytes.ts'
import { groupBy } from '../../../base/collections.ts'
import { isDate, isUint8Array } from '../../../base/type-checks.ts'
import { type Places, timeMsOf } from './schema-trial.ts'

/** A flag or a code such as 'yes', 'CZ' or 404 is too short to be a secret, and often becomes a label. A hash or stars show otherwise. */
const SHORT_CODE = /^(?:[a-z]{0,3}|\d)$/i
const CODE_NUMBER_MAX = 999
/** These may contain a short text by chance. */
const FILLERS = /[\p{L}\d]{24,}|\b[\da-f]{12,}\b|redacted/giu
const CHANCE_LENGTH_MAX = 7

/**
 * Whether the output, given as its leaves, hides the value. '4242 4242 4242 4242' is masked in '**** 4242', but 'Ada Lovelace' is not in
 * `{ first: 'Ada', last: 'Lovelace' }`. The first rule that applies decides:
 * 1. Only a text or a number can be masked, and not if a leaf equals it apart from its spelling.
 * 2. Unless the output is *blanked* by a hash, stars or "redacted", `hidesDigits` judges a number, and a short code is not masked.
 * 3. The value is masked unless the output has all its letters and digits in a row, or each of its words.
 */
export function isMasked(value: unknown, output: Places): boolean {
  const shown = [...output.values()]
  if (typeof value === 'object' || typeof value === 'boolean' || value === undefined) return false
  if (value === '' || shown.map(identityOf).includes(identityOf(value))) return false
  const [given, text] = [`${value as string | number}`, shown.join()]
  const isBlanked = shown.some(isDigest) || /[*•]{2}|redacted/i.test(text)
  if (!isBlanked && typeof value !== 'string') return hidesDigits(Number(value), text)
  if (!isBlanked && SHORT_CODE.test(given)) return false
  const whole = wordsOf(given).join('')
  if (whole === '') return isBlanked && !text.includes(given)
  if (
    wordsOf(whole.length > CHANCE_LENGTH_MAX ? text : text.replace(FILLERS, ''))
      .join('')
      .includes(whole)
  )
    return false
  // A word of the output accounts for one word only, or the last group of 4242 4242 4242 4242 would show all four.
  const unused = groupBy(wordsOf([...output.keys(), ...shown.flatMap(spellingsOf)].join()), String)
  return !wordsOf(given).every((word) => unused.get(word)?.pop())
}

function wordsOf(text: string): string[] {
  return text.toLowerCase().match(/[\p{L}\d]+/gu) ?? []
}

/** Whether the text has three or more of a long number's last digits, or no digit. Anything else is taken for a conversion. */
function hidesDigits(value: number, text: string): boolean {
  const [all, some] = [value, text].map((one) => String(one).replace(/\D/g, '')) as [string, string]
  const isEnd = some.length > 2 && some !== all && all.endsWith(some)
  return value > CODE_NUMBER_MAX && (isEnd || !/\d|true|false/.test(text))
}

/** Whether the value has a type that schemas commonly parse from a text: a number, a bigint or a Date. */
export function isParsed(value: unknown): boolean {
  return /number|bigint/.test(typeof value) || isDate(value)
}

/** Whether the value looks like a hash: bytes, or a text with a long run of letters and digits. */
export function isDigest(value: unknown): boolean {
  return isUint8Array(value) || (typeof value === 'string' && /[\w+/.]{24}|(?=[a-z]*\d)\w{12}/i.test(value))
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
