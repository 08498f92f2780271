import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { recordFromJson, recordToJson } from '../../../src/cli/records/record-json.ts'
import type { ConsumerRecord } from '../../../src/client/common/records.ts'

const bytes = fc.uint8Array({ maxLength: 20 }).map((value) => Buffer.from(value))
const nullable = fc.option(bytes, { nil: null })

const line = (json: unknown): Uint8Array => Buffer.from(JSON.stringify(json))
const asBuffer = (value: string | Uint8Array | null): Buffer | null =>
  value === null ? null : Buffer.from(value as Uint8Array)

describe('records as JSON lines', () => {
  it('any record -> printed and read back with the same key, value, headers, time and partition', () => {
    fc.assert(
      fc.property(
        nullable,
        nullable,
        fc.array(fc.record({ key: fc.string(), value: nullable }), { maxLength: 3 }),
        fc.nat(),
        (key, value, headers, number) => {
          const record: ConsumerRecord = {
            ...{ topic: 't', partition: number, offset: number, leaderEpoch: 0, timestampMs: number },
            ...{ key, value, headers },
          }
          const read = recordFromJson(line(recordToJson(record)))
          expect(asBuffer(read.key)).toEqual(key)
          expect(asBuffer(read.value)).toEqual(value)
          expect(read.headers?.map((header) => ({ ...header, value: asBuffer(header.value) }))).toEqual(
            headers,
          )
          expect(read).toMatchObject({ partition: number, timestampMs: number })
        },
      ),
      { seed: 11, numRuns: 300 },
    )
  })

  it('a value alone -> no key, no headers, and time and partition are left to the producer', () => {
    expect(recordFromJson(line({ value: 'a' }))).toEqual({
      ...{ key: null, value: Buffer.from('a'), headers: undefined },
      ...{ partition: undefined, timestampMs: undefined },
    })
  })

  it.each([
    ['nothing', /JSON/],
    ['[1]', /JSON object/],
    ['{"key":"a"}', /"value" is missing/],
    ['{"value":{"a":1}}', /value must be text or null/],
    ['{"value":"a","keys":"b"}', /no field "keys"/],
    ['{"value":"a","valueEncoding":"hex"}', /utf8 or base64/],
    ['{"value":"a!","valueEncoding":"base64"}', /not base64/],
    ['{"value":"a","headers":{"a":"b"}}', /headers must be a list/],
    ['{"value":"a","headers":[{"key":"b","vaule":"c"}]}', /a header has no field "vaule"/],
    ['{"value":"a","headers":[{"value":"b"}]}', /"key"/],
    ['{"value":"a","partition":-1}', /partition/],
    ['{"value":"a","timestamp":"soon"}', /timestamp/],
  ])('%s -> an error that says what is wrong', (text, message) => {
    expect(() => recordFromJson(Buffer.from(text))).toThrow(message)
  })
})
