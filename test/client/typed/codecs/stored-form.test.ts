// biome-ignore-all lint/suspicious/noExplicitAny: each row has a schema of its own
import { createHash } from 'node:crypto'
import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { seededRandom } from '../../../../src/base/random.ts'
import { type Codec, json, msgpack, type StandardSchema, text } from '../../../../src/index.ts'
import { bytesOf, formatOf, time } from './topic-format.ts'

const n = z.number()
const name = z.string()
const cents = n.transform((value) => value / 100)
const wholeCents = z.int().transform((value) => value / 100)
const id = name.default(() => crypto.randomUUID())
const date = z.iso.datetime().transform((at) => new Date(at))
const seconds = n.default(() => time.nowMs / 1_000)
const User = z.object({ n })
const Priced = z.object({ price: cents })
const AT = '2024-01-01T00:00:00.000Z'
const password = 'hunter2'
const dropped = (secret: z.ZodType) =>
  z.object({ user_id: name, secret }).transform((one) => ({ userId: one.user_id }))
const renamed = (old: z.ZodType) => z.object({ old }).transform((one) => ({ young: one.old }))
const Signup = z.object({ n, password: name, confirm: name }).refine((one) => one.password === one.confirm)
const Line = z.object({ price: n, qty: n })
const Taxed = z.object({ n, tax_rate: n.default(21) })
const toTaxRate = ({ tax_rate, ...rest }: z.output<typeof Taxed>) => ({ ...rest, taxRate: tax_rate })
const plan = z.enum(['free', 'pro'])
const anyText = expect.any(String)

class Money {
  readonly #cents: number
  constructor(value: number) {
    this.#cents = value
  }
  get euros(): number {
    return this.#cents / 100
  }
}

