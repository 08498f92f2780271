// The format strings of `consume -f`, with the letters of kcat. This room has the code of `produce` and `consume`.
import { printable } from '../../base/printable.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseDelimiter } from '../terminal/text-options.ts'

/** Applied to the bytes that come from a record, and not to the text of the format, which is the user's own. */
type Show = (bytes: Uint8Array) => Uint8Array
type Part = (record: ConsumerRecord, nullText: Uint8Array, show: Show) => Uint8Array

export const unchanged: Show = (bytes) => bytes

/** For a terminal: tabs stay, other controls are escaped, and bytes that are not UTF-8 (such as 8-bit controls) become U+FFFD. */
export const printableBytes: Show = (bytes) =>
  Buffer.from(printable(Buffer.from(bytes).toString()).replaceAll('\n', '\\u000a'))

const EMPTY = new Uint8Array(0)
const text = (value: string | number): Uint8Array => Buffer.from(String(value))
/** kcat shows the length of null as -1. */
const lengthOf = (bytes: Uint8Array | null): Uint8Array => text(bytes === null ? -1 : bytes.length)

const LETTERS: Readonly<Record<string, (record: ConsumerRecord, nullText: Uint8Array) => Uint8Array>> = {
  s: ({ value }, nullText) => value ?? nullText,
  S: ({ value }) => lengthOf(value),
  k: ({ key }, nullText) => key ?? nullText,
  K: ({ key }) => lengthOf(key),
  t: ({ topic }) => text(topic),
  p: ({ partition }) => text(partition),
  o: ({ offset }) => text(offset),
  T: ({ timestampMs }) => text(timestampMs),
  h: ({ headers }, nullText) =>
    Buffer.concat(
      headers.flatMap(({ key, value }, i) => [text(`${i === 0 ? '' : ','}${key}=`), value ?? nullText]),
    ),
  '%': () => text('%'),
}

/** For `--help`. */
export const FORMAT_LETTERS =
  '%s value, %k key, %h headers, %t topic, %p partition, %o offset, %T timestamp, %S and %K lengths'

export type RecordFormat = (record: ConsumerRecord, nullText?: Uint8Array, show?: Show) => Uint8Array

/** Parses a format such as `%k %s\n`. @throws UsageError that names the letter it does not know. */
export function parseFormat(format: string): RecordFormat {
  const parts = (format.match(/%(?:.|\n)?|[^%]+/g) ?? []).map((piece): Part => {
    if (!piece.startsWith('%')) {
      const bytes = parseDelimiter(piece, '--format')
      return () => bytes
    }
    const part = Object.hasOwn(LETTERS, piece.slice(1)) ? LETTERS[piece.slice(1)] : undefined
    if (part !== undefined) return (record, nullText, show) => show(part(record, nullText))
    throw new UsageError(
      `--format: there is no ${JSON.stringify(piece)}; there are ${FORMAT_LETTERS}, and %% for a %`,
    )
  })
  if (parts.length === 0) throw new UsageError('--format: must not be empty')
  return (record, nullText = EMPTY, show = unchanged) =>
    Buffer.concat(parts.map((part) => part(record, nullText, show)))
}
