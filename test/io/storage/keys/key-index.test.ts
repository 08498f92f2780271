import { describe, expect, it } from 'vitest'
import { entryCountOf } from '../../../../src/core/keys/runs.ts'
import { erasureMarker } from '../../../../src/formats/record/special-batches.ts'
import { cpu, seededRandom } from '../fixtures.ts'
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

  it.each([1, 2, 3, 4, 5])(
    'seed %i: markers and truncations -> it knows the last marker that is left',
    async (seed) => {
      const random = seededRandom(seed)
      const store = await openIndexedLog(memoryDisk(), { seed })
      const { log, index } = store
      const marker = () =>
        erasureMarker({ key: cpu.encodeUtf8('k1'), id: cpu.encodeUtf8('id'), timestampMs: 1 }, cpu)
      let markers: number[] = []
      for (let epoch = 0; epoch < 40; epoch++) {
        const action = random.below(4)
        if (action === 0) {
          await store.done(log.truncateTo(Math.max(0, log.logEndOffset - random.below(4))))
          markers = markers.filter((offset) => offset < log.logEndOffset)
        } else if (action === 1) {
          markers.push(log.logEndOffset)
          await store.done(log.appendAsLeader(marker(), epoch).written)
        } else await store.done(store.append(pairsOf(1, 'v'), epoch))
        await store.settle()
        await store.done(index.findLastErasure())
        const last = markers.at(-1) ?? -1
        expect([index.mayHaveErasureFrom(last), index.mayHaveErasureFrom(last + 1)]).toEqual([true, false])
      }
    },
  )
})