// biome-ignore format: one row a line
const STORED: [title: string, schema: StandardSchema, sent: unknown, stored: unknown][] = [
  ['an unnamed field', User, { n: 1, password }, { n: 1 }],
  ['the same with Valibot', v.object({ n: v.number() }), { n: 1, password }, { n: 1 }],
  ['the same with an async schema', Priced.refine(async () => true), { price: 500, password }, { price: 500 }],
  ['the same with the name of a method', User, { n: 1, valueOf: password }, { n: 1 }],
  ['the same beside a method', Priced, { price: 500, password, save: () => {} }, { price: 500 }],
  ['the same in arrays and records', z.record(name, z.array(Priced)), { a: [{ price: 1 }, { price: 2, password }] }, { a: [{ price: 1 }, { price: 2 }] }],
  ['a field that only another variant names', z.array(z.union([z.object({ n: z.literal(1), password: name }), Priced])), [{ n: 1, password: 'kept' }, { price: 5, password }], [{ n: 1, password: 'kept' }, { price: 5 }]],
  ['the extra item of a tuple', v.tuple([v.number()]), [1, password], [1]],
  ['a field inside a renamed one', z.object({ user: User }).transform(({ user }) => ({ owner: user })), { user: { n: 1, password }, password }, { user: { n: 1 } }],
  ['a renamed and converted field', z.object({ cents: n }).transform((one) => ({ euros: one.cents / 100 })), { cents: 500, password }, { cents: 500 }],
  ['a field that a transform does not pick', z.looseObject({ price: cents }).transform(({ price }) => ({ price })), { price: 500, password }, { price: 500 }],
  ['items that become a Map', z.array(User).transform((all) => new Map(all.map((one) => [one.n, one]))), [{ n: 1, password }], [{ n: 1 }]],
  ['fields that become private', z.object({ n: n.default(0) }).transform((one) => new Money(one.n)), { n: 5, password }, { n: 5 }],
  ['JSON in a text', z.object({ body: name.transform((body) => JSON.parse(body)).pipe(User) }), { body: `{"n":1,"password":"${password}"}` }, { body: '{"n":1}' }],
  ['a loose object', z.looseObject({ price: cents }), { price: 500, more: { a: 1 } }, { price: 500, more: { a: 1 } }],
  ['a brand and readonly', User.brand('user').readonly(), { n: 1, password }, { n: 1 }],
  ['a normalized text beside a transform', z.object({ mail: name.trim().toLowerCase(), price: wholeCents }), { mail: ' Ada ', price: 250 }, { mail: 'ada', price: 250 }],
  ['a masked text beside a bigint', z.object({ card: name.transform((card) => `*${card.slice(-2)}`), big: name.transform(BigInt) }), { card: '123456', big: '7' }, { card: '*56', big: '7' }],
  ['a text that becomes a Date', z.object({ at: date }), { at: AT, password }, { at: AT }],
  ['a codec', z.object({ at: z.codec(n, z.date(), { decode: (ms) => new Date(ms), encode: (at) => at.getTime() }) }), { at: 5, password }, { at: 5 }],
  ['a transform that throws for its output', z.object({ n: name.transform((one) => one.length).pipe(n), url: z.any().transform((one) => one.trim().length) }), { n: 'ab', url: 'a' }, { n: 'ab', url: 'a' }],
  ['an optional secret with a format', dropped(name.startsWith('hu').optional()), { user_id: 'a', secret: password }, { user_id: 'a' }],
  ['a renamed field whose value is its default', Taxed.transform(toTaxRate), { n: 1, tax_rate: 21 }, { n: 1, tax_rate: 21 }],
  ['the same in a loose object', Taxed.loose().transform(toTaxRate), { n: 1, tax_rate: 21 }, { n: 1, tax_rate: 21 }],
  ['the same with an enum', renamed(plan.default('free')), { old: 'free' }, { old: 'free' }],
  ['a renamed price that becomes cents', renamed(n.transform((one) => Math.round(one * 100))), { old: 19.99 * 3 }, { old: 19.99 * 3 }],
  ['the same from a text with trailing zeros', renamed(name.transform((one) => Math.round(Number(one) * 100))), { old: '12.5000' }, { old: '12.5000' }],
  ['a renamed time that becomes seconds', renamed(date.transform((at) => Math.floor(at.getTime() / 1_000))), { old: '2020-03-17T10:20:30.456Z' }, { old: '2020-03-17T10:20:30.456Z' }],
  ['a renamed default', Taxed.transform(toTaxRate), { n: 1 }, { n: 1 }],
  ['a computed field', Line.transform((one) => ({ ...one, total: one.price * one.qty })), { price: 2, qty: 0 }, { price: 2, qty: 0 }],
  ['a default', z.object({ plan: name.default('free') }), {}, { plan: 'free' }],
  ['a default with a transform', z.object({ id, fee: n.default(300).transform((fee) => fee / 100) }), {}, { id: anyText }],
  ['a random default beside a transform', z.array(z.object({ id, price: cents })), [{ price: 500 }], [{ id: anyText, price: 500 }]],
  ['the same in a union', z.union([name, z.object({ id, price: wholeCents })]), { price: 250 }, { id: anyText, price: 250 }],
  ['the same beside a renamed field', z.object({ id, a_b: n }).transform((one) => ({ id: one.id, aB: one.a_b })), { a_b: 1 }, { id: anyText, a_b: 1 }],
  ['a default from the clock', z.object({ at: n.default(() => time.nowMs), price: cents }), { price: 500 }, { at: expect.any(Number), price: 500 }],
  ['the same as a Date from text', z.object({ at: date.default(() => new Date(time.nowMs)) }), {}, { at: anyText }],
  ['the same as a Date from seconds', z.object({ at: seconds.transform((at) => new Date(at * 1_000)) }), {}, { at: expect.any(Number) }],
]

