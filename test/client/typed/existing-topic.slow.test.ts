import { expect, it } from 'vitest'
import { createLog } from '../../../src/base/log.ts'
import { type TopicCreateOptions, text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { toArray } from '../../support/promises.ts'
import { withShop } from '../shop.ts'

const CASES: readonly [
  existing: TopicCreateOptions | null,
  wanted: TopicCreateOptions,
  remedy: string | null,
][] = [
  [{ retention: '7d' }, { compact: true }, 'retention.ms=-1'],
  [{ retention: '7d' }, { retention: '30d' }, 'retention.ms=2592000000'],
  [{ retentionSize: '1MiB' }, { retention: 'forever' }, 'retention.bytes=-1'],
  [{ compact: true, retention: '1d' }, { retention: '1d' }, 'cleanup.policy=delete'],
  [{ compact: true }, { retention: 'forever' }, 'cleanup.policy='],
  [{}, { retention: 'forever' }, null],
  [{ retention: '7d' }, { retention: '1d' }, null],
  [{ retention: '1h' }, {}, null],
  [{}, { compact: true }, null],
  [null, { compact: true, retentionSize: '1GiB', configs: { 'retention.ms': '1d' } }, null],
]

it('create with ifNotExists: the topic deletes what was asked for -> refused until the remedy is applied', async () => {
  await using cluster = await startCluster({ brokers: 1 })
  const client = cluster.client({ log: null })
  for (const [i, [existing, wanted, remedy]] of CASES.entries()) {
    const topic = client.topic(`case-${i}`, { value: text() })
    if (existing !== null) await topic.create(existing)
    if (remedy !== null) {
      const before = await client.admin.describeConfigs(topic.name)
      await expect(topic.create({ ...wanted, ifNotExists: true })).rejects.toMatchObject({
        code: 'INVALID_CONFIG',
        message: expect.stringContaining(`vltava topic alter case-${i} --config ${remedy}`),
      })
      expect(await client.admin.describeConfigs(topic.name)).toEqual(before)
      await client.admin.alterConfigs({ topic: topic.name, set: Object.fromEntries([remedy.split('=')]) })
    }
    await topic.create({ ...wanted, ifNotExists: true })
  }
})

it('topics without options, and those of a worker -> keep their records for a year', async () => {
  await using cluster = await startCluster({ brokers: 1 })
  const client = cluster.client({ log: null })
  const invoices = client.topic('invoices', { value: text() })
  await invoices.create()
  await invoices.send('first')
  const worker = invoices.work('senders', () => Promise.reject(new Error('down')), { retry: { attempts: 1 } })
  await worker.ready()
  await cluster.whenIdle()
  await worker.close()
  await cluster.advanceTime('365d')
  for (const name of ['invoices', 'dlq.invoices.senders']) {
    const values: string[] = []
    for await (const { value } of client.topic(name, { value: text() }).records({ follow: false }))
      values.push(value)
    expect(values).toEqual(['first'])
  }
})

const DIFFERENCES: readonly [
  existing: TopicCreateOptions | null,
  wanted: TopicCreateOptions,
  difference: string | null,
][] = [
  [{ partitions: 3 }, { partitions: 6 }, 'a partition count of 3 instead of 6'],
  [{ partitions: 3 }, { partitions: 1 }, 'a partition count of 3 instead of 1'],
  [{ replicationFactor: 1 }, { replicationFactor: 2 }, 'a replication factor of 1 instead of 2'],
  [{ retention: 'forever' }, { retention: '1s' }, 'retention.ms "-1" instead of "1000"'],
  [
    {},
    { partitions: 2, configs: { 'min.insync.replicas': '3' } },
    'a partition count of 1 instead of 2; min.insync.replicas "2" instead of "3"',
  ],
  [{}, { configs: { 'retenton.ms': '1' } }, 'no config "retenton.ms"'],
  [{ partitions: 3, replicationFactor: 1, retention: '1h' }, {}, null],
  [{ partitions: 3, compact: true }, { partitions: 3, compact: true }, null],
  [{ queue: true, keyIndex: true }, { queue: true, keyIndex: true }, null],
  [{ retentionSize: '1GiB' }, { configs: { 'retention.bytes': '1024MiB' } }, null],
  [{ compact: true, retention: '1d' }, { configs: { 'cleanup.policy': 'delete, compact' } }, null],
  [null, { partitions: 6, retention: '1h' }, null],
]

it('create with ifNotExists: warns once of each passed option that the existing topic does not meet', async () => {
  await using cluster = await startCluster({ brokers: 3 })
  const warned: string[] = []
  const log = createLog((level, event, { detail }) => {
    if (level === 'warn') warned.push(`${event}: ${String(detail)}`)
  })
  const client = cluster.client({ log })
  for (const [i, [existing, wanted, difference]] of DIFFERENCES.entries()) {
    const topic = client.topic(`case-${i}`, { value: text() })
    if (existing !== null) await topic.create(existing)
    await topic.create({ ...wanted, ifNotExists: true })
    await topic.create({ ...wanted, ifNotExists: true })
    const warning = `topic-differs: Topic case-${i} exists already and stays as it is, although it has ${difference}. To change the topic, use "vltava topic alter".`
    expect(warned.splice(0)).toEqual(difference === null ? [] : [warning])
  }
  await client.admin.createTopic({ name: 'case-6', observers: 1, ifNotExists: true })
  expect(warned).toEqual([expect.stringContaining('an observer count of 0 instead of 1')])
})

it('a client has found a topic missing, and another creates it later -> its next read finds the topic', () =>
  withShop({}, async ({ client }, sim) => {
    const topic = client.topic('later', { value: text() })
    const other = sim.client().topic('later', { value: text() })
    await other.create()
    await topic.send('old')
    await client.admin.deleteTopic('later')
    await sim.sleep(3_000)
    await other.create()
    await other.send('new')
    await sim.sleep(3_000)
    expect((await toArray(topic.records({ follow: false }))).map(({ value }) => value)).toEqual(['new'])
  })())
