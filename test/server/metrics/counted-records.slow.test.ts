// The figures that predate queues and transactions must count jobs, and must not count markers.
import { expect, it } from 'vitest'
import { countRecords } from '../../../src/broker/fetch/fetch-data.ts'
import { buildMarker } from '../../../src/formats/record/special-batches.ts'
import { holdTransaction } from '../../client/admin/held-transaction.ts'
import { refund, type Shop, textTopic, valuesOf, withTransactions } from '../../client/shop.ts'
import { batchOf, cpu, record } from '../../formats/record/batches.ts'

async function commitThree({ client }: Shop): Promise<void> {
  for (const value of ['a', 'b', 'c']) await client.transaction((tx) => tx.send(refund(value)))
  await client.consumer({ topic: 'refunds' }).waitForTransactions()
}

it.each<[string, (shop: Shop) => Promise<unknown>]>([
  ['a consumer', ({ client }) => valuesOf(client)],
  ['a queue', ({ client }) => textTopic(client, 'refunds').work('jobs', () => {}, { limit: 3 }).done],
])('traffic: %s reads three transactions -> three records in and out', (_reader, read) =>
  withTransactions({ partitions: 1 }, async (shop) => {
    await commitThree(shop)
    await read(shop)
    const brokers = await shop.client.admin.surveys.traffic('refunds')
    const sending = brokers.filter(({ answer }) => answer!.bytesOut > 0)
    expect(sending).toMatchObject([{ answer: { recordsIn: 3, recordsOut: 3 } }])
  })(),
)

it.each([
  ['beginning', 4],
  ['end', 1],
] as const)('a reset to the %s: three committed records and an open one -> %i are left', (to, left) =>
  withTransactions({ partitions: 1 }, async (shop) => {
    const { groups, queues } = shop.client.admin
    await commitThree(shop)
    const commit = await holdTransaction(shop.client, 'held', [refund('open')])
    expect(await groups.reset({ group: 'g', topics: ['refunds'], to })).toMatchObject([{ lag: left }])
    expect(await queues.reset({ queue: 'q', topics: ['refunds'], to })).toMatchObject([{ waiting: left }])
    await commit()
  })(),
)

it('traffic: a marker, as Kafka consumers get it -> is no record', () => {
  const marker = buildMarker({ producerId: 1, producerEpoch: 0, commit: true, coordinatorEpoch: 0 }, 0, cpu)
  expect(countRecords([batchOf([record('a')]), marker])).toBe(1)
})

it(
  'the survey of lags: the only coordinator is down -> says that groups are missing',
  withTransactions(
    { brokers: 3, settings: { 'offsets.topic.replication.factor': 1 } },
    async ({ client: { admin } }, sim) => {
      const flags = async (): Promise<unknown[]> =>
        (await admin.surveys.lags()).flatMap(({ answer }) => answer?.hasUnavailableGroups ?? [])
      await admin.groups.reset({ group: 'g', topics: ['refunds'], to: 'end' })
      expect(await flags()).toEqual([])
      sim.cluster.kill((await admin.groups.describe('g')).coordinator)
      await sim.sleep(30_000)
      expect(await flags()).toEqual([true, true])
    },
  ),
)
