// Keeps `topic.update()` from rounding stored JSON numbers. Programs in other languages write 64-bit integers and long decimals, which
// `JSON.parse` rounds. An update parses the whole value and writes it back, so such numbers are carried through it as text.
import { isRecord, JsonNumber, ownValue } from '../codecs/value-fingerprint.ts'

/** Matches the numbers that a double may not hold: those with about 16 digits or more, or with an exponent of three digits. */
const LONG_NUMBER = /[\d.]{16}|\d[eE][+-]?\d{3}/
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

export interface ExactJson {
  /** Has a `JsonNumber` in the place of each number that a double may not hold. */
  readonly value: unknown
  /** The text of each integer that `JSON.parse` rounds, by its rounded value. */
  readonly roundedIntegers: ReadonlyMap<number, string>
}

/** Returns null if `JSON.parse` loses nothing. */
export function parseExactJson(text: string): ExactJson | null {
  if (!LONG_NUMBER.test(text)) return null
  const roundedIntegers = new Map<number, string>()
  const quoted = text.replace(STRING_OR_NUMBER, (token) => {
    if (token.startsWith('"') || !LONG_NUMBER.test(token)) return token
    const number = Number(token)
    const isRounded = String(number) !== token
    if (isRounded && /^-?\d+$/.test(token)) roundedIntegers.set(number, token)
    // An exact large integer must stay distinct from a neighbor that is rounded to it.
    return isRounded || Math.abs(number) > Number.MAX_SAFE_INTEGER ? `"${token}"` : token
  })
  return quoted === text ? null : { value: withTexts(JSON.parse(text), JSON.parse(quoted)), roundedIntegers }
}

/** Walks two parses of the same JSON. Where `quoted` has a string in place of a number, the result has a `JsonNumber` of that text. */
function withTexts(parsed: unknown, quoted: unknown): unknown {
  if (typeof parsed === 'number' && typeof quoted === 'string') return new JsonNumber(quoted)
  if (Array.isArray(parsed)) return parsed.map((item, i) => withTexts(item, ownValue(quoted, i)))
  if (!isRecord(parsed)) return parsed
  return Object.fromEntries(
    Object.keys(parsed).map((key) => [key, withTexts(parsed[key], ownValue(quoted, key))]),
  )
}

/**
 * Like `JSON.stringify`, but writes each `JsonNumber` with its original digits. `JSON.stringify` must have accepted the value.
 * @returns the text. `rounded` is set to a stored integer if the text has only its rounded value.
 */
export function stringifyExactJson(
  value: unknown,
  { roundedIntegers }: ExactJson,
): { readonly text: string; readonly rounded: string | undefined } {
  // The replacer meets the numbers in the order in which they are written.
  const texts: (string | undefined)[] = []
  const written = JSON.stringify(value, function (this: Record<string, unknown>, key, part: unknown) {
    const given = this[key]
    if (given instanceof JsonNumber) {
      texts.push(given.text)
      return 0
    }
    if (Number.isFinite(part instanceof Number ? part.valueOf() : part)) texts.push(undefined)
    return part
  })
  let index = 0
  let rounded: string | undefined
  const text = written.replace(STRING_OR_NUMBER, (token) => {
    if (token.startsWith('"')) return token
    const exact = texts[index++]
    if (exact === undefined) rounded ??= roundedIntegers.get(Number(token))
    return exact ?? token
  })
  return { text, rounded }
}
