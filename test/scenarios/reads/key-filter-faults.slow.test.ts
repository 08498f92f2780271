import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import type { Client } from '../../../src/client/client.ts'
import type { ConsumerRecord } from '../../../src/client/common/records.ts'
import type { ReadOptions } from '../../../src/client/session/read-options.ts'
import { sweepCount } from '../../support/sweeps.ts'
import {
  countersOf,
  failureOf,
  filteredReadsOf,
  follow,
  history,
  play,
  type Scene,
  take,
  textOf,
  topic,
  typed,
} from './scene.ts'

const KEYS = ['u1', 'u10', 'u2', 'é', '', 'other']
const SEEDS = Number(process.env['FILTER_SEEDS'] ?? sweepCount(2))
const INDEXED = { 'key.index': 'true' }
const TIERED = { 'remote.storage.enable': 'true', 'segment.bytes': '16384', 'local.retention.bytes': '0' }
const SETTINGS = {
  'remote.storage.url': 'memory://store',
  'remote.log.upload.interval.ms': 1_000,
  'remote.log.manager.task.interval.ms': 100,
  'log.retention.check.interval.ms': 500,
  'transaction.state.log.num.partitions': 1,
}

type TextRecord = Omit<ConsumerRecord, 'key' | 'value'> & { readonly key: string; readonly value: string }

const pick = <T>(random: Random, items: readonly T[]): T => items[random.below(items.length)]!

async function readPages(client: Client, options: Omit<ReadOptions, 'topic'>): Promise<TextRecord[]> {
  const records: TextRecord[] = []
  let { from } = options
  for (let pages = 0; pages < 2_000; pages++) {
    const page = await client.read({ topic, ...options, from })
    records.push(
      ...page.records.map((record) => ({
        ...record,
        key: new TextDecoder().decode(record.key!),
        value: textOf(record),
      })),
    )
    if (page.nextOffset >= page.highWatermark) return records
    from = page.nextOffset
  }
  throw new Error('the reads make no progress')
}

const valuesOf = (records: readonly TextRecord[]): string[] => records.map(({ value }) => value)

/** Plain, compressed, committed and aborted batches, in several leader epochs. */
async function writeAtRandom({ client, leader, followers }: Scene, random: Random): Promise<void> {
  const producers = (['none', 'gzip', 'lz4'] as const).map((compression) => client.producer({ compression }))
  for (let step = 0; step < 40; step++) {
    const records = Array.from({ length: 1 + random.below(8) }, (_, i) => ({
      key: pick(random, KEYS),
      value: `${step}.${i}`.padEnd(random.below(1_500)),
    }))
    const producer = pick(random, producers)
    const sendPlain = (): Promise<unknown> =>
      Promise.all(records.map((record) => producer.send({ topic, ...record })))
    if (step % 13 === 12) {
      const replica = pick(random, [leader, ...followers])
      await client.admin.electLeaders({ topic, election: { kind: 'replica', replica } })
    } else if (random.below(3) > 0) await sendPlain()
    else {
      const outcome = client.transaction(async (tx) => {
        await typed(client).sendAll(records, { tx })
        await sendPlain()
        if (random.below(2) === 0) throw new Error('abort')
      })
      expect(await failureOf(outcome)).toMatch(/^no error|abort$/)
    }
  }
}

describe.each([
  ['plain', {}],
  ['indexed', INDEXED],
  ['tiered', TIERED],
  [
    'compacted',
    { 'cleanup.policy': 'compact', 'segment.bytes': '16384', 'min.cleanable.dirty.ratio': '0.01' },
  ],
])('a %s topic', (kind, configs) => {
  it.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
    'seed %i -> filtered reads equal a plain scan',
    (seed) =>
      play({ seed, configs, settings: SETTINGS }, async (scene) => {
        const { client, leader, followers, sleep } = scene
        const random = seededRandom(seed)
        const queries = Array.from({ length: 6 }, () => ({
          keys: Array.from({ length: 1 + random.below(3) }, () => pick(random, KEYS)),
          consumer: {
            isolation: pick(random, ['read_committed', 'read_uncommitted'] as const),
            readFrom: pick(random, [leader, ...followers]),
            maxBytes: pick(random, [1_024, 1_000_000]),
          },
        }))
        const live = queries.map((query) => follow(client, query))
        await writeAtRandom(scene, random)
        await sleep(4_000)
        for (const [i, { keys, consumer }] of queries.entries()) {
          const all = await readPages(client, { ...consumer, maxBytes: 1_000_000 })
          const expected = all.filter(({ key }) => keys.includes(key))
          if (kind === 'compacted')
            expect(live[i]!.values).toEqual(expect.arrayContaining(valuesOf(expected)))
          else expect(live[i]!.values).toEqual(valuesOf(expected))
          const from = pick(random, [0, pick(random, all).offset])
          const rest = expected.filter(({ offset }) => offset >= from)
          expect(await history(client, { keys, consumer, from })).toEqual(valuesOf(rest))
          expect(await readPages(client, { ...consumer, keys, from, limit: 1 + random.below(20) })).toEqual(
            rest,
          )
        }
      }),
  )
})

