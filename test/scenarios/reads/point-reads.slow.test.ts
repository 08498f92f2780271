import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { PointRead } from '../../../src/broker/fetch/point-read.ts'
import type { ReadOptions } from '../../../src/client/session/read-options.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { lines } from '../../support/stage.ts'
import { WITHOUT_JOURNAL } from '../text-topic.ts'
import { failureOf, forged, play, topic, valuesOf } from './scene.ts'

describe('receipts', () => {
  it('name the replicas that hold the record, and keep their five own fields', () =>
    play({}, async ({ client, send, starve, leader, followers, observer }) => {
      starve(observer)
      const receipt = await send('a')
      expect(Reflect.ownKeys(receipt)).toEqual(['topic', 'partition', 'offset', 'leaderEpoch', 'timestampMs'])
      expect(receipt.replicas).toEqual([leader, ...followers].map((id) => ({ id, flushed: true })))
      expect(receipt.token).toMatch(/^[\w.-]{40,60}$/)
      const written = await client.producer({ acks: 1 }).send({ topic, value: 'b' })
      expect(written.replicas).toEqual([{ id: leader, flushed: false }])
      const unanswered = await client.producer({ acks: 0 }).send({ topic, value: 'c' })
      expect(unanswered.replicas).toEqual([])
      expect(() => unanswered.token).toThrow('acks 0 has no token')
    }))

  it('a topic that fsyncs rarely -> held by all, flushed by none', () =>
    play({ configs: { 'flush.messages': '1000' } }, async ({ send, starve, observer }) => {
      starve(observer)
      expect((await send('a')).replicas.map(({ flushed }) => flushed)).toEqual([false, false, false])
    }))
})

