import fc from 'fast-check'
import { Packr } from 'msgpackr/pack'
import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { bytes, type Codec, json, msgpack, text, ValidationError } from '../../../../src/index.ts'

const utf8 = (value: unknown) =>
  typeof value === 'string' ? new TextEncoder().encode(value) : (value as Uint8Array)
const roundTrip = async <T>(codec: Codec<unknown, T>, value: T) =>
  codec.decode(utf8(await codec.encode(value)))

const SCHEMAS = {
  zod: z.object({ customer: z.string(), items: z.array(z.object({ cents: z.number() })) }),
  valibot: v.object({ customer: v.string(), items: v.array(v.object({ cents: v.number() })) }),
}
const FORMATS = { json, msgpack }

describe.each(Object.entries(FORMATS))('%s', (_name, format) => {
  it.each(Object.entries(SCHEMAS))(
    'a schema of %s: refuses a value in both directions, with the path',
    async (_, schema) => {
      const valid = { customer: 'Žofie', items: [{ cents: 1 }] }
      const invalid = { customer: 'ada', items: [{ cents: 1 }, { cents: '2' }] }
      expect(await roundTrip(format(schema), valid)).toEqual(valid)
      expect(() => format(schema).encode(invalid as never)).toThrow(/^items\[1\]\.cents: /)
      expect(() => format(schema).decode(utf8(format().encode(invalid)))).toThrow(ValidationError)
    },
  )

  it('any plain value -> read back as it was', async () => {
    const codec = format()
    const values = fc.jsonValue().filter((value) => !JSON.stringify(value).includes('__proto__'))
    const property = fc.asyncProperty(values, async (value) => {
      expect(JSON.stringify(await roundTrip(codec, value))).toBe(JSON.stringify(value))
    })
    await fc.assert(property, { seed: 1 })
  })

  it('defaults and transforms -> applied once', async () => {
    const schema = z.object({ doubled: z.number().transform((n) => n * 2), unit: z.string().default('kg') })
    expect(await roundTrip(format(schema), { doubled: 2 })).toEqual({ doubled: 4, unit: 'kg' })
  })

  it('an undefined property -> left out', async () => {
    const schema = z.object({ note: z.string().optional() })
    expect(await roundTrip(format(schema), { note: undefined })).toStrictEqual({})
  })

  it('a value that the format would change into one that the schema refuses -> refused', () => {
    const codec = format(z.object({ tags: z.set(z.string()) }))
    expect(() => codec.encode({ tags: new Set(['a']) })).toThrow(
      format === json ? /^tags: .*cannot store the type Set/ : /^tags: .*after conversion by the/,
    )
  })

  it('an async schema -> awaited in both directions', async () => {
    const schema = v.pipeAsync(
      v.string(),
      v.checkAsync(async (name) => name !== 'taken', 'is taken'),
    )
    expect(await roundTrip(format(schema), 'free')).toBe('free')
    await expect(format(schema).encode('taken')).rejects.toThrow('is taken')
    await expect(format(schema).decode(utf8(format().encode('taken')))).rejects.toThrow('is taken')
  })

  it.each([null, {}, 'Order', () => {}])('%j in place of a schema -> INVALID_ARGUMENT', (schema) => {
    expect(() => format(schema as never)).toThrow('needs a Standard Schema')
  })

  it('many issues -> the message lists five, and the error has all', () => {
    const encode = () =>
      format(z.record(z.string(), z.number())).encode(
        Object.fromEntries('abcdefg'.split('').map((key) => [`${key} 1`, '' as never])),
      )
    expect(encode).toThrow(/^\["a 1"\]: .*; and 2 more$/)
    expect(encode).toThrow(expect.objectContaining({ issues: expect.objectContaining({ length: 7 }) }))
  })
})

