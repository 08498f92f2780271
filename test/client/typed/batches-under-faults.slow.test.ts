import { expect, it } from 'vitest'
import { type ExactlyOnceBatchContext, json } from '../../../src/index.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { toArray } from '../../support/promises.ts'

const PARTITIONS = 3
const IDS = Array.from({ length: 600 }, (_, id) => id)
const FORMAT = { value: json<number>() }
const isPoison = (id: number): boolean => id % 53 < 4 && id % 2 === 0
const byPartition = (ids: readonly number[]): number[] =>
  ids.toSorted((a, b) => (a % PARTITIONS) - (b % PARTITIONS))

/** Workers that join, pause and leave at random, and whose sink fails now and then. */
function startWorkers(sim: Simulation, exactlyOnce: boolean, inserted: Set<number>): void {
  for (const name of ['first', 'second'])
    sim.process(
      name,
      async (process) => {
        const { random } = process
        const client = process.client()
        for (;;) {
          const worker = client.topic('orders', FORMAT).consumeBatches(
            'billing',
            async (records, context) => {
              const ids = records.map(({ value }) => value)
              if (exactlyOnce) {
                const output = ids.map((value) => ({ value }))
                await client
                  .topic('invoices', FORMAT)
                  .sendAll(output, { tx: (context as ExactlyOnceBatchContext).tx })
              }
              await process.sleep(random.below(100))
              if (ids.some(isPoison) || (context.attempt === 1 && random.below(8) === 0))
                throw new Error('refused')
              for (const id of ids) inserted.add(id)
            },
            {
              from: 'beginning',
              exactlyOnce,
              deadLetter: true,
              retry: { attempts: 3, backoff: 20 },
              maxRecords: 2 + random.below(40),
              concurrency: 1 + random.below(3),
              maxBuffered: random.below(2) === 0 ? '64KiB' : '16MiB',
              shutdownTimeout: random.below(150),
            },
          )
          for (const step of ['pause', 'resume', 'close'] as const) {
            await Promise.race([worker.done, process.sleep(random.below(step === 'resume' ? 300 : 4_000))])
            await worker[step]()
          }
        }
      },
      { onError: 'restart' },
    )
}

it.each(Array.from({ length: 8 }, (_, i) => ({ seed: i + 1, exactlyOnce: i % 2 === 1 })))(
  'batch workers: faults of seed $seed, exactlyOnce $exactlyOnce -> good records in order, and only bad ones dead-lettered',
  async ({ seed, exactlyOnce }) => {
    const topics = [
      { name: 'orders', partitions: PARTITIONS },
      { name: 'invoices', partitions: 1 },
    ]
    await simulate(
      { seed, topics, settings: { 'offsets.topic.num.partitions': 1 }, limitMs: 600_000 },
      async (sim) => {
        const client = sim.client()
        const orders = client.topic('orders', {
          ...FORMAT,
          producer: client.producer({ compression: 'lz4' }),
        })
        const inserted = new Set<number>()
        startWorkers(sim, exactlyOnce, inserted)
        for (const unsent = [...IDS]; unsent.length > 0; await sim.sleep(500)) {
          const ids = unsent.splice(0, 1 + sim.random.below(120))
          await orders.sendAll(ids.map((value) => ({ value, partition: value % PARTITIONS })))
        }
        await sim.sleep(10_000)
        await sim.quiesce()
        await orders.waitForGroup('billing', { timeout: '5m' })
        const read = async (topic: string): Promise<number[]> =>
          (await toArray(client.topic(topic, FORMAT).records({ follow: false }))).map(({ value }) => value)
        const [good, letters] = [
          exactlyOnce ? await read('invoices') : [...inserted],
          await read('dlq.orders.billing'),
        ]
        expect(byPartition(good)).toEqual(byPartition(IDS.filter((id) => !isPoison(id))))
        expect(byPartition(exactlyOnce ? letters : [...new Set(letters)])).toEqual(
          byPartition(IDS.filter(isPoison)),
        )
      },
    )
  },
)
