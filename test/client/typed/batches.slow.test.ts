import { describe, expect, it } from 'vitest'
import {
  type BatchContext,
  type BatchWorkerOptions,
  bytes,
  json,
  PermanentError,
  type TypedRecord,
  VltavaError,
} from '../../../src/index.ts'
import { errorOf, never, toArray } from '../../support/promises.ts'
import { lettersIn, ordersOf, type Shop, withIds, withShop } from '../shop.ts'

const FROM_START = { from: 'beginning' } as const
const range = (count: number): number[] => Array.from({ length: count }, (_, i) => i)
const letterOffsets = async (shop: Shop) => (await lettersIn(shop)).map((letter) => letter!.offset)

/** A worker that notes the offsets of its successful calls, and each failure as `offset+count#attempt action`. */
function sink(
  { client }: Pick<Shop, 'client'>,
  options: BatchWorkerOptions,
  insert: (offsets: number[], context: BatchContext, partition: number) => unknown = () => {},
) {
  const orders = client.topic('orders', { value: bytes() })
  const [stored, failures] = [[] as number[][], [] as string[]]
  const worker = orders.consumeBatches(
    'billing',
    async (records, context) => {
      const { partition } = records[0]!
      // A handler owns its array, so emptying it must affect neither retries nor commits.
      const offsets = records.splice(0).map(({ offset }) => offset)
      await insert(offsets, context, partition)
      stored.push(offsets)
    },
    {
      ...FROM_START,
      onError: (_, { offset, recordsCount, attempt, action }) =>
        failures.push(`${offset}+${recordsCount}#${attempt} ${action}`),
      ...options,
    },
  )
  return { worker, stored, failures, caughtUp: () => orders.waitForGroup('billing') }
}

const refusing =
  (offset: number, error = new Error('constraint')) =>
  (offsets: number[]): void => {
    if (offsets.includes(offset)) throw error
  }

describe('the size of a batch', () => {
  it.each([
    { sent: [1, 1, 1, 1, 1], options: { maxRecords: 3 }, sizes: [3, 2] },
    { sent: [7], options: { maxRecords: 3 }, sizes: [3, 3, 1] },
    { sent: [7], options: { maxRecords: 3, concurrency: 4 }, sizes: [3, 3, 1] },
    { sent: [5], options: { maxSize: 20 }, sizes: [2, 2, 1] },
    { sent: [2], options: { maxSize: 9 }, sizes: [1, 1] },
    { sent: [10_001], options: { maxRecords: 5_000 }, sizes: [5_000, 5_000, 1] },
  ])('stored batches of $sent with $options -> $sizes', ({ sent, options, sizes }) =>
    withShop({}, async (shop) => {
      for (const count of sent) await shop.fill(count, { value: new Uint8Array(10) })
      const { stored, caughtUp } = sink(shop, options)
      await caughtUp()
      expect(stored.map(({ length }) => length)).toEqual(sizes)
      expect(stored.flat()).toEqual(range(stored.flat().length))
    })(),
  )

  it(
    'transactions -> one batch across their markers, without aborted records',
    withShop({}, async (shop) => {
      const orders = ordersOf(shop)
      for (const id of range(3))
        await errorOf(
          shop.client.transaction(async (tx) => {
            await orders.send({ id }, { tx })
            if (id === 1) throw new Error('abort')
          }),
        )
      const { stored, caughtUp } = sink(shop, {})
      await caughtUp()
      expect(stored).toEqual([[0, 4]])
    }),
  )

  it.each([1, 4])('records arrive during a call, concurrency %i -> they form the next batch', (concurrency) =>
    withShop({}, async (shop, sim) => {
      const { worker, stored, caughtUp } = sink(shop, { concurrency }, () => sim.sleep(2_000))
      await worker.ready()
      for (const _ of range(4)) await shop.fill(1).then(() => sim.sleep(100))
      await caughtUp()
      expect(stored).toEqual([[0], [1, 2, 3]])
    })(),
  )

  it(
    'minBytes and maxWait -> records that trickle in share a call',
    withShop({}, async (shop, sim) => {
      const { worker, stored, caughtUp } = sink(shop, { consumer: { minBytes: 100_000, maxWait: '5s' } })
      await worker.ready()
      await sim.sleep(1_000)
      for (const _ of range(4)) await shop.fill(1).then(() => sim.sleep(100))
      await caughtUp()
      expect(stored).toEqual([range(4)])
    }),
  )

  it(
    'a backlog in two partitions -> they take turns',
    withShop({ partitions: 2 }, async (shop) => {
      for (const i of range(8)) await shop.fill(2, { partition: i % 2 })
      const turns: number[] = []
      await sink(shop, { maxRecords: 5 }, (_offsets, _context, partition) => turns.push(partition)).caughtUp()
      expect(turns.join('')).toMatch(/^(0101|1010)$/)
    }),
  )
})

