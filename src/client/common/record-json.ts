// The JSON lines format of records, used by `consume --json`, `produce --input json`, the console and `vltava/http`.

import { isWellFormed } from '../../base/unicode.ts'
import { parseBoundedJson } from '../../model/bounded-json.ts'
import { VltavaError } from '../../model/errors.ts'
import { type ConsumerRecord, checkHeadersCount, type ProducerHeader } from './records.ts'

/** Conversions that differ between Node and browsers. */
export interface JsonCodecs {
  readonly toBase64: (bytes: Uint8Array) => string
  readonly fromBase64: (text: string) => Uint8Array | null
  readonly fromText: (text: string) => Uint8Array
  readonly parseTime: (text: string) => number | null
}

type Encoding = 'utf8' | 'base64'

export interface JsonRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** Milliseconds since 1970. */
  readonly timestamp: number
  readonly key: string | null
  readonly value: string | null
  readonly headers: readonly {
    readonly key: string
    readonly value: string | null
    readonly valueEncoding: Encoding
  }[]
  readonly keyEncoding: Encoding
  readonly valueEncoding: Encoding
}

export interface EncodedBytes {
  readonly text: string | null
  readonly encoding: Encoding
}

/** `ignoreBOM` keeps a leading byte-order mark in the string, so that it encodes back to the same bytes. */
const STRICT_UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Encodes losslessly: as a string if the bytes are valid UTF-8, otherwise as Base64. */
export function encodeBytes(bytes: Uint8Array | null, codecs: Pick<JsonCodecs, 'toBase64'>): EncodedBytes {
  if (bytes === null) return { text: null, encoding: 'utf8' }
  try {
    return { text: STRICT_UTF8.decode(bytes), encoding: 'utf8' }
  } catch {
    return { text: codecs.toBase64(bytes), encoding: 'base64' }
  }
}

export function recordToJson(record: ConsumerRecord, codecs: Pick<JsonCodecs, 'toBase64'>): JsonRecord {
  const key = encodeBytes(record.key, codecs)
  const value = encodeBytes(record.value, codecs)
  return {
    topic: record.topic,
    partition: record.partition,
    offset: record.offset,
    timestamp: record.timestampMs,
    key: key.text,
    value: value.text,
    headers: record.headers.map((header) => {
      const { text, encoding } = encodeBytes(header.value, codecs)
      return { key: header.key, value: text, valueEncoding: encoding }
    }),
    keyEncoding: key.encoding,
    valueEncoding: value.encoding,
  }
}

/** A record to produce, parsed from a JSON line. A missing key is null, and other missing fields are undefined. */
export interface RecordFromJson {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly ProducerHeader[] | undefined
  readonly partition: number | undefined
  readonly timestampMs: number | undefined
  /** The topic that the line was printed from. */
  readonly sourceTopic: string | undefined
}

/** All fields that `consume --json` prints. `offset` is accepted but ignored on input. */
const FIELD_NAMES_TEXT =
  'topic, partition, offset, timestamp, key, value, headers, keyEncoding and valueEncoding'
const KNOWN_FIELDS = /* @__PURE__ */ FIELD_NAMES_TEXT.split(/, | and /)

/** Parses a line as `consume --json` prints it. Only `value` is required. */
export function recordFromJson(line: Uint8Array, codecs: JsonCodecs): RecordFromJson {
  const fields = parseObject(line)
  const unknown = Object.keys(fields).find((name) => !KNOWN_FIELDS.includes(name))
  if (unknown !== undefined)
    throw invalidRecordJsonError(
      `there is no field ${JSON.stringify(unknown)}; there are ${FIELD_NAMES_TEXT}`,
    )
  if (fields['value'] === undefined)
    throw invalidRecordJsonError('the field "value" is missing; null makes a tombstone')
  return {
    key: parseBytes(fields['key'] ?? null, { name: 'key', encoding: fields['keyEncoding'] }, codecs),
    value: parseBytes(fields['value'], { name: 'value', encoding: fields['valueEncoding'] }, codecs),
    headers: parseHeaders(fields['headers'], codecs),
    partition: parsePartition(fields['partition']),
    timestampMs: parseTimestamp(fields['timestamp'], codecs),
    sourceTopic: typeof fields['topic'] === 'string' ? fields['topic'] : undefined,
  }
}

