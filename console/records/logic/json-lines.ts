// Browser codecs for the JSON Lines format of `vltava consume --json`. Values are strings, so their numbers stay exact.
import type { ConsumerRecord } from '../../../src/client/browser.ts'
import {
  type JsonCodecs,
  type RecordFromJson,
  recordFromJson,
  recordToJson,
} from '../../../src/client/common/record-json.ts'
import { encodeUtf8 } from './formats.ts'

const CODECS: JsonCodecs = {
  toBase64: (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join('')),
  fromBase64: (text) => {
    try {
      return Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0))
    } catch {
      return null
    }
  },
  fromText: encodeUtf8,
  parseTime: (text) => (Number.isNaN(Date.parse(text)) ? null : Date.parse(text)),
}

export function toJsonLine(record: ConsumerRecord): string {
  return JSON.stringify(recordToJson(record, CODECS))
}

/** Sorts by partition and offset, so that producing the lines again leaves each key with its latest value. */
export function toJsonLines(records: readonly ConsumerRecord[]): string {
  const ordered = records.toSorted((a, b) => a.partition - b.partition || a.offset - b.offset)
  return ordered.map((record) => `${toJsonLine(record)}\n`).join('')
}

export function parseJsonLine(line: string): RecordFromJson {
  return recordFromJson(encodeUtf8(line), CODECS)
}
