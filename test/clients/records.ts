// The records that every client writes and reads.
import zlib from 'node:zlib'
import { COMPRESSION_TYPES, type CompressionType } from '../../src/formats/record/batch-format.ts'

/** One character for each byte, so that `===` compares. */
export type Bytes = string | null

export interface TestRecord {
  readonly timestampMs: number
  readonly key: Bytes
  readonly value: Bytes
  readonly headers: readonly (readonly [name: string, value: Bytes])[]
}

export interface StoredRecord extends TestRecord {
  readonly partition: number
  readonly offset: number
}

/** Node has zstd from 22.15 on. */
export const NODE_CODECS: readonly CompressionType[] = COMPRESSION_TYPES.filter(
  (codec) => codec !== 'zstd' || 'zstdCompressSync' in zlib,
)

const KEYS = 1_000
/** Recent enough for retention, and not the time of sending. */
const TIME_MS = Date.now() - 3_600_000

/** None has a tab or a line break, which separate fields in the tools. */
const ODD_RECORDS = {
  'null keys': { key: null },
  'empty keys': { key: '' },
  'null values': { value: null },
  'empty values': { value: '' },
  'bytes that are not text': { key: '\xff\x01\xfe', value: '\x80\x00\xc3\x28' },
  'large values': { value: 'Vltava '.repeat(15_000) },
  headers: {
    headers: [
      ['b', '1'],
      ['a', '2'],
    ],
  },
  'repeated header names': {
    headers: [
      ['a', '1'],
      ['a', '2'],
    ],
  },
  'null header values': { headers: [['a', null]] },
  'empty header values': { headers: [['a', '']] },
} as const satisfies Record<string, Partial<TestRecord>>

export type Trait = keyof typeof ODD_RECORDS | 'timestamps'

export function oddRecords(without: readonly Trait[] = []): readonly TestRecord[] {
  return Object.entries(ODD_RECORDS)
    .filter(([trait]) => !without.includes(trait as Trait))
    .map(([trait, odd]) => ({ timestampMs: TIME_MS, key: trait, value: trait, headers: [], ...odd }))
}

/** The values repeat themselves, since clients send a batch plain unless it shrinks. Timestamps go back and forth. */
export function keyedRecords(label: string, count: number): readonly TestRecord[] {
  return Array.from({ length: count }, (_, i) => ({
    timestampMs: TIME_MS + ((i * 7_919) % 60_000),
    key: `key-${i % KEYS}`,
    value: `${label}-${i}`.padEnd(100, '.'),
    headers: [],
  }))
}

export function bufferOf(bytes: Bytes): Buffer | null {
  return bytes === null ? null : Buffer.from(bytes, 'latin1')
}

export function bytesOf(array: Uint8Array | null): Bytes {
  return array === null ? null : Buffer.from(array).toString('latin1')
}

/** The inverse of joining names and values with `between`, and the pairs with commas. */
export function parseHeaders(text: string, between: string): TestRecord['headers'] {
  return (text === '' ? [] : text.split(',')).map((pair) => {
    const [name, value] = pair.split(between)
    return [name!, value === 'NULL' ? null : value!]
  })
}

/** @throws Error that shows both records. */
export function checkSame(found: TestRecord | undefined, expected: TestRecord | undefined): void {
  const [a, b] = [found, expected].map((record) =>
    record ? JSON.stringify([record.timestampMs, record.key, record.headers, record.value]) : 'no record',
  )
  if (a !== b) throw new Error(`found ${a!.slice(0, 200)}, expected ${b!.slice(0, 200)}`)
}