function parseObject(line: Uint8Array): Readonly<Record<string, unknown>> {
  const hasByteOrderMark = line[0] === 0xef && line[1] === 0xbb && line[2] === 0xbf
  const json = parseBoundedJson(hasByteOrderMark ? line.subarray(3) : line, (problem) =>
    invalidRecordJsonError(`it ${problem}`),
  )
  if (typeof json === 'object' && json !== null && !Array.isArray(json))
    return json as Record<string, unknown>
  throw invalidRecordJsonError('it is not a JSON object such as {"key":"a","value":"1"}')
}

function parseBytes(
  json: unknown,
  field: { readonly name: string; readonly encoding: unknown },
  codecs: JsonCodecs,
): Uint8Array | null {
  const { name, encoding = 'utf8' } = field
  if (encoding !== 'utf8' && encoding !== 'base64')
    throw invalidRecordJsonError(
      `the encoding of ${name} must be utf8 or base64, got ${JSON.stringify(encoding)}`,
    )
  if (json === null) return null
  if (typeof json !== 'string')
    throw invalidRecordJsonError(
      `${name} must be text or null, got ${JSON.stringify(json).slice(0, 80)}; write JSON as text`,
    )
  if (!isWellFormed(json))
    throw invalidRecordJsonError(
      `${name} has a lone surrogate, which UTF-8 cannot hold; use base64 for bytes`,
    )
  if (encoding === 'utf8') return codecs.fromText(json)
  const bytes = codecs.fromBase64(json)
  if (bytes !== null) return bytes
  throw invalidRecordJsonError(`${name} is not base64`)
}

function parseHeaders(json: unknown, codecs: JsonCodecs): readonly ProducerHeader[] | undefined {
  if (json === undefined || json === null) return undefined
  if (!Array.isArray(json))
    throw invalidRecordJsonError('headers must be a list such as [{"key":"trace","value":"1"}]')
  checkHeadersCount(json.length)
  return json.map((header: unknown) => {
    const { key, value = null, valueEncoding, ...rest } = (header ?? {}) as Readonly<Record<string, unknown>>
    if (typeof key !== 'string') throw invalidRecordJsonError('each header needs a "key" that is text')
    const [unknown] = Object.keys(rest)
    if (unknown !== undefined)
      throw invalidRecordJsonError(
        `a header has no field ${JSON.stringify(unknown)}; there are key, value and valueEncoding`,
      )
    return {
      key,
      value: parseBytes(value, { name: `header ${JSON.stringify(key)}`, encoding: valueEncoding }, codecs),
    }
  })
}

function parsePartition(json: unknown): number | undefined {
  if (json === undefined || json === null) return undefined
  if (Number.isSafeInteger(json) && (json as number) >= 0) return json as number
  throw invalidRecordJsonError(`partition must be an integer from 0, got ${JSON.stringify(json)}`)
}

function parseTimestamp(json: unknown, codecs: JsonCodecs): number | undefined {
  if (json === undefined || json === null) return undefined
  if (Number.isSafeInteger(json) && (json as number) >= -1) return json as number
  // Accept only absolute times: a relative one would depend on when the file is read.
  const timeMs = typeof json === 'string' && /^\d{4}[-/]/.test(json) ? codecs.parseTime(json) : null
  if (timeMs !== null) return timeMs
  throw invalidRecordJsonError(
    `timestamp must be milliseconds since 1970 or an ISO time, got ${JSON.stringify(json)}`,
  )
}

function invalidRecordJsonError(detail: string): VltavaError {
  return new VltavaError('INVALID_ARGUMENT', detail)
}
