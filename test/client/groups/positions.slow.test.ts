import { describe, expect, it } from 'vitest'
import { errorOf, never } from '../../support/promises.ts'
import { ORDERS_0, withShop, work } from '../shop.ts'

describe('GroupConsumer: positions', () => {
  it(
    'a loop inside one batch -> commits, positions and stalls follow each record',
    withShop({}, async (shop, sim) => {
      await shop.fill(6)
      const consumer = shop.member({ problemAfterMs: 1_000 })
      const seen: unknown[] = []
      for await (const { offset } of consumer) {
        await sim.sleep(offset === 4 ? 1_200 : 600)
        const [position] = await consumer.positions()
        seen.push([
          position!.offset,
          shop.committed['orders/0'] ?? 0,
          consumer.health().stalled?.record?.offset,
        ])
        if (offset === 5) break
      }
      expect(seen).toEqual([0, 1, 2, 3, 4, 5].map((offset) => [offset, offset, offset === 4 ? 4 : undefined]))
    }),
  )

  it(
    'a loop is left -> its record comes again, unless the body has committed',
    withShop({}, async (shop) => {
      await shop.fill(5)
      const consumer = shop.member()
      const seen: number[] = []
      for await (const { offset } of consumer) if (seen.push(offset) === 2) break
      for await (const { offset } of consumer) {
        seen.push(offset)
        await consumer.commit()
        break
      }
      for await (const { offset } of consumer) if (seen.push(offset) === 5) break
      await consumer.commit()
      await consumer.close()
      expect(seen).toEqual([0, 1, 1, 2, 3])
      expect(await shop.resumesAt()).toEqual([3])
    }),
  )

  it(
    'commit with offsets, as in kafkajs -> INVALID_ARGUMENT, and nothing is stored',
    withShop({}, async (shop) => {
      await shop.fill(5)
      const consumer = shop.member({ autoCommit: false })
      for await (const { offset } of consumer) if (offset === 3) break
      const offsets = [{ ...ORDERS_0, offset: 1 }] as never
      await expect(consumer.commit(offsets)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
      await consumer.close()
      expect(shop.committed).toEqual({})
    }),
  )

  it(
    'batches: the one at which the loop is left -> comes again as a whole',
    withShop({}, async (shop) => {
      await shop.fill(3)
      await shop.fill(3)
      const consumer = shop.member()
      for await (const batch of consumer.batches()) if (batch.nextOffset === 6) break
      await consumer.close()
      expect(await shop.resumesAt()).toEqual([3])
    }),
  )

  it(
    'close in the body -> does not wait for it; the signal -> does',
    withShop({}, async (shop, sim) => {
      await shop.fill(5)
      const first = shop.member({ revokeTimeoutMs: 3_600_000 })
      for await (const { offset } of first) if (offset === 1) await first.close()
      expect(shop.committed).toEqual({ 'orders/0': 1 })
      const stop = new AbortController()
      for await (const _ of shop.member({ signal: stop.signal })) {
        stop.abort()
        await sim.sleep(1_000)
      }
      expect(shop.committed).toEqual({ 'orders/0': 2 })
    }),
  )

  it(
    'autoCommit false -> only commit() stores, also when it is not awaited before close',
    withShop({}, async (shop, sim) => {
      await shop.fill(5)
      const consumer = shop.member({ autoCommit: false })
      const commits: Promise<void>[] = []
      for await (const { offset } of consumer) {
        if (offset === 1) await sim.sleep(1_000)
        if (offset === 1) expect(shop.committed).toEqual({})
        if (offset === 1 || offset === 2) commits.push(consumer.commit())
        if (offset === 4) break
      }
      await Promise.all([consumer.close(), ...commits])
      expect(await shop.resumesAt()).toEqual([3])
    }),
  )

  it(
    'from end, and a crash before any commit -> the successor skips nothing',
    withShop({ partitions: 2 }, async (shop, sim) => {
      await shop.fill(2)
      const worker = sim.process('worker', (own) =>
        own
          .client()
          .consumer(shop.options({ from: 'end', autoCommit: false }))
          .run(never),
      )
      await sim.sleep(2_000)
      worker.crash()
      await shop.fill(1)
      await shop.client.admin.createPartitions('orders', 3)
      await shop.fill(1, { partition: 2 })
      const { done } = work(shop.member({ from: 'end' }))
      await sim.until(() => done.length >= 2)
      expect(done.toSorted()).toEqual(['orders/0@2', 'orders/2@0'])
    }),
  )

  it(
    'from end, members get ready together -> no record after that is missed',
    withShop({ partitions: 3 }, async (shop, sim) => {
      const fill = (): Promise<unknown> =>
        Promise.all([0, 1, 2].map((partition) => shop.fill(1, { partition })))
      await fill()
      const workers = [0, 1, 2].map(() => work(shop.member({ from: 'end' })))
      await Promise.race(workers.map(({ consumer }) => consumer.ready()))
      await fill()
      await sim.sleep(2_000)
      expect(workers.flatMap(({ done }) => done).toSorted()).toEqual([
        'orders/0@1',
        'orders/1@1',
        'orders/2@1',
      ])
    }),
  )

  it(
    'seek: in onAssigned -> before the first record; back -> stored; beyond the log -> refused',
    withShop({}, async (shop) => {
      await shop.fill(5)
      const consumer = shop.member({ onAssigned: ([partition]) => consumer.seek(partition!, 3) })
      for await (const { offset } of consumer) {
        expect(offset).toBe(3)
        await consumer.commit()
        consumer.seek(ORDERS_0, 1)
        await consumer.commit()
        break
      }
      consumer.seek(ORDERS_0, 99)
      expect(await errorOf(consumer.commit())).toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
      await consumer.close()
      expect(await shop.resumesAt()).toEqual([1])
    }),
  )

  it(
    'commit in onRevoked -> does not pass the record in the body of the loop',
    withShop({}, async (shop, sim) => {
      await shop.fill(3)
      const stop = new AbortController()
      const consumer = shop.member({
        autoCommit: false,
        revokeTimeoutMs: 500,
        signal: stop.signal,
        onRevoked: (): Promise<void> => consumer.commit(),
      })
      for await (const { offset } of consumer) {
        if (offset === 1) stop.abort()
        await sim.sleep(2_000)
      }
      expect(await shop.resumesAt()).toEqual([1])
    }),
  )

  it(
    'the internal topic lacks replicas -> commit and health say so, and the position is stored later',
    withShop({ brokers: 3 }, async (shop, sim) => {
      const { consumer, done } = work(shop.member({ requestTimeoutMs: 10_000, problemAfterMs: 1_000 }))
      await consumer.ready()
      await shop.client.admin.alterConfigs({
        topic: '__consumer_offsets',
        set: { 'min.insync.replicas': '3' },
      })
      const other = ((await shop.coordinator()) % 3) + 1
      sim.cluster.kill(other)
      await sim.sleep(2_000)
      await shop.fill(2)
      await sim.until(() => done.length === 2)
      expect((await errorOf(consumer.commit()))?.message).toContain('min.insync.replicas')
      expect(consumer.health().stalled?.reason).toBe('coordinator')
      sim.cluster.restart(other)
      await sim.until(() => shop.committed['orders/0'] === 2 && consumer.health().progressing)
    }),
  )
})
