import { describe, expect, it } from 'vitest'
import { type QueueWorkerOptions, text } from '../../../src/index.ts'
import { type Shop, withShop } from '../shop.ts'

const DAILY = { rateLimit: { max: 1_000, per: '24h', burst: 20 } } as const

function work({ sim }: Shop, names: readonly string[], jobMs: number, options: QueueWorkerOptions) {
  const client = sim.client()
  const started: { topic: string; partition: number; key: string | null }[] = []
  const worker = client.work(
    names.map((name) => client.topic(name, { value: text() })),
    'billing',
    ({ topic, partition, key }) => {
      started.push({ topic, partition, key })
      return sim.sleep(jobMs)
    },
    { shutdownTimeout: 0, ...options },
  )
  return { worker, started }
}

async function fillOrders(shop: Shop, partitions: number, count: number): Promise<void> {
  for (let partition = 0; partition < partitions; partition++) await shop.fill(count, { partition })
}

describe.each([1, 3])('permits with %i brokers', (brokers) => {
  it.each<QueueWorkerOptions>([{ rateLimit: { max: 4, per: '1s' } }, { globalConcurrency: 2 }])(
    'JOB-21: %j, and a topic whose worker is busy -> the other topic gets the rest',
    (limit) =>
      withShop({ brokers, partitions: 6 }, async (shop, sim) => {
        await fillOrders(shop, 6, 20)
        await shop.fill(200, { topic: 'refunds' })
        const slow = work(shop, ['orders'], 3_000, limit)
        const quick = work(shop, ['refunds'], 20, limit)
        await sim.until(() => slow.started.length === 6)
        expect(quick.started.length).toBeGreaterThanOrEqual(35)
      })(),
  )

  it.each<QueueWorkerOptions>([
    { rateLimit: { max: 100, per: '1s' } },
    { rateLimit: { max: 2, per: '1s' } },
    { globalConcurrency: 5 },
  ])('JOB-23: %j is never reached -> every tenth job is a less urgent one', (limit) =>
    withShop({ brokers }, async (shop, sim) => {
      for (const topic of ['refunds', 'orders']) await shop.fill(50, { topic })
      const { started } = work(shop, ['refunds', 'orders'], 1_500, limit)
      await sim.until(() => started.length === 21)
      expect(started.map(({ topic }) => topic[0]).join('')).toBe('rrrrrrrrrorrrrrrrrror')
    })(),
  )

  it(
    'quick jobs in one slot, far below the limit -> all partitions get turns, and a job needs no write for its permit',
    withShop({ brokers, partitions: 6 }, async (shop, sim) => {
      await fillOrders(shop, 6, 600)
      const { started } = work(shop, ['orders'], 1, { rateLimit: { max: 1_000, per: '1s' } })
      await sim.until(() => started.length > 0)
      await sim.sleep(2_000)
      expect(started.length).toBeGreaterThan(400)
      expect(new Set(started.slice(-100).map(({ partition }) => partition)).size).toBe(6)
    }),
  )
})

it(
  'two keys have a backlog under a rate limit, and a third sends a job -> they take turns',
  withShop({}, async (shop, sim) => {
    await shop.fill(Array.from('a'.repeat(300) + 'b'.repeat(300)), { value: new Uint8Array(2_000) })
    const { started } = work(shop, ['orders'], 1, {
      orderByKey: true,
      concurrency: 10,
      rateLimit: { max: 12, per: '1m' },
    })
    await sim.until(() => started.length === 4)
    await sim.sleep(1_000)
    await shop.fill(['c'])
    await sim.until(() => started.length === 9)
    expect(
      started
        .slice(4)
        .map(({ key }) => key)
        .join(''),
    ).toBe('bacba')
  }),
)

it.each<QueueWorkerOptions>([{ rateLimit: { max: 2, per: '1s' } }, { globalConcurrency: 1 }])(
  'JOB-21: one slot at %j -> no partition and no priority starves',
  (limit) =>
    withShop({ partitions: 12 }, async (shop, sim) => {
      await fillOrders(shop, 12, 30)
      await shop.fill(50, { topic: 'refunds' })
      const { started } = work(shop, ['orders', 'refunds'], 200, limit)
      await sim.until(() => started.length === 60)
      expect(new Set(started.map(({ topic, partition }) => `${topic} ${partition}`)).size).toBe(13)
    })(),
)

