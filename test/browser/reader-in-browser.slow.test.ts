// The built reader and examples/live-page in Chromium.
import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import { createServer as createViteServer } from 'vite'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { silentLog } from '../../src/base/log.ts'
import { json, msgpack } from '../../src/client/node.ts'
import { WsListenerFactory } from '../../src/io/net/node/ws-listener.ts'
import type { ListenerFactory } from '../../src/io/net/transport.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { append } from '../client/consumer/reading.ts'
import { FakeCluster } from '../client/fake-cluster.ts'
import { cellsOf, describeInChromium, expectSoon, startConsoleCluster } from '../console/harness.ts'
import { BATCH_VALUES, CODECS, sampleBatch } from '../formats/compression/samples.ts'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { buildPage, createPageProject } from './page-project.ts'

/** `read` starts a loop in the background. `state` has what it has read, and its error. */
const SCRIPT = `
import * as vltava from 'vltava/client/reader'
import { openTable } from 'vltava/client/table'
window.follow = async (options) => {
  const table = await openTable(vltava.createReader(options).topic('flags', { value: vltava.text() }))
  window.state = [...table]
  table.subscribe(() => (window.state = [...table]))
}
window.read = (options, topic, codec, from = 'beginning') => {
  const state = (window.state = { values: [], error: null })
  const run = async () => {
    const records = vltava.createReader(options).topic(topic, { value: vltava[codec]() }).records({ from })
    for await (const { value } of records) state.values.push(value)
  }
  run().catch((error) => (state.error = error.toJSON()))
}`

const read = (page: Page, ...args: readonly unknown[]): Promise<unknown> =>
  page.evaluate(`read(...${JSON.stringify(args)})`)
const stateOf = (page: Page): ReturnType<typeof expectSoon> => expectSoon(() => page.evaluate('state'))

/** Listens on a free loopback port, and returns the origin. */
async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

function stop(server: Server): void {
  server.close()
  server.closeAllConnections()
}

