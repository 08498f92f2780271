import { describe, expect, it } from 'vitest'
import { batchOf, record } from '../../formats/record/batches.ts'
import { FakePartition } from '../fake-cluster.ts'
import { watch } from '../harness.ts'
import { type ScriptedQueue, scriptedQueue } from './scripted-queue.ts'

describe('a queue worker with one leader', () => {
  it('an idle queue -> one parked fetch, for the slots that are free', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 5 })
    expect(queue.pending).toEqual(['broker 1: 5 parked'])
    await queue.respond({ records: [0, 2] })
    expect(queue.pending).toEqual(['broker 1: 3 parked'])
    await queue.finish(0, 1)
    expect(queue.pending).toEqual(['broker 1: 3 parked'])
  })

  it('a backlog -> slots are refilled before their acknowledgement is confirmed, and never promised twice', async () => {
    const queue = await scriptedQueue()
    queue.onAcknowledge = () => new Promise(() => {})
    await queue.start({ concurrency: 5 })
    await queue.respond({ records: [0, 5], hasMore: true })
    expect(queue.pending).toEqual([])
    await queue.finish(3, 0, 1)
    await queue.finish(4)
    expect(queue.requests).toEqual(['accept 0-1, accept 3-3', 'accept 4-4'])
    expect(queue.pending).toEqual(['broker 1: 1 parked', 'broker 1: 3 parked'])
    expect(queue.worker.health()).toMatchObject({ runningRecords: 1, unconfirmedRecords: 4 })
  })

  it('acknowledgements that stay unconfirmed -> fetching stops at a bound, and resumes with their confirmation', async () => {
    const queue = await scriptedQueue()
    const confirm: (() => void)[] = []
    queue.onAcknowledge = () => new Promise((resolve) => confirm.push(() => resolve(null)))
    await queue.start({}, () => {})
    let offset = 0
    while (queue.pending.length > 0 && offset < 1_000)
      await queue.respond({ records: [offset++, 1], hasMore: true })
    expect(offset).toBe(65)
    confirm[0]!()
    await queue.run()
    expect(queue.requests.at(-1)).toBe('accept 64-64')
    expect(queue.pending).toEqual(['broker 1: 1 parked'])
  })

  it('limit -> never acquires more, and closes after the last handler', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 2, limit: 3, shutdownTimeout: 0 })
    await queue.respond({ records: [0, 2], hasMore: true })
    await queue.finish(0, 1)
    expect(queue.pending).toEqual(['broker 1: 1 parked'])
    await queue.respond({ records: [2, 1], hasMore: true })
    expect([queue.pending, queue.done.state]).toEqual([[], 'pending'])
    await queue.finish(2)
    expect(queue.outcomes).toEqual([0, 1, 2].map((offset) => `accept ${offset} confirmed`))
    expect(queue.done.state).toBe('done')
  })

  it('records that arrive during a pause -> returned uncounted', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 2 })
    queue.worker.pause()
    await queue.respond({ records: [0, 2], hasMore: true })
    expect([queue.requests, queue.pending, queue.jobs.size]).toEqual([['return 0-1'], [], 0])
    queue.worker.resume()
    await queue.run()
    expect(queue.pending).toEqual(['broker 1: 2 parked'])
  })

  it.each([
    [
      'a flipped bit',
      batchOf([record('a')], { leaderEpoch: 0 }).map((byte, i) => (i === 62 ? byte ^ 1 : byte)),
    ],
    ['another offset', batchOf([record('a')], { baseOffset: 7, leaderEpoch: 0 })],
    ['a record too many', batchOf([record('a'), record('b')], { leaderEpoch: 0 })],
  ])('a response with %s -> no handler runs, and the worker goes on', async (_, payload) => {
    const queue = await scriptedQueue()
    await queue.start()
    await queue.respond({ records: [0, 1], payload })
    expect(queue.worker.health().lastError?.code).toBe('CORRUPT_MESSAGE')
    await queue.run(4_000)
    expect([queue.jobs.size, queue.pending]).toEqual([0, ['broker 1: 1 parked']])
    expect(queue.worker.health().lastError).toBeNull()
  })

  it('a partition that can be probed but not read -> the backoff grows, and health shows the stall', async () => {
    const queue = await scriptedQueue()
    await queue.start()
    let fetches = 0
    for (let step = 0; step < 120; step++) {
      for (const fetch of queue.fetches) fetch.respond({ error: 'CORRUPT_MESSAGE' })
      fetches += queue.fetches.size
      await queue.run(100)
    }
    expect(fetches).toBeLessThan(30)
    expect(queue.worker.health()).toMatchObject({ live: true, progressing: false })
  })

  it('GROUP_ID_NOT_FOUND -> joins again at once', async () => {
    const queue = await scriptedQueue()
    await queue.start()
    await queue.respond({ error: 'GROUP_ID_NOT_FOUND' })
    expect([queue.heartbeats.length, queue.done.state]).toEqual([2, 'pending'])
  })

  it('a partition is added at another broker -> the parked fetch gives up its slots, and its records are returned', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 2 })
    queue.topic.partitions.push(new FakePartition(2))
    queue.harness.cluster.metadataOffset++
    queue.harness.cluster.hintAll(queue.topic, [1])
    await queue.run(200)
    expect(queue.pending).toEqual(['broker 1: 2', 'broker 1: 2 parked'])
    ;[...queue.fetches].at(-1)!.respond({})
    await queue.run()
    await queue.respond({ records: [10, 2] }, 2)
    await queue.respond({ records: [0, 2] }, 1)
    expect([...queue.jobs.keys()]).toEqual([10, 11])
    expect(queue.requests).toEqual(['return 0-1'])
  })
})

