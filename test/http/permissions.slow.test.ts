// What a caller without the permission can make a gateway do or tell.
import { once } from 'node:events'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { bytes, type Client, createClient } from '../../src/client/node.ts'
import { append } from '../../src/formats/protocol/keys.ts'
import type { Gateway } from '../../src/server/gateway/gateway.ts'
import { type EmbeddedBroker, startBroker } from '../../src/server/start-broker.ts'
import { bearer, startGateway } from '../cli/gateway-support.ts'
import { tap } from '../client/keys/scene.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'
import { playHttp, producer, RECORDS, TEXT } from './http-scene.ts'

type Access = 'read' | 'write'
type Headers = Record<string, string>

const PASSWORD = 'a password for the test'
const TOPICS = ['plain', 'carts', 'chats']
let directory: string
let broker: EmbeddedBroker
let root: Client
let web: Client
let gateway: Gateway

beforeAll(async () => {
  directory = makeDirectory('http-permissions')
  const settings = { login: 'optional', authorizer: 'on', 'super.users': 'User:ANONYMOUS;User:web' }
  broker = await startBroker({ dataDir: join(directory, 'data'), settings, log: null })
  root = broker.client()
  for (const name of TOPICS) await root.admin.createTopic({ name, partitions: 2, keyIndex: name !== 'plain' })
  await root.admin.users.create({ name: 'web', password: PASSWORD })
  web = createClient({ bootstrap: broker.url, auth: { user: 'web', password: PASSWORD } })
  const limits = { liveReaders: 100, tokens: 100, connections: 1_000 }
  gateway = await startGateway({ connection: { bootstrap: broker.url }, streams: ['chats'], limits })
})

afterAll(async () => {
  await gateway?.stop()
  await web?.close()
  await broker?.stop()
  removeDirectory(directory)
})

/** For all keys of the three topics, or for those with the prefix. */
async function tokenFor(accesses: readonly Access[], keyPrefix?: string): Promise<Headers> {
  const scopes = TOPICS.flatMap((name) =>
    accesses.map((access) =>
      keyPrefix === undefined
        ? { resource: 'topic' as const, name, access }
        : { resource: 'topic-key' as const, name, access, keyPrefix },
    ),
  )
  return bearer((await web.admin.tokens.create({ scopes })).token)
}

/** Sends the head and the first bytes of a request. */
function begin(line: string, headers: Headers, firstBytes: number) {
  const [method, path] = line.split(' ')
  const upload = request(`${gateway.url}/v1/topics/${path}`, { method, headers, agent: false })
  upload.on('error', () => {}).flushHeaders()
  upload.write('x'.repeat(firstBytes))
  const response = once(upload, 'response').then(async ([message]: IncomingMessage[]) => ({
    status: message!.statusCode,
    text: await readText(message!),
  }))
  return { upload, response }
}

async function recordCount(topic: string): Promise<number> {
  let count = 0
  for await (const _ of root.topic(topic, { value: bytes(), tombstones: true }).records({ follow: false }))
    count++
  return count
}

const UPLOADS: readonly (readonly [name: string, headers: Headers, firstBytes: number])[] = [
  ['a large body', { 'content-length': '1000000' }, 0],
  ['a small body that is late', { 'content-length': '10' }, 1],
  ['a body without a length', {}, 100_000],
]

