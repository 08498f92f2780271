import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/index.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'
import { recordsOf, valuesOf } from '../dead-letters/letters.ts'
import { holdTransaction } from './held-transaction.ts'

function scenario(
  body: (client: Client, sim: Simulation) => Promise<void>,
  brokers = 3,
): () => Promise<void> {
  const settings = { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 3 }
  return async () => {
    const topics = [{ name: 'orders', partitions: 2 }]
    await simulate({ seed: 1, brokers, topics, settings, faults: [] }, (sim) => body(sim.client(), sim))
  }
}

const order = (value: string, partition = 0) => ({ topic: 'orders', partition, value })

describe('admin.transactions', () => {
  it(
    'no transaction yet -> empty lists and an unknown id, without creating the state topic',
    scenario(async ({ admin }) => {
      const { transactions } = admin
      for (const list of [transactions.list(), transactions.list({ all: true }), transactions.listHanging()])
        expect(await list).toEqual({ transactions: [], hasMore: false })
      expect((await errorOf(transactions.describe('x')))?.code).toBe('TRANSACTIONAL_ID_NOT_FOUND')
      expect((await errorOf(transactions.abort('x')))?.code).toBe('TRANSACTIONAL_ID_NOT_FOUND')
      expect(await admin.listTopics({ internal: true })).toHaveLength(1)
      for (const call of [
        () => transactions.list({ limit: 1_001 }),
        () => transactions.list({ prefix: 'x'.repeat(513) }),
        () => transactions.describe(''),
        () => transactions.abort(7 as never),
        () => transactions.abortHanging({ topic: 'orders', partition: 0, firstOffset: -1 }),
      ])
        expect((await errorOf(call()))?.code).toBe('INVALID_ARGUMENT')
    }, 1),
  )

  it(
    'ids at three coordinators -> open ones by age and all by id, for each limit and prefix, also in a failover',
    scenario(async (client, sim) => {
      const ids = Array.from({ length: 20 }, (_, i) => `${'ab'[i % 2]}-${(i * 7) % 20}`)
      const open: string[] = []
      for (const [i, id] of ids.entries()) {
        const commit = await holdTransaction(client, id, [order(id)])
        if (i % 3 === 0) await commit()
        else open.push(id)
        await sim.sleep(100)
      }
      const { transactions } = sim.client().admin
      const list = async (options: Parameters<typeof transactions.list>[0]) => {
        const page = await transactions.list(options)
        return { ids: page.transactions.map((one) => one.transactionalId), hasMore: page.hasMore }
      }
      for (const all of [false, true])
        for (const prefix of ['', 'b-', 'c'])
          for (const after of ['', 'a-2'])
            for (const limit of [1, 2, 10, 20]) {
              const expected = (all ? ids.toSorted() : open).filter(
                (id) => id.startsWith(prefix) && id > after,
              )
              expect(await list({ all, prefix, after, limit })).toEqual({
                ids: expected.slice(0, limit),
                hasMore: expected.length > limit,
              })
            }
      expect((await transactions.listHanging()).transactions).toEqual([])
      sim.cluster.kill((await transactions.describe(open[0]!)).coordinator)
      expect((await list({})).ids).toEqual(open)
      expect((await transactions.listHanging()).transactions).toEqual([])
    }),
  )

  it(
    'abort -> consumers get past the records, the commit fails, and the producer can go on',
    scenario(async (client) => {
      const { transactions } = client.admin
      const commit = await holdTransaction(client, 'billing', [order('b', 1), order('a')])
      await client.producer().send(order('plain'))
      expect(await transactions.describe('billing')).toMatchObject({
        ...{ state: 'ongoing', transactionTimeoutMs: 600_000, mayAbort: true },
        partitions: [0, 1].map((partition) => ({ topic: 'orders', partition })),
      })
      expect([await transactions.abort('billing'), await transactions.abort('billing')]).toEqual([
        true,
        false,
      ])
      expect(await transactions.describe('billing')).toMatchObject({
        state: 'complete-abort',
        ageMs: null,
        partitions: [],
      })
      expect(await commit()).toBe('TRANSACTION_ABORTED')
      expect(await (await holdTransaction(client, 'billing', [order('next')]))()).toBe('committed')
      expect(valuesOf(await recordsOf(client, 'orders'))).toEqual(['plain', 'next'])
    }),
  )

  it(
    'an unclean election loses a marker -> the transaction is listed as hanging until it is aborted',
    scenario(async (client, sim) => {
      const { admin } = client
      const topic = 'risky'
      await admin.createTopic({ name: topic, replicationFactor: 2, configs: { 'min.insync.replicas': '1' } })
      const [leader, follower] = (await admin.describeTopic(topic)).partitions[0]!.replicas as [
        number,
        number,
      ]
      const commit = await holdTransaction(client, 'billing', [{ topic, value: 'a' }])
      sim.cluster.kill(follower)
      await sim.sleep(5_000)
      expect(await commit()).toBe('committed')
      // Until the completion is replicated, a new coordinator would send the marker again.
      await sim.sleep(2_000)
      sim.cluster.kill(leader)
      sim.cluster.restart(follower)
      await sim.sleep(15_000)
      await admin.electLeaders({ topic, election: { kind: 'unclean', replica: follower } })
      sim.cluster.restart(leader)
      await client.producer().send({ topic, value: 'plain' })
      const { transactions } = await admin.transactions.listHanging()
      expect(transactions).toMatchObject([{ topic, partition: 0, firstOffset: 0 }])
      expect([await recordsOf(client, topic), (await admin.transactions.list()).transactions]).toEqual([
        [],
        [],
      ])
      for (const aborted of [true, false])
        expect(await admin.transactions.abortHanging(transactions[0]!)).toBe(aborted)
      expect(valuesOf(await recordsOf(client, topic))).toEqual(['plain'])
    }),
  )
})

