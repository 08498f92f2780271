import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { ISOLATION_LEVELS } from '../../../src/model/transactions.ts'
import { offsetsOf, producerIdFor, randomScript } from '../../broker/scripted-log.ts'
import { failureOf, take, topic, valuesOf } from './scene.ts'
import { FROM_FILES, playScript, readToEnd } from './transaction-script.ts'

describe.each([
  ['memory', 1, {}],
  ['files', 2, FROM_FILES],
])('interleaved transactions and an open one, from %s', (_, seed, options) => {
  it('TX-16, TX-26: consumers and point reads, from each offset, with mixed options -> the records of their isolation', () => {
    const random = seededRandom(seed)
    return playScript(
      `${randomScript(random, 30)} A p B B-`,
      { ...options, valueBytes: 400 },
      async ({ client, log, leader, followers, observer }) => {
        for (const isolation of ISOLATION_LEVELS)
          for (let from = 0; from < log.endOffset(isolation); from++) {
            const common = {
              topic,
              isolation,
              readFrom: [leader, followers[0], observer][random.below(3)]!,
              maxBytes: [1_024, 4_096, 999_999][random.below(3)]!,
            }
            const consumer = client.consumer({ ...common, from, causal: random.below(2) === 0 })
            expect((await readToEnd(consumer)).flat()).toEqual(log.expected(from, isolation))
            const page = await client.read({ ...common, from, limit: 1 + random.below(9) })
            expect(offsetsOf(page)).toEqual(
              log.expected(from, isolation).filter((offset) => offset < page.nextOffset),
            )
            expect(page.records.length > 0 || page.nextOffset === page.highWatermark).toBe(true)
            expect(page.highWatermark).toBe(log.endOffset(isolation))
          }
      },
    )
  })
})

describe('the end of the log', () => {
  it.each([
    ['a commit marker', 'A2 A+', 0, [[0, 1]]],
    ['an aborted transaction', 'p A2 A-', 0, [[0]]],
    ['a marker in a later fetch', 'A2 A+', 2_000, [[0, 1], []]],
    ['an abort, and nothing else is there', 'A A A-', 2_000, [[]]],
  ])(
    'is %s -> loops end, and a group commits the end offset and has no lag',
    (_, script, valueBytes, batches) =>
      playScript(script, { valueBytes }, async ({ client, log, sleep }) => {
        const options = { from: 'beginning', maxBytes: 1_024 } as const
        expect(await readToEnd(client.consumer({ topic, ...options }))).toEqual(batches)
        expect(await readToEnd(client.consumer({ topics: [topic], ...options }))).toEqual(batches)
        const member = client.consumer({ group: 'g', topics: [topic], maxWaitMs: 60_000, ...options })
        const running = member.run(() => {})
        await sleep(5_000)
        expect(member.health()).toMatchObject({ lagRecords: 0, partitions: [{ committed: log.endOffset() }] })
        await log.write('B B-')
        await sleep(1_000)
        expect(member.health()).toMatchObject({ lagRecords: 0, partitions: [{ committed: log.endOffset() }] })
        await member.close()
        await running
      }),
  )

  it('is a marker from the next leader -> the consumer reaches it, and reads on without a divergence', () =>
    playScript('A2', {}, async ({ client, log, followers, sleep }) => {
      await client.admin.electLeaders({ topic, election: { kind: 'replica', replica: followers[0] } })
      await sleep(500)
      await log.write('A+')
      expect(await readToEnd(client.consumer({ topic, from: 0 }))).toEqual([[0, 1], []])
      const taken = take(client.consumer({ topic, from: 0 }), 3)
      await sleep(1_000)
      await log.write('p')
      expect(await taken).toEqual(['0', '1', '3'])
    }))

  it('lies after many aborted bytes -> they count for minBytes, and a point read goes past them', () =>
    playScript(
      `${'A2 '.repeat(20)}A- p9`,
      { valueBytes: 9_000, settings: FROM_FILES.settings },
      async ({ client, log }) => {
        const consumer = client.consumer({
          topic,
          from: 0,
          minBytes: 50_000,
          maxBytes: 200_000,
          maxWaitMs: 300_000,
        })
        expect(await readToEnd(consumer)).toEqual([log.expected()])
        expect(offsetsOf(await client.read({ topic, maxBytes: 1_024 }))).toEqual(log.expected())
      },
    ))
})

