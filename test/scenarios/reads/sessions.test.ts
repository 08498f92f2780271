import { describe, expect, it } from 'vitest'
import { failureOf, play, take, topic, valuesOf } from './scene.ts'

describe('sessions', () => {
  it('a write, a read, a consumed record or an observed token -> no older replica answers, in any process', () =>
    play({}, async ({ client, stage, starve, observer }) => {
      starve(observer)
      const [writer, reader, listener, told] = [
        client.session(),
        client.session(null),
        client.session(''),
        client.session(),
      ]
      const untouched = told.token()
      told.observe((await writer.send({ topic, value: 'a' })).token)
      await reader.read({ topic })
      await take(listener.consumer({ topic, from: 'beginning' }), 1)
      const other = stage.newClient()
      const stale = { topic, readFrom: observer, maxWaitMs: 10 }
      for (const session of [writer, reader, listener, told])
        expect(await failureOf(other.session(session.token()).read(stale))).toMatch(/^REPLICA_BEHIND/)
      expect(valuesOf(await other.session(untouched).read(stale))).toEqual([])
    }))

  it('a lost write with a later one behind it -> reported once, then the session goes on', () =>
    play({}, async ({ client, lose }) => {
      const session = client.session(null, { producer: client.producer({ acks: 1 }) })
      await lose(() => session.send({ topic, value: 'lost' }))
      await session.send({ topic, value: 'b' })
      const continued = client.session(session.token())
      expect(await failureOf(continued.read({ topic }))).toMatch(/^TOKEN_TRUNCATED/)
      expect(valuesOf(await continued.read({ topic, readFrom: 'any' }))).toEqual(['b'])
      expect(() => client.session(null, { producer: client.producer({ acks: 0 }) })).toThrow('acks 0')
    }))

  it('a topic that was created again -> old tokens are refused once; new ones work where the old topic is cached', () =>
    play({}, async ({ client, stage }) => {
      const session = client.session()
      const old = (await session.send({ topic, value: 'old' })).token
      const [reader, listener] = [stage.newClient(), stage.newClient()]
      for (const cached of [reader, listener]) await cached.read({ topic })
      await client.admin.deleteTopic(topic)
      await client.admin.createTopic({ name: topic, partitions: 1 })
      const after = (await session.send({ topic, value: 'new' })).token
      expect(valuesOf(await reader.read({ topic, after }))).toEqual(['new'])
      expect(await take(listener.consumer({ topic, after, from: 'beginning' }), 1)).toEqual(['new'])
      expect(await failureOf(client.consumer({ topic, after: old }).ready())).toMatch(
        /^INVALID_TOKEN .*deleted topic/,
      )
      expect(await failureOf(session.read({ topic }))).toMatch(/^INVALID_TOKEN .*deleted topic/)
      expect(valuesOf(await session.read({ topic }))).toEqual(['new'])
    }))

  it('another client creates the topic again -> the first consumer of a client that wrote to the old one reads it', () =>
    play({}, async ({ client, stage, sleep }) => {
      await client.session().send({ topic, value: 'old' })
      const other = stage.newClient()
      await other.admin.deleteTopic(topic)
      await other.admin.createTopic({ name: topic, partitions: 1 })
      await other.session().send({ topic, value: 'new' })
      await sleep(1_000)
      expect(await take(client.consumer({ topic, from: 'beginning' }), 1)).toEqual(['new'])
    }))
})

describe('consumers with a token', () => {
  it('a replica that stays behind -> the leader is read; without a token, health shows the lag', () =>
    play({}, async ({ client, send, starve, sleep, timed, leader, observer }) => {
      await send('a')
      const plain = client.consumer({ topic, from: 'beginning', readFrom: observer })
      await take(plain, 1)
      starve(observer)
      await send('b')
      const after = (await send('c')).token
      const consumer = client.consumer({ topic, from: 'beginning', readFrom: observer, after })
      const [values, ms] = await timed(take(consumer, 3))
      expect([values, ms < 1_000]).toEqual([['a', 'b', 'c'], true])
      await sleep(1_000)
      expect(consumer.health().partitions).toMatchObject([
        { brokerId: leader, replicaLagRecords: 0, replicaLagMs: 0 },
      ])
      expect(plain.health().partitions).toMatchObject([
        { brokerId: observer, lagRecords: 0, replicaLagRecords: 2 },
      ])
      expect(plain.health().partitions[0]!.replicaLagMs).toBeGreaterThan(500)
    }))

  it('a record that is not committed yet -> the last record is that one', () =>
    play({}, async ({ client, stage, send, starve, sleep, followers }) => {
      await send('a')
      starve(followers[0])
      const after = (await client.producer({ acks: 1 }).send({ topic, value: 'b' })).token
      const taken = take(client.consumer({ topic, from: { last: 1 }, after }), 1)
      await sleep(800)
      stage.network.heal()
      expect(await taken).toEqual(['b'])
    }))

  it('a lost record -> TOKEN_TRUNCATED, and seek goes on', () =>
    play({}, async ({ client, send, lose }) => {
      await send('a')
      const consumer = client.consumer({
        topic,
        from: 'beginning',
        readFrom: 'any',
        after: (await lose()).token,
      })
      expect(await failureOf(take(consumer, 1))).toMatch(/^TOKEN_TRUNCATED/)
      consumer.seek(0, 0)
      expect(await take(consumer, 1)).toEqual(['a'])
    }))
})
