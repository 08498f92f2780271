import { describe, expect, it } from 'vitest'
import { entryCountOf } from '../../../../src/core/keys/run-plan.ts'
import { memoryDisk } from '../memory-disk.ts'
import { compact } from '../upkeep/compaction-fixtures.ts'
import { openIndexedLog } from './indexed-log.ts'
import { keysOf, pairsOf } from './key-index-fixtures.ts'

describe('a key index', () => {
  it('compaction and retention -> the entries of removed records leave the disk', async () => {
    const store = await openIndexedLog(memoryDisk())
    for (let round = 0; round < 40; round++) await store.append(pairsOf(50, `v${round}`))
    await store.settle()
    expect(entryCountOf(store.index.runs)).toBeGreaterThan(1_900)
    await compact(store.log)
    await store.expectEqualToScan(keysOf(50))
    await store.settle()
    expect(entryCountOf(store.index.runs)).toBeLessThanOrEqual(150)
    await store.expectEqualToScan(keysOf(50))
    await store.log.deleteRecordsBefore(store.log.logEndOffset)
    await store.settle()
    expect([store.runFiles(), await store.get('k1')]).toEqual([[], null])
  })
})
