import { expect, onTestFinished } from 'vitest'
import { startCluster } from '../../../src/testing/index.ts'
import { BILLING } from '../shop.ts'

export async function expectTurnAfterBlocking(kind: 'run' | 'async run' | 'loop'): Promise<void> {
  // Virtual time stands still while code computes, so this needs the real clock.
  const cluster = await startCluster({ brokers: 1 })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  const producer = client.producer()
  await client.admin.createTopic({ name: 'orders' })
  await Promise.all(Array.from({ length: 50 }, () => producer.send({ topic: 'orders', value: 'v' })))
  const stop = new AbortController()
  const consumer = client.consumer({ ...BILLING, group: null, signal: stop.signal })
  let count = 0
  const compute = (): void => {
    if (++count !== 37) return
    setImmediate(() => stop.abort())
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 25)
  }
  if (kind === 'run') await consumer.run(compute)
  else if (kind === 'async run') await consumer.run(async () => compute())
  else for await (const _ of consumer) compute()
  expect(count).toBe(37)
}
