// How long records stay, and which one a time finds, in clusters whose time is skipped.
import { describe, expect, it } from 'vitest'
import { startCluster } from '../../src/testing/index.ts'
import { createTopic, HOUR_MS, storedValues, type TextTopic } from '../testing/time/topics.ts'

const DAY_MS = 24 * HOUR_MS
const settings = { 'remote.storage.url': 'memory://store', 'broker.session.timeout.ms': 10_000 }
const TIERED = {
  configs: { 'remote.storage.enable': 'true', 'local.retention.ms': '1', 'segment.ms': `${HOUR_MS}` },
}
const KINDS = [
  ['plain', {}],
  ['compacted', { configs: { 'cleanup.policy': 'compact,delete' } }],
  ['indexed', { configs: { 'key.index': 'true' } }],
  ['tiered', TIERED],
] as const

type Cluster = Awaited<ReturnType<typeof startCluster>>

async function send(cluster: Cluster, topic: TextTopic, value: string, aheadMs = 0): Promise<void> {
  await topic.send(value, { key: value, timestamp: Number(cluster.now()) + aheadMs })
}

async function restart(cluster: Cluster): Promise<void> {
  await cluster.stopNode(1)
  await cluster.restart(1)
  await cluster.whenReady()
}

async function moveTo(cluster: Cluster, brokerId: number): Promise<void> {
  const { admin } = cluster.client()
  await admin.reassignPartitions([{ topic: 'jobs', partition: 0, replicas: [brokerId] }])
  const replicas = async () => (await admin.describeTopic('jobs')).partitions[0]!.replicas
  await expect.poll(replicas, { timeout: 20_000 }).toEqual([brokerId])
}

describe.each(KINDS)('a %s topic', (_, kind) => {
  it.each([-365 * DAY_MS, -4 * DAY_MS + 60_000, 9_000 * DAY_MS])(
    'a timestamp is off by %i ms, and the broker restarts -> the record stays for the retention',
    async (aheadMs) => {
      await using cluster = await startCluster({ brokers: 1, settings })
      const topic = await createTopic(cluster.client(), { ...kind, retention: '4d' })
      await send(cluster, topic, 'odd', aheadMs)
      await cluster.advanceTime('3d')
      await restart(cluster)
      await send(cluster, topic, 'later')
      await cluster.advanceTime('23h')
      expect(await storedValues(topic)).toEqual(['odd', 'later'])
      await cluster.advanceTime('1d')
      expect(await storedValues(topic)).toEqual(['later'])
    },
  )
})

describe('a segment or object that spans days', () => {
  it.each([{}, { 'remote.storage.enable': 'true', 'local.retention.ms': '1' }])(
    'the retention is lowered, with %o -> only the young records stay',
    async (configs) => {
      await using cluster = await startCluster({ brokers: 1, settings })
      const client = cluster.client()
      const topic = await createTopic(client, { retention: 'forever' })
      await send(cluster, topic, 'old')
      await cluster.advanceTime('3d')
      await send(cluster, topic, 'young')
      const alter = (set: Record<string, string>) => client.admin.alterConfigs({ topic: 'jobs', set })
      await alter({ ...configs, 'segment.ms': `${HOUR_MS}` })
      await cluster.advanceTime('2h')
      await alter({ 'retention.ms': `${DAY_MS}` })
      await cluster.advanceTime('1h')
      expect(await storedValues(topic)).toEqual(['young'])
    },
  )
})

describe('a replica is copied', () => {
  it.each([
    [0, {}],
    [-365 * DAY_MS, {}],
    [9_000 * DAY_MS, {}],
    [-365 * DAY_MS, TIERED],
  ])('timestamps are off by %i ms, with %j -> the records keep their ages', async (aheadMs, kind) => {
    await using cluster = await startCluster({ brokers: 2, settings })
    const topic = await createTopic(cluster.client(), { ...kind, retention: '4d', replicationFactor: 1 })
    await moveTo(cluster, 1)
    await send(cluster, topic, 'first', aheadMs)
    await cluster.advanceTime('3d')
    await send(cluster, topic, 'second', aheadMs)
    await cluster.advanceTime('2h')
    await moveTo(cluster, 2)
    await cluster.advanceTime('12h')
    expect(await storedValues(topic)).toEqual(['first', 'second'])
    await cluster.advanceTime('2d')
    expect(await storedValues(topic)).toEqual(['second'])
    await cluster.advanceTime('2d')
    expect(await storedValues(topic)).toEqual([])
  })

  it('the leader stops after an import -> its successor keeps the records', async () => {
    await using cluster = await startCluster({ brokers: 3, settings })
    const client = cluster.client()
    const topic = await createTopic(client, { retention: '4d', replicationFactor: 3 })
    await send(cluster, topic, 'live')
    await send(cluster, topic, 'live')
    await cluster.advanceTime('3d')
    await send(cluster, topic, 'imported', -365 * DAY_MS)
    await cluster.stopNode((await client.admin.describeTopic('jobs')).partitions[0]!.leader!)
    await cluster.advanceTime('3d')
    expect(await storedValues(topic)).toEqual(['imported'])
  })

  it('the leader of an idle log dates a record from the future, and dies -> its successor knows the age', async () => {
    await using cluster = await startCluster({ brokers: 3, settings })
    const client = cluster.client()
    const topic = await createTopic(client, { retention: 'forever', replicationFactor: 3 })
    await send(cluster, topic, 'future', 9_000 * DAY_MS)
    // The record is dated only once there is a retention. By then the followers have nothing left to fetch.
    await cluster.advanceTime('1h')
    await client.admin.alterConfigs({ topic: 'jobs', set: { 'retention.ms': `${4 * DAY_MS}` } })
    await cluster.advanceTime('3d')
    await cluster.stopNode((await client.admin.describeTopic('jobs')).partitions[0]!.leader!)
    await cluster.advanceTime('12h')
    expect(await storedValues(topic)).toEqual(['future'])
    await cluster.advanceTime('2d')
    expect(await storedValues(topic)).toEqual([])
  })
})

it.each([{}, TIERED])('a start by time, with %j -> passes over markers and aborted records', async (kind) => {
  await using cluster = await startCluster({ brokers: 1, settings })
  const client = cluster.client()
  const topic = await createTopic(client, { ...kind, retention: 'forever' })
  const nowMs = Number(cluster.now())
  const aborted = client.transaction(async (tx) => {
    await topic.send('aborted', { tx })
    throw new Error('abort')
  })
  await expect(aborted).rejects.toThrow('abort')
  for (const days of [3, 1])
    await client.transaction((tx) => topic.send(`${days}`, { tx, timestamp: nowMs - days * DAY_MS }))
  await cluster.advanceTime('2h')
  const values = []
  for await (const { value } of topic.records({ from: new Date(nowMs - 2 * DAY_MS), follow: false }))
    values.push(value)
  expect(values).toEqual(['1'])
})
