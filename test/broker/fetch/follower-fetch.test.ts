// A leader and the fetches of its follower, with sessions and, as an older follower fetches, without.

import { describe, expect, it, vi } from 'vitest'
import { HIGH_WATERMARK_DELAY_MIN_MS } from '../../../src/broker/fetch/fetch-sessions.ts'
import { FollowerFetch } from '../../../src/broker/fetch/follower-fetch.ts'
import { ReassignmentThrottle } from '../../../src/broker/following/reassignment-throttle.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import type { RequestOf } from '../../../src/formats/protocol/api.ts'
import {
  HIGH_WATERMARK_DELAY_MAX_MS,
  type replicaFetch,
} from '../../../src/formats/protocol/peer/replication.ts'
import { baseOffsetOf } from '../../../src/formats/record/batch-format.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { PendingResponse } from '../../../src/io/net/pending-response.ts'
import { batchOf, TOPIC_ID } from '../../io/storage/fixtures.ts'
import { nextTurn } from '../../support/promises.ts'
import { hostedPartition } from '../hosted-partition.ts'

const TARGET = { topicId: TOPIC_ID, partition: 0 }
const EMPTY_FETCH = {
  brokerEpoch: 12,
  maxWaitMs: 500,
  maxBytes: 10_000,
  partitions: [],
  forgotten: [],
  diskFull: false,
  allowsLateHighWatermarks: false,
}

interface Moving {
  image: ClusterImage
  bytesPerSecond: number | null
}

/** The partition is being moved from broker 1 to broker 2. */
function movingTo2(isr: readonly number[]): ClusterImage {
  const partition = {
    ...{ partition: 0, replicas: [1, 2], isr, leader: 1, leaderEpoch: 3, partitionEpoch: 4 },
    ...{ elr: [], lastKnownElr: [], synced: true, droppedTails: [], observers: [] },
    reassignment: { original: [1], target: [2] },
  }
  const topic = {
    topicId: TOPIC_ID,
    name: 't',
    overrides: new Map(),
    configs: new Map(),
    partitions: [partition],
  }
  return { ...EMPTY_IMAGE, metadataOffset: 9, topics: new Map([[TOPIC_ID, topic]]) }
}

/** Broker 1 leads in epoch 3 with the records 0 to 4; broker 2 fetches. */
async function leading(moving: Moving = { image: EMPTY_IMAGE, bytesPerSecond: null }) {
  const hosted = await hostedPartition(1, moving.bytesPerSecond === null ? {} : { isr: [1] })
  const throttle = new ReassignmentThrottle(
    { ...hosted.context, image: () => moving.image },
    () => moving.bytesPerSecond,
  )
  const flow = new FollowerFetch(hosted.context, hosted.budget, hosted.contacts, throttle)
  const notes: unknown[] = []
  const connection = {
    identity: { nodeId: 2 },
    isOpen: true,
    onClose: () => () => {},
    notify: (_api: unknown, body: unknown) => notes.push(body),
  } as unknown as Connection
  const fetch = (
    fetchOffset: number,
    session: RequestOf<typeof replicaFetch>['session'],
    flushedOffset = fetchOffset,
    allowsLateHighWatermarks = false,
  ) => {
    const position = {
      fetchOffset,
      flushedOffset,
      lastFetchedEpoch: fetchOffset > 5 ? 3 : 2,
      currentLeaderEpoch: 3,
    }
    const partitions = [{ ...TARGET, ...position, maxBytes: 1_000, logStartOffset: 0, damaged: false }]
    const request = {
      brokerEpoch: 12,
      maxWaitMs: 500,
      maxBytes: 10_000,
      partitions,
      session,
      forgotten: [],
      diskFull: false,
      allowsLateHighWatermarks,
    }
    return flow.handle(request, connection)
  }
  return { ...hosted, flow, notes, fetch, throttle, connection }
}

