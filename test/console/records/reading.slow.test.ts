// Search and tail against brokers in virtual time.
import { describe, expect, it } from 'vitest'
import { sendAll } from '../../../console/records/logic/draft.ts'
import { decodeUtf8 } from '../../../console/records/logic/formats.ts'
import type { ReaderOptions, RecordReader } from '../../../console/records/logic/reader.ts'
import { Search } from '../../../console/records/logic/search.ts'
import { Tail } from '../../../console/records/logic/tail.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { holdTransaction } from '../../client/admin/held-transaction.ts'

const numbers = (start: number, end: number): number[] =>
  Array.from({ length: end - start }, (_, i) => start + i)
const shown = (reading: RecordReader): number[] =>
  reading.state().rows.map(({ value }) => Number(decodeUtf8(value!)))

interface Scene {
  readonly sim: Simulation
  readonly options: ReaderOptions
  readonly baseMs: number
  readonly send: (start: number, end: number) => Promise<unknown>
  readonly page: (reading: RecordReader) => Promise<number[]>
}

async function withRecords(replicationFactor: number, task: (scene: Scene) => Promise<void>): Promise<void> {
  await simulate(
    { seed: 1, faults: [], topics: [{ name: 't', partitions: 3, replicationFactor }] },
    async (sim) => {
      const client = sim.client()
      const baseMs = sim.clock.wallMs()
      const send: Scene['send'] = (start, end) =>
        sendAll(
          client,
          't',
          numbers(start, end).map((n) => ({ value: String(n), partition: n % 3, timestampMs: baseMs + n })),
        )
      const page: Scene['page'] = async (reading) => {
        reading.start()
        await sim.until(() => reading.state().phase !== 'running')
        return shown(reading)
      }
      await send(0, 150)
      await task({
        sim,
        baseMs,
        send,
        page,
        options: { client, topic: 't', partition: null, filter: () => true, onPhase: () => {} },
      })
    },
  )
}

describe('search', () => {
  it('a committed, a long aborted and an open transaction -> only committed records, in both directions', () =>
    withRecords(1, async ({ options, baseMs, page }) => {
      const { client } = options
      const hold = (values: readonly number[]) =>
        holdTransaction(
          client,
          'x',
          values.map((n) => ({ topic: 't', partition: 0, value: String(n), timestampMs: baseMs + n })),
        )
      await (await hold([150]))()
      const end = await hold(numbers(200, 900))
      await client.admin.transactions.abort('x')
      await end()
      const commit = await hold([999])
      expect(await page(new Search(options, 'end'))).toEqual(numbers(51, 151).reverse())
      expect(await page(new Search(options, 49))).toEqual(numbers(147, 151))
      await commit()
    }))

  it('each kind of start -> its records in the order of time', () =>
    withRecords(3, async ({ options, baseMs, page }) => {
      expect(await page(new Search(options, 'end'))).toEqual(numbers(50, 150).reverse())
      expect(await page(new Search(options, 'beginning'))).toEqual(numbers(0, 100))
      expect(await page(new Search(options, 40))).toEqual(numbers(120, 150))
      expect(await page(new Search({ ...options, partition: 1 }, 48))).toEqual([145, 148])
      expect(await page(new Search(options, { timestampMs: baseMs + 148 }))).toEqual([148, 149])
      for (const beyond of [999, { timestampMs: baseMs + 999 }]) {
        const search = new Search(options, beyond)
        expect([await page(search), search.state().phase]).toEqual([[], 'done'])
      }
    }))

  it('stopped and continued while a broker dies -> each record once', () =>
    withRecords(3, async ({ sim, options, send, page }) => {
      await send(150, 900)
      const search = new Search({ ...options, filter: ({ offset }) => offset % 5 === 0 }, 'beginning')
      search.start()
      search.stop()
      await sim.sleep(1_000)
      expect(search.state()).toMatchObject({ phase: 'stopped', read: 0, unread: 900 })
      sim.cluster.kill(1)
      search.start()
      search.stop()
      expect(await page(search)).toHaveLength(100)
      expect(await page(search)).toEqual(numbers(0, 900).filter((n) => n % 15 < 3))
    }))

  it('a partition without a leader -> search and tail name it, and the others are read', () =>
    withRecords(1, async ({ sim, options, page }) => {
      sim.cluster.kill((await options.client.admin.describeTopic('t')).partitions[2]!.leader!)
      const [search, tail] = [new Search(options, 48), new Tail(options, sim.clock)]
      tail.start()
      expect(await page(search)).toEqual([144, 145, 147, 148])
      await sendAll(options.client, 't', [{ partition: 0, value: '7' }])
      await sim.until(() => shown(tail).includes(7))
      expect([search.state().unreachable, tail.state().unreachable]).toEqual([[2], [2]])
      tail.stop()
    }))
})

describe('tail', () => {
  it('many records and a failover -> counts all, holds the last, and keeps them after the stop', () =>
    withRecords(3, async ({ sim, options, send }) => {
      const tail = new Tail(options, sim.clock)
      tail.start()
      await sim.until(() => tail.state().phase === 'running')
      await send(150, 2_000)
      await sim.until(() => tail.state().read === 1_850)
      sim.cluster.kill(1)
      await send(2_000, 3_000)
      await sim.until(() => tail.state().read === 2_850)
      tail.stop()
      await send(3_000, 3_010)
      await sim.sleep(1_000)
      expect(shown(tail)).toEqual(numbers(2_000, 3_000).reverse())
    }))

  it('a steady stream -> all records, in fewer than half as many reads as produces', () =>
    withRecords(3, async ({ sim, options }) => {
      const readAtMs = new Set<number>()
      const filter = (): boolean => readAtMs.add(sim.clock.monotonicMs()).size > 0
      const tail = new Tail({ ...options, partition: 0, filter }, sim.clock)
      tail.start()
      await sim.until(() => tail.state().phase === 'running')
      const producer = options.client.producer()
      for (const n of numbers(0, 300)) {
        await producer.send({ topic: 't', partition: 0, value: String(n) })
        await sim.sleep(10)
      }
      await sim.until(() => tail.state().read === 300)
      tail.stop()
      expect(readAtMs.size).toBeLessThan(150)
    }))

  it('an unknown topic -> search and tail fail with its name', () =>
    withRecords(3, async ({ sim, options }) => {
      const wrong = { ...options, topic: 'nope' }
      for (const reading of [new Tail(wrong, sim.clock), new Search(wrong, 'end')]) {
        reading.start()
        await sim.until(() => reading.state().phase === 'failed')
        expect(String(reading.state().error)).toContain('nope')
      }
    }))
})
