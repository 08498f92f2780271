import { describe, expect, it } from 'vitest'
import { RetryLater } from '../../../src/index.ts'
import { errorOf } from '../../support/promises.ts'
import { ordersOf, withShop } from '../shop.ts'
import { scriptedQueue } from './scripted-queue.ts'

describe('RetryLater', () => {
  it.each([Number.NaN, Number.POSITIVE_INFINITY, '30', '25h', null, undefined, new Date(Number.NaN)])(
    'the delay %s -> INVALID_ARGUMENT',
    (delay) => {
      expect(() => new RetryLater(delay as never)).toThrow(/RetryLater: the delay must be .* at most 24h/)
    },
  )

  it('each form of a delay -> a release of at least a second, and no failure', async () => {
    const queue = await scriptedQueue()
    await queue.startWith(7)
    const inAMinute = new Date(queue.harness.clock.wallMs() + 60_000)
    for (const [offset, delay] of ([0, -5, new Date(0), 1_500.5, '1d', inAMinute] as const).entries())
      queue.jobs.get(offset)!.fail(new RetryLater(delay))
    const ofAnotherCopy = { [Symbol.for('vltava.retry-later')]: true, delay: 2_000 }
    queue.jobs.get(6)!.fail(ofAnotherCopy)
    await queue.run()
    expect(queue.requests).toEqual(['release 0-2, release 3-3, release 4-4, release 5-5, release 6-6'])
    expect(queue.acknowledgements.map(({ delayMs }) => delayMs)).toEqual([
      1_000, 1_501, 86_400_000, 60_000, 2_000,
    ])
    expect([queue.failures, queue.harness.log.named('handler-failed')]).toEqual([[], []])
  })

  it('a Date beyond a day -> the attempt fails with the reason', async () => {
    const queue = await scriptedQueue()
    await queue.startWith(1)
    queue.jobs.get(0)!.fail(new RetryLater(new Date(queue.harness.clock.wallMs() + 86_400_001)))
    await queue.run()
    expect(queue.failures).toMatchObject([{ action: 'retry', error: { code: 'INVALID_ARGUMENT' } }])
  })

  it('the lock is gone -> reported as lost', async () => {
    const queue = await scriptedQueue()
    queue.onAcknowledge = () => 'INVALID_RECORD_STATE'
    await queue.startWith(1)
    queue.jobs.get(0)!.fail(new RetryLater('5s'))
    await queue.run()
    expect(queue.failures).toMatchObject([{ action: 'lock-lost' }])
  })

  it(
    'on the only attempt -> the job comes back after each delay, as the same attempt',
    withShop({}, async (shop, sim) => {
      const runs: string[] = []
      let lastMs: number | undefined
      await ordersOf(shop).send({ id: 0 })
      await ordersOf(shop).work(
        'billing',
        ({ attempt }) => {
          const nowMs = sim.clock.monotonicMs()
          runs.push(`${attempt} after ${Math.floor((nowMs - (lastMs ?? nowMs)) / 1_000)} s`)
          lastMs = nowMs
          throw new RetryLater('3s')
        },
        { retry: { attempts: 1 }, limit: 3 },
      ).done
      expect(runs).toEqual(['1 after 0 s', '1 after 3 s', '1 after 3 s'])
    }),
  )

  it(
    'in a consumer group -> an ordinary error that says so',
    withShop({}, async (shop) => {
      await ordersOf(shop).send({ id: 0 })
      const { done } = ordersOf(shop).consume('billing', () => Promise.reject(new RetryLater('3s')), {
        from: 'beginning',
      })
      expect((await errorOf(done))?.message).toMatch(/Only work\(\) honors it/)
    }),
  )
})
