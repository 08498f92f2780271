// Parses the input of `vltava produce` into records, from delimited lines or from JSON. A bad line is reported with its number, and is not
// thrown.
import type { ProducerHeader, ProducerRecord } from '../../client/common/records.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { UsageError } from '../terminal/terminal.ts'
import { jsonValues } from './json-input.ts'
import { isJsonSpace, type JsonValue } from './json-splitter.ts'
import { recordFromJson } from './record-json.ts'
import { RecordSplitter, splitKey } from './record-splitter.ts'

/** Allows for the worst-case JSON encoding of the largest record: six bytes per control character, plus the field names. */
const JSON_LINE_MAX_BYTES = 6 * BATCH_ABSOLUTE_MAX_BYTES + 1024 * 1024

export interface ReaderOptions {
  readonly isJson: boolean
  readonly delimiter: Uint8Array
  readonly key: Uint8Array | null
  readonly keySeparator: Uint8Array | null
  readonly headers: readonly ProducerHeader[]
  readonly emptyIsNull: boolean
  readonly skipsEmptyLines?: boolean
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
}

/** Parses a byte stream or a list of whole records, and yields the records of each chunk. */
export type RecordReader = (
  input: AsyncIterable<Uint8Array> | readonly Uint8Array[],
) => AsyncIterable<readonly InputRecord[]>

export function recordReader(options: ReaderOptions): RecordReader {
  const lineMaxBytes = options.isJson ? JSON_LINE_MAX_BYTES : BATCH_ABSOLUTE_MAX_BYTES
  const hasJsonLines = options.isJson && /^\r?\n$/.test(Buffer.from(options.delimiter).toString('latin1'))
  return async function* read(input) {
    let line = 0
    const next = (bytes: Uint8Array | null): InputRecord | null => readRecord(bytes, ++line, options)
    if (Array.isArray(input)) {
      yield input.map(next).filter((read) => read !== null)
      return
    }
    if (hasJsonLines) {
      for await (const values of jsonValues(input as AsyncIterable<Uint8Array>, lineMaxBytes))
        yield values.map((value) => readJsonValue(value, options)).filter((read) => read !== null)
      return
    }
    const splitter = new RecordSplitter(options.delimiter, lineMaxBytes)
    for await (const chunk of input as AsyncIterable<Uint8Array>) {
      const records: InputRecord[] = []
      splitter.push(chunk, (bytes) => {
        const read = next(bytes)
        if (read !== null) records.push(read)
      })
      if (records.length > 0) yield records
    }
    const last = splitter.end()
    const read = last === undefined ? null : next(last)
    if (read !== null) yield [read]
  }
}

function readJsonValue(
  { line, element, bytes, problem }: JsonValue,
  options: ReaderOptions,
): InputRecord | null {
  const read =
    problem === undefined ? readRecord(bytes, line, options) : { line, bytes: 0, record: null, problem }
  return read === null || element === undefined ? read : { ...read, element }
}

/** Returns null for a line that is skipped, such as a blank one in JSON input. */
function readRecord(bytes: Uint8Array | null, line: number, options: ReaderOptions): InputRecord | null {
  if (bytes === null) {
    const problem = options.isJson
      ? `is longer than ${JSON_LINE_MAX_BYTES} bytes, the limit of a record as JSON; it was left out`
      : `is longer than ${BATCH_ABSOLUTE_MAX_BYTES} bytes, the limit of any record; it was left out`
    return { line, bytes: 0, record: null, problem }
  }
  if (bytes.length === 0 && options.skipsEmptyLines === true) return null
  if (!options.isJson)
    return { line, bytes: bytes.length, record: plainRecord(bytes, options), problem: null }
  if (bytes.every(isJsonSpace)) return null
  try {
    return { line, bytes: bytes.length, record: jsonRecord(bytes, options), problem: null }
  } catch (thrown) {
    if (!(thrown instanceof UsageError)) throw thrown
    return { line, bytes: bytes.length, record: null, problem: thrown.message }
  }
}

function plainRecord(bytes: Uint8Array, options: ReaderOptions): Omit<ProducerRecord, 'topic'> {
  const { key, keySeparator, headers, emptyIsNull } = options
  const split = keySeparator === null ? null : splitKey(bytes, keySeparator)
  const given = (part: Uint8Array | null): Uint8Array | null =>
    emptyIsNull && part?.length === 0 ? null : part
  return {
    key: given(split?.key ?? key),
    value: given(split?.value ?? bytes),
    ...(headers.length === 0 ? {} : { headers }),
  }
}

/** --key is the default for records without a key, and --header values are appended. */
function jsonRecord(bytes: Uint8Array, options: ReaderOptions): Omit<ProducerRecord, 'topic'> {
  const { key, value, headers = [], partition, timestampMs } = recordFromJson(bytes)
  return {
    key: key ?? options.key,
    value,
    headers: [...headers, ...options.headers],
    partition,
    ...(timestampMs === undefined ? {} : { timestampMs }),
  }
}
