import { describe, expect, it } from 'vitest'
import { toCreateTopicOptions } from '../../../src/client/typed/create-options.ts'
import { bytes, type Codec, json, text, type VltavaError } from '../../../src/index.ts'
import { errorOf, toArray } from '../../support/promises.ts'
import { Order, ordersOf, storedIds, withIds, withShop } from '../shop.ts'

describe('topic.create', () => {
  it.each([
    [{}, {}],
    [
      { retention: '7d', retentionSize: '1GiB' },
      { 'retention.ms': '604800000', 'retention.bytes': '1073741824' },
    ],
    [
      { retention: 'forever', configs: { 'segment.ms': '60000' } },
      { 'retention.ms': '-1', 'retention.bytes': '-1', 'segment.ms': '60000' },
    ],
    [{ compact: true }, { 'cleanup.policy': 'compact' }],
    [
      { compact: true, retention: 1_000 },
      { 'cleanup.policy': 'compact,delete', 'retention.ms': '1000' },
    ],
    [
      { compact: true, retentionSize: 9 },
      { 'cleanup.policy': 'compact,delete', 'retention.ms': '-1', 'retention.bytes': '9' },
    ],
  ] as const)('%j -> the configs %j', (options, configs) => {
    expect(toCreateTopicOptions('a', options).configs).toEqual(configs)
  })

  it.each([
    [
      { retention: '7GiB' },
      'must be milliseconds or a duration such as "30s", from 1, or "forever", got "7GiB"',
    ],
    [{ retentionSize: '64M' }, 'a size such as "64MiB"'],
    [{ timeout: '1h' }, 'from 100ms to 5m'],
    [{ retention: '1d', configs: { 'retention.ms': '1' } }, 'already sets "retention.ms"'],
  ])('%j -> refused', (options, message) => {
    expect(() => toCreateTopicOptions('a', options as never)).toThrow(message)
  })

  it(
    'twice -> an error unless ifNotExists is set',
    withShop({}, async ({ client }) => {
      const topic = client.topic('new', { value: text() })
      expect(
        await topic.create({ partitions: 3, retention: '2h', configs: { 'segment.bytes': '64MiB' } }),
      ).toMatchObject({ partitions: 3 })
      expect(await errorOf(topic.create())).toMatchObject({ code: 'TOPIC_ALREADY_EXISTS' })
      expect(await topic.create({ ifNotExists: true })).toMatchObject({ partitions: 3 })
      const configs = Object.fromEntries(
        (await client.admin.describeConfigs('new')).map(({ name, value }) => [name, value]),
      )
      expect(configs).toMatchObject({ 'retention.ms': '7200000', 'segment.bytes': '67108864' })
    }),
  )
})