describe('a queue worker with several leaders', () => {
  async function idleQueue(concurrency: number): Promise<ScriptedQueue> {
    const queue = await scriptedQueue([1, 2])
    await queue.start({ concurrency })
    await queue.respond({}, 1)
    await queue.respond({}, 2)
    return queue
  }

  it('idle leaders and few slots -> watched without slots, and the one with records gets all of them', async () => {
    const queue = await idleQueue(2)
    expect(queue.pending).toEqual(['broker 1: 0 parked', 'broker 2: 0 parked'])
    await queue.respond({ hasMore: true }, 2)
    expect(queue.pending).toEqual(['broker 1: 0 parked', 'broker 2: 2'])
  })

  it('idle leaders and spare slots -> a job comes with the response to a watch', async () => {
    const queue = await idleQueue(4)
    await queue.respond({ records: [0, 1] }, 2)
    expect([queue.jobs.size, queue.pending]).toEqual([1, ['broker 1: 1 parked', 'broker 2: 1 parked']])
  })

  it('jobs arrive at both leaders together -> each finds a slot', async () => {
    const queue = await idleQueue(4)
    await queue.respond({ records: [0, 1], hasMore: true }, 2)
    expect(queue.pending).toEqual(['broker 1: 1 parked', 'broker 2: 2'])
    await queue.respond({ records: [10, 1] }, 1)
    await queue.respond({ records: [1, 2] }, 2)
    expect([queue.jobs.size, queue.requests]).toEqual([4, []])
  })

  it("a backlog at one leader -> it also gets the slot of the other's watch, whose record is returned", async () => {
    const queue = await idleQueue(4)
    await queue.respond({ records: [0, 1], hasMore: true }, 2)
    await queue.respond({ records: [1, 2], hasMore: true }, 2)
    await queue.respond({ records: [3, 1], hasMore: true }, 2)
    await queue.respond({ records: [10, 1] }, 1)
    expect([[...queue.jobs.keys()], queue.requests]).toEqual([[0, 1, 2, 3], ['return 10-10']])
    await queue.finish(0, 1, 2, 3)
    expect(queue.pending).toEqual(['broker 1: 0 parked', 'broker 2: 4'])
  })

  it('slow jobs arrive one by one at one leader -> they fill every slot', async () => {
    const queue = await idleQueue(3)
    await queue.respond({ records: [0, 1] }, 2)
    for (const offset of [1, 2]) {
      await queue.respond({ hasMore: true }, 2)
      expect(queue.pending).toEqual(['broker 1: 1 parked', 'broker 2: 1'])
      await queue.respond({ records: [offset, 1] }, 2)
    }
    expect(queue.jobs.size).toBe(3)
  })

  it('a backlog everywhere -> the leaders take turns', async () => {
    const queue = await scriptedQueue([1, 2, 3])
    await queue.start({ concurrency: 2 }, () => {})
    const turns: number[] = []
    for (let offset = 0; offset < 12; offset += 2) {
      expect(queue.fetches.size).toBe(1)
      turns.push([...queue.fetches][0]!.brokerId)
      await queue.respond({ records: [offset, 2], hasMore: true }, turns.at(-1))
    }
    expect([turns.slice(0, 3).sort((a, b) => a - b), turns.slice(3)]).toEqual([[1, 2, 3], turns.slice(0, 3)])
  })

  it('a leader that does not respond -> its slots go to the others, and it gets no more', async () => {
    const queue = await scriptedQueue([1, 2])
    await queue.start({ concurrency: 2 }, () => {})
    await queue.run(1_000)
    await queue.respond({ records: [0, 2], hasMore: true }, 2)
    expect(queue.pending).toEqual(['broker 1: 2', 'broker 2: 2'])
  })

  it('ready -> resolves although the worker is paused', async () => {
    const queue = await scriptedQueue([1, 2])
    const starting = queue.start()
    queue.worker.pause()
    const ready = watch(queue.worker.ready())
    await starting
    expect([ready.state, queue.pending]).toEqual(['done', []])
  })
})
