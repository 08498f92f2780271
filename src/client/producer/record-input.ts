// Checks the records that an application sends, and converts them into the bytes that a batch stores. Producers, transactions and appends
// share it.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { isUint8Array } from '../../base/type-checks.ts'
import { isWellFormed, LONE_SURROGATE } from '../../base/unicode.ts'
import type { RecordHeader, RecordInput } from '../../formats/record/batch-builder.ts'
import { VltavaError } from '../../model/errors.ts'
import { RECORD_HEADERS_MAX } from '../../model/limits.ts'
import { checkOptionName, isNonNegativeInteger, requireObject, showValue } from '../common/options.ts'
import { checkHeadersCount, type ProducerHeader, type ProducerRecord } from '../common/records.ts'
import { DEPENDS_ON_HEADER, formatToken, type TokenPosition } from '../common/token.ts'
import { DELAY_NAMES, writeNames } from '../common/write-options.ts'

const RECORD_FIELDS = ['topic', 'key', 'value', 'headers', 'partition', 'timestampMs', 'dependsOn'] as const

/** The remedy for a record field among the options of a send. */
export const IN_RECORD = [RECORD_FIELDS, 'Put it into the record.'] as const

const IN_OPTIONS = 'It is an option, so pass it in the second argument of send.'

const RECORD_NAMES = /* @__PURE__ */ writeNames(
  RECORD_FIELDS,
  [
    [DELAY_NAMES, IN_OPTIONS],
    [['signal'], IN_OPTIONS],
    [['tx'], 'Call tx.send(record) instead.'],
    [['retry'], 'Call send(value, { retry }) of a typed topic.'],
    [['acks', 'compression'], 'It is an option of client.producer().'],
  ],
  'record field',
)

/**
 * Throws INVALID_ARGUMENT for a field that a record does not have. This runs for every record, so it compares the usual names in place.
 * `offset` and `leaderEpoch` pass, so that a consumed record can be forwarded as `{ ...record, topic }`.
 */
export function checkRecordFields(record: ProducerRecord): void {
  for (const name in requireObject(record, 'a record')) {
    if (name === 'topic' || name === 'value' || name === 'key' || name === 'headers') continue
    if (name === 'partition' || name === 'timestampMs' || name === 'offset' || name === 'leaderEpoch')
      continue
    checkOptionName(record, name, RECORD_NAMES, 'send')
  }
}

/** The result shares the caller's byte arrays. Throws INVALID_ARGUMENT, or RECORD_TOO_LARGE for too many headers. */
export function toRecordInput(input: ProducerRecord, cpu: ChecksumsAndCodecs, wallMs: number): RecordInput {
  const { key = null, value, headers, partition, timestampMs = wallMs } = input
  if (partition !== undefined && !isNonNegativeInteger(partition)) {
    throw invalidFieldError('partition', 'an integer from 0', partition)
  }
  return {
    key: typeof key === 'string' ? cpu.encodeUtf8(wellFormed(key, 'key')) : bytesOrNull(key, 'key'),
    value:
      typeof value === 'string' ? cpu.encodeUtf8(wellFormed(value, 'value')) : bytesOrNull(value, 'value'),
    headers: headers === undefined ? undefined : encodeHeaders(headers, cpu),
    timestampMs,
  }
}

export function withDependsOnHeader(
  positions: readonly TokenPosition[],
  record: RecordInput,
  cpu: ChecksumsAndCodecs,
): RecordInput {
  const header = { key: DEPENDS_ON_HEADER, value: cpu.encodeUtf8(formatToken(positions)) }
  return { ...record, headers: [...(record.headers ?? []), header] }
}

function encodeHeaders(headers: readonly ProducerHeader[], cpu: ChecksumsAndCodecs): readonly RecordHeader[] {
  if (!Array.isArray(headers)) throw invalidFieldError('headers', 'a list of { key, value }', headers)
  checkHeadersCount(headers.length)
  return headers.map((header: ProducerHeader) => {
    if (typeof header?.key !== 'string')
      throw invalidFieldError('headers', 'a list of { key: text, value }', header)
    const { key, value } = header
    return {
      key: wellFormed(key, 'headers'),
      value:
        typeof value === 'string'
          ? cpu.encodeUtf8(wellFormed(value, 'headers'))
          : bytesOrNull(value, 'headers'),
    }
  })
}

function wellFormed(text: string, name: string): string {
  if (isWellFormed(text)) return text
  throw new VltavaError('INVALID_ARGUMENT', `The ${name} of a record: ${LONE_SURROGATE}.`)
}

function bytesOrNull(value: unknown, name: string): Uint8Array | null {
  if (value === null || isUint8Array(value)) return value
  throw invalidFieldError(name, 'text, a Uint8Array or null', value)
}

export function invalidFieldError(name: string, allowed: string, value: unknown): VltavaError {
  return new VltavaError(
    'INVALID_ARGUMENT',
    `The ${name} of a record must be ${allowed}, got ${showValue(value)}.`,
  )
}

/** Copies the caller's buffers, which may be reused while the record waits. */
export function copyCallerBytes(record: RecordInput, input: ProducerRecord): RecordInput {
  const { key, value, headers, timestampMs } = record
  return {
    key: key === input.key ? copyIfBytes(key) : key,
    value: value === input.value ? copyIfBytes(value) : value,
    headers: headers?.map((header) => ({ key: header.key, value: copyIfBytes(header.value) })),
    timestampMs,
  }
}

/** Copies a record that must wait before it is checked, so that the caller can reuse it. Invalid fields stay as they are. */
export function copyRecord(record: ProducerRecord): ProducerRecord {
  if (typeof record !== 'object' || (record as unknown) === null) return record
  // Each field is named, because a spread misses the getters of a class.
  const { topic, key, value, headers, partition, timestampMs, dependsOn } = record
  const copied = { key: copyIfBytes(key), value: copyIfBytes(value), headers: copyHeaders(headers) }
  return { ...record, topic, partition, timestampMs, dependsOn, ...copied }
}

function copyHeaders(headers: ProducerRecord['headers']): ProducerRecord['headers'] {
  if (!Array.isArray(headers) || headers.length > RECORD_HEADERS_MAX) return headers
  return headers.map((header: ProducerHeader) =>
    typeof header?.key === 'string' ? { key: header.key, value: copyIfBytes(header.value) } : header,
  )
}

/** Avoids slice(), which returns a view for a Buffer. */
export function copyIfBytes<T>(field: T): T | Uint8Array {
  return isUint8Array(field) ? new Uint8Array(field) : field
}
