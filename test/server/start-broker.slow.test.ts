import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { type Client, createClient, text } from '../../src/client/node.ts'
import { NodeFileSystem } from '../../src/io/storage/files/node-file-system.ts'
import { detectLayout } from '../../src/io/storage/inspect/directory-layout.ts'
import { type EmbeddedBroker, type StartBrokerOptions, startBroker } from '../../src/server/index.ts'
import { resolveBrokerOptions } from '../../src/server/start-broker.ts'
import { SMALL_JOURNAL } from '../../src/testing/cluster/node-lifecycle.ts'
import { TestCluster } from '../../src/testing/cluster/test-cluster.ts'
import { writeCertificates } from '../support/certificates.ts'
import { failure } from '../support/promises.ts'

const SETTINGS = {
  ...SMALL_JOURNAL,
  'offsets.topic.num.partitions': 1,
  'log.disk.usage.warn.percent': 100,
  'log.disk.usage.max.percent': 100,
} as const

function newDirectory(): string {
  const path = mkdtempSync(join(tmpdir(), 'vltava-embedded-'))
  onTestFinished(() => rmSync(path, { recursive: true, force: true }))
  return path
}

async function start(options: Partial<StartBrokerOptions> = {}): Promise<EmbeddedBroker> {
  const { dataDir = newDirectory() } = options
  const settings = { ...SETTINGS, ...options.settings }
  const broker = await startBroker({ log: null, ...options, dataDir, settings })
  onTestFinished(() => broker.stop())
  return broker
}

const topicOf = (client: Client, name = 'events') => client.topic(name, { value: text() })

async function stored(client: Client, topic: string): Promise<string[]> {
  const { records } = await client.read({ topic })
  return records.map(({ value }) => Buffer.from(value!).toString())
}

describe('startBroker', () => {
  it('resolved -> ready, with native and Kafka clients served over the network', async () => {
    const broker = await start({ kafkaPort: 0 })
    expect((await fetch(`http://127.0.0.1:${broker.port}/readyz`)).status).toBe(200)
    await using remote = createClient({ bootstrap: broker.url })
    await topicOf(remote).create({ partitions: 3 })
    const admin = new Kafka({ brokers: broker.kafka, logLevel: logLevel.NOTHING }).admin()
    onTestFinished(() => admin.disconnect())
    await admin.connect()
    expect((await admin.fetchTopicMetadata({ topics: ['events'] })).topics[0]!.partitions).toHaveLength(3)
  })

  it.each([
    ['new', true],
    ['.', false],
  ])(
    'the data directory "%s" -> ignores itself in git only if the broker creates it',
    async (name, isIgnored) => {
      const dataDir = join(newDirectory(), name)
      await (await start({ dataDir })).stop()
      expect(existsSync(join(dataDir, '.gitignore'))).toBe(isIgnored)
      expect((await detectLayout(new NodeFileSystem(), dataDir)).foreign).toEqual([])
    },
  )

  it('the default settings -> attempts are stored before their jobs start', () => {
    const { config } = resolveBrokerOptions({ dataDir: './data' })
    expect(config.texts['group.share.persist.deliveries']).toBe('true')
  })

  it('a transaction, a timer and a queue across a restart -> all work, and the default log stays empty', async () => {
    const warn = vi.spyOn(console, 'warn')
    onTestFinished(() => warn.mockRestore())
    const options = { dataDir: newDirectory(), log: undefined }
    const first = await start(options)
    expect(first.kafka).toEqual([])
    const client = first.client()
    await topicOf(client).create({ partitions: 2, queue: true })
    await client.transaction((tx) => tx.send({ topic: 'events', value: 'committed' }))
    await topicOf(client).send('delayed', { delay: '200ms' })
    await first.stop()

    const second = await start(options)
    const handled: string[] = []
    topicOf(second.client()).work('jobs', ({ value }) => void handled.push(value))
    await expect.poll(() => handled.toSorted(), { timeout: 60_000 }).toEqual(['committed', 'delayed'])
    await second.stop()
    expect(warn.mock.calls).toEqual([])
  })

  it('stop during a handler that uses another client -> its output and its offset are there after a restart on another port', async () => {
    const dataDir = newDirectory()
    const first = await start({ dataDir })
    const output = topicOf(first.client(), 'output')
    const events = topicOf(first.client())
    await Promise.all([output.create(), events.create()])
    await events.send('before')
    const [entered, released] = [deferred<void>(), deferred<void>()]
    const forward = async ({ value }: { value: string }): Promise<void> => {
      entered.resolve()
      await released.promise
      await output.send(value)
    }
    events.consume('group', forward, { from: 'beginning' })
    await entered.promise
    const stopping = first.stop()
    expect(first.stop()).toBe(stopping)
    expect(() => first.client()).toThrow('The broker is closed.')
    released.resolve()
    await stopping

    await start({ port: first.port })
    const second = await start({ dataDir })
    await using client = createClient({ bootstrap: second.url })
    expect(await stored(client, 'output')).toEqual(['before'])
    await topicOf(client).send('after')
    const next = deferred<string>()
    topicOf(client).consume('group', ({ value }) => next.resolve(value), { from: 'beginning' })
    expect(await next.promise).toBe('after')
  })

  it('mutual TLS, authentication and ACLs -> client() needs no credentials, and a given user gets only its permissions', async () => {
    const { settings, ca } = writeCertificates(newDirectory())
    const access = {
      'ssl.client.auth': 'required',
      login: 'required',
      authorizer: 'on',
      'super.users': 'User:admin',
    }
    const broker = await start({ settings: { ...settings, ...access } })
    const client = broker.client()
    await topicOf(client).create()
    await topicOf(client).send('allowed')
    const auth = { user: 'ada', password: 'a-long-password-of-ada' }
    await client.admin.users.create({ name: auth.user, password: auth.password })
    await expect(topicOf(broker.client({ auth })).send('denied')).rejects.toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
    })
    await expect(broker.client({ auth: null }).admin.listTopics()).rejects.toThrow(/login|authenticat/i)
    await using remote = createClient({ bootstrap: broker.url, tls: { ca }, auth, log: null })
    await expect(remote.admin.listTopics()).rejects.toThrow(/certificate/)
    expect(() => broker.client({ tls: true } as never)).toThrow('there is no option "tls"')
  })

  it('named listeners -> they replace the ports', async () => {
    const broker = await start({ settings: { listeners: 'INNER://:0', 'kafka.listeners': 'INNER://:0' } })
    expect(broker.kafka).toHaveLength(1)
    const events = topicOf(broker.client())
    await events.create()
    expect(await events.send('a')).toMatchObject({ offset: 0 })
  })
})

