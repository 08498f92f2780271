// The type check proves these; the calls in `neverCalled` are not run.
import * as v from 'valibot'
import { expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import {
  type AnyTransaction,
  bytes,
  type Client,
  type Codec,
  type DelayOptions,
  json,
  msgpack,
  type Producer,
  type QueueHandler,
  type Receipt,
  type ResultHandler,
  type SendOptions,
  type Topic,
  type TopicKey,
  type TopicValue,
  text,
  type WorkerTransaction,
} from '../../../src/index.ts'

interface Order {
  customer: string
  cents: number
}
const ZodOrder = z.object({ customer: z.string(), cents: z.number() })
const ValibotOrder = v.object({ customer: v.string(), cents: v.number() })
const neverCalled = (use: (client: Client) => unknown): unknown => expectTypeOf(use).toBeFunction()

it('the codecs: give a topic its types', () => {
  neverCalled((client) => {
    expectTypeOf(client.topic('a', { value: json(ZodOrder) })).toEqualTypeOf<Topic<Order>>()
    expectTypeOf(client.topic('a', { value: json(ValibotOrder) })).toEqualTypeOf<Topic<Order>>()
    expectTypeOf(client.topic('a', { value: json<Order>() })).toEqualTypeOf<Topic<Order>>()
    expectTypeOf(client.topic('a', { value: msgpack(ZodOrder) })).toEqualTypeOf<Topic<Order>>()
    expectTypeOf(client.topic('a', { value: json() })).toEqualTypeOf<Topic<unknown>>()
    expectTypeOf(client.topic('a', { value: text(), key: bytes() })).toEqualTypeOf<
      Topic<string, Uint8Array>
    >()
    const custom: Codec<bigint> = { encode: String, decode: async () => 1n }
    expectTypeOf(client.topic('a', { value: custom })).toEqualTypeOf<Topic<bigint>>()
    // @ts-expect-error a schema is not a codec
    client.topic('a', { value: ZodOrder })
  })
})

it('handlers and loops: get the value, and a key that may be null', () => {
  neverCalled(async (client) => {
    const orders = client.topic('a', { value: json(ZodOrder) })
    orders.consume('billing', ({ value, key, headers, attempt, signal }) => {
      expectTypeOf(value).toEqualTypeOf<Order>()
      expectTypeOf(key).toEqualTypeOf<string | null>()
      expectTypeOf(headers['source']).toEqualTypeOf<string | undefined>()
      expectTypeOf(attempt).toEqualTypeOf<number>()
      expectTypeOf(signal).toEqualTypeOf<AbortSignal>()
    })
    orders.consume('billing', () => {}, {
      onError: (_, { value }) => expectTypeOf(value).toEqualTypeOf<Order | undefined>(),
    })
    orders.work('billing', () => {}, {
      onError: (_, { key }) => expectTypeOf(key).toEqualTypeOf<string | null | undefined>(),
    })
    for await (const { value } of orders.records({ from: new Date() }))
      expectTypeOf(value).toEqualTypeOf<Order>()
  })
})

it("a copy of a handler's record: has no signal", () => {
  neverCalled((client) => {
    const orders = client.topic('a', { value: json(ZodOrder) })
    const notes = client.topic('b', { value: text() })
    orders.consume('billing', (record) => {
      const { key: _key, ...rest } = record
      expectTypeOf(record).toHaveProperty('signal')
      expectTypeOf({ ...record }).not.toHaveProperty('signal')
      expectTypeOf(rest).not.toHaveProperty('signal')
    })
    orders.consume('billing', (record) => expectTypeOf({ ...record }).not.toHaveProperty('signal'), {
      exactlyOnce: true,
    })
    orders.work('billing', (job) => {
      expectTypeOf(job).toHaveProperty('signal')
      expectTypeOf({ ...job }).not.toHaveProperty('signal')
    })
    client.work([orders, notes], 'billing', (job) => {
      expectTypeOf(job).toHaveProperty('signal')
      expectTypeOf({ ...job }).not.toHaveProperty('signal')
    })
  })
})

it('send: takes only what the codecs accept', () => {
  neverCalled(async (client) => {
    const orders = client.topic('a', { value: json(ZodOrder) })
    const order = { customer: 'ada', cents: 1 }
    expectTypeOf(await orders.sendAll([{ value: order, key: 'ada' }])).toEqualTypeOf<Receipt[]>()
    // @ts-expect-error a field is missing
    await orders.send({ customer: 'ada' })
    // @ts-expect-error keys are text
    await orders.send(order, { key: 7 })
    // @ts-expect-error the topic has no tombstones
    await orders.send(null, { key: 'ada' })
    // @ts-expect-error a size is not a duration
    await orders.create({ retention: '7GiB' })
  })
})

it('a delayed send: returns timer ids, and other sends keep their receipts', () => {
  neverCalled(async (client) => {
    const notes = client.topic('a', { value: text() })
    const [producer, record] = [client.producer(), { topic: 'a', value: 'v' }]
    const values = ['a', 'b']
    expectTypeOf(await notes.send('a', { key: 'k' })).toEqualTypeOf<Receipt>()
    expectTypeOf(await notes.send('a', { key: 'k', delay: '10m' })).toEqualTypeOf<string>()
    expectTypeOf(await producer.send(record, { signal: null })).toEqualTypeOf<Receipt>()
    expectTypeOf(await producer.send(record, { at: new Date() })).toEqualTypeOf<string>()
    expectTypeOf(await notes.sendAll([{ value: 'a' }], { retry: { attempts: 2 } })).toEqualTypeOf<Receipt[]>()
    expectTypeOf(await notes.sendAll([])).toEqualTypeOf<Receipt[]>()
    expectTypeOf(await notes.sendAll(JSON.parse('[]'))).toEqualTypeOf<Receipt[]>()
    expectTypeOf(await notes.sendAll([{ value: 'a' }], { delay: 5 })).toEqualTypeOf<string[]>()
    expectTypeOf(await notes.sendAll(values.map((value, delay) => ({ value, delay })))).toEqualTypeOf<
      string[]
    >()
    // @ts-expect-error only one of the two
    await notes.send('a', { delay: 5, at: 5 })
    // @ts-expect-error an id needs a delay
    await notes.send('a', { timerId: 'a' })
    // @ts-expect-error the broker sets the timestamp
    await notes.send('a', { delay: 5, timestamp: 5 })
  })
})

it('an optional delay, or either kind of tx: the result has every type that it can have', () => {
  interface MaybeAt extends SendOptions {
    at?: Date
  }
  type Given = {
    maybe: DelayOptions & { signal?: AbortSignal }
    at: MaybeAt
    plain: SendOptions
    tx: AnyTransaction
    output: WorkerTransaction
  }
  neverCalled((client) => async ({ maybe, at, plain, tx, output }: Given) => {
    const notes = client.topic('a', { value: text() })
    const [producer, record] = [client.producer(), { topic: 'a', value: 'v' }]
    expectTypeOf(await notes.send('a', plain)).toEqualTypeOf<Receipt>()
    expectTypeOf(await notes.send('a', maybe)).toEqualTypeOf<Receipt | string>()
    expectTypeOf(await notes.send('a', at)).toEqualTypeOf<Receipt | string>()
    expectTypeOf(await notes.send('a', { delay: maybe.delay })).toEqualTypeOf<Receipt | string>()
    expectTypeOf(await notes.sendAll([record], plain)).toEqualTypeOf<Receipt[]>()
    expectTypeOf(await notes.sendAll([record], maybe)).toEqualTypeOf<Receipt[] | string[]>()
    expectTypeOf(await producer.send(record, plain)).toEqualTypeOf<Receipt>()
    expectTypeOf(await producer.send(record, maybe)).toEqualTypeOf<Receipt | string>()
    expectTypeOf(notes.send('a', { tx: output })).toEqualTypeOf<Promise<undefined>>()
    expectTypeOf(await notes.send('a', { tx, delay: 5 })).toEqualTypeOf<string>()
    expectTypeOf(await notes.send('a', { tx })).toEqualTypeOf<Receipt | undefined>()
    expectTypeOf(await notes.send('a', { ...maybe, tx })).toEqualTypeOf<Receipt | string | undefined>()
    expectTypeOf(await notes.sendAll([record], { tx })).toEqualTypeOf<Receipt[] | undefined>()
    expectTypeOf(await tx.send(record, { delay: 5 })).toEqualTypeOf<string>()
    await tx.send(record)
  })
  neverCalled((client) => async <Options extends SendOptions>(options: Options) => {
    const { offset } = await client.topic('a', { value: text() }).send('a', options)
    return offset
  })
  expectTypeOf<ReturnType<Topic<string>['send'] | Producer['send']>>().toEqualTypeOf<Promise<Receipt>>()
})

it('a delay in a variable, where it is a string: compiles, and a wrong literal does not', () => {
  neverCalled((client) => async (output: WorkerTransaction, given: { key: string; delay?: string }) => {
    const notes = client.topic('a', { value: text() })
    const [producer, record] = [client.producer(), { topic: 'a', value: 'v' }]
    const options = { signal: null, delay: '10m' }
    const inOutput = { tx: output, delay: '10m' }
    expectTypeOf(await notes.send('a', options)).toEqualTypeOf<Receipt | string>()
    expectTypeOf(await notes.send('a', given)).toEqualTypeOf<Receipt | string>()
    expectTypeOf(await notes.send('a', { ...given, partition: 0 })).toEqualTypeOf<Receipt | string>()
    expectTypeOf(await notes.send('a', inOutput)).toEqualTypeOf<string | undefined>()
    expectTypeOf(await notes.sendAll([record], options)).toEqualTypeOf<Receipt[] | string[]>()
    expectTypeOf(await notes.sendAll([record], inOutput)).toEqualTypeOf<string[] | undefined>()
    expectTypeOf(await producer.send(record, options)).toEqualTypeOf<Receipt | string>()
    // @ts-expect-error not a duration
    await notes.send('a', { key: 'k', delay: 'soon' })
    // @ts-expect-error not a duration
    await notes.sendAll([record], { signal: null, delay: 'soon' })
    // @ts-expect-error not a duration
    await producer.send(record, { signal: null, delay: 'soon' })
  })
})

it('tombstones: add null to the values', () => {
  neverCalled(async (client) => {
    const users = client.topic('a', { value: json(ZodOrder), tombstones: true })
    await users.send(null, { key: 'ada' })
    users.consume('cache', ({ value }) => expectTypeOf(value).toEqualTypeOf<Order | null>())
  })
})

it('a schema with a transform: its input is sent, and its output consumed', () => {
  neverCalled(async (client) => {
    const schema = z.object({
      at: z.string().transform((at) => new Date(at)),
      unit: z.string().default('kg'),
    })
    const events = client.topic('a', { value: json(schema) })
    await events.send({ at: '2020-01-01' })
    events.consume('log', ({ value }) => expectTypeOf(value).toEqualTypeOf<{ at: Date; unit: string }>())
  })
})

it('client.work: the topic narrows the value and the key', () => {
  neverCalled((client) => {
    const orders = client.topic('orders', { value: json<Order>(), key: bytes() })
    const notes = client.topic('notes', { value: text() })
    const memos = client.topic('memos', { value: text() })
    client.work(
      [orders, notes, memos],
      'g',
      ({ topic, key, value }) => {
        expectTypeOf(value).toEqualTypeOf<Order | string>()
        if (topic === 'memos') expectTypeOf(value).toEqualTypeOf<string>()
        if (topic === 'orders')
          expectTypeOf({ key, value }).toEqualTypeOf<{ key: Uint8Array | null; value: Order }>()
        else expectTypeOf(value).toEqualTypeOf<string>()
      },
      { onError: (_, { value }) => expectTypeOf(value).toEqualTypeOf<Order | string | undefined>() },
    )
    client.work(
      [orders, notes],
      'g',
      async (job) => {
        await job.progress('begun')
        return job.topic === 'orders' ? job.value.customer : job.value
      },
      { results: memos },
    )
    // @ts-expect-error a number is no result
    client.work([orders, notes], 'g', () => 1, { results: memos })
    // @ts-expect-error the handler must take the records of both topics
    client.work([orders, notes], 'g', (job: { value: string }) => job.value)
  })
})

it('client.work: programs that ignore the names of topics', () => {
  neverCalled((client) => {
    const orders = client.topic('orders', { value: json<Order>() })
    const memos = client.topic('memos', { value: text() })
    let notes = client.topic('notes', { value: text() })
    notes = memos
    client.work([notes], 'g', ({ topic, value }) => topic === 'memos' && value.length)
    client.work([orders, notes], 'g', (job) => {
      if (job.topic === 'orders') return (job.value as Order).cents
      if (job.topic === 'notes') return (job.value as string).length
      return job satisfies never
    })
    client.work([orders, notes], 'g', ({ topic, value }) => topic === orders.name && (value as Order).cents)
    const list = [orders, notes, memos]
    client.work(
      list,
      'g',
      ({ topic, value }) => topic === 'memos' && expectTypeOf(value).toEqualTypeOf<Order | string>(),
    )
    client.work([orders, ...list], 'g', ({ value }) => expectTypeOf(value).toEqualTypeOf<Order | string>())
    client.work<Topic<string>>([notes, memos], 'g', ({ value }) => value.length)
    client.work<Topic<string>, string>([notes], 'g', ({ value }) => value, { results: memos })
    return [
      <V>(topic: Topic<V>, handler: QueueHandler<V>) => client.work([topic, topic], 'g', handler),
      <V>(topics: Topic<V>[], use: (value: V, topic: string) => void) =>
        client.work(topics, 'g', ({ value, topic }) => use(value, topic)),
      <T extends Topic<unknown, unknown, never, never>>(
        topics: T[],
        handler: QueueHandler<TopicValue<T>, TopicKey<T>>,
      ) => client.work(topics, 'g', handler),
      <L extends readonly Topic<string>[]>(topics: L) =>
        client.work(topics, 'g', ({ value }) => value.length),
      <L extends readonly Topic<string>[]>(topics: L, handler: QueueHandler<string>) =>
        client.work(topics, 'g', handler),
      (handler: ResultHandler<string, string, string>) =>
        client.work([notes], 'g', handler, { results: memos }),
    ]
  })
})
