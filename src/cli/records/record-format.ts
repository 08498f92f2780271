// The format strings of `consume -f`: those of kcat, and the everyday ones of rpk.
import { printable } from '../../base/display.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseDelimiter } from '../terminal/text-options.ts'

/** Escapes record data for output. Not applied to the literal text of the format string. */
type EscapeBytes = (bytes: Uint8Array) => Uint8Array
type FormatPart = (record: ConsumerRecord, nullText: NullText, escaper: EscapeBytes) => Uint8Array

export const noEscaping: EscapeBytes = (bytes) => bytes

/** Escapes for a TTY: control characters except tab are escaped, and invalid UTF-8 becomes U+FFFD. */
export const printableBytes: EscapeBytes = (bytes) =>
  Buffer.from(printable(Buffer.from(bytes).toString()).replaceAll('\n', '\\u000a'))

const NO_BYTES = new Uint8Array(0)
const NULL_BYTES = Buffer.from('NULL')

/** When NULL is printed for a key or value. kcat's -Z prints it for an empty one too. */
type NullText = 'never' | 'for null' | 'also for empty'

export function orNull(bytes: Uint8Array | null, nullText: NullText = 'never'): Uint8Array {
  if (nullText === 'never') return bytes ?? NO_BYTES
  return bytes === null || (bytes.length === 0 && nullText === 'also for empty') ? NULL_BYTES : bytes
}

const textBytes = (value: string | number): Uint8Array => Buffer.from(String(value))
/** Formats the length of a key or value; -1 for null, as in kcat. */
const lengthOf = (bytes: Uint8Array | null): Uint8Array => textBytes(bytes === null ? -1 : bytes.length)

type Placeholder = (record: ConsumerRecord, nullText: NullText) => Uint8Array

const PLACEHOLDERS: Readonly<Record<string, Placeholder>> = {
  s: ({ value }, nullText) => orNull(value, nullText),
  S: ({ value }) => lengthOf(value),
  k: ({ key }, nullText) => orNull(key, nullText),
  K: ({ key }) => lengthOf(key),
  t: ({ topic }) => textBytes(topic),
  p: ({ partition }) => textBytes(partition),
  o: ({ offset }) => textBytes(offset),
  T: ({ timestampMs }) => textBytes(timestampMs),
  h: ({ headers }, nullText) =>
    Buffer.concat(
      headers.flatMap(({ key, value }, i) => [
        textBytes(`${i === 0 ? '' : ','}${key}=`),
        value ?? orNull(null, nullText),
      ]),
    ),
  '%': () => textBytes('%'),
}

/** A format with one of these is written for rpk, where `%T`, `%K` and a `{` after a placeholder mean something else than in kcat. */
const RPK_PLACEHOLDERS: Readonly<Record<string, Placeholder>> = {
  v: ({ value }, nullText) => orNull(value, nullText),
  V: ({ value }) => textBytes(value?.length ?? 0),
  d: ({ timestampMs }) => textBytes(timestampMs),
  e: ({ leaderEpoch }) => textBytes(leaderEpoch),
  H: ({ headers }) => textBytes(headers.length),
  '{': () => textBytes('{'),
  '}': () => textBytes('}'),
}

/** Splits a format into placeholders and literal text. In `RPK_PIECES`, a placeholder includes its modifier, as in `%v{hex}`. */
const PIECES = /%.?|[^%]+/gs
const RPK_PIECES = /%[a-z]\{[^}]*\}?|%.?|[^%]+/gis

const isRpkFormat = (format: string): boolean =>
  (format.match(PIECES) ?? []).some(
    (piece) => piece[0] === '%' && Object.hasOwn(RPK_PLACEHOLDERS, piece.slice(1)),
  )