describe('rateLimit.burst', () => {
  it(
    '1,000 a day -> the burst starts at once, and the next job after 86 s',
    withShop({ brokers: 3, partitions: 3 }, async (shop, sim) => {
      await fillOrders(shop, 3, 20)
      const { started } = work(shop, ['orders'], 10, { ...DAILY, concurrency: 4 })
      const counts: number[] = []
      for (const ms of [10_000, 70_000, 15_000]) counts.push(await sim.sleep(ms).then(() => started.length))
      expect(counts).toEqual([20, 20, 21])
    }),
  )

  it(
    'a pinned burst -> it overrides the worker, which is reported',
    withShop({}, async (shop) => {
      const { queues } = shop.client.admin
      await work(shop, ['orders'], 10, DAILY).worker.ready()
      await queues.pin('billing', { rateLimit: { ...DAILY.rateLimit, burst: 5 } })
      const { topics, conflicts } = await queues.describe('billing')
      expect(topics[0]!.policy.rateLimit).toEqual({ max: 1_000, perMs: 86_400_000, burst: 5 })
      expect(conflicts?.[0]).toMatchObject({ option: 'rateLimit', requested: '1000/86400000ms burst 20' })
    }),
  )
})

describe('setConcurrency', () => {
  it.each([1, 3])(
    '%i brokers, raised and lowered -> running jobs finish, and no job loses an attempt',
    (brokers) =>
      withShop({ brokers, partitions: brokers }, async (shop, sim) => {
        const running: (() => void)[] = []
        const outcomes = new Set<string>()
        const worker = sim
          .client()
          .topic('orders', { value: text() })
          .work(
            'billing',
            async ({ attempt, signal }) => {
              await new Promise<void>((resolve) => running.push(resolve))
              outcomes.add(`attempt ${attempt}, aborted ${signal.aborted}`)
            },
            { concurrency: 10, shutdownTimeout: 0 },
          )
        const runningAfter = async (finishedCount: number) => {
          for (const finish of running.splice(0, finishedCount)) finish()
          await sim.sleep(2_000)
          return running.length
        }
        await worker.ready()
        expect(await runningAfter(0)).toBe(0)
        worker.setConcurrency(2)
        await shop.fill(20)
        expect(await runningAfter(0)).toBe(2)
        worker.setConcurrency(5)
        expect([worker.concurrency, await runningAfter(0)]).toEqual([5, 5])
        worker.setConcurrency(2)
        expect([await runningAfter(0), await runningAfter(2), await runningAfter(2)]).toEqual([5, 3, 2])
        expect([...outcomes]).toEqual(['attempt 1, aborted false'])
      })(),
  )

  it(
    'lowered by the first handler of a batch -> the others do not start',
    withShop({}, async (shop, sim) => {
      await shop.fill(5)
      let startedCount = 0
      const worker = sim
        .client()
        .topic('orders', { value: text() })
        .work(
          'billing',
          async () => {
            startedCount++
            worker.setConcurrency(4)
            await sim.sleep(60_000)
          },
          { concurrency: 5, shutdownTimeout: 0 },
        )
      await sim.sleep(5_000)
      expect(startedCount).toBe(4)
    }),
  )

  it(
    'an invalid number, or a closed worker -> throws',
    withShop({}, async (shop) => {
      const { worker } = work(shop, ['orders'], 1, { concurrency: 3 })
      for (const value of [0, 1.5, 10_001, '2', undefined, null])
        expect(() => worker.setConcurrency(value as number)).toThrow(/concurrency.*pause/)
      await worker.close()
      expect(() => worker.setConcurrency(2)).toThrow(expect.objectContaining({ code: 'CLOSED' }))
      expect(worker.concurrency).toBe(3)
    }),
  )
})
