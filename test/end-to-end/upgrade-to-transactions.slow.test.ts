// The releases from before transactions, as real builds: first as nodes of the cluster, then as its clients.
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import { deferred } from '../../src/base/async/deferred.ts'
import type { Client } from '../../src/client/client.ts'
import type { Consumer } from '../../src/client/consumer/consumer.ts'
import { createClient } from '../../src/client/node.ts'
import { offsetsOf } from '../broker/scripted-log.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { STEP_WAIT } from './numbered-stream.ts'
import { buildRelease, hasCommit } from './released-build.ts'

const RELEASES = [
  { version: '0.1.0', commit: '7139baf56b37392e6dbdce8d55ffe8bb0469fddd' },
  { version: '0.2.0', commit: 'b656656d15db2040d8cd4350978171e87ac2f471' },
]
const PRESENT = fileURLToPath(new URL('../..', import.meta.url))
const SETTINGS = [
  'offsets.topic.num.partitions=1',
  'transaction.state.log.num.partitions=1',
  // Leadership would move back 5 s after the upgrade, in whichever test runs then. The last test shows what that does.
  'leader.imbalance.check.interval.seconds=0',
]
const topic = 'orders'
/** Larger than the smallest fetch, so that a marker does not fit into the response with its records. */
const value = 'x'.repeat(2_000)

const isThere = RELEASES.every(({ commit }) => hasCommit(commit))
const WITHOUT = '; not run: its commit is not in this clone, fetch the whole history'

async function readToEnd(consumer: Consumer): Promise<number[]> {
  const offsets: number[] = []
  for await (const batch of consumer.batches()) {
    offsets.push(...offsetsOf(batch))
    if (batch.nextOffset === batch.highWatermark) break
  }
  await consumer.close()
  return offsets
}

