// A real build of 0.3.0, which ignores unknown fields in requests and in tokens.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { createClient, text } from '../../src/client/node.ts'
import { createReader } from '../../src/client/reader.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { operatorAuth } from '../../src/testing/cluster/operator-auth.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { buildRelease, hasCommit } from './released-build.ts'

const RELEASE = 'c7eb70bcaf52121fd8d06af780025f0372b7a24a'
const PRESENT = fileURLToPath(new URL('../..', import.meta.url))
const SETTINGS = ['log.journal.bytes=0', 'login=optional']
const topic = 'orders'

it.skipIf(!hasCommit(RELEASE))(
  'KEY-16: a filter or a key scope reaches a broker of 0.3.0 -> refused, never ignored',
  async () => {
    const cluster = await MixedCluster.create('key-filter', 2)
    onTestFinished(() => cluster.destroy())
    cluster.start(1, await buildRelease(RELEASE), SETTINGS)
    cluster.start(2, PRESENT, SETTINGS)
    for (const id of cluster.ids) await cluster.whenReady(id)
    const [oldUrl, newUrl] = cluster.bootstrap.split(',') as [string, string]
    const operator = operatorAuth(readFileSync(join(cluster.directory, 'secret')), createNodeClock())
    const connect = (bootstrap: string, auth = operator) => {
      const client = createClient({ bootstrap, auth, log: null })
      onTestFinished(() => client.close())
      return client
    }
    const unsupported = { code: 'UNSUPPORTED_VERSION', message: expect.stringContaining('Upgrade all nodes') }
    const scopes = [{ resource: 'topic-key', name: topic, key: 'ada', access: 'read' }] as const
    const client = connect(oldUrl)
    await expect(client.admin.tokens.create({ scopes })).rejects.toMatchObject(unsupported)
    const { token } = await connect(newUrl).admin.tokens.create({ scopes })

    await client.admin.createTopic({ name: topic, partitions: 2, replicationFactor: 1 })
    const { partition } = (await client.admin.describeTopic(topic)).partitions.find(
      ({ leader }) => leader === 1,
    )!
    const orders = client.topic(topic, { value: text() })
    await orders.send('of bob', { key: 'bob', partition })
    vi.stubGlobal('WebSocket', WebSocket)
    onTestFinished(() => void vi.unstubAllGlobals())
    const reader = createReader({ bootstrap: oldUrl, log: null })
    onTestFinished(() => reader.close())
    for (const source of [orders, reader.topic(topic, { value: text() })]) {
      await expect(
        source
          .records({ keys: ['ada'] })
          [Symbol.asyncIterator]()
          .next(),
      ).rejects.toMatchObject(unsupported)
      expect((await source.records({ from: 'beginning' })[Symbol.asyncIterator]().next()).value.value).toBe(
        'of bob',
      )
    }
    await expect(client.read({ topic, partition, keys: ['ada'] })).rejects.toMatchObject(unsupported)
    // The new broker provides the metadata, so it is the old one that checks the read.
    await expect(connect(newUrl, { token }).read({ topic, partition })).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
      message: expect.stringContaining('on broker 1'),
    })
    expect(cluster.endings).toEqual([])
  },
)