describe('the permission for a write', () => {
  it.each<[string, Access[], string | undefined]>([
    ['POST plain/records', ['read'], undefined],
    ['POST plain/records?key=ada/1', ['write'], 'ada/'],
    ['POST carts/records', ['write'], 'ada/'],
    ['POST carts/records?key=bob/1', ['write'], 'ada/'],
    ['POST carts/records?key=ada/1&delay=1h', ['write'], 'ada/'],
    ['PUT carts/keys/ada/1', ['read'], 'ada/'],
    ['PUT carts/keys/bob/1', ['read', 'write'], 'ada/'],
    ['PUT chats/streams/bob/1', ['read', 'write'], 'ada/'],
    ['POST chats/streams/ada/1', ['read'], undefined],
    ['POST chats/streams/ada/1', ['write'], 'ada/'],
  ])('HTTP-12: %s with %j on %s -> 403 before the body has been sent', async (line, accesses, keyPrefix) => {
    const token = await tokenFor(accesses, keyPrefix)
    for (const [name, headers, firstBytes] of UPLOADS) {
      const { upload, response } = begin(line, { ...TEXT, ...token, ...headers }, firstBytes)
      expect(await response, name).toEqual({
        status: 403,
        text: expect.stringContaining('TOPIC_AUTHORIZATION_FAILED'),
      })
      upload.destroy()
    }
  })

  it.each<[string, Access[], string | undefined, number, number]>([
    ['POST plain/records', ['write'], undefined, 200, 1],
    ['POST plain/records?key=ada/1&delay=1h', ['write'], undefined, 202, 0],
    ['POST carts/records', ['write'], undefined, 200, 1],
    ['POST carts/records?key=ada/1', ['write'], 'ada/', 200, 1],
    ['PUT carts/keys/ada/1', ['write'], 'ada/', 200, 1],
    ['PUT chats/streams/ada/large', ['read', 'write'], 'ada/', 201, 1],
  ])(
    'a large %s with %j on %s -> %i, and the check stores nothing',
    async (line, accesses, keyPrefix, status, added) => {
      const topic = /^\w+ (\w+)/.exec(line)![1]!
      const before = await recordCount(topic)
      const { upload, response } = begin(line, { ...TEXT, ...(await tokenFor(accesses, keyPrefix)) }, 200_000)
      upload.end()
      expect([(await response).status, (await recordCount(topic)) - before]).toEqual([status, added])
    },
  )

  it('a small body that is there -> no check; a check without a response -> the write goes on', () =>
    playHttp({}, async ({ gateway: handler, sleep }) => {
      const one = handler(RECORDS)
      const { requests, next } = tap(append)
      expect([(await one.put('t/keys/k', 'small')).status, requests.length]).toEqual([200, 1])
      next.push((send) => sleep(5_000).then(send))
      expect([(await one.put('t/keys/k', 'x'.repeat(100_000))).status, requests.length]).toEqual([200, 3])
      await sleep(5_000)
    }))
})

describe('a stream that the caller may not read', () => {
  const REQUESTS: readonly (readonly [method: string, headers: Headers, body?: string])[] = [
    ['POST', TEXT, 'x'],
    ['POST', { 'content-type': 'application/json' }, '1'],
    ['POST', { ...TEXT, 'stream-seq': '1' }, 'x'],
    ['POST', { ...TEXT, 'stream-seq': '9' }, 'x'],
    ['POST', { ...TEXT, ...producer('p', 0, 0) }, 'x'],
    ['POST', { 'stream-closed': 'true' }],
    ['POST', TEXT, 'x'.repeat(4_194_300)],
    ['PUT', TEXT],
    ['PUT', { ...TEXT, 'if-none-match': '*' }],
    ['DELETE', {}],
    ['HEAD', {}],
    ['GET', {}],
  ]

  async function send(path: string, token: Headers, [method, headers, body]: (typeof REQUESTS)[number]) {
    const url = `${gateway.url}/v1/topics/chats/streams/${path}`
    const response = await fetch(url, { method, headers: { ...token, ...headers }, body: body ?? null })
    const { date: _, ...others } = Object.fromEntries(response.headers)
    return { status: response.status, headers: others, text: await response.text() }
  }

  it.each<[Access[], string | undefined]>([
    [['read', 'write'], 'bob/'],
    [['write'], 'ada/'],
    [['write'], undefined],
  ])(
    '%j on %s -> the same 403 whether it is open, closed, expired or absent',
    async (accesses, keyPrefix) => {
      const [ada, other] = [await tokenFor(['read', 'write'], 'ada/'), await tokenFor(accesses, keyPrefix)]
      const base = `ada/${accesses.length}-${keyPrefix}`
      await send(`${base}open`, ada, ['PUT', TEXT])
      await send(`${base}open`, ada, ['POST', { ...TEXT, 'stream-seq': '5', ...producer('p', 3, 0) }, 'a'])
      await send(`${base}closed`, ada, ['PUT', { ...TEXT, 'stream-closed': 'true' }])
      await send(`${base}expired`, ada, ['PUT', { ...TEXT, 'stream-ttl': '0' }, 'a'])
      for (const one of REQUESTS) {
        const absent = await send(`${base}absent`, other, one)
        expect(absent.status).toBe(403)
        for (const name of ['open', 'closed', 'expired'])
          expect(await send(base + name, other, one)).toEqual(absent)
      }
      expect((await send(`${base}open`, ada, ['GET', {}])).text).toBe('a')
    },
  )
})
