import { describe, expect, it } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { eraseKeys } from '../../src/formats/protocol/erasure.ts'
import { append } from '../../src/formats/protocol/keys.ts'
import { bytes } from '../../src/index.ts'
import { DATA_DIR } from '../../src/testing/simulation/simulated-cluster.ts'
import { tap } from '../client/keys/scene.ts'
import { filesContaining } from '../io/storage/file-search.ts'
import { FEW_INTERNAL_PARTITIONS } from '../scenarios/recovery/operator.ts'
import { toArray } from '../support/promises.ts'
import { type HttpScene, playHttp } from './http-scene.ts'

const S = 't/streams/s'
const ERASING = { eraseExpired: true }
const OPTIONS = { settings: FEW_INTERNAL_PARTITIONS }

const ttl = (seconds: number) => ({ 'stream-ttl': String(seconds) })

/** The data that a native reader of the key gets. */
async function history({ client }: HttpScene, key: string): Promise<string> {
  const records = await toArray(client.topic('t', { value: bytes() }).records({ keys: [key], follow: false }))
  return records.map(({ value }) => new TextDecoder().decode(value)).join('')
}

describe('erasure', () => {
  it('HTTP-14: a stream is deleted and created again while a replica is down -> only the old data goes, on every replica', () =>
    playHttp({ settings: { 'log.journal.checkpoint.interval.ms': 1_000 } }, async (scene) => {
      const { gateway, stage, followers, sleep } = scene
      const { nodes } = stage
      const nodeCount = (value: string) =>
        nodes.filter(({ disk }) => filesContaining(disk.fileSystem, DATA_DIR, [value]).length > 0).length
      const one = gateway()
      await one.put(S, 'old secret')
      await sleep(500)
      stage.node(followers[0]).kill()
      expect((await one.call('DELETE', S)).status).toBe(204)
      await one.put(S, 'new data')
      expect(await history(scene, 's')).toBe('new data')
      stage.node(followers[0]).start()
      await sleep(5_000)
      for (const clock of [one.clock, ...nodes.map((node) => node.currentIncarnation!.clock)])
        clock.jumpWall(86_400_000)
      await one.put('t/streams/tick', 'x')
      await sleep(30_000)
      expect([nodeCount('old secret'), nodeCount('new data'), (await one.get(S)).text]).toEqual([
        0,
        4,
        'new data',
      ])
    }))

  it('HTTP-14: streams expire, and their gateway is gone -> another erases exactly those, without a request for them', () =>
    playHttp(OPTIONS, async (stage) => {
      const { gateway, sleep } = stage
      const first = gateway(ERASING)
      const expiresAt = new Date(first.clock.wallMs() + 20_000).toISOString()
      await first.put('t/streams/idle', 'idle', ttl(20))
      await first.put('t/streams/dated', 'dated', { 'stream-expires-at': expiresAt })
      await first.put('t/streams/renewed', 'renewed', ttl(20))
      await first.put('t/streams/kept', 'kept')
      await first.put('t/streams/distant', 'distant', ttl(3 * 365 * 86_400))
      await first.put('t/streams/again', 'old', ttl(20))
      await first.call('DELETE', 't/streams/again')
      await first.put('t/streams/again', 'again')
      await sleep(15_000)
      await first.get('t/streams/renewed')
      await first.handler.close()
      await gateway(ERASING).get('t/streams/kept')
      const histories = () =>
        Promise.all(
          ['idle', 'dated', 'renewed', 'kept', 'distant', 'again'].map((key) => history(stage, key)),
        )
      await sleep(15_000)
      expect(await histories()).toEqual(['', '', 'renewed', 'kept', 'distant', 'again'])
      await sleep(15_000)
      expect(await histories()).toEqual(['', '', '', 'kept', 'distant', 'again'])
    }))

  it('HTTP-14: an erasure arrives after the path has a new stream -> it spares that', () =>
    playHttp(OPTIONS, async (stage) => {
      const { gateway, sleep } = stage
      const [isSent, mayArrive] = [deferred<void>(), deferred<void>()]
      tap(eraseKeys).next.push((send) => {
        isSent.resolve()
        return mayArrive.promise.then(send)
      })
      await gateway(ERASING).put(S, 'old', ttl(1))
      await isSent.promise
      const other = gateway()
      expect((await other.put(S, 'new')).status).toBe(201)
      mayArrive.resolve()
      await sleep(1_000)
      expect([await history(stage, 's'), (await other.get(S)).text]).toEqual(['new', 'new'])
    }))

  it('HTTP-14: a gateway with a slow clock appends just before the erasure -> the acknowledged append stays', () =>
    playHttp({}, async (stage) => {
      const { gateway, sleep } = stage
      const [slow, other] = [gateway(), gateway()]
      await slow.put(S, 'a', ttl(10))
      slow.clock.jumpWall(-5_000)
      await sleep(12_000)
      tap(append).next.push(async (send) => {
        expect((await slow.post(S, 'b')).status).toBe(204)
        return await send()
      })
      expect((await other.put(S, 'new', ttl(10))).status).toBe(200)
      expect(await history(stage, 's')).toBe('ab')
    }))

  it.each([
    ['fast', 3_600_000],
    ['slow', -20_000],
  ])(
    'HTTP-14: the clock of the gateway that erases is %s -> a stream in use stays, and goes after its expiry',
    (_, skewMs) =>
      playHttp(OPTIONS, async (stage) => {
        const { gateway, client, sleep } = stage
        const [user, skewed] = [gateway(), gateway(ERASING)]
        skewed.clock.jumpWall(skewMs)
        await user.put(S, 'a', ttl(10))
        expect((await skewed.put(S, 'b', ttl(10))).status).toBe(skewMs > 0 ? 503 : 200)
        for (let count = 0; count < 6; count++) {
          await sleep(5_000)
          expect((await user.get(S)).text).toBe('a')
        }
        await sleep(40_000)
        expect(await history(stage, 's')).toBe('')
        expect((await client.read({ topic: 'expiry.t' })).records.length).toBeLessThan(30)
        expect((await client.admin.describeTopic('expiry.t')).configs).toMatchObject({
          'retention.ms': '604800000',
        })
      }),
  )

  it('the cluster is unreachable -> close does not wait for it', () =>
    playHttp({}, async ({ gateway, stage, sleep, timed }) => {
      const one = gateway(ERASING)
      stage.network.partition([[one.name], stage.nodes.map(({ name }) => name)])
      await one.get('/')
      await sleep(100)
      expect((await timed(one.handler.close()))[1]).toBeLessThan(100)
      stage.network.heal()
    }))

  it('the topic of the streams comes later -> a warning, and the erasures start then', () =>
    playHttp(OPTIONS, async ({ gateway, client, sleep }) => {
      const one = gateway({ ...ERASING, streams: ['later'] })
      expect(await one.put('later/streams/s')).toMatchObject({
        status: 404,
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
      })
      const topic = client.topic('later', { value: bytes() })
      await topic.create({ keyIndex: true })
      expect((await one.put('later/streams/s', 'a', ttl(1))).status).toBe(201)
      await sleep(30_000)
      expect(await topic.erasureStatus('s')).not.toBeNull()
    }))
})