// biome-ignore format: one row a line
const REFUSED: [title: string, schema: StandardSchema, sent: unknown, message: RegExp][] = [
  ['a required field that a transform drops', z.object({ n, password: name }).transform((one) => ({ n: one.n })), { n: 1, password }, /^password: .*removes it/],
  ['the same beside a renamed field', z.object({ n, pin: n }).transform((one) => ({ id: one.n })), { n: 1, pin: 1_234 }, /^pin: .*removes it/],
  ['a text that is hashed in its place', z.object({ password: name.transform((text) => btoa(text)) }), { password }, /^password: .*removes it/],
  ['a text that is replaced by null', z.object({ password: name }).transform(() => ({ password: null })), { password }, /^password: .*removes it/],
  ['a text that is emptied', z.object({ password: name.min(6).transform(() => '') }), { password }, /^password: .*removes it/],
  ['a text of which only a digest remains', z.object({ password: name }).transform((one) => ({ hash: btoa(one.password) })), { password }, /^password: .*removes it/],
  ['a dropped text with a format', dropped(name.regex(/^hunter\d$/).endsWith('2')), { user_id: 'a', secret: password }, /^secret: .*removes it/],
  ['a date that becomes its year', z.object({ born: z.iso.date().transform((day) => Number(day.slice(0, 4))) }), { born: '1984-03-17' }, /^born: .*removes it/],
  ['the same under a new name', renamed(date.transform((day) => day.getUTCFullYear())), { old: '1984-03-10T00:00:00.000Z' }, /^old: .*removes it/],
  ['a renamed number that is rounded', renamed(n.transform((one) => Number(one.toFixed(1)))), { old: 50.087451 }, /^old: .*rounds it/],
  ['a renamed number of which the last digits remain', renamed(n.transform((one) => one % 10_000)), { old: 4_242_424_242_421_234 }, /^old: .*masks/],
  ['a number of which stars and four digits remain', z.object({ phone: n.transform((one) => `***${String(one).slice(-4)}`) }), { phone: 4_155_550_132 }, /^phone: .*masks/],
  ['the same without stars', z.object({ ssn: n.transform((one) => String(one).slice(-4)) }), { ssn: 123_456_789 }, /^ssn: .*masks/],
  ['the same as a number', z.object({ card: n.min(1e9).transform((one) => one % 10_000) }), { card: 4_242_424_242_421_234 }, /^card: .*masks/],
  ['a short number that becomes stars', z.object({ cvv: n.transform(() => '***') }), { cvv: 737 }, /^cvv: .*masks/],
  ['a short name that is hashed', z.object({ who: name.transform((one) => createHash('sha256').update(one).digest('hex')) }), { who: '王小明' }, /^who: .*hashes/],
  ['a dropped enum', dropped(plan), { user_id: 'a', secret: 'pro' }, /^secret: .*removes it/],
  ['the same with the value of a renamed field', dropped(plan), { user_id: 'pro', secret: 'pro' }, /^secret: .*removes it/],
  ['a dropped tag', dropped(z.literal('v1')), { user_id: 'a', secret: 'v1' }, /^secret: .*removes it/],
  ['a dropped card number', v.pipe(v.object({ card: v.pipe(v.string(), v.creditCard()) }), v.transform(() => ({}))), { card: '4242424242424242' }, /^card: .*removes it/],
  ['a password and its confirmation', Signup.transform((one) => ({ n: one.n })), { n: 1, password, confirm: password }, /^password: .*confirm: .*removes it/],
  ['the same if one is renamed', Signup.transform((one) => ({ n: one.n, word: one.password })), { n: 1, password, confirm: password }, /^confirm: .*removes it/],
  ['a field that an instance does not show', z.object({ n, password: name }).transform((one) => new Money(one.n)), { n: 1, password }, /^password: .*removes it/],
  ['digits of which only a digest remains', renamed(name.transform(btoa)), { old: '1234' }, /^old: .*removes it/],
  ['a converted enum whose value is its default', renamed(plan.default('free').transform((one) => one.length)), { old: 'free' }, /^old: .*removes it/],
  ['a random default with a transform', z.object({ id: id.transform((one) => `u_${one}`) }), {}, /^id: .*anew for each reader/],
  ['a time that a transform adds', User.transform((one) => ({ ...one, at: time.nowMs++ })), { n: 1 }, /^at: .*anew for each reader/],
  ['a renamed default from the clock', z.object({ at: seconds }).transform(({ at }) => ({ createdAt: at })), {}, /^createdAt: .*anew for each reader/],
]

