// A bit flips in the journal of a crashed broker, where its acknowledged records are. That broker must not lead with a short log.
import { afterEach, describe, expect, it } from 'vitest'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { RING_POSITION } from '../../../src/io/storage/journal/journal-file.ts'
import { startCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { waitingOn } from '../../support/cluster-wait.ts'
import { readAll, send, TOPIC } from '../text-topic.ts'

const TEXTS = Array.from({ length: 12 }, (_, i) => `record ${i}`)

describe('corruption in the journal of the last leader', () => {
  let cluster: TestCluster
  afterEach(async () => {
    await cluster.stop()
  })

  const until = waitingOn(() => cluster, { despiteErrors: true })

  it('it returns first -> the partition waits for the other eligible replica, and nothing is lost', async () => {
    // Replicas are two of the five brokers, so the quorum stands while both are down.
    cluster = await startCluster({ seed: 3, brokers: 5 })
    const client = cluster.client()
    const configs = { 'min.insync.replicas': '2' }
    await client.admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 2, configs })
    for (const text of TEXTS) await send(client, [text])
    const partition = async () => (await client.admin.describeTopic(TOPIC)).partitions[0]!
    const { leader, replicas } = await partition()
    const [damaged, intact] = [leader!, replicas.find((id) => id !== leader)!]
    await cluster.kill(intact)
    await until('the follower is only eligible', async () => (await partition()).elr.includes(intact))
    await cluster.kill(damaged)
    await until('no leader', async () => (await partition()).leader === null)
    expect(
      (cluster.fileSystem(damaged) as MemoryFileSystem).flip('/data/journal', RING_POSITION + 100, 1),
    ).toBe(true)

    await cluster.restart(damaged)
    await until('the damaged replica is not eligible', async () => !(await partition()).elr.includes(damaged))
    expect(await partition()).toMatchObject({ leader: null, isr: [], elr: [intact] })

    await cluster.restart(intact)
    await until('both in sync', async () => (await partition()).isr.length === 2)
    await cluster.kill(intact)
    await until('the damaged replica leads', async () => (await partition()).leader === damaged)
    expect(await readAll(client)).toEqual(TEXTS)
  })
})
