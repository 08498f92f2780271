// Logins that need real TLS: certificates, PLAIN, and the readers of /metrics.
import { mkdtempSync, rmSync } from 'node:fs'
import { get, type RequestOptions } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import kafkajs, { type KafkaConfig } from 'kafkajs'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, type CreateClientOptions, createClient } from '../../../src/client/node.ts'
import type { NodeServer } from '../../../src/server/node-server.ts'
import { operatorToken } from '../../../src/server/security/operator-token.ts'
import { Nodes } from '../../kafka/nodes.ts'
import { testAuthority, writeCertificates } from '../../support/certificates.ts'

const password = 'a long: password'
const directory = mkdtempSync(join(tmpdir(), 'vltava-logins-'))
const { ca, issue, settings } = writeCertificates(directory)
const BILLING = { ca, ...issue({ commonName: 'billing' }) }
const nodes = new Nodes()
const clients: Client[] = []
const ofOperator = (): Promise<string> => operatorToken(new Uint8Array(32), Date.now())
let server: NodeServer

function adminOf(options: Partial<CreateClientOptions>): Client['admin'] {
  clients.push(createClient({ bootstrap: server.url, tls: { ca }, ...options }))
  return clients.at(-1)!.admin
}

async function kafkaTopics(config: Partial<KafkaConfig>): Promise<string[]> {
  const admin = new kafkajs.Kafka({
    brokers: [server.kafka!],
    logLevel: 0,
    connectionTimeout: 60_000,
    retry: { retries: 0 },
    ...config,
  }).admin()
  try {
    await admin.connect()
    return await admin.listTopics()
  } finally {
    await admin.disconnect()
  }
}

function statusOf(options: RequestOptions): Promise<number | undefined> {
  const where = { host: '127.0.0.1', port: server.port, path: '/metrics', ca, agent: false }
  return new Promise((resolve, reject) => {
    get({ ...where, ...options }, (response) => resolve(response.resume().statusCode)).on('error', reject)
  })
}

beforeAll(async () => {
  server = await nodes.start({
    ...settings,
    'ssl.client.auth': 'requested',
    'allow.plaintext.listeners': 'true',
    login: 'required',
    authorizer: 'on',
    'super.users': 'User:admin;User:CN=billing',
  })
  const admin = adminOf({ auth: { token: ofOperator } })
  for (const name of ['admin', 'guest']) await admin.users.create({ name, password })
  await admin.createTopic({ name: 'news', partitions: 1, replicationFactor: 1 })
})

afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()))
  await nodes.stop()
  rmSync(directory, { recursive: true })
})

describe('logins over TLS', () => {
  it('SEC-32: native -> a certificate is a login, a password wins over it, and TLS alone is none', async () => {
    expect(await adminOf({ tls: BILLING }).permissions()).toMatchObject({ principal: 'User:CN=billing' })
    expect(await adminOf({ tls: BILLING, auth: { user: 'guest', password } }).permissions()).toMatchObject({
      principal: 'User:guest',
    })
    await expect(adminOf({}).permissions()).rejects.toThrow('needs a login')
  })

  it('pasted PEM, a list of CAs and a servername -> the client connects, and that name is the one checked', async () => {
    const both = (BILLING.key + BILLING.cert).replaceAll('\n', '\\n')
    const tls = { ca: [testAuthority('Other').ca, Buffer.from(` ${ca}`)], cert: both, key: both }
    expect((await adminOf({ tls: { ...tls, servername: 'localhost' } }).permissions()).principal).toBe(
      'User:CN=billing',
    )
    await expect(adminOf({ tls: { ...tls, servername: 'other.test' } }).permissions()).rejects.toThrow(
      'not for other.test',
    )
  })

  it('SEC-32: Kafka -> the same, with PLAIN', async () => {
    expect(await kafkaTopics({ ssl: BILLING })).toEqual(['news'])
    expect(
      await kafkaTopics({ ssl: BILLING, sasl: { mechanism: 'plain', username: 'guest', password } }),
    ).toEqual([])
    expect(
      await kafkaTopics({ ssl: { ca }, sasl: { mechanism: 'plain', username: 'admin', password } }),
    ).toEqual(['news'])
    await expect(kafkaTopics({ ssl: { ca } })).rejects.toThrow('Closed connection')
  })
})

describe('the metrics of a locked node', () => {
  it('SEC-25, SEC-37: each kind of reader -> only a login that may describe the cluster reads them', async () => {
    const scoped = await adminOf({ tls: BILLING }).tokens.create({
      scopes: [{ resource: 'topic', name: 'news', access: 'read' }],
    })
    const cases: [RequestOptions, number][] = [
      [{}, 401],
      [{ auth: 'admin:wrong' }, 401],
      [{ headers: { authorization: 'Basic ???' } }, 401],
      [{ auth: `guest:${password}` }, 403],
      [{ headers: { authorization: `Bearer ${scoped.token}` } }, 403],
      [{ headers: { authorization: `Bearer ${await ofOperator()}` } }, 200],
      [{ auth: `admin:${password}` }, 200],
      [BILLING, 200],
      [{ path: '/readyz' }, 200],
    ]
    expect(await Promise.all(cases.map(([options]) => statusOf(options)))).toEqual(
      cases.map(([, status]) => status),
    )
  })

  it('the right password without TLS -> refused, and no browser is invited to send one', async () => {
    const headers = { authorization: `Basic ${btoa(`admin:${password}`)}` }
    const response = await fetch(`http://127.0.0.1:${server.port}/metrics`, { headers })
    expect([response.status, response.headers.get('www-authenticate')]).toEqual([
      401,
      'Bearer realm="vltava"',
    ])
    expect(await response.text()).toContain('needs TLS')
  })

  it.each([
    [{ login: 'required', 'metrics.access': 'anyone' }, 200],
    [{ login: 'optional' }, 200],
    [{ login: 'optional', authorizer: 'on' }, 401],
  ])('%o and no login -> %i', async (given, status) => {
    const { port } = await nodes.start({ ...settings, ...given })
    expect(await statusOf({ port })).toBe(status)
  })
})
