import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Kafka, logLevel } from 'kafkajs'
import { afterAll, afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { WebSocket } from 'ws'
import { createClient as createBrowserClient } from '../../src/client/browser.ts'
import { type Client, type CreateClientOptions, createClient } from '../../src/client/node.ts'
import { readConfig } from '../../src/server/config.ts'
import type { ConfigSource } from '../../src/server/config-sources.ts'
import { NodeServer } from '../../src/server/node-server.ts'
import { SMALL_JOURNAL } from '../../src/testing/cluster/node-lifecycle.ts'
import { Nodes } from '../kafka/nodes.ts'
import { writeCertificates } from '../support/certificates.ts'

const directory = mkdtempSync(join(tmpdir(), 'vltava-tls-'))
const written = writeCertificates(directory)
const { settings, ca, issue } = written
const BOTH = { ...settings, 'allow.plaintext.listeners': true }
const PATIENTLY = { timeout: 60_000, interval: 5 }
const clients: Client[] = []
let nodes: Nodes

beforeEach(() => {
  nodes = new Nodes()
})

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close()
  await nodes.stop()
  vi.unstubAllGlobals()
})

afterAll(() => rmSync(directory, { recursive: true }))

function clientOf(bootstrap: string, tls?: CreateClientOptions['tls']): Client {
  clients.push(createClient({ bootstrap, tls, bootstrapTimeoutMs: 600_000, requestTimeoutMs: 300_000 }))
  return clients.at(-1)!
}

function joining({ port }: NodeServer): ConfigSource {
  return { 'node.id': 2, 'process.roles': 'broker', 'controller.quorum.voters': `1@127.0.0.1:${port}` }
}

describe('nodes with TLS', () => {
  it('certificates required, voters without a scheme -> records replicate, and both protocols see them', async () => {
    const strict = { ...settings, 'ssl.client.auth': 'required' }
    const first = await nodes.start(strict)
    const second = await nodes.start({ ...strict, ...joining(first) })
    expect(second.url).toBe(`wss://127.0.0.1:${second.port}`)
    const tls = { ca: Buffer.from(ca), ...issue({ commonName: 'billing' }) }
    const client = clientOf(`127.0.0.1:${second.port}`, tls)
    await client.admin.createTopic({ name: 't', partitions: 1, replicationFactor: 2 })
    await client.producer().send({ topic: 't', value: 'x'.repeat(200_000) })
    const admin = new Kafka({
      brokers: [first.kafka!],
      ssl: tls,
      logLevel: logLevel.NOTHING,
      connectionTimeout: 60_000,
    }).admin()
    await admin.connect()
    expect(await admin.fetchTopicOffsets('t')).toMatchObject([{ high: '1' }])
    await admin.disconnect()
  })

  it('a certificate only for servers, client certificates requested -> the node joins without showing it', async () => {
    const first = await nodes.start({ ...settings, 'ssl.client.auth': 'requested' })
    const other = writeCertificates(join(directory, 'server'), written, issue({ use: ['serverAuth'] }))
    expect((await nodes.start({ ...other.settings, ...joining(first) })).isReady).toBe(true)
  })

  it('SEC-06: metadata leads to a broker without TLS -> a plain client goes there, one with TLS does not', async () => {
    const plain = await nodes.start()
    const both = await nodes.start({
      ...BOTH,
      'security.inter.broker.protocol': 'PLAINTEXT',
      ...joining(plain),
    })
    const { admin } = clientOf(both.url)
    await admin.createTopic({ name: 't', partitions: 2, replicationFactor: 1 })
    const { partitions } = await admin.describeTopic('t')
    const record = { topic: 't', value: 'x', partition: partitions.findIndex(({ leader }) => leader === 1) }
    const secure = clientOf(both.url, { ca })
    const outcome = secure
      .producer()
      .send(record)
      .catch(() => 'not sent')
    await vi.waitUntil(() => nodes.log.named('wrong-protocol').length > 0, PATIENTLY)
    await secure.close({ timeoutMs: 0 })
    expect(await outcome).toBe('not sent')
    expect(await clientOf(both.url).producer().send(record)).toMatchObject({ offset: 0 })
  })

  it.each([
    [
      'of another authority',
      () => writeCertificates(join(directory, 'foreign')).settings,
      /unknown authority; name that in ssl.ca.location/,
    ],
    [
      'for another host',
      () => writeCertificates(join(directory, 'host'), written, issue({ hosts: ['a.test'] })).settings,
      /not for 127.0.0.1/,
    ],
    ['missing', () => ({}), /no TLS; set security.inter.broker.protocol/],
  ])(
    'SEC-06: the certificate of a peer is %s -> no link, not even a plain one, and the log says why',
    async (_, ofPeer, reason) => {
      const peer = await nodes.start({ ...ofPeer(), 'allow.plaintext.listeners': true })
      const flags = { ...BOTH, ...SMALL_JOURNAL, ...joining(peer), 'log.dir': '/joining', 'listener.port': 0 }
      const config = readConfig({ flags, environment: {}, file: null })
      const server = await NodeServer.start({
        environment: nodes.environment,
        config,
        secret: new Uint8Array(32),
        software: 'test',
      })
      await vi.waitUntil(() => nodes.log.named('peer-refused').length > 0, PATIENTLY)
      expect(server.broker!.readiness.registered).toBe(false)
      await server.stop()
      expect(nodes.log.named('peer-refused')).toMatchObject([
        { fields: { code: 'TLS_FAILED', reason: expect.stringMatching(reason) } },
      ])
    },
  )
})

