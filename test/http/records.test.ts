import { describe, expect, it } from 'vitest'
import { append } from '../../src/formats/protocol/keys.ts'
import { text } from '../../src/index.ts'
import { connectionLost, tap } from '../client/keys/scene.ts'
import { toArray } from '../support/promises.ts'
import { type Caller, JSON_BODY, playHttp, RECORDS, UNCLEAN } from './http-scene.ts'
import { LINES, PLAIN, stored, valuesOf } from './records-fixtures.ts'

describe('POST /records', () => {
  it.each([
    ['with', {}],
    ['without', PLAIN],
  ])(
    'HTTP-07: a topic %s an index -> the bytes are stored as they came, and the receipt names them',
    (_, options) =>
      playHttp(options, async ({ gateway, client }) => {
        const one = gateway(RECORDS)
        const body = ' {"n": 18446744073709551616, "f": 1.0} '
        const receipt = await one.post('t/records?key=a%2Bb+%C3%A9', body, JSON_BODY)
        expect(receipt).toMatchObject({ status: 200, json: { topic: 't', partition: 0, offset: 0 } })
        const lines = await one.post('t/records', '\ufeff{"a":1.0}\r\n\r\n[[2]]\n3', LINES)
        expect(lines.json.map(({ offset }: { offset: number }) => offset)).toEqual([1, 2, 3])
        const records = await toArray(client.topic('t', { value: text() }).records({ follow: false }))
        expect(records.map(({ key, value }) => [key, value])).toEqual([
          ['a+b é', body],
          [null, '{"a":1.0}'],
          [null, '[[2]]'],
          [null, '3'],
        ])
        await one.post('t/records?key=bytes', Uint8Array.of(0xff, 0))
        expect((await one.get('t/records?key=bytes')).json).toMatchObject([
          { value: '/wA=', valueEncoding: 'base64' },
        ])
      }),
  )

  it('bad input -> a 4xx that names the cause, and nothing is stored', () =>
    playHttp({ configs: { 'max.message.bytes': '50000' } }, async ({ gateway }) => {
      const one = gateway(RECORDS)
      const cases: [string, string | Uint8Array, Record<string, string>, number, RegExp][] = [
        ['', '', {}, 400, /body is empty/],
        ['', '\n\n', LINES, 400, /body is empty/],
        ['', '{"a":', JSON_BODY, 400, /body is not JSON/],
        ['', Buffer.from('\ufeff{}', 'utf16le'), JSON_BODY, 400, /not JSON in UTF-8/],
        ['', '1\n{\n2', LINES, 400, /Line 2 is not JSON/],
        ['', '['.repeat(20_000), JSON_BODY, 400, /body is nested more than 1000 levels/],
        ['', '1\n'.repeat(10_001), LINES, 413, /10000 records/],
        ['', 'x'.repeat(50_001), {}, 413, /50000 bytes/],
        ['', 'x'.repeat(50_000), {}, 413, /max.message.bytes/],
        ['', 'x', { 'content-encoding': 'gzip' }, 415, /uncompressed/],
        ['', 'x', { 'content-type': 'json' }, 400, /Content-Type/],
        ['?partition=0', 'x', {}, 400, /key chooses/],
        ['?delay=5', 'x', {}, 400, /duration such as/],
        ['?delay=400d', 'x', {}, 400, /366 days/],
        ['?delay=5s', 'x', { 'idempotency-key': 'i' }, 400, /delayed record takes neither/],
        ['', 'x', { 'idempotency-key': '' }, 400, /is empty/],
        ['', 'x', { 'idempotency-key': 'i'.repeat(1025) }, 400, /limit is 1024/],
        ['', 'x', { 'if-none-match': '*' }, 400, /needs the parameter "key"/],
        ['?key=a', 'x', { 'if-match': '' }, 400, /one condition/],
        ['?key=a', 'x', { 'if-match': '"a", "b"' }, 400, /one condition/],
        ['?key=a', 'x', { 'if-none-match': '"a"' }, 400, /one condition/],
      ]
      for (const [query, body, headers, status, message] of cases) {
        const result = await one.post(`t/records${query}`, body, headers)
        expect([query, result.status, result.json]).toMatchObject([
          query,
          status,
          { definite: true, message: expect.stringMatching(message) },
        ])
      }
      expect(await stored(one)).toEqual([])
    }))

  it('HTTP-01: one Idempotency-Key at two gateways, across a failover -> stored once, with the same receipt', () =>
    playHttp({}, async ({ gateway, stage, leader }) => {
      const send = (caller: Caller) =>
        caller.post('t/records?key=a', '1\n2', { ...LINES, 'idempotency-key': 'event-1' })
      const [first, second] = await Promise.all([send(gateway(RECORDS)), send(gateway(RECORDS))])
      stage.node(leader).kill()
      const late = gateway(RECORDS)
      expect((await send(late)).json).toMatchObject([
        { offset: 0, duplicate: true },
        { offset: 1, duplicate: true },
      ])
      expect(new Set([first.json[0].duplicate, second.json[0].duplicate]).size).toBe(2)
      expect(await stored(late)).toEqual(['1', '2'])
    }))
})

