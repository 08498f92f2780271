// biome-ignore-all lint/suspicious/noExplicitAny: each row has a schema of its own
import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { encodeUpdate } from '../../../../src/client/typed/keys/update-value.ts'
import { type Codec, json, msgpack, type StandardSchema } from '../../../../src/index.ts'
import { bytesOf, formatOf } from '../codecs/topic-format.ts'

type Change = (value: any) => unknown

async function update(codec: Codec<any>, stored: Uint8Array | null, change: Change): Promise<Uint8Array> {
  const result = change(stored && (await codec.decode(stored)))
  return bytesOf((await encodeUpdate(formatOf(codec), stored, result, {})).value)
}

const n = z.number()
const count: Change = (value) => ({ ...value, n: value.n + 1 })
const Counter = z.object({ n })
const Priced = z.object({ n, price: n.transform((cents) => cents / 100) })
const Dated = z.object({ n, at: z.iso.datetime().transform((at) => new Date(at)) })
const Renamed = z
  .object({ n, nick_name: z.string().optional() })
  .transform((one) => ({ n: one.n, nickName: one.nick_name }))
const Upgraded = z.preprocess((old: any) => (old.tens ? { n: old.tens * 10 } : old), Counter)
const AT = '2024-01-01T00:00:00.000Z'
const A = { n: 1, x: 'a' }
const withX = (x: z.ZodType) => z.object({ n, x })
const role = z.enum(['user', 'guest']).catch('guest')
const LESS = /less exact value.*: /.source
const TWICE = /a second time.* for /.source
const HIDDEN = /hides from the function.*lost: /.source

// biome-ignore format: one row a line
const STORED: [title: string, schema: StandardSchema, stored: unknown, change: Change, after: unknown][] = [
  ['a loose schema and a spread', Counter.loose(), A, count, { n: 2, x: 'a' }],
  ['a loose schema and a new object', Counter.loose(), A, () => ({ n: 0 }), { n: 0 }],
  ['a default that the function passes on', z.object({ n, plan: z.string().default('free') }), { n: 1 }, count, { n: 2, plan: 'free' }],
  ['a generated default of an absent key', z.object({ id: z.string().default(() => crypto.randomUUID()) }), null, () => ({}), { id: expect.any(String) }],
  ['a new field that the schema strips', Counter, { n: 1 }, () => A, { n: 1 }],
  ['a text that the schema normalizes', z.object({ mail: z.string().trim().toLowerCase() }), { mail: 'a' }, () => ({ mail: ' B' }), { mail: 'b' }],
  ['a Date that is passed on', Dated, { n: 1, at: AT }, count, { n: 2, at: AT }],
  ['a day that is passed on', withX(z.iso.date().transform((day) => new Date(day))), { n: 1, x: '2024-01-01' }, count, { n: 2, x: '2024-01-01' }],
  ['the text for a Date', Dated, { n: 1, at: AT }, () => ({ n: 2, at: AT }), { n: 2, at: AT }],
  ['an old format that the schema upgrades', Upgraded, { tens: 3 }, count, { n: 31 }],
  ['the input of a renamed field', Renamed, { n: 1, nick_name: 'a' }, () => ({ n: 2, nick_name: 'b' }), { n: 2, nick_name: 'b' }],
  ['a stored field that the schema computes', Counter.transform((one) => ({ ...one, twice: 2 * one.n })), { n: 1, twice: 2 }, () => ({ n: 2 }), { n: 2 }],
  ['an old version with a tag', z.union([z.object({ v: z.literal(2), n }), z.object({ v: z.literal(1), m: n }).transform(({ m }) => ({ v: 2, n: m }))]), { v: 1, m: 5 }, count, { v: 2, n: 6 }],
  ['a fallback that the function replaces', withX(role), { n: 1, x: 'admin' }, () => ({ n: 2, x: 'user' }), { n: 2, x: 'user' }],
  ['a stored text that the schema normalizes', withX(z.string().trim().toLowerCase()), { n: 1, x: ' Ada' }, count, { n: 2, x: 'ada' }],
  ['a stored number in a text', withX(z.coerce.number()), { n: 1, x: '07.50' }, count, { n: 2, x: 7.5 }],
  ['a stored time in another spelling', Dated, { n: 1, at: '2024-01-01T00:00:00.000000Z' }, count, { n: 2, at: AT }],
]