describe('a batch that fails', () => {
  it.each([
    [
      new Error('constraint'),
      ['0+8#1 retry', '0+8#2 split', '4+2#1 split', '5+1#1 retry', '5+1#2 dead-letter'],
    ],
    [new PermanentError('no'), ['0+8#1 split', '4+2#1 split', '5+1#1 dead-letter']],
  ])('one record causes %s -> only it becomes a dead letter, and the size recovers', (error, expected) =>
    withShop({}, async (shop) => {
      await shop.fill(21)
      const options = { maxRecords: 8, retry: { attempts: 2 }, deadLetter: true }
      const { stored, failures, caughtUp } = sink(shop, options, refusing(5, error))
      await caughtUp()
      expect(failures).toEqual(expected)
      expect(stored.flat()).toEqual(range(21).toSpliced(5, 1))
      expect(stored.map(({ length }) => length)).toEqual([4, 1, 1, 2, 4, 8])
      expect(await letterOffsets(shop)).toEqual([5])
    })(),
  )

  it(
    'no deadLetter -> the worker stops exactly at the bad record',
    withShop({}, async (shop) => {
      await shop.fill(8)
      const { worker, stored, failures } = sink(shop, {}, refusing(5))
      expect((await errorOf(worker.done))!.message).toMatch(/failed at offset 5 .* to offset 6 with/)
      expect([stored.flat(), failures.at(-1), await shop.resumesAt()]).toEqual([range(5), '5+1#1 stop', [5]])
    }),
  )

  it.each([
    { outageMs: 5_000, letters: [], maxBuffered: '16MiB' },
    { outageMs: 15_000, letters: [], maxBuffered: '16MiB' },
    { outageMs: 39_000, letters: [0, 1], maxBuffered: '16MiB' },
    // The waiting batch does not fit, so it is fetched again for each retry.
    { outageMs: 39_000, letters: [0, 1], maxBuffered: '64KiB' },
  ] as const)(
    'an outage of $outageMs ms, $maxBuffered -> dead letters $letters',
    ({ outageMs, letters, maxBuffered }) =>
      withShop({}, async (shop, sim) => {
        await shop.fill(100)
        let isDown = true
        const retry = { attempts: 2, backoff: '10s' } as const
        const { stored, caughtUp } = sink(shop, { retry, deadLetter: true, maxBuffered }, () => {
          if (isDown) throw new Error('connection refused')
        })
        await sim.sleep(outageMs)
        isDown = false
        await caughtUp()
        expect([await letterOffsets(shop), stored.flat()]).toEqual([
          letters,
          range(100).slice(letters.length),
        ])
      })(),
  )

  it(
    'replayed dead letters -> a batch with the original offsets',
    withShop({}, async (shop, sim) => {
      const orders = ordersOf(shop)
      await orders.sendAll(withIds(0, 1, 2))
      const replayed: TypedRecord<unknown>[] = []
      orders.consumeBatches(
        'billing',
        (records, { isReplay }) => {
          if (isReplay) replayed.push(...records)
          else if (records.some(({ value }) => value.id > 0)) throw new Error('no')
        },
        { ...FROM_START, deadLetter: true },
      )
      await orders.waitForGroup('billing')
      await shop.client.deadLetters.replay({ deadLetterTopic: 'dlq.orders.billing' })
      await sim.until(() => replayed.length === 2)
      expect(replayed).toMatchObject(
        [1, 2].map((id) => ({
          topic: 'orders',
          offset: id,
          value: { id },
          raw: { topic: 'retry.orders.billing' },
        })),
      )
    }),
  )

  it(
    'a broker refuses the output of one record at the commit -> the others are written once',
    withShop({}, async (shop) => {
      const [orders, invoices] = [ordersOf(shop), shop.client.topic('invoices', { value: json<number>() })]
      await invoices.create({ configs: { 'message.timestamp.before.max.ms': '3600000' } })
      await orders.sendAll(withIds(...range(12)))
      orders.consumeBatches(
        'billing',
        (records, { tx }) =>
          invoices.sendAll(
            records.map(({ value: { id } }) => ({
              value: id,
              ...(id % 4 === 1 && id > 1 && { timestamp: new Date(1) }),
            })),
            { tx },
          ),
        { ...FROM_START, maxRecords: 4, exactlyOnce: true, deadLetter: true },
      )
      await orders.waitForGroup('billing')
      const written = await toArray(invoices.records({ follow: false }))
      expect(written.map(({ value }) => value)).toEqual([0, 1, 2, 3, 4, 6, 7, 8, 10, 11])
      expect(await letterOffsets(shop)).toEqual([5, 9])
    }),
  )
})

