import { runInNewContext } from 'node:vm'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { GroupCoordinator } from '../../../src/broker/groups/group-coordinator.ts'
import type { GroupConsumerOptions } from '../../../src/index.ts'
import { TOPICS_PER_GROUP_MAX } from '../../../src/model/limits.ts'
import { simulate } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'
import { logOfWarnings, ORDERS_0, type Shop, withShop, work } from '../shop.ts'

const ORDERS = /^orders/
const POLL_INTERVAL_MS = 30_000

/** Creates a topic with one record in each partition. */
async function create({ client }: Shop, name: string, partitions = 1): Promise<void> {
  await client.admin.createTopic({ name, partitions })
  const producer = client.producer()
  for (let partition = 0; partition < partitions; partition++)
    await producer.send({ topic: name, partition, value: 'v' })
  await producer.close()
}

describe.each([null, 'billing'])('GroupConsumer: a pattern, with the group %s', (group) => {
  const open = ({ sim }: Shop, given: Partial<GroupConsumerOptions> = {}) =>
    sim.client().consumer({ group, topics: ORDERS, ...given })

  it(
    'from end -> new records of the first matches, and all records of later topics and partitions',
    withShop({ brokers: 3 }, async (shop) => {
      await shop.fill(2)
      const { consumer, done } = work(open(shop, { from: 'end' }))
      await consumer.ready()
      expect(consumer.topics).toEqual(['orders'])
      await shop.fill(1)
      await create(shop, 'orders.eu', 2)
      await create(shop, 'old-orders')
      await shop.client.admin.createPartitions('orders', 2)
      await shop.fill(1, { partition: 1 })
      expect(await shop.timeUntil(() => done.length === 4)).toBeLessThan(1_000)
      expect(done.toSorted()).toEqual(['orders.eu/0@0', 'orders.eu/1@0', 'orders/0@2', 'orders/1@0'])
      expect(consumer.topics).toEqual(['orders', 'orders.eu'])
      expect(await consumer.positions()).toMatchObject(await consumer.endOffsets())
    }),
  )

  it(
    'no match yet, then a topic that is deleted and created again -> healthy throughout, and each is read from its beginning',
    withShop({}, async (shop, sim) => {
      const { consumer, done } = work(open(shop, { topics: /^late/ }))
      await consumer.ready()
      expect([consumer.topics, await consumer.endOffsets()]).toEqual([[], []])
      for (const count of [1, 2]) {
        await create(shop, 'late')
        await sim.until(() => done.length === count)
        await shop.client.admin.deleteTopic('late')
        await sim.until(() => consumer.topics.length + consumer.assignment().length === 0, {
          timeoutMs: 2_000,
        })
        expect(consumer.health()).toMatchObject({ live: true, progressing: true, lastError: null })
      }
      await create(shop, 'late')
      await sim.until(() => done.length === 3)
      await shop.client.admin.deleteTopic('late')
      await create(shop, 'late', 2)
      await sim.until(() => done.length === 5)
      expect(done.toSorted()).toEqual(['late/0@0', 'late/0@0', 'late/0@0', 'late/0@0', 'late/1@0'])
    }),
  )

  it(
    'names beside patterns -> each topic once, and a name must still exist',
    withShop({}, async (shop) => {
      const { consumer, ended } = work(open(shop, { topics: ['refunds', ORDERS, /s$/] }))
      await consumer.ready()
      expect(consumer.topics).toEqual(['refunds', 'orders'])
      await shop.client.admin.deleteTopic('refunds')
      expect((await ended)?.message).toContain('"refunds" does not exist')
    }),
  )

  it.each([
    ['before', true],
    ['after', false],
  ])('the dead-letter topic matches, and is found %s run starts -> never read', (_, isReadyFirst) =>
    withShop({}, async (shop, sim) => {
      await create(shop, 'orders.dead')
      await shop.fill(['a', 'b', 'c'])
      const consumer = open(shop, { from: 'beginning' })
      if (isReadyFirst) await consumer.ready().then(() => sim.sleep(1_000))
      const seen: string[] = []
      const fail = ({ topic }: { topic: string }): never => {
        seen.push(topic)
        throw new Error('no')
      }
      work(consumer, fail, { concurrency: 4, retry: { attempts: 1, deadLetterTopic: 'orders.dead' } })
      await create(shop, 'orders.eu')
      await sim.sleep(POLL_INTERVAL_MS + 1_000)
      expect(seen.toSorted()).toEqual(['orders', 'orders', 'orders', 'orders.eu'])
      expect(consumer.topics).toEqual(['orders', 'orders.eu'])
      expect((await shop.client.read({ topic: 'orders.dead' })).records).toHaveLength(5)
    })(),
  )

  it(
    'pause before the topic exists, seek and tokens -> as for a named topic',
    withShop({}, async (shop, sim) => {
      const eu = { topic: 'orders.eu', partition: 0 }
      const consumer = open(shop, { maxBufferedBytes: 65_536 })
      consumer.pause([eu])
      expect(() => consumer.pause([{ topic: 'refunds', partition: 0 }])).toThrow('/^orders/')
      const tokens: string[] = []
      const { done } = work(consumer, (record) => tokens.push(consumer.tokenOf(record)))
      await consumer.ready()
      await shop.client.admin.createTopic({ name: eu.topic })
      const { token } = await shop.producer.send({ ...eu, value: 'v' })
      await sim.sleep(2_000)
      expect(consumer.health().partitions).toMatchObject([ORDERS_0, { ...eu, isPaused: true }])
      expect(done).toEqual([])
      consumer.resume()
      await sim.until(() => done.length === 1)
      consumer.seek(eu, 0)
      await sim.until(() => done.length === 2)
      expect(tokens).toEqual([token, token])
    }),
  )

  it(
    'a topic is created while the consumer is cut off -> health tells, and the topic is found on return',
    withShop({}, async (shop, sim) => {
      const clients: Shop['client'][] = []
      sim.process('worker', async (process) => {
        clients.push(process.client())
        await process.sleep(600_000)
      })
      await sim.until(() => clients.length === 1)
      const { consumer, done } = work(clients[0]!.consumer({ group, topics: /^late/ }))
      await consumer.ready()
      sim.cluster.partition(['worker'], [1])
      await create(shop, 'late')
      await sim.until(() => consumer.health().stalled?.reason === 'topic', { timeoutMs: 90_000 })
      sim.cluster.heal()
      await sim.until(() => done.length === 1)
      expect(consumer.health().stalled).toBeNull()
      await consumer.close()
    }),
  )

  it('ACLs -> hidden topics are not seen, and an unreadable one is reported once and read after a grant', async () => {
    const settings = { authorizer: 'on', 'super.users': 'User:root', login: 'required' }
    const topics = ['orders.eu', 'orders.us', 'orders.hidden'].map((name) => ({ name, partitions: 1 }))
    await simulate({ seed: 1, brokers: 1, faults: [], settings, topics }, async (sim) => {
      const root = sim.client()
      const allow = (operation: 'read' | 'describe', resource: 'topic' | 'group', name: string) =>
        root.admin.acls.add({ principal: 'User:ann', operation, resource, name })
      await root.admin.users.create({ name: 'ann', password: 'correct horse', iterations: 4_096 })
      await allow('read', 'group', 'billing')
      await allow('read', 'topic', 'orders.eu')
      await allow('describe', 'topic', 'orders.us')
      await root.producer().send({ topic: 'orders.us', value: 'v' })
      const warnings: unknown[] = []
      const log = logOfWarnings((event, { topic }) => warnings.push([event, topic]))
      const client = sim.client({ auth: { user: 'ann', password: 'correct horse' }, log })
      const { consumer, done } = work(client.consumer({ group, topics: ORDERS }))
      await sim.sleep(POLL_INTERVAL_MS + 1_000)
      expect([consumer.topics, warnings]).toEqual([['orders.eu'], [['topic-not-readable', 'orders.us']]])
      await allow('read', 'topic', 'orders.us')
      await sim.until(() => done.length === 1, { timeoutMs: POLL_INTERVAL_MS + 1_000 })
      expect(done).toEqual(['orders.us/0@0'])
    })
  })
})

