import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import { createClient, json } from '../../src/client/node.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { NumberedStream, readNumbers, STEP_WAIT } from './numbered-stream.ts'
import { buildRelease, hasCommit, LAST_RELEASE } from './released-build.ts'

const PRESENT = fileURLToPath(new URL('../..', import.meta.url))

const WEEK_MS = 604_800_000

const isThere = hasCommit(LAST_RELEASE)
const WITHOUT = `; not run: commit ${LAST_RELEASE} is not in this clone, fetch its whole history`

describe.skipIf(!isThere)(`an upgrade from the last release${isThere ? '' : WITHOUT}`, () => {
  let old: string
  beforeAll(async () => {
    old = await buildRelease(LAST_RELEASE)
  }, 300_000)

  it('rolling, under load and with an object store -> rolls there and back without loss', async () => {
    const cluster = await MixedCluster.create('upgrade-and-back', 3)
    onTestFinished(() => cluster.destroy())
    const client = createClient({ bootstrap: cluster.bootstrap, log: null })
    onTestFinished(() => client.close())
    const { admin } = client
    const settings = [
      `remote.storage.url=${pathToFileURL(join(cluster.directory, 'store')).href}`,
      'offsets.topic.num.partitions=3',
    ]
    for (const id of cluster.ids) cluster.start(id, old, settings)
    for (const id of cluster.ids) await cluster.whenReady(id)
    await admin.createTopic({ name: 'orders', partitions: 1, configs: { 'remote.storage.enable': 'true' } })
    const counters = client.topic('counters', { value: json<number>() })
    await counters.create({ keyIndex: true })
    const jobs = client.topic('jobs', { value: json<number>() })
    await jobs.create({ queue: true })
    const [worked, consumed] = [new Set<number>(), new Set<number>()]
    jobs.work('workers', ({ value }) => void worked.add(value))
    jobs.consume('readers', ({ value }) => void consumed.add(value), { from: 'beginning' })
    const oldEntry: typeof import('../../src/client/node.ts') = await import(
      pathToFileURL(join(old, 'dist/client/node.js')).href
    )
    const oldClient = oldEntry.createClient({ bootstrap: cluster.bootstrap, log: null })
    onTestFinished(() => oldClient.close())
    await oldClient.admin.createTopic({ name: 'old-orders', partitions: 1 })
    const streams = new Map([
      ['orders', new NumberedStream(client.producer(), 'orders')],
      ['old-orders', new NumberedStream(oldClient.producer(), 'old-orders')],
    ])
    for (const stream of streams.values()) onTestFinished(() => stream.stop())

    let restarts = 0
    const restart = async (id: number, release: string, signal?: NodeJS.Signals): Promise<void> => {
      await cluster.stop(id, signal)
      cluster.start(id, release, settings)
      await cluster.whenReady(id)
      await until(
        'healthy',
        async () => (await admin.cluster.health()).status === 'healthy' || null,
        STEP_WAIT,
      )
      for (const stream of streams.values()) await stream.progress(200)
      await counters.update('restarts', (count) => (count ?? 0) + 1)
      restarts++
      await client.transaction((tx) => jobs.send(restarts, { tx }))
      await until('the job', async () => (worked.has(restarts) && consumed.has(restarts)) || null, STEP_WAIT)
    }

    for (const id of cluster.ids) await restart(id, PRESENT)
    await cluster.command(PRESENT, ['backup', 'create'])

    await restart(1, old, 'SIGKILL')
    for (const id of [2, 3]) await restart(id, old)
    await cluster.command(old, ['backup', 'create'])
    expect((await cluster.command(old, ['backup', 'list'])).match(/complete/g)).toHaveLength(2)

    for (const [topic, stream] of streams) {
      await stream.stop()
      expect(stream.failures).toEqual([])
      expect(await readNumbers(client, topic)).toEqual(stream.acknowledged)
    }
    expect(cluster.endings).toEqual([])
    expect((await counters.get('restarts'))?.value).toBe(restarts)
  }, 300_000)

  it('the default retention -> old topics keep seven days and new ones everything, there and back', async () => {
    const cluster = await MixedCluster.create('retention-and-back', 3)
    onTestFinished(() => cluster.destroy())
    await using client = createClient({ bootstrap: cluster.bootstrap, log: null })
    const { admin } = client
    const settings = ['log.retention.check.interval.ms=200']
    for (const id of cluster.ids) cluster.start(id, old, settings)
    for (const id of cluster.ids) await cluster.whenReady(id)

    const expected = new Map<string, number>()
    const expectRetentions = async (): Promise<void> => {
      for (const bootstrap of cluster.bootstrap.split(',')) {
        await using asker = createClient({ bootstrap, log: null })
        for (const [name, retentionMs] of expected) {
          const configs = await asker.admin.describeConfigs(name)
          expect([name, Number(configs.find((one) => one.name === 'retention.ms')?.value)]).toEqual([
            name,
            retentionMs,
          ])
        }
      }
    }
    const roll = async (release: string): Promise<void> => {
      for (const id of cluster.ids) {
        await cluster.stop(id)
        cluster.start(id, release, settings)
        await cluster.whenReady(id)
        await until(
          'healthy',
          async () => (await admin.cluster.health()).status === 'healthy' || null,
          STEP_WAIT,
        )
        await expectRetentions()
      }
    }
    await admin.createTopic({ name: 'old' })
    await admin.createTopic({ name: 'old-limited', configs: { 'retention.ms': '30d' } })
    expected.set('old', WEEK_MS)
    await roll(PRESENT)

    await admin.createTopic({ name: 'new' })
    await admin.alterConfigs({ topic: 'old-limited', delete: ['retention.ms'] })
    expected.set('new', -1).set('old-limited', -1)
    await roll(old)

    // A change under the old release keeps what the new one has stored.
    for (const topic of expected.keys()) await admin.alterConfigs({ topic, set: { 'segment.ms': '100' } })
    const timestamp = new Date(Date.now() - 2 * WEEK_MS)
    for (const name of ['new', 'old-limited', 'old'])
      await client.topic(name, { value: json<number>() }).send(1, { timestamp })
    const countOf = async (name: string): Promise<number> => {
      let count = 0
      for await (const _ of client.topic(name, { value: json<number>() }).records({ follow: false })) count++
      return count
    }
    const isExpired = async () =>
      (await admin.describeTopic('old')).partitions[0]?.logStartOffset === 1 || null
    await until('retention of the old topic', isExpired, STEP_WAIT)
    await roll(PRESENT)
    expect([await countOf('new'), await countOf('old-limited')]).toEqual([1, 1])
    expect((await admin.describeTopic('new')).configs).toEqual({ 'segment.ms': '100' })
    expect(cluster.endings).toEqual([])
  }, 300_000)

  it('the last release was never finalized -> an upgraded broker waits for that, and says so', async () => {
    const cluster = await MixedCluster.create('never-finalized', 3)
    onTestFinished(() => cluster.destroy())
    for (const id of cluster.ids) cluster.start(id, old, ['auto.finalize=never'])
    for (const id of cluster.ids) await cluster.whenReady(id)
    await cluster.stop(1)
    // An upgraded node that became the active controller would migrate the metadata by itself.
    await cluster.command(old, ['topic', 'create', 'led-by-the-others', '--replication-factor', '2'])
    cluster.start(1, PRESENT)
    expect(await cluster.whenLogged(1, 'upgrade-not-finalized')).toContain('vltava cluster finalize')
    await using client = createClient({ bootstrap: cluster.bootstrap, log: null })
    expect((await client.admin.cluster.health()).problems).toContainEqual(
      expect.objectContaining({ code: 'upgrade-not-finalized' }),
    )
    await cluster.command(PRESENT, ['cluster', 'finalize'])
    await cluster.whenReady(1)
    expect(cluster.endings).toEqual([])
  })
})
