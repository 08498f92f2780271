import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { GroupConsumer, VltavaError } from '../../../src/index.ts'
import { errorOf, never } from '../../support/promises.ts'
import { withShop, work } from '../shop.ts'

const holds = (consumer: GroupConsumer): number => consumer.assignment().length

describe('GroupConsumer: members', () => {
  it(
    'members come and go in order -> each record once, and only moving partitions are revoked',
    withShop({ partitions: 4 }, async (shop, sim) => {
      for (const partition of [0, 1, 2, 3])
        await shop.fill(
          Array.from({ length: 100 }, (_, i) => `${partition}-${i % 3}`),
          { partition },
        )
      const events: string[] = []
      const slow = (): Promise<void> => sim.sleep(sim.random.below(100))
      const first = work(
        shop.member({
          onAssigned: ({ length }) => events.push(`+${length}`),
          onRevoked: ({ length }) => events.push(`-${length}`),
        }),
        slow,
        { concurrency: 4, maxAheadRecords: 10 },
      )
      await sim.until(() => first.done.length > 20)
      const second = work(shop.member(), slow, { concurrency: 4, maxAheadRecords: 10 })
      await sim.until(() => second.done.length > 20)
      await second.consumer.close()
      await sim.until(() => new Set([...first.done, ...second.done]).size === 400)
      await first.consumer.close()
      expect(first.done.length + second.done.length).toBe(400)
      expect(events).toEqual(['+4', '-2', '+2', '-4'])
    }),
  )

  it(
    'a member leaves -> an idle one reads on without waiting for its parked fetch',
    withShop({ brokers: 3, partitions: 6 }, async (shop, sim) => {
      const leaver = shop.member()
      const { consumer, done } = work(shop.member({ maxWaitMs: 30_000 }))
      await leaver.ready()
      await sim.until(() => holds(leaver) === 3 && holds(consumer) === 3)
      for (const partition of leaver.assignment()) await shop.fill(1, partition)
      const closing = leaver.close()
      expect(await shop.timeUntil(() => done.length === 3)).toBeLessThan(200)
      await closing
    }),
  )

  it(
    'onRevoked -> the next owner waits for it, up to the deadline',
    withShop({ partitions: 2 }, async (shop, sim) => {
      const first = shop.member({ onRevoked: never, revokeTimeoutMs: 3_000 })
      await first.ready()
      const second = work(shop.member()).consumer
      expect(await shop.timeUntil(() => holds(second) === 1)).toBeCloseTo(3_000, -3)
      await sim.sleep(1_000)
      expect(first.health()).toMatchObject({ live: true, assigned: true })
    }),
  )

  it(
    'onAssigned throws -> no record, and the consumer ends with the error',
    withShop({}, async (shop) => {
      await shop.fill(1)
      const cause = new Error('no database')
      const { consumer, done, ended } = work(shop.member({ onAssigned: () => Promise.reject(cause) }))
      expect(await ended).toMatchObject({ code: 'HANDLER_FAILED', cause })
      expect([done, consumer.health().live, await shop.resumesAt()]).toEqual([[], false, [0]])
    }),
  )

  it(
    'TXN-15: a member was cut off and replaced -> its commit is refused, and it joins again',
    withShop({}, async (shop, sim) => {
      await shop.fill(5)
      const gate = deferred<void>()
      const told: (VltavaError | boolean | null)[] = []
      const members: GroupConsumer[] = []
      sim.process('zombie', async (own) => {
        const consumer = own
          .client()
          .consumer(shop.options({ onRevoked: (_, { isLost }) => told.push(isLost) }))
        for await (const _ of consumer) {
          members.push(consumer)
          await gate.promise
          told.push(await errorOf(consumer.commit()))
        }
      })
      await sim.until(() => members.length === 1)
      sim.cluster.partition(['zombie'], [1])
      const successor = work(shop.member())
      await sim.until(() => shop.committed['orders/0'] === 5)
      gate.resolve()
      sim.cluster.heal()
      await sim.until(() => told.length >= 2 && told.includes(true))
      await successor.consumer.close()
      await sim.until(() => holds(members[0]!) === 1)
      expect(new Set(told.map((one) => (typeof one === 'boolean' ? one : one?.code)))).toEqual(
        new Set([true, 'STALE_MEMBER_EPOCH']),
      )
      expect(await members[0]!.positions()).toMatchObject([{ offset: 5 }])
    }),
  )

  it.each([
    ['kill', 1_000],
    // A member that hears only the frozen broker notices when its commit times out, after 8 s.
    ['pause', 9_000],
  ] as const)(
    'TXN-15: %s of the coordinator -> the member keeps its partitions, and commits go on',
    (fault, withinMs) =>
      withShop({ brokers: 3 }, async (shop, sim) => {
        await shop.fill(1_000)
        const revoked: unknown[] = []
        const { done } = work(shop.member({ onRevoked: (partitions) => revoked.push(partitions) }), () =>
          sim.sleep(20),
        )
        await sim.until(() => done.length > 100)
        sim.cluster[fault](await shop.coordinator())
        const before = done.length
        expect(await shop.timeUntil(() => shop.committed['orders/0']! > before)).toBeLessThan(withinMs)
        await sim.until(() => shop.committed['orders/0'] === 1_000)
        expect([revoked, done.length]).toEqual([[], 1_000])
      })(),
  )

  it(
    'a static member -> gets its partitions back after a restart; its twin is refused',
    withShop({ partitions: 2 }, async (shop, sim) => {
      const other = work(shop.member()).consumer
      const before = work(shop.member({ instanceId: 'pod-0' })).consumer
      await sim.until(() => holds(other) === 1 && holds(before) === 1)
      const partitions = before.assignment()
      expect(await work(shop.member({ instanceId: 'pod-0' })).ended).toMatchObject({
        code: 'UNRELEASED_INSTANCE_ID',
      })
      expect(before.assignment()).toEqual(partitions)
      await before.close()
      await sim.sleep(3_000)
      expect(holds(other)).toBe(1)
      const after = shop.member({ instanceId: 'pod-0' })
      await after.ready()
      expect(after.assignment()).toEqual(partitions)
    }),
  )

  it(
    'the assignor range -> the same numbers of each topic',
    withShop({ partitions: 3 }, async (shop, sim) => {
      const members = [0, 1].map(
        () => work(shop.member({ topics: ['orders', 'refunds'], assignor: 'range' })).consumer,
      )
      await sim.sleep(3_000)
      const numbers = members.map((one) =>
        one
          .assignment()
          .map(({ partition }) => partition)
          .join(''),
      )
      expect(numbers.toSorted((a, b) => a.length - b.length).join(' ')).toMatch(/^(\d)\1 (\d\d)\2$/)
    }),
  )

  it(
    'no broker -> a member closes all the same, and a new one says why it cannot begin',
    withShop({}, async (shop, sim) => {
      await shop.fill(1)
      const { consumer, done, ended } = work(shop.member({ autoCommitIntervalMs: 60_000 }))
      await sim.until(() => done.length === 1)
      sim.cluster.kill(1)
      await consumer.close()
      expect(await ended).toBeNull()
      expect(await work(shop.member()).ended).toMatchObject({ code: 'BOOTSTRAP_UNREACHABLE' })
    }),
  )
})
