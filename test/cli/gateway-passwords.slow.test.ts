// HTTP Basic at the gateway, and the limits on logins that its callers share, in front of a broker that requires logins.
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { createLog } from '../../src/base/log.ts'
import { type Client, createClient, text } from '../../src/client/node.ts'
import type { Gateway } from '../../src/server/gateway/gateway.ts'
import { type EmbeddedBroker, startBroker } from '../../src/server/start-broker.ts'
import { describeInChromium } from '../console/harness.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { bearer, expectToBecome, metric, startGateway, statusOf } from './gateway-support.ts'
import { ok, startListener } from './gateway-wire.ts'

const PASSWORD = 'a password for the test'
const SHOP = 'https://shop.example.com'
const CHROME = 'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/156.0.0.0'
const logged: string[] = []
let directory: string
let broker: EmbeddedBroker
let root: Client
let gateway: Gateway

async function startLockedBroker(name: string, settings: Record<string, string | number> = {}) {
  const locked = await startBroker({
    dataDir: join(directory, name),
    settings: { login: 'required', ...settings },
    log: null,
  })
  const client = locked.client()
  await client.admin.createTopic({ name: 'orders', keyIndex: true })
  await client.admin.users.create({ name: 'hook', password: PASSWORD })
  return [locked, client] as const
}

beforeAll(async () => {
  directory = makeDirectory('gateway-passwords')
  ;[broker, root] = await startLockedBroker('data')
  gateway = await startGateway({
    connection: { bootstrap: broker.url },
    allowedOrigins: [SHOP],
    log: createLog((level, event, fields) => void logged.push(JSON.stringify([level, event, fields]))),
  })
})

afterAll(async () => {
  await gateway?.stop()
  await broker?.stop()
  removeDirectory(directory)
})

const basic = (pair: string | Buffer) => ({ authorization: `Basic ${Buffer.from(pair).toString('base64')}` })
const HOOK = basic(`hook:${PASSWORD}`)
const records = (key: string, { url }: Gateway = gateway): string =>
  `${url}/v1/topics/orders/records?key=${key}`
const post = (headers: Record<string, string>, one: Gateway = gateway): Promise<number> =>
  statusOf(fetch(records('a', one), { method: 'POST', body: 'x', headers }))

describe('gateway: passwords', () => {
  it.each([
    ['žofie, a=b', 'heslo: příliš:žluťoučké 🐎', 'SCRAM-SHA-256'],
    ['only-512', PASSWORD, 'SCRAM-SHA-512'],
  ] as const)(
    'user %s with password %s and %s -> writes, and with another password not',
    async (name, password, mechanism) => {
      await root.admin.users.create({ name, password, mechanisms: [mechanism] })
      expect([await post(basic(`${name}:${password}`)), await post(basic(`${name}:${password}x`))]).toEqual([
        200, 401,
      ])
    },
  )

  it.each([
    ['a wrong password', basic('hook:secret'), 'The user name or the password is wrong.'],
    ['an unknown user', basic('nobody:secret'), 'The user name or the password is wrong.'],
    ['no colon', basic('secret'), 'name:password'],
    ['no name', basic(':secret'), 'name:password'],
    ['no password', basic('secret:'), 'name:password'],
    ['a control character in the name', basic('a\0b:secret'), 'name:password'],
    ['Latin-1', basic(Buffer.from('hook:secreté', 'latin1')), 'UTF-8'],
    ['no Base64', { authorization: 'Basic hook:secret' }, 'Base64'],
  ])('%s -> a 401 that does not quote it, nor does the log', async (_, headers, message) => {
    const response = await fetch(records('a'), { headers })
    const body = await response.text()
    expect([response.status, JSON.parse(body).message]).toEqual([401, expect.stringContaining(message)])
    for (const secret of ['secret', headers.authorization.slice(6)])
      expect(body + logged.join()).not.toContain(secret)
  })

  it('a password and access_token together -> 400', async () => {
    expect(await statusOf(fetch(`${records('a')}&access_token=a`, { headers: HOOK }))).toBe(400)
  })

  it.each(['changed', 'deleted'])(
    'SEC-28: a user is %s -> its event stream ends, and its password is refused at once',
    async (name) => {
      await root.admin.users.create({ name, password: PASSWORD })
      const headers = basic(`${name}:${PASSWORD}`)
      const key = `${gateway.url}/v1/topics/orders/keys/${name}`
      expect(await statusOf(fetch(key, { method: 'PUT', body: 'x', headers }))).toBe(200)
      const events = await fetch(`${records(name)}&offset=-1&live=sse`, { headers })
      if (name === 'deleted') await root.admin.users.delete(name)
      else await root.admin.users.setPassword({ name, password: `new ${PASSWORD}` })
      expect(await statusOf(fetch(key, { headers }))).toBe(401)
      expect(await post(headers)).toBe(401)
      expect(await events.text()).toContain('event: control')
      expect(await post(basic(`${name}:new ${PASSWORD}`))).toBe(name === 'deleted' ? 401 : 200)
    },
  )

  it.each<[string, Record<string, string>, boolean]>([
    ['POST', {}, true],
    ['GET', basic('hook:wrong'), true],
    ['POST', { 'user-agent': CHROME }, true],
    ['GET', bearer('wrong'), false],
    ['GET', { 'user-agent': CHROME }, false],
    ['GET', { 'sec-fetch-site': 'none' }, false],
    ['POST', { origin: SHOP, ...basic('hook:wrong') }, false],
  ])('a refused %s with %j -> challenged to use Basic: %s', async (method, headers, isOffered) => {
    const response = await fetch(records('a'), { method, headers })
    await response.arrayBuffer()
    const expected = isOffered ? 'Basic realm="vltava", charset="UTF-8", Bearer' : 'Bearer'
    expect([response.status, response.headers.get('www-authenticate')]).toEqual([401, expected])
  })

  it.each<[Record<string, string>, number]>([
    [{ origin: SHOP, 'sec-fetch-site': 'cross-site' }, 200],
    [{ origin: 'https://foreign.example' }, 403],
    [{ 'sec-fetch-site': 'cross-site' }, 403],
    [{ 'user-agent': CHROME }, 403],
  ])(
    'HTTP-11: a GET with a password and %j -> %i, and a 403 also for a wrong one',
    async (browser, status) => {
      const read = (headers: object): Promise<number> =>
        statusOf(fetch(records('a'), { headers: { ...browser, ...headers } }))
      expect([await read(HOOK), await read(basic('hook:wrong'))]).toEqual([
        status,
        status === 200 ? 401 : 403,
      ])
    },
  )
})