describe('startBroker: a failed start', () => {
  it.each([
    [{ dataDir: undefined }, 'INVALID_ARGUMENT', '"dataDir" must be a path'],
    [{ dataDir: ' ' }, 'INVALID_ARGUMENT', '"dataDir" must be a path'],
    [{ brokers: 3 }, 'INVALID_ARGUMENT', 'no option "brokers"; there are dataDir, port'],
    [{ port: '7101' }, 'INVALID_ARGUMENT', '"port" must be an integer'],
    [{ settings: { authoriser: 'on' } }, 'INVALID_ARGUMENT', 'did you mean authorizer'],
    [{ settings: { 'listener.port': 0 } }, 'INVALID_ARGUMENT', 'use the option port'],
    [{ settings: { 'process.roles': 'broker' } }, 'INVALID_ARGUMENT', 'NodeServer'],
    [{ settings: { login: 'maybe' } }, 'INVALID_CONFIG', '^login: '],
  ])('%j -> %s, and no directory', async (options, code, message) => {
    const dataDir = join(newDirectory(), 'data')
    await expect(startBroker({ dataDir, ...options } as never)).rejects.toMatchObject(failure(code, message))
    expect(existsSync(dataDir)).toBe(false)
  })

  it('a port in use, a timeout or a directory in use -> says so, and releases what it had opened', async () => {
    const { port } = await start()
    const dataDir = newDirectory()
    await expect(start({ dataDir, port })).rejects.toThrow('in use')
    await expect(start({ dataDir, kafkaPort: port })).rejects.toThrow('in use')
    await expect(start({ dataDir, readyTimeout: 0 })).rejects.toMatchObject(
      failure('REQUEST_TIMED_OUT', 'readyTimeout'),
    )
    const owner = await start({ dataDir })
    await expect(start({ dataDir })).rejects.toMatchObject(
      failure('INVALID_REQUEST', 'in this process.*globalThis'),
    )
    expect(await owner.client().admin.listTopics()).toEqual([])
  })

  it.each([
    ['a voter', { brokers: 2 }, 1, /other nodes \(2\)/],
    ['a broker that is no controller', { brokers: 1, isControllerApart: true }, 1, /no metadata of its own/],
    ['the only controller', { brokers: 1, isControllerApart: true }, 2, /other nodes \(1\)/],
  ])(
    'the directory of %s of a larger cluster -> refused, and that cluster goes on',
    async (_name, shape, id, message) => {
      const settings = { 'controller.quorum.election.timeout.ms': 200, 'controlled.shutdown.timeout.ms': 0 }
      await using cluster = await TestCluster.start({
        ...shape,
        settings,
        sockets: true,
        storage: 'directory',
      })
      const dataDir = cluster.server(id).directory.path
      await cluster.stopNode(id)
      await expect(start({ dataDir, settings: { 'node.id': id } })).rejects.toMatchObject(
        failure('INVALID_CONFIG', message),
      )
      await cluster.restart(id)
      await cluster.whenReady()
      const controller = cluster.server(2).controller!
      await expect
        .poll(() => controller.voter?.driver.isCaughtUp && controller.image.brokers.size, { timeout: 60_000 })
        .toBe(shape.brokers)
    },
  )
})
