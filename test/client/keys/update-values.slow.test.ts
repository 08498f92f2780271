// biome-ignore-all lint/suspicious/noExplicitAny: each row has a schema of its own
import * as v from 'valibot'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { createLog } from '../../../src/base/logger-adapter.ts'
import { seededRandom } from '../../../src/base/random.ts'
import {
  bytes,
  type Codec,
  json,
  msgpack,
  type StandardSchema,
  text,
  UNCHANGED,
  type UpdateOptions,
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

/** What the schemas with a clock read. It stands still during an update. */
let nowMs = 1_800_000_000_000

/** Also checks that a later reader gets the value of the receipt. */
async function updateStored(
  codec: Codec<any>,
  stored: unknown,
  change: Change,
  { rawCodec = json(), ...options }: UpdateOptions & { rawCodec?: Codec<any> } = {},
) {
  const { client, warnings } = warnedClient()
  const raw = client.topic('t', { value: rawCodec, tombstones: true })
  await raw.append('k', [stored])
  const topic = client.topic('t', { value: codec })
  const updating = topic.update('k', change, options)
  const error = await errorOf(updating)
  nowMs += 86_400_000
  if (error === null) expect((await topic.get('k'))?.value).toEqual((await updating).value)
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
const Plan = z.object({ n, plan: z.string().default('free') })
const Stamped = z.object({ n, at: n.default(() => nowMs) })
const Identified = z.object({ n, id: z.string().default(() => crypto.randomUUID()) })
const Variants = z.union([z.object({ n: z.literal(1) }), z.object({ n, x: z.string().optional() })])
const cents = n.transform((value) => value / 100)
const price = n.default(500).transform((value) => value / 100)
const randomId = z.string().default(() => crypto.randomUUID())
const seconds = n.default(() => nowMs / 1_000)
const Prefixed = z.object({ n, id: randomId.transform((id) => `u_${id}`) })
const Dated = z.object({ n, at: seconds.transform((at) => new Date(at * 1_000)) })
const Item = z.object({ id: n, n, price: cents })
const ITEMS = [2, 1].map((id) => ({ id, n: 0, price: 100 * id, x: id }))
const UNSTORED = 'finds no input that stores it'
const TWICE = 'the schema would transform it a second time'
const STAYS = 'so it stays'
const NOT_STORED = 'so it is not stored'
const LOST = 'may be lost'
const TRANSFORMED = 'transforms or reshapes'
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
const STORED: [name: string, schema: StandardSchema, stored: unknown, change: Change, after: unknown, warning?: string][] = [
  ['an unknown field', Counter, A, count, { n: 2, x: 'a' }, STAYS],
  ['the same with Valibot, modified in place', v.object({ n: v.number() }), A, inPlace((one) => one.n++), { n: 2, x: 'a' }],
  ['the same with an async schema', Counter.refine(async () => true), A, count, { n: 2, x: 'a' }, STAYS],
  ['the same in an object that is passed on', z.object({ n, a: Counter }), { n: 1, a: A }, count, { n: 2, a: A }],
  ['a function that ignores the value', Counter, A, () => ({ n: 0 }), { n: 0, x: 'a' }, `x: the schema does not know`],
  ['an unknown field that is set to undefined', Counter, A, (one) => ({ ...one, x: undefined }), { n: 1 }],
  ['an unknown field with an inherited name', Counter, { n: 1, constructor: 7 }, count, { n: 2, constructor: 7 }, STAYS],
  ['an unknown field that another variant reads', Variants, A, count, { n: 2 }, 'would misread the value beside it'],
  ['a removed field', z.object({ n: n.optional() }), A, () => ({}), { x: 'a' }, STAYS],
  ['nested objects that swap', z.object({ a: Counter, b: Counter }), { a: A, b: B }, ({ a, b }) => ({ a: b, b: a }), { a: B, b: A }],
  ['a result of a class', Counter, A, () => new (class { toJSON = () => ({ n: 2 }) })(), { n: 2, x: 'a' }, STAYS],
  ['a default that may be chosen', Plan, { n: 1 }, (one) => ({ ...one, plan: 'free' }), { n: 1 }, NOT_STORED],
  ['a default that is left out', Plan, { n: 1 }, () => ({ n: 2 }), { n: 2 }],
  ['a changed default', z.object({ tags: z.array(n).default([]) }), {}, inPlace(({ tags }) => tags.push(1)), { tags: [1] }],
  ['a random default', Identified, A, count, { n: 2, x: 'a', id: expect.any(String) }, STAYS],
  ['a random default of an absent key', Identified, null, () => ({ n: 1 }), { n: 1, id: expect.any(String) }],
  ['a random default of a new item', z.array(Identified), [{ ...A, id: 'i' }], (all) => [...all, { n: 2 }], [{ ...A, id: 'i' }, { n: 2, id: expect.any(String) }]],
  ['a default from the clock', Stamped, { n: 1 }, count, { n: 2, at: expect.any(Number) }],
  ['the same as text, for an absent key', z.object({ day: z.string().default(() => new Date(nowMs).toDateString()) }), null, () => ({}), { day: expect.any(String) }],
  ['a fallback', z.object({ n, x: z.enum(['z']).catch('z') }), A, count, { n: 2, x: 'a' }, NOT_STORED],
  ['a transform', Priced, { n: 1, price: 500 }, count, { n: 2, price: 500 }],
  ['an output that is no valid input', Priced, { n: 1, price: 250 }, count, { n: 2, price: 250 }],
  ['an output that the function converts back', Priced, { n: 1, price: 500 }, ({ price }) => ({ n: 2, price: price * 100 }), { n: 2, price: 500 }],
  ['a changed field with a transform', Priced, { n: 1, price: 500 }, (one) => ({ ...one, price: 600 }), { n: 1, price: 600 }, `price: the schema ${TRANSFORMED}`],
  ['a date', z.object({ n, at: z.coerce.date() }), { n: 1, at: AT }, count, { n: 2, at: AT }],
  ['a date that is modified in place', z.object({ at: z.coerce.date() }), { at: AT }, inPlace(({ at }) => at.setTime(0)), { at: new Date(0).toJSON() }],
  ['a Set', z.object({ n, ids: z.array(n).transform((ids) => new Set(ids)) }), { n: 1, ids: [1, 1] }, count, { n: 2, ids: [1, 1] }],
  ['a computed field', Counter.transform((one) => ({ ...one, twice: 2 * one.n })), A, inPlace((one) => one.n++), { n: 2, x: 'a' }],
  ['a renamed field that is passed on', Renamed, { ...A, nick_name: AT }, count, { n: 2, x: 'a', nick_name: AT }, STAYS],
  ['a renamed field that is removed', Renamed, { ...A, nick_name: AT }, () => ({ n: 2 }), { n: 2, x: 'a' }, STAYS],
  ['an old format that the schema upgrades', Upgraded, { v: 1, tens: 3, x: 'a' }, count, { v: 2, n: 31, x: 'a' }, TRANSFORMED],
  ['items that are cloned and reversed', Counters, [A, B], (all) => structuredClone(all).reverse(), [B, A], STAYS],
  ['items that look alike', Counters, [A, { ...A, x: 'c' }], (all) => all.slice(1), [{ n: 1, x: 'c' }]],
  ['a clone of one of two items that look alike', Counters, [A, { ...A, x: 'c' }], ([one]) => [{ ...one }], [{ n: 1 }], LOST],
  ['a changed copy of an item', Counters, [A], (all) => all.map(count), [{ n: 2 }], `[0]: stored fields`],
  ['a window of items that moves on', Counters, [A, B], (all) => [...all.slice(1), { n: 9 }], [B, { n: 9 }], LOST],
  ['copied and new items with ids', z.array(z.object({ id: n, n })), [{ id: 1, ...A }, { id: 2, ...B }], (all) => [count(all[1]), { id: 3, n: 0 }], [{ id: 2, n: 6, x: 'b' }, { id: 3, n: 0 }], STAYS],
  ['copied items that have only defaults', z.array(z.object({ n, d: n.default(0) })), [{ n: 1 }], (all) => all.map(count), [{ n: 2, d: 0 }]],
  ['a copied item with a transform', z.array(Priced), [{ n: 1, price: 500 }], (all) => all.map(count), [{ n: 2, price: 500 }], "that item's input"],
  ['a new item with the fallback of a removed one', z.array(z.object({ n, x: z.enum(['z']).catch('z') })), [A], () => [{ n: 2, x: 'z' }], [{ n: 2, x: 'z' }]],
  ['a new item beside an output that is no valid input', z.array(Priced), [{ n: 1, price: 250 }], (all) => [...all, { n: 2, price: 700 }], [{ n: 1, price: 250 }, { n: 2, price: 700 }]],
  ['an input that equals the output of a removed field elsewhere', z.object({ a: z.array(Priced), b: z.array(z.object({ price: n.transform((price) => -price) })) }), { a: [{ n: 1, price: 500 }], b: [] }, () => ({ a: [], b: [{ price: 5 }] }), { a: [], b: [{ price: 5 }] }, TRANSFORMED],
  ['a copy that moves to another list', z.object({ a: Counters, b: Counters }), { a: [A], b: [] }, ({ a }) => ({ a: [], b: a.map(count) }), { a: [], b: [{ n: 2 }] }, LOST],
  ['an array that the schema filters', z.array(n).transform((all) => all.filter(Boolean)), [0, 1], (all) => [...all, 2], [1, 2], TRANSFORMED],
  ['an array that the schema sorts', z.array(n).transform((all) => all.toSorted((a, b) => a - b)), [3, 1], ([, last]) => [5, last], [5, 3], TRANSFORMED],
  ['a transformed default in a changed default', z.object({ m: z.object({ price, n: n.default(0) }).prefault({}) }), {}, ({ m }) => ({ m: count(m) }), { m: { n: 1 } }, NOT_STORED],
  ['a plain default in a changed default', z.object({ m: Plan.prefault({ n: 0 }) }), {}, ({ m }) => ({ m: count(m) }), { m: { n: 1, plan: 'free' } }],
  ['a transformed default beside a random one', z.object({ n, price, id: randomId }), { n: 1 }, count, { n: 2, id: expect.any(String) }],
  ['a transformed default of a copied item', z.array(z.object({ n, price })), [{ n: 1 }], (all) => all.map(count), [{ n: 2 }], NOT_STORED],
  ['a computed field beside a random default', Identified.transform((one) => ({ ...one, twice: 2 * one.n })), { n: 1 }, count, { n: 2, twice: 2, id: expect.any(String) }],
  ['a sorted default beside a transform', z.object({ price: cents, all: z.array(n).default([2]).transform((all) => all.toSorted((a, b) => a - b)) }), { price: 500 }, inPlace(({ all }) => all.push(1)), { price: 500, all: [2, 1] }],
  ['equal outputs in a tuple', z.tuple([cents, n]), [100, 1], ([first]) => [first, 2], [100, 2]],
  ['a second copy of an item with a transform', z.array(Priced), [{ n: 1, price: 500 }], ([one]) => [one, count(one)], [{ n: 1, price: 500 }, { n: 2, price: 5 }], `[1].price: the schema ${TRANSFORMED}`],
  ['items with ids that the schema sorts', z.array(Item).transform((all) => all.toSorted((a, b) => a.id - b.id)), ITEMS, inPlace(([one]) => one.n++), [{ ...ITEMS[1], n: 1 }, ITEMS[0]], TRANSFORMED],
  ['items that the schema reverses, passed on', z.object({ n, all: z.array(Item).transform((all) => all.toReversed()) }), { n: 1, all: ITEMS }, count, { n: 2, all: ITEMS }],
  ['items whose ids the schema transforms', z.array(z.object({ id: n.transform((id) => id + 1), n })), [{ id: 1, ...A }, { id: 2, ...B }], inPlace(([one]) => one.n++), [{ id: 1, ...A, n: 2 }, { id: 2, ...B }]],
  ['a random default in a sorted array that is passed on', z.object({ n, all: z.array(z.object({ id: n, tag: randomId })).transform((all) => all.toSorted((a, b) => a.id - b.id)) }), { n: 1, all: [{ id: 2 }, { id: 1 }] }, count, { n: 2, all: [1, 2].map((id) => ({ id, tag: expect.any(String) })) }, TRANSFORMED],
  ['a computed fraction with as many digits as a time', Counter.transform((one) => ({ ...one, third: one.n / 3 })), { n: 1 }, count, { n: 2 }],
  ['seconds from the clock that become a Date', Dated, { n: 1 }, count, { n: 2, at: expect.any(Number) }],
  ['the same for an absent key', Dated, null, () => ({ n: 1 }), { n: 1, at: expect.any(Number) }],
  ['seconds from the clock that become milliseconds', z.object({ n, at: seconds.transform((at) => at * 1_000) }), { n: 1 }, count, { n: 2, at: expect.any(Number) }],
]

// biome-ignore format: one row a line
const REFUSED: [name: string, schema: StandardSchema, stored: unknown, change: Change, message: string][] = [
  ['a field that would be transformed twice', Priced.transform((one) => ({ ...one, total: one.n * one.price })), { n: 1, price: 500 }, count, 'price: the schema would transform it a second time'],
  ['a required field in a changed default', z.object({ m: z.object({ n, price: cents }).default({ n: 0, price: 5 }) }), {}, ({ m }) => ({ m: count(m) }), `m.price: ${TWICE}`],
  ['a random default with a transform', Prefixed, { n: 1 }, count, `id: ${TWICE}`],
  ['a transform in an array that the schema filters', z.array(cents).transform((all) => all.filter(Boolean)), [0, 500], (all) => [...all, 700], `[0]: ${TWICE}`],
  ['items that the schema reverses', z.array(z.object({ id: n, n })).transform((all) => all.toReversed()), ITEMS, inPlace(([one]) => one.n++), TWICE],
  ['a change of a private field', z.object({ n: n.transform((value) => new Secret(value)) }), A, inPlace((one) => one.n.increment()), 'invalid value'],
  ['an invalid change', Counter, A, () => ({ n: 'two' }), 'invalid value: n:'],
  ['a missing return', Counter, A, () => {}, 'it is undefined'],
]

// biome-ignore format: one row a line
const CHOSEN: [name: string, schema: StandardSchema, stored: unknown, change: Change, ifTrue: unknown, ifFalse: unknown][] = [
  ['an unknown field', Counter, A, () => ({ n: 0 }), { n: 0 }, { n: 0, x: 'a' }],
  ['a default', Plan, { n: 1 }, count, { n: 2, plan: 'free' }, { n: 2 }],
  ['a default from the clock', Stamped, { n: 1 }, () => ({ n: 2 }), { n: 2, at: expect.any(Number) }, { n: 2, at: expect.any(Number) }],
  ['a copied item with a transform', z.array(Priced), [{ n: 1, price: 500 }], (all) => all.map(count), [{ n: 2, price: 5 }], [{ n: 2, price: 500 }]],
  ['a copied item with an unknown field', Counters, [A], (all) => all.map(count), [{ n: 2 }], 'INVALID_VALUE'],
]

const BIG = '9007199254740993'
const ROUNDED = '9007199254740992'

// biome-ignore format: one row a line
const NUMBERS: [stored: string, schema: StandardSchema | undefined, change: Change, after: string][] = [
  [`{"n":1,"id":${BIG}}`, undefined, count, `{"n":2,"id":${BIG}}`],
  [`{"n":1,"id":${BIG},"far":[1e999,0.10000000000000001]}`, Counter, count, `{"n":2,"id":${BIG},"far":[1e999,0.10000000000000001]}`],
  ['{"n":1,"far":[1e999,-1e999]}', undefined, count, '{"n":2,"far":[1e999,-1e999]}'],
  ['{"n":1,"far":1e999}', Counter.loose(), count, '{"n":2,"far":1e999}'],
  ['{"n":1,"far":1e999}', undefined, (one) => ({ ...one, n: Infinity }), 'INVALID_VALUE'],
  [`{"n":1,"a":${ROUNDED},"b":-${BIG},"c":${BIG},"d":"${BIG}"}`, undefined, count, `{"n":2,"a":${ROUNDED},"b":-${BIG},"c":${BIG},"d":"${BIG}"}`],
  [`[{"n":1,"ref":${BIG}}]`, undefined, (all) => all.map(count), `[{"n":2,"ref":${BIG}}]`],
  [`{"at":"","id":${BIG}}`, undefined, (one) => ({ ...one, at: new Date(0) }), `{"at":"1970-01-01T00:00:00.000Z","id":${BIG}}`],
  [`{"n":1,"id":${BIG}}`, undefined, () => ({ n: 2 }), '{"n":2}'],
  [`{"id":${BIG}}`, undefined, ({ id }) => ({ previous: id }), 'INVALID_VALUE'],
  [`[{"n":1,"ref":${BIG}},{"n":5,"ref":${ROUNDED}}]`, undefined, (all) => all.map(count), 'INVALID_VALUE'],
]

describe('update with a schema whose output is not what is stored', () => {
  it.each(STORED)(
    '%s -> stored, with a warning if the intent is unclear',
    async (...[, schema, stored, change, after, warning]) => {
      expect(await updateStored(json(schema), stored, change)).toEqual({
        stored: after,
        error: null,
        warnings: warning === undefined ? [] : [expect.stringContaining(warning)],
      })
    },
  )

  it.each(CHOSEN)(
    '%s, with replace -> as the caller chose, without a warning',
    async (...[, schema, stored, change, ifTrue, ifFalse]) => {
      for (const replace of [true, false]) {
        const result = await updateStored(json(schema), stored, change, { replace })
        expect(result.error?.code ?? result.stored).toEqual(replace ? ifTrue : ifFalse)
        expect(result.warnings).toEqual([])
      }
    },
  )

  it('repeated updates -> one warning for each cause', async () => {
    const { client, warnings } = warnedClient()
    for (const stored of [{ n: 1 }, { n: 1 }, A, A]) {
      await client.topic('t', { value: json() }).append('k', [stored])
      await client.topic('t', { value: json(Plan) }).update('k', count as () => never)
    }
    expect(warnings).toEqual([expect.stringContaining(NOT_STORED), expect.stringContaining(STAYS)])
  })

  it('a computed field that differs for each read -> unknown fields stay, and a warning names it', async () => {
    const { client, warnings } = warnedClient()
    const raw = client.topic('t', { value: json() })
    await raw.append('k', [A])
    const schema = Counter.transform((one) => ({ ...one, nonce: crypto.randomUUID() }))
    await client.topic('t', { value: json(schema) }).update('k', () => ({ n: 2 }), { replace: false })
    expect((await raw.get('k'))?.value).toEqual({ n: 2, x: 'a' })
    expect(warnings).toEqual([expect.stringContaining('nonce: the schema gives another value')])
  })

  it.each<[string, StandardSchema]>([
    ['a random id with a transform', Prefixed],
    ['a time with an unknown transform', z.object({ n, at: seconds.transform((at) => `at ${at}`) })],
    ['a Date that JSON cannot store', z.object({ n, at: z.date().default(() => new Date(nowMs)) })],
    ['a renamed time', Stamped.transform(({ n, at }) => ({ n, createdAt: at }))],
  ])('a generated default that cannot be stored, %s -> a warning', async (_, schema) => {
    const { client, warnings } = warnedClient()
    await client.topic('t', { value: json(), tombstones: true }).append('k', [null])
    await client.topic('t', { value: json(schema) }).update('k', () => ({ n: 1 }))
    expect(warnings).toEqual([expect.stringContaining(UNSTORED)])
  })

  it('msgpack, and a Date from a clock that moves on, whose input is text -> the time that the function saw', async () => {
    let readsCount = 0
    const iso = z.iso.datetime().transform((at) => new Date(at))
    const schema = z.object({ n, at: iso.default(() => new Date(readsCount++)) })
    expect(await updateStored(msgpack(schema), { n: 1 }, count, { rawCodec: msgpack() })).toEqual({
      stored: { n: 2, at: new Date(0).toJSON() },
      error: null,
      warnings: [],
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
    expect(
      (await updateStored(msgpack(Counter), { n: 1, ...rest }, count, { rawCodec: msgpack() })).stored,
    ).toEqual({
      n: 2,
      ...rest,
    })
    expect(
      (await updateStored(text(z.string().trim()), ' a ', (same) => same, { rawCodec: text() })).stored,
    ).toBe(' a ')
  })

  it.each([
    ['an integer key', '810102'],
    ['a whole float', 'cb3ff0000000000000'],
    ['nanoseconds', 'd7ff0000000400000001'],
  ])('MessagePack with %s -> a warning, unless the value is replaced', async (_, hex) => {
    const stored = Buffer.from(`82a16e01a178${hex}`, 'hex')
    const warningsWith = async (options: UpdateOptions) =>
      (await updateStored(msgpack(), stored, count, { ...options, rawCodec: bytes() })).warnings
    expect(await warningsWith({})).toEqual([expect.stringContaining('is written anew')])
    expect(await warningsWith({ replace: true })).toEqual([])
  })

  it('MessagePack that the codec wrote -> no warning', async () => {
    const wide = Object.fromEntries(range(16).map((i) => [`f${i}`, i === 0 ? undefined : i / 2]))
    const stored = {
      n: 1,
      wide,
      at: new Date(5),
      small: 5n,
      ms: 2 ** 40,
      data: Uint8Array.of(1),
      text: 'é'.repeat(70),
    }
    expect((await updateStored(msgpack(), stored, count, { rawCodec: msgpack() })).warnings).toEqual([])
  })

  it.each(NUMBERS)(
    'the JSON %s -> its numbers keep their digits, or the call fails',
    async (stored, schema, change, after) => {
      const result = await updateStored(schema === undefined ? json() : json(schema), stored, change, {
        rawCodec: text(),
      })
      expect(result.error?.code ?? result.stored).toBe(after)
    },
  )

  it('a codec of the application -> a warning if it does not reproduce the stored bytes', async () => {
    const inner = json(Counter)
    const wrapped = { ...inner, decode: (bytes: Uint8Array) => inner.decode(bytes) }
    expect((await updateStored(wrapped, { n: 1 }, count)).warnings).toEqual([])
    expect((await updateStored(wrapped, A, count, { replace: true })).warnings).toEqual([])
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
