import { createHash } from 'node:crypto'
import fc from 'fast-check'
import { Packr } from 'msgpackr'
import { describe, expect, it } from 'vitest'
import { msgpackText } from '../../../src/client/common/msgpack-text.ts'

const pack = (value: unknown): Uint8Array =>
  new Packr({ useRecords: false, variableMapSize: true }).pack(value)

describe('MessagePack as text', () => {
  it('any JSON value in a map -> the same JSON; any start of it -> a start of that JSON', () => {
    fc.assert(
      fc.property(fc.jsonValue({ stringUnit: 'grapheme' }), fc.nat(), (value, cut) => {
        const [bytes, json] = [pack({ value }), JSON.stringify({ value })]
        expect(msgpackText(bytes)).toEqual({ json, isLikely: true })
        const start = msgpackText(bytes.subarray(0, 1 + (cut % bytes.length)), bytes.length)!.json
        expect(start).toBe(json.slice(0, Math.max(1, start.length)))
      }),
    )
  })

  it.each([
    [
      [2n ** 64n - 1n, -(2n ** 63n), -200, Number.NaN],
      '[18446744073709551615,-9223372036854775808,-200,"NaN"]',
    ],
    [new Date(1_000), '"1970-01-01T00:00:01.000Z"'],
    [new Date(1_001), '"1970-01-01T00:00:01.001Z"'],
    [new Date(-1_000), '"1969-12-31T23:59:59.000Z"'],
    [new Map([[7, Buffer.of(0, 255)]]), '{"7":"0x00ff"}'],
  ])('value %# that JSON lacks -> shown exactly', (value, json) => {
    expect(msgpackText(pack(value))?.json).toBe(json)
  })

  it.each([
    ['nothing', ''],
    ['a digit', '37'],
    ['text that is also an integer', 'd0b0'],
    ['a byte after the value', '81a1610100'],
    ['a missing byte', '81a161'],
    ['invalid UTF-8', '81a1ff01'],
    ['an extension', '81a161d60100000000'],
    ['a map as a key', '818001'],
    ['a huge count', 'ddffffffff01'],
    ['deep nesting', `${'91'.repeat(50_000)}01`],
    ['a PNG', '89504e470d0a1a0a0000000d49484452000000010000000108060000001f15c489'],
  ])('%s -> null', (_name, hex) => {
    expect(msgpackText(Buffer.from(hex, 'hex'))).toBeNull()
  })

  it('hashes, whole or as the start of a value, and Latin-1 -> never likely', () => {
    const mistaken = Array.from({ length: 3_000 }, (_, i) =>
      createHash('sha512').update(String(i)).digest(),
    ).filter(
      (hash) =>
        [4, 8, 16, 64].some((size) => msgpackText(hash.subarray(0, size))?.isLikely) ||
        msgpackText(hash, 100_000)?.isLikely,
    )
    expect(mistaken).toEqual([])
    expect(msgpackText(Buffer.from('£100', 'latin1'))).toEqual({ json: '"100"', isLikely: false })
  })
})
