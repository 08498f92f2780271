// Role changes of one partition whose store responds when the test says so.

import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { PartitionHistory } from '../../../src/broker/object-storage/reads/remote-history.ts'
import { posixError } from '../../../src/io/storage/files/file-system.ts'
import { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import type { LocalStart } from '../../../src/io/storage/partition-log/log-truncation.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { emptyRange, type RemoteLog, type RemoteRange } from '../../../src/model/object-storage/remote-log.ts'
import { baseOffsetsOf, batchOf, openTestLog, stamped } from '../../io/storage/fixtures.ts'
import { nextTurn } from '../../support/promises.ts'
import { hostedPartition } from '../hosted-partition.ts'

const ELECTED = { leader: 1, leaderEpoch: 4 }
const DOWNLOAD = { restoreId: 'r', directory: 'd/', leaderEpoch: 3, download: true }

function remoteLogOf(range: Partial<RemoteRange>, source: RemoteLog['source'] = null): RemoteLog {
  return { version: 1, range: { ...emptyRange(0), manifest: 'm', lastEpoch: 2, ...range }, source }
}

const startAt = (offset: number, epoch = 2): LocalStart => ({
  offset,
  epochs: [{ epoch, startOffset: 0 }],
  producerSnapshot: null,
})

/** A follower with 5 records of epoch 2. */
async function follower(history: Partial<PartitionHistory> = {}) {
  const prepared = deferred<void>()
  const store = { beforeDiscard: () => Promise.resolve(), ...history }
  const remote = { history: () => store as PartitionHistory, onPrepared: () => prepared.resolve() }
  const hosted = await hostedPartition(2, { remote })
  return {
    ...hosted,
    log: hosted.partition.log,
    untilLeader: () => prepared.promise.then(() => hosted.update({})),
  }
}

describe('a new leader', () => {
  it('OBJ-08: its log continues the objects -> leads without the store, from the committed start', async () => {
    const { partition, update } = await follower()
    await update({ ...ELECTED, remoteLog: remoteLogOf({ startOffset: 3, endOffset: 4 }) })
    expect(partition.requireLeader().bounds).toMatchObject({
      logStartOffset: 3,
      highWatermark: 4,
      logEndOffset: 5,
    })
  })

  it('OBJ-08: its log ends below the start, and all objects have expired -> no offset is used again', async () => {
    const { partition, update } = await follower()
    await update({ ...ELECTED, remoteLog: remoteLogOf(emptyRange(9)) })
    expect(partition.requireLeader().bounds).toMatchObject({
      logStartOffset: 9,
      highWatermark: 9,
      logEndOffset: 9,
    })
  })

  it('OBJ-05: its log is longer, but diverges -> continues at the end of the objects', async () => {
    const { partition, update, untilLeader, log } = await follower({
      localStartFrom: async () => startAt(4, 3),
    })
    await update({ ...ELECTED, remoteLog: remoteLogOf({ endOffset: 4, lastEpoch: 3 }) })
    await untilLeader()
    expect(partition.requireLeader().bounds).toMatchObject({
      logStartOffset: 0,
      localLogStartOffset: 4,
      logEndOffset: 4,
    })
    expect(log.epochs.epochAt(3)).toBe(3)
  })

  it('OBJ-17: it lacks the epochs of the objects -> leads at once, and loads them in the background', async () => {
    const response = deferred<LocalStart['epochs']>()
    const { partition, update, log } = await follower({ epochs: () => response.promise })
    await log.deleteRecordsBefore(2)
    await update({ ...ELECTED, remoteLog: remoteLogOf({ endOffset: 4 }) })
    expect([partition.leader?.leaderEpoch, log.epochs.epochAt(0)]).toEqual([4, -1])
    response.resolve([
      { epoch: 1, startOffset: 0 },
      { epoch: 2, startOffset: 1 },
    ])
    await nextTurn()
    expect([0, 1, 4, 5].map((offset) => log.epochs.epochAt(offset))).toEqual([1, 2, 2, 4])
  })

  it('deposed before the store responds -> follows at once, and the late response changes nothing', async () => {
    const response = deferred<LocalStart>()
    const { partition, update, log } = await follower({ localStartFrom: () => response.promise })
    await update({ ...ELECTED, remoteLog: remoteLogOf({ endOffset: 9 }) })
    expect(() => partition.requireLeader()).toThrow(/loading this partition from the object store/)
    await update({ leader: 2, leaderEpoch: 5 })
    response.resolve(startAt(9))
    await nextTurn()
    expect([partition.follower?.leaderEpoch, log.logEndOffset]).toEqual([5, 5])
  })

  it('a download that starts inside a batch fails midway -> resumes, and leaves the commit to replication', async () => {
    const requested: number[] = []
    const { partition, update, untilLeader, clock, log } = await follower({
      async *download(_range, fromOffset) {
        requested.push(fromOffset)
        const baseOffset = fromOffset - (fromOffset % 2)
        yield stamped({ text: `${baseOffset}`, records: 2, offset: baseOffset, leaderEpoch: 2 })
        if (baseOffset === 6) throw new VltavaError('REMOTE_STORAGE_UNAVAILABLE', 'The store is down.')
      },
    })
    await update({ ...ELECTED, remoteLog: remoteLogOf({ startOffset: 7, endOffset: 10 }, DOWNLOAD) })
    await nextTurn()
    await update({ partitionEpoch: 5 })
    expect([partition.leader, partition.remote!.problem]).toEqual([null, expect.stringContaining('is down')])
    clock.advance(100)
    await untilLeader()
    expect([requested, partition.remote!.problem]).toEqual([[7, 8], null])
    expect(partition.requireLeader().bounds).toMatchObject({
      logStartOffset: 7,
      highWatermark: 7,
      logEndOffset: 10,
    })
    const batches = await log.read({ offset: 7, endOffset: 10, maxBytes: 1_000, atLeastOneBatch: true })
    expect(baseOffsetsOf(batches)).toEqual([6, 8])
  })
})

describe('a follower', () => {
  it('OBJ-04: local deletion -> waits for the leader to confirm the log, and stops at the end of the objects', async () => {
    const { partition, update, log } = await follower()
    await update({ remoteLog: remoteLogOf({ endOffset: 4 }) })
    expect(partition.remote!.localDeletableBelow).toBe(0)
    const role = partition.follower!
    await role.handleResponse(role.nextFetch()!, {
      kind: 'records',
      batches: [],
      highWatermark: 5,
      logStartOffset: 0,
    })
    await partition.remote!.deleteLocalBefore(5)
    expect([partition.remote!.localDeletableBelow, log.localLogStartOffset]).toEqual([4, 0])
    await update({ remoteLog: remoteLogOf({ endOffset: 5 }) })
    await partition.remote!.deleteLocalBefore(5)
    expect([log.logStartOffset, log.localLogStartOffset]).toEqual([0, 5])
  })

  it("its metadata lags, and then the leader's disk passes the loaded border -> starts at the newest one", async () => {
    const { partition, update, log } = await follower({
      localStartFrom: async (_range, offset) => startAt(offset),
    })
    const role = partition.follower!
    const endAfterResponse = async (logStartOffset: number): Promise<number> => {
      const response = { kind: 'error', code: 'OFFSET_MOVED_TO_TIERED_STORAGE', logStartOffset } as const
      await role.handleResponse(role.stateMachine.nextFetch()!, response)
      await nextTurn()
      return log.logEndOffset
    }
    expect(await endAfterResponse(10)).toBe(5)
    await update({ remoteLog: remoteLogOf({ endOffset: 30 }) })
    expect([await endAfterResponse(10), await endAfterResponse(20), await endAfterResponse(20)]).toEqual([
      5, 5, 30,
    ])
    expect(role.stateMachine.nextFetch()).toMatchObject({ fetchOffset: 30, lastFetchedEpoch: 2 })
  })
})

describe('local deletion without space for the producer state', () => {
  it.each([
    ['stays full', 6],
    ['gets space again', 8],
  ])(
    'OBJ-17: the disk %s -> deletes up to %i, and a restart knows every producer',
    async (outcome, startOffset) => {
      let isFull = false
      const disk = new MemoryFileSystem({
        onOperation: ({ path }) =>
          isFull && path.endsWith('producer-state.tmp') ? posixError('ENOSPC', path) : undefined,
      })
      const remote = { history: () => ({}) as PartitionHistory, onPrepared() {} }
      const { partition, update, followerReaches } = await hostedPartition(1, {
        disk,
        remote,
        settings: { segmentBytes: 100 },
      })
      const { log } = partition
      const batchAt = (offset: number) => batchOf({ text: 'v', producer: [offset, 0, 0] })
      for (const offset of [5, 6, 7]) {
        isFull = offset === 7
        await partition.requireLeader().append(batchAt(offset), -1).written
        await log.flush()
        await nextTurn()
      }
      partition.logEndMoved(8)
      partition.flushed(8)
      followerReaches(8, 3)
      await update({ remoteLog: remoteLogOf({ endOffset: 8, lastEpoch: 3 }) })

      await partition.remote!.deleteLocalBefore(8)
      isFull = outcome === 'stays full'
      await partition.remote!.deleteLocalBefore(8)
      const { log: restarted } = await openTestLog(disk.afterKill())
      for (const baseOffset of [5, 6, 7])
        expect(restarted.appendAsLeader(batchAt(baseOffset), 4)).toMatchObject({
          isDuplicate: true,
          baseOffset,
        })
      expect(log.localLogStartOffset).toBe(startOffset)
    },
  )
})