describe('client.read', () => {
  it('the leader delays high watermarks -> the first read at a follower gets them promptly, with or without a token', () =>
    play({}, async ({ client, send, timed, followers }) => {
      await send('a')
      await send('b')
      const { token } = await send('c')
      const [pages, elapsedMs] = await timed(
        Promise.all([
          client.read({ topic, readFrom: followers[0] }),
          client.read({ topic, readFrom: followers[1], after: token }),
        ]),
      )
      expect(pages.map(valuesOf)).toEqual(Array(2).fill(['a', 'b', 'c']))
      expect(elapsedMs).toBeLessThan(50)
    }))

  it('REP-32: the leader dies while it delays a high watermark -> its successor serves the last acknowledged record', () =>
    play({}, async ({ stage, client, send, leader }) => {
      await send('a')
      await send('b')
      stage.node(leader).kill()
      expect(valuesOf(await client.read({ topic, readFrom: 'leader', from: { last: 1 } }))).toEqual(['b'])
    }))

  it('an observer without readers -> the leader delays none of its high watermarks', () =>
    play({}, async ({ client, send, sleep, starve, observer }) => {
      await send('a')
      await send('b')
      await sleep(20)
      starve(observer)
      expect(valuesOf(await client.read({ topic, readFrom: observer }))).toEqual(['a', 'b'])
    }))

  it('the leader is cut off while it delays a high watermark -> a follower serves what it knows to be committed', () =>
    play({}, async ({ client, send, starve, timed, followers: [readFrom] }) => {
      await send('a')
      await send('b')
      starve(readFrom)
      const [page, elapsedMs] = await timed(client.read({ topic, readFrom }))
      expect(valuesOf(page)).toEqual(['a'])
      expect(elapsedMs).toBeLessThan(150)
    }))

  it('every start and limit -> the same on each replica, across batches and segments', () =>
    play({ configs: { 'segment.bytes': '16384' } }, async ({ client, leader, followers, observer }) => {
      const all = lines('v', 200)
      const producer = client.producer({ batchBytes: 4_096 })
      const sent = all.map((value, i) =>
        producer.send({ topic, value: value.padEnd(500), timestampMs: 4e12 + i }),
      )
      const after = (await Promise.all(sent)).at(-1)!.token
      const rows: readonly (readonly [Partial<ReadOptions>, number, number])[] = [
        [{}, 0, 200],
        [{ limit: 3 }, 0, 3],
        [{ from: 5, limit: 150 }, 5, 155],
        [{ from: { offset: 198, leaderEpoch: 0 } }, 198, 200],
        [{ from: { last: 2 } }, 198, 200],
        [{ from: { last: 999 } }, 0, 200],
        [{ from: { timestampMs: 4e12 + 77 }, limit: 1 }, 77, 78],
        [{ from: { timestampMs: 5e12 } }, 200, 200],
        [{ from: 'end' }, 200, 200],
        [{ maxBytes: 1_024 }, 0, 7],
      ]
      for (const readFrom of [leader, ...followers, observer]) {
        for (const [options, first, nextOffset] of rows) {
          const result = await client.read({ topic, after, readFrom, ...options })
          expect(valuesOf(result)).toEqual(all.slice(first, nextOffset))
          expect(result).toMatchObject({ nextOffset, highWatermark: 200, brokerId: readFrom })
        }
      }
    }))

  it('a key -> the partition that send chose; compressed records count with their expanded size', () =>
    play({ partitions: 3 }, async ({ client }) => {
      const producer = client.producer({ compression: 'lz4' })
      for (const key of ['ada', 'bob', 'eve', 'ada']) {
        const after = (await producer.send({ topic, key, value: key.padEnd(3_000) })).token
        expect(valuesOf(await client.read({ topic, key, after })).at(-1)).toBe(key)
      }
      expect(valuesOf(await client.read({ topic, key: 'ada', maxBytes: 4_000 }))).toEqual(['ada'])
    }))

  it('a replica that is up to date -> one round trip, with a token as without', () =>
    play({}, async ({ client, stage, send, sleep, timed, observer }) => {
      const after = (await send('a')).token
      await client.read({ topic, readFrom: observer })
      for (const { name } of stage.nodes)
        stage.network.setLink('client-1', name, { latency: { minMs: 100, meanMs: 100 } })
      await sleep(100)
      const [result, ms] = await timed(client.session(after).read({ topic, readFrom: observer }))
      expect([valuesOf(result), Math.round(ms / 100)]).toEqual([['a'], 1])
    }))

  it('a replica that is behind -> old without a token; with one it waits, fails or leaves it to the leader', () =>
    play({}, async ({ client, stage, send, starve, sleep, leader, observer }) => {
      const near = stage.newClient({ options: { rack: `rack-${observer}` } })
      const first = await near.read({ topic, after: (await send('a')).token, readFrom: 'nearest' })
      expect(first.brokerId).toBe(observer)
      expect((await client.read({ topic, readFrom: 'nearest' })).brokerId).toBe(leader)
      starve(observer)
      await send('b')
      const after = (await send('c')).token
      expect(valuesOf(await client.read({ topic, readFrom: observer }))).toEqual(['a'])
      for (const times of [{ maxWaitMs: 0 }, { maxWaitMs: 700 }, { timeoutMs: 300 }]) {
        expect(await failureOf(client.read({ topic, after, readFrom: observer, ...times }))).toContain(
          `REPLICA_BEHIND Topic "t" partition 0 on broker ${observer}: The replica has committed up to offset 1, 2 behind`,
        )
      }
      expect(await near.read({ topic, after, readFrom: 'nearest' })).toMatchObject({
        brokerId: leader,
        nextOffset: 3,
      })
      const waiting = client.read({ topic, after, readFrom: observer })
      await sleep(1_200)
      stage.network.heal()
      expect(await waiting).toMatchObject({ brokerId: observer, nextOffset: 3 })
    }))

  it('replicas that do not answer -> the leader does; the read of a named one fails', () =>
    play({}, async ({ client, stage, send, leader, followers, observer }) => {
      const after = (await send('a')).token
      await client.read({ topic, after: '' })
      for (const id of [...followers, observer]) stage.network.blockOneWay(`node-${id}`, 'client-1')
      expect((await client.read({ topic, after, readFrom: 'any', timeoutMs: 1_000 })).brokerId).toBe(leader)
      expect(await failureOf(client.read({ topic, readFrom: observer }))).toMatch(
        /^(CONNECTION_FAILED|REQUEST_TIMED_OUT) .* on broker/,
      )
      stage.network.heal()
    }))

  it('a record that an eligible replica may still bring back -> not called lost, and it comes back', () =>
    play(
      { configs: { 'min.insync.replicas': '3' } },
      async ({ client, stage, lose, sleep, leader, followers }) => {
        const after = (await lose()).token
        expect(await failureOf(client.read({ topic, after, timeoutMs: 3_000 }))).toMatch(
          /^REPLICA_BEHIND .*min.insync.replicas is 3/,
        )
        for (const id of followers) stage.node(id).kill()
        await sleep(1_000)
        stage.network.heal()
        for (const id of [leader, ...followers]) {
          stage.node(id).start()
          await sleep(2_000)
        }
        expect(valuesOf(await client.read({ topic, after }))).toEqual(['lost'])
      },
    ))

  it('a new topic -> its followers serve at once', () =>
    play({}, async ({ client, sleep }) => {
      await client.admin.createTopic({ name: 'new', partitions: 1, replicationFactor: 4 })
      await sleep(200)
      for (const readFrom of [2, 3, 4, 5])
        expect((await client.read({ topic: 'new', readFrom, maxWaitMs: 0 })).records).toEqual([])
    }))

  it('a thousand reads that wait -> the producer of the same client goes on', () =>
    play({}, async ({ client, stage, starve, sleep, timed, followers }) => {
      starve(followers[0])
      const producer = client.producer({ acks: 1 })
      const after = (await producer.send({ topic, value: 'a' })).token
      const reads = Promise.all(Array.from({ length: 1_100 }, () => client.read({ topic, after })))
      await sleep(10)
      expect((await timed(producer.send({ topic, value: 'b' })))[1]).toBeLessThan(100)
      stage.network.heal()
      await reads
    }))

  it('records that are deleted or found damaged during a read -> it begins again', () =>
    play({}, async ({ client, send }) => {
      await send('a')
      const handle = vi.spyOn(PointRead.prototype, 'handle')
      onTestFinished(() => handle.mockRestore())
      for (const code of ['OFFSET_OUT_OF_RANGE', 'CORRUPT_MESSAGE'] as const)
        handle.mockRejectedValueOnce(new VltavaError(code))
      expect(valuesOf(await client.read({ topic, from: { last: 1 } }))).toEqual(['a'])
    }))

  it('a damaged length among the last records -> the page still ends with the newest one', () =>
    play(
      { settings: { ...WITHOUT_JOURNAL, 'log.tail.cache.bytes': 0 } },
      async ({ client, stage, send, followers: [readFrom] }) => {
        for (const value of ['a', 'b']) await send(value)
        const node = stage.node(readFrom)
        const [topicId] = node.disk.fileSystem.peekNames('/data/topics')
        const path = `/data/topics/${topicId}/0/${'0'.repeat(20)}.log`
        const lengthPosition = node.disk.fileSystem.peek(path)!.length + 9
        for (const value of ['c', 'd']) await send(value)
        const after = (await send('e')).token
        // The batch of c now claims 2 MiB, which is more than a page takes.
        expect(node.disk.fileSystem.flip(path, lengthPosition, 0x20)).toBe(true)
        const page = await client.read({ topic, from: { last: 4 }, after, readFrom })
        expect(valuesOf(page)).toEqual(['b', 'c', 'd', 'e'])
      },
    ))

  it('deleted records -> their tokens are met', () =>
    play({}, async ({ client, send, observer }) => {
      const after = (await send('a')).token
      await client.admin.deleteRecords({ topic, partition: 0, before: 'end' })
      const { token, ...result } = await client.read({ topic, after })
      expect(result).toMatchObject({ records: [], nextOffset: 1 })
      expect((await client.read({ topic, after: token, readFrom: observer })).nextOffset).toBe(1)
    }))

  it('bad input -> an error that names the cause, within seconds', async () => {
    const foreign = await play({ seed: 2 }, async ({ send }) => (await send('a')).token)
    await play({ partitions: 2 }, async ({ client, send, timed, observer }) => {
      const { token } = await send('a')
      const beyond = forged(token, { offset: 9 })
      const rows: readonly (readonly [object, RegExp])[] = [
        [{ after: foreign }, /^INVALID_TOKEN .*another cluster/],
        [{ after: token.slice(0, -1) }, /^INVALID_TOKEN .*cut or altered/],
        [{ after: beyond }, /^INVALID_TOKEN .*beyond the log end/],
        [{ after: beyond, readFrom: observer }, /^INVALID_TOKEN .*beyond the log end/],
        [{ after: forged(token, { partition: 7 }) }, /^INVALID_TOKEN .*partition 7/],
        [{ after: forged(token, { leaderEpoch: 7 }) }, /^INVALID_TOKEN .*leader epoch 7/],
        [{ after: forged(token, { leaderEpoch: 7 }), timeoutMs: 500 }, /^REPLICA_BEHIND .*leader epoch 7/],
        [{ after: {} }, /^INVALID_ARGUMENT .*receipt.token/],
        [{ from: 9 }, /^OFFSET_OUT_OF_RANGE .*from 0 to 1/],
        [{ from: 9, readFrom: observer }, /^OFFSET_OUT_OF_RANGE/],
        [{ partition: 2 }, /^UNKNOWN_TOPIC_OR_PARTITION .*it has 2/],
        [{ partition: undefined }, /^INVALID_ARGUMENT .*give "partition" or "key"/],
        [{ key: 'k' }, /^INVALID_ARGUMENT .*Give it alone/],
        [{ readFrom: 1 }, /^NOT_LEADER_OR_FOLLOWER Broker 1 has no replica/],
        [{ topic: 'missing' }, /^UNKNOWN_TOPIC_OR_PARTITION .*does not exist/],
      ]
      for (const [options, expected] of rows) {
        const [failure, ms] = await timed(failureOf(client.read({ topic, partition: 0, ...options })))
        expect(failure).toMatch(expected)
        expect(ms).toBeLessThan(4_500)
      }
      expect(await failureOf(send('b', 0, foreign))).toMatch(/^INVALID_TOKEN .*another cluster/)
      expect(await failureOf(client.consumer({ topic, after: foreign }).ready())).toMatch(/^INVALID_TOKEN/)
      const waiting = failureOf(
        client.read({ topic, partition: 0, after: forged(token, { leaderEpoch: 7 }) }),
      )
      await client.close()
      expect(await waiting).toMatch(/^CLOSED/)
    })
  })

  it('more reads at once than a connection has requests or buffer for -> all are answered', () =>
    play({}, async ({ client, stage, send }) => {
      await send('large'.padEnd(900_000))
      const read = async (offset: number): Promise<number> =>
        (await client.read({ topic, from: offset })).nextOffset
      const ends = await Promise.all(Array.from({ length: 1_500 }, (_, i) => read(i < 90 ? 0 : 1)))
      expect(new Set(ends)).toEqual(new Set([1]))
      expect(stage.events).not.toContain('connection-output-overflow')
    }))
})
