import { describe, expect, it } from 'vitest'
import {
  type FailedAttempt,
  PermanentError,
  type WorkerHandler,
  type WorkerRecord,
} from '../../../../src/index.ts'
import { errorOf, never } from '../../../support/promises.ts'
import { lettersIn, ordersOf, withIds, withShop } from '../../shop.ts'
import { expectStoppedAtOnce, FROM_START, topicNames } from './worker-checks.ts'

describe('the record of a handler', () => {
  it.each<[string, (keep: (signal: AbortSignal) => unknown) => WorkerHandler<unknown>]>([
    [
      'destructured',
      (keep) =>
        ({ signal }) =>
          keep(signal),
    ],
    ['whole', (keep) => (record) => keep(record.signal)],
  ])('%s -> has its own signal, which aborts only if the record is unfinished', (_, toHandler) =>
    withShop({}, async (shop, sim) => {
      const orders = ordersOf(shop)
      await orders.sendAll(withIds(0, 1, 2))
      const signals: AbortSignal[] = []
      const handler = toHandler((signal) => signals.push(signal) === 3 && never())
      const worker = orders.consume('billing', handler, { ...FROM_START, shutdownTimeout: '1s' })
      await sim.until(() => signals.length === 3)
      await worker.close()
      expect(signals.map(({ aborted }) => aborted)).toEqual([false, false, true])
    })(),
  )

  it(
    'changed by a handler that then fails -> onError gets what was decoded',
    withShop({}, async (shop, sim) => {
      const orders = ordersOf(shop)
      await orders.send({ id: 1 })
      const values: unknown[] = []
      const handler = (record: object) => Promise.reject(Object.assign(record, { value: 'changed' }))
      const onError = (_: unknown, { value }: FailedAttempt) => values.push(value)
      const worker = orders.consume('billing', handler, { ...FROM_START, deadLetter: true, onError })
      await sim.until(() => values.length > 0)
      await worker.close()
      expect(values[0]).toEqual({ id: 1 })
    }),
  )
})