describe('reads filtered by key', () => {
  it('a key index -> one partition is read, and only the batches of the key are opened', () =>
    play({ partitions: 3, configs: INDEXED }, async (scene) => {
      const { client } = scene
      const orders = typed(client)
      const receipts = await orders.sendAll(
        Array.from({ length: 20 }, (_, i) => ({ key: `k${i}`, value: 'a' })),
      )
      const [key, other] = receipts.flatMap(({ partition }, i) => (partition === 0 ? [`k${i}`] : []))
      for (let i = 0; i < 20; i++) await orders.send('noise'.padEnd(10_000), { key: other })
      await orders.send('b', { key })
      const keys = [key!]
      expect([...(await client.consumer({ topic, keys }).positions()).keys()]).toEqual([0])
      expect(await history(client, { keys })).toEqual(['a', 'b'])
      expect((await client.read({ topic, keys })).records).toHaveLength(2)
      expect(countersOf(scene).filterScannedBytes).toBeLessThan(10_000)
    }))

  it('a scan without a match -> bounded for each request, and charged to the quota', () =>
    play({}, async ({ client, timed }) => {
      const producer = client.producer({ compression: 'lz4' })
      for (let i = 0; i < 20; i++)
        await producer.send({ topic, key: 'other', value: new Uint8Array(600_000) })
      expect(await client.read({ topic, keys: ['a'] })).toMatchObject({ records: [], nextOffset: 16 })
      expect((await timed(history(client, { keys: ['a'] })))[1]).toBeLessThan(500)
      await client.admin.quotas.set({ user: '<default>' }, { consumer_byte_rate: 1_000_000 })
      expect((await timed(history(client, { keys: ['a'] })))[1]).toBeGreaterThan(5_000)
    }))

  it('an unclean election loses offsets that a reader has only skipped -> LOG_TRUNCATED, not a missed record', () =>
    play(
      {
        configs: { 'min.insync.replicas': '1', 'unclean.leader.election.enable': 'true' },
        settings: { 'replica.lag.time.max.ms': 2_000 },
      },
      async (scene) => {
        const { client, stage, leader, followers, observer, starve, sleep } = scene
        const orders = typed(client)
        await orders.send('a', { key: 'ada' })
        const strict = follow(client, { keys: ['ada'], consumer: { maxWaitMs: 200 } })
        const rewinding = follow(client, {
          keys: ['ada'],
          consumer: { maxWaitMs: 200, autoOffsetReset: 'earliest' },
        })
        starve(...followers, observer)
        await orders.send('lost', { key: 'other' })
        await sleep(500)
        stage.node(leader).kill()
        expect(await client.producer().send({ topic, key: 'ada', value: 'b' })).toMatchObject({ offset: 1 })
        expect(await strict.end).toMatch(/^LOG_TRUNCATED/)
        await sleep(2_000)
        expect(rewinding.values).toEqual(['a', 'b'])
      },
    ))

  it('the leader dies, or a partition is resumed, during long polls -> no partition waits for the poll of another', () =>
    play({ partitions: 8 }, async ({ client, stage, leader, sleep, timed }) => {
      const orders = typed(client)
      const reader = follow(client, { keys: ['ada'] })
      const consumer = client.consumer({ topic, keys: ['ada'], from: 'beginning' })
      consumer.pause([0])
      const first = take(consumer, 1)
      await sleep(7_000)
      stage.node(leader).kill()
      await orders.send('a', { key: 'ada', partition: 0 })
      await sleep(1_000)
      expect(reader.values).toEqual(['a'])
      consumer.resume([0])
      expect((await timed(first))[1]).toBeLessThan(100)
    }))

  it('a follower loses its leader -> its reader moves on; the readers leave -> all memory is released', () =>
    play({ settings: { 'replica.lag.time.max.ms': 2_000 } }, async (scene) => {
      const { client, followers, starve, sleep } = scene
      const reader = follow(client, { keys: ['ada'], consumer: { readFrom: followers[0] } })
      await sleep(7_000)
      starve(followers[0])
      await typed(client).send('a', { key: 'ada' })
      await sleep(1_000)
      expect(reader.values).toEqual(['a'])
      const { watchedKeys } = filteredReadsOf(scene)
      expect(watchedKeys.count).toBe(1)
      await reader.close()
      await sleep(21_000)
      expect([watchedKeys.count, watchedKeys.memory.usedBytes]).toEqual([0, 0])
    }))
})
