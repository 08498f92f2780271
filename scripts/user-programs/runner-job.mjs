// A test as a user would write it. `scripts/try-package.mjs` runs it under Jest, with fake timers.
import { expect, test } from '@jest/globals'
import { createClient } from 'vltava'
import { simulate, startCluster } from 'vltava/testing'

test('a cluster with sockets and files stores a record', async () => {
  const cluster = await startCluster({ brokers: 1, sockets: true, storage: 'directory' })
  const client = createClient({ bootstrap: cluster.bootstrap })
  try {
    await client.admin.createTopic({ name: 'orders' })
    await client.producer({ lingerMs: 5 }).send({ topic: 'orders', value: Buffer.from('first') })
    const { records } = await client.read({ topic: 'orders', partition: 0, from: 0 })
    expect(records.map(({ value }) => Buffer.from(value).toString())).toEqual(['first'])
  } finally {
    await client.close()
    await cluster.stop()
  }
}, 60_000)

test('a simulation runs', async () => {
  const { virtualMs } = await simulate({ seed: 1, brokers: 1 }, (sim) => sim.sleep(1_000))
  expect(virtualMs).toBeGreaterThan(1_000)
}, 60_000)