describe('/keys', () => {
  it('HTTP-02: an unconfirmed attempt, and then a conflict that is not final -> 504, not 412 and no new attempt', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway(RECORDS)
      await one.put('t/keys/a', '1')
      const { next, requests } = tap(append)
      next.push(connectionLost)
      const result = await one.put('t/keys/a', '2', { 'if-none-match': '*' })
      expect(result).toMatchObject({ status: 504, json: { code: 'CONDITION_FAILED', definite: false } })
      expect(requests).toHaveLength(2)
    }))

  it('HTTP-03: the gateway still talks to a deposed leader -> GET has the new value', () =>
    playHttp({}, async ({ gateway, leader, deposeLeader }) => {
      const stale = gateway(RECORDS, { bootstrapNodes: [leader] })
      await stale.put('t/keys/a', 'old')
      await deposeLeader()
      await gateway(RECORDS, { bootstrapNodes: [1] }).put('t/keys/a', 'new')
      expect((await stale.get('t/keys/a')).text).toBe('new')
    }))
})

describe('GET /records', () => {
  it('HTTP-05, HTTP-06: deleted records, another key or a new topic -> 410', () =>
    playHttp({}, async ({ gateway, client }) => {
      const one = gateway(RECORDS)
      await one.post('t/records?key=a', '1')
      const { offset, headers } = await one.get('t/records?key=a')
      const gone = { status: 410, code: 'OFFSET_GONE' }
      expect(await one.get(`t/records?key=b&offset=${offset}`)).toMatchObject(gone)
      expect(await one.get(`t/records?key=a&offset=${offset.replace(/\d+$/, '99')}`)).toMatchObject({
        status: 503,
      })
      expect(await one.get('t/records?key=a&offset=7')).toMatchObject({ status: 400 })
      expect(await one.get('t/records?partition=1')).toMatchObject({ status: 404 })
      await one.post('t/records?key=a', '2')
      await client.admin.deleteRecords({ topic: 't', partition: 0, before: 'end' })
      expect(await one.get(`t/records?key=a&offset=${offset}`)).toMatchObject(gone)

      await client.admin.deleteTopic('t')
      await client.admin.createTopic({ name: 't', configs: { 'key.index': 'true' } })
      const fresh = gateway(RECORDS)
      await fresh.post('t/records?key=a', '3')
      const renewed = await fresh.get('t/records?key=a', { 'if-none-match': headers['etag']! })
      expect(valuesOf(renewed)).toEqual(['3'])
      expect(await one.get(`t/records?key=a&offset=${renewed.offset}`)).toMatchObject({ status: 200 })
      for (const caller of [one, fresh])
        expect(await caller.get(`t/records?key=a&offset=${offset}`)).toMatchObject(gone)
    }))

  it('HTTP-06: an unclean election loses offsets that a reader has only skipped -> 410, not a missed record', () =>
    playHttp(UNCLEAN, async ({ gateway, stage, leader, followers, observer, starve }) => {
      const one = gateway(RECORDS)
      await one.post('t/records?key=a', '1')
      starve(...followers, observer)
      await one.post('t/records?key=other', 'lost')
      const { offset } = await one.get('t/records?key=a')
      stage.node(leader).kill()
      expect((await one.post('t/records?key=a', '2')).json.offset).toBe(1)
      expect(await one.get(`t/records?key=a&offset=${offset}`)).toMatchObject({ status: 410 })
    }))

  it('HTTP-04: a reader is ahead of a gateway that talks to a deposed leader -> its offset never goes back', () =>
    playHttp({}, async ({ gateway, leader, deposeLeader }) => {
      const stale = gateway(RECORDS, { bootstrapNodes: [leader] })
      await stale.post('t/records?key=a', '1')
      await deposeLeader()
      const current = gateway(RECORDS, { bootstrapNodes: [1] })
      await current.post('t/records?key=a', '2')
      const { offset } = await current.get('t/records?key=a')
      await current.post('t/records?key=a', '3')
      expect(valuesOf(await stale.get(`t/records?key=a&offset=${offset}`))).toEqual(['3'])
    }))
})
