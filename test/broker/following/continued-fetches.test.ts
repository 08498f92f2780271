// A follower with a real log, whose leader the test plays. The log has the records 0 to 4.

import { expect, test, vi } from 'vitest'
import { UNPOOLED_BUFFERS } from '../../../src/base/receive-buffers.ts'
import { ContinuedFetches } from '../../../src/broker/following/pushed-responses.ts'
import { buildFetchState, LogOperations } from '../../../src/broker/partition/follower-role.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { stamped } from '../../io/storage/fixtures.ts'
import { hostedPartition } from '../hosted-partition.ts'

async function following(waitingMaxBytes = 10_000) {
  const { partition, clock } = await hostedPartition(2)
  const { key, log } = partition
  const role = partition.follower!
  const [onAbandoned, onAppended] = [vi.fn(), vi.fn()]
  const fetches = new ContinuedFetches({
    move: (parts) => UNPOOLED_BUFFERS.move(parts),
    waitingMaxBytes: () => waitingMaxBytes,
    onAbandoned,
    onAppended,
  })
  const listed = buildFetchState(role, 1_000)!
  let operations = new LogOperations()
  const push = (offset: number | null, fields = {}) => {
    const batches = offset === null ? new Uint8Array(0) : stamped({ text: 'x', offset, leaderEpoch: 3 })
    const offsets = { highWatermark: 2, logStartOffset: 0, compactedBelow: 0, removedBelow: 0 }
    const continuesAt = offset === null ? undefined : offset + 1
    const response = {
      error: null,
      diverging: null,
      batchesBytes: batches.length,
      continuesAt,
      ...offsets,
      ...fields,
    }
    fetches.receive(key, listed, { response, batches }, operations)
    fetches.enforceLimit()
  }
  const finishWrites = async () => {
    while (operations.started.length > 0) {
      await operations.started[0]!.done
      partition.logEndMoved(log.logEndOffset)
      // Any backoff is over.
      clock.advance(5_000)
      operations = new LogOperations()
      fetches.onApplied(key, role, operations)
    }
  }
  return { log, role, push, finishWrites, onAbandoned, onAppended, append: vi.spyOn(log, 'appendAsFollower') }
}

test('pushes arrive during a write -> they share the next append, and each append is reported', async () => {
  const { log, role, push, finishWrites, append, onAppended, onAbandoned } = await following()
  for (const offset of [5, 6, 7]) push(offset)
  push(null, { highWatermark: 6 })
  await finishWrites()
  expect([log.logEndOffset, role.highWatermark]).toEqual([8, 6])
  expect([append, onAppended, onAbandoned].map(({ mock }) => mock.calls.length)).toEqual([2, 2, 0])
})

test('an append is reported before its fsync -> with the flushed offset from before', async () => {
  const { role, push, finishWrites, onAppended } = await following()
  vi.spyOn(role, 'flushed').mockReturnValue(5)
  push(5)
  await finishWrites()
  expect(onAppended.mock.calls).toEqual([[expect.anything(), 5]])
})

test('a waiting push has a new log start offset -> the log is trimmed, and a fetch must report that', async () => {
  const { log, push, finishWrites, onAbandoned } = await following()
  push(5)
  push(6)
  push(null, { logStartOffset: 2 })
  await finishWrites()
  expect([log.logStartOffset, log.logEndOffset, onAbandoned.mock.calls.length]).toEqual([2, 7, 1])
})

test.each([[[5]], [[5, 6]]])(
  'the write fails with the pushes %j -> the partition is fetched again',
  async (offsets) => {
    const { log, push, finishWrites, append, onAppended, onAbandoned } = await following()
    append.mockReturnValueOnce({
      baseOffset: 5,
      endOffset: 6,
      written: Promise.reject(new VltavaError('DISK_FULL')),
    })
    for (const offset of offsets) push(offset)
    await finishWrites()
    expect(log.logEndOffset).toBe(5)
    expect([append, onAppended, onAbandoned].map(({ mock }) => mock.calls.length)).toEqual([1, 0, 1])
  },
)

test('more pushes wait than the limit allows -> they are dropped, and the partition is fetched again', async () => {
  const { log, push, finishWrites, onAbandoned } = await following(1_000)
  for (const offset of [5, 6, 7]) push(offset)
  await finishWrites()
  expect([log.logEndOffset, onAbandoned.mock.calls.length]).toEqual([6, 1])
})
