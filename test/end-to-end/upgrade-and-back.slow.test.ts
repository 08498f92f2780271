// An upgrade from 0.4.0 can be taken back until it is finalized.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import { freePorts } from '../../src/cli/local/free-ports.ts'
import { createClient, json } from '../../src/client/node.ts'
import { createHandler } from '../../src/http/index.ts'
import { METADATA_VERSION } from '../../src/model/metadata-format-changes.ts'
import { startBroker } from '../../src/server/index.ts'
import { makeDirectory, removeDirectory } from './command.ts'
import { MixedCluster } from './mixed-cluster.ts'
import { NumberedStream, readNumbers, STEP_WAIT } from './numbered-stream.ts'
import { buildRelease, hasCommit } from './released-build.ts'

const RELEASE = '1a87fedd09477f0bc299f3fd8eb67949d2ce1fb7'
const PRESENT = fileURLToPath(new URL('../..', import.meta.url))
const REFUSAL = /this release reads up to 36/

const isThere = hasCommit(RELEASE)
const WITHOUT = `; not run: commit ${RELEASE} is not in this clone, fetch its whole history`

describe.skipIf(!isThere)(`an upgrade from 0.4.0${isThere ? '' : WITHOUT}`, () => {
  let old: string
  beforeAll(async () => {
    old = await buildRelease(RELEASE)
  }, 300_000)

  it('rolling, under load and with an object store -> rolls back without loss, until it is finalized', async () => {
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
    const stream = new NumberedStream(client.producer(), 'orders')
    onTestFinished(() => stream.stop())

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
      await stream.progress(200)
      await counters.update('restarts', (count) => (count ?? 0) + 1)
      await jobs.send(++restarts)
      await until('the job', async () => (worked.has(restarts) && consumed.has(restarts)) || null, STEP_WAIT)
    }
    const notices = async () => (await admin.cluster.health()).notices?.map(({ code }) => code)

    // Over HTTP, old brokers serve records, and refuse by name what needs a linearizable get.
    await using handler = createHandler({ client, topics: ['counters'], authorize: () => true })
    const statusOf = async (path: string, init?: RequestInit) =>
      (await handler(new Request(`http://localhost/v1/topics/counters/${path}`, init))).status
    expect(await statusOf('records?key=http', { method: 'POST', body: '1' })).toBe(200)
    expect([await statusOf('records?key=http'), await statusOf('keys/http')]).toEqual([200, 501])

    for (const id of [1, 2]) await restart(id, PRESENT)
    await expect(admin.cluster.finalize()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    await restart(3, PRESENT)
    expect(await notices()).toContain('upgrade-not-finalized')
    await cluster.command(PRESENT, ['backup', 'create'])

    await restart(1, old, 'SIGKILL')
    for (const id of [2, 3]) await restart(id, old)
    await cluster.command(old, ['backup', 'create'])
    expect((await cluster.command(old, ['backup', 'list'])).match(/complete/g)).toHaveLength(2)

    for (const id of cluster.ids) await restart(id, PRESENT)
    const finalized = await cluster.command(PRESENT, ['cluster', 'finalize', '--json'])
    expect(JSON.parse(finalized)).toEqual({ metadataVersion: METADATA_VERSION })
    expect(await notices()).not.toContain('upgrade-not-finalized')
    await restart(1, PRESENT)
    await cluster.stop(1)
    cluster.start(1, old, settings)
    expect(await cluster.whenRefused(1)).toMatch(REFUSAL)

    await stream.stop()
    expect([stream.failures, cluster.endings]).toEqual([[], []])
    expect(await readNumbers(client, 'orders')).toEqual(stream.acknowledged)
    expect((await counters.get('restarts'))?.value).toBe(restarts)
    expect(await statusOf('keys/http')).toBe(200)
  }, 300_000)

  it('cluster up -> finalizes, unless it has --no-finalize', async () => {
    const directory = makeDirectory('up-and-back')
    const [port] = await freePorts(1)
    const run = (release: string, ...args: string[]) =>
      promisify(execFile)(process.execPath, [
        join(release, 'bin/vltava.cjs'),
        'cluster',
        ...args,
        '--data-dir',
        directory,
      ])
    onTestFinished(async () => {
      await run(PRESENT, 'down')
      removeDirectory(directory)
    })
    const upAndDown = async (release: string, ...args: string[]): Promise<void> => {
      await run(release, 'up', '--detach', '--brokers', '1', '--base-port', String(port), ...args)
      await run(release, 'down')
    }
    await upAndDown(old)
    await upAndDown(PRESENT, '--no-finalize')
    await upAndDown(old)
    await upAndDown(PRESENT)
    await expect(upAndDown(old)).rejects.toThrow(REFUSAL)
  })

  it('startBroker -> finalizes, unless it has finalize: false', async () => {
    const dataDir = makeDirectory('embedded-and-back')
    onTestFinished(() => removeDirectory(dataDir))
    const entry = JSON.stringify(pathToFileURL(join(old, 'dist/server/index.js')).href)
    const script = `import(${entry}).then((old) => old.startBroker({ dataDir: process.argv[1] })).then((broker) => broker.stop())`
    const runOld = () => promisify(execFile)(process.execPath, ['-e', script, dataDir])
    await runOld()
    await (await startBroker({ dataDir, log: null, finalize: false })).stop()
    await runOld()
    await (await startBroker({ dataDir, log: null })).stop()
    await expect(runOld()).rejects.toThrow(REFUSAL)
  })
})
