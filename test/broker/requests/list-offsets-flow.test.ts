import { describe, expect, it, vi } from 'vitest'
import { ListOffsetsHandler } from '../../../src/broker/requests/list-offsets.ts'
import { fromWireError, type RequestOf } from '../../../src/formats/protocol/api.ts'
import type { listOffsets } from '../../../src/formats/protocol/fetch.ts'
import type { Offset } from '../../../src/model/ids.ts'
import { batchOf, TOPIC_ID } from '../../io/storage/fixtures.ts'
import { hostedPartition } from '../hosted-partition.ts'

type Spec = RequestOf<typeof listOffsets>['partitions'][number]['spec']

const earliest: Spec = { type: 'earliest' }
const latest: Spec = { type: 'latest' }
const timeOf = (offset: Offset): Spec => ({ type: 'timestamp', timestampMs: 1_000 + 10 * offset })

/** Broker 1 has just been elected. */
async function newLeader() {
  const hosted = await hostedPartition(1)
  const flow = new ListOffsetsHandler(hosted.context)
  return {
    ...hosted,
    find: async (spec: Spec, currentLeaderEpoch = -1): Promise<Offset | null | string> => {
      const { partitions } = await flow.handle({
        partitions: [{ topicId: TOPIC_ID, partition: 0, currentLeaderEpoch, spec }],
      })
      const { error, offset } = partitions[0]!
      return error === null ? offset : fromWireError(error).code
    },
  }
}

describe('ListOffsetsHandler', () => {
  it('REP-32: a new leader with high watermark 2 whose epoch begins at 5 -> "latest" waits, what is committed does not', async () => {
    const leader = await newLeader()
    const { find, partition } = leader
    const { stateMachine: core } = partition.requireLeader()
    expect([core.highWatermark, core.leaderEpochStartOffset, core.isHighWatermarkCurrent]).toEqual([
      2,
      5,
      false,
    ])

    expect(await find(latest)).toBe('OFFSET_NOT_AVAILABLE')
    expect(await find(earliest)).toBe(0)
    expect(await find(timeOf(0))).toBe(0)
    expect(await find(timeOf(1))).toBe(1)
    // There are records at and after these times, but whether they are committed is not known here.
    for (const offset of [2, 4, 5, 99]) expect(await find(timeOf(offset))).toBe('OFFSET_NOT_AVAILABLE')

    // One short of the start of the epoch is not enough, however much it moved.
    leader.followerReaches(4)
    expect(core.highWatermark).toBe(4)
    expect(await find(latest)).toBe('OFFSET_NOT_AVAILABLE')
    expect(await find(timeOf(3))).toBe(3)
    expect(await find(timeOf(4))).toBe('OFFSET_NOT_AVAILABLE')

    leader.followerReaches(5)
    expect(await find(latest)).toBe(5)
    expect(await find(timeOf(4))).toBe(4)
    // Now it is certain that there is none.
    expect(await find(timeOf(5))).toBe(null)
  })

  it('REP-35: records above the high watermark of a settled leader -> neither "latest" nor a time finds them', async () => {
    const leader = await newLeader()
    const { find, partition } = leader
    leader.followerReaches(5)
    const appended = partition.requireLeader().append(batchOf({ text: '5', timestampMs: 1_050 }), -1)
    await appended.written
    partition.logEndMoved(appended.endOffset)
    expect(partition.requireLeader().stateMachine.logEndOffset).toBe(6)
    expect(await find(latest)).toBe(5)
    expect(await find(timeOf(5))).toBe(null)
  })
})

describe('a lookup by time while offset 5 is committed', () => {
  const target = { topicId: TOPIC_ID, partition: 0, currentLeaderEpoch: -1 }

  async function overtakenHandler({ deleteBefore }: { deleteBefore: Offset }) {
    const leader = await newLeader()
    leader.followerReaches(5)
    const role = leader.partition.requireLeader()
    const { log } = role
    vi.spyOn(log, 'offsetForTimestamp').mockImplementationOnce(async (search) => {
      await role.append(batchOf({ text: '5', timestampMs: 1_050 }), -1).written
      leader.partition.logEndMoved(6)
      await log.flush()
      leader.partition.flushed(6)
      leader.followerReaches(6, 3)
      expect(role.highWatermark).toBe(6)
      await log.deleteRecordsBefore(deleteBefore)
      return log.offsetForTimestamp(search)
    })
    return new ListOffsetsHandler(leader.context)
  }

  it.each([timeOf(1), { type: 'max-timestamp' } as const])(
    '$type: all earlier records are deleted -> finds offset 5',
    async (spec) => {
      const handler = await overtakenHandler({ deleteBefore: 5 })
      expect(await handler.findOffset(target, spec)).toMatchObject({ offset: 5, timestampMs: 1_050 })
    },
  )

  it('no earlier record matches -> the high watermark, where a consumer then starts, does not skip it', async () => {
    const handler = await overtakenHandler({ deleteBefore: 0 })
    const { partitions } = await handler.handle({ partitions: [{ ...target, spec: timeOf(5) }] })
    expect(partitions).toMatchObject([{ error: null, offset: null, highWatermark: 5 }])
  })
})
