// Adapts the shared JSON record format to Node's Buffer and to the CLI's UsageError.
import * as json from '../../client/common/record-json.ts'
import type { ConsumerRecord } from '../../client/common/records.ts'
import { VltavaError } from '../../model/errors.ts'
import { UsageError } from '../terminal/terminal.ts'
import { parseTime } from '../terminal/text-options.ts'

const BYTE_ENCODINGS = {
  toBase64: (bytes) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64'),
  fromBase64: (text) => {
    const bytes = Buffer.from(text, 'base64')
    // Buffer silently skips invalid Base64 characters, so validate by re-encoding.
    return bytes.toString('base64').replace(/=+$/, '') === text.replace(/=+$/, '') ? bytes : null
  },
  fromText: (text) => Buffer.from(text),
  parseTime: (text) => parseTime(text, 0),
} as const satisfies json.JsonCodecs

export function encodeBytes(bytes: Uint8Array | null): json.EncodedBytes {
  return json.encodeBytes(bytes, BYTE_ENCODINGS)
}

export function recordToJson(record: ConsumerRecord): json.JsonRecord {
  return json.recordToJson(record, BYTE_ENCODINGS)
}

export function recordFromJson(line: Uint8Array): json.RecordFromJson {
  try {
    return json.recordFromJson(line, BYTE_ENCODINGS)
  } catch (cause) {
    if (!(cause instanceof VltavaError)) throw cause
    const isOtherJson = /^(?:there is no field|the field "value" is missing|value must be text)/.test(
      cause.message,
    )
    const advice = '. To store each JSON object as a value, use --input objects, and --key-field for its key'
    throw new UsageError(`${cause.message}${isOtherJson ? advice : ''}`, { cause })
  }
}
