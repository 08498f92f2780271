// Parses the options of `vltava produce` that say how its input becomes records, and recognizes options, arguments and input that would
// store something other than their author expects, such as a file name given as a record. They are refused before anything is stored, and
// each message says how to store them on purpose.

import { isUtf8 } from 'node:buffer'
import { stat } from 'node:fs/promises'
import { detectBom } from '../../base/unicode.ts'
import { showValue } from '../../client/common/options.ts'
import type { ProducerHeader } from '../../client/common/records.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseDelimiter, parsePair } from '../terminal/text-options.ts'
import type { InputForm, InputRecords, ReaderOptions } from './record-reader.ts'

const LF = 0x0a
/**
 * The values of --input. `text` and `bytes` make a record of each line, but `bytes` skips the decoding and the checks for mistakes. `csv`
 * makes one of each row, and `objects` one of each JSON value. `json` reads whole records as `consume --json` prints them. `whole` sends
 * the entire input as one record.
 */
const FORMS: readonly InputForm[] = ['text', 'csv', 'objects', 'json', 'bytes', 'whole']

export interface InputFlags {
  /** The values of kcat's -t, which are also among the arguments. */
  readonly topic?: readonly string[]
  /** kcat's -P, which selects its producer mode. */
  readonly P?: boolean
  readonly file?: string
  readonly input?: string
  readonly lines?: string
  readonly key?: string
  readonly keySeparator?: string
  readonly keyField?: string
  readonly timestampField?: string
  readonly header: readonly string[]
  readonly null?: boolean
  readonly delimiter?: string
}

export interface InputOptions extends Omit<ReaderOptions, 'form' | 'onNote'> {
  /** What --input or the file's name says; undefined if neither does. */
  readonly form: InputForm | undefined
  /** The value of --input. The checks for mistakes trust it more than a file's name. */
  readonly givenForm: InputForm | undefined
}

export function parseInputFlags(flags: InputFlags): InputOptions {
  const { input, key, keySeparator, keyField, timestampField } = flags
  const givenForm = FORMS.find((name) => name === input)
  if (input !== givenForm)
    throw new UsageError(`--input: must be one of ${FORMS.join(', ')}, got ${JSON.stringify(input)}`)
  const keyFlags = Object.entries({ '--key': key, '--key-separator': keySeparator, '--key-field': keyField })
    .filter(([, value]) => value !== undefined)
    .map(([flag]) => flag)
  if (keyFlags.length > 1)
    throw new UsageError(`${keyFlags[0]} and ${keyFlags[1]} both say what the key is; use one of them`)
  const hasFields = (keyField ?? timestampField) !== undefined
  const splitsLines = (keySeparator ?? flags.delimiter) !== undefined
  // The records that "consume --json" prints have no fields to choose from, so the user means other JSON.
  const form =
    givenForm === 'json' && hasFields
      ? 'objects'
      : (givenForm ?? (splitsLines ? undefined : formOfName(flags.file)))
  checkCombination(flags, form)
  return {
    form,
    givenForm,
    keyField,
    timestampField,
    delimiter: parseDelimiter(flags.delimiter ?? '\\n', '--delimiter'),
    key: key === undefined ? null : Buffer.from(key),
    keySeparator: keySeparator === undefined ? null : parseDelimiter(keySeparator, '--key-separator'),
    headers: flags.header.map((pair): ProducerHeader => {
      const { name, value } = parseHeader(pair)
      return { key: name, value }
    }),
    emptyIsNull: flags.null === true,
    // Input that begins like `[1,2]` is then an array of records. In a file of JSON lines, it is a line with one record.
    splitsAnyArray: form === 'objects' && !/\.(?:jsonl|ndjson)(?:\.gz)?$/i.test(flags.file ?? ''),
    // kcat skips an empty line, so a command line that was written for it must not turn one into a tombstone.
    skipsEmptyLines: flags.null === true && (flags.P === true || flags.topic !== undefined),
  }
}

function formOfName(file = ''): InputForm | undefined {
  if (/\.[ct]sv(?:\.gz)?$/i.test(file)) return 'csv'
  return /\.(?:json|jsonl|ndjson)(?:\.gz)?$/i.test(file) ? 'objects' : undefined
}

