import { expect, it } from 'vitest'
import { type Client, VltavaError } from '../../../../src/index.ts'
import { errorOf } from '../../../support/promises.ts'
import { Requests } from '../../requests.ts'
import { textTopic, valuesOf, withTransactions } from '../../shop.ts'

const OPTIONS = { from: 'beginning', deadLetter: true } as const
const WORKERS = {
  queue: (client: Client, handler: () => unknown) => textTopic(client, 'orders').work('billing', handler),
  group: (client: Client, handler: () => unknown) =>
    textTopic(client, 'orders').consume('billing', handler, OPTIONS),
  exactlyOnce: (client: Client, handler: () => unknown) =>
    textTopic(client, 'orders').consume('billing', handler, { ...OPTIONS, exactlyOnce: true }),
}
const unavailable = (): Promise<never> => Promise.reject(new VltavaError('COORDINATOR_NOT_AVAILABLE'))

it.each<[keyof typeof WORKERS, string]>([
  ['queue', 'find-coordinator'],
  ['queue', 'create-topic'],
  ['group', 'find-coordinator'],
  ['group', 'create-topic'],
  ['exactlyOnce', 'find-coordinator'],
  ['exactlyOnce', 'init-transactions'],
])('a worker (%s) starts while %s fails -> it says so and waits, and can be closed', (kind, request) =>
  withTransactions({}, async (shop, sim) => {
    await shop.fill(1)
    const { interceptors } = new Requests()
    interceptors.set(request, unavailable)
    let handled = 0
    const start = () => WORKERS[kind](sim.client({ requestTimeoutMs: 3_000 }), () => handled++)
    const [worker, closed] = [start(), start()]
    await Promise.race([worker.done, closed.done, errorOf(worker.ready()).then(() => sim.sleep(70_000))])
    expect(worker.health()).toMatchObject({ live: true, progressing: false, lastError: { retriable: true } })
    await Promise.all([closed.close(), closed.done])
    interceptors.clear()
    await sim.until(() => handled > 0 && worker.health().lastError === null)
    await worker.ready()
  })(),
)

it(
  'a dead letter outlasts its delivery timeout -> the worker waits, and then writes it',
  withTransactions({}, async (shop, sim) => {
    await shop.fill(1)
    const { interceptors } = new Requests()
    interceptors.set('produce', () => Promise.reject(new VltavaError('NOT_ENOUGH_REPLICAS')))
    const worker = WORKERS.group(shop.client, () => Promise.reject(new Error('no')))
    await Promise.race([worker.done, sim.sleep(150_000)])
    expect(worker.health().progressing).toBe(false)
    interceptors.clear()
    await sim.until(() => worker.health().partitions[0]!.committed === 1)
    expect(await valuesOf(shop.client, 'dlq.orders.billing')).toEqual(['v'])
  }),
)
