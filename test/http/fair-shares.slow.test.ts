// Each test drives one shared budget to its end, and serves a second caller beside that (HTTP-12).
import { describe, expect, it } from 'vitest'
import type { Client } from '../../src/client/client.ts'
import { createSharedState, Router } from '../../src/http/router.ts'
import { range } from '../client/keys/scene.ts'
import { type Caller, EventReader, ORIGIN, playHttp, RECORDS, TEXT } from './http-scene.ts'

const ADA = { authorization: 'Bearer ada' }
const BOB = { authorization: 'Bearer bob' }
const MEGABYTE = 'x'.repeat(1_000_000)

/** Ever smaller writes fill whatever the larger ones have left. */
const FILLING_SIZES = [
  ...Array(45).fill(999_000),
  256_000,
  128_000,
  64_000,
  32_000,
  16_000,
  8_000,
  1,
  1,
  1,
  1,
]

function startUpload(one: Caller, path: string, bytes: number, headers: Record<string, string>) {
  let finish = () => {}
  const start = (controller: ReadableStreamDefaultController<Uint8Array>) => {
    controller.enqueue(new Uint8Array(bytes))
    finish = () => controller.close()
  }
  return { result: one.put(path, new ReadableStream({ start }), headers), finish: () => finish() }
}

describe('HTTP-12: bodies', () => {
  it.each([
    ['one caller', () => ADA, BOB],
    ['a caller with a new cookie for each', (index: number) => ({ cookie: `junk=${index}` }), BOB],
    ['the same caller', () => ADA, ADA],
  ])(
    'slow uploads of %s fill the budget -> a large write is stored, and no cut upload is',
    (_, headersOf, other) =>
      playHttp({}, async ({ gateway, sleep }) => {
        const one = gateway(RECORDS)
        const uploads = FILLING_SIZES.map((size, index) =>
          startUpload(one, 't/keys/slow', size, headersOf(index)),
        )
        await sleep(1_500)
        expect((await one.put('t/keys/fast', MEGABYTE, other)).status).toBe(200)
        const results = await Promise.all(uploads.map(({ result }) => result))
        expect(new Set(results.map(({ status }) => status))).toEqual(new Set([503, 408]))
        expect((await one.get('t/keys/slow')).status).toBe(404)
      }),
  )

  it("a caller is at the end of its share -> it cannot cut off another caller's slow upload", () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway(RECORDS)
      const slow = startUpload(one, 't/keys/bob', 500_000, BOB)
      await sleep(1_500)
      const flood = FILLING_SIZES.map((size) => startUpload(one, 't/keys/ada', size, ADA).result)
      await sleep(100)
      slow.finish()
      expect((await slow.result).status).toBe(200)
      expect((await Promise.all(flood)).some(({ status }) => status === 503)).toBe(true)
    }))

  it.each([
    ['with', 'true'],
    ['without', 'false'],
  ])(
    "a caller's writes wait for a silent leader, %s a key index -> another caller writes elsewhere",
    (_, indexed) =>
      playHttp({ partitions: 2, configs: { 'key.index': indexed } }, async (scene) => {
        const { gateway, stage, leader, sleep, timed } = scene
        const one = gateway(RECORDS, { bootstrapNodes: [1] })
        const keys = new Map<number, string>()
        for (const key of 'abcdef')
          keys.set((await one.post(`t/records?key=${key}`, '1')).json.partition, key)
        stage.network.blockOneWay(one.name, `node-${leader}`)
        const stuck = FILLING_SIZES.map((size) =>
          one.post(`t/records?key=${keys.get(0)}`, new Uint8Array(size), ADA),
        )
        await sleep(2_000)
        const [{ status }, tookMs] = await timed(one.post(`t/records?key=${keys.get(1)}`, MEGABYTE, BOB))
        expect([status, tookMs < 500]).toEqual([200, true])
        stage.network.heal()
        expect((await Promise.all(stuck)).some(({ code }) => code === 'BUSY')).toBe(true)
      }),
  )
})