function checkCombination(flags: InputFlags, form: InputForm | undefined): void {
  const fieldFlag = flags.keyField === undefined ? flags.timestampField && '--timestamp-field' : '--key-field'
  if (fieldFlag && form !== undefined && form !== 'csv' && form !== 'objects')
    throw new UsageError(`${fieldFlag} needs --input csv or --input objects`)
  const hasLines = !fieldFlag && (form === undefined || form === 'text' || form === 'bytes')
  if (flags.keySeparator !== undefined && !hasLines)
    throw new UsageError('--key-separator splits lines of text; for CSV and JSON, use --key-field')
  const meansCells =
    flags.input === undefined &&
    formOfName(flags.file) === 'csv' &&
    /^(?:[,;|\t]|\\t)$/.test(flags.delimiter ?? '')
  if (meansCells || (flags.delimiter !== undefined && !hasLines && form !== 'json' && form !== 'objects'))
    throw new UsageError(
      '--delimiter separates records, not cells; leave it out, since the separator of CSV is found in its header',
    )
}

/** Parses `name=value`, or rpk's `name:value`. A text with both is split at the `=`. */
function parseHeader(text: string): { readonly name: string; readonly value: string } {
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
        `${JSON.stringify(record)} names a file: to send its lines, use --file, and add --input whole to send it as one record. ${onPurpose}`,
      )
}

/** The first bytes, in hexadecimal, of files that have no lines; each with what the file is, and what to do first. */
const SIGNATURES: readonly (readonly [start: RegExp, what: string, remedy: string])[] = [
  [/^504b(?:0304|0506|0708)/, 'a zip archive or a spreadsheet', 'unpack it, or save the sheet as CSV'],
  [/^d0cf11e0/, 'an Office document', 'save the sheet as CSV'],
  [/^.{514}7573746172(?:0030|202000)/, 'a tar archive', 'unpack it'],
  [/^377abcaf271c/, 'a 7z archive', 'unpack it'],
  [/^526172211a07/, 'a RAR archive', 'unpack it'],
  [/^1f8b08/, 'compressed twice', 'pipe it in through "zcat"'],
  [/^1f9d/, 'compressed with compress', 'pipe it in through "zcat"'],
  [/^425a683.(?:314159265359|177245385090)/, 'compressed with bzip2', 'pipe it in through "bzcat"'],
  [/^fd377a585a00/, 'compressed with xz', 'pipe it in through "xzcat"'],
  [/^(?:28b52ffd|5.2a4d18)/, 'compressed with zstd', 'pipe it in through "zstdcat"'],
  [/^(?:04224d18|02214c18)/, 'compressed with LZ4', 'pipe it in through "lz4cat"'],
  [/^(?:ff060000734e61507059|82534e4150505900)/, 'compressed with Snappy', 'decompress it'],
  [/^(?:5041523115|4f626a01)/, 'a Parquet or Avro file', 'export it as CSV or JSON lines'],
]

