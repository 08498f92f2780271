import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { append } from '../../src/formats/protocol/keys/key-apis.ts'
import { json, text } from '../../src/index.ts'
import { connectionLost, range, tap } from '../client/keys/stage.ts'
import { toArray } from '../client/typed/stage.ts'
import { type Caller, JSON_BODY, playHttp, RECORDS, type Result, UNCLEAN } from './stage.ts'

const LINES = { 'content-type': 'application/x-ndjson' }
const PLAIN = { configs: { 'key.index': 'false' } }

const valuesOf = ({ json: records }: Pick<Result, 'json'>): string[] =>
  records.map(({ value }: { value: string }) => value)
const stored = async (caller: Caller): Promise<string[]> => valuesOf(await caller.get('t/records'))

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

  it('HTTP-12: a body that never ends, stops or breaks -> refused while it is read', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway(RECORDS)
      const endless = new ReadableStream<Uint8Array>({
        pull: (controller) => controller.enqueue(new Uint8Array(65_536)),
      })
      expect(await one.post('t/records', endless)).toMatchObject({ status: 413, code: 'BODY_TOO_LARGE' })
      const silent = new ReadableStream<Uint8Array>({
        start: (controller) => controller.enqueue(Uint8Array.of(1)),
      })
      expect(await one.post('t/records', silent)).toMatchObject({ status: 408 })
      const broken = new ReadableStream<Uint8Array>({
        start: (controller) => controller.enqueue(Uint8Array.of(1)),
        pull: (controller) => controller.error(new Error('reset')),
      })
      expect(await one.post('t/records', broken)).toMatchObject({ status: 400 })
      expect(await stored(one)).toEqual([])
    }))

  it('a typed topic -> its codecs check key and value, and one invalid line stores none', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway((client) => ({
        streams: [],
        topics: [
          client.topic('t', { key: text(z.string().min(3)), value: json(z.object({ cents: z.int() })) }),
        ],
      }))
      const refused = await one.post('t/records', '{"cents":1}\n{"cents":"2"}', LINES)
      expect(refused).toMatchObject({ status: 400, code: 'INVALID_VALUE' })
      expect(refused.json.message).toMatch(/^Record 2 does not fit topic "t": .*cents/)
      expect(await one.put('t/keys/a', '{"cents":1}')).toMatchObject({ status: 400, code: 'INVALID_VALUE' })
      expect(await one.put('t/keys/ada', '{"cents":1,"note":1.0}')).toMatchObject({ status: 200 })
      expect(await one.call('DELETE', 't/keys/ada')).toMatchObject({
        status: 405,
        headers: { allow: 'GET, HEAD, PUT' },
      })
      expect(await stored(one)).toEqual(['{"cents":1,"note":1.0}'])
    }))

  it('a delay -> 202, and the record comes later', () =>
    playHttp({ settings: { 'timers.topic.num.partitions': 1 } }, async ({ gateway, sleep }) => {
      const one = gateway(RECORDS)
      expect(await one.post('t/records?key=a&delay=10s', 'late')).toMatchObject({
        status: 202,
        json: { topic: 't', timerId: expect.any(String) },
      })
      expect(await stored(one)).toEqual([])
      await sleep(12_000)
      expect(await stored(one)).toEqual(['late'])
    }))

  it('HTTP-01: one Idempotency-Key at two gateways, across a failover -> stored once, with the same receipt', () =>
    playHttp({}, async ({ gateway, virtual, leader }) => {
      const send = (caller: Caller) =>
        caller.post('t/records?key=a', '1\n2', { ...LINES, 'idempotency-key': 'event-1' })
      const [first, second] = await Promise.all([send(gateway(RECORDS)), send(gateway(RECORDS))])
      virtual.cluster.node(leader).kill()
      const late = gateway(RECORDS)
      expect((await send(late)).json).toMatchObject([
        { offset: 0, duplicate: true },
        { offset: 1, duplicate: true },
      ])
      expect(new Set([first.json[0].duplicate, second.json[0].duplicate]).size).toBe(2)
      expect(await stored(late)).toEqual(['1', '2'])
    }))

  it('an id, a condition or a key on a topic without the index -> refused, never ignored', () =>
    playHttp(PLAIN, async ({ gateway }) => {
      const one = gateway(RECORDS)
      const refusal = { status: 400, code: 'KEY_INDEX_REQUIRED' }
      expect(await one.post('t/records?key=a', 'x', { 'idempotency-key': 'i' })).toMatchObject(refusal)
      expect(await one.post('t/records?key=a', 'x', { 'if-none-match': '*' })).toMatchObject(refusal)
      expect(await one.put('t/keys/a', 'x')).toMatchObject(refusal)
      expect(await one.get('t/keys/a')).toMatchObject(refusal)
      expect(await gateway().put('t/streams/a')).toMatchObject(refusal)
      expect(await stored(one)).toEqual([])
    }))

  it.each([
    ['with', {}],
    ['without', PLAIN],
  ])('a topic %s an index: the responses are lost -> 504; no broker is reachable -> 503', (_, options) =>
    playHttp(options, async ({ gateway, virtual, leader }) => {
      const one = gateway(RECORDS)
      await one.post('t/records', 'first')
      virtual.network.blockOneWay(`node-${leader}`, one.name)
      expect(await one.post('t/records', 'unknown')).toMatchObject({ status: 504, json: { definite: false } })
      expect(await stored(gateway(RECORDS))).toEqual(['first', 'unknown'])
      const cutOff = gateway(RECORDS)
      virtual.network.partition([[cutOff.name], virtual.cluster.nodes.map(({ name }) => name)])
      const refused = await cutOff.post('t/records', 'never')
      expect(refused).toMatchObject({
        status: 503,
        headers: { 'retry-after': '1' },
        json: { definite: true },
      })
      expect(refused.text).not.toContain('node-')
      virtual.network.heal()
    }),
  )
})