describe('an open transaction', () => {
  it('TX-15: consumers and reads with a token wait, on any replica; then an abort -> only the later record', () =>
    playScript('A2', {}, async ({ client, log, leader, followers, sleep }) => {
      await log.write('p')
      const { token: after } = await client.read({ topic, isolation: 'read_uncommitted' })
      expect(await failureOf(client.read({ topic, after, maxWaitMs: 100 }))).toMatch(
        /^REPLICA_BEHIND .* transaction that is open at offset 0/,
      )
      expect(
        await take(client.consumer({ topic, from: 0, after, isolation: 'read_uncommitted' }), 1),
      ).toEqual(['0'])
      const waiting = [leader, followers[0]].flatMap((readFrom) => [
        take(client.consumer({ topic, from: 0, readFrom }), 1),
        take(client.consumer({ topic, from: { last: 1 }, readFrom, after }), 1),
        client.session(after).read({ topic, readFrom }).then(valuesOf),
      ])
      await sleep(1_200)
      await log.write('A-')
      expect(await Promise.all(waiting)).toEqual(waiting.map(() => ['2']))
    }))

  it('a position inside it is no error, and "end" lies before it -> both get their records after the commit', () =>
    playScript('p A3', {}, async ({ client, log, sleep }) => {
      const from = { offset: 3, leaderEpoch: 0 }
      expect(await client.read({ topic, from })).toMatchObject({
        records: [],
        nextOffset: 3,
        highWatermark: 1,
      })
      const consumers = [client.consumer({ topic, from }), client.consumer({ topic, from: 'end' })]
      const taken = consumers.map((consumer) => take(consumer, 1))
      await sleep(12_000)
      const blockedBy = { transactionalId: null, producerId: producerIdFor('A'), firstOffset: 1 }
      for (const consumer of consumers)
        expect(consumer.health()).toMatchObject({
          progressing: true,
          lastError: null,
          partitions: [{ blockedBy }],
        })
      await log.write('A+')
      expect(await Promise.all(taken)).toEqual([['3'], ['1']])
    }))

  it('its marker never reaches the replica that is read -> the consumer turns to the leader', () =>
    playScript(
      'A p',
      { settings: { 'replica.lag.time.max.ms': 3_000 } },
      async ({ client, log, observer, starve, sleep }) => {
        const taken = take(client.consumer({ topic, from: 0, readFrom: observer }), 1)
        await sleep(500)
        starve(observer)
        await log.write('A-')
        expect(await client.read({ topic, readFrom: observer })).toMatchObject({
          records: [],
          highWatermark: 0,
        })
        expect(await taken).toEqual(['1'])
      },
    ))

  it.each([
    ['A+', ['0', 'reply']],
    ['A-', ['reply']],
  ])('holds a causal dependency for longer than causalWaitMs, then %s -> the order is kept', (end, values) =>
    playScript('A', { partitions: 2 }, async ({ client, log, send, sleep }) => {
      const { token } = await client.read({ topic, partition: 0, isolation: 'read_uncommitted' })
      await send('reply', 1, token)
      const consumer = client.consumer({ topic, from: 0, causal: true, causalWaitMs: 1_000 })
      const taken = take(consumer, values.length)
      await sleep(4_000)
      await log.write(end)
      expect([await taken, consumer.health().unmetDependencies]).toEqual([values, 0])
    }),
  )

  it('health() of a consumer and of a group member -> names it until it ends', () =>
    playScript('p', {}, async ({ client, sleep }) => {
      const consumers = [
        client.consumer({ topic, from: 0 }),
        client.consumer({ group: 'g', topics: [topic], from: 0 }),
      ]
      const taken = Promise.all(consumers.map((consumer) => take(consumer, 2)))
      const blockers = () => consumers.map((consumer) => consumer.health().partitions[0]!.blockedBy)
      await client.transaction(
        async (tx) => {
          await tx.send({ topic, value: 'late' })
          await sleep(6_000)
          const named = { transactionalId: 'billing', firstOffset: 1, ageMs: expect.closeTo(6_000, -3) }
          expect(blockers()).toMatchObject([named, named])
        },
        { transactionalId: 'billing' },
      )
      await taken
      expect(blockers()).toEqual([null, null])
    }))
})

it('lag: at each offset -> counts no markers and aborted records, and names the transaction once nothing else is left', () =>
  playScript('A2 A+ B2 B- A A+', FROM_FILES, async ({ client, log, stage }) => {
    const { id: topicId } = await client.admin.describeTopic(topic)
    const measure = () => {
      const positions = Array.from({ length: 9 }, (_, offset) => ({ topicId, partition: 0, offset }))
      return stage.cluster
        .node(1)
        .server!.broker!.lagMeter.measure({ relay: true, positions, skipsAges: false })
    }
    expect((await measure()).map((one) => one!.lag)).toEqual([3, 2, 1, 1, 1, 1, 1, 0, 0])
    expect((await measure())[7]).toEqual({ logStartOffset: 0, highWatermark: 8, lag: 0, lagMs: 0 })
    await log.write('C A A+')
    const blocked = { lag: 2, openTransaction: { producerId: producerIdFor('C'), firstOffset: 8 } }
    expect((await measure()).slice(6)).toMatchObject([
      { lag: 3, openTransaction: undefined },
      blocked,
      blocked,
    ])
  }))
