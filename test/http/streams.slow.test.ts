import { describe, expect, it } from 'vitest'
import { getKeys } from '../../src/formats/protocol/keys.ts'
import { json, text } from '../../src/index.ts'
import { RandomStreams } from '../../src/testing/process/random-choices.ts'
import { range, tap } from '../client/keys/scene.ts'
import { FEW_INTERNAL_PARTITIONS } from '../scenarios/recovery/operator.ts'
import { toArray } from '../support/promises.ts'
import { sweepCount } from '../support/sweeps.ts'
import { CLOSE, type Gateway, JSON_BODY, parseEvents, playHttp, producer, UNCLEAN } from './http-scene.ts'

const S = 't/streams/s'
const GONE = { status: 410, code: 'OFFSET_GONE' }

describe('writes', () => {
  it.each(range(sweepCount(6)))(
    'HTTP-01: seed %i: three producers at two gateways, with broken connections and killed brokers -> each append once, in order',
    (seed) =>
      playHttp({ seed }, async ({ gateway, stage, sleep }) => {
        const random = new RandomStreams(seed).stream('test')
        const gateways = [gateway(), gateway()]
        const any = (): Gateway => gateways[random.below(2)]!
        await any().put(S, undefined, JSON_BODY)
        let isDone = false
        const faults = (async () => {
          for (let round = 0; !isDone && round < 100; round++) {
            await sleep(100 + random.below(300))
            const node = stage.node(2 + random.below(4))
            stage.network.breakChannels(any().name, node.name)
            if (random.below(2) === 0) continue
            node.kill()
            await sleep(1_500)
            node.start()
            await sleep(2_500)
          }
        })()
        const followed: unknown[] = []
        const reading = (async () => {
          for (let offset = '-1', count = 0; count < 2_000; count++) {
            const page = await any().get(`${S}?offset=${offset}&live=long-poll`)
            expect([200, 204, 503]).toContain(page.status)
            if (page.status === 200) followed.push(...page.json)
            offset = page.offset ?? offset
            if (page.headers['stream-closed']) return
          }
        })()
        const write = async (id: string): Promise<void> => {
          for (let seq = 0, attempts = 0; seq < 40 && attempts < 400; attempts++) {
            const headers = { ...JSON_BODY, ...producer(id, 0, seq) }
            // The same request at once through both gateways, as after a proxy's timeout.
            const callers = random.below(4) === 0 ? gateways : [any()]
            const results = await Promise.all(callers.map((one) => one.post(S, `"${id}${seq}"`, headers)))
            for (const { status } of results) expect([200, 204, 503, 504]).toContain(status)
            // Every fourth response is lost.
            if (results[0]!.status < 300 && random.below(4) > 0) seq++
            await sleep(random.below(300))
          }
        }
        const events = await any().listen(S)
        await Promise.all(['a', 'b', 'c'].map(write))
        isDone = true
        await faults
        await any().post(S, undefined, CLOSE)
        await Promise.all([reading, events.ended])
        const all: string[] = (await any().get(S)).json
        for (const id of ['a', 'b', 'c'])
          expect(all.filter((value) => value.startsWith(id))).toEqual(range(40).map((seq) => `${id}${seq}`))
        expect(followed).toEqual(all)
        expect(events.data.flatMap((part) => JSON.parse(part))).toEqual(all)
      }),
  )

  it('many appends at once -> in the order of the calls, without a get', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S)
      const gets = tap(getKeys)
      await Promise.all(range(20).map((i) => one.post(S, `${i} `)))
      expect(gets.requests).toEqual([])
      expect((await one.get(S)).text).toBe(`${range(20).join(' ')} `)
    }))

  it('a gateway always has appends waiting for a stream -> the append of another gets its turn', () =>
    playHttp({}, async ({ gateway, timed }) => {
      const [busy, other] = [gateway(), gateway()]
      await busy.put(S)
      let isDone = false
      const load = range(4).map(async () => {
        for (let count = 0; !isDone && count < 1_000; count++)
          expect((await busy.post(S, '.')).status).toBe(204)
      })
      const [{ status }, tookMs] = await timed(other.post(S, 'x'))
      isDone = true
      await Promise.all(load)
      expect([status, tookMs < 1_000]).toEqual([204, true])
    }))

  it('HTTP-03, HTTP-04: a gateway still talks to a deposed leader -> no 404, no 409, and no offset that goes back', () =>
    playHttp({}, async ({ gateway, leader, deposeLeader }) => {
      const stale = range(3).map(() => gateway({}, { bootstrapNodes: [leader] }))
      for (const one of stale) await one.put(S)
      await deposeLeader()
      const current = gateway({}, { bootstrapNodes: [1] })
      await current.put('t/streams/new', 'x')
      const { offset } = await current.post(S, '0', producer('p', 0, 0))
      const [created, read, appended] = await Promise.all([
        stale[0]!.get('t/streams/new'),
        stale[1]!.get(`${S}?offset=${offset}`),
        stale[2]!.post(S, '1', producer('p', 0, 1)),
      ])
      expect([created.text, read.status, read.offset >= offset, appended.status]).toEqual([
        'x',
        200,
        true,
        200,
      ])
    }))

  it('a seventeenth producer -> refused by name, and the fences of the others hold', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S)
      for (const id of ['__proto__', ...range(15).map(String)]) await one.post(S, '.', producer(id, 1, 0))
      const refused = await one.post(S, '.', producer('late', 0, 0))
      expect(refused).toMatchObject({
        status: 409,
        code: 'TOO_MANY_PRODUCERS',
        text: expect.stringContaining('late'),
      })
      expect((await one.post(S, '.', producer('__proto__', 0, 1))).status).toBe(403)
      expect((await one.post(S, '.', producer('__proto__', 2, 0))).status).toBe(200)
    }))
})