const digest = (value: unknown) => createHash('sha256').update(String(value)).digest()
const inPlace = (x: z.ZodType) => z.object({ x })
const xs = (...values: unknown[]) => values.map((x) => ({ x }))
const lines = [0, 1, 5].flatMap((price) => [0, 1, 5].map((qty) => ({ price, qty })))
const pins = Array.from({ length: 200 }, (_, i) => 700 + i)
const olds = (...values: unknown[]) => values.map((old) => ({ old }))

// biome-ignore format: one row a line
const FOR_EVERY_VALUE: [title: string, isStored: boolean, schema: StandardSchema, values: unknown[]][] = [
  ['two new names', true, Line.transform((one) => ({ a: one.price, b: one.qty })), lines],
  ['renamed cents', true, renamed(z.int().min(0).max(500).transform((one) => one / 100)), olds(0, 1, 100, 500)],
  ['a renamed time', true, renamed(date), olds(AT, '2000-02-29T23:59:59Z')],
  ['a renamed enum', true, renamed(plan.nullable()), olds('free', 'pro', null)],
  ['a renamed field of any type', true, renamed(z.any()), olds('', ' ', 'é', true, null, 2 ** 60, [], [1, 1, 'a'], { a: {} })],
  ['a renamed number in a text', true, renamed(name.transform(Number)), olds('0', '07', '-1.50')],
  ['a mapped enum', true, inPlace(z.enum(['A', 'X', 'pending']).transform((one) => (one === 'A' ? 'open' : 'closed'))), xs('A', 'X', 'pending')],
  ['an enum that becomes a flag', true, inPlace(z.enum(['paid', 'pending']).transform((one) => one === 'paid')), xs('paid', 'pending')],
  ['a text that becomes a flag', true, inPlace(z.stringbool()), xs('true', 'no', '0', 'disabled')],
  ['a number that becomes a flag or a label', true, inPlace(n.transform((one) => (one > 1 ? 'error' : one === 1))), xs(0, 1, 404)],
  ['a formatted number', true, inPlace(n.transform((one) => `${(one / 100).toFixed(1)} EUR`)), xs(5, 1_999, 123_456)],
  ['a number with a unit', true, inPlace(name.transform((one) => Number.parseFloat(one.replace('$', '')) * 100)), xs('$5.00', '10px', '12.5')],
  ['a list in a text', true, inPlace(name.transform((one) => one.split(','))), xs('', 'alpha,beta')],
  ['base64', true, inPlace(name.transform((one) => Buffer.from(one, 'base64'))), xs(btoa(password), btoa('\xff\xfe?>>>'))],
  ['a text in base64', true, inPlace(name.transform((one) => `${atob(one)}!`.slice(0, -1))), xs(btoa(password))],
  ['JSON in a text', true, inPlace(name.transform((one) => JSON.parse(one))), xs('{"tags":[],"note":"first\\nsecond"}', '{ "id": 12345678901234567890, "x": 1.50 }')],
  ['a prefix', true, inPlace(name.transform((one) => `user${one}`)), xs('', '12345', '!!', 'Ada Lovelace')],
  ['a prefix instead of dashes', true, inPlace(name.transform((one) => `u:${one.replaceAll('-', '')}`)), xs('550e8400-e29b-41d4-a716-446655440000', '42-42')],
  ['a number in a long text', true, inPlace(n.transform((one) => `https://example.com/customers/orders/${one}`)), xs(7, 4_821)],
  ['a masked card number', false, inPlace(name.length(19).transform((one) => `**** ${one.slice(-4)}`)), xs('4242 4242 4242 4242', '4532 0151 1283 0366')],
  ['a date that becomes its month', false, inPlace(z.iso.date().transform((one) => one.slice(0, 7))), xs('1912-06-06', '1912-03-12', '1966-04-18')],
  ['a masked address', false, inPlace(z.ipv4().transform((one) => one.replace(/\d+$/, 'xxx'))), xs('116.193.122.122', '116.193.122.1', '191.155.244.219')],
  ['a masked mail address', false, inPlace(z.email().transform((one) => one.replace(/(?<=.).*@/, '***@'))), xs('mail@gmail.com')],
  ['a redacted name', false, inPlace(name.max(5).transform(() => '[redacted]')), xs('王小明', 'Eva', 'Ed')],
  ['a hash of three digits or of symbols', false, inPlace(name.transform((one) => digest(one).toString('hex'))), xs('!@#$%^&*()', ...pins.map(String))],
  ['a shortened hash of a number', false, inPlace(n.transform((one) => digest(one).toString('hex').slice(0, 12))), xs(...pins)],
  ['a hash as bytes', false, inPlace(name.transform(digest)), xs(password, '123456')],
  ['a hash in an object', false, inPlace(name.transform((one) => ({ algorithm: 'sha256', hash: digest(one).toString('hex') }))), xs(password, '123456')],
  ['the last digits', false, inPlace(name.transform((one) => ({ last: Number(one.slice(-4)) }))), xs('4000123412341234')],
  ['the length or the presence of a text', false, z.union([inPlace(name.transform((one) => one.length)), name.transform(Boolean)]), [{ x: password }, password]],
  ['a redacted number', false, inPlace(n.transform(() => '[redacted]')), xs(123_456_789)],
  ['a hashed number', false, inPlace(n.transform((one) => digest(one).toString('hex'))), xs(4_711, 123_456)],
  ['the same under a new name', false, renamed(n.transform((one) => digest(one).toString('hex'))), olds(4_711)],
  ['a hashed password and its confirmation', false, Signup.transform((one) => ({ n: one.n, password: digest(one.password), confirm: digest(one.confirm) })), [{ n: 1, password: 'letters', confirm: 'letters' }]],
  ['a secret in JSON in a text', false, inPlace(name.transform((one) => JSON.parse(one)).pipe(dropped(name))), xs(`{"user_id":"a","secret":"${password}"}`)],
  ['a product', false, Line.transform((one) => ({ total: one.price * one.qty })), lines],
  ['the same beside one factor', false, Line.transform((one) => ({ price: one.price, total: one.price * one.qty })), lines],
  ['a threshold', false, renamed(n.transform((age) => age >= 18)), olds(3, 17, 18, 40)],
  ['a comparison', false, renamed(name.transform((status) => status === 'paid')), olds('paid', 'open')],
  ['a choice of two fields', false, z.object({ a: name.nullable(), b: name }).transform(({ a, b }) => ({ c: a ?? b })), [{ a: null, b: 'x' }, { a: 'y', b: 'x' }]],
  ['fields that become one text', false, z.object({ a: name, b: name }).transform(({ a, b }) => `${a} ${b}`), [{ a: '', b: 'x' }, { a: 'y', b: 'x' }]],
]

