// A value arrives unchanged, or in a form that the guide names, or its send is refused.

import { runInNewContext } from 'node:vm'
import fc from 'fast-check'
import { Packr } from 'msgpackr/pack'
import * as v from 'valibot'
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { recordFromJson } from '../../../src/cli/records/record-json.ts'
import { bytes, type Codec, json, msgpack, text, type WorkerRecord } from '../../../src/index.ts'
import { errorOf, toArray } from '../../support/promises.ts'
import { withShop } from '../shop.ts'

const HALF = '🐎'.slice(0, 1)
const stored = (codec: Codec<unknown, never>, value: unknown) =>
  Buffer.from(codec.encode(value as never) as string)
const roundTrip = (codec: Codec<unknown, never>, value: unknown) => codec.decode(stored(codec, value))

class Point {
  readonly x = 1
}

/** The guide's table of conversions. */
function documented(value: unknown, codec: string): unknown {
  const convert = (child: unknown) => documented(child, codec)
  const toObject = (entries: [unknown, unknown][]) =>
    Object.fromEntries(entries.map(([key, child]) => [key, convert(child)]))
  if (value === undefined) return null
  if (typeof value !== 'object' || value === null) return value === 0 ? 0 : value
  if (Array.isArray(value)) return Array.from(value, convert)
  if ([Object.prototype, null].includes(Object.getPrototypeOf(value)))
    return toObject(Object.entries(value).filter(([, child]) => child !== undefined))
  if (codec === 'json') return value instanceof Date ? value.toISOString() : value
  if (codec === 'bytes') return Buffer.from(value as Uint8Array)
  if (value instanceof Uint8Array || value instanceof Uint8ClampedArray) return new Uint8Array(value)
  if (value instanceof Set || ArrayBuffer.isView(value)) return Array.from(value as Set<unknown>, convert)
  return value instanceof Map ? toObject([...value]) : value
}

describe('arbitrary values', () => {
  const strings = fc.oneof(
    fc.string(),
    fc.string({ unit: 'binary' }),
    fc.constantFrom(HALF, '__proto__', '\ufeff'.padEnd(62), '\ufeff'.padEnd(63)),
  )
  const anything = fc.anything({
    key: strings,
    values: [
      strings,
      fc.double(),
      fc.maxSafeInteger(),
      fc.boolean(),
      fc.constantFrom(null, undefined, /a/, new Error('a')),
    ],
    maxKeys: 3,
    withBigInt: true,
    withDate: true,
    withMap: true,
    withSet: true,
    withNullPrototype: true,
    withSparseArray: true,
    withTypedArray: true,
  })

  it.each([
    ['json', json()],
    ['json', json(z.unknown())],
    ['msgpack', msgpack()],
    ['msgpack', msgpack(z.unknown())],
    ['text', text()],
    ['bytes', bytes()],
  ])('%s, codec %# -> refused, or read as documented', (name, codec) => {
    let accepted = 0
    const property = fc.property(anything, (value) => {
      let encoded: Uint8Array
      try {
        encoded = stored(codec, value)
      } catch {
        return
      }
      accepted++
      expect(codec.decode(encoded)).toEqual(documented(value, name))
    })
    fc.assert(property, { seed: 1, numRuns: 1_500 })
    expect(accepted).toBeGreaterThan(5)
  })

  it('what the formats keep -> the bytes of 0.3.0', () => {
    const options = {
      useRecords: false,
      variableMapSize: true,
      encodeUndefinedAsNil: true,
      skipValues: [undefined],
    }
    const packr = new Packr(options)
    const plain = fc.jsonValue().filter((value) => !JSON.stringify(value).includes('__proto__'))
    const property = fc.property(plain, fc.date({ noInvalidDate: true }), (value, at) => {
      const both = [
        value,
        at,
        new Point(),
        new URL('ws://a/'),
        Buffer.of(1),
        { a: undefined, constructor: 1 },
      ]
      expect(json().encode(both)).toBe(JSON.stringify(both))
      const more = [both, Number.NaN, 1n, new Set([value]), new Map([[1, value]]), new ArrayBuffer(2)]
      expect(msgpack().encode(more)).toEqual(packr.pack(more))
    })
    fc.assert(property, { seed: 1 })
  })
})