describe('offsets', () => {
  it('HTTP-06: an unclean election loses an append, and another takes its place -> 410, also for a live reader', () =>
    playHttp(UNCLEAN, async ({ gateway, stage, leader, followers, observer, starve, sleep }) => {
      const one = gateway()
      await one.put(S, 'a')
      const events = await gateway().listen(S)
      starve(...followers, observer)
      const { offset } = await one.post(S, 'lost')
      const { headers } = await one.get(S)
      await sleep(100)
      stage.node(leader).kill()
      expect(await one.get(`${S}?offset=${offset}`)).toMatchObject(GONE)
      for (const data of ['kept', 'more']) {
        await one.post(S, data)
        expect(await one.get(`${S}?offset=${offset}`)).toMatchObject(GONE)
        expect((await one.get(S, { 'if-none-match': headers['etag']! })).status).toBe(200)
      }
      await events.ended
      expect(events.data).toEqual(['a', 'lost'])
      expect(JSON.parse(events.events.at(-1)!.data)).toMatchObject(GONE)
    }))

  it('HTTP-06: the topic is restored, and the stream goes on -> offsets within the backup hold, and later ones are 410', () =>
    playHttp(
      { settings: { ...FEW_INTERNAL_PARTITIONS, 'remote.storage.url': 'memory://store' } },
      async ({ gateway, client }) => {
        const one = gateway()
        const kept = await one.put(S, 'a')
        await client.admin.backups.create()
        const lost = await one.post(S, 'lost')
        await client.admin.deleteTopic('t')
        await client.admin.restores.wait(await client.admin.restores.start({ topic: 't' }))
        for (const data of 'bc') expect((await one.post(S, data)).status).toBe(204)
        expect((await one.get(`${S}?offset=${kept.offset}`)).text).toBe('bc')
        expect(await one.get(`${S}?offset=${lost.offset}`)).toMatchObject(GONE)
      },
    ))

  it('HTTP-06: the topic is a copy with other offsets, as a migration can make it -> the data is whole, and old offsets are never misread', () =>
    playHttp({}, async ({ gateway, client }) => {
      const one = gateway({ streams: ['t', 'copy'] })
      const offsets = [(await one.put(S)).offset]
      for (const data of 'abc') offsets.push((await one.post(S, data)).offset)
      const copy = client.topic('copy', { value: text() })
      await copy.create({ keyIndex: true })
      await copy.sendAll(range(2).map(() => ({ key: 'other', value: '' })))
      for await (const { key, value, headers } of client
        .topic('t', { value: text() })
        .records({ follow: false }))
        await copy.send(value, { key, headers })
      expect((await one.post('copy/streams/s', 'd')).status).toBe(204)
      expect((await one.get('copy/streams/s')).text).toBe('abcd')
      for (const [index, offset] of offsets.entries()) {
        const { status, text: read } = await one.get(`copy/streams/s?offset=${offset}`)
        expect(status === 200 ? read : status).toBeOneOf(['abcd'.slice(index), 409, 410])
      }
    }))
})

describe('values', () => {
  it('HTTP-07: JSON -> its text is unchanged in every mode, and a json() consumer reads every record', () =>
    playHttp({}, async ({ gateway, client }) => {
      const one = gateway()
      await one.put(S, undefined, JSON_BODY)
      for (const body of ['18446744073709551616', '\ufeff [1.0, [[2]]]\r\n', '{"a":\n "é"}'])
        await one.post(S, body, JSON_BODY)
      await one.post(S, undefined, CLOSE)
      const expected = '[18446744073709551616,1.0, [[2]],{"a":\n "é"}]'
      expect((await one.get(S)).text).toBe(expected)
      const events = await one.listen(S)
      await events.ended
      expect(events.data).toEqual([expected])
      const records = await toArray(
        client.topic('t', { value: json<unknown[]>() }).records({ follow: false }),
      )
      expect(records.map(({ value }) => value.length)).toEqual([0, 1, 2, 1, 0])
    }))

  it('HTTP-07: text arrives byte by byte, and the events are cut at each byte -> an EventSource gets it whole, once', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      const sent = '\ufeff é\n\n id: 😀€'
      await one.put(S)
      const events = await one.listen(S)
      for (const byte of new TextEncoder().encode(sent)) {
        await one.post(S, Uint8Array.of(byte))
        await sleep(50)
      }
      await one.post(S, undefined, CLOSE)
      await events.ended
      expect([events.data.join(''), (await one.get(S)).text]).toEqual([sent, sent])
      const cuts = new Map(
        range(events.text.length)
          .map((length) => parseEvents(events.text.slice(0, length)))
          .map((seen) => [seen.length, seen]),
      )
      for (const seen of cuts.values()) {
        const resumed = await one.listen(
          S,
          '-1',
          seen.length === 0 ? {} : { 'last-event-id': seen.at(-1)!.id! },
        )
        await resumed.ended
        const before = seen.filter(({ event }) => event === 'data').map(({ data }) => data)
        expect([...before, ...resumed.data].join('')).toBe(sent)
      }
    }))
})