describe.each([
  { how: 'without a session', sessionOf: () => null },
  { how: 'in a session', sessionOf: (epoch: number) => ({ id: 1, epoch }) },
])('a follower that fetches $how', ({ sessionOf }) => {
  it('behind -> gets the records at once', async () => {
    const { fetch } = await leading()
    const { body, payload } = await fetch(0, sessionOf(0))
    expect(body.partitions).toMatchObject([{ error: null, highWatermark: 2 }])
    expect(payload.length).toBeGreaterThan(0)
    expect(body.sessionId).toBe(sessionOf(0)?.id ?? null)
    expect(body.about).toEqual(sessionOf(0) === null ? [] : [TARGET])
  })

  it('for the first time in an epoch -> accepted at once, so that it can serve reads', async () => {
    const { fetch } = await leading()
    expect(fetch(5, sessionOf(0))).toMatchObject({ body: { partitions: [{ error: null, batchesBytes: 0 }] } })
  })

  it('at the end -> parks, hears of the high watermark by a note, and gets the next records', async () => {
    const { fetch, notes, partition } = await leading()
    await fetch(5, null)
    const answer = fetch(5, sessionOf(0))
    expect(answer).toBeInstanceOf(Promise)
    expect(notes).toEqual([{ partitions: [{ ...TARGET, leaderEpoch: 3, highWatermark: 5 }] }])
    const { written, endOffset } = partition.requireLeader().append(batchOf({ text: 'news' }), 1)
    await written
    partition.logEndMoved(endOffset)
    const { body } = await answer
    expect(body.partitions).toMatchObject([{ error: null, highWatermark: 5 }])
    expect(body.partitions[0]!.batchesBytes).toBeGreaterThan(0)
  })

  it('the log starts later -> told at once', async () => {
    const { fetch, partition, ...hosted } = await leading()
    hosted.followerReaches(5)
    const answer = fetch(5, sessionOf(0))
    await partition.log.deleteRecordsBefore(3)
    partition.logStartMoved(3)
    expect((await answer).body.partitions).toMatchObject([{ logStartOffset: 3, batchesBytes: 0 }])
  })

  it('the leadership ends -> told at once', async () => {
    const { fetch, partition } = await leading()
    await fetch(5, null)
    const answer = fetch(5, sessionOf(0))
    await partition.end()
    const { body } = await answer
    expect(body.partitions[0]!.error).not.toBeNull()
  })
})

describe.each(['fetch', 'flush notification'])(
  'a follower allows late high watermarks, and commits with a %s',
  (how) => {
    const NOTE = { partitions: [{ ...TARGET, leaderEpoch: 3, highWatermark: 5 }] }

    async function committed(minInsyncReplicas: number, pauseMs = 0) {
      const leader = await leading()
      const { fetch, flow, partition } = leader
      partition.leader!.configure({
        minInsyncReplicas,
        maxMessageBytes: 1_000,
        flushMessages: 1,
        cleanupCompacts: false,
      })
      await fetch(5, { id: 1, epoch: 0 }, 2, true)
      leader.clock.advance(pauseMs)
      const parked = fetch(5, { id: 1, epoch: 1 }, how === 'fetch' ? 5 : 2, true)
      const partitions = [{ ...TARGET, leaderEpoch: 3, flushedOffset: 5 }]
      flow.handleFlushNotification({ brokerEpoch: 12, partitions, diskFull: false }, 2)
      await nextTurn()
      expect(partition.highWatermark).toBe(5)
      return { ...leader, parked }
    }

    it('more records follow -> their response carries the high watermark', async () => {
      const { partition, parked, notes, clock } = await committed(1)
      const { written, endOffset } = partition.requireLeader().append(batchOf({ text: 'next' }), 1)
      await written
      partition.logEndMoved(endOffset)
      expect((await parked).body.partitions).toMatchObject([{ highWatermark: 5 }])
      clock.advance(HIGH_WATERMARK_DELAY_MAX_MS)
      await nextTurn()
      expect(notes).toEqual([])
    })

    it('a record every 30 ms -> each is read once, and only the last high watermark needs a notification', async () => {
      const { partition, fetch, notes, clock } = await committed(1)
      const read = vi.spyOn(partition.requireLeader(), 'read')
      for (let epoch = 2; epoch < 12; epoch++) {
        clock.advance(30)
        const { written, endOffset } = partition.requireLeader().append(batchOf({ text: 'next' }), 1)
        await written
        partition.logEndMoved(endOffset)
        partition.flushed(endOffset)
        await nextTurn()
        expect(fetch(endOffset, { id: 1, epoch }, endOffset, true)).toBeInstanceOf(Promise)
      }
      expect(read).toHaveBeenCalledTimes(10)
      clock.advance(HIGH_WATERMARK_DELAY_MAX_MS)
      await nextTurn()
      expect(notes).toMatchObject([{ partitions: [{ highWatermark: 15 }] }])
    })

    it.each([
      ['a diverging epoch', { lastFetchedEpoch: 1 }, { diverging: expect.anything() }],
      ['a stale leader epoch', { currentLeaderEpoch: 2 }, { error: expect.anything() }],
    ])('its next fetch is at the log end with %s -> it does not park', async (_what, change, expected) => {
      const { flow, connection } = await committed(1)
      const offsets = { fetchOffset: 5, flushedOffset: 5, logStartOffset: 0 }
      const epochs = { lastFetchedEpoch: 2, currentLeaderEpoch: 3, ...change }
      const partitions = [{ ...TARGET, ...offsets, ...epochs, maxBytes: 1_000, damaged: false }]
      const session = { id: 1, epoch: 2 }
      const request = { ...EMPTY_FETCH, partitions, session, allowsLateHighWatermarks: true }
      expect((await flow.handle(request, connection)).body.partitions).toMatchObject([expected])
    })

    it('after a pause -> notified after the short delay', async () => {
      const { notes, clock } = await committed(1, 400)
      clock.advance(HIGH_WATERMARK_DELAY_MIN_MS)
      await nextTurn()
      expect(notes).toEqual([NOTE])
    })

    it('nothing follows -> one notification after the delay', async () => {
      const { notes, clock } = await committed(1)
      expect(notes).toEqual([])
      for (let i = 0; i < 2; i++) {
        clock.advance(HIGH_WATERMARK_DELAY_MAX_MS)
        await nextTurn()
        expect(notes).toEqual([NOTE])
      }
    })

    it('the follower withdraws the permission -> the parked fetch completes with the high watermark', async () => {
      const { fetch, parked } = await committed(1)
      expect(fetch(5, { id: 1, epoch: 2 })).toBeInstanceOf(Promise)
      expect((await parked).body.partitions).toMatchObject([{ highWatermark: 5 }])
    })

    it('a successor would be below min.insync.replicas -> notified at once', async () => {
      expect((await committed(2)).notes).toEqual([NOTE])
    })
  },
)

