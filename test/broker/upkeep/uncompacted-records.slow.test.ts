import { describe, expect, it, onTestFinished } from 'vitest'
import { mayHaveReplacedRecords } from '../../../src/broker/upkeep/compaction-peers.ts'
import { text } from '../../../src/index.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { startCluster } from '../../../src/testing/index.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { cancel, timerBatch } from '../../core/timers/timer-batches.ts'
import { filesContaining } from '../../io/storage/file-search.ts'
import { WiredTimers } from '../timers/wired-timers.ts'

const MINUTE_MS = 60_000

describe('a replaced record of an internal topic', () => {
  it('an error text in the state of a deleted queue -> leaves the segments after half of the erasure lag', async () => {
    const cluster = await startCluster({ brokers: 1 })
    onTestFinished(() => cluster.stop())
    const client = cluster.client()
    const topic = client.topic('t', { value: text() })
    await topic.create({ partitions: 1, keyIndex: true })
    await topic.send('job')
    const fail = () => Promise.reject(new Error('secret'))
    const worker = topic.work('q', fail, { retry: { attempts: 1 }, deadLetter: false, onError: () => {} })
    await cluster.whenIdle()
    await worker.close()
    await client.admin.queues.delete('q')
    // Until a restart, only the journal has the records.
    await cluster.kill(1)
    await cluster.restart(1)
    const search = () =>
      filesContaining(cluster.fileSystem(1) as MemoryFileSystem, '/data', ['secret']).filter((path) =>
        path.endsWith('.log'),
      )
    await cluster.advanceTime('11h')
    expect(search()).not.toEqual([])
    await cluster.advanceTime('2h')
    expect(search()).toEqual([])
  })

  it.each([
    ['the time', 0],
    ['a time next year', 365 * 24 * 60 * MINUTE_MS],
  ])(
    'a cancelled timer whose producer stamps it with %s -> counts until it is compacted',
    async (_, aheadMs) => {
      const settings = { 'log.cleaner.erase.max.lag.ms': 30 * MINUTE_MS }
      const wired = await new WiredTimers({ settings }).start()
      const { stage, store } = wired
      const produce = (timer: Parameters<typeof timerBatch>[0][number]) =>
        stage.done(wired.produce(timerBatch([timer], wired.nowMs + aheadMs)))
      const ask = (node: SimulatedNode, untilMs: number) =>
        stage.done(mayHaveReplacedRecords(store.replicaOn(node)!, untilMs))
      const askAll = async (untilMs: number) => {
        const answers: boolean[] = []
        for (const node of stage.nodes) answers.push(await ask(node, untilMs))
        return answers
      }
      const startMs = wired.nowMs
      await stage.pass(2_000)
      await produce({ id: 'a', delay: '1d' })
      await produce(cancel('a'))
      await stage.pass(2_000)
      const untilMs = wired.nowMs
      expect(await askAll(startMs)).toEqual([false, false, false])
      expect(await askAll(untilMs)).toEqual([true, true, true])
      await stage.pass(21 * MINUTE_MS)
      expect(await askAll(untilMs)).toEqual([false, false, false])
      await produce({ id: 'b', delay: '1d' })
      expect(await askAll(untilMs)).toEqual([false, false, false])
    },
  )

  it('a follower with a clean log does not hear from its leader -> it may lack a tombstone', async () => {
    const wired = await new WiredTimers().start()
    const { stage, store, leader } = wired
    const follower = stage.nodes.find((node) => node !== leader)!
    await stage.pass(2_000)
    expect(await mayHaveReplacedRecords(store.replicaOn(follower)!, wired.nowMs)).toBe(false)
    for (const node of stage.nodes) if (node !== follower) node.pause()
    await stage.pass(MINUTE_MS)
    expect(await mayHaveReplacedRecords(store.replicaOn(follower)!, wired.nowMs)).toBe(true)
  })
})
