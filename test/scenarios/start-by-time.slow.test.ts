// A start by time while an open transaction holds back the records around that time.
import { describe, expect, it } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { text } from '../../src/client/typed/codecs/schema-codecs.ts'
import { startCluster } from '../../src/testing/index.ts'
import { createTopic } from '../testing/time/topics.ts'

describe.each([
  ['a record is late enough', true],
  ['no record is late enough', false],
])('behind an open transaction, %s', (_, hasMatch) => {
  it.each(['commits', 'aborts'])('it %s -> no reader gets an earlier record', async (outcome) => {
    await using cluster = await startCluster({ brokers: 1 })
    const client = cluster.client()
    const { admin } = client
    const topic = await createTopic(client)
    const from = new Date(Number(cluster.now()) - 1_000)
    const early = { timestamp: from.getTime() - 1_000 }
    const [written, ended] = [deferred<void>(), deferred<void>()]
    const open = client.transaction(async (tx) => {
      await topic.send('early', { tx, ...early })
      written.resolve()
      await ended.promise
    })
    await written.promise
    await topic.send('early', early)
    const { offset: earlyOffset } = await topic.send('early', early)
    if (hasMatch) await topic.send('late')
    const offset = earlyOffset + 1

    const reset = { topics: ['jobs'], to: from }
    expect(await admin.groups.reset({ group: 'reset', ...reset })).toMatchObject([{ position: offset }])
    expect(await admin.queues.reset({ queue: 'rewound', ...reset })).toMatchObject([{ startOffset: offset }])
    const firstOf = <T extends { value: string | null }>(start: (handler: (record: T) => void) => unknown) =>
      new Promise((resolve) => start(({ value }) => resolve(value)))
    const records = topic.records({ from })
    const readers: { ready(): Promise<unknown> }[] = [records]
    const firsts = [
      firstOf((handler) => readers.push(topic.consume('group', handler, { from }))),
      firstOf((handler) => readers.push(topic.consume('reset', handler))),
      firstOf((handler) => readers.push(topic.work('queue', handler, { from }))),
      firstOf((handler) => readers.push(topic.work('rewound', handler))),
    ]
    await Promise.all(readers.map((reader) => reader.ready()))
    const page = await client.read({ topic: 'jobs', partition: 0, from })
    expect(page).toMatchObject({ records: [], nextOffset: offset })
    const startOffsetOfQueue = async () =>
      (await admin.queues.describe('queue')).topics[0]?.partitions[0]?.startOffset
    await expect.poll(startOffsetOfQueue, { timeout: 5_000 }).toBe(offset)

    if (outcome === 'commits') ended.resolve()
    else ended.reject(new Error('abort'))
    await open.catch(() => {})
    await topic.send('late')
    expect(await Promise.all(firsts)).toEqual(['late', 'late', 'late', 'late'])
    expect((await records[Symbol.asyncIterator]().next()).value).toMatchObject({ value: 'late' })
  })
})

it('the first match behind an open transaction is aborted -> the start passes over it', async () => {
  await using cluster = await startCluster({ brokers: 1 })
  const client = cluster.client()
  const topic = await createTopic(client)
  const timestampMs = Number(cluster.now()) - 1_000
  const early = { timestamp: timestampMs - 1_000 }
  const other = cluster.client()
  await client.transaction(async (tx) => {
    await topic.send('early', { tx, ...early })
    const aborted = other.transaction(async (otherTx) => {
      await other.topic('jobs', { value: text() }).send('aborted', { tx: otherTx })
      throw new Error('abort')
    })
    await expect(aborted).rejects.toThrow('abort')
    const logs = () => other.admin.listOffsets({ topic: 'jobs', isolation: 'read_uncommitted' })
    await expect.poll(async () => (await logs()).get(0)!.highWatermark).toBe(3)
    const plain = other.topic('jobs', { value: text() })
    await plain.send('early', early)
    const { offset } = await plain.send('late')
    expect((await other.admin.listOffsets({ topic: 'jobs', at: { timestampMs } })).get(0)!.offset).toBe(
      offset,
    )
  })
})
