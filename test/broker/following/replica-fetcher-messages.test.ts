// The messages that a fetcher of three partitions sends to a leader that the test plays.

import { describe, expect, it, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { ReassignmentThrottle } from '../../../src/broker/following/reassignment-throttle.ts'
import { ReplicaFetcher } from '../../../src/broker/following/replica-fetcher.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import type { RequestOf } from '../../../src/formats/protocol/api.ts'
import type { replicaFetch } from '../../../src/formats/protocol/peer/replication.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import { stamped, TOPIC_ID } from '../../io/storage/fixtures.ts'
import { nextTurn } from '../../support/promises.ts'
import { hostedPartition } from '../hosted-partition.ts'
import { testContext } from '../test-context.ts'

const BATCH = stamped({ text: 'x', offset: 5, leaderEpoch: 2 })
const NO_RECORDS = new Uint8Array(0)

/** Each log has the records 0 to 4, and the appends of all share `write`. The session is open and a fetch is parked. */
async function following() {
  const hosted = await Promise.all([0, 1, 2].map(() => hostedPartition(2)))
  const { environment, clock } = hosted[0]!
  const write = deferred<void>()
  const fetches: RequestOf<typeof replicaFetch>[] = []
  const responders: ((response: unknown) => void)[] = []
  const notifications: unknown[] = []
  const connection = {
    isOpen: true,
    request: (_api: unknown, body: RequestOf<typeof replicaFetch>) => {
      fetches.push(body)
      return new Promise((resolve) => responders.push(resolve))
    },
    notify: (_api: unknown, body: unknown) => notifications.push(body),
  }
  const context = testContext({
    environment,
    settings: {
      replicaFetchMaxBytes: 1_000,
      replicaFetchResponseMaxBytes: 10_000,
      replicaFetchWaitMaxMs: 500,
    },
    peers: { connect: () => Promise.resolve(connection) },
    brokerEpoch: () => 11,
  })
  const fetcher = new ReplicaFetcher(context, 2, new ReassignmentThrottle(context, () => null))
  const partitions = hosted.map(({ partition }, index) => {
    Object.assign(partition, { key: partitionKey(TOPIC_ID, index) })
    Object.assign(partition.log, { partition: index })
    vi.spyOn(partition.log, 'appendAsFollower').mockReturnValue({
      baseOffset: 5,
      endOffset: 6,
      written: write.promise,
    })
    fetcher.add(partition, partition.follower!)
    return partition
  })
  const respond = async (batch: Uint8Array): Promise<void> => {
    const about = partitions.map(({ topicId, partition }) => ({ topicId, partition }))
    const offsets = { highWatermark: 2, logStartOffset: 0, compactedBelow: 0, removedBelow: 0 }
    const results = about.map(() => ({
      error: null,
      diverging: null,
      batchesBytes: batch.length,
      ...offsets,
    }))
    responders.shift()!({
      body: { sessionId: 1, about, partitions: results },
      payload: Buffer.concat([batch, batch, batch]),
    })
    await nextTurn()
  }
  const flush = (partition: Partition): void =>
    fetcher.reportFlush(partition.key, partition.follower!.flushed(6)!)
  await nextTurn()
  await respond(NO_RECORDS)
  fetches.splice(0, fetches.length - 1)
  return { fetcher, clock, hosted, partitions, write, fetches, notifications, respond, flush }
}

describe('the partitions of a response share a write', () => {
  it('it includes the fsync -> one fetch reports all of them, and nothing else is sent', async () => {
    const { partitions, write, fetches, notifications, respond, flush } = await following()
    await respond(BATCH)
    for (const partition of partitions) {
      partition.logEndMoved(6)
      flush(partition)
    }
    write.resolve()
    await nextTurn()
    expect(fetches.slice(1)).toMatchObject([
      { partitions: Array(3).fill({ fetchOffset: 6, flushedOffset: 6 }) },
    ])
    expect(notifications).toEqual([])
  })

  it('the fsync comes later -> the fetch does not wait for it, and one notification reports those still followed', async () => {
    const { fetcher, partitions, write, fetches, notifications, respond, flush } = await following()
    await respond(BATCH)
    for (const partition of partitions) partition.logEndMoved(6)
    write.resolve()
    await nextTurn()
    expect(fetches.slice(1)).toMatchObject([
      { partitions: Array(3).fill({ fetchOffset: 6, flushedOffset: 5 }) },
    ])
    for (const partition of partitions) flush(partition)
    fetcher.remove(partitions[1]!.key)
    await nextTurn()
    expect(notifications).toMatchObject([
      { partitions: [0, 2].map((partition) => ({ partition, leaderEpoch: 3, flushedOffset: 6 })) },
    ])
  })

  it('the fetcher has stopped before its roles -> nothing is appended', async () => {
    const { fetcher, partitions, respond } = await following()
    fetcher.stop()
    await respond(BATCH)
    expect(partitions.map(({ follower }) => follower!.nextFetch()?.fetchOffset)).toEqual([5, 5, 5])
  })

  it('it fails -> each backs off, and then fetches the same offset again', async () => {
    const { clock, hosted, write, fetches, respond } = await following()
    await respond(BATCH)
    write.reject(new VltavaError('STORAGE_ERROR'))
    await nextTurn()
    expect(fetches).toHaveLength(1)
    for (const { clock: ownClock } of hosted) if (ownClock !== clock) ownClock.advance(5)
    clock.advance(5)
    await nextTurn()
    expect(fetches.slice(1)).toMatchObject([
      { partitions: Array(3).fill({ fetchOffset: 5, flushedOffset: 5 }) },
    ])
  })
})

describe('late high watermarks', () => {
  it('the first consumer reads after the fetcher has stopped -> no timer is left', async () => {
    const { fetcher, clock, partitions } = await following()
    fetcher.stop()
    const { pendingTimers } = clock
    partitions[0]!.readableReplica(true)
    expect([clock.pendingTimers, fetcher.delayedHighWatermarks]).toEqual([pendingTimers, null])
  })

  it('a consumer begins to read from a follower -> one fetch at once withdraws the permission', async () => {
    const { partitions, fetches } = await following()
    partitions[0]!.readableReplica(false)
    await nextTurn()
    expect(fetches).toHaveLength(1)
    for (const partition of partitions) partition.readableReplica(true)
    await nextTurn()
    expect(fetches.map((fetch) => fetch.allowsLateHighWatermarks)).toEqual([true, false])
  })

  it.each([
    ['has left', true],
    ['still waits', false],
  ])('a minute later the consumer %s -> allowed: %s', async (_what, isAllowed) => {
    const { fetcher, clock, partitions, fetches, respond } = await following()
    partitions[0]!.readableReplica(true)
    if (!isAllowed) partitions[0]!.highWatermarkWaiters.add({ wake() {} })
    await nextTurn()
    await respond(NO_RECORDS)
    for (let i = 0; i < 5; i++) {
      clock.advance(20_000)
      await respond(NO_RECORDS)
      partitions[0]!.tick()
      fetcher.checkLeader(true)
    }
    expect(fetches.at(-1)!.allowsLateHighWatermarks).toBe(isAllowed)
  })
})
