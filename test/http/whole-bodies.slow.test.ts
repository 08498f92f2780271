import { describe, expect, it } from 'vitest'
import { range } from '../client/keys/scene.ts'
import { CLOSE, playHttp } from './http-scene.ts'
import { itRefusesAbandonedBody, itRefusesParsedBodies, S, streamOf } from './partial-bodies.ts'

itRefusesParsedBodies([
  ['no bytes, but a length', '', { 'content-length': '5' }],
  ['no bytes of a chunked body', '', { 'transfer-encoding': 'chunked' }],
])

itRefusesAbandonedBody('')

it.each([
  ['ends', 10, { sentCount: 10, isCancelled: false }],
  ['goes on and on', 1_000, { sentCount: 68, isCancelled: true }],
])(
  'a body without a length is too large, and %s -> 413, and the rest is read within a limit',
  (_, count, expected) =>
    playHttp({}, async ({ gateway, sleep }) => {
      const seen = { sentCount: 0, isCancelled: false }
      const source = {
        pull(controller: ReadableStreamDefaultController<Uint8Array>) {
          controller.enqueue(new Uint8Array(1_000_000))
          if (++seen.sentCount === count) controller.close()
        },
        cancel() {
          seen.isCancelled = true
        },
      }
      expect((await gateway().put(S, new ReadableStream(source, { highWaterMark: 0 }))).status).toBe(413)
      await sleep(100)
      expect(seen).toEqual(expected)
    }),
)

it('an empty chunked body without a type, which no parser reads -> it closes the stream', () =>
  playHttp({}, async ({ gateway }) => {
    const one = gateway()
    await one.put(S)
    expect(
      (await one.call('POST', S, streamOf(''), { ...CLOSE, 'transfer-encoding': 'chunked' })).status,
    ).toBe(204)
  }))

describe('a page of a stream', () => {
  const recordsOf = (values: readonly string[], type: string) =>
    values.map((value, index) => {
      const state = JSON.stringify({ v: 1, id: 'abcdefghijkl', type, count: index + 1 })
      return { topic: 't', key: 's', value, headers: [{ key: 'vltava-stream', value: state }] }
    })

  it.each([
    ['4,500 words', 4_500, 5],
    ['just under 1 MiB', 2_080, 500],
  ])('%s of text or JSON -> the first page has all', (_, count, length) =>
    playHttp({}, async ({ gateway, client }) => {
      const words = range(count).map((index) => String(index).padEnd(length, '.'))
      const producer = client.producer()
      const one = gateway()
      for (const isJson of [false, true]) {
        const values = isJson ? words.map((word) => `["${word}"]`) : words
        await one.call('DELETE', S)
        await Promise.all(
          recordsOf(values, isJson ? 'application/json' : 'text/plain').map((record) =>
            producer.send(record),
          ),
        )
        const { text, headers } = await one.get(S)
        expect(text === (isJson ? JSON.stringify(words) : words.join(''))).toBe(true)
        expect(headers['stream-up-to-date']).toBe('true')
      }
    }),
  )

  it('a longer stream -> each page but the last has 1 MiB, and together they have all once', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      const parts = range(30).map((index) => String(index).padEnd(100_000, '.'))
      await one.put(S)
      for (const part of parts) await one.post(S, part)
      const pages = [await one.get(S)]
      while (pages.length < 9 && pages.at(-1)!.headers['stream-up-to-date'] === undefined)
        pages.push(await one.get(`${S}?offset=${pages.at(-1)!.offset}`))
      expect(pages.map(({ text }) => text.length)).toEqual([1_200_000, 1_200_000, 600_000])
      expect(pages.map(({ text }) => text).join('') === parts.join('')).toBe(true)
    }))

  it('appends of text end inside characters -> each page ends with a whole one', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      const text = `a${'😀'.repeat(600_000)}`
      const bytes = new TextEncoder().encode(text)
      await one.put(S)
      for (let at = 0; at < bytes.length; at += 65_539) await one.post(S, bytes.subarray(at, at + 65_539))
      const pages = [await one.get(S)]
      while (pages.length < 9 && pages.at(-1)!.headers['stream-up-to-date'] === undefined)
        pages.push(await one.get(`${S}?offset=${pages.at(-1)!.offset}`))
      expect([pages.length > 1, pages.map((page) => page.text).join('') === text]).toEqual([true, true])
    }))

  it('a quota allows no second read in time -> the reader gets the first part, and in the end all', () =>
    playHttp({}, async ({ gateway, client, sleep }) => {
      const one = gateway({}, { options: { clientId: 'throttled' } })
      await one.put(S)
      for (const _ of range(20)) await one.post(S, 'x'.repeat(100_000))
      await client.admin.quotas.set({ clientId: 'throttled' }, { consumer_byte_rate: 50 * 1024 })
      await sleep(500)
      let offset = '-1'
      let length = 0
      for (let count = 0; count < 8 && length < 2_000_000; count++) {
        const page = await one.get(`${S}?offset=${offset}`)
        if (page.status === 200) [offset, length] = [page.offset, length + page.text.length]
      }
      expect(length).toBe(2_000_000)
    }))

  it('a foreign record interrupts the stream -> the page has the data before it, and the next request the error', () =>
    playHttp({}, async ({ gateway, client }) => {
      const [first, second] = recordsOf(['a', 'b'], 'text/plain')
      for (const record of [first!, { topic: 't', key: 's', value: 'foreign' }, second!])
        await client.producer().send(record)
      const one = gateway()
      const { text, offset, headers } = await one.get(S)
      expect([text, headers['stream-up-to-date']]).toEqual(['a', undefined])
      expect((await one.get(`${S}?offset=${offset}`)).code).toBe('NOT_A_STREAM')
    }))

  it('a long poll -> the ETag of the same catch-up read, 304 for it, and another one once the stream is closed', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S, 'a')
      const url = `${S}?offset=-1&live=long-poll`
      const etag = (await one.get(`${S}?offset=-1`)).headers['etag']!
      expect((await one.get(url)).headers['etag']).toBe(etag)
      expect((await one.get(url, { 'if-none-match': etag })).status).toBe(304)
      await one.post(S, undefined, CLOSE)
      expect(await one.get(url, { 'if-none-match': etag })).toMatchObject({ status: 200, text: 'a' })
    }))
})