describe.each(['synchronous', 'asynchronous'])('a batch with a record that a %s codec refuses', (kind) => {
  const malformed = new Error('malformed')
  const outage = new VltavaError('CODEC_UNAVAILABLE', 'The registry is down.')
  it.each([
    ['by default -> a dead letter', malformed, {}, '0,1 3,4', [2]],
    ['onDecodeError -> skipped', malformed, { onDecodeError: () => {} }, '0,1 3,4', []],
    ['retryDecodeErrors -> retried', malformed, { retryDecodeErrors: true }, '0,1 2,3,4', []],
    ['an outage -> waits without an attempt', outage, { retry: { attempts: 1 } }, '0,1 2,3,4', []],
  ])('%s', (_name, error, options, expected, letters) =>
    withShop({}, async (shop) => {
      let failuresLeft = 3
      const parse = ([id]: Uint8Array): number => {
        if (id === 2 && failuresLeft-- > 0) throw error
        return id!
      }
      const decode = (data: Uint8Array) =>
        kind === 'synchronous' ? parse(data) : Promise.resolve(data).then(parse)
      const orders = shop.client.topic('orders', {
        value: { encode: (id: number) => Uint8Array.of(id), decode },
      })
      await orders.sendAll(range(5).map((value) => ({ value })))
      const calls: unknown[] = []
      orders.consumeBatches('billing', (records) => calls.push(records.map(({ value }) => value)), {
        ...FROM_START,
        deadLetter: true,
        retry: { attempts: 5 },
        ...options,
      })
      await orders.waitForGroup('billing')
      expect([calls.join(' '), await letterOffsets(shop)]).toEqual([expected, letters])
    })(),
  )
})

