// Takes a record's key and timestamp from the CSV columns or JSON fields that --key-field and --timestamp-field name.
import { isWellFormed } from '../../base/unicode.ts'
import { showValue } from '../../client/common/options.ts'
import { parseBoundedJson } from '../../model/bounded-json.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseTime } from '../terminal/text-options.ts'

export interface FieldOptions {
  readonly keyField?: string | undefined
  readonly timestampField?: string | undefined
  readonly emptyIsNull: boolean
  /** Receives what the user should know about how the input is read; the same note may come again and again. */
  readonly onNote: (note: string) => void
}

export interface RecordFields {
  /** undefined without --key-field. */
  readonly key: string | null | undefined
  readonly timestampMs: number | undefined
}

const LOCAL_TIME = /^\d{4}[-/]\d\d?[-/]\d\d?(?:[Tt\s][\s\d:.,]+)?$/
const LOCAL_TIME_NOTE =
  'Times without a zone are read in the time zone of this machine. Set TZ, as in TZ=UTC, for another.'
const LISTED_NAMES_MAX = 20

/** @throws UsageError if a field is empty or no time. `textOf` gives the text of a field. */
export function fieldsOf(
  { keyField, timestampField, emptyIsNull, onNote }: FieldOptions,
  textOf: (name: string) => string,
): RecordFields {
  const key = keyField === undefined ? undefined : textOf(keyField)
  if (key === '' && !emptyIsNull)
    throw new UsageError(
      `the key ${JSON.stringify(keyField)} is empty; --null sends such a record without a key`,
    )
  if (timestampField === undefined) return { key: key === '' ? null : key, timestampMs: undefined }
  const time = textOf(timestampField).trim()
  const timestampMs = parseTimestamp(time, timestampField)
  if (LOCAL_TIME.test(time)) onNote(LOCAL_TIME_NOTE)
  return { key: key === '' ? null : key, timestampMs }
}

function parseTimestamp(text: string, name: string): number {
  if (/^\d{9,10}\.\d+$/.test(text)) return Math.round(Number(text) * 1_000)
  // A time ago, such as 5m, would depend on when the file is read.
  const timeMs = /^(?:\d+$|\d{4}[-/])/.test(text) ? parseTime(text, 0) : null
  if (timeMs !== null) return timeMs
  throw new UsageError(
    `the timestamp ${JSON.stringify(name)} is ${showValue(text)}; write a time from 1970 on in the form 2026-12-10 09:30:00, or as seconds or milliseconds since 1970`,
  )
}

/**
 * Checks one value of the input, and returns it as the value of a record. Its text is kept, because parsing would round large numbers. Only
 * a value of several lines loses its indentation.
 * @throws UsageError if it is no JSON, or a field is wrong
 */
export function readJsonObject(
  bytes: Uint8Array,
  options: FieldOptions,
): RecordFields & { readonly value: string } {
  const json = parseBoundedJson(bytes, (problem) => new UsageError(`it ${problem}`))
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString().trim()
  const { key, timestampMs } = fieldsOf(options, (name) => {
    const field = fieldAt(json, name)
    if (typeof field === 'number' && !Number.isSafeInteger(field))
      return fieldAt(withNumbersAsText(text), name) as string
    if (field === null) return ''
    if (typeof field !== 'object' && isWellFormed(String(field))) return String(field)
    throw new UsageError(
      `the field ${JSON.stringify(name)} must be text or a number, got ${showValue(field)}`,
    )
  })
  return {
    key,
    timestampMs,
    value: text.includes('\n') ? replaceOutsideStrings(text, /\s+/, () => '') : text,
  }
}

function withNumbersAsText(json: string): unknown {
  return JSON.parse(replaceOutsideStrings(json, /-?\d[\d.eE+-]*/, (digits) => `"${digits}"`))
}

/** A pattern for a whole string would overflow its stack at a few million escapes. */
function replaceOutsideStrings(json: string, pattern: RegExp, replace: (match: string) => string): string {
  let isInString = false
  return json.replace(new RegExp(String.raw`\\.|"|${pattern.source}`, 'g'), (match) => {
    if (match === '"') isInString = !isInString
    return isInString || match === '"' ? match : replace(match)
  })
}

/** A name with dots is a path, unless the object has a field of that very name. */
function fieldAt(json: unknown, name: string): string | number | boolean | object | null {
  const has = (value: unknown, field: string): boolean =>
    typeof value === 'object' && value !== null && Object.hasOwn(value, field)
  let value = json
  for (const step of has(json, name) ? [name] : name.split('.')) {
    if (!has(value, step)) {
      const names = typeof value === 'object' && value !== null ? Object.keys(value) : []
      const others = names.length === 0 ? '' : `; there are ${listOfNames(names)}`
      throw new UsageError(`it has no field ${JSON.stringify(name)}${others}`)
    }
    value = (value as Readonly<Record<string, unknown>>)[step]
  }
  return value as string | number | boolean | object | null
}

export function listOfNames(names: readonly string[]): string {
  const listed = names.slice(0, LISTED_NAMES_MAX).map((name) => showValue(name))
  return `${listed.join(', ')}${names.length > listed.length ? ` and ${names.length - listed.length} more` : ''}`
}
