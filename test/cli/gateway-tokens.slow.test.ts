// The gateway in front of a broker that requires logins, client certificates being one of them, and enforces ACLs.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createLog } from '../../src/base/log.ts'
import { runCommand } from '../../src/cli/main.ts'
import type { Client } from '../../src/client/client.ts'
import { createClient, text } from '../../src/client/node.ts'
import type { Router } from '../../src/http/router.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { VltavaError } from '../../src/model/errors.ts'
import type { ConnectCaller } from '../../src/server/gateway/caller-clients.ts'
import { idOf } from '../../src/server/gateway/credentials.ts'
import type { Gateway } from '../../src/server/gateway/gateway.ts'
import { TokenRouters } from '../../src/server/gateway/token-routers.ts'
import { type EmbeddedBroker, startBroker } from '../../src/server/start-broker.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { writeCertificates } from '../support/certificates.ts'
import { capture } from './capture.ts'
import { bearer, expectToBecome, metric, startGateway, statusOf } from './gateway-support.ts'

const PASSWORD = 'a password for the test'
const logged: string[] = []
let directory: string
let broker: EmbeddedBroker
let root: Client
let web: Client
let gateway: Gateway
let connection: { readonly bootstrap: string; readonly tls: { readonly ca: string } }
let rootCertificate: { readonly cert: string; readonly key: string }

beforeAll(async () => {
  directory = makeDirectory('gateway-tokens')
  const certificates = writeCertificates(join(directory, 'tls'))
  const security = { login: 'required', authorizer: 'on', 'ssl.client.auth': 'requested' }
  const settings = { ...certificates.settings, ...security, 'super.users': 'User:admin;User:CN=root' }
  broker = await startBroker({ dataDir: join(directory, 'data'), settings, log: null })
  connection = { bootstrap: broker.url, tls: { ca: certificates.ca } }
  rootCertificate = certificates.issue({ commonName: 'root' })
  root = broker.client()
  for (const name of ['chats', 'orders']) await root.admin.createTopic({ name, keyIndex: true })
  for (const name of ['admin', 'gateway']) await root.admin.users.create({ name, password: PASSWORD })
  web = createClient({ ...connection, auth: { user: 'admin', password: PASSWORD } })
  gateway = await startGateway({
    connection: { ...connection, tls: { ...connection.tls, ...rootCertificate } },
    streams: ['chats'],
    allowedOrigins: ['https://shop.example.com'],
    log: createLog((level, event, fields) => void logged.push(JSON.stringify([level, event, fields]))),
  })
})

afterAll(async () => {
  await gateway?.stop()
  await web?.close()
  await broker?.stop()
  removeDirectory(directory)
})

async function tokenFor(name: string, key: string, lifetimeMs = 900_000): Promise<string> {
  const scopes = (['read', 'write'] as const).map((access) => ({
    resource: 'topic-key' as const,
    name,
    key,
    access,
  }))
  return (await web.admin.tokens.create({ scopes, lifetimeMs })).token
}

const records = (key: string, { url }: Gateway = gateway): string =>
  `${url}/v1/topics/orders/records?key=${key}`
const post = (url: string, token: string): Promise<number> =>
  statusOf(fetch(url, { method: 'POST', body: 'x', headers: bearer(token) }))