describe('a follower that fetches in a session', () => {
  it.each([
    ['lists no partition -> ends at the next tick', true],
    ['reports an offset -> waits past the tick', false],
  ])('its fetch %s', async (_what, isIdle) => {
    const { flow, fetch, clock, connection } = await leading()
    await fetch(5, { id: 1, epoch: 0 })
    clock.advance(900 - (clock.monotonicMs() % 500))
    const session = { id: 1, epoch: 1 }
    const parked = isIdle ? flow.handle({ ...EMPTY_FETCH, session }, connection) : fetch(5, session)
    expect(parked).toBeInstanceOf(Promise)
    clock.advance(100)
    expect(flow.sessions.parked).toBe(isIdle ? 0 : 1)
  })

  it('its fetch ends without news -> answered about once, and then about nothing', async () => {
    const { flow, fetch, clock } = await leading()
    const first = fetch(5, { id: 1, epoch: 0 })
    clock.advance(500)
    expect((await first).body.about).toEqual([TARGET])
    const connection = {
      identity: { nodeId: 2 },
      isOpen: true,
      onClose: () => () => {},
    } as unknown as Connection
    expect(() => flow.handle({ ...EMPTY_FETCH, session: { id: 1, epoch: 1 } }, connection)).toThrow(
      expect.objectContaining({ code: 'FETCH_SESSION_ID_NOT_FOUND' }),
    )
    expect(flow.sessions.partitions).toBe(1)
  })
})

