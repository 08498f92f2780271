// Parses the input of `vltava produce` into records. A bad line is reported with its number, and is not thrown, unless it hides where the
// next record begins.
import type { ProducerHeader, ProducerRecord } from '../../client/common/records.ts'
import { VltavaError } from '../../model/errors.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { UsageError } from '../terminal/terminal.ts'
import { withAnyLineEndsAsLf } from './input-text.ts'
import { isJsonSpace, type JsonValue, jsonValues } from './json-input.ts'
import { type FieldOptions, type RecordFields, readJsonObject } from './record-fields.ts'
import { recordFromJson } from './record-json.ts'
import { RecordSplitter, splitKey } from './record-splitter.ts'

/** Allows for the worst-case JSON encoding of the largest record: six bytes per control character, plus the field names. */
const JSON_LINE_MAX_BYTES = 6 * BATCH_ABSOLUTE_MAX_BYTES + 1024 * 1024

/**
 * The values of --input. `objects` is any JSON, stored as the value; `json` is a whole record as `consume --json` prints it. `whole` makes
 * one record of all input. `text` and `bytes` are both split at the delimiter, and differ only in how the caller checks and decodes them.
 */
export type InputForm = 'text' | 'csv' | 'objects' | 'json' | 'bytes' | 'whole'

export interface ReaderOptions extends FieldOptions {
  readonly form: InputForm
  readonly delimiter: Uint8Array
  readonly key: Uint8Array | null
  readonly keySeparator: Uint8Array | null
  readonly headers: readonly ProducerHeader[]
  readonly skipsEmptyLines?: boolean
  /** Whether JSON input that begins like `[1,2]` is an array of records too. Otherwise only an array of objects is. */
  readonly splitsAnyArray?: boolean
}

/** A parsed input record (without its topic), or the reason why it could not be parsed. */
export interface InputRecord {
  /** The 1-based line on which the record starts; with a custom delimiter, the record number. */
  readonly line: number
  /** The record's 1-based index in a JSON array. */
  readonly element?: number | undefined
  readonly bytes: number
  readonly record: Omit<ProducerRecord, 'topic'> | null
  readonly problem: string | null
  /** The topic from which `consume --json` has printed the record. */
  readonly sourceTopic?: string | undefined
}

/** The records of each chunk of the input. */
export type InputRecords = AsyncIterable<readonly InputRecord[]>

/** Parses a byte stream or a list of whole records. */
export async function* readRecords(
  input: AsyncIterable<Uint8Array> | readonly Uint8Array[],
  options: ReaderOptions,
): InputRecords {
  const { form, delimiter } = options
  let line = 0
  const next = (bytes: Uint8Array | null): InputRecord | null => readRecord(bytes, ++line, options)
  if (!(Symbol.asyncIterator in input)) yield input.map(next).filter((read) => read !== null)
  else if (form === 'whole') yield [readRecord(await readWhole(input), 1, options)!]
  else if (form === 'csv') {
    const { readCsv } = await import('./csv-input.ts')
    yield* readCsv(withAnyLineEndsAsLf(input), {
      ...options,
      toResult: (at, read) => withFields(at, read, options),
    })
  } else if (isJson(form) && /^\r?\n$/.test(Buffer.from(delimiter).toString('latin1'))) {
    for await (const values of jsonValues(withAnyLineEndsAsLf(input), maxBytesOf(form), options))
      yield* readJsonValues(values, options)
  } else {
    const splitter = new RecordSplitter(delimiter, maxBytesOf(form))
    for await (const chunk of input) {
      const records: InputRecord[] = []
      splitter.push(chunk, (bytes) => {
        const read = next(bytes)
        if (read !== null) records.push(read)
      })
      if (records.length > 0) yield records
    }
    // This is what follows the last delimiter: undefined if nothing does, and null if it is too long.
    const last = splitter.end()
    const read = last === undefined ? null : next(last)
    if (read !== null) yield [read]
  }
}

