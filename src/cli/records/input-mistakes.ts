// Recognizes arguments and input of `vltava produce` that would store something other than their author expects, such as a file name given
// as a record. They are refused before anything is stored, and each message says how to store them on purpose.
import { stat } from 'node:fs/promises'
import { detectBom, looksLikeUtf16 } from '../terminal/bom-text.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parsePair } from '../terminal/text-options.ts'

/** Parses `name=value`, or rpk's `name:value`. A text with both is split at the `=`. */
export function parseHeader(text: string): { readonly name: string; readonly value: string } {
  if (text.includes('=')) return parsePair(text, '--header')
  if (text.indexOf(':') > 0) return parsePair(text.replace(':', '='), '--header')
  throw new UsageError(
    `--header: must be name=value, got ${JSON.stringify(text)}; a header with a null value needs --input json`,
  )
}

export function headerWarnings(headers: readonly string[]): readonly string[] {
  return headers
    .map((text) => parseHeader(text).name)
    .filter((name) => name.includes(':'))
    .map(
      (name) => `Warning: --header splits at the first "=", so the header's name is ${JSON.stringify(name)}.`,
    )
}

/** Only the first arguments are tested for being file names. A shell pattern can give thousands of files, and one is enough to refuse. */
const CHECKED_ARGUMENTS_MAX = 10

/** @throws UsageError if an argument that would be sent as a record names a file or standard input */
export async function checkRecordArguments(records: readonly string[]): Promise<void> {
  const onPurpose = 'To send the text itself as a record, pipe it into the command.'
  if (records.includes('-'))
    throw new UsageError(
      `"-" is not sent: to read standard input, give no records as arguments. ${onPurpose}`,
    )
  for (const record of records.slice(0, CHECKED_ARGUMENTS_MAX))
    if ((await stat(record).catch(() => null))?.isFile() === true)
      throw new UsageError(
        `${JSON.stringify(record)} names a file: to send its lines, use --file. ${onPurpose}`,
      )
}

interface InputForm {
  /** The value of --input. */
  readonly form: string | undefined
  /** Whether a byte-order mark is removed, and UTF-16 converted. */
  readonly isText: boolean
}

/**
 * Passes the input through unchanged.
 * @throws UsageError if it begins like text that `form` would store wrongly
 */
export async function* checkedInput(
  input: AsyncIterable<Uint8Array>,
  form: InputForm,
): AsyncGenerator<Uint8Array> {
  let isFirst = true
  for await (const chunk of input) {
    const mistake = isFirst ? findMistake(chunk, form) : null
    if (mistake !== null) throw new UsageError(mistake)
    isFirst = false
    yield chunk
  }
}

function findMistake(start: Uint8Array, { form, isText }: InputForm): string | null {
  if (form === 'bytes') return null
  const bom = isText ? null : detectBom(start)
  if (bom !== null)
    return `the input begins with the byte-order mark of ${bom}; use --input text to read it as text, or --input bytes to store it as it is`
  if (looksLikeUtf16(start))
    return 'the input looks like UTF-16 without a byte-order mark; save it as UTF-8, or use --input bytes to store it as it is'
  const isExport = /^\{"topic":"[^"]+","partition":\d+,"offset":\d+,/.test(
    Buffer.from(start.subarray(0, 512)).toString(),
  )
  return isExport && form === undefined
    ? 'the input looks like the output of "consume --json"; use --input json to copy its records, or --input text to store each line as a value'
    : null
}
