// The option reuseBuffers, on real sockets.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, type ConsumerRecord, createClient } from '../../../src/client/node.ts'
import { Nodes } from '../../kafka/nodes.ts'

const RECORDS = 24
const VALUE_BYTES = 40_000
/** A response has two batches, and the next one arrives while they are read. */
const OPTIONS = { from: 'beginning', maxPartitionBytes: 100_000, maxBufferedBytes: 600_000 } as const

const nodes = new Nodes()
let client: Client

beforeAll(async () => {
  client = createClient({ bootstrap: `127.0.0.1:${(await nodes.start({})).port}` })
  await client.admin.createTopic({ name: 't', partitions: 1 })
  const producer = client.producer()
  for (let i = 0; i < RECORDS; i++) await producer.send({ topic: 't', value: Buffer.alloc(VALUE_BYTES, i) })
})
afterAll(async () => {
  await client.close()
  await nodes.stop()
})

const isIntact = ({ offset, value }: ConsumerRecord): boolean =>
  Buffer.alloc(VALUE_BYTES, offset).equals(value!)

describe('reuseBuffers', () => {
  it.each([
    ['off', { topic: 't' }, false],
    ['on', { topic: 't', reuseBuffers: true }, true],
    ['on, causal', { topic: 't', reuseBuffers: true, causal: true }, true],
    ['on, with several topics possible', { topics: ['t'], reuseBuffers: true }, true],
  ] as const)('%s -> a record is intact while the loop body runs', async (_name, options, overwrites) => {
    const consumer =
      'topic' in options
        ? client.consumer({ ...OPTIONS, ...options })
        : client.consumer({ ...OPTIONS, ...options })
    const kept: ConsumerRecord[] = []
    for await (const record of consumer) {
      await client.admin.listTopics()
      expect(isIntact(record)).toBe(true)
      if (kept.push(record) === RECORDS) break
    }
    await consumer.close()
    expect(kept.every(isIntact)).toBe(!overwrites)
  })

  it('a seek in the loop body -> the batch stays intact', async () => {
    const consumer = client.consumer({ ...OPTIONS, topic: 't', reuseBuffers: true })
    for await (const batch of consumer.batches()) {
      consumer.seek(0, 10)
      while (consumer.health().bufferedBytes < 6 * VALUE_BYTES) await client.admin.listTopics()
      expect(batch.records.map(isIntact)).toEqual([true])
      break
    }
    await consumer.close()
  })

  it('run -> its records are never overwritten', async () => {
    const consumer = client.consumer({ ...OPTIONS, topics: ['t'], reuseBuffers: true })
    const kept: ConsumerRecord[] = []
    const closing: Promise<void>[] = []
    await consumer.run(
      (record) => {
        if (kept.push(record) === RECORDS) closing.push(consumer.close())
      },
      { concurrency: 4 },
    )
    await Promise.all(closing)
    expect(kept.every(isIntact)).toBe(true)
  })
})
