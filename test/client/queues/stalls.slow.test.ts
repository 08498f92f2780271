// Whatever keeps waiting records from a worker must show in the worker, in `queue describe` and in the list of problems.
import { expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { formatQueue } from '../../../src/cli/queue.ts'
import { type Stall, VltavaError } from '../../../src/index.ts'
import { Requests } from '../requests.ts'
import { logOfWarnings, type Shop, textTopic, withTransactions } from '../shop.ts'
import { scriptedQueue } from './scripted-queue.ts'

/** Injects a fault that lasts until `ended` resolves. */
type Fault = (shop: Shop, ended: Promise<void>) => Promise<unknown>

const requestFault =
  (name: string, how: 'fails' | 'hangs'): Fault =>
  async (_, ended) => {
    const { interceptors } = new Requests()
    interceptors.set(name, (send) =>
      how === 'hangs'
        ? ended.then(send)
        : Promise.reject(new VltavaError('NOT_ENOUGH_REPLICAS', 'Injected.')),
    )
    await ended
    interceptors.clear()
  }

const openTransaction: Fault = ({ client }, ended) =>
  client.transaction((tx) => tx.send({ topic: 'orders', value: 'v' }).then(() => ended), {
    timeoutMs: 300_000,
  })

const allLocksHeld: Fault = async (shop, ended) => {
  await shop.client.admin.groups.alterConfigs({
    group: 'billing',
    set: { 'share.partition.max.record.locks': '100' },
  })
  await shop.fill(100)
  textTopic(shop.client, 'orders').work('billing', () => ended, { concurrency: 100 })
}

it.each<[string, Fault, RegExp, RegExp, string]>([
  ['an open transaction', openTransaction, /open transaction/, /open transaction/, 'queue-stalled'],
  ['the limit of locks', allLocksHeld, /limit "locks"/, /workers hold 100/, 'queue-at-limit'],
  [
    'a failing load',
    requestFault('load-share-state', 'fails'),
    /Injected/,
    /coordinator.*Injected/,
    'queue-stalled',
  ],
  [
    'failing writes',
    requestFault('write-share-state', 'fails'),
    /Injected/,
    /coordinator.*Injected/,
    'queue-stalled',
  ],
  [
    'a hanging write',
    requestFault('write-share-state', 'hangs'),
    /coordinator has not/,
    /coordinator has not/,
    'queue-stalled',
  ],
  [
    'fetches that never arrive',
    requestFault('share-fetch', 'hangs'),
    /Broker 1 is late/,
    /can reach broker 1/,
    'queue-stalled',
  ],
])(
  'records wait because of %s -> every view says so, until it ends',
  (_, fault, inWorker, inDescription, code) =>
    withTransactions({}, async (shop, sim) => {
      const { admin } = shop.client
      const describe = async (): Promise<string> => formatQueue(await admin.queues.describe('billing'))
      const ended = deferred<void>()
      const faulty = fault(shop, ended.promise)
      await sim.sleep(3_000)
      await shop.fill(1)
      const logged: unknown[] = []
      const stalls: Stall[] = []
      const log = logOfWarnings((event, { detail }) => event === 'queue-stalled' && logged.push(detail))
      const worker = textTopic(sim.client({ log }), 'orders').work('billing', () => {}, {
        onStalled: (stall) => stalls.push(stall),
      })
      await sim.sleep(12_000)
      for (let i = 0; i < 10; i++) {
        const detail = expect.stringMatching(inWorker)
        expect(worker.health()).toMatchObject({
          progressing: false,
          stalled: { detail },
          lastError: { message: detail },
        })
        expect(await describe()).toMatch(inDescription)
        await sim.sleep(3_000)
      }
      for (const detail of [logged.at(-1), stalls.at(-1)?.detail]) expect(detail).toMatch(inWorker)
      const { problems } = await admin.cluster.health({ strict: true })
      expect(JSON.stringify(problems.filter((problem) => problem.code === code))).toMatch(inDescription)
      ended.resolve()
      await faulty
      await sim.sleep(6_000)
      expect(worker.health()).toMatchObject({ progressing: true, stalled: null, lastError: null })
      expect(await describe()).not.toMatch(inDescription)
    })(),
)

it('a broker has records, and sends none -> stalled until one arrives', async () => {
  const queue = await scriptedQueue()
  await queue.start({ onStalled: () => Promise.reject(new Error('no')) })
  for (let i = 0; i < 5; i++) {
    await queue.run(5_000)
    await queue.respond({ hasMore: true })
  }
  expect(queue.worker.health()).toMatchObject({
    live: true,
    stalled: { detail: expect.stringContaining('Records wait') },
  })
  await queue.respond({ records: [0, 1], hasMore: true })
  expect(queue.worker.health().progressing).toBe(true)
})

it.each(['idle', 'busy', 'paused'])('a worker that is %s -> not stalled', (state) =>
  withTransactions({ brokers: 2, partitions: 2 }, async (shop, sim) => {
    const worker = textTopic(shop.client, 'orders').work('billing', () => sim.sleep(15_000))
    if (state === 'paused') worker.pause()
    await worker.ready()
    if (state !== 'idle') for (const partition of [0, 1]) await shop.fill(5, { partition })
    for (let i = 0; i < 12; i++) {
      await sim.sleep(3_000)
      expect(worker.health().stalled).toBeNull()
      expect(formatQueue(await shop.client.admin.queues.describe('billing'))).not.toContain(
        'does not deliver',
      )
    }
  })(),
)