describe("gateway: the brokers' limits on connections", () => {
  async function startBehind(name: string, settings: Record<string, number>) {
    const [locked, client] = await startLockedBroker(name, settings)
    onTestFinished(() => locked.stop())
    const own = await startGateway({
      connection: { bootstrap: locked.url },
      limits: { liveReaders: 100, tokens: 100, connections: 1_000 },
    })
    onTestFinished(() => own.stop())
    return { own, client, bootstrap: locked.url }
  }

  it("HTTP-12: wrong passwords use up the rate of new connections -> another user's first login is served", async () => {
    const { own } = await startBehind('rate', { 'max.connection.creation.rate': 5 })
    let answeredCount = 0
    const flood = Array.from({ length: 300 }, (_, i) =>
      post(basic(`victim:guess ${i}`), own).then(
        () => answeredCount++,
        () => {},
      ),
    )
    await Promise.race(flood)
    expect(await post(HOOK, own)).toBe(200)
    expect(answeredCount).toBeLessThan(300)
    await own.stop()
    await Promise.all(flood)
  })

  it('a user has all its connections -> an idle client of its own makes room, and a busy one does not', async () => {
    const { own, bootstrap } = await startBehind('user', { 'max.connections.per.user': 1 })
    const hook = createClient({ bootstrap, auth: { user: 'hook', password: PASSWORD }, log: null })
    const scopes = [{ resource: 'topic', name: 'orders', access: 'read' }] as const
    const { token } = await hook.admin.tokens.create({ scopes, lifetimeMs: 900_000 })
    await hook.close()
    expect(await post(HOOK, own)).toBe(200)
    const events = await fetch(`${records('idle', own)}&offset=now&live=sse`, { headers: bearer(token) })
    onTestFinished(() => events.body!.cancel())
    expect([events.status, await post(HOOK, own)]).toEqual([200, 503])
  })

  it("HTTP-12: one user's readers hold all connections of the gateway's address -> another user is served", async () => {
    const { own, client, bootstrap } = await startBehind('address', { 'max.connections.per.ip': 8 })
    await client.admin.users.create({ name: 'greedy', password: PASSWORD })
    const greedy = createClient({ bootstrap, auth: { user: 'greedy', password: PASSWORD }, log: null })
    onTestFinished(() => greedy.close())
    const scopes = [{ resource: 'topic', name: 'orders', access: 'read' }] as const
    for (let i = 1; i <= 10; i++) {
      const { token } = await greedy.admin.tokens.create({ scopes, lifetimeMs: i * 100_000 })
      fetch(`${records('idle', own)}&offset=now&live=sse`, { headers: bearer(token) })
        .then((response) => response.text())
        .catch(() => {})
    }
    await expectToBecome(async () => (await metric(own, 'live_readers'))! >= 5, true)
    expect(await post(HOOK, own)).toBe(200)
  })
})

describeInChromium('gateway: passwords in a browser', (open) => {
  it('HTTP-11: a browser that would answer a challenge -> it gets none, and a foreign page cannot use its password', async () => {
    const { url: foreign } = await startListener({
      handle: async () => ({ ...ok('<p></p>'), headers: { 'content-type': 'text/html' } }),
    })
    const httpCredentials = { username: 'hook', password: PASSWORD }
    const page = await (await open(foreign, { httpCredentials })).context().newPage()
    expect((await page.goto(records('page')))!.status()).toBe(401)
    await page.setExtraHTTPHeaders(HOOK)
    await page.goto(foreign)
    const submit = (method: string) =>
      `document.body.innerHTML = '<form method=${method} action=${records('page')}></form>'; document.forms[0].submit()`
    for (const method of ['post', 'get']) {
      await page.goto(foreign)
      const [response] = await Promise.all([page.waitForResponse(/records/), page.evaluate(submit(method))])
      expect(response.status()).toBe(403)
      await page.waitForURL(/records/)
    }
    expect(await root.topic('orders', { value: text() }).get('page')).toBeNull()
  })
})
