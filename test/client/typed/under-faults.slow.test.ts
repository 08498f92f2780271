import { expect, it } from 'vitest'
import { PermanentError } from '../../../src/index.ts'
import { simulate } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'
import { sweepSeeds } from '../../support/sweeps.ts'
import { ordersOf } from '../shop.ts'

const BILLING = { topic: 'orders', group: 'billing' } as const
const ORDERS_COUNT = 120

it.each(sweepSeeds([1, 2, 3]))(
  'seed %i: workers, dead letters and replays under faults -> every acknowledged order is processed',
  async (seed) => {
    const options = {
      seed,
      topics: [{ name: 'orders', partitions: 3 }],
      settings: { 'offsets.topic.num.partitions': 1 },
    }
    await simulate(options, async (sim) => {
      const [acknowledged, processed] = [new Set<number>(), new Set<number>()]
      for (const name of ['worker-a', 'worker-b']) {
        sim.process(
          name,
          async (process) => {
            const worker = ordersOf({ client: process.client() }).consume(
              BILLING.group,
              ({ value: { id }, attempt, isReplay }) => {
                if (id % 4 === 0 && !isReplay) throw new PermanentError('not yet')
                if (id % 3 === 0 && attempt === 1) throw new Error('busy')
                processed.add(id)
              },
              { from: 'beginning', concurrency: 4, retry: { attempts: 2 }, deadLetter: true },
            )
            await worker.done
          },
          { onError: 'restart' },
        )
      }
      const client = sim.client()
      for (let id = 0; id < ORDERS_COUNT; id++) {
        if ((await errorOf(ordersOf({ client }).send({ id }, { key: `customer-${id % 7}` }))) === null)
          acknowledged.add(id)
        await sim.sleep(100)
      }
      // A fault may fail a replay; the next one resumes. The simulation's time limit bounds this loop.
      while ([...acknowledged].some((id) => !processed.has(id))) {
        await errorOf(client.deadLetters.replay(BILLING))
        await sim.sleep(1_000)
      }
      expect(acknowledged.size).toBeGreaterThan(ORDERS_COUNT / 2)
    })
  },
)
