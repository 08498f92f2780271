import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Wire } from '../../../../src/base/schema.ts'
import { scanStructure } from '../../../../src/formats/protocol/wire/codec.ts'
import * as reference from '../../../../src/formats/protocol/wire/msgpack.ts'
import { pack, unpack } from '../../../../src/formats/protocol/wire/small-msgpack.ts'
import { anyCharacter } from '../../../support/unicode.ts'

const fromHex = (hex: string): Uint8Array => new Uint8Array(Buffer.from(hex, 'hex'))
const toHex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')

const show = (value: unknown): string =>
  JSON.stringify(value, (_key, part: unknown) => (part instanceof Uint8Array ? { hex: toHex(part) } : part))

function expectSameAsMsgpackr(value: Wire): void {
  const bytes = pack(value)
  expect(toHex(bytes)).toBe(toHex(reference.pack(value)))
  scanStructure(bytes)
  expect(show(unpack(bytes))).toBe(show(value))
}

describe('small msgpack', () => {
  it('integers around every power of two -> the bytes of msgpackr, and back', () => {
    for (let bits = 0; bits <= 53; bits++)
      for (const near of [-1, 0, 1].map((step) => 2 ** bits + step).filter(Number.isSafeInteger))
        expectSameAsMsgpackr([near, 0 - near])
  })

  it.each([0, 15, 16, 31, 32, 255, 256, 65_535, 65_536])(
    'length %i -> the bytes of msgpackr, and back',
    (length) => {
      expectSameAsMsgpackr('x'.repeat(length))
      expectSameAsMsgpackr(new Uint8Array(length).fill(200))
      const list = new Array<Wire>(length).fill(true)
      expect(toHex(pack(list))).toBe(toHex(reference.pack(list)))
      expect(unpack(pack(list))).toHaveLength(length)
    },
  )

  it('random nested values -> the bytes of msgpackr, and back', () => {
    const { value } = fc.letrec<{ value: Wire }>((tie) => ({
      value: fc.oneof(
        { maxDepth: 3 },
        fc.constantFrom(null, true, false, '\ufeffmark'),
        fc.maxSafeInteger(),
        fc.integer(),
        fc.string({ unit: anyCharacter, maxLength: 80 }),
        fc.uint8Array({ maxLength: 40 }),
        fc.array(tie('value'), { maxLength: 20 }),
      ),
    }))
    fc.assert(fc.property(value, expectSameAsMsgpackr), { seed: 1, numRuns: 300 })
  })

  it.each([
    ['cf001fffffffffffff', Number.MAX_SAFE_INTEGER],
    ['d3ffe0000000000001', Number.MIN_SAFE_INTEGER],
    ['d3ffffffffffffffff', -1],
    ['ce00000001', 1],
    ['ca3fc00000', 1.5],
    ['db0000000161', 'a'],
    ['dd0000000101', [1]],
  ])('%s, as other encoders write it -> %j', (hex, value) => {
    expect(unpack(fromHex(hex))).toEqual(value)
  })

  it.each(['cf0020000000000001', 'cfffffffffffffffff', 'd38000000000000000'])(
    '%s -> not a safe integer, so no schema accepts it',
    (hex) => {
      expect(Number.isSafeInteger(unpack(fromHex(hex)))).toBe(false)
    },
  )

  it('reserved bytes -> they come first', () => {
    expect(toHex(pack([1], 4))).toBe('000000009101')
  })
})
