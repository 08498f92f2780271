import { describe, expect, it } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import type { FetchRequest } from '../../../src/broker/fetch/fetch-data.ts'
import {
  dataResult,
  type PartitionData,
  toPartitionResponse,
  ZERO_REPLICA_BOUNDS,
} from '../../../src/broker/fetch/fetch-data.ts'
import { FetchHandler, type FetchStrategy } from '../../../src/broker/fetch/fetch-handler.ts'
import { ResponseMemoryBudget } from '../../../src/broker/fetch/response-memory-budget.ts'
import { ParkedFetches, PendingAcks } from '../../../src/broker/partition/delayed-requests.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { settle } from '../../io/net/settle.ts'
import { TOPIC_ID } from '../../io/storage/fixtures.ts'
import { testContext } from '../test-context.ts'

/** The connection of a fetch, as far as a parked read cares. */
class Reader {
  readonly #hooks = new Set<() => void>()
  isOpen = true

  get watchers(): number {
    return this.#hooks.size
  }

  onClose(callback: () => void): () => void {
    this.#hooks.add(callback)
    return () => this.#hooks.delete(callback)
  }

  close(): void {
    this.isOpen = false
    for (const hook of [...this.#hooks]) hook()
  }
}

const MIN_BYTES = 3

const dataOf = (bytes: number): PartitionData =>
  dataResult({ batches: bytes === 0 ? [] : [new Uint8Array(bytes)], bounds: ZERO_REPLICA_BOUNDS })

/** A handler for one partition, whose reads return what `read` says. */
function serving(read: () => PartitionData | Promise<PartitionData>, canPark = true) {
  const clock = new ManualClock()
  const fetches = new ParkedFetches()
  const reader = new Reader()
  const budget = new ResponseMemoryBudget({ clock, log: silentLog }, 2 ** 28)
  // The budget watches a connection from its first lease on.
  budget.reserve(reader, 'follower', 0)
  const counts = { reads: 0, responses: 0 }
  const strategy: FetchStrategy<FetchRequest, { readonly maxBytes: number }> = {
    fetcher: 'follower',
    addPartitions: (request, added) =>
      added.add(request.partitions[0]!, { maxBytes: 100 }, null, canPark ? [fetches] : []),
    isCaughtUp: () => false,
    read: () => {
      counts.reads++
      return read()
    },
    hasMore: () => false,
    toResponse: (_, data) => {
      counts.responses++
      return toPartitionResponse(data)
    },
    positionAfter: () => null,
  }
  const handler = new FetchHandler(testContext({ environment: { clock } }), budget, strategy, 0)
  const partitions = [{ topicId: TOPIC_ID, partition: 0 }]
  const request = { minBytes: MIN_BYTES, maxBytes: 100, partitions, session: null, forgotten: [] }
  const fetch = (maxWaitMs = 500) => handler.handle({ ...request, maxWaitMs }, reader)
  return { clock, fetches, reader, budget, counts, fetch }
}

describe('FetchHandler', () => {
  it('satisfied at the first read -> responds synchronously, nothing parks', () => {
    const { clock, fetch } = serving(() => dataOf(MIN_BYTES))
    expect(fetch()).toMatchObject({ data: [{ batchesBytes: MIN_BYTES }] })
    expect(clock.pendingTimers).toBe(0)
  })

  it('woken when there is enough -> responds, and no timer is left', async () => {
    let bytes = 0
    const { clock, fetches, fetch } = serving(() => dataOf(bytes))
    const result = fetch()
    fetches.wakeAll()
    bytes = 7
    fetches.wakeAll()
    expect(await result).toMatchObject({ data: [{ batchesBytes: 7 }] })
    expect(clock.pendingTimers).toBe(0)
  })

  it('never enough -> responds with what there is when the time is up', async () => {
    const { clock, fetch } = serving(() => dataOf(1))
    const result = fetch()
    clock.advance(500)
    expect(await result).toMatchObject({ data: [{ batchesBytes: 1 }] })
  })

  it('woken while a file read is in flight -> reads again after it', async () => {
    const pending: ((data: PartitionData) => void)[] = []
    const { clock, fetches, counts, fetch } = serving(() => new Promise((resolve) => pending.push(resolve)))
    const finishRead = (bytes: number): Promise<void> => {
      pending.shift()!(dataOf(bytes))
      return settle(clock)
    }
    const result = fetch()
    await finishRead(1)
    fetches.wakeAll()
    expect(counts.reads).toBe(2)
    await finishRead(2)
    await finishRead(3)
    expect(await result).toMatchObject({ data: [{ batchesBytes: 3 }] })
    expect(counts.reads).toBe(3)
  })

  it('the connection closes while its fetch is parked -> the fetch ends, reads no more and leaves nothing behind', async () => {
    const { clock, fetches, reader, budget, counts, fetch } = serving(() => dataOf(1))
    const { watchers } = reader
    const rejected = expect(fetch(300_000)).rejects.toMatchObject({ code: 'CONNECTION_LOST' })
    reader.close()
    await rejected
    const { reads } = counts
    fetches.wakeAll()
    expect(counts.reads).toBe(reads)
    expect([clock.pendingTimers, reader.watchers, budget.usedBytes]).toEqual([0, watchers, 0])
  })

  it('a response, at once or later -> reported to the strategy once, just before it is sent', async () => {
    let bytes = MIN_BYTES
    const { clock, counts, fetch } = serving(() => dataOf(bytes))
    await fetch(10)
    expect(counts.responses).toBe(1)
    bytes = 0
    const later = fetch(10)
    clock.advance(10)
    await later
    expect(counts.responses).toBe(2)
  })

  it('no partition that could wake it -> responds at once', () => {
    const { fetch } = serving(() => dataOf(0), false)
    expect(fetch(300_000)).toMatchObject({ payload: [] })
  })
})

describe('PendingAcks', () => {
  const ack = (endOffset: number, settled: string[]) => ({
    endOffset,
    settle: (error: VltavaError | null) =>
      settled.push(`${endOffset}${error === null ? '' : ` ${error.code}`}`),
  })

  it('release: covers some -> those settle in order, the others wait', () => {
    const settled: string[] = []
    const acks = new PendingAcks()
    for (const endOffset of [1, 2, 3]) acks.add(ack(endOffset, settled))
    acks.release(2)
    expect(settled).toEqual(['1', '2'])
    expect(acks.size).toBe(1)
  })

  it('failAll: leadership ends -> all that wait fail, once', () => {
    const settled: string[] = []
    const acks = new PendingAcks()
    acks.add(ack(1, settled))
    acks.add(ack(2, settled))
    acks.release(1)
    acks.failAll(new VltavaError('NOT_LEADER_OR_FOLLOWER'))
    acks.release(10)
    expect(settled).toEqual(['1', '2 NOT_LEADER_OR_FOLLOWER'])
  })

  it('remove: a deadline passed -> not settled again, the rest is untouched', () => {
    const settled: string[] = []
    const acks = new PendingAcks()
    const second = ack(2, settled)
    acks.add(ack(1, settled))
    acks.add(second)
    acks.add(ack(3, settled))
    acks.remove(second)
    acks.release(3)
    expect(settled).toEqual(['1', '3'])
  })

  it('many -> the array does not grow for ever', () => {
    const settled: string[] = []
    const acks = new PendingAcks()
    for (let i = 1; i <= 10_000; i++) {
      acks.add(ack(i, settled))
      acks.release(i - 1)
    }
    acks.release(10_000)
    expect(settled).toHaveLength(10_000)
    expect(acks.size).toBe(0)
  })
})