// biome-ignore format: one row a line
const REFUSED: [title: string, schema: StandardSchema, stored: unknown, change: Change, message: string][] = [
  ['a hidden field', Counter, A, count, `${HIDDEN}x\\. .*z.looseObject`],
  ['the same with Valibot, in an array', v.array(v.object({ n: v.number() })), [{ n: 1 }, A], () => [], `${HIDDEN}\\[1].x`],
  ['the same with an async schema', Counter.refine(async () => true), A, count, `${HIDDEN}x`],
  ['the same beside a renamed field', Renamed, { ...A, nick_name: 'b' }, () => ({ n: 2 }), `${HIDDEN}x\\.`],
  ['a field that a transform does not pick', Counter.loose().transform((one) => ({ n: one.n })), A, count, `${HIDDEN}x`],
  ['a changed field with a transform', Priced, { n: 1, price: 500 }, (one) => ({ ...one, price: 6 }), `${TWICE}price`],
  ['an untouched field with a transform', Priced, { n: 1, price: 500 }, count, `${TWICE}price`],
  ['a transform that rounds the result to 0', n.transform((cents) => Math.floor(cents / 100)), 500, () => 6, `${TWICE}the whole value`],
  ['a text with a prefix', z.object({ n, x: z.string().transform((x) => `u_${x}`) }), A, count, `${TWICE}x`],
  ['a renamed field that is passed on', Renamed, { n: 1, nick_name: 'a' }, count, `${TWICE}nickName`],
  ['a renamed field that is set', Renamed, null, () => ({ n: 1, nickName: 'a' }), `${TWICE}nickName`],
  ['a fallback', withX(role), { n: 1, x: 'admin' }, count, `${LESS}x\\. Use a schema`],
  ['the same in an item that moves', z.array(role), ['admin'], (all) => ['user', ...all], `${LESS}\\[0]`],
  ['two values that are read as one', withX(z.enum(['admin', 'user']).transform(() => 'user')), { n: 1, x: 'admin' }, count, `${LESS}x`],
  ['a generated fallback', withX(z.uuid().catch(() => crypto.randomUUID())), A, count, `${LESS}x`],
  ['a rounded number', withX(z.coerce.number()), { n: 1, x: '9007199254740993' }, count, `${LESS}x`],
  ['microseconds', withX(z.coerce.date()), { n: 1, x: '2024-01-01T00:00:00.123456+02:00' }, count, `${LESS}x`],
  ['a bigint that is passed on', withX(z.string().transform(BigInt)), { n: 1, x: '7' }, count, 'Return those fields in the form that you pass to send'],
  ['the same with a list from a text', withX(z.string().transform((x) => x.split(','))), A, count, 'Return those fields'],
  ['an invalid result', Counter, { n: 1 }, () => ({ n: 'two' }), 'invalid value: n:'],
  ['a missing return', Counter, { n: 1 }, () => {}, 'it is undefined'],
]

describe.each([json, msgpack])('update with %o', (format) => {
  const run = (schema: StandardSchema, stored: unknown, change: Change) =>
    update(format(schema), stored === null ? null : bytesOf(format().encode(stored)), change)

  it.each(STORED)('%s -> stores what the function returns', async (_, schema, stored, change, after) => {
    expect(format().decode(await run(schema, stored, change))).toStrictEqual(after)
  })

  it.each(REFUSED)('%s -> refused', async (_, schema, stored, change, message) => {
    await expect(run(schema, stored, change)).rejects.toMatchObject({
      code: 'INVALID_VALUE',
      message: expect.stringMatching(message),
    })
  })
})

describe('update of data that JavaScript cannot hold exactly', () => {
  it.each(['9007199254740993', '0.1234567890123456789'])(
    'the JSON number %s -> refused, unless it is removed',
    async (number) => {
      const stored = bytesOf(`{"n":1,"id":${number}}`)
      await expect(update(json(), stored, count)).rejects.toThrow(`${number} would be rounded`)
      expect(String(await update(json(), stored, () => ({ n: 2 })))).toBe('{"n":2}')
    },
  )

  it.each(['9007199254740992', '0.10000000000000001', '"9007199254740993"'])(
    '%s, which a double or a text holds -> stored',
    async (exact) => {
      const after = await update(json(), bytesOf(`{"n":1,"id":${exact}}`), count)
      expect(JSON.parse(String(after))).toEqual({ n: 2, id: JSON.parse(exact) })
    },
  )

  it.each([
    ['an integer key', '810102'],
    ['a whole float', 'cb3ff0000000000000'],
    ['nanoseconds', 'd7ff0000000400000001'],
  ])('MessagePack with %s -> refused', async (_, hex) => {
    await expect(update(msgpack(), Buffer.from(`82a16e01a178${hex}`, 'hex'), count)).rejects.toThrow(
      'in another form',
    )
  })

  it('MessagePack that the codec wrote -> stored', async () => {
    const wide = Object.fromEntries(
      Array.from({ length: 16 }, (_, i) => [`f${i}`, i === 0 ? undefined : i / 2]),
    )
    const value = {
      n: 1,
      wide,
      at: new Date(5),
      small: 5n,
      ms: 2 ** 40,
      data: Uint8Array.of(1),
      text: 'é'.repeat(70),
    }
    const after = await update(msgpack(), bytesOf(msgpack().encode(value)), count)
    expect(msgpack().decode(after)).toMatchObject({ n: 2, small: 5n })
  })
})
