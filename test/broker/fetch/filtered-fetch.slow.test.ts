import { describe, expect, it } from 'vitest'
import { BrokerCounters } from '../../../src/broker/common/broker-counters.ts'
import { ConsumerFetch } from '../../../src/broker/fetch/consumer-fetch.ts'
import {
  baseOffsetOf,
  leaderEpochOf,
  nextOffsetOf,
  recordsCountOf,
} from '../../../src/formats/record/batch-format.ts'
import { forEachBatch } from '../../../src/formats/record/batch-reader.ts'
import { ERRORS } from '../../../src/model/errors.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import { type BatchSpec, batchOf, cpu, joined, TOPIC_ID } from '../../io/storage/fixtures.ts'
import { hostedPartition } from '../hosted-partition.ts'

/** A leader in epoch 3, whose offsets 0 to 4 are of epoch 2 and have no key. */
async function leading(memoryMaxBytes = Number.POSITIVE_INFINITY) {
  const hosted = await hostedPartition(1)
  const { partition } = hosted
  const environment = { ...hosted.environment, process: { ...hosted.environment.process, memoryMaxBytes } }
  const counters = new BrokerCounters()
  const flow = new ConsumerFetch({ ...hosted.context, environment, counters }, hosted.budget)
  hosted.followerReaches(5)
  return {
    ...hosted,
    counters: counters.topic(TOPIC_ID),
    watchedKeys: flow.filteredReads.watchedKeys,
    append: async (key: string, spec: Partial<BatchSpec> = {}): Promise<number> => {
      const batch = batchOf({ text: 'x', key, ...spec })
      await partition.log.appendAsLeader(batch, 3).written
      await partition.log.flush()
      const { logEndOffset } = partition.log
      partition.logEndMoved(logEndOffset)
      partition.flushed(logEndOffset)
      hosted.followerReaches(logEndOffset, 3)
      return batch.length
    },
    /** Resolves to the error code, or to the offsets, epoch and record count of each batch. */
    fetch: async (key: string, fetchOffset: number, maxBytes = 1_000_000): Promise<string | number> => {
      const place = { topicId: TOPIC_ID, partition: 0, currentLeaderEpoch: 3, fromReplica: false }
      const partitions = [{ ...place, fetchOffset, maxBytes, lastFetchedEpoch: -1 }]
      const request = { maxWaitMs: 1_000, minBytes: 1, maxBytes, partitions, session: null, forgotten: [] }
      const connection = { isOpen: true, onClose: () => () => {} }
      const { body, payload } = await flow.handle(
        { ...request, keys: [cpu.encodeUtf8(key)] },
        UNRESTRICTED,
        connection,
      )
      const bytes = joined(payload)
      const batches: string[] = []
      forEachBatch(bytes, (at) => {
        batches.push(
          `${baseOffsetOf(bytes, at)}..${nextOffsetOf(bytes, at)} e${leaderEpochOf(bytes, at)} r${recordsCountOf(bytes, at)}`,
        )
      })
      return body.partitions[0]!.error?.code ?? batches.join(', ')
    },
  }
}

describe('a fetch with keys', () => {
  it('KEY-18: 5,000 parked readers of one key each -> a batch is opened once and wakes one; a timeout reads nothing', async () => {
    const { fetch, append, counters, clock } = await leading()
    const fetches = Array.from({ length: 5_000 }, (_, i) => fetch(`u${i}`, 5))
    const filterWatchedBytes = (await append('other')) + (await append('u7'))
    expect(await fetches[7]).toBe('5..6 e3 r0, 6..7 e3 r1')
    expect(counters).toMatchObject({ filteredFetchRequests: 1, filterWakeups: 1 })
    clock.advance(1_000)
    expect(new Set((await Promise.all(fetches)).toSpliced(7, 1))).toEqual(new Set(['5..7 e3 r0']))
    expect(counters).toMatchObject({ filterScannedBytes: 0, filterWatchedBytes })
  })

  it.each([
    ['no answer', null, '0..5 e2 r0, 5..6 e3 r0, 6..10 e3 r3'],
    ['false candidates', { offsets: [1, 5, 6, 7, 8], endOffset: 10 }, '0..5 e2 r0, 5..6 e3 r0, 6..10 e3 r3'],
    [
      'a page that ends inside a batch',
      { offsets: [7], endOffset: 8 },
      '0..5 e2 r0, 5..6 e3 r0, 6..10 e3 r2',
    ],
    ['an empty page', { offsets: [], endOffset: 6 }, '0..5 e2 r0, 5..6 e3 r0'],
  ])(
    'the index gives %s -> batches without a gap, each within one leader epoch',
    async (_, page, expected) => {
      const { fetch, append, partition } = await leading()
      await append('other')
      await append('ada', { records: 3 })
      await append('other')
      Object.assign(partition, { keyIndex: { unerasedFrom: 0, history: () => Promise.resolve(page) } })
      expect(await fetch('ada', 0)).toBe(expected)
    },
  )

  it('more matches than maxBytes -> the response ends before the first that does not fit', async () => {
    const { fetch, append, budget } = await leading()
    const first = fetch('ada', 5)
    for (const key of ['ada', 'other', 'ada']) await append(key, { paddingBytes: 2_000 })
    await first
    expect(await fetch('ada', 5, 1_024)).toBe('5..7 e3 r1')
    expect(budget.usedBytes).toBe(0)
  })

  it('more keys and records than the budget holds -> it is kept, and every reader gets its record from the log', async () => {
    const { fetch, append, watchedKeys } = await leading(32 * 2_048)
    const fetches = ['u0', 'u1', 'u2'].map((key) => fetch(key, 5))
    expect(watchedKeys.count).toBe(2)
    await append('u2')
    expect(await fetches[2]).toBe('5..6 e3 r1')
    await append('u0', { paddingBytes: 4_000 })
    expect(await fetches[0]).toBe('5..6 e3 r0, 6..7 e3 r1')
    expect(watchedKeys.memory.usedBytes).toBeLessThanOrEqual(2_048)
  })

  it('the partition loses its leader -> parked readers fail at once, and no key or timer remains', async () => {
    const { fetch, update, watchedKeys, clock } = await leading()
    const { pendingTimers } = clock
    const parked = fetch('ada', 5)
    await update({ leader: null, leaderEpoch: 4 })
    expect(await parked).toBe(ERRORS.NOT_LEADER_OR_FOLLOWER.code)
    expect([watchedKeys.count, clock.pendingTimers]).toEqual([0, pendingTimers])
  })
})
