// A cluster of 0.5.0 cannot roll to this release. It is stopped, and its data directories are migrated when this release starts on them.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import * as present from '../../src/client/node.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { NumberedStream, readNumbers, STEP_WAIT } from './numbered-stream.ts'
import { buildRelease, hasCommit } from './released-build.ts'

const RELEASE = '7b530254d002c2bf6ceff015d3641d43b0983e4a'
const PRESENT = fileURLToPath(new URL('../..', import.meta.url))
const TOO_OLD = /runs vltava(-client)?\/0\.5\.0, but 0\.6\.0 or later is needed/
/** With `never`, nothing but the migration can raise the metadata version. */
const SETTINGS = ['auto.finalize=never', 'offsets.topic.num.partitions=3']

// A shallow clone lacks the release's source.
describe.skipIf(!hasCommit(RELEASE))('a stopped cluster of 0.5.0', () => {
  let old: string
  let oldEntry: typeof present
  beforeAll(async () => {
    old = await buildRelease(RELEASE)
    oldEntry = await import(pathToFileURL(join(old, 'dist/client/node.js')).href)
  }, 300_000)

  function clientOf(entry: typeof present, { bootstrap }: MixedCluster) {
    const client = entry.createClient({ bootstrap, log: null })
    onTestFinished(() => client.close())
    return client
  }

  async function stoppedCluster(name: string) {
    const cluster = await MixedCluster.create(name, 3)
    onTestFinished(() => cluster.destroy())
    for (const id of cluster.ids) cluster.start(id, old, SETTINGS)
    for (const id of cluster.ids) await cluster.whenReady(id)
    const client = clientOf(oldEntry, cluster)
    await client.admin.createTopic({ name: 'orders', partitions: 1 })
    const stream = new NumberedStream(client.producer(), 'orders')
    await stream.progress(500)
    await stream.stop()
    const jobs = client.topic('jobs', { key: oldEntry.text(), value: oldEntry.json<number>() })
    await jobs.create({ queue: true, keyIndex: true })
    await jobs.sendAll([
      { key: 'ada', value: 1 },
      { key: 'bob', value: 2 },
    ])
    await client.close()
    await expect(clientOf(present, cluster).admin.listTopics()).rejects.toThrow(TOO_OLD)
    for (const id of cluster.ids) await cluster.stop(id, 'SIGKILL')
    return { cluster, acknowledged: stream.acknowledged }
  }

  it('starts on this release with one broker still down -> has all data and all features, and refuses what is too old', async () => {
    const { cluster, acknowledged } = await stoppedCluster('stopped-old')
    for (const id of [1, 2]) cluster.start(id, PRESENT, SETTINGS)
    for (const id of [1, 2]) await cluster.whenReady(id)
    const client = clientOf(present, cluster)
    expect(await client.admin.quorum.describe()).toMatchObject({ metadataVersion: 40 })
    expect(await readNumbers(client, 'orders')).toEqual(acknowledged)
    // In the stored metadata version, an erasure was refused.
    const jobs = client.topic('jobs', { key: present.text(), value: present.json<number>() })
    await jobs.erase('ada')
    const worked = new Promise((resolve) => jobs.work('workers', ({ key }) => resolve(key)))
    expect(await worked).toBe('bob')
    await expect(clientOf(oldEntry, cluster).admin.listTopics()).rejects.toThrow(TOO_OLD)

    cluster.start(3, old, SETTINGS)
    expect(await cluster.whenLogged(1, 'peer-refused')).toMatch(TOO_OLD)
    await cluster.stop(3)
    cluster.start(3, PRESENT, SETTINGS)
    await until(
      'healthy',
      async () => (await client.admin.cluster.health()).status === 'healthy' || null,
      STEP_WAIT,
    )
    expect(cluster.endings).toEqual([])
  }, 300_000)

  it('only one node starts on this release -> health names the old nodes as the cause, and that node can go back', async () => {
    const { cluster, acknowledged } = await stoppedCluster('partly-old')
    for (const id of cluster.ids) cluster.start(id, id === 3 ? PRESENT : old, SETTINGS)
    for (const id of [1, 2]) await cluster.whenReady(id)
    await cluster.whenListening(3)
    const { problems } = await clientOf(present, cluster).admin.cluster.health()
    expect(problems).toMatchObject([{ code: 'refused', message: expect.stringMatching(TOO_OLD) }])
    await cluster.stop(3)
    cluster.start(3, old, SETTINGS)
    await cluster.whenReady(3)
    expect(await readNumbers(clientOf(oldEntry, cluster), 'orders')).toEqual(acknowledged)
  }, 300_000)

  it('is recovered by force on one node -> migrated too, and a node that returns with 0.5.0 learns of the recovery', async () => {
    const { cluster, acknowledged } = await stoppedCluster('recovered-old')
    const recover = ['cluster', 'recover', '--data-dir', join(cluster.directory, 'node-1'), '--yes']
    const run = () => promisify(execFile)(process.execPath, [join(PRESENT, 'bin/vltava.cjs'), ...recover])
    cluster.start(2, old, SETTINGS)
    await cluster.whenListening(2)
    await expect(run()).rejects.toThrow(/runs a release before 0\.6\.0.* Stop it/)
    await cluster.stop(2, 'SIGKILL')
    await run()
    cluster.start(1, PRESENT, SETTINGS)
    await cluster.whenReady(1)
    const client = clientOf(present, cluster)
    expect(await client.admin.quorum.describe()).toMatchObject({ metadataVersion: 40, heldBackBy: [] })
    expect(await readNumbers(client, 'orders')).toEqual(acknowledged)
    cluster.start(2, old, SETTINGS)
    expect(await cluster.whenRefused(2)).toContain('recover')
  }, 300_000)
})