describe('topic.send', () => {
  it(
    'a record with all its parts -> read back',
    withShop({ partitions: 2 }, async (shop) => {
      const orders = ordersOf(shop)
      const headers = { source: 'wéb', blob: new Uint8Array([0x68, 0x69]), absent: undefined }
      const receipt = await orders.send(
        { id: 1 },
        { key: 'ada', headers, partition: 1, timestamp: new Date(5_000) },
      )
      expect(receipt).toMatchObject({ partition: 1, offset: 0 })
      const [{ raw, ...record } = { raw: null }] = await toArray(orders.records({ follow: false }))
      expect(record).toEqual({
        topic: 'orders',
        partition: 1,
        offset: 0,
        timestampMs: 5_000,
        key: 'ada',
        value: { id: 1 },
        headers: { source: 'wéb', blob: 'hi' },
      })
      expect(new TextDecoder().decode(raw!.value!)).toBe('{"id":1}')
    }),
  )

  it(
    'bad input -> a rejection that names it, and nothing is stored',
    withShop({}, async (shop) => {
      const cases = [
        [{ id: '1' }, {}, 'INVALID_VALUE', /^Topic "orders": invalid value: id: .*expected number/],
        [{ id: 'x' }, { key: 7 }, 'INVALID_VALUE', /invalid value: id: /],
        [undefined, {}, 'INVALID_VALUE', /it is undefined/],
        [null, { key: 'a' }, 'INVALID_VALUE', /tombstones: true/],
        [{ id: 1 }, { key: 7 }, 'INVALID_VALUE', /invalid key: expected a string, got 7/],
        [{ id: 1 }, { keys: 'a' }, 'INVALID_ARGUMENT', /no option "keys"/],
        [{ id: 1 }, 'ada', 'INVALID_ARGUMENT', /needs an object/],
        [{ id: 1 }, { headers: new Map([['a', 'b']]) }, 'INVALID_ARGUMENT', /plain object/],
        [{ id: 1 }, { headers: { count: 1 } }, 'INVALID_ARGUMENT', /header "count" must be a string/],
        [{ id: 1 }, { timestamp: new Date('never') }, 'INVALID_ARGUMENT', /an invalid Date/],
        [{ id: 1 }, { signal: AbortSignal.abort() }, 'ABORTED', /no effect/],
      ] as const
      for (const [value, options, code, message] of cases) {
        const error = await errorOf(ordersOf(shop).send(value as never, options as never))
        expect(error).toMatchObject({ code, definite: true, message: expect.stringMatching(message) })
      }
      const silent = shop.client.topic('orders', { value: { encode: () => null as never, decode: () => 1 } })
      expect((await errorOf(silent.send(1)))?.message).toContain(
        'must return a Uint8Array or a string, got null',
      )
      expect(() => shop.client.topic('orders', { value: Order as never })).toThrow('must be a codec')
      expect(await storedIds(shop)).toEqual([])
    }),
  )

  it(
    'tombstones -> null in both directions, and an error for a topic without them',
    withShop({}, async (shop) => {
      const users = shop.client.topic('orders', { value: json(Order), tombstones: true })
      await users.send(null, { key: 'ada' })
      expect(await toArray(users.records({ follow: false }))).toMatchObject([
        { value: null, raw: { value: null } },
      ])
      expect((await errorOf(storedIds(shop)))?.message).toContain(
        'offset 0: cannot decode the value: it is a tombstone',
      )
    }),
  )

  it(
    'an async codec that finishes out of order, fails or is aborted -> the order of the calls',
    withShop({}, async (shop, sim) => {
      const value: Codec<unknown, { id: number }> = {
        ...json(),
        encode: (order) => {
          if (order.id === 4) return JSON.stringify(order)
          return sim
            .sleep(100 - order.id * 10)
            .then(() => (order.id === 2 ? Promise.reject(new Error('no')) : JSON.stringify(order)))
        },
      }
      const orders = shop.client.topic('orders', { value })
      const controller = new AbortController()
      const calls = [
        orders.send({ id: 1 }),
        orders.send({ id: 2 }),
        orders.send({ id: 3 }, { signal: controller.signal }),
        orders.send({ id: 4 }),
        orders.sendAll(withIds(5, 6)),
        orders.sendAll(withIds(7, 2)),
        orders.send({ id: 8 }),
      ].map(errorOf)
      controller.abort()
      const codes = (await Promise.all(calls)).map((error) => error?.code)
      expect(codes).toEqual([
        undefined,
        'INVALID_VALUE',
        'ABORTED',
        undefined,
        undefined,
        'INVALID_VALUE',
        undefined,
      ])
      expect(await storedIds(shop)).toEqual([1, 4, 5, 6, 8])
    }),
  )

  it(
    'after the client has been disposed -> CLOSED, and earlier records are flushed',
    withShop({}, async (shop, sim) => {
      const client = sim.client()
      const orders = ordersOf({ client })
      const sent = [orders.send({ id: 1 }), orders.sendAll(withIds(2, 3))]
      await client[Symbol.asyncDispose]()
      await Promise.all(sent)
      expect(await errorOf(orders.send({ id: 4 }))).toMatchObject({ code: 'CLOSED' })
      expect(await storedIds(shop)).toEqual([1, 2, 3])
    }),
  )
})