describe('a batch worker', () => {
  it.each(['close', 'rebalance'])(
    'a handler hangs until a %s -> a stall, no commit, and an aborted signal',
    (event) =>
      withShop({ partitions: 2 }, async (shop, sim) => {
        for (const partition of range(2)) await shop.fill(6, { partition })
        const signals: AbortSignal[] = []
        const { worker } = sink(
          shop,
          { maxRecords: 2, concurrency: 2, shutdownTimeout: '1s' },
          ([first], context) => {
            signals.push({ ...context }.signal)
            return first === 2 && never()
          },
        )
        await sim.until(() => !worker.health().progressing)
        expect(worker.health()).toMatchObject({
          lagRecords: 8,
          stalled: { reason: 'handler', record: { offset: 2 } },
        })
        if (event === 'close') await worker.close()
        const moved = event === 'close' ? [2, 2] : [2]
        expect(await shop.resumesAt()).toEqual(moved)
        expect(signals.filter(({ aborted }) => aborted)).toHaveLength(moved.length)
      })(),
  )

  it(
    'pause, then close, inside a stored batch -> each takes effect after the current call',
    withShop({}, async (shop, sim) => {
      await shop.fill(8)
      const closing = new AbortController()
      const { worker, stored } = sink(shop, { maxRecords: 2, signal: closing.signal }, ([first]): void => {
        if (first === 0) worker.pause()
        else closing.abort()
      })
      await sim.sleep(2_000)
      expect(stored).toEqual([[0, 1]])
      worker.resume()
      await worker.done
      expect([stored.flat(), await shop.resumesAt()]).toEqual([range(4), [4]])
    }),
  )

  it.each([
    ['hangs', 2, never],
    ['waits for a retry', 1, () => Promise.reject(new Error('busy'))],
  ])(
    'a partition with a large backlog %s -> the other goes on within maxBuffered',
    (_name, concurrency, block) =>
      withShop({ partitions: 2 }, async (shop, sim) => {
        for (const i of range(60)) await shop.fill(2, { partition: i % 2, value: new Uint8Array(8_000) })
        const options = {
          concurrency,
          maxSize: '20KiB',
          maxBuffered: '256KiB',
          shutdownTimeout: 0,
          retry: { backoff: '1h' },
        } as const
        const { worker, stored } = sink(
          shop,
          options,
          (_offsets, _context, partition) => partition === 0 && block(),
        )
        await sim.until(() => stored.flat().length === 60)
        expect(worker.health().bufferedBytes).toBeLessThanOrEqual(256 * 1024)
      })(),
  )

  it(
    'a test cluster -> idle during a backoff, which advanceTime skips',
    withShop({}, async (shop, sim) => {
      await shop.fill(4)
      const { stored, failures } = sink(
        shop,
        { maxRecords: 2, concurrency: 2, retry: { backoff: '1h' } },
        ([first], { attempt }) => {
          if (first === 0 && attempt === 1) throw new Error('busy')
        },
      )
      await sim.cluster.whenIdle()
      await shop.fill(1)
      await sim.cluster.whenIdle()
      expect([stored, failures]).toEqual([[], ['0+2#1 retry']])
      await sim.cluster.advanceTime('1h')
      expect(stored.flat()).toEqual(range(5))
    }),
  )

  it(
    'an erasure marker -> left out, and no call is empty',
    withShop({}, async ({ client }) => {
      const users = client.topic('users', { value: json<number>() })
      await users.create({ partitions: 1, keyIndex: true })
      await users.erase('ada')
      await users.send(1, { key: 'bob' })
      const calls: unknown[] = []
      users.consumeBatches('billing', (records) => calls.push(records.map(({ key }) => key)), {
        ...FROM_START,
        maxRecords: 1,
      })
      await users.waitForGroup('billing')
      expect(calls).toEqual([['bob']])
    }),
  )

  it(
    'bad options -> refused at once, by name',
    withShop({}, async (shop) => {
      const cases: [unknown, RegExp][] = [
        [{ maxRecords: 0 }, /maxRecords/],
        [{ maxSize: 'much' }, /maxSize/],
        [{ limit: 5 }, /limit/],
        [{ maxAheadRecords: 5 }, /Set maxRecords instead/],
        [{ consumer: { causal: true } }, /causal.*Use consume\(\)/],
        [{ retry: { attempts: 0 } }, /attempts/],
        [{ deadLetter: 'orders' }, /its own dead letters/],
        [null, /object/],
      ]
      for (const [options, message] of cases)
        expect(() => ordersOf(shop).consumeBatches('billing', () => {}, options as never)).toThrow(
          new RegExp(`^consumeBatches: .*${message.source}`),
        )
      expect(await shop.client.admin.groups.list()).toEqual([])
    }),
  )
})
