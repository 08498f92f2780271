import { describe, expect, it } from 'vitest'
import { append } from '../../src/formats/protocol/keys.ts'
import { bytes } from '../../src/index.ts'
import { connectionLost, tap } from '../client/keys/scene.ts'
import { CLOSE, playHttp, producer } from './http-scene.ts'

const S = 't/streams/s'
const GONE = { status: 410, code: 'OFFSET_GONE' }

describe('writes', () => {
  it('HTTP-02: a PUT is unconfirmed, and then another creates the stream -> 504, because the first may still be stored', () =>
    playHttp({}, async ({ gateway }) => {
      const [one, other] = [gateway(), gateway()]
      tap(append).next.push(() => other.put(S, 'other').then(connectionLost))
      expect(await one.put(S, 'mine')).toMatchObject({ status: 504, json: { definite: false } })
      expect((await one.get(S)).text).toBe('other')
    }))

  it('HTTP-02: the response to a POST is lost, and another gateway appends -> stored once, and acknowledged', () =>
    playHttp({}, async ({ gateway }) => {
      const [one, other] = [gateway(), gateway()]
      await one.put(S)
      tap(append).next.push((send) =>
        send()
          .then(() => other.post(S, 'b'))
          .then(connectionLost),
      )
      expect((await one.post(S, 'a')).status).toBe(204)
      expect((await one.get(S)).text).toBe('ab')
    }))

  it('HTTP-03: what a gateway remembers is stale -> it neither refuses nor reports a duplicate because of that', () =>
    playHttp({}, async ({ gateway }) => {
      const [one, other] = [gateway(), gateway()]
      await one.put(S)
      await one.post(S, '0', producer('p', 0, 0))
      await other.post(S, '1', producer('p', 0, 1))
      expect((await one.post(S, '2', { ...producer('p', 0, 2), ...CLOSE })).status).toBe(200)
      await other.call('DELETE', S)
      await other.put(S)
      await other.post(S, 'a', producer('p', 0, 0))
      await other.post(S, 'b', producer('p', 0, 1))
      expect((await one.post(S, 'c', { ...producer('p', 0, 2), ...CLOSE })).status).toBe(200)
      expect((await other.get(S)).text).toBe('abc')
    }))
})

describe('offsets', () => {
  it('HTTP-05: records are deleted around a quiet stream -> 410 exactly if an append is missing', () =>
    playHttp({}, async ({ gateway, client, sleep }) => {
      const one = gateway()
      const deleteBefore = (before: number) =>
        client.admin.deleteRecords({ topic: 't', partition: 0, before })
      const created = await one.put(S)
      await one.put('t/streams/other', 'x')
      const first = await one.post(S, 'a')
      await one.post('t/streams/other', 'x')
      await one.post(S, 'b')
      await deleteBefore(2)
      for (const offset of ['-1', created.offset])
        expect((await one.get(`${S}?offset=${offset}`)).text).toBe('ab')
      await deleteBefore(4)
      expect((await one.get(`${S}?offset=${first.offset}`)).text).toBe('b')
      for (const offset of ['-1', created.offset])
        expect(await one.get(`${S}?offset=${offset}`)).toMatchObject(GONE)

      const last = await one.post(S, 'c')
      await one.put('t/streams/third', 'x')
      const events = await one.listen(S, last.offset)
      await sleep(100)
      await one.post(S, undefined, CLOSE)
      await events.ended
      await deleteBefore(7)
      expect(await one.get(`${S}?offset=${last.offset}`)).toMatchObject({ status: 200, headers: CLOSE })
      expect(await one.get(`${S}?offset=${first.offset}`)).toMatchObject(GONE)
    }))

  it('HTTP-06: the stream or its topic is created again -> 410 for old offsets, and no 304', () =>
    playHttp({}, async ({ gateway, client }) => {
      const one = gateway()
      const recreations = [
        () => one.call('DELETE', S),
        () => client.topic('t', { value: bytes(), tombstones: true }).append('s', [null]),
        async () => {
          await client.admin.deleteTopic('t')
          await client.admin.createTopic({ name: 't', configs: { 'key.index': 'true' } })
        },
      ]
      await one.put(S, 'v0')
      for (const [index, recreate] of recreations.entries()) {
        const old = await one.get(S)
        await recreate()
        expect((await one.put(S, `v${index + 1}`)).status).toBe(201)
        expect(await one.get(`${S}?offset=${old.offset}`)).toMatchObject(GONE)
        expect(await one.get(S, { 'if-none-match': old.headers['etag']! })).toMatchObject({
          text: `v${index + 1}`,
        })
      }
    }))
})

describe('the end', () => {
  it('HTTP-08: the stream is deleted and created again during a wait -> 404 at once, and nothing of the new stream', () =>
    playHttp({}, async ({ gateway, sleep, timed }) => {
      const [one, other] = [gateway(), gateway()]
      const { offset } = await one.put(S, 'a')
      const [poll, events] = [one.get(`${S}?offset=${offset}&live=long-poll`), await one.listen(S)]
      await sleep(100)
      await other.call('DELETE', S)
      await other.put(S, 'new')
      const [[{ status }], tookMs] = await timed(Promise.all([poll, events.ended]))
      expect([status, tookMs < 1_000, events.data]).toEqual([404, true, ['a']])
      expect(events.events.at(-1)).toMatchObject({
        event: 'error',
        data: expect.stringContaining('NOT_FOUND'),
      })
    }))
})
