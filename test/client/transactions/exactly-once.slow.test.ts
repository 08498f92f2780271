import { describe, expect, expectTypeOf, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import {
  type ExactlyOnceOptions,
  PermanentError,
  type ProducerRecord,
  VltavaError,
} from '../../../src/index.ts'
import { simulate } from '../../../src/testing/index.ts'
import { errorOf, never } from '../../support/promises.ts'
import { sweepSeeds } from '../../support/sweeps.ts'
import { loseRequest, loseResponse, Requests } from '../requests.ts'
import { refund, textTopic, valuesOf, withTransactions } from '../shop.ts'
import { committedBy, copyOffset, offsetsBelow, start } from './exactly-once-worker.ts'

const BILLING = { topic: 'orders', group: 'billing' } as const
const DEAD_LETTERS = 'dlq.orders.billing'

describe('attempts', () => {
  it(
    'many records, a pause and a close -> few transactions, no plain commit, and no request while idle',
    withTransactions({}, async (shop, sim) => {
      const { names, interceptors } = new Requests()
      const transactions: unknown[] = []
      interceptors.set('commit-positions', (send, { transaction }) =>
        send().finally(() => transactions.push(transaction)),
      )
      await shop.fill(200)
      let handled = 0
      const worker = start(shop.client, async ({ offset, tx }) => {
        const receipt = await textTopic(shop.client, 'refunds').send(String(offset), { tx })
        expectTypeOf(receipt).toBeVoid()
        expect(receipt).toBeUndefined()
        if (++handled === 100) worker.pause()
      })
      await sim.until(() => committedBy(worker) === 100)
      names.length = 0
      await sim.sleep(2_000)
      expect(names).not.toContain('end-transaction')
      worker.resume()
      await sim.until(() => handled === 200)
      await worker.close()
      expect([await valuesOf(shop.client), await shop.resumesAt()]).toEqual([offsetsBelow(200), [200]])
      expect(transactions.length).toBeLessThan(5)
      expect(transactions).not.toContain(null)
    }),
  )

  it(
    'output that cannot be stored is not awaited -> only its record fails, and becomes a dead letter',
    withTransactions({}, async (shop, sim) => {
      await textTopic(shop.client, 'compacted').create({ compact: true })
      const bad: readonly [string, ProducerRecord][] = [
        ['UNKNOWN_TOPIC_OR_PARTITION', { topic: 'missing', value: '' }],
        ['UNKNOWN_TOPIC_OR_PARTITION', refund('', 9)],
        ['INVALID_TOPIC', { topic: '__consumer_offsets', value: '' }],
        ['INVALID_RECORD', { topic: 'compacted', value: '' }],
        ['RECORD_TOO_LARGE', refund('x'.repeat(2_000_000))],
        ['BUFFER_FULL', refund('x'.repeat(17_000_000))],
        ['INVALID_ARGUMENT', { ...refund(''), timestampMs: -5 }],
        ['INVALID_TOKEN', { ...refund(''), dependsOn: 'nonsense' }],
      ]
      await shop.fill(bad.length + 1)
      const codes: string[] = []
      const worker = start(
        shop.client,
        (record) => [copyOffset(record), record.tx.send(bad[record.offset]?.[1] ?? refund('good'))],
        { deadLetter: true, onError: (error) => codes.push((error as VltavaError).code) },
      )
      await sim.until(() => committedBy(worker) === bad.length + 1)
      expect(codes).toEqual(bad.map(([code]) => code))
      expect(await valuesOf(shop.client, 'refunds', 'read_uncommitted')).toEqual([String(bad.length), 'good'])
      expect(await valuesOf(shop.client, DEAD_LETTERS)).toHaveLength(bad.length)
    }),
  )

  it(
    'a dead letter fits only compressed, and a handler reuses its buffer -> both are stored intact',
    withTransactions({}, async (shop, sim) => {
      await textTopic(shop.client, DEAD_LETTERS).create({ configs: { 'max.message.bytes': '4096' } })
      await shop.fill(3, { value: new Uint8Array(50_000).fill(120) })
      const reused = new Uint8Array(1)
      const worker = start(
        shop.client,
        ({ offset, tx }) => {
          if (offset === 1) throw new Error('no')
          return tx.send({ topic: 'refunds', value: reused.fill(97 + offset) })
        },
        { deadLetter: true },
      )
      await sim.until(() => committedBy(worker) === 3)
      expect([await valuesOf(shop.client), await valuesOf(shop.client, DEAD_LETTERS)]).toEqual([
        ['a', 'c'],
        ['x'.repeat(50_000)],
      ])
    }),
  )

  it.each(['the commit', 'the oldest record'])(
    '%s hangs -> handlers stop at maxBuffered of output, and go on afterwards',
    (what) =>
      withTransactions({}, async (shop, sim) => {
        const gate = deferred<void>()
        if (what === 'the commit') new Requests().once('end-transaction', (send) => gate.promise.then(send))
        await shop.fill(['first', ...Array<string>(99).fill('other')])
        let handled = 0
        const worker = start(
          shop.client,
          async ({ offset, tx }) => {
            if (offset === 0 && what !== 'the commit') await gate.promise
            await tx.send(refund(String(offset).padEnd(10_000)))
            handled++
          },
          { concurrency: 3, maxBuffered: '64KiB' },
        )
        await sim.sleep(3_000)
        expect(handled).toBe(7)
        gate.resolve()
        await sim.until(() => committedBy(worker) === 100)
        expect([handled, (await valuesOf(shop.client)).map((value) => value.trim())]).toEqual([
          100,
          offsetsBelow(100),
        ])
      })(),
  )
})

describe('failed commits', () => {
  it(
    'transactions of more than 3 records time out -> smaller ones follow, and no handler runs again',
    withTransactions({}, async (shop, sim) => {
      await shop.fill(12)
      new Requests().interceptors.set('produce', (send, { partitions }) =>
        (partitions as { batchesBytes: number }[])[0]!.batchesBytes > 4_000 ? send().then(never) : send(),
      )
      let handled = 0
      const worker = start(shop.client, ({ tx }) => tx.send(refund(String(handled++).padEnd(1_000))), {
        exactlyOnce: { timeout: '1s' },
      })
      await sim.until(() => committedBy(worker) > 0)
      expect([committedBy(worker), (await valuesOf(shop.client)).length]).toEqual([3, 3])
      await sim.until(() => committedBy(worker) === 12)
      expect((await valuesOf(shop.client)).map((value) => value.trim())).toEqual(offsetsBelow(12))
    }),
  )

  it.each([
    ['commit', loseRequest],
    ['response', loseResponse],
  ])('TX-13: each %s of a transaction is lost -> its output appears once', (_, lose) =>
    withTransactions({}, async (shop, sim) => {
      const worker = start(sim.client({ requestTimeoutMs: 1_000 }), copyOffset, { from: 'end' })
      await worker.ready()
      const { interceptors } = new Requests()
      interceptors.set('end-transaction', lose)
      await shop.fill(3)
      await sim.until(() => worker.health().lastError?.code === 'TRANSACTION_OUTCOME_UNKNOWN')
      interceptors.clear()
      await shop.fill(2)
      await sim.until(() => committedBy(worker) === 5)
      expect(await valuesOf(shop.client)).toEqual(offsetsBelow(5))
    })(),
  )

  it(
    'the broker refuses the output -> the worker stops with that error, before the record',
    withTransactions({}, async (shop) => {
      await textTopic(shop.client, 'recent').create({
        configs: { 'message.timestamp.before.max.ms': '1000' },
      })
      await shop.fill(1)
      const worker = start(shop.client, ({ tx }) => [
        tx.send(refund('x')),
        tx.send({ topic: 'recent', value: '', timestampMs: 1 }),
      ])
      expect(await errorOf(worker.done)).toMatchObject({
        code: 'INVALID_TIMESTAMP',
        message: expect.stringContaining('"recent"'),
      })
      expect([await valuesOf(shop.client), await shop.resumesAt()]).toEqual([[], [0]])
    }),
  )

  it(
    'read_uncommitted, or a cluster without transactions -> refused before a handler runs',
    withTransactions({}, async (shop) => {
      expect(() => start(shop.client, copyOffset, { consumer: { isolation: 'read_uncommitted' } })).toThrow(
        /aborted records/,
      )
      await shop.fill(1)
      new Requests().once('find-transaction-coordinator', () =>
        Promise.reject(new VltavaError('TRANSACTIONAL_ID_AUTHORIZATION_FAILED')),
      )
      let handled = 0
      const worker = start(shop.client, () => handled++)
      expect(await Promise.all([worker.ready(), worker.done].map(errorOf))).toMatchObject(
        Array(2).fill({ code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED' }),
      )
      expect(handled).toBe(0)
    }),
  )
})

describe('changes of the owner', () => {
  it.each<[string, ExactlyOnceOptions]>([
    ['its timeout', {}],
    ['the same transactionalId', { transactionalId: 'billing-0', timeout: '1h' }],
  ])(
    'a worker is killed before its commit -> %s ends the transaction, and the output appears once',
    (_, exactlyOnce) =>
      withTransactions({}, async (shop, sim) => {
        const killed = sim.process(
          'worker',
          (process) => start(process.client(), copyOffset, { exactlyOnce }).done,
        )
        await sim.sleep(2_000)
        const requests = new Requests()
        requests.once('end-transaction', never)
        await shop.fill(2)
        await sim.until(() => requests.interceptors.size === 0)
        killed.crash()
        const successor = start(shop.client, copyOffset, { exactlyOnce })
        await sim.until(() => committedBy(successor) === 2, { timeoutMs: 15_000 })
        expect([
          await valuesOf(shop.client),
          await valuesOf(shop.client, 'refunds', 'read_uncommitted'),
        ]).toEqual(['01'.split(''), '0101'.split('')])
      })(),
  )

  it(
    'a second worker joins under load -> no record is handled twice',
    withTransactions({ partitions: 2 }, async (shop, sim) => {
      for (const partition of [0, 1]) await shop.fill(60, { partition })
      let handled = 0
      const handler: typeof copyOffset = (record) =>
        sim.sleep(50 + (handled++ % 5) * 40).then(() => copyOffset(record))
      const first = start(sim.client(), handler, { concurrency: 3 })
      await sim.until(() => handled > 10)
      const second = start(sim.client(), handler, { concurrency: 3 })
      await sim.until(() => committedBy(first) === 60 && committedBy(second) === 60)
      expect([handled, await valuesOf(shop.client)]).toEqual([
        120,
        [...offsetsBelow(60), ...offsetsBelow(60)],
      ])
    }),
  )
})

it.each(sweepSeeds([1, 2]))(
  'seed %i: concurrency, retries, dead letters, replays and a small buffer under faults -> each output once, in key order',
  async (seed) => {
    const topics = ['orders', 'refunds'].map((name) => ({ name, partitions: 3 }))
    const settings = { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 2 }
    await simulate({ seed, topics, settings }, async (sim) => {
      for (const name of ['worker-a', 'worker-b'])
        sim.process(
          name,
          (process) =>
            start(
              process.client(),
              async ({ key, value, attempt, isReplay, tx }) => {
                await tx.send({ topic: 'refunds', key, value: value.padEnd(9_000) })
                await process.sleep(process.random.below(200))
                if (Number(value) % 10 === 0 && !isReplay) throw new PermanentError('not yet')
                if (Number(value) % 3 === 0 && attempt === 1) throw new Error('busy')
              },
              {
                concurrency: 4,
                retry: { backoff: 500 },
                deadLetter: true,
                maxBuffered: '64KiB',
                exactlyOnce: { compression: 'lz4' },
              },
            ).done,
          { onError: 'restart' },
        )
      const client = sim.client()
      for (let first = 0; first < 120; first += 6) {
        const records = Array.from({ length: 6 }, (_, i) => ({
          value: String(first + i),
          key: String((first + i) % 7),
        }))
        await errorOf(
          client.transaction((tx) => textTopic(client, 'orders').sendAll(records, { tx }), {
            timeoutMs: 5_000,
          }),
        )
        await sim.sleep(500)
      }
      await sim.quiesce()
      await sim.sleep(30_000)
      await client.deadLetters.replay(BILLING)
      await sim.sleep(5_000)
      const numbersOf = async (topic: string) => (await valuesOf(client, topic)).map(Number)
      const [input, output] = [await numbersOf('orders'), await numbersOf('refunds')]
      expect(input.length).toBeGreaterThan(60)
      expect(output.filter((id) => id % 10 !== 0)).toEqual(input.filter((id) => id % 10 !== 0))
      expect(output.toSorted((a, b) => a - b)).toEqual(input.toSorted((a, b) => a - b))
      expect((await numbersOf(DEAD_LETTERS)).toSorted((a, b) => a - b)).toEqual(
        input.filter((id) => id % 10 === 0).toSorted((a, b) => a - b),
      )
    })
  },
)
