// Runs examples/web-service as processes, and its page in Chromium.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts } from '../../../src/cli/local/ports.ts'
import { type Client, json } from '../../../src/index.ts'
import { cellsOf, describeInChromium, expectSoon, startConsoleCluster } from '../../console/harness.ts'
import { readDocument } from '../documents.ts'
import { buildExample, TSC } from './example-project.ts'
import { NodeProcess } from './program.ts'

const ADDRESS = /http:\S+(?=\n)/
const PAYMENT: object = JSON.parse(
  /webhook --json '(.*)'/.exec(readDocument('examples/web-service/README.md'))![1]!,
)

async function startShop() {
  const project = await buildExample('web-service')
  const [port] = await freePorts(1)
  const origin = `http://127.0.0.1:${port}`
  const settings = { login: 'required', 'allowed.origins': origin }
  const cluster = await startConsoleCluster({ brokers: 1, settings })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  await client.admin.users.create({ name: 'shop', password: 'a long password', iterations: 4_096 })
  writeFileSync(join(project, 'password'), 'a long password\n')
  const env = { VLTAVA_BOOTSTRAP: cluster.bootstrap, VLTAVA_PASSWORD_FILE: 'password' }
  const start = (name: string, at = 0) =>
    new NodeProcess([`dist/${name}.js`], project, { ...env, PORT: `${at}` })
  const server = start('server', port)
  await server.printed(ADDRESS)
  const call = async (user: string, path: string, body?: unknown, url = origin) => {
    const headers = { authorization: `Basic ${btoa(`${user}:demo`)}`, 'content-type': 'application/json' }
    const response = await fetch(url + path, {
      headers,
      ...(body !== undefined && { method: 'POST', body: JSON.stringify(body) }),
    })
    return { status: response.status, body: (await response.json()) as Record<string, unknown> }
  }
  return { project, origin, cluster, client, server, start, call }
}

async function entriesOf(client: Client, user?: string): Promise<string[]> {
  const accounts = client.topic('accounts', { value: json<{ type: string; balance: number }>() })
  const entries: string[] = []
  for await (const { value } of accounts.records({ follow: false, ...(user && { keys: [user] }) }))
    entries.push(`${value.type} ${value.balance}`)
  return entries
}

it('shop: a webhook twice, five spends of 80 from 100, and killed processes -> one payment, one order, one shipment', async () => {
  const { client, server, start, call } = await startShop()
  expect((await call('provider', '/webhook', PAYMENT)).body).toEqual({ duplicate: false })
  expect((await call('provider', '/webhook', PAYMENT)).body).toEqual({ duplicate: true })

  const second = start('server')
  const spend = (url?: string) =>
    Promise.all(
      [1, 2, 3, 4, 5].map((n) =>
        call('ada', '/orders', { id: `o-${n}`, item: 'mug' }, n % 2 ? url : undefined),
      ),
    )
  const responses = await spend(await second.printed(ADDRESS))
  expect(responses.map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([201, 402, 402, 402, 402])
  await second.terminate('SIGKILL')
  expect(await spend()).toEqual(responses)

  const killed = start('worker')
  await killed.printed(/booking/)
  await killed.terminate('SIGKILL')
  const worker = start('worker')
  const entries = ['paid 100', 'ordered 20', ...Array(4).fill('declined 20'), 'shipped 20']
  await expectSoon(() => entriesOf(client)).toEqual(entries)
  await client.topic('accounts', { value: json() }).waitForGroup('dispatch', { timeout: '2m' })
  expect((await fetch(`${await worker.printed(ADDRESS)}/health`)).status).toBe(200)
  expect(await server.terminate()).toMatchObject({ code: 0, stderr: '' })
  expect(await worker.terminate()).toMatchObject({ code: 0 })

  const jobs: unknown[] = []
  for await (const { value } of client.topic('shipments', { value: json() }).records({ follow: false }))
    jobs.push(value)
  expect(jobs).toEqual([{ id: responses.find(({ status }) => status === 201)!.body['id'], item: 'mug' }])
  expect(await entriesOf(client)).toEqual(entries)
  const { topics } = await client.admin.queues.describe('shipping')
  expect(topics[0]!.policy).toMatchObject({ rateLimit: { max: 2, perMs: 1_000 } })
})

it("shop: bad requests, and a user's token on another account -> refused", async () => {
  const { cluster, call } = await startShop()
  for (const [status, user, path, body] of [
    [400, 'ada', '/orders', { id: 'o-1', item: 'yacht' }],
    [400, 'provider', '/webhook', { ...PAYMENT, cents: -5 }],
    [401, 'eve', '/session', undefined],
    [403, 'ada', '/webhook', PAYMENT],
    [404, 'ada', '/other', undefined],
    [413, 'ada', '/orders', 'x'.repeat(10_001)],
  ] as const)
    expect(await call(user, path, body)).toMatchObject({ status })

  for (const user of ['ada', 'bob']) await call(user, '/orders', { id: 'o-1', item: 'tea' })
  const bob = cluster.client({ auth: { token: (await call('bob', '/session')).body['token'] as string } })
  const accounts = bob.topic('accounts', { value: json() })
  expect(await entriesOf(bob, 'bob')).toEqual(['declined 0'])
  for (const attempt of [
    () => entriesOf(bob, 'ada'),
    () => entriesOf(bob),
    () => accounts.get('ada'),
    () => accounts.append('bob', [{ balance: 1 }]),
  ])
    await expect(attempt()).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' })
})

describeInChromium('the page of the shop', (open) => {
  it('two users -> each sees their own history, and then their orders live', async () => {
    const { project, origin, start, call } = await startShop()
    await new NodeProcess([TSC, '-p', 'page'], project).succeeded()
    await new NodeProcess(['node_modules/vite/bin/vite.js', 'build'], project).succeeded()
    start('worker')
    await call('provider', '/webhook', PAYMENT)
    const logIn = (username: string) => open(origin, { httpCredentials: { username, password: 'demo' } })
    const [ada, bob] = [await logIn('ada'), await logIn('bob')]
    await ada.getByRole('button', { name: 'mug' }).click()
    await expectSoon(() => cellsOf(ada.getByRole('table'))).toEqual([
      ['shipped', 'mug', '20'],
      ['ordered', 'mug', '20'],
      ['paid', '100 cents', '100'],
    ])
    await bob.getByRole('button', { name: 'tea' }).click()
    await expectSoon(() => cellsOf(bob.getByRole('table'))).toEqual([['declined', 'tea', '0']])
  })
})
