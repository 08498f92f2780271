// Jobs that crash their process, against whole clusters on virtual time.

import { expect, it } from 'vitest'
import type { Client, QueueRecord } from '../../../src/index.ts'
import { never } from '../../support/promises.ts'
import { Requests } from '../requests.ts'
import { type Shop, textTopic, valuesOf, withShop } from '../shop.ts'

const TOPICS = ['orders', 'refunds'] as const

const work = (client: Client, topic: string, handler: (job: QueueRecord<string>) => unknown, attempts = 2) =>
  textTopic(client, topic).work(`of-${topic}`, handler, { concurrency: 10, retry: { attempts } })

/** Leaves these jobs in `orders` with one attempt. */
async function abandon({ client, sim }: Shop, values: readonly string[]): Promise<void> {
  await textTopic(client, 'orders').sendAll(values.map((value) => ({ value })))
  let started = 0
  const hang = (): Promise<never> => {
    started++
    return never()
  }
  sim.process(
    'lost',
    async (run) => {
      if (run.run > 1) return
      work(run.client(), 'orders', hang)
      await sim.until(() => started === values.length)
      throw new Error('out of memory')
    },
    { onError: 'restart' },
  )
  await sim.until(() => started === values.length)
}

it.each([
  { brokers: 1, attempts: [2, 2], jobs: 3, poison: [1], crashMs: 100, jobMs: 200 },
  { brokers: 3, attempts: [5, 5], jobs: 6, poison: [1], crashMs: 100, jobMs: 200 },
  { brokers: 3, attempts: [5, 2], jobs: 3, poison: [2], crashMs: 100, jobMs: 200 },
  { brokers: 3, attempts: [2, 2], jobs: 30, poison: [1, 14, 27], crashMs: 0, jobMs: 20 },
  { brokers: 1, attempts: [3, 2], jobs: 2, poison: [0], crashMs: 25_000, jobMs: 30_000 },
])('Q-09: two workers of one client, %j -> only the poison becomes dead letters', (row) =>
  withShop({ brokers: row.brokers, partitions: 3 }, async ({ client }, sim) => {
    const poison = row.poison.map((id) => `orders ${id}`)
    for (const topic of TOPICS)
      await textTopic(client, topic).sendAll(
        Array.from({ length: row.jobs }, (_, id) => ({ value: `${topic} ${id}`, partition: id % 3 })),
      )
    const done = new Set<string>()
    sim.process(
      'worker',
      (run) =>
        new Promise((_, crash) => {
          const own = run.client()
          const handler = async ({ value }: QueueRecord<string>): Promise<unknown> => {
            if (!poison.includes(value)) return run.sleep(row.jobMs).then(() => done.add(value))
            if (row.crashMs > 0) await run.sleep(row.crashMs)
            crash(new Error('out of memory'))
            return never()
          }
          for (const [i, topic] of TOPICS.entries()) work(own, topic, handler, row.attempts[i])
        }),
      { onError: 'restart' },
    )
    let dead: string[] = []
    while (new Set([...done, ...dead]).size < 2 * row.jobs) {
      await sim.sleep(3_000)
      dead = (await Promise.all(TOPICS.map((topic) => valuesOf(client, `dlq.${topic}.of-${topic}`)))).flat()
    }
    expect(dead.sort()).toEqual(poison)
  })(),
)

it(
  'a job that never ends, and a last attempt that waits for a new job -> no deadlock',
  withShop({}, async (shop, sim) => {
    const refunds = textTopic(shop.client, 'refunds')
    const seen: string[] = []
    await refunds.send('endless')
    work(shop.client, 'refunds', ({ value }) => seen.push(value) === 1 && never())
    await sim.until(() => seen.length === 1)
    await abandon(shop, ['parent'])
    work(shop.client, 'orders', async ({ value }) => {
      await refunds.send('child')
      await sim.until(() => seen.includes('child'))
      seen.push(value)
    })
    await sim.until(() => seen.length === 3)
    expect(seen).toEqual(['endless', 'child', 'parent'])
  }),
)

it(
  'many last attempts beside a backlog -> they alternate, and never overlap',
  withShop({}, async (shop, sim) => {
    await abandon(shop, ['L', 'L', 'L', 'L'])
    await shop.fill(400, { topic: 'refunds' })
    let events = ''
    for (const topic of TOPICS.toReversed())
      await work(shop.client, topic, async ({ value }) => {
        events += value
        await sim.sleep(200)
        events += value
      }).ready()
    await sim.until(() => events.length === 2 * 404)
    expect(events).toMatch(/^v*(LLv+){4}$/)
  }),
)

it(
  'a worker closes during its turn -> another worker of the client gets the attempt',
  withShop({}, async (shop, sim) => {
    await abandon(shop, ['job'])
    const attempts: number[] = []
    const first = work(shop.client, 'orders', ({ attempt }) => attempts.push(attempt) && never())
    await sim.until(() => attempts.length === 1)
    await work(shop.client, 'orders', ({ attempt }) => attempts.push(attempt)).ready()
    await first.close({ timeout: 0 })
    await sim.until(() => attempts.length === 2)
    expect(attempts).toEqual([2, 2])
  }),
)

it(
  'each write of the state takes 12 s, beside a backlog -> the last attempts still run',
  withShop({}, async (shop, sim) => {
    await abandon(shop, ['L', 'L'])
    await shop.fill(2_000)
    new Requests().interceptors.set('write-share-state', (send) => sim.sleep(12_000).then(send))
    const attempts: number[] = []
    work(shop.client, 'orders', ({ value, attempt }) =>
      value === 'L' ? attempts.push(attempt) : sim.sleep(2_000),
    )
    await sim.until(() => attempts.length === 2, { timeoutMs: 200_000 })
    expect(attempts).toEqual([2, 2])
  }),
)