describe('the end', () => {
  it('HTTP-08: a closed stream of several pages -> only the last page announces the end', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S)
      for (const letter of 'abc') await one.post(S, letter.repeat(700_000), letter === 'c' ? CLOSE : {})
      let offset = '-1'
      for (const letter of 'abc') {
        const page = await one.get(`${S}?offset=${offset}&live=long-poll`)
        const flags = [page.headers['stream-closed'], page.headers['stream-up-to-date']]
        expect([page.text === letter.repeat(700_000), flags]).toEqual([
          true,
          letter === 'c' ? ['true', 'true'] : [undefined, undefined],
        ])
        offset = page.offset
      }
      const events = await one.listen(S)
      await events.ended
      expect(
        events.events.map(({ event, data }) =>
          event === 'data' ? data[0] : 'streamClosed' in JSON.parse(data),
        ),
      ).toEqual(['a', false, 'b', false, 'c', true])
    }))

  it('HTTP-08: an EventSource reconnects -> it gets the end if it has not seen it, and else 204', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S, 'a')
      const first = await one.listen(S)
      await first.ended
      await one.post(S, undefined, CLOSE)
      const second = await one.listen(S, '-1', { 'last-event-id': first.lastId })
      await second.ended
      expect(second.events.map(({ data }) => JSON.parse(data))).toMatchObject([{ streamClosed: true }])
      expect((await one.get(`${S}?offset=-1&live=sse`, { 'last-event-id': second.lastId })).status).toBe(204)
    }))
})

describe('foreign records', () => {
  const state = (headers: Readonly<Record<string, string | undefined>>, change: object) => ({
    'vltava-stream': JSON.stringify({ ...JSON.parse(headers['vltava-stream']!), ...change }),
  })

  it.each<[string, object | null]>([
    ['a plain send', null],
    ['a newer format', { v: 2 }],
    ['a header that would forge a response header', { type: 'text/plain\r\nset-cookie: a' }],
    ['a count that is no number', { count: '1' }],
  ])('HTTP-09: %s -> a named error for that stream only, until it is deleted', (_, change) =>
    playHttp({}, async ({ gateway, client, sleep }) => {
      const one = gateway()
      for (const path of [S, 't/streams/other']) await one.put(path, 'a')
      const events = await one.listen(S)
      const topic = client.topic('t', { value: text() })
      await sleep(100)
      await topic.send('x', {
        key: 's',
        headers: change === null ? {} : state((await topic.get('s'))!.headers, change),
      })
      await events.ended
      expect([events.data, events.events.at(-1)!.data]).toEqual([
        ['a'],
        expect.stringContaining('NOT_A_STREAM'),
      ])
      for (const result of [await one.get(S), await one.post(S, 'b'), await one.put(S)])
        expect(result).toMatchObject({ status: 409, code: 'NOT_A_STREAM' })
      expect((await one.get('t/streams/other')).text).toBe('a')
      expect([(await one.call('DELETE', S)).status, (await one.put(S, 'b')).status]).toEqual([204, 201])
    }),
  )

  it('HTTP-09: a record of the stream is replayed, also after its erasure -> never delivered twice, and DELETE still erases', () =>
    playHttp({}, async ({ gateway, client }) => {
      const one = gateway()
      await one.put(S, 'a')
      const topic = client.topic('t', { value: text() })
      const { value, headers } = (await topic.get('s'))!
      await topic.send(value, { key: 's', headers })
      const page = await one.get(S)
      expect([page.text, page.headers['stream-up-to-date']]).toEqual(['a', undefined])
      expect(await one.get(`${S}?offset=${page.offset}`)).toMatchObject({ code: 'NOT_A_STREAM' })
      await one.call('DELETE', S)
      await topic.send(value, { key: 's', headers })
      expect((await one.call('DELETE', S)).status).toBe(204)
      expect(await topic.get('s')).toBeNull()
    }))

  it('HTTP-09: a compacted topic -> writes are refused, because it would keep only the last append', () =>
    playHttp({ configs: { 'cleanup.policy': 'compact' } }, async ({ gateway }) => {
      expect(await gateway().put(S, 'a')).toMatchObject({
        status: 409,
        text: expect.stringContaining('compacted'),
      })
    }))
})
