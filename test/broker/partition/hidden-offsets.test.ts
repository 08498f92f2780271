import { describe, expect, it, vi } from 'vitest'
import { offsetOfLastRecords } from '../../../src/broker/partition/hidden-offsets.ts'
import { hostedPartition } from '../hosted-partition.ts'

const SEARCH = { isolation: 'lastStableOffset', endOffset: 5, count: 3, maxBytes: 99_999 } as const

/** Five committed records. The hint alone decides whether the log is scanned. */
async function leaderWith(lastMarkerOffset: number) {
  const hosted = await hostedPartition(1, { tailCacheBytes: 0 })
  const { partition } = hosted
  hosted.followerReaches(5)
  vi.spyOn(partition.log.transactions, 'lastMarkerOffset', 'get').mockReturnValue(lastMarkerOffset)
  return { partition, leader: partition.requireLeader(), read: vi.spyOn(partition.log, 'read') }
}

describe('offsetOfLastRecords', () => {
  it.each([
    ['no marker', -1, SEARCH.maxBytes],
    ['only earlier markers', 1, SEARCH.maxBytes],
    ['no budget', 4, 0],
  ])('%s -> counts offsets, without a read', async (_, lastMarkerOffset, maxBytes) => {
    const { leader, read } = await leaderWith(lastMarkerOffset)
    expect([await offsetOfLastRecords(leader, { ...SEARCH, maxBytes }), read.mock.calls]).toEqual([2, []])
  })

  it('the role has ended -> fails without a read', async () => {
    const { partition, leader, read } = await leaderWith(4)
    await partition.end()
    await expect(offsetOfLastRecords(leader, SEARCH)).rejects.toMatchObject({
      code: 'NOT_LEADER_OR_FOLLOWER',
    })
    expect(read).not.toHaveBeenCalled()
  })

  it('the records are deleted during the search -> the log start offset', async () => {
    const { leader, read } = await leaderWith(4)
    read.mockImplementationOnce((range) =>
      leader.log.deleteRecordsBefore(4).then(() => leader.log.read(range)),
    )
    expect(await offsetOfLastRecords(leader, SEARCH)).toBe(4)
  })
})