/** The first of rpk's modifiers in a format that is not rpk's, and therefore prints it as text; otherwise null. */
function literalModifierOf(format: string): string | null {
  if (isRpkFormat(format)) return null
  const pattern = /%[a-z](\{(?:hex|base64|big|little|byte|bool|ascii|unpack|\s*%k)[^}]*\})/i
  return pattern.exec(format.replaceAll('%%', ''))?.[1] ?? null
}

function rpkPlaceholder(piece: string): Placeholder | undefined {
  if (piece === '%T')
    throw new UsageError(
      "--format: %T is the timestamp in kcat, but the topic's length in rpk; use %d for the timestamp",
    )
  if (piece === '%K') return ({ key }) => textBytes(key?.length ?? 0)
  const plain = RPK_PLACEHOLDERS[piece[1] ?? ''] ?? PLACEHOLDERS[piece[1] ?? '']
  if (plain === undefined || !piece.includes('{', 2)) return plain
  const encoding = /^%[tkv]\{(hex|base64)\}$/.exec(piece)?.[1] as 'hex' | 'base64' | undefined
  if (encoding !== undefined)
    return (record) => textBytes(Buffer.from(plain(record, 'never')).toString(encoding))
  throw new UsageError(
    `--format: there is no ${JSON.stringify(piece)}; the only modifiers are {hex} and {base64} after %t, %k and %v, and --json prints all fields`,
  )
}

export const PLACEHOLDER_HELP =
  '%s value, %k key, %h headers, %t topic, %p partition, %o offset, %T timestamp, %S and %K lengths'

export type RecordFormat = (record: ConsumerRecord, nullText?: NullText, escaper?: EscapeBytes) => Uint8Array

export function parseFormat(format: string): RecordFormat {
  const isRpk = isRpkFormat(format)
  const parts = (format.match(isRpk ? RPK_PIECES : PIECES) ?? []).map((piece): FormatPart => {
    if (!piece.startsWith('%')) {
      // Literal text has the same backslash escapes as a delimiter, such as \n and \xHH.
      const bytes = parseDelimiter(piece, '--format')
      return () => bytes
    }
    const part = isRpk ? rpkPlaceholder(piece) : PLACEHOLDERS[piece.slice(1)]
    if (part !== undefined) return (record, nullText, escaper) => escaper(part(record, nullText))
    throw new UsageError(
      `--format: there is no ${JSON.stringify(piece)}; there are ${PLACEHOLDER_HELP}, and %% for a %`,
    )
  })
  if (parts.length === 0) throw new UsageError('--format: must not be empty')
  return (record, nullText = 'never', escaper = noEscaping) =>
    Buffer.concat(parts.map((part) => part(record, nullText, escaper)))
}

const withoutLineEnd = (format: string): string => format.replace(/(?:\\[nr]|\s)+$/, '')

export function isJsonFormat(format: string): boolean {
  return /^(?:json|jsonl|ndjson|json-?lines)$/i.test(withoutLineEnd(format))
}

/**
 * Checks that the format prints something of each record, and returns a warning or null. A plain read may use a format such as `x\n` to
 * count records, because they stay readable.
 * @throws UsageError if a group or a queue would consume records that are not printed
 */
export function checkFormat({
  format,
  group,
  queue,
}: {
  readonly format?: string
  readonly group?: string
  readonly queue?: string
}): string | null {
  if (format === undefined || isJsonFormat(format)) return null
  if (format.replace(/%[%{}]/g, '').includes('%')) {
    const modifier = literalModifierOf(format)
    return modifier === null
      ? null
      : `Warning: --format prints ${modifier} as plain text. It applies rpk's {hex} and {base64} only in a format that has %v.`
  }
  const problem = `--format ${JSON.stringify(format)} has no placeholder`
  const remedy = `use --json, or a format such as '%k %s\\n'`
  if (group === undefined && queue === undefined)
    return `Warning: ${problem}, so each record prints only this text. To see the records, ${remedy}.`
  const effect = group === undefined ? 'accepted' : 'committed'
  throw new UsageError(`${problem}, so the records would be ${effect} without being printed; ${remedy}`)
}
