// Runs the web example as two processes. One reads from an observer, which the tests hold behind.
import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { formatToken, topicIdentity } from '../../../src/client/common/token.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'
import { REPOSITORY_ROOT } from '../../tidy/real-tree.ts'
import { readDocument } from '../documents.ts'

const EXAMPLE = 'examples/guestbook.mjs'
const TOPIC = 'guestbook'
/** A cut must not fence a broker or end its reads, however slow the machine is. */
const SETTINGS = { 'broker.session.timeout.ms': 600_000, 'replica.lag.time.max.ms': 600_000 } as const

interface Page {
  readonly status: number
  readonly text: string
  readonly cookie: string
}

async function visit(url: string, cookie = '', entry: string | null = null): Promise<Page> {
  const method = entry === null ? 'GET' : 'POST'
  const response = await fetch(url, { method, body: entry, headers: { cookie, connection: 'close' } })
  const { status, headers } = response
  expect(headers.get('content-type')).toBe('text/plain; charset=utf-8')
  expect(headers.get('x-content-type-options')).toBe('nosniff')
  return { status, text: await response.text(), cookie: headers.get('set-cookie')!.split(';')[0]! }
}

const servers: ChildProcess[] = []
let cluster: TestCluster
let observer: number
let writer: string
let reader: string

/** @returns its address */
async function startServer(replica: number): Promise<string> {
  const env = { VLTAVA_BOOTSTRAP: cluster.bootstrap, PORT: '0', REPLICA: String(replica) }
  const server = spawn(process.execPath, [EXAMPLE], { cwd: REPOSITORY_ROOT, env })
  servers.push(server)
  for await (const line of createInterface(server.stdout)) return line
  throw new Error(`${EXAMPLE} ended: ${(await server.stderr.toArray()).join('')}`)
}

async function whenObserverHas({ cookie }: Page): Promise<void> {
  const after = cookie.slice('vltava='.length)
  await cluster.client().read({ topic: TOPIC, after, readFrom: observer, maxWaitMs: 120_000 })
}

beforeAll(async () => {
  cluster = await startCluster({ brokers: 2, sockets: true, settings: SETTINGS })
  const { admin } = cluster.client()
  await admin.createTopic({ name: TOPIC, partitions: 1, replicationFactor: 1, observers: 1 })
  const { leader, observers } = (await admin.describeTopic(TOPIC)).partitions[0]!
  observer = observers[0]!
  writer = await startServer(leader!)
  reader = await startServer(observer)
})

afterAll(async () => {
  for (const server of servers) server.kill()
  await cluster.stop()
})

describe('the guestbook', () => {
  it('its length: 40 lines at most', () => {
    expect(readDocument(EXAMPLE).trimEnd().split('\n').length).toBeLessThanOrEqual(40)
  })

  it('a replica that is behind: no cookie -> an old page; the cookie -> never an old page', async () => {
    await whenObserverHas(await visit(writer, '', 'first'))
    expect(await visit(reader)).toMatchObject({ status: 200, text: 'first\n' })
    cluster.partition([1], [2])
    const saved = await visit(writer, '', '<b>příliš</b>')
    expect(saved.status).toBe(201)
    expect(await visit(reader)).toMatchObject({ status: 200, text: 'first\n' })
    const refused = { status: 503, text: 'Please try again (REPLICA_BEHIND).\n', cookie: saved.cookie }
    expect(await visit(reader, `not-vltava=1; ${saved.cookie}; theme=dark`)).toEqual(refused)
    cluster.heal()
    await whenObserverHas(saved)
    expect(await visit(reader, saved.cookie)).toMatchObject({ status: 200, text: 'first\n<b>příliš</b>\n' })
  })

  it('a cookie that is nonsense, cut or of another cluster -> 400, and a cookie that works', async () => {
    const topic = topicIdentity('another', { name: TOPIC, topicId: 'A'.repeat(22) })
    const foreign = formatToken([{ topic, partition: 0, leaderEpoch: 0, offset: 1 }])
    for (const token of ['<script>', foreign.slice(0, -1), foreign]) {
      const page = await visit(writer, `vltava=${token}`)
      expect(page).toMatchObject({ status: 400, text: 'Your cookie was not valid. Please try again.\n' })
      expect((await visit(writer, page.cookie)).status).toBe(200)
    }
  })

  it('an entry that is too long -> 413, and nothing is stored', async () => {
    expect((await visit(writer, '', 'x'.repeat(1_001))).status).toBe(413)
    expect((await visit(writer)).text).not.toContain('xxx')
  })
})