describe('GroupConsumer: what a pattern matches', () => {
  it.each([
    [/./, ['orders', 'orders.eu', 'refunds']],
    [/der/g, ['orders', 'orders.eu']],
    [/or|funds/y, ['orders', 'orders.eu']],
    [Object.freeze(/^ORDERS$/gi), ['orders']],
    [runInNewContext('/^refunds$/') as RegExp, ['refunds']],
  ])('%s -> %j', (topics, expected) =>
    withShop({}, async (shop) => {
      await create(shop, 'orders.eu')
      await shop.member().ready()
      const consumer = shop.client.consumer({ topics })
      expect((await consumer.endOffsets()).map(({ topic }) => topic)).toEqual(expected)
      await consumer.ready()
      expect(consumer.topics).toEqual(expected)
    })(),
  )

  it(
    'more topics than the limit -> an error that names the pattern and the remedy',
    withShop({}, async (shop) => {
      const names = Array.from({ length: TOPICS_PER_GROUP_MAX - 1 }, (_, i) => `missing-${i}`)
      const consumer = shop.member({ topics: [...names, /s$/], waitForTopics: true })
      for (const error of [await errorOf(consumer.endOffsets()), await work(consumer).ended]) {
        expect(error?.code).toBe('GROUP_MAX_SIZE_REACHED')
        expect(error?.message).toMatch(/\/s\$\/.* 1001 topics.*Narrow the pattern/)
      }
    }),
  )

  it(
    'a RegExp as topic -> the error points to topics',
    withShop({}, async ({ client }) => {
      expect(() => client.consumer({ topic: ORDERS as never })).toThrow('write topics: /^orders/')
    }),
  )

  it(
    'no broker is reachable -> BOOTSTRAP_UNREACHABLE',
    withShop({}, async (_, sim) => {
      sim.cluster.kill(1)
      const { ended } = work(sim.client().consumer({ group: 'billing', topics: ORDERS }))
      expect(await ended).toMatchObject({ code: 'BOOTSTRAP_UNREACHABLE' })
      sim.cluster.restart(1)
    }),
  )
})