describe('the option tls', () => {
  it('no bootstrap server is trusted -> calls fail without waiting for bootstrapTimeoutMs; one good one is enough', async () => {
    const { url } = await nodes.start(writeCertificates(join(directory, 'foreign')).settings)
    const client = clientOf(url, { ca })
    const refusal = { code: 'BOOTSTRAP_UNREACHABLE', message: expect.stringContaining('unknown authority') }
    await expect(client.admin.listTopics()).rejects.toMatchObject({
      ...refusal,
      cause: { code: 'TLS_FAILED' },
    })
    await expect(client.producer().send({ topic: 't', value: 'x' })).rejects.toMatchObject(refusal)
    await expect(client.consumer({ topic: 't' })[Symbol.asyncIterator]().next()).rejects.toMatchObject(
      refusal,
    )
    await expect(
      client
        .consumer({ group: 'g', topics: ['t'] })
        [Symbol.asyncIterator]()
        .next(),
    ).rejects.toMatchObject(refusal)
    const good = await nodes.start(settings)
    expect(await clientOf(`${url},${good.url}`, { ca }).admin.listTopics()).toEqual([])
  })

  it.each([
    ['the node', {}, ['wss:']],
    ['a proxy', {}, ['wss:']],
    ['a proxy', { tls: false }, ['wss:', 'ws:']],
    ['a proxy', { tls: true }, ['wss:']],
    ['a proxy', { auth: { user: 'ann', password: 'a long password' } }, ['wss:']],
  ])(
    'SEC-06: TLS ends at %s, nodes advertise ws://, a page with %j -> dials %j',
    async (end, options, schemes) => {
      const first = await nodes.start({ ...BOTH, login: 'optional' })
      await nodes.start({ ...BOTH, login: 'optional', ...joining(first) })
      await clientOf(first.url).admin.users.create({ name: 'ann', password: 'a long password' })
      const dialled = new Set<string>()
      function TrustingWebSocket(url: string, protocol: string): unknown {
        dialled.add(new URL(url).protocol)
        return new WebSocket(end === 'a proxy' ? url.replace('wss:', 'ws:') : url, protocol, { ca })
      }
      vi.stubGlobal('WebSocket', TrustingWebSocket)
      const client = createBrowserClient({ bootstrap: `wss://localhost:${first.port}`, ...options })
      clients.push(client)
      await client.admin.createTopic({ name: 't', partitions: 2, replicationFactor: 1 })
      for (const partition of [0, 1]) await client.producer().send({ topic: 't', partition, value: 'x' })
      expect([...dialled]).toEqual(schemes)
    },
  )

  it.each([
    ['a path', { ca: './ca.pem' }, /"tls.ca" must be the content of a PEM file/],
    ['a bare key', issue().key, /must be true, false or \{ ca, cert, key \}\.$/],
    ['no check', { rejectUnauthorized: false }, /no option "tls.rejectUnauthorized"/],
    ['no key', { cert: issue().cert }, /give tls.key too/],
    ['a wrong key', { cert: issue().cert, key: issue().key }, /^tls.key: does not match/],
  ])('%s -> createClient throws', (_, tls, message) => {
    expect(() => clientOf('127.0.0.1:1', tls as never)).toThrow(message)
  })

  it('certificates in a browser -> refused, not ignored', () => {
    expect(() => createBrowserClient({ bootstrap: '127.0.0.1:1', tls: { ca } })).toThrow('only Node takes')
  })
})

