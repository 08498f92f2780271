import { describe, expect, it } from 'vitest'
import { never } from '../../support/promises.ts'
import { ordersOf, type Shop, withShop } from '../shop.ts'

/** Starts idle workers whose jobs never end, sends the batches, and returns the number of jobs that each worker got. */
async function spread(
  shop: Shop,
  concurrencies: readonly number[],
  batches: readonly number[],
  partitions: number,
) {
  const { sim } = shop
  const workers = concurrencies.map((concurrency) =>
    ordersOf({ client: sim.client() }).work('billing', never, { concurrency, shutdownTimeout: 0 }),
  )
  const counts = () => workers.map((worker) => worker.health().runningRecords)
  await Promise.all(workers.map((worker) => worker.ready()))
  await sim.sleep(2_000)
  let sent = 0
  const send = () =>
    shop.producer.send({ topic: 'orders', partition: sent++ % partitions, value: '{"id":1}' })
  for (const length of batches) await Promise.all(Array.from({ length }, send))
  await sim.until(() => counts().reduce((a, b) => a + b) === sent)
  return counts()
}

describe.each([
  { brokers: 1, partitions: 1 },
  { brokers: 1, partitions: 9 },
  { brokers: 3, partitions: 1 },
  { brokers: 3, partitions: 6 },
])('idle workers, $brokers brokers and $partitions partitions', (cluster) => {
  it.each([[[9]], [[2, 7]], [Array<number>(9).fill(1)]])(
    'nine jobs in batches of %j -> each of three gets some, and none more than five',
    (batches) =>
      withShop(cluster, async (shop) => {
        const counts = await spread(shop, [10, 10, 10], batches, cluster.partitions)
        // No job is held back, so the exact split depends on which fetch arrives first.
        expect(
          counts.filter((count) => count < 1 || count > 5),
          String(counts),
        ).toEqual([])
      })(),
  )

  it(
    'workers too small for their share -> the large one takes the rest',
    withShop(cluster, async (shop) => {
      expect(await spread(shop, [50, 1, 2], [40], cluster.partitions)).toEqual([37, 1, 2])
    }),
  )
})