describe.each([json, msgpack])('the values of a topic with %o', (format) => {
  it.each(STORED)('%s -> stored so that all readers get the same', async (_, schema, sent, stored) => {
    const codec = formatOf(format(schema)).value
    // The second time, the codec knows the schema's conversions.
    for (const _time of [1, 2]) {
      const bytes = bytesOf(await codec.encode(sent))
      expect(format().decode(bytes)).toStrictEqual(stored)
      const first = await codec.decode(bytes)
      time.nowMs += 86_400_000
      expect(await codec.decode(bytes)).toEqual(first)
    }
  })

  it.each(REFUSED)('%s -> refused with the field and a remedy', (_, schema, sent, message) => {
    expect(() => formatOf(format(schema)).value.encode(sent)).toThrow(message)
  })

  it.each(FOR_EVERY_VALUE)('%s -> stored is %s for every value', (_, isStored, schema, values) => {
    const used = formatOf(format(schema)).value
    for (const sent of values)
      for (const codec of [used, formatOf(format(schema)).value]) {
        if (isStored) expect(format().decode(bytesOf(codec.encode(sent)))).toEqual(sent)
        else expect(() => codec.encode(sent), JSON.stringify(sent)).toThrow('removes it')
      }
  })

  it('a harmless value has passed a hash -> it does not vouch for a secret', () => {
    const codec = formatOf(format(inPlace(name.transform(digest)))).value
    void codec.encode({ x: '' })
    for (const x of [password, '774']) expect(() => codec.encode({ x })).toThrow('removes it')
  })

  it('a mask has shown all of one value -> it does not vouch for other digits', () => {
    const codec = formatOf(format(inPlace(z.ipv4().transform((one) => one.replace(/\d+$/, '0/24'))))).value
    void codec.encode({ x: '10.1.2.0' })
    expect(() => codec.encode({ x: '10.1.2.7' })).toThrow('removes it')
  })

  it('a renamed default that is seldom true -> refused every time', () => {
    const random = seededRandom(1)
    const codec = formatOf(format(renamed(z.boolean().default(() => random.below(10) === 0)))).value
    for (let i = 0; i < 20; i++) expect(() => codec.encode({})).toThrow('anew for each reader')
  })

  it('a random flag after 40 other computed fields -> refused too', () => {
    const random = seededRandom(1)
    const computed = (one: { n: number }) =>
      one.n < 40 ? { [`f${one.n}`]: 'x' } : { lucky: random.below(10) === 0 }
    const codec = formatOf(
      format(z.strictObject({ n }).transform((one) => ({ ...one, ...computed(one) }))),
    ).value
    for (let i = 0; i < 40; i++) codec.encode({ n: i })
    for (let i = 0; i < 20; i++) expect(() => codec.encode({ n: 40 })).toThrow('anew for each reader')
  })

  it('a new name that was met for two fields -> it does not vouch for both', () => {
    const either = z.object({ a: name.optional(), b: name.optional() })
    const codec = formatOf(
      format(either.transform(({ a, b }) => ({ c: a ?? b, ...(a && b && { both: true }) }))),
    ).value
    for (const sent of [{ a: 'x' }, { b: 'y' }]) void codec.encode(sent)
    expect(() => codec.encode({ a: password, b: password })).toThrow('removes it')
  })

  it('no change, or a conversion that was met before -> one validation', () => {
    let count = 0
    const codec = formatOf(
      format(z.preprocess((one) => (++count > 0 ? one : null), z.object({ n, at: date, price: cents }))),
    ).value
    void codec.encode({ price: 500, at: AT, n: 1 })
    count = 0
    void codec.encode({ price: 700, at: AT, n: 2 })
    expect(count).toBe(1)
  })

  it('a new name that was met before -> still hides nothing below or beside it', () => {
    const codec = formatOf(format(z.object({ user: User }).transform(({ user }) => ({ owner: user })))).value
    for (const sent of [{ user: { n: 1 } }, { user: { n: 1, password } }, { user: { n: 1 }, password }])
      expect(format().decode(bytesOf(codec.encode(sent)))).toEqual({ user: { n: 1 } })
  })

  it('the caller modifies its value while an async schema runs -> stored as it was sent', async () => {
    const codec = formatOf(format(z.object({ any: z.any() }).refine(async () => true))).value
    for (const _time of [1, 2]) {
      const sent = { any: { n: 1 }, password }
      const encoding = codec.encode(sent)
      sent.any.n = 2
      expect(format().decode(bytesOf(await encoding))).toEqual({ any: { n: 1 } })
    }
  })

  it('random schemas and values -> readers get the output, and no unnamed field is stored', () => {
    const leaves: [z.ZodType, unknown[]][] = [
      [n, [0, 1]],
      [cents, [0, 100, 250]],
      [wholeCents, [0, 10_000, 250]],
      [name.toLowerCase(), ['a', 'A']],
      [name.default('free'), [undefined, 'pro']],
      [cents.prefault(300), [undefined, 900]],
      [date, [AT, '2024-01-01T00:00:00Z']],
      [z.coerce.date(), [AT, 5]],
    ]
    for (let seed = 0; seed < 150; seed++) {
      const random = seededRandom(seed)
      const make = (depth: number): [z.ZodType, () => unknown] => {
        if (depth === 0) {
          const [schema, values] = leaves[random.below(leaves.length)]!
          return [schema, () => values[random.below(values.length)]]
        }
        const [[a, makeA], [b, makeB]] = [make(depth - 1), make(random.below(depth))]
        const object = z.object({ a, b })
        const makeOne = () => ({ a: makeA(), b: makeB(), ...(random.below(2) === 0 && { password }) })
        const kind = random.below(4)
        if (kind === 0) return [z.array(object), () => [makeOne(), makeOne()]]
        return [kind === 1 ? object.transform((one) => ({ a: one.a, c: one.b })) : object, makeOne]
      }
      const [schema, makeValue] = make(1 + random.below(3))
      const codec = formatOf(format(schema)).value
      for (const sent of [makeValue(), makeValue(), makeValue()]) {
        const bytes = bytesOf(codec.encode(sent))
        expect(codec.decode(bytes), `seed ${seed}`).toEqual(schema.parse(sent))
        expect(String(bytes), `seed ${seed}`).not.toContain(password)
      }
    }
  })
})

