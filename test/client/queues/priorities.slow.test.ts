import { describe, expect, expectTypeOf, it } from 'vitest'
import { type Client, json, PermanentError, type QueueWorkerOptions, text } from '../../../src/index.ts'
import { simulate } from '../../../src/testing/index.ts'
import { PASSWORD } from '../../security/acl/ruled-cluster.ts'
import { errorOf } from '../../support/promises.ts'
import { makeHarness, watch } from '../harness.ts'
import { logOfWarnings, type Shop, withShop } from '../shop.ts'
import { scriptedQueue } from './scripted-queue.ts'

const topicsOf = (client: Client, names: readonly string[]) =>
  names.map((name) => client.topic(name, { value: text() }))
const countOf = (started: readonly string[], topic: string) => started.filter((one) => one === topic).length

/** Returns the topics of the jobs in the order of their start. `refunds` is the urgent topic. */
function work({ sim }: Shop, jobMs: number, options: QueueWorkerOptions, names = ['refunds', 'orders']) {
  const client = sim.client()
  const started: string[] = []
  const handler = ({ topic }: { topic: string }) => sim.sleep(jobMs * (1 + (started.push(topic) % 7) / 7))
  client.work(topicsOf(client, names), 'billing', handler, { shutdownTimeout: 0, ...options })
  return started
}

describe.each([
  { brokers: 1, concurrency: 1 },
  { brokers: 1, concurrency: 10 },
  { brokers: 3, concurrency: 1 },
  { brokers: 3, concurrency: 10 },
])('priorities with $brokers brokers and a concurrency of $concurrency', ({ brokers, concurrency }) => {
  it.each([4_000, 8_000])(
    'JOB-23: urgent jobs arrive during jobs of %i ms -> they get the next free slots',
    (jobMs) =>
      withShop({ brokers, partitions: brokers }, async (shop, sim) => {
        const leadersOf = async (name: string) =>
          (await shop.client.admin.describeTopic(name)).partitions.map(({ leader }) => leader)
        const [busyLeader] = await leadersOf('orders')
        const partition =
          brokers === 1 ? 0 : (await leadersOf('refunds')).findIndex((one) => one !== busyLeader)
        await shop.fill(50)
        const started = work(shop, jobMs, { concurrency })
        await sim.until(() => started.length === concurrency)
        await sim.sleep(jobMs * 0.8)
        await shop.fill(2, { topic: 'refunds', partition })
        await sim.until(() => started.length >= concurrency + 3)
        expect(started.slice(concurrency, concurrency + 3)).toEqual(['refunds', 'refunds', 'orders'])
      })(),
  )

  it(
    'JOB-23: a backlog in three topics -> the first starts, and the others share a tenth',
    withShop({ brokers }, async (shop, sim) => {
      const names = ['refunds', 'orders', 'reports']
      await shop.client.admin.createTopic({ name: 'reports' })
      for (const topic of names) await shop.fill(200, { topic })
      const started = work(shop, 30, { concurrency }, names)
      await sim.until(() => started.length >= 200)
      expect(countOf(started.slice(0, 9), 'refunds')).toBe(9)
      for (const topic of names.slice(1)) expect(countOf(started.slice(0, 200), topic)).toBeOneOf([9, 10, 11])
    }),
  )
})

it.each<QueueWorkerOptions>([
  { globalConcurrency: 1 },
  { globalConcurrency: 8 },
  { rateLimit: { max: 10, per: '1s' } },
  { rateLimit: { max: 100, per: '1s' } },
])(
  'JOB-23: %j leaves slots free -> the urgent topic gets most of the limit, and the other its part',
  (limit) =>
    withShop({ brokers: 3, partitions: 3 }, async (shop, sim) => {
      await shop.fill(200, { topic: 'refunds' })
      for (const partition of [0, 1, 2]) await shop.fill(100, { partition })
      const started = work(shop, 50, { concurrency: 50, ...limit })
      await sim.until(() => started.length >= 130)
      const count = countOf(started.slice(30, 130), 'orders')
      expect(count).toBeGreaterThanOrEqual(5)
      expect(count).toBeLessThanOrEqual(20)
    })(),
)