describe('a field that a codec would lose', () => {
  const inBoth = [
    [() => {}],
    Symbol('a'),
    /a/,
    Object.assign(new Error('a'), { code: 1 }),
    Promise.resolve(1),
    new WeakMap(),
    new URLSearchParams('a=1'),
    new Blob(['a']),
    new SharedArrayBuffer(1),
  ]
  const inJson = [
    Number.NaN,
    -1 / 0,
    new Date(Number.NaN),
    new Map([['a', 1]]),
    new Set([1]),
    Uint8Array.of(1),
    { toJSON: () => Number.NaN },
  ]
  const inMsgpack = [
    HALF,
    '\ufeff'.padEnd(63),
    JSON.parse('{"__proto__":1}'),
    new Map([[{}, 1]]),
    new Map().set(1, 1).set('1', 2),
  ]

  it.each([
    ...[...inBoth, ...inJson].map((field) => ({ format: json, field })),
    ...[...inBoth, ...inMsgpack].map((field) => ({ format: msgpack, field })),
  ])('$format: $field -> refused with its path, unless the schema drops it', ({ format, field }) => {
    const value = { id: 7, items: [0, { field }] }
    for (const schema of [z.object({ id: z.number() }), v.object({ id: v.number() })])
      expect(roundTrip(format(schema), value)).toEqual({ id: 7 })
    const renamed = z.object({ items: z.unknown() }).transform(({ items }) => new Map([['all', items]]))
    for (const codec of [format(), format(z.unknown()), format(z.looseObject({})), format(renamed)])
      expect(() => codec.encode({ items: [0, { field }] })).toThrow(/^items\[1\]\.field/)
  })

  it.each([json, msgpack])('%o: undefined in an array -> does not pass a schema as null', (format) => {
    expect(() => format(z.array(z.null())).encode([undefined as never])).toThrow(
      '[0]: the codec cannot store undefined',
    )
  })
})

describe('a part that a format leaves out or replaces', () => {
  class Declined extends Error {
    override message = 'no funds'
    readonly status = 402
  }
  const order = { id: 7, label: () => 'order 7' }
  const failure = Object.assign(new Error('no funds'), { status: 402 })
  const Id = z.object({ id: z.number() })
  const nullable = z.number().nullable()

  it.each<[string, z.ZodType | undefined, unknown, unknown]>([
    ['a method', undefined, order, { id: 7 }],
    ['a method, strictly', Id.strict(), order, { id: 7 }],
    ['a method, loosely', Id.loose(), order, { id: 7 }],
    ['a function for a field', z.object({ label: z.string().optional() }), order, /^label: .*Function/],
    ['an invalid field beside it', Id, { id: 'a', seen: /a/ }, /^id: .*expected number/],
    ['an async schema', Id.refine(async () => true), { id: 7, seen: /a/ }, { id: 7 }],
    ['the second of two', z.object({ b: z.unknown() }), { a: /a/, b: /b/ }, /^b: .*RegExp/],
    ['below the key __proto__', z.unknown(), { ['__proto__']: { lost: /a/ } }, /^__proto__.lost: /],
    ['the whole value', z.object({}), /a/, /^the codec .*RegExp/],
    ['an item that may be missing', z.array(nullable.optional()), [1, undefined], [1, null]],
    ['an item that would be 0', z.array(z.coerce.number().optional()), [undefined], /^\[0]: .*undefined/],
    ['an item that would lose its default', z.array(nullable.default(1)), [undefined], /^\[0]: .*undefined/],
  ])('%s -> refused only if a consumer would notice', async (_name, schema, value, expected) => {
    for (const codec of [json(schema!), msgpack(schema!)]) {
      const read = async () => await codec.decode(Buffer.from((await codec.encode(value)) as string))
      if (expected instanceof RegExp) await expect(read()).rejects.toThrow(expected)
      else expect(await read()).toStrictEqual(expected)
    }
  })

  it('json: errors and boxed primitives -> sent, unless a message is lost that a consumer reads', () => {
    const Status = z.object({ status: z.number() })
    expect(roundTrip(json(), [Object('a'), Object(1), Object(true)])).toEqual(['a', 1, true])
    expect(roundTrip(json(), new Declined())).toEqual({ message: 'no funds', status: 402 })
    expect(roundTrip(json(Status), failure)).toEqual({ status: 402 })
    expect(() => json(Status.extend({ message: z.string().optional() })).encode(failure)).toThrow(
      /^message: /,
    )
  })

  it('json: NaN that a transform would read as null -> refused', () => {
    const schema = z.object({ cents: nullable }).transform(({ cents }) => ({ isFree: !cents }))
    expect(() => json(schema).encode({ cents: Number.NaN })).toThrow(/^cents: .*NaN/)
  })

  it.each(['consume', 'work'] as const)(
    '%s: a copy of a record -> has no signal, and can be sent',
    (method) =>
      withShop({}, async ({ client }) => {
        const topic = client.topic('orders', { value: text() })
        await topic.send('a')
        const record = await new Promise<WorkerRecord<string>>((resolve) => {
          if (method === 'work') topic.work('billing', resolve, { from: 'beginning' })
          else topic.consume('billing', resolve, { from: 'beginning' })
        })
        const { raw: _raw, ...copy } = record
        expect(['signal' in { ...record }, 'signal' in copy]).toEqual([false, false])
        expect(record.signal).toBeInstanceOf(AbortSignal)
        for (const codec of [json(), msgpack()]) expect(roundTrip(codec, copy)).toStrictEqual(copy)
      })(),
  )
})