describe.each([
  { how: 'without a session', sessionOf: () => null },
  { how: 'in a session', sessionOf: (epoch: number) => ({ id: 1, epoch }) },
])('a replica that a move adds and that fetches $how, with a limit at the leader', ({ sessionOf }) => {
  const bytesIn = (answer: { readonly payload: readonly Uint8Array[] }): number =>
    answer.payload.reduce((sum, { length }) => sum + length, 0)

  /** The request is in flight, and all work that needs no time is done. */
  const parked = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

  it('the budget is used up -> it waits for its debt alone, and then comes on by one batch', async () => {
    const { fetch, clock } = await leading({ image: movingTo2([1]), bytesPerSecond: 9 })
    const first = bytesIn(await fetch(0, sessionOf(0)))
    expect(first).toBeGreaterThan(9)
    // More than the rate came, so it waits until that is paid, however often it asks.
    const waitMs = Math.ceil(((first - 9 + 1) * 1_000) / 9)
    let epoch = 1
    for (let passedMs = 0; passedMs + 500 < waitMs; passedMs += 500) {
      const asking = fetch(1, sessionOf(epoch++))
      await parked()
      clock.advance(500)
      expect(bytesIn(await asking)).toBe(0)
    }
    const asking = fetch(1, sessionOf(epoch))
    await parked()
    clock.advance(499)
    expect(bytesIn(await asking)).toBe(first)
  })

  it('it joins the in-sync set, or the limit is taken away -> gets the next records at once', async () => {
    for (const change of [{ image: movingTo2([1, 2]) }, { bytesPerSecond: null }]) {
      const moving = { image: movingTo2([1]), bytesPerSecond: 10 as number | null }
      const { fetch, throttle } = await leading(moving)
      await fetch(0, sessionOf(0))
      const asking = fetch(1, sessionOf(1))
      Object.assign(moving, change)
      throttle.wake()
      expect(bytesIn(await asking)).toBeGreaterThan(100)
    }
  })

  it('a limit, but no move -> nothing is held up', async () => {
    const { fetch } = await leading({ image: movingTo2([1, 2]), bytesPerSecond: 10 })
    expect(bytesIn(await fetch(0, sessionOf(0)))).toBeGreaterThan(100)
    expect(bytesIn(await fetch(1, sessionOf(1)))).toBeGreaterThan(100)
  })
})

describe('a follower at a distance of 100 ms grants a window', () => {
  /** The response with the record 5 is on its way. */
  async function withOpenWindow(windowBytes = 10_000) {
    const hosted = await leading()
    const { flow, connection, clock, partition } = hosted
    const append = async () => {
      await partition.requireLeader().append(batchOf({ text: 'x'.repeat(100) }), 1).written
      partition.logEndMoved(partition.log.logEndOffset)
      clock.advance(5)
      await nextTurn()
    }
    const fetchAgain = (epoch: number, maxBytes = 10_000) =>
      flow.handle({ ...EMPTY_FETCH, maxBytes, session: { id: 1, epoch }, windowBytes }, connection)
    await hosted.fetch(5, { id: 1, epoch: 0 })
    clock.advance(100)
    const parked = fetchAgain(1)
    await append()
    const first = await parked
    const pushed: unknown[] = []
    const ended = first.push!(async (build) => {
      const push = await build(new PendingResponse({ remoteAddress: '', sendQueue: null, disconnect() {} }))
      pushed.push(...(push?.body.partitions ?? []))
      return push !== null
    })
    return { ...hosted, append, fetchAgain, pushed, ended }
  }

  it('records are pushed -> only the report of its epochs commits them', async () => {
    const { flow, partition, append, pushed, fetchAgain } = await withOpenWindow()
    await append()
    await append()
    expect(pushed).toMatchObject([{ continuesAt: 7 }, { continuesAt: 8 }])
    expect(fetchAgain(2)).toBeInstanceOf(Promise)
    await nextTurn()
    const report = (brokerEpoch: number, leaderEpoch: number, flushedOffset: number) => {
      const partitions = [{ ...TARGET, leaderEpoch, flushedOffset, logEndOffset: 8 }]
      flow.handleFlushNotification({ brokerEpoch, partitions, diskFull: false }, 2)
      return partition.requireLeader().highWatermark
    }
    partition.flushed(8)
    expect([report(11, 3, 8), report(12, 2, 8), report(12, 3, 7), report(12, 3, 8)]).toEqual([5, 5, 7, 8])
  })

  it('its bytes are used up -> the rest waits for the next fetch, whose limit covers the pushes', async () => {
    const { append, pushed, fetchAgain } = await withOpenWindow(400)
    for (let i = 0; i < 5; i++) await append()
    expect(pushed).toMatchObject([{ continuesAt: 7 }, { continuesAt: 8 }])
    const { payload, body } = await fetchAgain(2, 600)
    expect(payload.map((batch) => baseOffsetOf(batch, 0))).toEqual([8])
    expect(body.partitions[0]!.continuesAt).toBeUndefined()
  })

  it('no fetch follows -> the window ends', async () => {
    const { clock, append, pushed, ended } = await withOpenWindow()
    clock.advance(400)
    await ended
    await append()
    expect(pushed).toEqual([])
  })

  it('the leader epoch ends -> an error is pushed, and no record of the next', async () => {
    const { update, append, pushed } = await withOpenWindow()
    await update({ leaderEpoch: 4, partitionEpoch: 5 })
    await append()
    expect(pushed).toMatchObject([{ error: { code: 6 }, batchesBytes: 0 }])
  })
})