describe('client.work()', () => {
  it(
    'failures and replays -> each topic has its own codec, dead letters and retry topic, and no conflict with a worker of one topic',
    withShop({}, async ({ client: { admin, deadLetters } }, sim) => {
      const warnings: string[] = []
      const client = sim.client({ log: logOfWarnings((event) => warnings.push(event)) })
      const refunds = client.topic('refunds', { value: text() })
      const orders = client.topic('orders', { value: json<{ id: number }>(), key: json<number>() })
      const single = orders.work('billing', () => {})
      single.pause()
      await single.ready()
      const replayed: Record<string, unknown> = {}
      client.work([refunds, orders], 'billing', ({ topic, key, value, isReplay }) => {
        expectTypeOf(value).toEqualTypeOf<string | { id: number }>()
        expectTypeOf(key).toEqualTypeOf<string | number | null>()
        if (!isReplay) throw new PermanentError('broken')
        replayed[topic] = value
      })
      await Promise.all([refunds.send('one'), orders.send({ id: 2 })])
      await sim.sleep(6_000)
      for (const topic of ['refunds', 'orders']) await deadLetters.replay({ topic, group: 'billing' })
      await sim.until(() => Object.keys(replayed).length === 2)
      expect(replayed).toEqual({ refunds: 'one', orders: { id: 2 } })
      const { topics } = await admin.queues.describe('billing')
      expect(topics.map(({ topic, policy }) => `${topic} ${policy.deadLetterTopic}`).sort()).toEqual([
        'orders dlq.orders.billing',
        'refunds dlq.refunds.billing',
        'retry.orders.billing dlq.orders.billing',
        'retry.refunds.billing dlq.refunds.billing',
      ])
      expect(warnings).not.toContain('queue-options-conflict')
    }),
  )

  it('no permission to write the dead letters of the second topic -> the worker stops, although the queue already uses that topic', async () => {
    const settings = {
      authorizer: 'on',
      'super.users': 'User:root',
      login: 'required',
      'offsets.topic.num.partitions': 1,
    }
    await simulate(
      { seed: 1, brokers: 1, faults: [], settings, topics: [{ name: 'a' }, { name: 'b' }] },
      async (sim) => {
        const start = (client: Client) => client.work(topicsOf(client, ['a', 'b']), 'g', () => {})
        const root = sim.client()
        await start(root).ready()
        await root.admin.users.create({ name: 'ada', password: PASSWORD, iterations: 4_096 })
        for (const [operation, resource, name] of [
          ['read', 'group', 'g'],
          ['read', 'topic', '*'],
          ['write', 'topic', 'dlq.a.g'],
        ] as const)
          await root.admin.acls.add({ principal: 'User:ada', operation, resource, name })
        expect(
          await errorOf(start(sim.client({ auth: { user: 'ada', password: PASSWORD } })).done),
        ).toMatchObject({
          code: 'TOPIC_AUTHORIZATION_FAILED',
          message: expect.stringContaining('dlq.b.g'),
        })
      },
    )
  })

  async function scripted() {
    const queue = await scriptedQueue()
    const { client, cluster } = queue.harness
    cluster.addTopic('bulk', [2])
    watch(client.work(topicsOf(client, ['jobs', 'bulk']), 'senders', () => {}).done)
    await queue.run(6_000)
    const heartbeats = queue.heartbeats.map(({ topics }) =>
      topics.map((one) => one.deadLetterTopic ?? '-').join(' '),
    )
    return { queue, heartbeats }
  }

  it('all heartbeats -> name every dead-letter topic, because each may be a rejoin', async () => {
    const { heartbeats } = await scripted()
    expect(heartbeats).toEqual(Array(2).fill('- - dlq.bulk.senders dlq.bulk.senders'))
  })

  it('JOB-23: the leader of the urgent topic does not respond -> the other topic gets the slot', async () => {
    const { queue } = await scripted()
    expect(queue.pending).toContain('broker 2: 1')
  })

  it('invalid topics -> throws at once', async () => {
    const [{ client }, other] = [await makeHarness(), await makeHarness()]
    const start = (topics: unknown) => () => client.work(topics as never, 'g', () => {})
    for (const topics of ['a', ['a'], [null], topicsOf(other.client, ['a'])])
      expect(start(topics)).toThrow(/array of topics from this client/)
    expect(start([])).toThrow(/1 to 8 topics, got 0/)
    expect(start(topicsOf(client, 'abcdefghi'.split('')))).toThrow(/1 to 8 topics, got 9/)
    expect(start(topicsOf(client, ['a', 'a']))).toThrow(/"a" twice/)
    expect(start(topicsOf(client, ['a', 'dlq.a.g']))).toThrow(/its own dead letters/)
  })
})
