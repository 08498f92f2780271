import { describe, expect, it } from 'vitest'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { baseOffsetsOf, batchOf, openTestLog, readAll, type TestLogOptions } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

const KIB = 1024
/** Every batch gets an entry in both indexes. */
const DENSE = { indexIntervalBytes: 0, flushMessages: 1_000_000 }

function timeOf(offset: number): number {
  return 1_000 + 10 * offset
}

async function append(log: PartitionLog, count: number): Promise<void> {
  for (let done = 0; done < count; done += 50) {
    const first = log.logEndOffset
    const batches = Array.from({ length: 50 }, (_, i) =>
      batchOf({ text: 'a', timestampMs: timeOf(first + i) }),
    )
    await Promise.all(batches.map((batch) => log.appendAsLeader(batch, 0).written))
  }
}

async function expectFound(log: PartitionLog): Promise<void> {
  const endOffset = log.logEndOffset
  for (let offset = 0; offset < endOffset; offset += 97) {
    const batches = await log.read({ offset, endOffset, maxBytes: 1, atLeastOneBatch: true })
    expect(baseOffsetsOf(batches)).toEqual([offset])
    expect(await log.offsetForTimestamp({ timestampMs: timeOf(offset) - 1, endOffset })).toMatchObject({
      offset,
    })
  }
}

describe('index budget', () => {
  it('an active segment outgrows it -> is rolled early; within it -> is not', async () => {
    for (const indexMaxBytes of [64 * KIB, 1024 * KIB]) {
      const disk = memoryDisk()
      const { log, environment } = await openTestLog(disk, {
        settings: DENSE,
        indexMaxBytes,
        tailCacheBytes: 0,
      })
      await append(log, 5_000)
      const { indexBudget: indexes } = environment.cache
      expect(indexes.usedBytes).toBeLessThanOrEqual(indexMaxBytes + 8 * KIB)
      expect(await disk.exists('/data/log/00000000000000000000.timeindex')).toBe(indexMaxBytes === 64 * KIB)
      await expectFound(log)
      await log.close()
      expect(indexes.usedBytes).toBe(0)
    }
  })

  it('sealed segments outgrow it -> their indexes are thinned, and reads, searches and truncation stay right', async () => {
    const disk = memoryDisk()
    const settings = { ...DENSE, segmentBytes: 50 * KIB }
    const options: TestLogOptions = {
      settings,
      indexMaxBytes: 16 * KIB,
      tailCacheBytes: 0,
      openSegmentsMax: 128,
    }
    const first = await openTestLog(disk, options)
    await append(first.log, 3_000)
    await first.log.close()
    const { log, environment } = await openTestLog(disk, { ...options, recoveryPoint: 3_000 })
    await expectFound(log)
    // Complete indexes would take 20 bytes for each batch.
    expect(environment.cache.indexBudget.usedBytes).toBeLessThan(16 * KIB)
    await log.truncateTo(1_001)
    await append(log, 100)
    await expectFound(log)
    expect(await readAll(log, 100 * KIB)).toHaveLength(1_101)
  })
})