describe('/keys', () => {
  it('conditions -> only the current version is written, and a conflict is 412', () =>
    playHttp({}, async ({ gateway }) => {
      const [one, other] = [gateway(RECORDS), gateway(RECORDS)]
      expect(await one.get('t/keys/a/b')).toMatchObject({ status: 404 })
      expect(await one.put('t/keys/a/b', '0', { 'if-match': '*' })).toMatchObject({ status: 412 })
      const first = (await one.put('t/keys/a/b', '1', { 'if-none-match': '*', ...JSON_BODY })).headers[
        'etag'
      ]!
      expect(await other.get('t/keys/a%2Fb')).toMatchObject({
        text: '1',
        headers: { etag: first, ...JSON_BODY },
      })
      expect(await other.get('t/keys/a/b', { 'if-none-match': first })).toMatchObject({
        status: 304,
        text: '',
      })
      expect(await other.call('HEAD', 't/keys/a/b')).toMatchObject({
        text: '',
        headers: { 'content-length': '1' },
      })
      expect(await other.put('t/keys/a/b', '2', { 'if-none-match': '*' })).toMatchObject({ status: 412 })
      const racing = [one, other].map((caller) => caller.put('t/keys/a/b', '3', { 'if-match': `W/${first}` }))
      expect((await Promise.all(racing)).map(({ status }) => status).toSorted((a, b) => a - b)).toEqual([
        200, 412,
      ])
      for (const tag of [first, '"no version"', first.slice(1, -1)])
        expect(await one.call('DELETE', 't/keys/a/b', undefined, { 'if-match': tag })).toMatchObject({
          status: 412,
        })
      const any = [one, other].map((caller) => caller.put('t/keys/a/b', '4', { 'if-match': '*' }))
      expect((await Promise.all(any)).map(({ status }) => status)).toEqual([200, 200])
      expect(await one.call('DELETE', 't/keys/a/b', undefined, { 'if-match': '*' })).toMatchObject({
        status: 204,
      })
      expect(await other.get('t/keys/a/b')).toMatchObject({ status: 404 })
      expect(await stored(one)).toEqual(['1', '3', '4', '4', null])
    }))

  it('a stored content type that no header may hold -> the value as application/octet-stream', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway(RECORDS)
      const topic = one.client.topic('t', { value: text() })
      const typeOf = async (type: string) => {
        await topic.append('a', ['x'], { headers: { 'content-type': type } })
        return (await one.get('t/keys/a')).headers['content-type']
      }
      expect(await typeOf('text/plain ; charset=utf-8')).toBe('text/plain ; charset=utf-8')
      for (const type of ['text/plain\r\n;a: b', 'text/plain\u2028', 'text/plain;\n', 'text/plain;č', ''])
        expect(await typeOf(type)).toBe('application/octet-stream')
    }))

  it('a large value -> whole', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway(RECORDS)
      const value = range(100_000).join(' ')
      await one.put('t/keys/a', value)
      expect((await one.get('t/keys/a')).text).toBe(value)
    }))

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
  it('a key that another partitioner has spread -> all of its committed records, in each mode', () =>
    playHttp(
      { ...PLAIN, partitions: 3, settings: { 'transaction.state.log.num.partitions': 1 } },
      async ({ gateway, client, sleep }) => {
        const one = gateway(RECORDS)
        const topic = client.topic('t', { value: text() })
        for (const partition of range(3)) await topic.send(`a${partition}`, { key: 'a', partition })
        await topic.send('b', { key: 'b', partition: 1 })
        const page = await one.get('t/records?key=a')
        expect([valuesOf(page).toSorted(), page.headers['stream-up-to-date']]).toEqual([
          ['a0', 'a1', 'a2'],
          'true',
        ])
        expect(valuesOf(await one.get('t/records?partition=1'))).toEqual(['a1', 'b'])
        expect(valuesOf(await one.get('t/records?partition=1&key=b'))).toEqual(['b'])
        expect(await one.get('t/records?key=a&offset=now')).toMatchObject({ text: '[]', offset: page.offset })

        const poll = one.get(`t/records?key=a&offset=${page.offset}&live=long-poll`)
        const [events, all] = [
          await one.listen('t/records?key=a', 'now'),
          await one.listen('t/records', 'now'),
        ]
        await sleep(100)
        const aborted = client.transaction(async (tx) => {
          await topic.send('aborted', { key: 'a', partition: 2, tx })
          throw new Error('abort')
        })
        await expect(aborted).rejects.toThrow('abort')
        await topic.send('other', { key: 'b', partition: 0 })
        await client.transaction((tx) => topic.send('committed', { key: 'a', partition: 2, tx }))
        expect(valuesOf(await poll)).toEqual(['committed'])
        expect((await poll).offset > page.offset).toBe(true)
        await sleep(100)
        const received = ({ data }: { data: string[] }) =>
          data.flatMap((part) => valuesOf({ json: JSON.parse(part) }))
        expect([received(events), received(all)]).toEqual([['committed'], ['other', 'committed']])
      },
    ))

  it('more than a page in each partition -> every record once, in order, with growing offsets', () =>
    playHttp({ ...PLAIN, partitions: 2 }, async ({ gateway, client }) => {
      const one = gateway(RECORDS)
      const sent = range(20_000).map((i) => ({ value: String(i), partition: i % 2 }))
      await client.topic('t', { value: text() }).sendAll(sent)
      const pages = [await one.get('t/records')]
      while (pages.at(-1)!.headers['stream-up-to-date'] === undefined && pages.length < 20)
        pages.push(await one.get(`t/records?offset=${pages.at(-1)!.offset}`))
      const records = pages.flatMap(({ json: page }) => page)
      for (const index of range(2)) {
        const of = (list: typeof sent) =>
          list.filter(({ partition }) => partition === index).map(({ value }) => value)
        expect(of(records)).toEqual(of(sent))
      }
      const offsets = pages.map(({ offset }) => offset)
      expect([pages.length > 2, offsets]).toEqual([true, [...new Set(offsets)].toSorted()])
    }))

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
    playHttp(UNCLEAN, async ({ gateway, virtual, leader, followers, observer, starve }) => {
      const one = gateway(RECORDS)
      await one.post('t/records?key=a', '1')
      starve(...followers, observer)
      await one.post('t/records?key=other', 'lost')
      const { offset } = await one.get('t/records?key=a')
      virtual.cluster.node(leader).kill()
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
