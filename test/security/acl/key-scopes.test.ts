import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import type { TokenScope } from '../../../src/client/admin/token-admin.ts'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { createReader } from '../../../src/client/reader.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import { fetch, read } from '../../../src/formats/protocol/fetch.ts'
import { createToken } from '../../../src/formats/protocol/security.ts'
import { PASSWORD, PATIENT, RuledCluster, ruleOf } from './ruled-cluster.ts'

const name = 'shop.carts'
const CODECS = { value: text() }
const DENIED = { code: 'TOPIC_AUTHORIZATION_FAILED' }
const READ_U1: TokenScope = { resource: 'topic-key', name, key: 'u1', access: 'read' }
const COMPRESSIONS = ['none', 'gzip', 'snappy', 'lz4'] as const

const cluster = new RuledCluster()
let topicId = ''

beforeAll(async () => {
  await cluster.start()
  const configs = { 'key.index': 'true' }
  topicId = (await cluster.root.admin.createTopic({ name, partitions: 1, replicationFactor: 1, configs }))
    .topicId
  for (const compression of COMPRESSIONS) {
    const producer = cluster.root.producer({ compression })
    const send = (key: string | null): Promise<unknown> =>
      producer.send({ topic: name, key, value: (key === 'u1' ? 'mine' : 'foreign').padEnd(200) })
    await Promise.all(['u10', 'u1', 'u', null].map(send))
  }
})
afterAll(() => cluster.stop())

const tokenFor = async (...scopes: TokenScope[]): Promise<string> =>
  (await cluster.root.admin.tokens.create({ scopes })).token

function clientWith(auth: { token: string } | { user: string; password: string }): Client {
  const client = createClient({ bootstrap: cluster.broker.url, auth, log: null })
  onTestFinished(() => client.close())
  return client
}

const outcomesOf = (calls: readonly Promise<unknown>[]): Promise<unknown[]> =>
  Promise.all(calls.map((call) => call.catch(({ code }: { code: string }) => code)))