// Each test continues with the cluster and the log of the one before.
describe.skipIf(!isThere).each(RELEASES)(
  `transactions and $version${isThere ? '' : WITHOUT}`,
  ({ version, commit }) => {
    let old: string
    let cluster: MixedCluster
    let client: Client
    let oldClient: Client

    beforeAll(async () => {
      old = await buildRelease(commit)
      cluster = await MixedCluster.create('upgrade-to-transactions', 3)
      const { bootstrap } = cluster
      client = createClient({ bootstrap, log: null })
      oldClient = (await import(pathToFileURL(join(old, 'dist', 'client', 'node.js')).href)).createClient({
        bootstrap,
      })
      for (const id of cluster.ids) cluster.start(id, old)
      for (const id of cluster.ids) await cluster.whenReady(id)
      await client.admin.createTopic({ name: topic, partitions: 1, replicationFactor: 3 })
    }, 300_000)

    afterAll(async () => {
      await Promise.all([client.close(), oldClient.close()])
      await cluster.destroy()
    })

    /** Writes one record, and commits unless `beforeEnd` throws. */
    const transact = (beforeEnd: () => unknown = () => {}): Promise<void> =>
      client.transaction(async (tx) => {
        await tx.send({ topic, value })
        await beforeEnd()
      })
    const abort = (): Promise<void> =>
      expect(transact(() => Promise.reject(new Error('undo')))).rejects.toThrow('undo')
    const whenStableAt = (offset: number): Promise<unknown> =>
      until(
        `offset ${offset} is stable`,
        async () => (await client.admin.listOffsets({ topic })).get(0)!.lastStableOffset === offset || null,
        STEP_WAIT,
      )
    const oldConsume = async (...options: string[]): Promise<number[]> =>
      (await cluster.command(old, ['consume', topic, '-e', '--from', 'beginning', '--json', ...options]))
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line).offset)

    async function expectOldReaders(offsets: readonly number[]): Promise<void> {
      for (const maxBytes of [1_024, 1_000_000])
        expect(await readToEnd(oldClient.consumer({ topic, from: 'beginning', maxBytes }))).toEqual(offsets)
      expect(await oldConsume()).toEqual(offsets)
      if (version !== '0.1.0') expect(offsetsOf(await oldClient.read({ topic }))).toEqual(offsets)
    }

    it('a rolling upgrade -> a new client reads all along, and gets a clear error for transactions until the last node', async () => {
      for (let i = 0; i < 2; i++) await client.producer().send({ topic, value })
      for (const id of cluster.ids) {
        await expect(transact()).rejects.toMatchObject({
          code: 'UNSUPPORTED_VERSION',
          message: expect.stringMatching(/upgrade all/i),
        })
        expect(
          await readToEnd(client.consumer({ topic, from: { last: 1 }, isolation: 'read_uncommitted' })),
        ).toEqual([1])
        expect(await cluster.stop(id)).toBe('code 0')
        cluster.start(id, PRESENT, SETTINGS)
        await cluster.whenReady(id)
        await until(
          `node ${id} in sync`,
          async () => (await client.admin.describeTopic(topic)).partitions[0]!.isr.length === 3 || null,
          STEP_WAIT,
        )
      }
      await until(
        'the controller knows the new releases',
        async () => (await client.admin.quorum.describe()).heldBackBy?.length === 0 || null,
        STEP_WAIT,
      )
      await transact()
      await whenStableAt(4)
    }, 300_000)

    it('a commit or an abort ends the log -> old loops and consume -e get the committed records, and end', async () => {
      await expectOldReaders([0, 1, 2])
      await abort()
      await transact()
      await abort()
      await whenStableAt(10)
      await expectOldReaders([0, 1, 2, 6])
      if (version === '0.1.0') return
      expect(await oldConsume('--group', 'g')).toEqual([0, 1, 2, 6])
      expect((await oldClient.admin.groups.describe('g')).lag).toBe(0)
    })

    it('a start after the last record, at a marker -> an old loop ends only with the next record', async () => {
      const consumer = oldClient.consumer({ topic, from: { last: 1 } })
      const read = readToEnd(consumer)
      await until(
        'it has passed the marker',
        async () => (await consumer.positions()).get(0) === 10 || null,
        STEP_WAIT,
      )
      await client.producer().send({ topic, value })
      expect(await read).toEqual([10])
    })

    it('an open transaction -> old readers end before it, and one that starts inside it waits for the commit', async () => {
      const inside = deferred<number[]>()
      await transact(async () => {
        const { offset, leaderEpoch } = await oldClient.producer().send({ topic, value })
        readToEnd(oldClient.consumer({ topic, from: { offset, leaderEpoch } })).then(
          inside.resolve,
          inside.reject,
        )
        await expectOldReaders([0, 1, 2, 6, 10])
      })
      expect([await inside.promise, cluster.endings]).toEqual([[12], []])
    })

    it('the leader changes between a record and its marker -> an old loop ends only with the next record', async () => {
      await transact(async () => {
        const { leader } = (await client.admin.describeTopic(topic)).partitions[0]!
        const replica = cluster.ids.find((id) => id !== leader)!
        expect(
          await client.admin.electLeaders({ topic, election: { kind: 'replica', replica } }),
        ).toMatchObject([{ error: null }])
        await until(
          'the former leader has stepped down',
          async () => {
            await using direct = createClient({
              bootstrap: cluster.bootstrap.split(',')[leader! - 1]!,
              log: null,
            })
            const { partitions } = await direct.admin.describeTopic(topic)
            return partitions[0]!.leader === replica || null
          },
          STEP_WAIT,
        )
      })
      const consumer = oldClient.consumer({ topic, from: 14 })
      const read = readToEnd(consumer)
      await until(
        'it has passed the marker',
        async () => (await consumer.positions()).get(0)! > 15 || null,
        STEP_WAIT,
      )
      const { offset } = await client.producer().send({ topic, value })
      expect(await read).toEqual([14, offset])
    })
  },
)