describeInChromium('the reader in a browser', (open) => {
  const server = createServer()
  let origin: string

  beforeAll(async () => {
    const root = createPageProject()
    const files = await buildPage(root, SCRIPT).finally(() => rmSync(root, { recursive: true }))
    server.on('request', ({ url }, response) => {
      const file = files.find(({ fileName }) => `/${fileName}` === (url === '/' ? '/index.html' : url))
      if (file === undefined) response.writeHead(404).end()
      else if (file.type === 'chunk') response.setHeader('content-type', 'text/javascript').end(file.code)
      else response.setHeader('content-type', 'text/html').end(file.source)
    })
    origin = await listen(server)
  })
  afterAll(() => stop(server))

  /** A broker that serves any batch, since Node 20 cannot write zstd. */
  async function startFakeCluster(): Promise<FakeCluster> {
    const clock = createNodeClock()
    const sockets = new WsListenerFactory({ clock, log: silentLog })
    const network: ListenerFactory = {
      listen: (options) => sockets.listen({ ...options, allowedOrigins: [origin] }),
    }
    const cluster = new FakeCluster({ clock, network, host: '127.0.0.1' })
    await cluster.start(1)
    onTestFinished(() => cluster.broker(1).kill())
    return cluster
  }

  it('each compression -> its code is downloaded when its first batch arrives', async () => {
    const cluster = await startFakeCluster()
    const partition = cluster.addTopic('news', [1]).partitions[0]!
    const page = await open(origin)
    const downloads = (): Promise<unknown> =>
      page.evaluate(
        "performance.getEntriesByType('resource').flatMap(({ name }) => name.match(/gzip|portable/) ?? [])",
      )
    const values = ['plain']
    append(partition, values)
    await read(page, { bootstrap: cluster.bootstrap }, 'news', 'text')
    await stateOf(page).toEqual({ values, error: null })
    expect(await downloads()).toEqual([])
    for (const codec of CODECS) {
      partition.append(sampleBatch(codec))
      values.push(...BATCH_VALUES)
      await stateOf(page).toEqual({ values, error: null })
      await expectSoon(downloads).toEqual(codec === 'gzip' ? ['gzip'] : ['gzip', 'portable'])
    }
  })

  it('a table -> loaded, then kept up to date', async () => {
    const cluster = await startConsoleCluster({ brokers: 1, settings: { 'allowed.origins': origin } })
    onTestFinished(() => cluster.stop())
    const client = cluster.client()
    await client.admin.createTopic({ name: 'flags' })
    const producer = client.producer()
    await producer.send({ topic: 'flags', key: 'a', value: 'on' })
    const page = await open(origin)
    await page.evaluate(`follow(${JSON.stringify({ bootstrap: cluster.bootstrap })})`)
    expect(await page.evaluate('state')).toEqual([['a', 'on']])
    await producer.send({ topic: 'flags', key: 'a', value: null })
    await stateOf(page).toEqual([])
  })

  it('a chunk is not served -> a retriable error and no skipped record; it works after a reload', async () => {
    const cluster = await startFakeCluster()
    const partition = cluster.addTopic('news', [1]).partitions[0]!
    append(partition, ['before'])
    partition.append(sampleBatch('gzip'))
    append(partition, ['after'])
    const page = await open(origin)
    await page.route(/gzip/, (route) => route.abort())
    await read(page, { bootstrap: cluster.bootstrap }, 'news', 'text')
    await stateOf(page).toMatchObject({
      values: ['before'],
      error: { code: 'UNSUPPORTED_COMPRESSION_TYPE', retriable: true },
    })
    await page.unrouteAll()
    await page.reload()
    await read(page, { bootstrap: cluster.bootstrap }, 'news', 'text', 1)
    await stateOf(page).toEqual({ values: [...BATCH_VALUES, 'after'], error: null })
  })

  it('real brokers that require authentication -> a token or a password reads msgpack, through a failover', async () => {
    const cluster = await startConsoleCluster({ settings: { 'allowed.origins': origin, login: 'required' } })
    onTestFinished(() => cluster.stop())
    const { bootstrap } = cluster
    const client = cluster.client()
    const news = client.topic('news', { value: msgpack<{ n: number }>() })
    await news.create({ partitions: 1 })
    await news.send({ n: 1 })
    const auth = { user: 'ada', password: 'a long password' }
    await client.admin.users.create({ name: auth.user, password: auth.password })
    const scopes = [{ resource: 'topic', name: 'news', access: 'read' }] as const
    const { token } = await cluster.client({ auth }).admin.tokens.create({ scopes })
    const page = await open(origin)

    await read(page, { bootstrap, auth: { ...auth, password: 'wrong' } }, 'news', 'msgpack')
    await stateOf(page).toMatchObject({ error: { code: 'SASL_AUTHENTICATION_FAILED' } })
    await read(page, { bootstrap, auth: { token } }, 'other', 'msgpack')
    await stateOf(page).toMatchObject({ error: { code: 'TOPIC_AUTHORIZATION_FAILED' } })
    await read(page, { bootstrap, auth }, 'news', 'msgpack')
    await stateOf(page).toEqual({ values: [{ n: 1 }], error: null })
    await read(page, { bootstrap, auth: { token } }, 'news', 'msgpack')
    await stateOf(page).toEqual({ values: [{ n: 1 }], error: null })

    await cluster.kill((await client.admin.describeTopic('news')).partitions[0]!.leader!)
    await news.send({ n: 2 })
    await stateOf(page).toEqual({ values: [{ n: 1 }, { n: 2 }], error: null })
  })

  it('examples/live-page -> type-checks, and shows what its feeder writes, with markup as text', async () => {
    const root = createPageProject()
    onTestFinished(() => rmSync(root, { recursive: true }))
    const filter = (path: string): boolean => !/live-page.(node_modules|dist)$/.test(path)
    cpSync(join(REPOSITORY_ROOT, 'examples/live-page'), root, { recursive: true, filter })
    const tsc = join(REPOSITORY_ROOT, 'node_modules/typescript-native/bin/tsc')
    const checked = await promisify(execFile)(process.execPath, [tsc, '-p', root]).catch(
      (error: unknown) => error,
    )
    expect(checked).toEqual({ stdout: '', stderr: '' })

    const devServer = createServer()
    onTestFinished(() => stop(devServer))
    const url = await listen(devServer)
    const cluster = await startConsoleCluster({ brokers: 1, settings: { 'allowed.origins': url } })
    onTestFinished(() => cluster.stop())
    const vite = await createViteServer({
      root,
      configFile: false,
      logLevel: 'error',
      define: { 'import.meta.env.VITE_BOOTSTRAP': JSON.stringify(cluster.bootstrap) },
      server: { middlewareMode: true, hmr: { server: devServer }, watch: null },
    })
    onTestFinished(() => vite.close())
    devServer.on('request', vite.middlewares)

    const env = { ...process.env, VLTAVA_BOOTSTRAP: cluster.bootstrap }
    const feeder = spawn(process.execPath, ['feed.mjs'], {
      cwd: root,
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    onTestFinished(() => void feeder.kill())
    await Promise.race([once(feeder.stdout, 'data'), once(feeder, 'exit')])
    expect(feeder.exitCode).toBeNull()
    const page = await open(url)
    const sensors = async (): Promise<unknown[]> =>
      (await cellsOf(page.getByRole('table'))).map((row) => row[1])
    await expectSoon(sensors).toContain('attic')
    feeder.kill()
    const key = '<img src=x onerror=alert(1)>'
    await cluster.client().topic('temperatures', { value: json() }).send({ celsius: 1 }, { key })
    await expectSoon(sensors).toContain(key)
    expect(await page.getByRole('status').textContent()).toBe('Live')
  })
})