describe('topic.sendAll', () => {
  it(
    'one invalid record -> its index, and none is sent',
    withShop({}, async (shop) => {
      const orders = ordersOf(shop)
      const error = await errorOf(orders.sendAll([...withIds(1, 2), { value: { id: null as never } }]))
      expect(error?.message).toMatch(/invalid value at index 2: id: /)
      expect(await errorOf(orders.sendAll([{ id: 1 }] as never))).toMatchObject({
        message: expect.stringContaining('it has no "value"'),
      })
      expect(await errorOf(orders.sendAll(null as never))).toMatchObject({ code: 'INVALID_ARGUMENT' })
      expect(await orders.sendAll([])).toEqual([])
      expect(await storedIds(shop)).toEqual([])
    }),
  )

  it(
    'a record that the producer refuses -> definite only if no other was stored',
    withShop({}, async ({ client }) => {
      const blobs = client.topic('orders', { value: bytes() })
      const [small, large] = [{ value: new Uint8Array(1) }, { value: new Uint8Array(9 << 20) }]
      expect(await errorOf(blobs.sendAll([large]))).toMatchObject({
        code: 'RECORD_TOO_LARGE',
        definite: true,
      })
      expect(await errorOf(blobs.sendAll([small, large]))).toMatchObject({
        code: 'RECORD_TOO_LARGE',
        definite: false,
        message: expect.stringContaining(
          '1 of 2 records were acknowledged. The first that failed is at index 1',
        ),
      })
    }),
  )
})

describe('topic.records', () => {
  it.each([false, true])(
    'a record that cannot be decoded (async codec: %s) -> thrown or reported, never passed over',
    (isAsync) =>
      withShop({}, async (shop) => {
        const codec = json(Order)
        const orders = shop.client.topic('orders', {
          value: isAsync ? { ...codec, decode: async (stored: Uint8Array) => codec.decode(stored) } : codec,
        })
        await Promise.all(
          ['{"id":1}', '{"id":"2"}', '<xml>', '{"id":4}'].map((value) =>
            shop.producer.send({ topic: 'orders', value }),
          ),
        )
        expect(await errorOf(toArray(orders.records({ from: 'beginning' })))).toMatchObject({
          code: 'DECODE_FAILED',
          message: expect.stringMatching(
            /^Topic "orders", partition 0, offset 1: cannot decode the value: id: /,
          ),
        })
        const reported: unknown[] = []
        const onDecodeError = (error: VltavaError, { offset }: { offset: number }) =>
          reported.push([error.code, offset])
        expect(await toArray(orders.records({ follow: false, onDecodeError }))).toMatchObject([
          { offset: 0 },
          { offset: 3 },
        ])
        expect(reported).toEqual([
          ['DECODE_FAILED', 1],
          ['DECODE_FAILED', 2],
        ])
      })(),
  )

  it(
    'without follow, on a topic that is being written -> the records from before the loop',
    withShop({ partitions: 3 }, async (shop) => {
      const orders = ordersOf(shop)
      await orders.sendAll([0, 1, 0].map((partition, id) => ({ value: { id }, partition })))
      const seen: number[] = []
      for await (const { value } of orders.records({ follow: false })) {
        seen.push(value.id)
        await orders.sendAll([0, 1, 2].map((partition) => ({ value: { id: 9 }, partition })))
      }
      expect(seen.toSorted((a, b) => a - b)).toEqual([0, 1, 2])
      expect(
        await toArray(orders.records({ follow: false, from: { last: 1 }, partitions: [1] })),
      ).toHaveLength(1)
      expect(await errorOf(toArray(orders.records({ follow: false, from: 99 })))).toMatchObject({
        code: 'OFFSET_OUT_OF_RANGE',
      })
    }),
  )

  it(
    'from the end after ready -> only the new records',
    withShop({}, async (shop) => {
      const orders = ordersOf(shop)
      await orders.send({ id: 1 })
      const stream = orders.records()
      await stream.ready()
      await orders.send({ id: 2 })
      expect((await stream[Symbol.asyncIterator]().next()).value).toMatchObject({ value: { id: 2 } })
      expect(() => stream[Symbol.asyncIterator]()).toThrow('serves one loop')
    }),
  )
})

it.each([
  ['signal', 'ABORTED'],
  ['stream', undefined],
] as const)(
  'topic.records: ended by its %s while no broker reports the end offsets -> at once, with %s',
  (by, code) =>
    withShop({}, async (shop, sim) => {
      const controller = new AbortController()
      const stream = ordersOf(shop).records({ follow: false, signal: controller.signal })
      await stream.ready()
      sim.cluster.kill(1)
      const reading = errorOf(toArray(stream))
      await sim.sleep(100)
      const startMs = sim.clock.monotonicMs()
      if (by === 'signal') controller.abort()
      else await stream.close()
      expect((await reading)?.code).toBe(code)
      expect(sim.clock.monotonicMs() - startMs).toBeLessThan(100)
    })(),
)
