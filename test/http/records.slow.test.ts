import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import { json, text } from '../../src/index.ts'
import { holdTransaction } from '../client/admin/held-transaction.ts'
import { range } from '../client/keys/scene.ts'
import { JSON_BODY, playHttp, RECORDS } from './http-scene.ts'
import { LINES, PLAIN, stored, valuesOf } from './records-fixtures.ts'

describe('POST /records', () => {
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
      expect(await stored(one)).toEqual(['{"cents":1}'])
    }))

  it('a typed topic -> a body is encoded anew only if its schema changes it, and a key has one spelling', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway((client) => ({
        streams: [],
        topics: [
          client.topic('t', {
            key: text(z.string().toLowerCase()),
            value: json(z.object({ id: z.number() })),
          }),
        ],
        authorize: ({ key }) => key !== 'bob',
      }))
      await one.post('t/records?key=Ada', '{"id": 9007199254740993}\n{"id":2,"password":"secret"}', LINES)
      expect(await one.call('GET', 't/keys/ADA')).toMatchObject({ status: 200 })
      expect(await one.put('t/keys/Bob', '{"id":3}')).toMatchObject({ status: 403 })
      expect(await one.put('t/keys/ada', '{"id":9007199254740993,"x":1}')).toMatchObject({
        code: 'INVALID_VALUE',
      })
      expect(await stored(one)).toEqual(['{"id": 9007199254740993}', '{"id":2}'])
    }))

  it('a delay -> 202, and the record comes later', () =>
    playHttp({ settings: { 'timer.topic.num.partitions': 1 } }, async ({ gateway, sleep }) => {
      const one = gateway(RECORDS)
      expect(await one.post('t/records?key=a&delay=10s', 'late')).toMatchObject({
        status: 202,
        json: { topic: 't', timerId: expect.any(String) },
      })
      expect(await stored(one)).toEqual([])
      await sleep(12_000)
      expect(await stored(one)).toEqual(['late'])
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
    playHttp(options, async ({ gateway, stage, leader }) => {
      const one = gateway(RECORDS)
      await one.post('t/records', 'first')
      stage.network.blockOneWay(`node-${leader}`, one.name)
      expect(await one.post('t/records', 'unknown')).toMatchObject({ status: 504, json: { definite: false } })
      expect(await stored(gateway(RECORDS))).toEqual(['first', 'unknown'])
      const cutOff = gateway(RECORDS)
      stage.network.partition([[cutOff.name], stage.nodes.map(({ name }) => name)])
      const refused = await cutOff.post('t/records', 'never')
      expect(refused).toMatchObject({
        status: 503,
        headers: { 'retry-after': '1' },
        json: { definite: true },
      })
      expect(refused.text).not.toContain('node-')
      stage.network.heal()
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
})

describe('GET /records', () => {
  it('an open transaction hides a record -> a page is not up to date before it ends, and a live read goes on', () =>
    playHttp(
      { ...PLAIN, settings: { 'transaction.state.log.num.partitions': 1 } },
      async ({ gateway, client, sleep }) => {
        const one = gateway(RECORDS)
        const topic = client.topic('t', { value: text() })
        await topic.send('old', { partition: 0 })
        const commit = await holdTransaction(client, 'held', [{ topic: 't', partition: 0, value: 'open' }])
        await topic.send('new', { partition: 0 })
        expect(await one.get('t/records')).toMatchObject({
          status: 503,
          json: { code: 'TRANSACTION_STILL_OPEN' },
        })
        expect(valuesOf(await one.get('t/records?offset=-1&live=long-poll'))).toEqual(['old'])
        const [page] = await Promise.all([one.get('t/records'), sleep(300).then(commit)])
        expect([valuesOf(page), page.headers['stream-up-to-date']]).toEqual([['old', 'open', 'new'], 'true'])
      },
    ))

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
})