describe('a node on all addresses', () => {
  const fail = vi.fn<(reason: string) => void>()

  /** Only its settings say so; the socket stays on loopback. */
  function startExposed(given: ConfigSource): Promise<NodeServer> {
    const { listeners, process } = nodes.environment
    const flags = { 'listener.host': '0.0.0.0', 'kafka.listener.port': -1, ...given }
    const listen: typeof listeners.listen = async (options) => {
      const listener = await listeners.listen({ ...options, host: '127.0.0.1' })
      return { port: listener.port, close: () => listener.close() }
    }
    return nodes.start(flags, {
      environment: { ...nodes.environment, process: { ...process, fail }, listeners: { listen } },
    })
  }

  async function warningsOf({ port }: NodeServer): Promise<readonly string[]> {
    const answer = await fetch(`http://127.0.0.1:${port}/readyz`)
    return ((await answer.json()) as { warnings?: string[] }).warnings ?? []
  }

  it.each([
    ['nothing', {}, ['without TLS, so', 'Set login=required']],
    ['TLS', settings, ['Set login=required']],
    ['TLS and plain', { ...BOTH, 'ssl.client.auth': 'required' }, ['without TLS too', 'Set login=required']],
    [
      'logins on a trusted network',
      { login: 'required', 'allow.plaintext.listeners': true },
      ['without TLS, so'],
    ],
    ['TLS and logins', { ...settings, login: 'required' }, []],
    ['client certificates', { ...settings, 'ssl.client.auth': 'required' }, []],
    ['loopback instead', { 'listener.host': '127.0.0.1', 'allow.plaintext.listeners': false }, []],
  ])('SEC-06: with %s -> the log and /readyz warn of the rest', async (_, given, expected) => {
    const warnings = await warningsOf(await startExposed(given))
    expect(warnings).toEqual(expected.map((text) => expect.stringContaining(text)))
    expect(nodes.log.named('node-exposed').map(({ fields }) => fields['reason'])).toEqual(warnings)
  })

  it.each([{ 'allow.plaintext.listeners': false }, { login: 'optional' }, { authorizer: 'on' }])(
    'SEC-06: %o without TLS -> no start',
    async (given) => {
      await expect(startExposed(given)).rejects.toThrow(
        /may not listen on 0.0.0.0 without TLS.* Set ssl.cert/,
      )
    },
  )

  it('SEC-06: the first user -> the running node warns; its next start fails unless plain is allowed', async () => {
    const same = { 'log.dir': '/same' }
    const server = await startExposed(same)
    const client = clientOf(server.url)
    await client.admin.users.create({ name: 'alice', password: 'a long password' })
    await client.close()
    expect((await warningsOf(server))[0]).toContain('will not start so again')
    await nodes.stop()
    await startExposed({ ...same, 'allow.plaintext.listeners': true })
    await nodes.stop()
    expect(fail).not.toHaveBeenCalled()
    await startExposed(same)
    expect(fail.mock.calls).toEqual([[expect.stringContaining('has users or rules'), null]])
  })
})
