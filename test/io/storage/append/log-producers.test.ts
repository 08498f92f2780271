// Deduplication in a log on a disk: across restarts, truncation, retention, compaction and repair.
import { describe, expect, it } from 'vitest'
import { memoryDisk } from '../memory-disk.ts'
import { copyOf, fiveBatches, send } from './producer-fixtures.ts'

describe('the producers of a log', () => {
  it('TXN-03: a follower becomes leader -> it knows the retry, with the offset and epoch of the original', async () => {
    const promoted = await copyOf(await fiveBatches(memoryDisk()))
    await promoted.beginEpoch(2)
    expect(await send(promoted, 3, { leaderEpoch: 2 })).toBe('duplicate of 3 in 1')
    expect(await send(promoted, 5, { leaderEpoch: 2 })).toBe('new at 5')
  })

  it('TXN-03: a truncated batch is sent again -> it is appended; the one before it is not', async () => {
    const log = await fiveBatches(memoryDisk())
    await log.truncateTo(3)
    expect([await send(log, 2), await send(log, 3)]).toEqual(['duplicate of 2 in 1', 'new at 3'])
  })
})