/** A JSON array or object whose first line is only its bracket. */
const INDENTED_JSON = /^(?:\xef\xbb\xbf)?\s*(?:\[\s*\n\s*\{|\{\s*\n\s*")/
const EXPORTED_RECORD =
  /^(?:\xef\xbb\xbf)?[\s[]*\{\s*"topic":\s*"[^"]+",\s*"partition":\s*\d+,\s*"offset":\s*\d+,/

interface InputKind extends Pick<InputOptions, 'givenForm' | 'delimiter' | 'keySeparator'> {
  readonly form: InputForm
  /** Whether a byte-order mark is removed, and UTF-16 converted. */
  readonly isText: boolean
  readonly file: string | undefined
}

/** @throws UsageError if the input begins like something that would be stored wrongly */
export function checkStart(start: Buffer, kind: InputKind): void {
  const mistake = kind.form === 'bytes' ? null : (findBinary(start, kind) ?? findWrongForm(start, kind))
  if (mistake !== null) throw new UsageError(mistake)
}

function findBinary(
  start: Buffer,
  { form, givenForm, file, delimiter, keySeparator }: InputKind,
): string | null {
  const asOne = 'or use --input whole to send it as one record'
  const hex = start.toString('hex', 0, 512)
  const [, what, remedy] = SIGNATURES.find(([signature]) => signature.test(hex)) ?? []
  if (what !== undefined) return `the input is ${what}; ${remedy}, ${asOne}`
  // Brotli has no signature.
  if (/\.br$/i.test(file ?? '') && !isUtf8(start))
    return `the input is compressed with Brotli; decompress it, ${asOne}`
  const bom = detectBom(start)
  if (bom === null && looksLikeUtf16(start))
    return 'the input looks like UTF-16 without a byte-order mark; save it as UTF-8, or use --input bytes to store it as it is'
  // Lines of text may have NUL bytes if the user has asked for text, pipes the input in, or separates with NUL.
  const mayHaveNul =
    form === 'text' &&
    (givenForm !== undefined || file === undefined || delimiter.includes(0) || keySeparator?.includes(0))
  const hasNul =
    bom === null || bom === 'UTF-8' ? start.includes(0) : start.toString('utf16le').includes('\0')
  if (mayHaveNul || !hasNul) return null
  return `the input has NUL bytes, so it seems to be binary or compressed, and no text; use --input bytes to send each of its lines anyway, ${asOne}`
}

/** Whether the bytes look like ASCII text in UTF-16 without a byte-order mark. It asks for more than `detectEncoding`, as input may be binary. */
function looksLikeUtf16(bytes: Buffer): boolean {
  const start = bytes.toString('latin1', 0, Math.min(bytes.length - (bytes.length % 2), 16))
  return /^(?:(?:[\s!-~]\0){4,}|(?:\0[\s!-~]){4,})$/.test(start)
}

function findWrongForm(start: Buffer, { form, givenForm, isText, delimiter }: InputKind): string | null {
  const bom = isText ? null : detectBom(start)
  if (bom !== null)
    return `the input begins with the byte-order mark of ${bom}; use --input text to read it as text, or --input bytes to store it as it is`
  const text = start.toString('latin1', 0, 4096)
  if (EXPORTED_RECORD.test(text) && form !== 'json' && (givenForm ?? 'json') === 'json')
    return `the input looks like the output of "consume --json"; use --input json${form === 'objects' && givenForm === 'json' ? ' without a field' : ''} to copy its records, or --input ${form} to store each as a value`
  const splitsAtLines =
    form === 'text' && givenForm === undefined && delimiter.length === 1 && delimiter[0] === LF
  return splitsAtLines && INDENTED_JSON.test(text)
    ? 'the input looks like JSON of several lines; use --input objects to store each object as a record, or --input text to store each line'
    : null
}

/** Passes lines through that --key-separator has split. Throws before a batch which shows that the separator is wrong for the input. */
export async function* refusingWrongSeparator(input: InputRecords, options: InputOptions): InputRecords {
  const separator = JSON.stringify(Buffer.from(options.keySeparator!).toString())
  let [hasKeys, keylessCount] = [false, 0]
  for await (const records of input) {
    for (const { line, bytes, record } of records) {
      if (record === null || bytes === 0) continue
      // If the value is the whole line, the line had no separator.
      if (bytes === (record.value?.length ?? 0)) keylessCount++
      else hasKeys = true
      if (options.form !== 'bytes' && record.key && isSplitValue(record.key as Uint8Array))
        throw new UsageError(
          `line ${line}: the key separator ${separator} is within quotes or JSON, and would give the key ${showValue(Buffer.from(record.key).toString())}. For CSV with a header or for JSON, use --key-field instead; --input bytes splits there anyway`,
        )
    }
    if (!hasKeys && keylessCount > 1)
      throw new UsageError(
        `none of the first ${keylessCount} lines has the key separator ${separator}, so no record would have a key; correct --key-separator, or leave it out`,
      )
    yield records
  }
}

const QUOTE = 0x22
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d

/** Whether the key is only the start of a quoted CSV cell or of a JSON object. */
function isSplitValue(key: Uint8Array): boolean {
  if (key[0] === OPEN_BRACE) return key[1] === QUOTE && !key.includes(CLOSE_BRACE)
  if (key[0] !== QUOTE) return false
  // In a JSON string, a quote may be escaped.
  const quotes = Buffer.from(key)
    .toString('latin1')
    .replaceAll(/\\.|[^"]/gs, '')
  return quotes.length % 2 === 1
}
