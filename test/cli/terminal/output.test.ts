import { describe, expect, it } from 'vitest'
import { formatByteSize, formatCount, plural } from '../../../src/base/display.ts'
import { recordToJson } from '../../../src/cli/records/record-json.ts'
import { formatColumns, formatSeconds } from '../../../src/cli/terminal/output.ts'

describe('text for people', () => {
  it('columns: rows -> aligned, the last column not padded', () => {
    expect(
      formatColumns([
        ['A', 'LONG', 'X'],
        ['bbb', 'c', 'dd'],
      ]),
    ).toBe('A    LONG  X\nbbb  c     dd')
  })

  it('columns: control characters in a cell -> escaped, and the columns stay aligned', () => {
    expect(
      formatColumns([
        ['\u009b2J', 'x'],
        ['b', 'y'],
      ]),
    ).toBe('\\u009b2J  x\nb         y')
  })

  it('numbers', () => {
    expect(formatCount(1_234_567.4)).toBe('1,234,567')
    expect(formatByteSize(0)).toBe('0 B')
    expect(formatByteSize(1_536)).toBe('1.5 KiB')
    expect(formatByteSize(5 * 1024 ** 3)).toBe('5.0 GiB')
    expect(formatSeconds(12.4)).toBe('12 ms')
    expect(formatSeconds(61_234)).toBe('61.23 s')
    expect(plural(1, 'record')).toBe('1 record')
    expect(plural(2_000, 'record')).toBe('2,000 records')
  })
})

describe('recordToJson', () => {
  const base = { topic: 't', partition: 1, offset: 2, leaderEpoch: 0, timestampMs: 3 }

  it('text stays text, other bytes become base64, and both give back the same bytes', () => {
    const bytes = Uint8Array.from([0xff, 0xfe])
    const json = recordToJson({
      ...base,
      key: Buffer.from('k\u{1f30a}'),
      value: bytes,
      headers: [{ key: 'h', value: bytes }],
    })
    expect(json).toEqual({
      topic: 't',
      partition: 1,
      offset: 2,
      timestamp: 3,
      key: 'k\u{1f30a}',
      keyEncoding: 'utf8',
      value: '//4=',
      valueEncoding: 'base64',
      headers: [{ key: 'h', value: '//4=', valueEncoding: 'base64' }],
    })
  })

  it('a byte order mark, null and empty are kept apart', () => {
    expect(recordToJson({ ...base, key: null, value: Buffer.from('\ufeffx'), headers: [] })).toMatchObject({
      key: null,
      value: '\ufeffx',
    })
    expect(recordToJson({ ...base, key: Buffer.from(''), value: null, headers: [] })).toMatchObject({
      key: '',
      value: null,
    })
  })
})