describe('gateway: tokens', () => {
  it("no token, while the gateway has a super user's certificate or password -> 401, and nothing is stored", async () => {
    const other = await startGateway({
      connection: { ...connection, auth: { user: 'admin', password: PASSWORD } },
    })
    onTestFinished(() => other.stop())
    await expectToBecome(() => metric(gateway, 'stream_expiry_failing{topic="chats"}'), 0)
    for (const one of [gateway, other]) {
      const response = await fetch(records('nobody', one), { method: 'POST', body: 'x' })
      expect([response.status, response.headers.get('www-authenticate')]).toEqual([
        401,
        'Basic realm="vltava", charset="UTF-8", Bearer',
      ])
      expect(await response.json()).toMatchObject({ code: 'UNAUTHORIZED', definite: true })
    }
    expect(await root.topic('orders', { value: text() }).get('nobody')).toBeNull()
  })

  it('a token for one key -> that key only, and in the URL only for GET', async () => {
    const token = await tokenFor('orders', 'ada')
    expect([await post(records('ada'), token), await post(records('bob'), token)]).toEqual([200, 403])
    const inUrl = (key: string): string => `${records(key)}&access_token=${token}`
    expect(await (await fetch(inUrl('ada'))).json()).toMatchObject([{ key: 'ada', value: 'x' }])
    expect(await statusOf(fetch(inUrl('bob')))).toBe(403)
    expect(await statusOf(fetch(inUrl('ada'), { method: 'POST', body: 'x' }))).toBe(401)
    expect(await statusOf(fetch(inUrl('ada'), { headers: bearer(token) }))).toBe(400)
    expect(logged.filter((line) => line.includes(token))).toEqual([])
  })

  it.each([
    ['Digest YTpi', 'Bearer <token>'],
    ['Bearer', 'Bearer <token>'],
    ['Bearer wrong', 'token'],
  ])(
    'Authorization: %s -> a 401 that a listed page can read, and no client is kept',
    async (authorization, message) => {
      const before = await metric(gateway, 'token_clients')
      const origin = 'https://shop.example.com'
      const response = await fetch(records('ada'), { headers: { authorization, origin } })
      expect(response.status).toBe(401)
      expect(Object.fromEntries(response.headers)).toMatchObject({
        'access-control-allow-origin': origin,
        'x-content-type-options': 'nosniff',
      })
      expect(await response.json()).toMatchObject({
        message: expect.stringContaining(message),
        definite: true,
      })
      expect(await metric(gateway, 'token_clients')).toBeLessThanOrEqual(before!)
    },
  )

  it('a preflight, which has no token -> allowed', async () => {
    const headers = { origin: 'https://shop.example.com' }
    expect(await statusOf(fetch(records('ada'), { method: 'OPTIONS', headers }))).toBe(204)
  })

  it('a token expires during an event stream -> the stream ends with the reason, and the next request is a 401', async () => {
    const token = await tokenFor('orders', 'brief', 5_000)
    const url = `${records('brief')}&offset=-1&live=sse&access_token=${token}`
    const response = await fetch(url)
    // On a busy machine, the token may have expired already.
    expect(await response.text()).toMatch(
      response.ok ? /event: error\n.*SASL_AUTHENTICATION_FAILED/ : /SASL_/,
    )
    expect(await statusOf(fetch(url))).toBe(401)
  })

  it('HTTP-12: more tokens than places, some invalid, some reading -> writes go on, and readers stay', async () => {
    const other = await startGateway({ connection })
    onTestFinished(() => other.stop())
    const tokens = await Promise.all(Array.from({ length: 14 }, (_, i) => tokenFor('orders', `user-${i}`)))
    const follow = (i: number): Promise<Response> =>
      fetch(`${records(`user-${i}`, other)}&offset=now&live=sse`, { headers: bearer(tokens[i]!) })
    const readers: Response[] = []
    for (let i = 0; i < 10; i++) readers.push(await follow(i))
    expect(readers.map(({ status }) => status)).toEqual([...Array(9).fill(200), 503])
    const invalid = Promise.all(
      Array.from({ length: 40 }, (_, i) => post(records('a', other), `invalid-${i}`)),
    )
    for (const [i, token] of tokens.entries())
      expect(await post(records(`user-${i}`, other), token)).toBe(200)
    expect(new Set(await invalid)).toEqual(new Set([401]))
    expect([await metric(other, 'token_clients'), await metric(other, 'live_readers')]).toEqual([10, 9])
    for (const { body } of readers) await body!.cancel()
  })

  it('HTTP-12: 10,000 tokens at once, then in turn -> bounded clients and logins, and a known token is always served', async () => {
    const open = { now: 0, most: 0 }
    const connect: ConnectCaller = async (credentials) => {
      open.most = Math.max(open.most, ++open.now)
      await new Promise(setImmediate)
      const close = async (): Promise<void> => void open.now--
      if (!idOf(credentials).startsWith('invalid')) return { close } as Client
      await close()
      throw new VltavaError('SASL_AUTHENTICATION_FAILED', 'refused')
    }
    const router = { isIdle: true, handle: async () => ({ status: 200 }), close: async () => {} }
    const createRouter = (): Router => router as unknown as Router
    const routers = new TokenRouters({ clock: createNodeClock(), clientsMax: 100, connect, createRouter })
    const request = new Request('http://localhost/')
    const send = (token: string): Promise<unknown> =>
      routers
        .handle(request, { credentials: { token }, sender: ['a', ''], isLiveRead: false, onLogin() {} })
        .then(
          ({ status }) => status,
          ({ code }) => code,
        )
    await send('known')
    const flood = Promise.all(Array.from({ length: 10_000 }, (_, i) => send(`invalid-${i}`)))
    expect(await send('known')).toBe(200)
    expect(new Set(await flood)).toEqual(new Set(['SASL_AUTHENTICATION_FAILED', 'BUSY']))
    expect([routers.size, open.most]).toEqual([1, 33])
    for (let i = 0; i < 10_000; i++) expect(await send(`valid-${i}`)).toBe(200)
    expect([routers.size, open.most]).toEqual([100, 101])
    await routers.close()
    expect(open.now).toBe(0)
  })
})

