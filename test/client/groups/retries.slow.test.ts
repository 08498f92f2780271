import { describe, expect, it } from 'vitest'
import type { RecordHandler } from '../../../src/index.ts'
import { ORDERS_0, placeOf, textOf, withShop, work } from '../shop.ts'

const KIB = 1024
const DECLINED = new Error('declined')
const keysOf = (count: number, key: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => key(i))
const failsAtBadKeys: RecordHandler = ({ key }) => {
  if (textOf(key).startsWith('bad')) throw DECLINED
}

describe('GroupConsumer: a record in its backoff', () => {
  it(
    'more failing keys than handlers -> only these keys wait',
    withShop({ partitions: 2 }, async (shop, sim) => {
      await shop.fill([...keysOf(8, (i) => `bad-${i}`), 'bad-0', 'good'])
      await shop.fill(['good'], { partition: 1 })
      const { done } = work(shop.member(), failsAtBadKeys, {
        concurrency: 2,
        retry: { backoffMs: 3_600_000 },
      })
      await sim.until(() => done.length === 2)
      expect(done.toSorted()).toEqual(['orders/0@9', 'orders/1@0'])
      expect(shop.warned('handler-failed').map(({ offset }) => offset)).toEqual([0, 1, 2, 3, 4, 5, 6, 7])
    }),
  )

  it.each([false, true])(
    'concurrency 1, causal %s -> other partitions go on, and its own keeps its order',
    (causal) =>
      withShop({ partitions: 2 }, async (shop, sim) => {
        await shop.fill(['a', 'b', 'c'])
        const { done } = work(
          shop.member({ causal }),
          (record, { attempt }) =>
            placeOf(record) === 'orders/0@1' && attempt === 1 && Promise.reject(DECLINED),
          { retry: { backoffMs: 30_000 } },
        )
        await sim.until(() => shop.warned('handler-failed').length === 1)
        await shop.fill(2, { partition: 1 })
        await sim.until(() => done.length === 5)
        expect(done).toEqual(['orders/0@0', 'orders/1@0', 'orders/1@1', 'orders/0@1', 'orders/0@2'])
      })(),
  )

  it.each([1, 4])(
    'causal, concurrency %i -> its dependents wait beyond causalWaitMs, and no other record does',
    (concurrency) =>
      withShop({ partitions: 2 }, async (shop, sim) => {
        const sent = await Promise.all(
          [0, 1, 2].map(() => shop.producer.send({ ...ORDERS_0, key: 'k', value: 'v' })),
        )
        for (const partition of [0, 1])
          await shop.producer.send({
            topic: 'refunds',
            partition,
            value: 'v',
            dependsOn: sent[2 * partition]!.token,
          })
        const { consumer, done } = work(
          shop.member({ topics: ['orders', 'refunds'], causal: true, causalWaitMs: 1_000 }),
          (record, { attempt }) =>
            placeOf(record) === 'orders/0@0' && attempt === 1 && Promise.reject(DECLINED),
          { concurrency, maxAheadRecords: 2, retry: { backoffMs: 30_000 } },
        )
        await sim.sleep(5_000)
        await shop.fill(1, { partition: 1 })
        await sim.until(() => done.length === 6)
        expect(done.slice(0, 2)).toEqual(['orders/1@0', 'orders/0@0'])
        expect(done.indexOf('refunds/1@0')).toBeGreaterThan(done.indexOf('orders/0@2'))
        expect(consumer.health().unmetDependencies).toBe(0)
      })(),
  )

  it.each([
    [1, 'one key'],
    [4, 'one key'],
    [4, 'many keys'],
  ])(
    'concurrency %i, %s: more failing records than the buffer holds -> memory is bounded, others go on, attempts are counted',
    (concurrency, keys) =>
      withShop({ partitions: 13 }, async (shop, sim) => {
        const value = new Uint8Array(8 * KIB)
        for (let i = 0; i < 36; i++)
          await shop.fill([keys === 'one key' ? 'bad' : `bad-${i}`], { partition: 1 + (i % 12), value })
        const consumer = shop.member({ maxBufferedBytes: 64 * KIB })
        const attempts = new Map<string, number[]>()
        let mostBytes = 0
        let isDown = true
        const handler: RecordHandler = (record, { attempt }) => {
          mostBytes = Math.max(mostBytes, consumer.health().bufferedBytes)
          if (record.partition === 0) return
          attempts.set(placeOf(record), [...(attempts.get(placeOf(record)) ?? []), attempt])
          if (isDown) throw DECLINED
        }
        const { done } = work(consumer, handler, { concurrency, retry: { backoffMs: 30_000 } })
        await sim.sleep(15_000)
        await shop.fill(20)
        await sim.sleep(5_000)
        expect(done).toHaveLength(20)
        const failed = new Set(attempts.keys())
        isDown = false
        await sim.until(() => done.length === 56)
        for (const [place, numbers] of attempts) expect(numbers).toEqual(failed.has(place) ? [1, 2] : [1])
        // A fetch brings one batch even if that is larger than the free space.
        expect(mostBytes).toBeLessThanOrEqual(64 * KIB + 2 * value.length)
      })(),
  )
})

