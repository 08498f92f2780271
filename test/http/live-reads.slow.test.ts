import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { Client } from '../../src/client/client.ts'
import { fetch, read } from '../../src/formats/protocol/fetch.ts'
import { getKeys } from '../../src/formats/protocol/keys.ts'
import { range, tap } from '../client/keys/scene.ts'
import { CLOSE, EventReader, JSON_BODY, playHttp, RECORDS } from './http-scene.ts'

const S = 't/streams/s'

describe('live reads', () => {
  it('HTTP-12: many readers of one stream -> an append reaches them all without a read', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      await one.put(S)
      const readers = await Promise.all(range(200).map(() => one.listen(S)))
      await sleep(1_000)
      const reads = tap(read)
      for (const data of 'abc') await one.post(S, data)
      await sleep(100)
      expect(new Set(readers.map(({ data }) => data.join('')))).toEqual(new Set(['abc']))
      expect(reads.requests).toEqual([])
    }))

  it('HTTP-12: readers of 1,000 streams arrive one by one, and the leader is killed -> few consumers, and each gets its own data once', () =>
    playHttp({}, async ({ gateway, stage, leader, sleep }) => {
      const consumers = vi.spyOn(Client.prototype, 'consumer')
      onTestFinished(() => consumers.mockRestore())
      const openCount = () => consumers.mock.results.filter(({ value }) => !value.isClosed).length
      const one = gateway()
      const paths = range(1_000).map((i) => `${S}${i}`)
      await Promise.all(paths.map((path) => one.put(path)))
      const readers: EventReader[] = []
      for (const path of paths) {
        readers.push(await one.listen(path))
        await sleep(3)
      }
      await Promise.all(paths.map((path) => one.post(path, `${path} `)))
      expect(openCount()).toBeLessThan(1_000 / 32)
      stage.node(leader).kill()
      await Promise.all(paths.map((path) => one.post(path, 'again')))
      await sleep(500)
      expect(readers.map(({ data }) => data.join(''))).toEqual(paths.map((path) => `${path} again`))
      await Promise.all(readers.map((reader) => reader.cancel()))
      await sleep(16_000)
      expect(openCount()).toBe(0)
    }))

  it.each(['sse', 'long-poll'])(
    'HTTP-12: a reader comes back at the end of a quiet stream, with %s -> it follows from the end of the log, without a search',
    (mode) =>
      playHttp({}, async ({ gateway, sleep }) => {
        const one = gateway()
        const { offset } = await one.put(S, 'a')
        for (const i of range(20)) await one.put(`${S}${i}`)
        const [reads, consumers] = [tap(read), vi.spyOn(one.client, 'consumer')]
        const reading = one.get(`${S}?offset=${offset}&live=${mode}`)
        await sleep(100)
        await one.post(S, 'news', CLOSE)
        expect((await reading).text).toMatch(/^(?:data:)?news$/m)
        expect(reads.requests).toEqual([])
        expect(consumers.mock.calls).toMatchObject([[{ from: { 0: { offset: 21 } } }]])
      }),
  )

  it('an append commits between the get of a reader at the end and its first fetch -> the reader gets it', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const [one, other] = [gateway(), gateway()]
      const { offset } = await other.put(S, 'a')
      tap(getKeys).next.push(async (send) => {
        const response = await send()
        await other.post(S, 'b')
        return response
      })
      const reader = await one.listen(S, offset)
      await sleep(100)
      expect(reader.data).toEqual(['b'])
    }))

  it('a reader comes to the end of its stream while a foreign transaction is open -> it gets the next append once that ends', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      const { offset } = await one.put(S, 'a')
      let reader: EventReader | undefined
      let write: Promise<unknown> | undefined
      await one.client.transaction(async (transaction) => {
        await transaction.send({ topic: 't', key: 'foreign', value: 'x' })
        reader = await one.listen(S, offset)
        write = one.post(S, 'b')
        await sleep(1_000)
      })
      await write
      await sleep(100)
      expect(reader!.data).toEqual(['b'])
    }))

  it('HTTP-12: most readers of each consumer leave -> the others share one consumer, which fetches only their keys', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      const paths = range(256).map((i) => `${S}${i}`)
      await Promise.all(paths.map((path) => one.put(path)))
      const readers = await Promise.all(paths.map((path) => one.listen(path)))
      const stays = (_: unknown, i: number) => i % 64 === 0
      await sleep(1_000)
      await Promise.all(readers.filter((reader, i) => !stays(reader, i)).map((reader) => reader.cancel()))
      await sleep(16_000)
      const fetches = tap(fetch)
      for (const path of paths.filter(stays)) await one.post(path, 'a')
      await sleep(100)
      expect(readers.filter(stays).map(({ data }) => data)).toEqual(range(4).map(() => ['a']))
      expect(new Set(fetches.requests.map(({ keys }) => keys!.length))).toEqual(new Set([4]))
    }))

  it("HTTP-12: a busy stream overflows the feeds' buffer -> the reader of a quiet stream still needs no read", () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      await Promise.all([one.put(S), one.put(`${S}-busy`)])
      await one.listen(`${S}-busy`)
      const paused = await one.open('GET', `${S}?offset=-1&live=sse`)
      const bytes = paused.body!.getReader()
      await bytes.read()
      // The reader waits for data, takes the first append, and then pauses.
      const first = bytes.read()
      await sleep(200)
      await one.post(S, 'a')
      await first
      bytes.releaseLock()
      await one.post(S, 'b')
      for (const _ of range(6)) await one.post(`${S}-busy`, 'x'.repeat(900_000))
      await sleep(100)
      const reads = tap(read)
      const reader = new EventReader(paused)
      await sleep(100)
      expect([reader.data, reads.requests]).toEqual([['b'], []])
    }))

  it("HTTP-12: an append wakes 200 readers of one caller -> another caller's reader gets it in the first turn", () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      await one.put(S)
      const served: string[] = []
      const poll = (cookie: string) =>
        one.get(`${S}?offset=now&live=long-poll`, { cookie }).then(() => served.push(cookie))
      const polls = range(200).map(() => poll('ada'))
      await sleep(200)
      polls.push(poll('bob'))
      await sleep(200)
      await one.post(S, 'a')
      await Promise.all(polls)
      expect(served.slice(0, 2)).toEqual(['ada', 'bob'])
    }))

  it('HTTP-12: 30 readers of a backlog wait for their reads -> a small read of the same caller passes them', () =>
    playHttp({}, async ({ gateway, sleep, timed }) => {
      const one = gateway()
      const caller = { cookie: 'ada' }
      await Promise.all([one.put(S, 'small'), one.put(`${S}-large`)])
      for (const _ of range(3)) await one.post(`${S}-large`, 'x'.repeat(300_000))
      const open = () => one.open('GET', `${S}-large?offset=-1&live=sse`, undefined, caller)
      const responses = await Promise.all(range(30).map(open))
      const reads = tap(read)
      for (const _ of range(31))
        reads.next.push(async (send, { from }) => {
          if (from.type === 'place') await sleep(1_000)
          return await send()
        })
      const readers = responses.map((response) => new EventReader(response))
      await sleep(100)
      const [{ text }, tookMs] = await timed(one.get(S, caller))
      expect([text, tookMs < 100]).toEqual(['small', true])
      await sleep(10_000)
      expect(new Set(readers.map(({ data }) => data.join('').length))).toEqual(new Set([900_000]))
    }))

  it('HTTP-12: 100 readers of one stream come back together, at two offsets -> they share two reads, and each gets its own rest', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      const offsets = [(await one.put(S, 'a')).offset, (await one.post(S, 'b')).offset]
      await one.post(S, 'c')
      const reads = tap(read)
      const readers = await Promise.all(range(100).map((i) => one.listen(S, offsets[i % 2])))
      await sleep(100)
      expect(readers.map(({ data }) => data.join(''))).toEqual(range(100).map((i) => ['bc', 'c'][i % 2]))
      expect(reads.requests).toHaveLength(2)
    }))

  it('HTTP-04: a read begins after an append, while an older read of the same offset is in flight -> it has that append', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      await one.put(S, 'a')
      tap(read).next.push(async (send) => {
        const response = await send()
        await sleep(1_000)
        return response
      })
      const older = one.get(S)
      await sleep(100)
      await one.post(S, 'b')
      expect([(await one.get(S)).text, (await older).text]).toEqual(['ab', 'a'])
    }))

  it.each([
    ['one line', `"${'é'.repeat(100_000)}"`],
    ['several lines', `{\n"text": "${'é'.repeat(100_000)}"\r}`],
  ])('HTTP-07: a long JSON message of %s -> its events are those of a short one', (_, text) =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      const { offset } = await one.put(S, text, { ...JSON_BODY, ...CLOSE })
      const reader = await one.listen(S)
      await reader.ended
      expect(reader.text.startsWith('retry:250\nevent: data\n')).toBe(true)
      expect(reader.events.map(({ event, id }) => [event, id])).toEqual([
        ['data', offset],
        ['control', `${offset}~end`],
      ])
      expect(JSON.parse(reader.data[0]!)).toEqual([JSON.parse(text)])
    }),
  )

  it("HTTP-07: a server detaches the buffers of one reader's chunks -> that reader and another get all data", () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      const text = 'x'.repeat(200_000)
      await one.put(S, text)
      const responses = await Promise.all([one.open('GET', S), one.open('GET', S)])
      let sizeBytes = 0
      for await (const chunk of responses[0].body!)
        sizeBytes += structuredClone(chunk, { transfer: [chunk.buffer] }).length
      expect([sizeBytes, (await responses[1].text()) === text]).toEqual([text.length, true])
    }))

  it('HTTP-12: a reader pauses while more flows than the buffer holds -> it catches up from the log; one that stops is cut off', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway({ maxLiveReaders: 3 })
      await one.put(S)
      const open = () => one.open('GET', `${S}?offset=-1&live=sse`)
      const [fast, slow, stopped] = [new EventReader(await open()), await open(), await open()]
      expect(await one.get(`${S}?offset=-1&live=long-poll`)).toMatchObject({ status: 503, code: 'BUSY' })
      const parts = range(12).map((i) => String(i).padEnd(900_000, '.'))
      for (const part of parts) expect((await one.post(S, part)).status).toBe(204)
      const late = new EventReader(slow)
      await sleep(16_000)
      for (const reader of [fast, late]) expect(reader.data.join('') === parts.join('')).toBe(true)
      expect(await new EventReader(stopped).ended).toMatchObject({
        message: expect.stringContaining('took no data'),
      })
      expect((await one.get(`${S}?offset=-1&live=long-poll`)).status).toBe(200)
    }))

  it('HTTP-12: unread responses fill the budget for pages -> writes go on, and further reads wait until those are cut off', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      await one.put(S, 'x'.repeat(1_000_000))
      let openedCount = 0
      const opening = range(40).map(async (i) => {
        await sleep(i * 100)
        const response = await one.open('GET', S)
        openedCount++
        return response
      })
      await sleep(10_000)
      expect(openedCount).toBe(27)
      expect((await one.post(S, 'y')).status).toBe(204)
      const responses = await Promise.all(opening)
      expect(new Set(responses.map(({ status }) => status))).toEqual(new Set([200]))
      await Promise.allSettled(responses.map(({ body }) => body!.cancel()))
    }))

  it('HTTP-12: reads wait for a silent leader -> those of other partitions pass', () =>
    playHttp({ partitions: 2 }, async ({ gateway, stage, leader, sleep, timed }) => {
      const one = gateway(RECORDS, { bootstrapNodes: [1] })
      await one.get('t/records')
      stage.network.blockOneWay(`node-${leader}`, one.name)
      const waiting = range(100).map(() => one.get('t/records?partition=0'))
      await sleep(100)
      const [{ status }, tookMs] = await timed(one.get('t/records?partition=1'))
      expect([status, tookMs < 100]).toEqual([200, true])
      expect(new Set((await Promise.all(waiting)).map((result) => result.status))).toEqual(new Set([503]))
      stage.network.heal()
    }))

  it('HTTP-13: a quiet event stream -> headers against buffering, a comment every 15 s, and an end within 60 s', () =>
    playHttp({}, async ({ gateway, timed }) => {
      const one = gateway()
      await one.put(S)
      const response = await one.open('GET', `${S}?offset=now&live=sse`)
      expect(Object.fromEntries(response.headers)).toMatchObject({
        'x-accel-buffering': 'no',
        'cache-control': expect.stringMatching(/^private.*no-transform/),
      })
      const reader = new EventReader(response)
      const [, tookMs] = await timed(reader.ended)
      expect([tookMs > 45_000 && tookMs <= 60_000, reader.text.match(/^:$/gm)!.length]).toEqual([true, 4])
    }))

  it('a long poll -> 204 after 20 s; its caller goes away -> its place is free', () =>
    playHttp({}, async ({ gateway, sleep, timed }) => {
      const one = gateway({ maxLiveReaders: 1 })
      const { offset } = await one.put(S)
      const url = `${S}?offset=${offset}&live=long-poll`
      const abort = new AbortController()
      const request = new Request(`http://localhost/v1/topics/${url}`, { signal: abort.signal })
      const left = one.handler(request)
      await sleep(100)
      abort.abort()
      expect((await timed(left))[1]).toBeLessThan(100)
      const [result, tookMs] = await timed(one.get(url))
      expect([result.status, result.offset, Math.round(tookMs / 1_000)]).toEqual([204, offset, 20])
    }))

  it('close -> live reads end in order, an accepted write is stored, and later requests get 503', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway()
      const { offset } = await one.put(S, 'a')
      await one.put('t/streams/other')
      const [poll, events] = [one.get(`${S}?offset=${offset}&live=long-poll`), await one.listen(S)]
      await sleep(100)
      const write = one.post('t/streams/other', 'b')
      await one.handler[Symbol.asyncDispose]()
      await one.client.close()
      expect([(await poll).status, await events.ended, (await write).status]).toEqual([204, null, 204])
      expect(events.events.map(({ event }) => event)).toEqual(['data', 'control'])
      expect(await one.get(S)).toMatchObject({ status: 503, code: 'BUSY' })
    }))
})