describe('msgpack', () => {
  it.each([
    ['Float32Array.of(0.5, 300)', [0.5, 300]],
    ['Int16Array.of(1, -300, 2).subarray(1)', [-300, 2]],
    ['Int8Array.of(-1)', [-1]],
    ['BigInt64Array.of(-1n)', [-1n]],
    ['new DataView(Uint8Array.of(1, 2, 3).buffer, 1)', Uint8Array.of(2, 3)],
    ['Uint8Array.of(1)', Uint8Array.of(1)],
    ['new Date(5)', new Date(5)],
    ['new (class extends Map {})([["a", new Set([Int16Array.of(300)])]])', { a: [[300]] }],
    ['new (class { toJSON() { return Int16Array.of(300) } })', [300]],
  ])('%s, also of another realm -> keeps its contents', (source, expected) => {
    for (const globals of [{}, { Float32Array, Int16Array, Int8Array, BigInt64Array, DataView, Map, Set }]) {
      const value = Object.freeze({ field: runInNewContext(source, globals) })
      expect(roundTrip(msgpack(), value)).toEqual({ field: expected })
    }
  })
})

describe('a send', () => {
  it(
    'half of a character, anywhere -> refused; in the error of a dead letter -> replaced',
    withShop({}, async ({ client, producer }, sim) => {
      for (const part of [
        { key: HALF },
        { value: HALF },
        { headers: [{ key: HALF, value: '' }] },
        { headers: [{ key: 'a', value: HALF }] },
      ]) {
        const record = { topic: 'orders', value: '', ...part }
        const sends = [
          producer.send(record),
          producer.send(record, { delay: 0 }),
          client.transaction((tx) => tx.send(record)),
        ]
        for (const error of await Promise.all(sends.map(errorOf)))
          expect(error?.message).toContain('lone surrogate')
      }
      const topic = client.topic('orders', { value: { encode: String, decode: String } })
      for (const part of [{ key: HALF }, { value: HALF }, { headers: { a: HALF } }])
        expect(await errorOf(topic.sendAll([{ value: '' }, { value: '', ...part }]))).toMatchObject({
          definite: true,
        })
      expect(() => recordFromJson(Buffer.from(JSON.stringify({ value: HALF })))).toThrow('lone surrogate')
      await topic.send('')
      const worker = topic.consume('billing', () => Promise.reject(new Error(HALF)), {
        from: 'beginning',
        deadLetter: true,
      })
      await sim.until(() => worker.health().partitions.some(({ position }) => position === 1))
    }),
  )

  it(
    'a header named __proto__ -> delivered',
    withShop({}, async ({ client }) => {
      const topic = client.topic('orders', { value: text() })
      await topic.send('', { headers: JSON.parse('{"__proto__":"a"}') })
      const [record] = await toArray(topic.records({ follow: false }))
      expect(Object.entries(record!.headers)).toEqual([['__proto__', 'a']])
    }),
  )

  it.each(['plain', 'signal', 'delay', 'tx', 'sendAll', 'async key'])(
    '%s: the caller reuses its buffers while records wait -> each arrives as it was sent',
    (way) =>
      withShop({}, async ({ client }) => {
        const small = { bufferBytes: 65_536, batchBytes: 16_384 }
        const key = way === 'async key' ? { ...text(), encode: async (name: string) => name } : text()
        const topic = client.topic('orders', { key, value: bytes(), producer: client.producer(small) })
        const [value, mark] = [new Uint8Array(20_000), new Uint8Array(1)]
        function* records() {
          for (let i = 0; i < 8; i++)
            yield { key: String(i), value: value.fill(i), headers: { mark: mark.fill(i) } }
        }
        const sendEach = (options: object) =>
          Promise.all(
            Array.from(records(), ({ value, ...rest }) => topic.send(value, { ...rest, ...options })),
          )
        if (way === 'sendAll') await topic.sendAll(records())
        else if (way === 'tx') await client.transaction((tx) => sendEach({ tx }), { producer: small })
        else
          await sendEach({ signal: { signal: new AbortController().signal }, delay: { delay: 0 } }[way] ?? {})
        let count = 0
        for await (const record of topic.records({ from: 'beginning' })) {
          expect([record.value[0], record.headers['mark']!.charCodeAt(0)].map(String)).toEqual([
            record.key,
            record.key,
          ])
          if (++count === 8) break
        }
      })(),
  )

  it(
    'the caller reuses its options while a codec runs -> each timer keeps its id',
    withShop({}, async ({ client }) => {
      const topic = client.topic('orders', { value: { ...text(), encode: async (value: string) => value } })
      const options = { delay: 60_000 }
      const sends = ['a', 'b'].map((timerId) => topic.send('', Object.assign(options, { timerId })))
      expect(await Promise.all(sends)).toEqual(['a', 'b'])
    }),
  )
})
