import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { Client } from '../../../src/index.ts'
import { topicProgressGroup } from '../../../src/model/queues/dead-letter-format.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'
import { holdTransaction } from '../admin/held-transaction.ts'
import { BILLING, DLQ, letter, RETRY, recordsOf, sendAll, valuesOf } from './letters.ts'

async function scenario(
  brokers: number,
  body: (client: Client, sim: Simulation) => Promise<void>,
): Promise<void> {
  const topics = [DLQ, RETRY].map((name) => ({ name, partitions: 1 }))
  const settings = { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1 }
  await simulate({ seed: 1, brokers, topics, settings, faults: [] }, (sim) => body(sim.client(), sim))
}

const copiesIn = async (client: Client) => valuesOf(await recordsOf(client, RETRY))

describe('deadLetters.replay in transactions', () => {
  it.each([
    ['an abort', false],
    ['a closed client', false],
    ['a closed client', true],
  ])(
    '%s at any moment, shared topic %s -> the next replay completes it, and each letter arrives once',
    (fault, isShared) =>
      scenario(1, async (client, sim) => {
        if (isShared) await sendAll(client, [letter('other', { source: { group: 'mail' } })])
        await client.deadLetters.replay(BILLING)
        const values: string[] = []
        const remainders = new Set<number>()
        for (let afterMs = 0; afterMs < 2_000 && !remainders.has(0); afterMs += 12) {
          values.push(`${afterMs}a`, `${afterMs}b`)
          await sendAll(
            client,
            values.slice(-2).map((value) => letter(value, { key: 'k' })),
          )
          const [first, stop] = [sim.client(), new AbortController()]
          const ended = errorOf(first.deadLetters.replay({ ...BILLING, signal: stop.signal }))
          await sim.sleep(afterMs)
          if (fault === 'an abort') stop.abort()
          else await first.close()
          await ended
          await first.close()
          // Only a crash may leave a transaction that blocks consumers.
          if (fault === 'an abort') expect((await client.admin.transactions.list()).transactions).toEqual([])
          remainders.add((await client.deadLetters.replay(BILLING)).count)
          expect(await copiesIn(client)).toEqual(values)
        }
        expect([...remainders]).toEqual([2, 0])
        const { records } = await client.read({
          topic: RETRY,
          partition: 0,
          limit: 1_000,
          isolation: 'read_uncommitted',
        })
        expect(records.length > values.length).toBe(fault !== 'an abort')
      }),
  )

  it.each(['groups', 'transactions'] as const)(
    'the coordinator of %s dies between two pages -> each letter once',
    (kind) =>
      scenario(3, async (client, sim) => {
        await client.deadLetters.replay(BILLING)
        const { coordinator } = await client.admin[kind].describe(topicProgressGroup(DLQ))
        const values = Array.from({ length: 1_100 }, (_, i) => String(i))
        await sendAll(
          client,
          values.map((value) => letter(value, { key: 'k' })),
        )
        const replay = client.deadLetters.replay(BILLING)
        for await (const _copy of sim.client().consumer({ topic: RETRY, from: 'beginning' })) {
          sim.cluster.kill(coordinator)
          break
        }
        expect([(await replay).count, await copiesIn(client)]).toEqual([values.length, values])
      }),
  )

  it('a replay is cut off inside a transaction, and returns after another has run -> it commits nothing', () =>
    scenario(1, async (client, sim) => {
      await sendAll(client, [letter('a'), letter('b')])
      const ended = deferred<unknown>()
      sim.process('zombie', async (host) =>
        ended.resolve(await errorOf(host.client().deadLetters.replay(BILLING))),
      )
      for await (const _copy of client.consumer({
        topic: RETRY,
        from: 'beginning',
        isolation: 'read_uncommitted',
      })) {
        sim.cluster.partition(['zombie'], [1])
        break
      }
      await sim.sleep(25_000)
      expect((await client.admin.transactions.list()).transactions).toMatchObject([{ state: 'ongoing' }])
      expect((await client.deadLetters.replay(BILLING)).count).toBe(2)
      sim.cluster.heal()
      expect(await ended.promise).toMatchObject({
        message: expect.stringContaining('another may have taken over'),
      })
      expect(await copiesIn(client)).toEqual(['a', 'b'])
    }))

  it('committed, aborted and open transactions in the topic -> only committed letters are counted and replayed', () =>
    scenario(1, async (client) => {
      const { deadLetters, admin } = client
      for (const value of ['a', 'aborted', 'b', 'aborted']) {
        const commit = await holdTransaction(client, 'worker', [letter(value)])
        if (value === 'aborted') await admin.transactions.abort('worker')
        await commit()
      }
      const commit = await holdTransaction(client, 'worker', [letter('open')])
      const at = (offset: number) => ({ ...BILLING, letter: { partition: 0, offset } })
      expect(await deadLetters.describe(BILLING)).toMatchObject({ pending: 2, total: 2 })
      for (const offset of [1, 2, 8])
        expect((await errorOf(deadLetters.replay(at(offset))))?.code).toBe('OFFSET_OUT_OF_RANGE')
      for (const offset of [0, 4])
        expect(await deadLetters.replay(at(offset))).toMatchObject({ count: 1, staysPending: false })
      expect(await deadLetters.describe(BILLING)).toMatchObject({ pending: 0, total: 2 })
      await admin.deleteRecords({ topic: DLQ, partition: 0, before: 8 })
      await commit()
      expect(await deadLetters.replay(BILLING)).toMatchObject({ count: 1, expired: 0, unrecognized: 0 })
      expect(await copiesIn(client)).toEqual(['a', 'b', 'open'])
    }))

  it('an acknowledged letter behind an open transaction -> every call reports the gap, or waits until it closes', () =>
    scenario(1, async (client, sim) => {
      const { deadLetters } = client
      const commit = await holdTransaction(client, 'worker', [letter('open')])
      await sendAll(client, [letter('hidden')])
      const heldBackAt = [{ partition: 0, offset: 0 }]
      for (const method of ['describe', 'replay', 'skip'] as const)
        expect(await deadLetters[method](BILLING), method).toMatchObject({ heldBackAt })
      await expect(deadLetters.list(BILLING)).rejects.toMatchObject({ code: 'TRANSACTION_STILL_OPEN' })
      expect(await deadLetters.topics()).toMatchObject([{ heldBackAt }])
      const [result] = await Promise.all([deadLetters.replay(BILLING), sim.sleep(2_000).then(commit)])
      expect([result.count, result.heldBackAt]).toEqual([2, undefined])
    }))

  it('the broker refuses one copy among many -> those before it commit, and the error names it', () =>
    scenario(1, async (client) => {
      await client.admin.alterConfigs({ topic: RETRY, set: { 'cleanup.policy': 'compact' } })
      const values = '0123456789'.split('')
      await sendAll(
        client,
        values.map((value) => letter(value, { key: value === '6' ? null : value })),
      )
      expect((await errorOf(client.deadLetters.replay(BILLING)))?.message).toMatch(
        /--letter 0\/6.*Replayed 6 letters/,
      )
      await client.deadLetters.skip({ ...BILLING, letter: { partition: 0, offset: 6 } })
      await client.deadLetters.replay(BILLING)
      expect(await copiesIn(client)).toEqual(values.toSpliced(6, 1))
    }))
})
