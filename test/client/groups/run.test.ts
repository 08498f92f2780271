import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { RecordHandler, Stall } from '../../../src/index.ts'
import { never } from '../../support/promises.ts'
import { ORDERS_0, textOf, withShop, work } from '../shop.ts'
import { expectTurnAfterBlocking } from './blocking-call.ts'

const BROKEN = new Error('no such customer')
const failsAtOne: RecordHandler = ({ offset }) => {
  if (offset === 1) throw BROKEN
}

describe('GroupConsumer: run', () => {
  it(
    'concurrency -> that many at a time, and each key in order',
    withShop({}, async (shop, sim) => {
      await shop.fill(Array.from({ length: 200 }, () => `key-${sim.random.below(8)}`))
      const running = new Set<string>()
      const newest = new Map<string, number>()
      let most = 0
      const handler: RecordHandler = async (record) => {
        const key = textOf(record.key)
        expect([running.has(key), record.offset > (newest.get(key) ?? -1)]).toEqual([false, true])
        newest.set(key, record.offset)
        most = Math.max(most, running.add(key).size)
        await sim.sleep(sim.random.below(20))
        running.delete(key)
      }
      const { done } = work(shop.member(), handler, { concurrency: 4, maxAheadRecords: 16 })
      await sim.until(() => shop.committed['orders/0'] === 200)
      expect([most, done.length]).toEqual([4, 200])
    }),
  )

  it(
    'a handler hangs -> the position stays before it, its partition stops at the limit, health names it',
    withShop({ partitions: 2 }, async (shop, sim) => {
      await shop.fill(50)
      const gate = deferred<void>()
      const stalls: Stall[] = []
      const consumer = shop.member({ onStalled: (stall) => stalls.push(stall) })
      const { done } = work(
        consumer,
        ({ partition, offset }) => partition === 0 && offset === 2 && gate.promise,
        { concurrency: 3, maxAheadRecords: 10 },
      )
      await sim.sleep(2_000)
      const { memberEpoch } = consumer.health()
      await shop.fill(50, { partition: 1 })
      await sim.sleep(60_000)
      expect(done).toHaveLength(2 + 9 + 50)
      expect(shop.committed).toEqual({ 'orders/0': 2, 'orders/1': 50 })
      const stalled = { reason: 'handler', record: { ...ORDERS_0, offset: 2 } }
      expect(consumer.health()).toMatchObject({
        assigned: true,
        progressing: false,
        stalled,
        memberEpoch,
        lagRecords: 48,
      })
      expect(consumer.health().lagSeconds).toBeCloseTo(62, -1)
      expect(stalls[0]).toMatchObject(stalled)
      expect(shop.warned('consumer-stalled')[0]).toMatchObject({
        group: 'billing',
        reason: 'handler',
        ...stalled.record,
      })
      gate.resolve()
      await sim.until(() => shop.committed['orders/0'] === 50)
      expect(consumer.health()).toMatchObject({
        progressing: true,
        lagRecords: 0,
        lagSeconds: 0,
        bufferedBytes: 0,
      })
    }),
  )

  it(
    'close -> the gaps before finished records are worked off, and nothing behind them',
    withShop({}, async (shop, sim) => {
      await shop.fill(['a', 'a', 'a', 'b', 'a', 'a'])
      const { consumer, done, ended } = work(
        shop.member(),
        ({ key }) => textOf(key) === 'a' && sim.sleep(500),
        { concurrency: 2 },
      )
      await sim.until(() => done.length === 1)
      await consumer.close()
      expect([await ended, done.length, await shop.resumesAt()]).toEqual([null, 4, [4]])
    }),
  )

  it(
    'close with a handler that never returns -> its signal aborts at the deadline, and the record stays',
    withShop({}, async (shop, sim) => {
      await shop.fill(3)
      const signals: AbortSignal[] = []
      const { consumer, ended } = work(
        shop.member({ revokeTimeoutMs: 1_000 }),
        (_, { signal }) => signals.push(signal) === 2 && never(),
      )
      await sim.until(() => signals.length === 2)
      await consumer.close()
      expect([await ended, signals[1]!.aborted, await shop.resumesAt()]).toEqual([null, true, [1]])
    }),
  )

  it(
    'the last attempt fails -> run rejects, the position stays, and the key does not go on',
    withShop({}, async (shop, sim) => {
      await shop.fill(['a', 'b', 'b'])
      const times: number[] = []
      const handler: RecordHandler = (record, context) => {
        if (record.offset === 1) times[context.attempt - 1] = sim.clock.monotonicMs()
        return failsAtOne(record, context)
      }
      const { consumer, done, ended } = work(shop.member({ autoCommitIntervalMs: 60_000 }), handler, {
        concurrency: 2,
        retry: { attempts: 3, backoffMs: 100 },
      })
      expect(await ended).toMatchObject({ code: 'HANDLER_FAILED', cause: BROKEN })
      expect((await ended)?.message).toContain('offset 1 of partition 0 of topic "orders"')
      expect(times.slice(1).map((ms, i) => Math.round((ms - times[i]!) / 100))).toEqual([1, 2])
      expect([done, shop.committed]).toEqual([['orders/0@0'], { 'orders/0': 1 }])
      await sim.until(() => consumer.health().stalled?.reason === 'not-reading')
      const again = work(consumer)
      await sim.until(() => again.done.length === 2)
      expect(again.done).toEqual(['orders/0@1', 'orders/0@2'])
    }),
  )

  it(
    'close during a pause between attempts -> does not wait for it',
    withShop({}, async (shop, sim) => {
      await shop.fill(3)
      const { consumer, done, ended } = work(shop.member({ revokeTimeoutMs: 3_600_000 }), failsAtOne, {
        retry: { backoffMs: 3_600_000 },
      })
      await sim.until(() => done.length === 1)
      await consumer.close()
      expect([await ended, await shop.resumesAt()]).toEqual([null, [1]])
    }),
  )

  it(
    'a dead letter -> tells from where and why; without its topic the position stays',
    withShop({}, async (shop, sim) => {
      await shop.fill(1)
      await shop.producer.send({
        topic: 'orders',
        key: 'k',
        value: 'bad',
        timestampMs: 7,
        headers: [{ key: 'trace', value: 't' }],
      })
      const consumer = shop.member()
      const options = { retry: { attempts: 2, deadLetterTopic: 'failed' } }
      await shop.client.admin.createTopic({ name: 'failed' })
      const deletesTopic: RecordHandler = async (record, context) => {
        if (record.offset === 0) await shop.client.admin.deleteTopic('failed')
        return failsAtOne(record, context)
      }
      expect(await work(consumer, deletesTopic, options).ended).toMatchObject({
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
        cause: BROKEN,
      })
      expect(shop.committed).toEqual({ 'orders/0': 1 })
      expect(shop.warned('dead-letter-failed')).toMatchObject([
        { group: 'billing', offset: 1, deadLetterTopic: 'failed' },
      ])
      await shop.client.admin.createTopic({ name: 'failed' })
      work(consumer, failsAtOne, options)
      await sim.until(() => shop.committed['orders/0'] === 2)
      for await (const { key, value, headers } of shop.client.consumer({
        topic: 'failed',
        from: 'beginning',
      })) {
        const story = [
          'topic=orders',
          'partition=0',
          'offset=1',
          'timestamp=7',
          'group=billing',
          'attempts=2',
          'error=Error: no such customer',
          'destination=failed',
        ]
        expect([textOf(key), textOf(value)]).toEqual(['k', 'bad'])
        expect(headers.map((one) => `${one.key}=${textOf(one.value)}`)).toEqual([
          'trace=t',
          ...story.map((line) => `vltava-dead-letter-${line}`),
        ])
        break
      }
    }),
  )
})

describe('GroupConsumer: code that never waits for I/O', () => {
  it('run, a call that blocks after many quick ones -> the event loop gets a turn before the next', () =>
    expectTurnAfterBlocking('run'))
})
