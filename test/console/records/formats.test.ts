import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import {
  draftToRecord,
  EMPTY_DRAFT,
  failureMessage,
  parsePasted,
  recordToDraft,
  withKey,
} from '../../../console/records/logic/draft.ts'
import { compileFilter } from '../../../console/records/logic/filter.ts'
import {
  detectFormats,
  encodeUtf8,
  formatBytes,
  previewText,
  previewValueText,
} from '../../../console/records/logic/formats.ts'
import { toJsonLine, toJsonLines } from '../../../console/records/logic/json-lines.ts'
import { PASTED_LINES_MAX, SHOWN_MAX_CHARS } from '../../../console/records/logic/limits.ts'
import { recordToJson } from '../../../src/cli/records/record-json.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { NO_FILTER, sample } from './sample.ts'

describe('formats', () => {
  it.each([
    ['{\n  "a": 1}', 'json', '{ "a": 1}'],
    ['{"a":', 'text', '{"a":'],
    ['\0a', 'hex', '0x0061'],
    ['a\u202eb', 'text', 'a\\u202eb'],
    [`a${'ž'.repeat(200)}`, 'text', `a${'ž'.repeat(119)}…`],
  ])('value %# -> its best format and its line', (text, format, line) => {
    expect([detectFormats(encodeUtf8(text))[0], previewText(encodeUtf8(text))]).toEqual([format, line])
  })

  it.each([
    ['81a161a3e280ae', ['msgpack', 'hex', 'text'], '{"a":"\\u202e"}'],
    [`81a161da2000${'78'.repeat(0x2000)}`, ['msgpack', 'hex', 'text'], `{"a":"${'x'.repeat(234)}…`],
    ['93010203', ['hex', 'msgpack', 'text'], '0x93010203'],
  ])('MessagePack %# -> decoded unless it is ambiguous, and sent again unchanged', (hex, formats, line) => {
    const value = Uint8Array.from(Buffer.from(hex, 'hex'))
    expect([detectFormats(value), previewValueText(value)]).toEqual([formats, line])
    expect(draftToRecord(recordToDraft(sample({ value }))).value).toEqual(value)
  })

  it('MessagePack -> found by what its row shows', () => {
    const record = sample({ value: Buffer.from('81a161cd04d2', 'hex') })
    const filters = [{ json: 'a = 1234' }, { text: '1234' }, { json: 'a = 1' }]
    expect(filters.map((one) => compileFilter({ ...NO_FILTER, ...one })(record))).toEqual([true, true, false])
  })

  it('text: bidi, C1 and line separators -> escaped', () => {
    expect(formatBytes(encodeUtf8('"a\u202e\u2067\u009b\u2028"'), 'text').text).toBe(
      '"a\\u202e\\u2067\\u009b\\u2028"',
    )
  })

  it('hex: bytes -> place, digits and letters', () => {
    expect(formatBytes(Uint8Array.of(0, 65, 255), 'hex').text).toMatch(/^000000 {2}00 41 ff +\.A\.\n$/)
  })

  it.each(['text', 'hex'] as const)('%s: a huge value -> cut, and says so', (format) => {
    const { text, isCut } = formatBytes(encodeUtf8('['.repeat(200_000) + ']'.repeat(200_000)), format)
    expect([text.length, isCut]).toEqual([SHOWN_MAX_CHARS, true])
  })
})

describe('records to send', () => {
  it('any bytes: sent again, or downloaded and pasted -> the same bytes, in the lines of the command', () => {
    const texts = fc.oneof(
      fc.string({ unit: fc.constantFrom('a', 'ž', '😀', '"', '\n', '\r', '\ufffd') }),
      fc.constantFrom('\ufeffa', '', '{"a":9007199254740993}'),
    )
    const bytes = fc.option(fc.oneof(fc.uint8Array(), texts.map(encodeUtf8)))
    const contents = fc.record({
      key: bytes,
      value: bytes,
      headers: fc.array(fc.record({ key: fc.string(), value: bytes })),
    })
    const property = fc.property(contents, (content) => {
      const record = sample(content)
      expect(draftToRecord(recordToDraft(record))).toEqual({ ...content, partition: 0 })
      expect(parsePasted(toJsonLine(record), 'records')[0]!.record).toEqual(content)
      expect(JSON.parse(toJsonLine(record))).toEqual(recordToJson(record))
    })
    fc.assert(property, { seed: 1, numRuns: 30 })
  })

  it('line ends that a field would change -> edited as hex', () => {
    const { key, value } = recordToDraft(sample({ key: encodeUtf8('a\n'), value: encodeUtf8('a\r\n') }))
    expect([key.text, value.text]).toEqual(['61 0a', '61 0d 0a'])
  })

  it('a copy with another key -> goes to the partition of that key, unless one was typed', () => {
    const copy = recordToDraft(sample({ key: encodeUtf8('a'), partition: 2 }))
    const key = { text: 'b', as: 'text' } as const
    expect(withKey(copy, key).partition).toBe('')
    expect(withKey({ ...copy, isPartitionCopied: false }, key).partition).toBe('2')
    expect(draftToRecord(withKey(copy, { ...key, text: '' })).key).toBeNull()
  })

  it.each([true, false])(
    'a failure that is definite: %s -> only an open one warns of a duplicate',
    (definite) => {
      const reason = new VltavaError('REQUEST_TIMED_OUT', 'Late.', { definite })
      expect(failureMessage([{ status: 'rejected', reason }])!.includes('may have arrived')).toBe(!definite)
    },
  )

  it('a download: rows with the newest first -> lines with the oldest first', () => {
    expect(toJsonLines([sample({ offset: 2 }), sample({ offset: 1 })]).match(/"offset":\d/g)).toEqual([
      '"offset":1',
      '"offset":2',
    ])
  })

  it('pasted lines with keys -> split at the first colon, without empty lines', () => {
    expect(parsePasted('a:{"b":1}\r\n\nc:', 'keyed').map(({ record }) => record)).toEqual([
      { key: 'a', value: '{"b":1}' },
      { key: 'c', value: '' },
    ])
  })

  it.each([
    ['nothing to send', 'values', ' \n'],
    ['vltava produce', 'values', 'a\n'.repeat(PASTED_LINES_MAX + 1)],
    ['Line 3: it has no ":"', 'keyed', 'a:1\n\nb'],
    ['Line 1: value must be text', 'records', '{"value":9007199254740993}'],
    ['not base64', 'records', '{"value":"*","valueEncoding":"base64"}'],
  ] as const)('a bad paste -> %s', (message, format, text) => {
    expect(() => parsePasted(text, format)).toThrow(message)
  })

  it.each(['0', 'zz'])('bad hex %s -> names the field', (text) => {
    expect(() => draftToRecord({ ...EMPTY_DRAFT, key: { text, as: 'hex' } })).toThrow('The key is not hex')
  })
})
