import { describe, expect, it } from 'vitest'
import { CLOSE, JSON_BODY, playHttp, producer } from './http-scene.ts'

const S = 't/streams/s'
const NEW = { 'if-none-match': '*' }

describe('the conditions of a write to a stream', () => {
  it('PUT with If-None-Match: * -> one of two creates it, and 412 while it exists', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const [one, other] = [gateway(), gateway()]
      const headers = { ...NEW, 'stream-ttl': '5' }
      const results = await Promise.all([one.put(S, 'a', headers), other.put(S, 'b', headers)])
      expect(results.map(({ status }) => status).sort((a, b) => a - b)).toEqual([201, 412])
      expect(await one.put(S, '1', { ...NEW, ...JSON_BODY })).toMatchObject({
        status: 412,
        code: 'CONDITION_FAILED',
      })
      expect((await one.get(S)).text).toBe(results[0].status === 201 ? 'a' : 'b')
      await sleep(6_000)
      expect([(await one.put(S, 'c', NEW)).status, (await one.get(S)).text]).toEqual([201, 'c'])
    }))

  it('a header that cannot be obeyed -> refused, and the stream is unchanged', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S, 'a', { 'stream-ttl': '60' })
      for (const [method, headers, status] of [
        ['POST', NEW, 400],
        ['DELETE', NEW, 400],
        ['PUT', { 'if-none-match': '"tag"' }, 400],
        ['DELETE', { 'if-match': '*' }, 400],
        ['PUT', producer('p', 0, 0), 400],
        ['DELETE', { 'stream-seq': '1' }, 400],
        ['POST', { 'stream-ttl': 'soon' }, 400],
        ['POST', { 'stream-ttl': '61' }, 409],
        ['POST', { 'stream-ttl': '61', ...CLOSE }, 409],
        ['POST', { 'stream-expires-at': '2999-01-01T00:00:00Z' }, 409],
      ] as const) {
        const result = await one.call(method, S, 'x', { 'content-type': 'text/plain', ...headers })
        expect(result.status, `${method} ${JSON.stringify(headers)}`).toBe(status)
      }
      expect((await one.post(S, 'b', { 'stream-ttl': '60' })).status).toBe(204)
      expect((await one.get(S)).text).toBe('ab')
    }))

  it('Stream-Closed with another value than true -> counts as absent, as the protocol demands', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S)
      const closed: (string | undefined)[] = []
      for (const value of ['false', 'yes', '1', '', 'TRUE'])
        closed.push((await one.post(S, 'a', { 'stream-closed': value })).headers['stream-closed'])
      expect(closed).toEqual([undefined, undefined, undefined, undefined, 'true'])
    }))
})

describe('max.message.bytes', () => {
  it('a body above it, or one that leaves no room for the state -> 413 with a remedy that works at once', () =>
    playHttp({ configs: { 'max.message.bytes': '5000' } }, async ({ gateway, client, sleep }) => {
      const one = gateway()
      await one.put(S)
      const remedy = /more than 5000 bytes.*vltava config alter --topic t --set max.message.bytes=8MiB/
      for (const bytes of [4_990, 5_001])
        expect(await one.post(S, 'x'.repeat(bytes))).toMatchObject({
          status: 413,
          text: expect.stringMatching(remedy),
        })
      await client.admin.alterConfigs({ topic: 't', set: { 'max.message.bytes': '8388608' } })
      await sleep(100)
      expect((await one.post(S, 'x'.repeat(5_001))).status).toBe(204)
    }))

  it('the largest default batch of the official producers -> one record, which a new leader has too', () =>
    playHttp({}, async ({ gateway, stage, leader, client }) => {
      // Messages of one byte up to just below 1 MiB, and then one of 1 MiB.
      const body = `[${'1,'.repeat(2 ** 20 - 1)}"${'x'.repeat(2 ** 20 - 2)}"]`
      const one = gateway()
      await one.put(S, undefined, JSON_BODY)
      expect((await one.post(S, body, { ...JSON_BODY, ...producer('p', 0, 0) })).status).toBe(200)
      stage.node(leader).kill()
      expect((await gateway().get(S)).text === body).toBe(true)
      const { records } = await client.read({ topic: 't', from: 1 })
      expect(records.map(({ value }) => value!.length)).toEqual([body.length])
    }))
})