describe("gateway: its own user's permissions", () => {
  const put = (url: string, token: string, ttl: string): Promise<Response> =>
    fetch(url, { method: 'PUT', body: 'secret', headers: { ...bearer(token), 'stream-ttl': ttl } })

  it('none -> it stays ready, reports that nothing is erased, and does not blame the token', async () => {
    await root.admin.createTopic({ name: 'notes', keyIndex: true })
    const other = await startGateway({ connection, streams: ['notes'] })
    onTestFinished(() => other.stop())
    await expectToBecome(async () => (await fetch(`${other.url}/readyz`)).json(), {
      ready: true,
      reason: null,
      warnings: [expect.stringContaining('"notes" are not erased (SASL_AUTHENTICATION_FAILED)')],
      isGateway: true,
    })
    expect(await metric(other, 'stream_expiry_failing{topic="notes"}')).toBe(1)
    const token = await tokenFor('notes', 'a')
    const url = `${other.url}/v1/topics/notes/streams/a`
    expect(await statusOf(put(url, token, '1'))).toBe(201)
    await expectToBecome(() => statusOf(fetch(url, { method: 'HEAD', headers: bearer(token) })), 404)
    const response = await put(url, token, '1')
    expect([response.status, await response.text()]).toEqual([500, expect.stringContaining('own login')])
  })

  it("the ACLs of docs/operations/gateway.md -> it erases a stream that a key's token created", async () => {
    const page = readFileSync(new URL('../../docs/operations/gateway.md', import.meta.url), 'utf8')
    const commands = page.match(/^vltava acl add .*/gm)!
    const env = {
      VLTAVA_BOOTSTRAP: broker.url,
      VLTAVA_CA: join(directory, 'tls', 'ca.pem'),
      VLTAVA_USER: 'admin',
      VLTAVA_PASSWORD: PASSWORD,
    }
    for (const command of commands) {
      const args = command.replaceAll('chats', 'answers').replaceAll("'", '').split(' ').slice(1)
      expect(await capture((terminal) => runCommand(args, terminal), { env })).toMatchObject({ code: 0 })
    }
    await root.admin.createTopic({ name: 'answers', keyIndex: true })
    const auth = { user: 'gateway', password: PASSWORD }
    const other = await startGateway({ connection: { ...connection, auth }, streams: ['answers'] })
    onTestFinished(() => other.stop())
    const url = `${other.url}/v1/topics/answers/streams/a`
    const token = await tokenFor('answers', 'a')
    expect(await statusOf(put(url, token, '1'))).toBe(201)
    await expectToBecome(() => metric(other, 'erased_streams_total{topic="answers"}'), 1)
    expect(await metric(other, 'stream_expiry_failing{topic="answers"}')).toBe(0)
    const { records: left } = await root.read({
      topic: 'answers',
      partition: 0,
      from: 'beginning',
      keys: ['a'],
    })
    expect(left.filter(({ value }) => value !== null)).toEqual([])
    // The gateway may erase, but it does not lend that permission.
    expect(await statusOf(put(url, token, '600'))).toBe(201)
    expect(await statusOf(fetch(url, { method: 'DELETE', headers: bearer(token) }))).toBe(403)
  })
})