const isJson = (form: InputForm): boolean => form === 'json' || form === 'objects'
const maxBytesOf = (form: InputForm): number =>
  form === 'json' ? JSON_LINE_MAX_BYTES : BATCH_ABSOLUTE_MAX_BYTES

async function readWhole(input: AsyncIterable<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = []
  let sizeBytes = 0
  for await (const chunk of input) {
    sizeBytes += chunk.length
    if (sizeBytes > BATCH_ABSOLUTE_MAX_BYTES)
      throw new UsageError(
        `--input whole: the input has more than ${BATCH_ABSOLUTE_MAX_BYTES} bytes, the limit of any record; store it elsewhere, and send its address`,
      )
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

function* readJsonValues(values: readonly JsonValue[], options: ReaderOptions): Generator<InputRecord[]> {
  const records: InputRecord[] = []
  for (const { line, element, bytes, problem } of values) {
    if (problem !== undefined) {
      yield records
      throw new VltavaError('INVALID_RECORD', `${locationOf({ line, element })}: ${problem}`)
    }
    const read = readRecord(bytes, line, options)
    if (read !== null) records.push(element === undefined ? read : { ...read, element })
  }
  yield records
}

export function locationOf({ line, element }: Pick<InputRecord, 'line' | 'element'>): string {
  return element === undefined ? `line ${line}` : `line ${line}, array element ${element}`
}

/** `bytes` is null for a line that is too long. Returns null for a line that is skipped, such as a blank one in JSON input. */
function readRecord(bytes: Uint8Array | null, line: number, options: ReaderOptions): InputRecord | null {
  const { form } = options
  if (bytes === null) {
    const limit = `${maxBytesOf(form)} bytes, the limit of ${form === 'json' ? 'a record as JSON' : 'any record'}`
    return { line, bytes: 0, record: null, problem: `is longer than ${limit}; it was left out` }
  }
  if (bytes.length === 0 && options.skipsEmptyLines === true && form !== 'whole') return null
  if (!isJson(form)) return { line, bytes: bytes.length, record: plainRecord(bytes, options), problem: null }
  if (bytes.every(isJsonSpace)) return null
  if (form === 'objects') return withFields(line, () => readJsonObject(bytes, options), options)
  try {
    const { key, value, headers = [], partition, timestampMs, sourceTopic } = recordFromJson(bytes)
    // --key is the default for records without a key, and --header values are appended.
    const record = {
      key: key ?? options.key,
      value,
      headers: [...headers, ...options.headers],
      partition,
      timestampMs,
    }
    return { line, bytes: bytes.length, record, problem: null, sourceTopic }
  } catch (thrown) {
    return refused(line, thrown)
  }
}

/** Builds the record of a CSV row or JSON object. `read` gives its value, and the key and timestamp if options name fields for them. */
function withFields(
  line: number,
  read: () => RecordFields & { readonly value: string },
  { key: fixedKey, headers }: ReaderOptions,
): InputRecord {
  try {
    const { key = fixedKey, value, timestampMs } = read()
    return {
      line,
      bytes: Buffer.byteLength(value),
      record: { key, value, headers, timestampMs },
      problem: null,
    }
  } catch (thrown) {
    return refused(line, thrown)
  }
}

function refused(line: number, thrown: unknown): InputRecord {
  if (!(thrown instanceof UsageError)) throw thrown
  return { line, bytes: 0, record: null, problem: thrown.message }
}

function plainRecord(bytes: Uint8Array, options: ReaderOptions): Omit<ProducerRecord, 'topic'> {
  const { key, keySeparator, headers, emptyIsNull } = options
  const split = keySeparator === null ? null : splitKey(bytes, keySeparator)
  const given = (part: Uint8Array | null): Uint8Array | null =>
    emptyIsNull && part?.length === 0 ? null : part
  return { key: given(split?.key ?? key), value: given(split?.value ?? bytes), headers }
}
