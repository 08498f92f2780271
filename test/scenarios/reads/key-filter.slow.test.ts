import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import {
  countersOf,
  failureOf,
  filteredReadsOf,
  follow,
  history,
  play,
  topic,
  typed,
  valuesOf,
} from './scene.ts'

describe('reads filtered by key', () => {
  it('a key in several partitions, one of them added later -> its whole history, then new records at once', () =>
    play({ partitions: 2 }, async ({ client, sleep }) => {
      const orders = typed(client)
      for (const partition of [0, 1])
        await orders.sendAll(
          ['u1', 'u10', null].map((key) => ({ key, value: `${key}@${partition}`, partition })),
        )
      const reader = follow(client, { keys: ['u1'] })
      await sleep(1_000)
      await client.admin.createPartitions(topic, 3)
      await orders.send('u1@2', { key: 'u1', partition: 2 })
      await sleep(200)
      expect(reader.values.toSorted()).toEqual(['u1@0', 'u1@1', 'u1@2'])
      expect(await history(client, { keys: ['nobody'] })).toEqual([])
      expect(valuesOf(await client.read({ topic, partition: 1, keys: ['u10'] }))).toEqual(['u10@1'])
      expect(await failureOf(client.read({ topic, keys: ['u1'] }))).toMatch(
        /INVALID_ARGUMENT.*several partitions/,
      )
    }))

  it('KEY-18: 50 idle readers and a busy partition -> each batch is opened once, and only a match wakes a reader', () =>
    play({}, async (scene) => {
      const { client, sleep } = scene
      const orders = typed(client)
      await orders.send('first', { key: 'other' })
      const readers = Array.from({ length: 50 }, (_, i) => follow(client, { keys: [`u${i}`] }))
      await sleep(700)
      const before = countersOf(scene)
      for (let i = 0; i < 20; i++) await orders.send('noise', { key: 'other' })
      await orders.sendAll(['u1', 'other', 'u2'].map((key) => ({ key, value: key })))
      await sleep(20)
      expect(readers.flatMap(({ values }) => values)).toEqual(['u1', 'u2'])
      expect(countersOf(scene).filteredFetchRequests - before.filteredFetchRequests).toBe(2)
      await sleep(2_000)
      const after = countersOf(scene)
      expect(after.filteredFetchRequests - before.filteredFetchRequests).toBeGreaterThanOrEqual(50)
      expect(after).toMatchObject({
        filterWakeups: 2,
        filterScannedBytes: before.filterScannedBytes,
        filterWatchedBytes: after.bytesIn - before.bytesIn,
      })
      expect(filteredReadsOf(scene).watchedKeys.count).toBe(50)
    }))

  it('KEY-19: traffic on other keys only, deleted even during a long poll -> the position advances', () =>
    play({}, async ({ client, sleep }) => {
      const orders = typed(client)
      const consumer = client.consumer({ topic, keys: ['quiet'], from: 'beginning', maxWaitMs: 500 })
      const next = consumer[Symbol.asyncIterator]().next()
      await sleep(300)
      for (let round = 1; round <= 3; round++) {
        await orders.send('noise', { key: 'other' })
        if (round > 1) await client.admin.deleteRecords({ topic, partition: 0, before: round })
        await sleep(600)
        expect((await consumer.positions()).get(0)).toBe(round)
      }
      await orders.send('at last', { key: 'quiet' })
      expect((await next).value).toMatchObject({ offset: 3 })
      await client.admin.deleteRecords({ topic, partition: 0, before: 4 })
      expect(await follow(client, { keys: ['quiet'], from: 3 }).end).toMatch(/^OFFSET_OUT_OF_RANGE/)
    }))

  it('an async key codec -> used; bad options -> refused with the reason', () =>
    play({}, async ({ client }) => {
      const key = { encode: (id: number) => Promise.resolve(id.toFixed(0)), decode: () => 7 }
      const numbered = client.topic(topic, { key, value: text() })
      await numbered.sendAll([6, 7].map((id) => ({ key: id, value: `of ${id}` })))
      expect(
        (
          await numbered
            .records({ keys: [7] })
            [Symbol.asyncIterator]()
            .next()
        ).value.value,
      ).toBe('of 7')
      expect(await failureOf(numbered.records({ keys: ['7' as never] }).ready())).toMatch(/^INVALID_VALUE/)
      for (const [options, reason] of [
        [{ keys: [] }, '1 to 64 keys'],
        [{ keys: null }, '1 to 64 keys'],
        [{ keys: [undefined] }, '1 to 64 keys'],
        [{ keys: Array(65).fill('a') }, '1 to 64 keys'],
        [{ keys: ['a'.repeat(4_097)] }, 'at most 4096 bytes'],
        [{ keys: ['\ud800'] }, 'well-formed'],
        [{ keys: ['a'], causal: true }, '"causal" cannot'],
        [{ keys: ['a'], from: { 0: { last: 1 } } }, 'counts the records of all keys'],
        [{ keys: ['a'], group: 'g' }, 'no group'],
      ] as const)
        expect(() => client.consumer({ topic, ...(options as object) })).toThrow(reason)
    }))
})
