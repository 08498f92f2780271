// Whole nodes and clients under quotas, on virtual time.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { text } from '../../../src/index.ts'
import { Connection } from '../../../src/io/net/connection.ts'
import { take, textOf } from '../../scenarios/reads/scene.ts'
import { type Stage, startStage } from '../../support/stage.ts'

const topic = 't'
const RATE = 10_000
/** Forty seconds at the rate. */
const VALUES = Array.from({ length: 80 }, (_, i) => String(i))
const LIMIT_MS = 200_000

async function start(
  nodes = 1,
  settings: Record<string, number> = {},
): Promise<{ stage: Stage; client: Client }> {
  const stage = await startStage({ seed: 1, nodes, settings })
  const client = stage.newClient()
  await stage.done(client.admin.createTopic({ name: topic, partitions: 4, replicationFactor: nodes }))
  return { stage, client }
}

function sendAll(client: Client, options: Parameters<Client['producer']>[0] = {}): Promise<unknown> {
  const producer = client.producer({ batchBytes: 6_000, ...options })
  return Promise.all(
    VALUES.map((value, i) => producer.send({ topic, partition: i % 4, value: value.padEnd(5_000) })),
  )
}

const byPartition = (values: readonly string[]): string[] =>
  values.toSorted((a, b) => (Number(a) % 4) - (Number(b) % 4))

describe('a producer over its quota', () => {
  it.each([
    ['with timeouts far below its backlog', true, { deliveryTimeoutMs: 5_000, requestTimeoutMs: 2_000 }],
    ['with acks=0', true, { acks: 0 }],
    ['that ignores throttle times', false, { idempotence: false, requestTimeoutMs: 2_000 }],
  ] as const)('%s -> each record once, in order, at the rate', async (_, obeys, options) => {
    if (!obeys) {
      const deaf = vi.spyOn(Connection.prototype, 'onThrottle').mockReturnValue(() => {})
      onTestFinished(() => deaf.mockRestore())
    }
    const { stage, client } = await start()
    await stage.done(client.admin.quotas.set({ user: 'ANONYMOUS' }, { producer_byte_rate: RATE }))
    const startMs = stage.nowMs
    const reading = take(client.consumer({ topic, from: 'beginning' }), VALUES.length)
    const [values] = await stage.done(Promise.all([reading, sendAll(client, options)]), LIMIT_MS)
    expect(byPartition(values)).toEqual(byPartition(VALUES))
    expect((stage.nowMs - startMs) / 40_000).toBeCloseTo(1, 0.7)
  })

  it('whose broker dies -> its records still time out', async () => {
    const { stage, client } = await start()
    await stage.done(client.admin.quotas.set({ user: 'ANONYMOUS' }, { producer_byte_rate: RATE }))
    const sending = sendAll(client, { deliveryTimeoutMs: 5_000 })
    await stage.pass(8_000)
    stage.node(1).kill()
    await expect(stage.done(sending, 16_000)).rejects.toMatchObject({ code: 'DELIVERY_TIMEOUT' })
  })
})

it("delayed records -> count against their sender's quota", async () => {
  const { stage, client } = await start()
  await stage.done(client.admin.quotas.set({ user: 'ANONYMOUS' }, { producer_byte_rate: RATE }))
  const producer = client.producer({ batchBytes: 6_000 })
  const startMs = stage.nowMs
  const sends = VALUES.map((value) => producer.send({ topic, value: value.padEnd(5_000) }, { delay: '1h' }))
  await stage.done(Promise.all(sends), LIMIT_MS)
  expect((stage.nowMs - startMs) / 40_000).toBeCloseTo(1, 0.7)
})

it('a queue worker over its quota -> gets each record once, at the rate', async () => {
  const { stage, client } = await start()
  await stage.done(sendAll(client))
  await stage.done(client.admin.quotas.set({ clientId: 'slow' }, { consumer_byte_rate: RATE }))
  const jobs = stage.cluster.client({ options: { clientId: 'slow' } }).client.topic(topic, { value: text() })
  const values: string[] = []
  const startMs = stage.nowMs
  const options = { concurrency: 20, limit: VALUES.length }
  await stage.done(jobs.work('q', ({ value }) => void values.push(value.trim()), options).done, LIMIT_MS)
  expect(values.toSorted()).toEqual(VALUES.toSorted())
  expect((stage.nowMs - startMs) / 40_000).toBeCloseTo(1, 0.7)
})

it('a member whose debt outlasts its session -> keeps its partitions, and reads each record once', async () => {
  const { stage, client } = await start(1, { 'group.consumer.session.timeout.ms': 6_000 })
  await stage.done(sendAll(client, { batchBytes: 200_000 }))
  const quota = { consumer_byte_rate: RATE, request_percentage: 0.05 }
  await stage.done(client.admin.quotas.set({ clientId: 'slow' }, quota))
  const consumer = stage.cluster
    .client({ options: { clientId: 'slow' } })
    .client.consumer({ group: 'g', topics: [topic], from: 'beginning' })
  const values: string[] = []
  const running = consumer.run((record) => values.push(textOf(record)))
  await stage.until(() => values.length > 0)
  const before = await stage.done(client.admin.groups.describe('g'))
  await stage.done(take(client.consumer({ topic, from: 'beginning' }), VALUES.length), 500)
  expect((await stage.until(() => values.length >= VALUES.length, LIMIT_MS)) / 30_000).toBeCloseTo(1, 0.7)
  expect(byPartition(values)).toEqual(byPartition(VALUES))
  expect(before.members).toMatchObject([{ clientId: 'slow' }])
  expect((await stage.done(client.admin.groups.describe('g'))).members).toEqual(before.members)
  await stage.done(Promise.all([consumer.close(), running]))
})

it('point reads -> draw on the quota of consumers', async () => {
  const { stage, client } = await start()
  await stage.done(sendAll(client))
  await stage.done(client.admin.quotas.set({ user: 'ANONYMOUS' }, { consumer_byte_rate: RATE }))
  const startMs = stage.nowMs
  for (const partition of [0, 1]) {
    const { records } = await stage.done(client.read({ topic, partition, from: 'beginning', limit: 8 }))
    expect(records).toHaveLength(8)
  }
  expect(stage.nowMs - startMs).toBeGreaterThan(3_000)
})

it('SEC-39: the tightest limits -> nodes connect and replicate as ever', async () => {
  const { stage, client } = await start(3, {
    'max.connections.per.ip': 1,
    'max.connection.creation.rate': 1,
  })
  await stage.done(client.admin.quotas.set({ user: '<default>' }, { consumer_byte_rate: 1 }))
  await stage.done(sendAll(client), 2_000)
  expect(stage.events.filter((event) => /connection-refused|client-throttled/.test(event))).toEqual([])
})