it('json: a default from the clock that is a Date -> refused, because no text is valid there', () => {
  const codec = formatOf(json(z.object({ at: z.date().default(() => new Date(time.nowMs)) }))).value
  expect(() => codec.encode({})).toThrow(/^at: .*anew for each reader/)
})

describe('a key, or a codec that is called directly', () => {
  it.each<[string, Codec<any>, unknown, unknown]>([
    ['case', text(name.toLowerCase()), 'Ada', 'ADA'],
    ['an async schema', text(name.transform(async (key) => key.toLowerCase())), 'Ada', 'ADA'],
    [
      'case behind a prefix',
      text(
        name
          .trim()
          .toLowerCase()
          .transform((key) => `u:${key}`),
      ),
      ' Ada',
      'ada',
    ],
    ['the form of a URL', text(z.url().transform((url) => new URL(url))), 'https://X.com', 'https://x.com/'],
    [
      'case before a split',
      text(name.toLowerCase().transform((key) => ({ parts: key.split('/') }))),
      'A/b',
      'a/b',
    ],
    ['a number', text(name.transform(Number)), '07', '7'],
    ['a time', json(z.coerce.date()), '2024-01-01', AT],
    ['an unnamed field', json(User), { n: 1, password }, { n: 1 }],
    ['a default', msgpack(z.object({ n: n.default(1) })), {}, { n: 1 }],
    ['order', json(v.object({ a: v.number(), b: v.number() })), { b: 1, a: 2 }, { a: 2, b: 1 }],
    [
      'all that beside a transform',
      json(z.object({ n, price: cents })),
      { price: 5, n: 1, password },
      { n: 1, price: 5 },
    ],
    ['case beside a transform', json(z.tuple([name.toLowerCase(), cents])), ['Ada', 5], ['ADA', 5]],
  ])('two spellings that differ in %s -> the same bytes', async (_, codec, first, second) => {
    const bytes = bytesOf(await codec.encode(first))
    expect(bytesOf(await codec.encode(second))).toEqual(bytes)
    expect(String(bytes)).not.toContain(password)
  })

  it('a prefix alone -> the key is stored as it is passed', () => {
    const codec = text(name.transform((key) => `u:${key}`))
    for (const key of ['Ada', ' ada', 'U', '']) expect(String(bytesOf(codec.encode(key)))).toBe(key)
  })

  it.each<[string, Codec<any>, unknown]>([
    ['renames a field', json(User.transform((one) => ({ id: one.n }))), { n: 1 }],
    ['drops dashes behind a prefix', text(name.transform((key) => `u:${key.replaceAll('-', '')}`)), 'a-b'],
    ['hashes a field', json(z.object({ id: name.transform((id) => btoa(id)) })), { id: 'ada' }],
  ])('a schema that %s -> refused', (_, codec, key) => {
    expect(() => codec.encode(key)).toThrow('outside the schema')
  })
})