describe('GroupConsumer: a pattern in a group that starts from the end', () => {
  const FROM_END = { topics: ORDERS, from: 'end' } as const

  it(
    'a topic is created while the group is stopped -> read from its beginning',
    withShop({}, async (shop, sim) => {
      const first = shop.member(FROM_END)
      await first.ready()
      await first.close()
      await create(shop, 'orders.eu', 2)
      const { done } = work(shop.member(FROM_END))
      await sim.until(() => done.length === 2)
      expect([done.toSorted(), shop.warnings]).toEqual([['orders.eu/0@0', 'orders.eu/1@0'], []])
    }),
  )

  it(
    'the same when nothing had matched, so that the group has no offsets -> from applies',
    withShop({}, async (shop) => {
      const options = { ...FROM_END, topics: /^late/ }
      const first = shop.member(options)
      await first.ready()
      await first.close()
      await create(shop, 'late')
      const second = shop.member(options)
      await second.ready()
      expect(await second.positions()).toContainEqual(expect.objectContaining({ topic: 'late', offset: 1 }))
    }),
  )

  it(
    'two members start at once, with a name beside the pattern -> neither reads old records',
    withShop({}, async (shop, sim) => {
      for (const name of ['orders.eu', 'orders.us', 'orders.jp']) await create(shop, name)
      await shop.fill(1, { topic: 'refunds' })
      const workers = [1, 2].map(() => work(shop.member({ ...FROM_END, topics: ['refunds', ORDERS] })))
      await Promise.all(workers.map(({ consumer }) => consumer.ready()))
      await shop.fill(1, { topic: 'orders.eu' })
      await sim.sleep(3_000)
      expect(workers.flatMap(({ done }) => done)).toEqual(['orders.eu/0@1'])
    }),
  )

  it(
    'a static member restarts -> keeps its partitions, and the other member is not disturbed',
    withShop({ partitions: 2 }, async (shop, sim) => {
      const first = shop.member({ ...FROM_END, instanceId: 'a' })
      const changes: unknown[] = []
      const other = shop.member({ ...FROM_END, onAssigned: (partitions) => changes.push(partitions) })
      await Promise.all([first.ready(), other.ready()])
      await sim.until(() => first.assignment().length === 1 && other.assignment().length === 1)
      const [owned, changesBefore] = [first.assignment(), changes.length]
      await first.close()
      const second = shop.member({ ...FROM_END, instanceId: 'a' })
      await second.ready()
      await sim.sleep(3_000)
      expect([second.assignment(), changes.length]).toEqual([owned, changesBefore])
    }),
  )

  it.each([1, 2])(
    'seed %i: topics come and go while members restart -> every record of a remaining topic is handled',
    async (seed) => {
      const topics = [{ name: 'orders', partitions: 1 }]
      const settings = { 'offsets.topic.num.partitions': 1 }
      await simulate({ seed, brokers: 3, topics, settings, faults: [] }, async (sim) => {
        const client = sim.client()
        const producer = client.producer()
        const handled = new Set<string>()
        const start = () =>
          work(
            sim.client().consumer({ group: 'billing', ...FROM_END }),
            ({ topic, partition }) =>
              sim.sleep(sim.random.below(20)).then(() => handled.add(`${topic}/${partition}`)),
            { concurrency: 4 },
          )
        const workers = [start(), start()]
        await Promise.all(workers.map(({ consumer }) => consumer.ready()))
        const remaining: string[] = []
        for (let i = 0; i < 10; i++) {
          const topic = `orders.${i}`
          await client.admin.createTopic({ name: topic, partitions: 2 })
          await Promise.all([0, 1].map((partition) => producer.send({ topic, partition, value: 'v' })))
          const stopped = workers.shift()!
          await stopped.consumer.close()
          expect(await stopped.ended).toBeNull()
          workers.push(start())
          await sim.sleep(sim.random.below(300))
          if (sim.random.below(3) === 0) await client.admin.deleteTopic(topic)
          else remaining.push(`${topic}/0`, `${topic}/1`)
        }
        await sim.until(() => remaining.every((partition) => handled.has(partition)))
        expect(workers.map(({ consumer }) => consumer.health().live)).toEqual([true, true])
      })
    },
  )
})

describe('GroupConsumer: the first commit of a pattern', () => {
  it(
    'a match is gone by then -> the consumer starts',
    withShop({}, async (shop, sim) => {
      const commit = vi
        .spyOn(GroupCoordinator.prototype, 'commit')
        .mockResolvedValueOnce([{ code: 'UNKNOWN_TOPIC_OR_PARTITION', detail: 'gone' }])
      onTestFinished(() => commit.mockRestore())
      const { consumer, done } = work(
        sim.client().consumer({ group: 'billing', topics: ORDERS, from: 'end' }),
      )
      await consumer.ready()
      await shop.fill(1)
      await sim.until(() => done.length > 0)
      expect([commit.mock.calls[0]![1].initial, done]).toEqual([true, ['orders/0@0']])
    }),
  )
})
