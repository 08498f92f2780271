// Parsers for the values of command-line options. Each throws a UsageError that names the option and says what is allowed.

import { calendarTimeMs } from '../../base/parsing.ts'
import { parseDurationMs, type QuantityUnit, readQuantity, unroundedDurationMs } from '../../base/units.ts'
import { withPlainNumbers } from '../../client/common/config-text.ts'
import type { ReadFrom } from '../../client/reads/replica-choice.ts'
import { COMPRESSION_TYPES, type CompressionType } from '../../formats/record/batch-format.ts'
import { timerIdValidationError } from '../../model/timers.ts'
import { UsageError } from './terminal.ts'

const ESCAPES: Readonly<Record<string, number>> = { n: 10, t: 9, r: 13, '0': 0, '\\': 92 }

/** Parses a delimiter into UTF-8 bytes, supporting the usual backslash escapes and \xHH. */
export function parseDelimiter(text: string, option: string): Uint8Array {
  const bytes: number[] = []
  const encoder = new TextEncoder()
  for (let i = 0; i < text.length; ) {
    if (text[i] !== '\\') {
      const character = String.fromCodePoint(text.codePointAt(i)!)
      bytes.push(...encoder.encode(character))
      i += character.length
      continue
    }
    // As in kcat and printf, digits after \0 are octal. Whatever else kcat would read as a number is refused.
    const [written, hex, octal] =
      /^\\(?:x([\da-fA-F]{2})|(0[0-3]?[0-7]{1,2})(?![0-7])|0(?!\d|x[\da-fA-F])|[^0])/.exec(
        text.slice(i, i + 6),
      ) ?? []
    const digits = hex ?? octal
    const byte =
      digits === undefined ? ESCAPES[written?.[1] ?? ''] : Number.parseInt(digits, hex === undefined ? 8 : 16)
    if (byte === undefined)
      throw new UsageError(
        `${option}: ${JSON.stringify(text)} has an unknown escape; use \\n \\t \\r \\0 \\\\, \\xHH or an octal one such as \\037`,
      )
    bytes.push(byte)
    i += written!.length
  }
  if (bytes.length === 0) throw new UsageError(`${option}: must not be empty`)
  return Uint8Array.from(bytes)
}

export type StartPosition =
  | 'beginning'
  | 'end'
  | { readonly offset: number }
  | { readonly last: number }
  | { readonly timestampMs: number }

/** The names that kcat, rpk and Kafka's tools use for the start and end of a log. */
const START_POSITION_ALIASES: Readonly<Record<string, 'beginning' | 'end'>> = {
  beginning: 'beginning',
  earliest: 'beginning',
  start: 'beginning',
  end: 'end',
  latest: 'end',
}

/** Parses beginning | end | <offset> | -<last N> | @<time>. A relative time counts back from `nowMs`. */
export function parseFrom(text: string, nowMs: number, option = '--from'): StartPosition {
  const alias = Object.hasOwn(START_POSITION_ALIASES, text.toLowerCase())
    ? START_POSITION_ALIASES[text.toLowerCase()]
    : undefined
  if (alias !== undefined) return alias
  if (/^\d+$/.test(text) && Number.isSafeInteger(Number(text))) return { offset: Number(text) }
  if (/^-\d+$/.test(text) && Number.isSafeInteger(Number(text)) && text !== '-0')
    return { last: -Number(text) }
  if (text.startsWith('@')) {
    const timestampMs = parseTime(text.slice(1), nowMs)
    if (timestampMs !== null) return { timestampMs }
  }
  throw new UsageError(
    `${option}: must be beginning, end, an offset, -N for the last N records, or @TIME, got ${JSON.stringify(text)}; TIME is ${TIME_FORMATS_HELP}`,
  )
}

interface IntegerOption {
  readonly option: string
  readonly min: number
  readonly max: number
}

export function parseInteger(text: string, spec: IntegerOption): number {
  const value = /^-?\d+$/.test(text) ? Number(text) : Number.NaN
  if (Number.isSafeInteger(value) && value >= spec.min && value <= spec.max) return value
  throw new UsageError(
    `${spec.option}: must be an integer from ${spec.min} to ${spec.max}, got ${JSON.stringify(text)}`,
  )
}