describe('json', () => {
  it('a Date -> needs a schema that reads its text', async () => {
    const at = new Date(1_000)
    expect(() => json(z.object({ at: z.date() })).encode({ at })).toThrow(/^at: .*received string/)
    expect(await roundTrip(json(z.object({ at: z.coerce.date() })), { at })).toEqual({ at })
  })

  it('a byte-order mark -> ignored', () => {
    expect(json().decode(utf8('\ufeff{"a":1}'))).toEqual({ a: 1 })
  })

  it.each([
    ['an empty value', []],
    ['Latin-1', [0x22, 0xe9, 0x22]],
    ['text', [0x68, 0x69]],
  ])('%s -> not decoded', (_, stored) => {
    expect(() => json().decode(new Uint8Array(stored))).toThrow()
  })

  it.each([[() => {}], [1n], [Symbol('a')]])('%s -> not encoded', (value) => {
    expect(() => json().encode(value)).toThrow(TypeError)
  })
})

describe('msgpack', () => {
  it('dates, bytes and bigints -> kept', async () => {
    const value = { at: new Date(1_234), blob: new Uint8Array([1, 2]), id: 2n ** 62n }
    const schema = z.object({ at: z.date(), blob: z.instanceof(Uint8Array), id: z.bigint() })
    expect(await roundTrip(msgpack(schema), value)).toEqual(value)
  })

  it.each([[{ a: 1 }], [[/a/]], [[new Set([1])]], [['x'.repeat(70_000), 0.5, new Date(1), new Error('a')]]])(
    'SEC-13: an extension of msgpackr in value %# -> not decoded',
    (value) => {
      expect(() => msgpack().decode(new Packr({ moreTypes: true }).pack(value))).toThrow('extension type')
    },
  )

  it('markers of extensions inside payloads of every size -> no extensions', async () => {
    const payloads = [3, 40, 300, 70_000].flatMap((length) => [
      new Uint8Array(length).fill(0xd4),
      'ǔ'.repeat(length),
      Array.from({ length }, () => 0xd4),
    ])
    const numbers = [0xd4d4, 0xd4d4d4d4, -0x2c, -0x2b2c, -0x2b2b2b2c, -0x2b2b2b2b2b2b2b2cn, 4.5e100]
    const dates = [0xd4 * 1_000, 0xd4d4, -0xd4d4].map((ms) => new Date(ms))
    const wide = Object.fromEntries(Array.from({ length: 0xd4 }, (_, i) => [`k${i}`, true]))
    const value = [...payloads, ...numbers, ...dates, wide, [undefined]]
    expect(await roundTrip(msgpack(), value)).toEqual([...value.slice(0, -1), [null]])
  })

  it('an object -> a standard map, which later calls do not overwrite', () => {
    const codec = msgpack()
    const first = codec.encode({ a: 1 })
    for (let i = 0; i < 10_000; i++) codec.encode({ b: i })
    expect([...utf8(first)]).toEqual([0x81, 0xa1, 0x61, 0x01])
  })

  it.each([
    ['an empty value', []],
    ['a cut-off map', [0x81, 0xa1]],
    ['trailing bytes', [1, 2]],
    ['an array that claims four billion items', [0xdd, 0xff, 0xff, 0xff, 0xff]],
  ])('%s -> not decoded', (_, stored) => {
    expect(() => msgpack().decode(new Uint8Array(stored))).toThrow()
  })
})

describe('text and bytes', () => {
  it.each(['', '\ufeffmarked', 'příliš 🐎'])('text %j -> read back as it was', async (value) => {
    expect(await roundTrip(text(), value)).toBe(value)
  })

  it('a wrong type, malformed UTF-8 or a failed schema -> refused', () => {
    expect(() => text().encode(7 as never)).toThrow('expected a string, got 7')
    expect(() => text().decode(new Uint8Array([0xff]))).toThrow('utf-8')
    expect(() => text(z.uuid()).encode('7')).toThrow('UUID')
    expect(() => bytes().encode('7' as never)).toThrow('expected a Uint8Array, got "7"')
  })
})
