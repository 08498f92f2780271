// The kcat-style format strings of `consume -f`.
import { printable } from '../../base/printable.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseDelimiter } from '../terminal/text-options.ts'

/** Escapes record data for output. Not applied to the literal text of the format string. */
type EscapeBytes = (bytes: Uint8Array) => Uint8Array
type FormatPart = (record: ConsumerRecord, nullText: Uint8Array, escaper: EscapeBytes) => Uint8Array

export const noEscaping: EscapeBytes = (bytes) => bytes

/** Escapes for a TTY: control characters except tab are escaped, and invalid UTF-8 becomes U+FFFD. */
export const printableBytes: EscapeBytes = (bytes) =>
  Buffer.from(printable(Buffer.from(bytes).toString()).replaceAll('\n', '\\u000a'))

const NO_BYTES = new Uint8Array(0)
const textBytes = (value: string | number): Uint8Array => Buffer.from(String(value))
/** Formats the length of a key or value; -1 for null, as in kcat. */
const lengthOf = (bytes: Uint8Array | null): Uint8Array => textBytes(bytes === null ? -1 : bytes.length)

const PLACEHOLDERS: Readonly<Record<string, (record: ConsumerRecord, nullText: Uint8Array) => Uint8Array>> = {
  s: ({ value }, nullText) => value ?? nullText,
  S: ({ value }) => lengthOf(value),
  k: ({ key }, nullText) => key ?? nullText,
  K: ({ key }) => lengthOf(key),
  t: ({ topic }) => textBytes(topic),
  p: ({ partition }) => textBytes(partition),
  o: ({ offset }) => textBytes(offset),
  T: ({ timestampMs }) => textBytes(timestampMs),
  h: ({ headers }, nullText) =>
    Buffer.concat(
      headers.flatMap(({ key, value }, i) => [textBytes(`${i === 0 ? '' : ','}${key}=`), value ?? nullText]),
    ),
  '%': () => textBytes('%'),
}

export const PLACEHOLDER_HELP =
  '%s value, %k key, %h headers, %t topic, %p partition, %o offset, %T timestamp, %S and %K lengths'

export type RecordFormat = (
  record: ConsumerRecord,
  nullText?: Uint8Array,
  escaper?: EscapeBytes,
) => Uint8Array

export function parseFormat(format: string): RecordFormat {
  const parts = (format.match(/%(?:.|\n)?|[^%]+/g) ?? []).map((piece): FormatPart => {
    if (!piece.startsWith('%')) {
      const bytes = parseDelimiter(piece, '--format')
      return () => bytes
    }
    const part = Object.hasOwn(PLACEHOLDERS, piece.slice(1)) ? PLACEHOLDERS[piece.slice(1)] : undefined
    if (part !== undefined) return (record, nullText, escaper) => escaper(part(record, nullText))
    throw new UsageError(
      `--format: there is no ${JSON.stringify(piece)}; there are ${PLACEHOLDER_HELP}, and %% for a %`,
    )
  })
  if (parts.length === 0) throw new UsageError('--format: must not be empty')
  return (record, nullText = NO_BYTES, escaper = noEscaping) =>
    Buffer.concat(parts.map((part) => part(record, nullText, escaper)))
}
