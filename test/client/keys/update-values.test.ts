// biome-ignore-all lint/suspicious/noExplicitAny: each row has a schema of its own
import * as v from 'valibot'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { createLog } from '../../../src/base/logger-adapter.ts'
import { seededRandom } from '../../../src/base/random.ts'
import {
  type Codec,
  json,
  msgpack,
  type StandardSchema,
  text,
  UNCHANGED,
  type UpdateReceipt,
} from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { errorOf } from '../groups/stage.ts'
import { increment, numbersOf, range } from './stage.ts'

let cluster: Awaited<ReturnType<typeof startCluster>>

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1 })
  await numbersOf(cluster.client()).create({ keyIndex: true, partitions: 1 })
})
afterAll(() => cluster.stop())

function warnedClient() {
  const warnings: string[] = []
  const log = createLog((level, event, { detail }) => {
    if (level === 'warn') warnings.push(`${event} ${String(detail)}`)
  })
  return { client: cluster.client({ log }), warnings }
}

type Change = (value: any) => unknown

async function updateStored(
  codec: Codec<any>,
  stored: unknown,
  change: Change,
  rawCodec: Codec<any> = json(),
) {
  const { client, warnings } = warnedClient()
  const raw = client.topic('t', { value: rawCodec })
  await raw.append('k', [stored])
  const error = await errorOf(client.topic('t', { value: codec }).update('k', change))
  const { value } = (await raw.get('k'))!
  await client.close()
  return { stored: value, warnings, error }
}

const n = z.number()
const count: Change = (value) => ({ ...value, n: value.n + 1 })
const inPlace =
  (modify: Change): Change =>
  (value) => {
    modify(value)
    return value
  }
const Counter = z.object({ n })
const Counters = z.array(Counter)
const Priced = z.object({ n, price: z.int().transform((cents) => cents / 100) })
const Renamed = z
  .object({ n, nick_name: z.string().optional() })
  .transform(({ n, nick_name }) => ({ n, nickName: nick_name }))
const Upgraded = z.preprocess(
  (old: any) => (old.v === 1 ? { v: 2, n: old.tens * 10 } : old),
  z.object({ v: n, n }),
)
const AT = '2024-01-01T00:00:00+02:00'
const A = { n: 1, x: 'a' }
const B = { n: 5, x: 'b' }

class Secret {
  #n: number
  constructor(value: number) {
    this.#n = value
  }
  increment(): number {
    return ++this.#n
  }
}