describe('HTTP-12: pages', () => {
  it.each([
    ['one caller', () => ADA, 1_000_000],
    ['many callers', (index: number) => ({ authorization: `Bearer ${index}` }), 100_000],
    ['the same caller', () => BOB, 5],
  ])(
    'unread responses of %s fill the budget -> a read of another stream or key does not wait',
    (_, headersOf, bytes) =>
      playHttp({}, async ({ gateway, client, sleep, timed }) => {
        await client.admin.createTopic({ name: 'values', partitions: 1, keyIndex: true })
        const one = gateway({ topics: ['values'] })
        await one.put('t/streams/large', MEGABYTE)
        for (const path of ['t/streams/other', 'values/keys/other']) await one.put(path, 'y'.repeat(bytes))
        let openedCount = 0
        const opening = range(60).map((index) =>
          one.open('GET', 't/streams/large', undefined, headersOf(index)).finally(() => openedCount++),
        )
        await sleep(5_000)
        expect(openedCount).toBeLessThan(35)
        for (const path of ['t/streams/other', 'values/keys/other']) {
          const [{ text }, tookMs] = await timed(one.get(path, BOB))
          expect([text.length, tookMs < 200]).toEqual([bytes, true])
        }
        await Promise.all(opening.map(async (response) => (await response).body!.cancel()))
      }),
  )

  it('a large value does not fit now -> its read waits for the memory, and returns the value of that time', () =>
    playHttp({}, async ({ gateway, sleep }) => {
      const one = gateway(RECORDS)
      await one.put('t/keys/a', MEGABYTE)
      const unread = await Promise.all(range(27).map(() => one.open('GET', 't/keys/a')))
      const waiting = one.get('t/keys/a')
      await sleep(1_000)
      await one.put('t/keys/a', 'new')
      await Promise.all(unread.map(({ body }) => body!.cancel()))
      expect((await waiting).text).toBe('new')
    }))
})

it("a quota holds back one caller's reads -> a caller with another client reads from the same leader at once", () =>
  playHttp({}, async ({ stage, client, send, sleep, timed }) => {
    const shared = createSharedState(10)
    const routerOf = (own: Client) =>
      new Router({
        ...{ client: own, shared, basePath: '', topics: 'all', streams: [], longPollMs: 1_000 },
        ...{ allowedOrigins: [], trustsOwnOrigin: false, authorize: () => true },
      })
    const read = (router: Router, caller: string) =>
      router.handle(new Request(`${ORIGIN}/v1/topics/t/records`), caller)
    await send('x'.repeat(10_000))
    await client.admin.quotas.set({ clientId: 'throttled' }, { consumer_byte_rate: 1_024 })
    await sleep(500)
    const throttled = routerOf(stage.newClient({ options: { clientId: 'throttled' } }))
    const other = routerOf(client)
    await read(throttled, 'ada')
    const waiting = range(100).map(() => read(throttled, 'ada'))
    await sleep(1_000)
    const [{ status }, tookMs] = await timed(read(other, 'bob'))
    expect([status, tookMs < 100]).toEqual([200, true])
    expect((await Promise.all(waiting)).some((reply) => reply.status === 503)).toBe(true)
    await Promise.all([throttled.close(), other.close()])
    expect(shared.budgets.pages.used).toBe(0)
  }))

it("one caller has all live places -> another gets one, and the first caller's oldest reader can resume", () =>
  playHttp({}, async ({ gateway, sleep }) => {
    const one = gateway({ maxLiveReaders: 3 })
    await one.put('t/streams/s', 'a')
    const readers: EventReader[] = []
    for (const _ of range(3)) readers.push(await one.listen('t/streams/s', '-1', ADA))
    expect((await one.get('t/streams/absent?offset=-1&live=sse', BOB)).status).toBe(404)
    await sleep(100)
    expect(readers.map(({ hasEnded }) => hasEnded)).toEqual([false, false, false])

    const bob = new EventReader(await one.open('GET', 't/streams/s?offset=-1&live=sse', undefined, BOB))
    await sleep(100)
    expect((await one.get('t/streams/s?offset=-1&live=sse', ADA)).status).toBe(503)
    await one.post('t/streams/s', 'b', TEXT)
    await sleep(500)
    expect([...readers, bob].map(({ data }) => data.join(''))).toEqual(['a', 'ab', 'ab', 'ab'])
    expect((await one.get(`t/streams/s?offset=${readers[0]!.lastId}`)).text).toBe('b')
  }))