export function parseOptionalInteger(text: string | undefined, spec: IntegerOption): number | null {
  return text === undefined ? null : parseInteger(text, spec)
}

/** Parses a flag that counts milliseconds or bytes: a plain number, or one with a unit such as `30s` or `64MiB`. */
export function parseQuantity(text: string, spec: IntegerOption & { readonly unit: QuantityUnit }): number {
  // A fraction of a millisecond is accepted and rounded, because latencies are printed that way.
  const roundedMs = spec.unit === 'ms' ? parseDurationMs(text) : null
  if (roundedMs !== null && roundedMs >= spec.min && roundedMs <= spec.max) return roundedMs
  const read = readQuantity(text, spec.unit, spec)
  if ('problem' in read) throw new UsageError(`${spec.option}: ${read.problem}`)
  return read.value
}

/** Parses a node id or a partition index. */
export function parseId(text: string, option: string): number {
  return parseInteger(text, { option, min: 0, max: 2 ** 31 - 1 })
}

export function checkTimerId(id: string): void {
  const problem = timerIdValidationError(id, Buffer.byteLength(id))
  if (problem !== null) throw new UsageError(problem)
}

/** Parses different node ids, given as `1 2 3` or as `1,2,3`. */
export function parseNodeIds(texts: readonly string[], option: string): readonly number[] {
  const parts = texts
    .join(',')
    .trim()
    .split(/[\s,]+/)
  const ids = parts.map((part) => parseId(part, option))
  const repeated = ids.find((id, i) => ids.indexOf(id) !== i)
  if (repeated !== undefined)
    throw new UsageError(`${option}: names node ${repeated} twice; name each node once`)
  return ids
}

export function parseReadFrom(given: string): ReadFrom {
  if (given === 'leader' || given === 'any') return given
  if (/^\d{1,10}$/.test(given) && Number(given) < 2 ** 31) return Number(given)
  throw new UsageError(`--read-from: must be leader, any or a broker id, got ${JSON.stringify(given)}`)
}

/** Splits comma-separated lists. Use only for names that cannot contain a comma. */
export function splitCommas(lists: readonly string[] = []): readonly string[] {
  return lists.flatMap((list) => list.split(',').map((name) => name.trim()))
}

export function parsePair(text: string, option: string): { readonly name: string; readonly value: string } {
  const at = text.indexOf('=')
  if (at < 1) throw new UsageError(`${option}: must be name=value, got ${JSON.stringify(text)}`)
  return { name: text.slice(0, at), value: text.slice(at + 1) }
}

/** Parses repeated `name=value` configs, and converts durations and sizes to plain numbers. */
export function parseConfigs(texts: readonly string[], option: string): Readonly<Record<string, string>> {
  const pairs = texts.map((text) => parsePair(text, option))
  return withPlainNumbers(Object.fromEntries(pairs.map(({ name, value }) => [name, value])))
}

export function parseDuration(
  text: string,
  spec: { readonly option: string; readonly minMs: number; readonly maxMs: number },
): number {
  const ms = parseDurationMs(text)
  if (ms !== null && ms >= spec.minMs && ms <= spec.maxMs) return ms
  throw new UsageError(
    `${spec.option}: must be a time such as 500ms, 60s, 2m or 1h, from ${spec.minMs / 1_000} s to ${spec.maxMs / 1_000} s, got ${JSON.stringify(text)}`,
  )
}

export const COMPRESSION_OPTION = [
  '-z, --compression <codec>',
  `the compression codec: ${COMPRESSION_TYPES.join(', ')}`,
  'none',
] as const

export function parseCompression(text: string): CompressionType {
  const compression = COMPRESSION_TYPES.find((type) => type === text)
  if (compression !== undefined) return compression
  throw new UsageError(
    `--compression: must be one of ${COMPRESSION_TYPES.join(', ')}, got ${JSON.stringify(text)}`,
  )
}