// biome-ignore format: one row a line
const KEPT: [name: string, schema: StandardSchema, stored: unknown, change: Change, after: unknown, warning?: string][] = [
  ['an unknown field', Counter, A, count, { n: 2, x: 'a' }],
  ['the same with Valibot, modified in place', v.object({ n: v.number() }), A, inPlace((one) => one.n++), { n: 2, x: 'a' }],
  ['the same with an async schema', Counter.refine(async () => true), A, count, { n: 2, x: 'a' }],
  ['an unknown field that is set to undefined', Counter, A, (one) => ({ ...one, x: undefined }), { n: 1 }],
  ['an unknown field with an inherited name', Counter, { n: 1, constructor: 7 }, count, { n: 2, constructor: 7 }],
  ['a removed field', z.object({ n: n.optional() }), A, () => ({}), { x: 'a' }],
  ['nested objects that swap', z.object({ a: Counter, b: Counter }), { a: A, b: B }, ({ a, b }) => ({ a: b, b: a }), { a: B, b: A }],
  ['a default', z.object({ n, plan: z.string().default('free') }), { n: 1 }, count, { n: 2 }],
  ['a changed default', z.object({ tags: z.array(n).default([]) }), {}, inPlace(({ tags }) => tags.push(1)), { tags: [1] }],
  ['a generated default', z.object({ n, id: z.string().default(() => crypto.randomUUID()) }), A, count, { n: 2, x: 'a', id: expect.any(String) }],
  ['a fallback', z.object({ n, x: z.enum(['z']).catch('z') }), A, count, { n: 2, x: 'a' }],
  ['a transform', Priced, { n: 1, price: 500 }, count, { n: 2, price: 500 }],
  ['an output that is no valid input', Priced, { n: 1, price: 250 }, count, { n: 2, price: 250 }],
  ['an output that the function converts back', Priced, { n: 1, price: 500 }, ({ price }) => ({ n: 2, price: price * 100 }), { n: 2, price: 500 }],
  ['a changed field with a transform', Priced, { n: 1, price: 500 }, (one) => ({ ...one, price: 600 }), { n: 1, price: 600 }, 'price: the schema will transform'],
  ['a date', z.object({ n, at: z.coerce.date() }), { n: 1, at: AT }, count, { n: 2, at: AT }],
  ['a date that is modified in place', z.object({ at: z.coerce.date() }), { at: AT }, inPlace(({ at }) => at.setTime(0)), { at: new Date(0).toJSON() }],
  ['a Set', z.object({ n, ids: z.array(n).transform((ids) => new Set(ids)) }), { n: 1, ids: [1, 1] }, count, { n: 2, ids: [1, 1] }],
  ['a computed field', Counter.transform((one) => ({ ...one, twice: 2 * one.n })), A, count, { n: 2, x: 'a' }],
  ['a renamed field that is passed on', Renamed, { ...A, nick_name: 'Ada' }, count, { n: 2, x: 'a', nick_name: 'Ada' }],
  ['a renamed field that is removed', Renamed, { ...A, nick_name: 'Ada' }, () => ({ n: 2 }), { n: 2, x: 'a' }],
  ['an old format that the schema upgrades', Upgraded, { v: 1, tens: 3, x: 'a' }, count, { v: 2, n: 31, x: 'a' }, "v: the schema's output replaces"],
  ['items that are cloned and reversed', Counters, [A, B], (all) => structuredClone(all).reverse(), [B, A]],
  ['items that look alike', Counters, [A, { ...A, x: 'c' }], (all) => all.slice(1), [{ n: 1, x: 'c' }]],
  ['copied and new items with ids', z.array(z.object({ id: n, n })), [{ id: 1, ...A }, { id: 2, ...B }], (all) => [count(all[1]), { id: 3, n: 0 }], [{ id: 2, n: 6, x: 'b' }, { id: 3, n: 0 }]],
  ['copied items that have only defaults', z.array(z.object({ n, d: n.default(0) })), [{ n: 1 }], (all) => all.map(count), [{ n: 2, d: 0 }]],
  ['a copy that moves to another list', z.object({ a: Counters, b: Counters }), { a: [A], b: [] }, ({ a }) => ({ a: [], b: a.map(count) }), { a: [], b: [{ n: 2 }] }, 'a copy of a removed object'],
  ['an array that the schema filters', z.array(n).transform((all) => all.filter(Boolean)), [0, 1], (all) => [...all, 2], [1, 2], 'reshapes'],
]

// biome-ignore format: one row a line
const REFUSED: [name: string, schema: StandardSchema, stored: unknown, change: Change, message: string][] = [
  ['a copied item with an unknown field', Counters, [A], (all) => all.map(count), '[0]: this item may be a copy'],
  ['a clone of one of two items that look alike', Counters, [A, { ...A, x: 'c' }], ([one]) => [{ ...one }], 'may be a copy'],
  ['a copied item with a transform', z.array(Priced), [{ n: 1, price: 500 }], (all) => all.map(count), '[0].price: the schema would transform it a second time'],
  ['an unknown field that another variant reads', z.union([z.object({ n: z.literal(1) }), z.object({ n, x: z.string().optional() })]), A, count, 'reads another value'],
  ['a change of a private field', z.object({ n: n.transform((value) => new Secret(value)) }), A, inPlace((one) => one.n.increment()), 'invalid value'],
  ['an invalid change', Counter, A, () => ({ n: 'two' }), 'invalid value: n:'],
  ['a missing return', Counter, A, () => {}, 'it is undefined'],
]