describe('a worker', () => {
  it(
    'retries, permanent failures and undecodable records, concurrently -> each is processed or dead-lettered',
    withShop({}, async (shop) => {
      const orders = ordersOf(shop)
      await orders.sendAll(withIds(0, 1, 2, 3))
      await shop.producer.send({ topic: 'orders', value: '{"id":"four"}' })
      await shop.producer.send({ topic: 'orders', key: 'gone', value: null })
      const [processed, failures] = [[] as number[], [] as string[]]
      const onError = (_: unknown, { offset, attempt, action }: FailedAttempt) =>
        failures.push(`${offset}#${attempt} ${action}`)
      const worker = orders.consume(
        'billing',
        ({ value: { id }, attempt }) => {
          if (id === 1 && attempt < 2) throw new Error('busy')
          if (id === 2) throw new RangeError('declined: no funds', { cause: new Error('HTTP 402') })
          if (id === 3) throw new PermanentError('negative amount')
          processed.push(id)
        },
        { ...FROM_START, concurrency: 4, retry: { attempts: 3, backoff: '1s' }, deadLetter: true, onError },
      )
      expect(await shop.timeUntil(() => failures.length === 7)).toBeGreaterThanOrEqual(3_000)
      await worker.close()
      await worker.done
      expect(processed).toEqual([0, 1])
      expect(failures.toSorted()).toEqual([
        '1#1 retry',
        '2#1 retry',
        '2#2 retry',
        '2#3 dead-letter',
        '3#1 dead-letter',
        '4#1 dead-letter',
        '5#1 dead-letter',
      ])
      const letters = (await lettersIn(shop)).toSorted((a, b) => a!.offset - b!.offset)
      expect(letters).toMatchObject([
        {
          topic: 'orders',
          offset: 2,
          group: 'billing',
          attempts: 3,
          error: { name: 'RangeError', message: 'declined: no funds', cause: 'Error: HTTP 402' },
        },
        {
          offset: 3,
          attempts: 1,
          error: { name: 'PermanentError', message: 'negative amount', cause: null },
        },
        {
          offset: 4,
          attempts: 1,
          error: { message: expect.stringContaining('Topic "orders", partition 0, offset 4: cannot decode') },
        },
        { offset: 5, attempts: 1, error: { message: expect.stringContaining('tombstone') } },
      ])
      expect(await shop.resumesAt()).toEqual([6])
    }),
  )

  it(
    'the last attempt fails without deadLetter -> done rejects, and the worker leaves its group at that record',
    withShop({}, async (shop) => {
      const orders = ordersOf(shop)
      await orders.sendAll(withIds(0, 1, 2))
      const [cause, actions] = [new PermanentError('no'), [] as string[]]
      const worker = orders.consume(
        'billing',
        ({ value }) => {
          if (value.id === 1) throw cause
        },
        { ...FROM_START, retry: { attempts: 9 }, onError: (_, { action }) => actions.push(action) },
      )
      const error = await errorOf(worker.done)
      expect(error).toMatchObject({ code: 'HANDLER_FAILED', cause })
      expect(error!.message).toMatch(
        /offset 1 .* in attempt 1: PermanentError: no\. .* set the option deadLetter\. .* to offset 2 with "vltava group reset"/,
      )
      expect([actions, worker.isClosed]).toEqual([['stop'], true])
      expect((await shop.client.admin.groups.describe('billing')).members).toEqual([])
      await worker.close()
      expect(await shop.resumesAt()).toEqual([1])
      expect(await topicNames(shop)).toEqual(['orders', 'refunds'])
    }),
  )

  it(
    'a replayed record -> seen as the original, also when it fails again, and left out of a reset',
    withShop({}, async (shop, sim) => {
      const orders = ordersOf(shop)
      const seen: Partial<WorkerRecord<unknown>>[] = []
      const worker = orders.consume(
        'billing',
        (record) => {
          seen.push({ ...record })
          throw new Error('no')
        },
        { deadLetter: 'failed' },
      )
      await worker.ready()
      await orders.send({ id: 1 }, { key: 'ada', headers: { source: 'web' } })
      await shop.client.consumer({ topic: 'failed', from: 'beginning' }).batches().next()
      await shop.client.deadLetters.replay({ deadLetterTopic: 'failed' })
      await sim.until(() => seen.length === 2)
      await worker.close()
      const { raw, isReplay, ...original } = seen[0]!
      expect([raw!.topic, isReplay]).toEqual(['orders', false])
      expect(seen[1]).toEqual({
        ...original,
        isReplay: true,
        raw: expect.objectContaining({ topic: 'retry.orders.billing' }),
      })
      const letters = await lettersIn(shop, 'failed')
      expect(letters).toEqual([letters[0], letters[0]])
      const reset = await shop.client.admin.groups.reset({ group: 'billing', to: 'beginning' })
      expect(reset.map(({ topic }) => topic)).toEqual(['orders'])
      const misspelled = await errorOf(shop.client.deadLetters.list({ topic: 'orders', group: 'biling' }))
      expect(misspelled?.message).toContain('"vltava dlq list" shows those that exist')
    }),
  )

  it('stopped at once by close -> done resolves, and no topic is created', () => expectStoppedAtOnce('close'))

  it(
    'a handler that outlasts shutdownTimeout -> its signal aborts, and the record is neither committed nor dead-lettered',
    withShop({}, async (shop, sim) => {
      await ordersOf(shop).send({ id: 1 })
      const [started, actions] = [[] as AbortSignal[], [] as string[]]
      const worker = ordersOf(shop).consume(
        'billing',
        ({ signal }) => {
          started.push(signal)
          return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))
        },
        {
          ...FROM_START,
          shutdownTimeout: '2s',
          deadLetter: true,
          onError: (_, { action }) => actions.push(action),
        },
      )
      await sim.until(() => started.length === 1)
      // A close first waits for the commit of the start offset.
      await sim.sleep(500)
      const closing = worker.close()
      expect(await shop.timeUntil(() => started[0]!.aborted)).toBeCloseTo(2_000, -2)
      await closing
      expect([actions, await lettersIn(shop), await shop.resumesAt()]).toEqual([['retry'], [], [0]])
    }),
  )

  it(
    'bad arguments -> thrown by consume',
    withShop({}, async (shop) => {
      const handler = () => {}
      const cases = [
        [[handler], 'must be the name of a group, got a function'],
        [['billing'], 'the handler must be a function'],
        [['billing', handler, { retry: { backoffMs: 1 } }], 'there are attempts, backoff, maxBackoff'],
        [['billing', handler, { retry: { backoff: '2h' } }], 'from 0 to 1h, got "2h"'],
        [['billing', handler, { maxBuffered: '1KiB' }], 'from 64KiB to 1GiB'],
        [['billing', handler, { deadLetter: 'orders' }], 'would get its own dead letters'],
        [['billing', handler, { deadLetter: 'a b' }], 'may hold only'],
        [['billing', handler, { consumer: { autoCommit: false } }], 'an object without group, topics'],
      ] as const
      for (const [args, message] of cases)
        expect(() => ordersOf(shop).consume(...(args as unknown as [never, never]))).toThrow(message)
    }),
  )
})
