import { describe, expect, it } from 'vitest'
import { resolveWithDurations } from '../../../src/client/common/unit-options.ts'
import { CONSUMER_OPTIONS } from '../../../src/client/consumer/consumer-options.ts'
import { resolveReaderConsumerOptions } from '../../../src/client/reader/reader-options.ts'
import { resolveWorkerOptions, type WorkerOptions } from '../../../src/client/typed/workers/worker-options.ts'
import { errorOf } from '../../support/promises.ts'
import { ordersOf, withShop } from '../shop.ts'

describe('the durations of a typed topic', () => {
  it.each([
    [{}, 500],
    [{ maxWait: '1.5s' }, 1_500],
    [{ maxWait: 0 }, 0],
    [{ maxWaitMs: 7 }, 7],
    [{ maxWait: undefined, maxWaitMs: 7 }, 7],
    [{ maxWait: '1m', maxWaitMs: undefined }, 60_000],
  ] as const)('%o -> %i ms, also in the reader', (given, maxWaitMs) => {
    expect(resolveWithDurations(CONSUMER_OPTIONS, given, 'consumer')).toMatchObject({ maxWaitMs })
    expect(resolveReaderConsumerOptions({ topic: 'a', ...given })).toMatchObject({ maxWaitMs })
  })

  it.each([{ maxWait: '6m' }, { maxWait: '30' }, { maxWait: -1 }, { maxWait: null }, { maxWaitMs: '1s' }])(
    '%j -> refused, with the name and the value as they were written',
    (given) => {
      const [name, value] = Object.entries(given)[0]!
      expect(() => resolveWithDurations(CONSUMER_OPTIONS, given as never, 'consumer')).toThrow(
        new RegExp(`option "${name}" must be .*0 to 300000.*got ${JSON.stringify(value)}`),
      )
    },
  )

  it.each<[WorkerOptions, number]>([
    [{}, 200],
    [{ exactlyOnce: true }, 100],
    [{ exactlyOnce: true, consumer: { autoCommitInterval: '2s' } }, 2_000],
    [{ exactlyOnce: true, consumer: { autoCommitIntervalMs: 5 } }, 5],
  ])('a worker with %j -> commits every %i ms', (options, intervalMs) => {
    expect(resolveWorkerOptions('a', 'g', options).consumer.autoCommitIntervalMs).toBe(intervalMs)
  })

  it('consumer.revokeTimeout, which shutdownTimeout would overwrite -> refused', () => {
    const options = { consumer: { revokeTimeout: '1s' } } as never
    expect(() => resolveWorkerOptions('a', 'g', options)).toThrow(/an object without .*revokeTimeout,/)
  })

  it(
    'both names -> refused by every method',
    withShop({}, async (shop) => {
      const orders = ordersOf(shop)
      const consumer = { maxWait: '1s', maxWaitMs: 1_000 } as const
      expect(() => orders.consume('g', () => {}, { consumer })).toThrow('"maxWait" or "maxWaitMs", not both')
      expect(() => orders.records({ consumer })).toThrow('"maxWait" or "maxWaitMs", not both')
      expect(() => orders.records({ transactionWait: 0, transactionWaitMs: 0 })).toThrow('not both')
      expect(() => orders.records({ transactionWait: '1s' })).toThrow('It needs follow: false')
      expect(await errorOf(orders.listTimers({ timeout: '1s', timeoutMs: 1_000 }))).toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining('listTimers: give option "timeout" or "timeoutMs", not both.'),
      })
      expect(await orders.listTimers({ timeout: '5s' })).toEqual({ timers: [], hasMore: false })
    }),
  )
})
