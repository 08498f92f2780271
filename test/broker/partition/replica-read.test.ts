import { describe, expect, it } from 'vitest'
import type { ReadRequest, Replica } from '../../../src/broker/partition/replica-read.ts'
import { baseOffsetOf } from '../../../src/formats/record/batch-format.ts'
import { forEachBatch } from '../../../src/formats/record/batch-reader.ts'
import { hostedPartition } from '../hosted-partition.ts'

const ALL: ReadRequest = { offset: 0, isolation: 'logEndOffset', maxBytes: 10_000, atLeastOneBatch: true }

async function offsetsRead(replica: Pick<Replica, 'read'>, request: Partial<ReadRequest>): Promise<number[]> {
  const offsets: number[] = []
  for (const bytes of (await replica.read({ ...ALL, ...request })).batches)
    forEachBatch(bytes, (at) => offsets.push(baseOffsetOf(bytes, at)))
  return offsets
}

describe.each([
  { role: 'leader', leaderId: 1 },
  { role: 'follower', leaderId: 2 },
])('a read from a $role with 5 records, of which 2 are committed', ({ leaderId }) => {
  it('each isolation -> stops at its bound, or at a lower end offset', async () => {
    const replica = (await hostedPartition(leaderId)).partition.readableReplica(true)!
    expect(await offsetsRead(replica, { isolation: 'logEndOffset' })).toEqual([0, 1, 2, 3, 4])
    expect(await offsetsRead(replica, { isolation: 'highWatermark' })).toEqual([0, 1])
    expect(await offsetsRead(replica, { isolation: 'lastStableOffset' })).toEqual([0, 1])
    expect(await offsetsRead(replica, { isolation: 'logEndOffset', endOffset: 3 })).toEqual([0, 1, 2])
    expect(await offsetsRead(replica, { isolation: 'highWatermark', endOffset: 4 })).toEqual([0, 1])
  })

  it('at the bound, or without bytes to spend -> only the bounds, synchronously', async () => {
    const { partition } = await hostedPartition(leaderId, { tailCacheBytes: 0 })
    await partition.log.deleteRecordsBefore(1)
    const replica = partition.readableReplica(true)!
    const starts = { logStartOffset: 1, localLogStartOffset: 1 }
    const empty = {
      batches: [],
      bounds: { ...starts, lastStableOffset: 2, highWatermark: 2, logEndOffset: 5 },
    }
    expect(replica.read({ ...ALL, offset: 2, isolation: 'highWatermark' })).toEqual(empty)
    expect(replica.read({ ...ALL, offset: 1, maxBytes: 0 })).toEqual(empty)
  })

  it('the role ends during a file read -> fails, except for a repair', async () => {
    const { partition } = await hostedPartition(leaderId, { tailCacheBytes: 0 })
    const read = expect(partition.readableReplica(true)!.read(ALL)).rejects.toMatchObject({
      code: 'NOT_LEADER_OR_FOLLOWER',
    })
    const repair = offsetsRead(partition, {})
    await partition.end()
    await read
    expect(await repair).toEqual([0, 1, 2, 3, 4])
  })
})