describe('update with a schema whose output is not what is stored', () => {
  it.each(KEPT)('%s -> only the change is stored', async (...[, schema, stored, change, after, warning]) => {
    expect(await updateStored(json(schema), stored, change)).toEqual({
      stored: after,
      error: null,
      warnings: warning === undefined ? [] : [expect.stringContaining(warning)],
    })
  })

  it.each(REFUSED)('%s -> refused', async (_, schema, stored, change, message) => {
    expect(await updateStored(json(schema), stored, change)).toMatchObject({
      stored,
      error: { code: 'INVALID_VALUE', definite: true, message: expect.stringContaining(message) },
    })
  })

  it('random edits of two lists -> the same result as without the schema', async () => {
    const lists = range(2).map((list) =>
      range(4).map((i) => ({ n: i % 2, price: 100 * i, x: `${list}.${i}` })),
    )
    for (const seed of range(20)) {
      const edit = inPlace((both: { n: number; price: number }[][]) => {
        const random = seededRandom(seed)
        for (const step of range(6).map(() => random.below(5))) {
          const list = both[random.below(2)]!
          const at = random.below(list.length + 1)
          if (step === 0) list.reverse()
          else if (step === 1) both.reverse()
          else if (step === 2) both[0]!.push(...list.splice(at, 1))
          else if (step === 3) list.splice(at, 1)
          else if (at < list.length) list[at]!.n++
        }
      })
      expect(await updateStored(json(z.array(z.array(Priced))), lists, edit), `seed ${seed}`).toEqual({
        stored: edit(structuredClone(lists)),
        error: null,
        warnings: [],
      })
    }
  })

  it('msgpack and text -> as with json', async () => {
    const rest = { at: new Date(5), big: 2n ** 60n }
    expect((await updateStored(msgpack(Counter), { n: 1, ...rest }, count, msgpack())).stored).toEqual({
      n: 2,
      ...rest,
    })
    expect((await updateStored(text(z.string().trim()), ' a ', (same) => same, text())).stored).toBe(' a ')
  })

  it.each([
    ['{"n":1,"id":9007199254740993}', 'INVALID_VALUE'],
    ['{"n":1,"id":9007199254740992,"text":"9007199254740993","ratio":0.10000000000000001}', undefined],
  ])('the JSON %s -> refused only if an integer would be rounded', async (stored, code) => {
    expect((await updateStored(json(), stored, count, text())).error?.code).toBe(code)
  })

  it('a codec of the application -> a warning if it does not reproduce the stored bytes', async () => {
    const inner = json(Counter)
    const wrapped = { ...inner, decode: (bytes: Uint8Array) => inner.decode(bytes) }
    expect((await updateStored(wrapped, { n: 1 }, count)).warnings).toEqual([])
    expect((await updateStored(wrapped, A, count)).warnings).toEqual([
      expect.stringMatching(/^update-may-change-fields/),
    ])
  })
})

it.each<[string, Codec<any>, unknown, number]>([
  ['lowercased', text(z.string().toLowerCase()), 'Ada', 1],
  ['lowercased by an async schema', text(z.string().transform(async (key) => key.toLowerCase())), 'Ada', 1],
  ['already lowercase', text(z.string().toLowerCase()), 'ada', 0],
  ['read as another type', text(z.string().transform(Number)), '7', 0],
  ['stripped', json(Counter), A, 1],
  ['reordered', msgpack(z.object({ x: z.string(), n })), A, 1],
  ['only checked', json(z.object({ n, x: z.string() })), A, 0],
])(
  'a key that is %s -> found as it was passed, with one warning if readers see another',
  async (_, codec, key, warningsCount) => {
    const { client, warnings } = warnedClient()
    const topic = () => client.topic('t', { key: codec, value: json<number>() })
    const { offset } = await topic().send(1, { key })
    expect(await topic().get(key)).toMatchObject({ offset })
    expect(warnings).toEqual(range(warningsCount).map(() => expect.stringMatching(/^key-schema-changes-key/)))
  },
)

describe('update whose function returns UNCHANGED', () => {
  it('an absent and a present key -> nothing is stored, and the result has the stored value', async () => {
    const topic = cluster.client().topic('t', { value: json(Counter) })
    expect(await topic.update('u', async () => UNCHANGED)).toEqual({
      unchanged: true,
      value: null,
      version: null,
    })
    const createOnce = () => topic.update('u', (one) => (one !== null && one.n++ > 0 ? UNCHANGED : { n: 1 }))
    const created = await createOnce()
    if (!created.unchanged) expectTypeOf(created).toEqualTypeOf<UpdateReceipt<{ n: number }>>()
    expect(await createOnce()).toEqual({ unchanged: true, value: { n: 1 }, version: created.version })
    expect((await topic.get('u'))?.version).toBe(created.version)
  })

  it('KEY-23: for a stale value, or because its own id is stored -> it runs again, or returns the original', async () => {
    const numbers = numbersOf(cluster.client())
    const change = (value: number | null) =>
      value === null ? numbers.append('s', [1]).then(() => UNCHANGED) : increment(value)
    expect(await numbers.update('s', change, { id: 'i' })).toMatchObject({ value: 2, duplicate: false })
    expect(await numbers.update('s', () => UNCHANGED, { id: 'i' })).toMatchObject({
      value: 2,
      duplicate: true,
    })
    expect(await numbers.update('s', () => UNCHANGED, { id: 'j' })).toMatchObject({
      value: 2,
      unchanged: true,
    })
  })
})