describe('a token with topic-key scopes', () => {
  it('KEY-17: u1 beside u10 in compressed batches -> no foreign key or value in the raw response', async () => {
    const { native } = await cluster.tokenDoors(await tokenFor(READ_U1))
    const place = { topicId, partition: 0, currentLeaderEpoch: -1, maxBytes: 1_000_000, maxWaitMs: 0 }
    const partitions = [{ ...place, fetchOffset: 0, lastFetchedEpoch: -1, fromReplica: false }]
    const fetching = { ...place, minBytes: 0, partitions, session: null, forgotten: [] }
    const reading = { ...place, after: [], from: { type: 'beginning' }, limit: 100 } as const
    const request = (...names: string[]) => {
      const keys = names.map((key) => Buffer.from(key))
      return [
        native.request(fetch, { ...fetching, keys }, PATIENT),
        native.request(read, { ...reading, keys }, PATIENT),
      ]
    }
    for (const { payload } of await Promise.all(request('u1')))
      expect(
        Buffer.from(payload)
          .toString('latin1')
          .match(/mine|foreign|u10/g),
      ).toEqual(COMPRESSIONS.map(() => 'mine'))
    for (const keys of [['u10'], ['u'], [''], ['u1', 'u10']])
      expect(await outcomesOf(request(...keys))).toEqual([DENIED.code, DENIED.code])
    const inSession = { ...fetching, keys: [Buffer.from('u1')], session: { id: 1, epoch: 0 } }
    expect(await outcomesOf([...request(), native.request(fetch, inSession, PATIENT)])).toEqual(
      Array(3).fill('INVALID_REQUEST'),
    )
    expect((await native.request(read, { ...reading, limit: 0 }, PATIENT)).payload).toHaveLength(0)
  })

  it('KEY-17: appends and gets of several keys in one request -> each is allowed or refused by itself', async () => {
    const scope = { resource: 'topic-key', name: 'shop.', isPrefix: true, keyPrefix: 'é/' } as const
    const token = await tokenFor({ ...scope, access: 'write' }, { ...scope, access: 'read' }, READ_U1)
    const carts = clientWith({ token }).topic(name, CODECS)
    const keys = ['é', 'é/1', 'u1', 'é/2']
    const appends = [...keys, null].map((key) => carts.append(key, [`of ${key}`]).then(() => 'stored'))
    expect(await outcomesOf(appends)).toEqual([DENIED.code, 'stored', DENIED.code, 'stored', DENIED.code])
    const gets = keys.map(async (key) => (await carts.get(key))?.value.trim())
    expect(await outcomesOf(gets)).toEqual([DENIED.code, 'of é/1', 'mine', 'of é/2'])
    await expect(carts.send('plain', { key: 'é/1' })).rejects.toMatchObject(DENIED)
    const writer = clientWith({ token: await tokenFor({ ...scope, access: 'write' }) })
    await expect(writer.topic(name, CODECS).get('é/1')).rejects.toMatchObject(DENIED)
  })

  it.each(['client', 'reader'])(
    'records() of a %s -> history, then live; without keys, an error with the remedy',
    async (key) => {
      const auth = { token: await tokenFor({ ...READ_U1, key }) }
      vi.stubGlobal('WebSocket', WebSocket)
      onTestFinished(() => void vi.unstubAllGlobals())
      const reader = createReader({ bootstrap: cluster.broker.url, auth, log: null })
      onTestFinished(() => reader.close())
      const carts = key === 'reader' ? reader.topic(name, CODECS) : clientWith(auth).topic(name, CODECS)
      const all = cluster.root.topic(name, CODECS)
      const { token: after } = await all.send('old', { key })
      const consumer: object = key === 'client' ? { after } : {}
      const records = carts.records({ keys: [key], consumer })[Symbol.asyncIterator]()
      expect((await records.next()).value.value).toBe('old')
      await all.sendAll([
        { key: 'u10', value: 'foreign' },
        { key, value: 'new' },
      ])
      expect((await records.next()).value.value).toBe('new')
      await expect(carts.records()[Symbol.asyncIterator]().next()).rejects.toThrow('covers only some keys')
    },
  )

  it("SEC-28: the creator's ACL is removed during a long poll -> the next record is withheld", async () => {
    await cluster.user('web', ['read topic', 'describe topic'])
    const web = clientWith({ user: 'web', password: PASSWORD })
    const { token } = await web.admin.tokens.create({ scopes: [{ ...READ_U1, key: 'late' }] })
    const { native } = await cluster.tokenDoors(token)
    const { offset } = await cluster.root.topic(name, CODECS).send('foreign', { key: 'u10' })
    const place = {
      topicId,
      partition: 0,
      currentLeaderEpoch: -1,
      maxBytes: 1_000,
      keys: [Buffer.from('late')],
    }
    const partitions = [{ ...place, fetchOffset: offset + 1, lastFetchedEpoch: -1, fromReplica: false }]
    const body = { ...place, maxWaitMs: 60_000, minBytes: 1, partitions, session: null, forgotten: [] }
    const parked = outcomesOf([native.request(fetch, body, PATIENT)])
    // Requests are served in order, so the first is parked once this one has its response.
    await native.request(fetch, { ...body, minBytes: 0 }, PATIENT)
    await cluster.root.admin.acls.remove(ruleOf('web', 'read topic'))
    await cluster.root.topic(name, CODECS).send('secret', { key: 'late' })
    expect(await parked).toEqual([DENIED.code])
  })

  it('KEY-17: another topic, an internal one, or a token of its own -> refused', async () => {
    const client = clientWith({ token: await tokenFor(READ_U1, { ...READ_U1, name: '__consumer_offsets' }) })
    for (const topic of ['secret', '__consumer_offsets'])
      await expect(client.read({ topic, keys: ['u1'] })).rejects.toMatchObject(DENIED)
    await expect(client.admin.tokens.create({ scopes: [READ_U1] })).rejects.toThrow('cannot make tokens')
  })

  it('a scope that would grant more than it says -> refused by the client and by the broker', async () => {
    const { native } = await cluster.user('maker', [])
    for (const [change, reason] of [
      [{ resource: 'topic' }, 'Use the resource "topic-key"'],
      [{ key: undefined }, 'either key or keyPrefix'],
      [{ keyPrefix: 'u' }, 'either key or keyPrefix'],
      [{ key: undefined, keyPrefix: '' }, '1 to 1024 characters'],
    ] as const) {
      const scope = { ...READ_U1, ...change, isPrefix: false }
      await expect(tokenFor(scope)).rejects.toThrow(reason)
      await expect(
        native.request(createToken, { scopes: [scope], lifetimeMs: 1_000 }, PATIENT),
      ).rejects.toThrow(reason)
    }
  })
})