describe('GroupConsumer: dead letters', () => {
  it.each([
    ['gzip', 2],
    // The repetitions are too far apart for gzip.
    ['lz4', 40 * KIB],
  ] as const)(
    'a record that fits only in %s -> arrives whole, and every step is logged',
    (compression, periodBytes) =>
      withShop({}, async (shop, sim) => {
        const configs = (bytes: number): Record<string, string> => ({ 'max.message.bytes': `${bytes}` })
        await shop.client.admin.createTopic({ name: 'reports', configs: configs(128 * KIB) })
        await shop.client.admin.createTopic({ name: 'failed', configs: configs(132 * KIB) })
        const period = new Uint8Array(periodBytes)
        sim.random.fill(period)
        const value = Uint8Array.from({ length: 160 * KIB }, (_, i) => period[i % periodBytes]!)
        await shop.client.producer({ compression }).send({ topic: 'reports', key: 'bad', value })
        work(shop.member({ topics: ['reports'] }), failsAtBadKeys, {
          retry: { attempts: 2, deadLetterTopic: 'failed' },
        })
        await sim.until(() => shop.committed['reports/0'] === 1)
        const { records } = await shop.client.read({ topic: 'failed' })
        expect(records.map((record) => Buffer.compare(record.value!, value))).toEqual([0])
        const place = { group: 'billing', topic: 'reports', partition: 0, offset: 0 }
        expect(shop.warnings).toMatchObject([
          { event: 'handler-failed', fields: { ...place, attempt: 1, error: DECLINED } },
          { event: 'handler-failed', fields: { ...place, attempt: 2, error: DECLINED } },
          {
            event: 'dead-letter-sent',
            fields: { ...place, attempt: 2, error: 'Error: declined', deadLetterTopic: 'failed' },
          },
        ])
      })(),
  )

  it(
    'a record that fits in no codec -> run rejects, and the position stays',
    withShop({}, async (shop, sim) => {
      await shop.client.admin.createTopic({ name: 'failed', configs: { 'max.message.bytes': `${4 * KIB}` } })
      const value = new Uint8Array(8 * KIB)
      sim.random.fill(value)
      await shop.fill(['good', 'bad'], { value })
      const { ended } = work(shop.member(), failsAtBadKeys, {
        retry: { attempts: 1, deadLetterTopic: 'failed' },
      })
      expect(await ended).toMatchObject({
        code: 'RECORD_TOO_LARGE',
        message: expect.stringContaining('compressed either'),
      })
      expect(shop.committed).toEqual({ 'orders/0': 1 })
    }),
  )

  it(
    'the topic is missing -> run rejects before the first record; with waitForTopics it warns',
    withShop({}, async (shop, sim) => {
      await shop.fill(1)
      const options = { retry: { deadLetterTopic: 'failed' } }
      const strict = work(shop.member(), () => {}, options)
      expect(await strict.ended).toMatchObject({
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
        message: expect.stringMatching(/retry.deadLetterTopic .* "failed" does not exist/),
      })
      expect(strict.done).toEqual([])
      await strict.consumer.close()
      const { done } = work(shop.member({ waitForTopics: true }), () => {}, options)
      await sim.until(() => done.length === 1)
      expect(shop.warnings).toMatchObject([
        { event: 'dead-letter-topic-missing', fields: { topic: 'failed' } },
      ])
    }),
  )
})