describe('a TTL', () => {
  it('many reads -> one renewal in a tenth of it, which moves no offset and shortens no life', () =>
    playHttp({}, async ({ gateway, client, sleep }) => {
      const one = gateway()
      const { offset } = await one.put(S, 'a', ttl(20))
      const recordCount = async () => (await client.read({ topic: 't' })).records.length
      await sleep(2_500)
      const reads = await Promise.all([one.get(S), one.get(S), one.get(S)])
      await sleep(1_500)
      reads.push(await one.get(S))
      expect([await recordCount(), new Set(reads.map((read) => read.offset))]).toEqual([2, new Set([offset])])
      await sleep(19_900)
      expect((await one.call('HEAD', S)).status).toBe(200)
      await sleep(1_000)
      for (const method of ['HEAD', 'GET', 'DELETE']) expect((await one.call(method, S)).status).toBe(404)
    }))

  it('a live reader of a stream with a short one -> comes back in time, and keeps the stream alive', () =>
    playHttp({}, async ({ gateway }) => {
      const one = gateway()
      await one.put(S, 'a', ttl(4))
      for (let count = 0; count < 5; count++) await (await one.listen(S)).ended
      expect((await one.get(S)).text).toBe('a')
    }))

  it('beyond the retention -> refused', () =>
    playHttp({ configs: { 'retention.ms': '3600000' } }, async ({ gateway }) => {
      const one = gateway()
      const expiresAt = new Date(one.clock.wallMs() + 7_200_000).toISOString()
      for (const headers of [ttl(3_601), { 'stream-expires-at': expiresAt }])
        expect(await one.put(S, 'a', headers)).toMatchObject({
          status: 400,
          text: expect.stringContaining('3600 seconds'),
        })
      expect((await one.put(S, 'a', ttl(3_000))).status).toBe(201)
    }))
})
