// Programs in other languages write data that JavaScript values cannot hold exactly, such as 64-bit integers in JSON. Code that parses such
// bytes and encodes them again must not change that data unnoticed.
import { equalBytes } from '../../../base/bytes.ts'
import type { CodecDefinition } from './schema-codecs.ts'
import { trySerialize } from './schema-trial.ts'
import { leavesOf } from './value-paths.ts'

/** Matches the numbers that a double may not hold: those with about 16 digits or more. */
const LONG_NUMBER = /[\d.]{16}/
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g
/** Some languages print a double with this many digits, although fewer identify it. */
const DOUBLE_DIGITS_MAX = 17

/** Describes what would change if `result`, which was made from these bytes, took their place. Returns null if nothing would. */
export function findInexactData(
  format: CodecDefinition['format'],
  stored: Uint8Array,
  result: unknown,
): string | null {
  if (format.name === 'msgpack') {
    const repacked = trySerialize(format, format.parse(stored)) as Uint8Array | null
    if (repacked !== null && equalBytes(repacked, stored)) return null
    return 'the MessagePack has a part that this codec would write in another form, such as an integer key, a whole float or nanoseconds'
  }
  const text = format.name === 'json' ? new TextDecoder().decode(stored) : ''
  if (!LONG_NUMBER.test(text)) return null
  const returned = new Set(leavesOf(result).map(({ value }) => value))
  const rounded = text
    .match(STRING_OR_NUMBER)
    ?.find((token) => isRounded(token) && returned.has(Number(token)))
  return rounded === undefined ? null : `the number ${rounded} would be rounded`
}

function isRounded(token: string): boolean {
  if (token.startsWith('"') || String(Number(token)) === token) return false
  if (/^-?\d+$/.test(token)) return !Number.isSafeInteger(Number(token))
  return token.replace(/[eE].*|\D/g, '').replace(/^0+|0+$/g, '').length > DOUBLE_DIGITS_MAX
}