describe('other admin calls, while a transaction is open', () => {
  it(
    'a group reaches it -> describe and the health check name it, and it is stalled after 30 s',
    scenario(async (client, sim) => {
      const commit = await holdTransaction(client, 'my job', [order('a')])
      const consumer = client.consumer({ group: 'mail', topics: ['orders'], from: 'beginning' })
      const running = consumer.run(() => {})
      await consumer.ready()
      const describeGroup = () => client.admin.groups.describe('mail')
      expect(await describeGroup()).toMatchObject({
        verdict: 'ok',
        partitions: [{ blockedBy: { transactionalId: 'my job', firstOffset: 0 } }, { blockedBy: null }],
      })
      await sim.sleep(31_000)
      expect((await describeGroup()).partitions[0]).toMatchObject({
        verdict: 'stalled',
        reason: expect.stringMatching(/^waiting for transaction "my job", open for 3\d s at offset 0$/),
      })
      expect(await client.admin.cluster.health()).toMatchObject({
        status: 'healthy',
        groups: { stalled: ['mail'] },
        problems: [
          {
            code: 'groups-blocked',
            message: expect.stringMatching(/^Group "mail" waits for transaction "my job".* of orders\/0$/),
            command: "vltava transaction describe 'my job'",
          },
        ],
      })
      await commit()
      await sim.sleep(6_000)
      expect(await describeGroup()).toMatchObject({
        verdict: 'ok',
        lag: 0,
        partitions: [{ blockedBy: null }, {}],
      })
      await consumer.close()
      await running
    }),
  )

  it(
    'offsets, resets and deletions -> the end is before it, but explicit offsets may be after it',
    scenario(async (client) => {
      const { admin } = client
      await client.producer().send(order('before'))
      const commit = await holdTransaction(
        client,
        'billing',
        ['a', 'b', 'c'].map((value) => order(value)),
      )
      expect((await admin.describeTopic('orders')).partitions[0]).toMatchObject({
        lastStableOffset: 1,
        highWatermark: 4,
      })
      for (const [isolation, offset] of [
        [undefined, 1],
        ['read_uncommitted', 4],
      ] as const)
        expect((await admin.listOffsets({ topic: 'orders', isolation })).get(0)).toMatchObject({
          offset,
          lastStableOffset: 1,
        })
      const topics = [{ topic: 'orders', partition: 0 }]
      for (const [to, position] of [
        ['end', 1],
        [2, 2],
        [{ by: 1 }, 3],
        [{ offset: 4 }, 4],
        [{ last: 1 }, 0],
      ] as const)
        expect(await admin.groups.reset({ group: 'g', topics, to })).toMatchObject([{ position }])
      expect(await admin.deleteRecords({ ...topics[0]!, before: 'end' })).toEqual({ logStartOffset: 1 })
      await commit()
      expect(valuesOf(await recordsOf(client, 'orders'))).toEqual(['a', 'b', 'c'])
      expect([
        (await admin.listTopics()).length,
        (await admin.listTopics({ internal: true })).length,
      ]).toEqual([1, 3])
    }, 1),
  )
})