/** -1 means all, as in Kafka. */
export function parseAcks(text: string): 'all' | 1 | 0 {
  if (text === 'all' || text === '-1') return 'all'
  if (text === '1') return 1
  if (text === '0') return 0
  throw new UsageError(`--acks: must be all, 1 or 0, got ${JSON.stringify(text)}`)
}

/** Matches ignoring case, - and _, so DescribeConfigs and DESCRIBE_CONFIGS both mean describe-configs. */
export function parseChoice<const Choice extends string>(
  text: string,
  choices: readonly Choice[],
  option: string,
): Choice {
  const letters = (name: string): string => name.toLowerCase().replaceAll(/[-_]/g, '')
  const choice = choices.find((one) => letters(one) === letters(text))
  if (choice !== undefined) return choice
  throw new UsageError(`${option}: must be one of ${choices.join(', ')}, got ${JSON.stringify(text)}`)
}

export function parsePartitionName(name: string): { readonly topic: string; readonly partition: number } {
  const at = name.lastIndexOf('/')
  if (at < 1) {
    throw new UsageError(`name the partition as topic/number, such as orders/0, got ${JSON.stringify(name)}`)
  }
  return { topic: name.slice(0, at), partition: parseId(name.slice(at + 1), 'the partition behind the /') }
}

export const ABSOLUTE_TIME_FORMATS_HELP =
  'a date or time (2026-12-10, 2026-12-10T09:30, 2026-12-10 09:30:00Z; local without a zone) or seconds or milliseconds since 1970'
export const TIME_FORMATS_HELP = `a time ago (90s, 15m, 2h, 3d), ${ABSOLUTE_TIME_FORMATS_HELP}`

const DATE_TIME_PATTERN =
  /^(\d{4})([-/])(\d\d?)\2(\d\d?)(?:(?:[Tt]|\s+)(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?\s*([Zz]|UTC|GMT|[+-](?:[01]\d|2[0-3])(?::?[0-5]\d)?)?)?$/

/** Returns Unix milliseconds, or null if the text is no time. A relative time counts back from `nowMs`, and one without a zone is local. */
export function parseTime(text: string, nowMs: number): number | null {
  const given = text.trim()
  if (/^\d+$/.test(given)) return parseUnixTime(given)
  const dateTime = DATE_TIME_PATTERN.exec(given)
  if (dateTime !== null) return dateTimeMs(dateTime)
  const agoMs = unroundedDurationMs(given)
  return agoMs === null ? null : Math.max(0, nowMs - Math.round(agoMs))
}

/** Parses a Unix timestamp, inferring seconds, milliseconds, microseconds or nanoseconds from its magnitude. */
function parseUnixTime(digits: string): number | null {
  const value = Number(digits)
  // Up to 8 digits are probably a duration without a unit or a date such as 20261210, so reject them, except for 0.
  if ((value > 0 && digits.length <= 8) || isCompactDate(digits)) return null
  if (value < 1e11) return value * 1_000
  if (value < 1e14) return value
  if (value < 1e17) return Math.floor(value / 1e3)
  return value < 1e20 ? Math.floor(value / 1e6) : null
}

/** Detects dates such as 202612100930 or 20261210093000, which as timestamps would mean 1976 and 2612. */
function isCompactDate(digits: string): boolean {
  const match = /^((?:19|20)\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(?:(\d\d)(?:\d{3})?)?$/.exec(digits)
  return match !== null && calendarTimeMs(match.slice(1).map((part) => Number(part ?? 0))) !== null
}

/** Runs for every row of a file with timestamps, so it makes few objects. */
function dateTimeMs(match: RegExpExecArray): number | null {
  const at = (group: number): number => Number(match[group] ?? 0)
  const parts = [at(1), at(3), at(4), at(5), at(6), at(7)] as const
  const zone = match[9]
  const zonedMs = calendarTimeMs(parts, zone)
  if (zonedMs === null) return null
  const [year, month, day, hour, minute, second] = parts
  const wholeMs =
    zone === undefined ? new Date(year, month - 1, day, hour, minute, second).getTime() : zonedMs
  const timeMs = wholeMs + Number((match[8] ?? '').padEnd(3, '0').slice(0, 3))
  return timeMs >= 0 ? timeMs : null
}
