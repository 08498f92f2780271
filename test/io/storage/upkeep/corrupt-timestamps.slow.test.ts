// Lookups by time and retention must not act on a timestamp that no checksum has confirmed.
import { describe, expect, it } from 'vitest'
import { isExpired } from '../../../../src/core/log/retention.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../../../src/model/errors.ts'
import { sweepCrashes } from '../crash-sweep.ts'
import { batchOf, openTestLog, readFile, segmentPath, stamped, writeFile } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { flipped } from '../segment/recovery-fixtures.ts'

/** Two segments of eight batches, with an index entry at every third. One has its max timestamp early, the other at its end. */
const TIMES = [1000, 1010, 1020, 1030, 2047, 1040, 1050, 1060, 2100, 2110, 2120, 2130, 2140, 2150, 2160, 4095]
const BATCH_BYTES = batchOf({ text: 'a' }).length
const SETTINGS = { segmentBytes: 8 * BATCH_BYTES }
const MAX_TIMESTAMP_LOW_BYTE = 42

async function writtenLog() {
  const disk = memoryDisk()
  const { log } = await openTestLog(disk, { settings: SETTINGS })
  for (const timestampMs of TIMES) await log.appendAsLeader(batchOf({ text: 'a', timestampMs }), 0).written
  await log.close()
  return disk
}

async function reopen(disk: MemoryFileSystem, startOffset = 0) {
  const { log } = await openTestLog(disk, {
    settings: SETTINGS,
    recoveryPoint: TIMES.length,
    toleratesCorruption: true,
    wasClosedCleanly: true,
    logStart: { offset: startOffset, save: async () => {} },
  })
  return log
}

async function flip(disk: MemoryFileSystem, offset: number, byte: number) {
  const path = segmentPath(offset - (offset % 8))
  await writeFile(
    disk,
    path,
    flipped(await readFile(disk, path), (offset % 8) * BATCH_BYTES + byte, byte % 8),
  )
}

const lookUp = (log: PartitionLog, timestampMs: number) =>
  log.offsetForTimestamp({ timestampMs, endOffset: log.logEndOffset }).catch((error: unknown) => {
    if (error instanceof VltavaError) return error.code
    throw error
  })

function expected(timestampMs: number) {
  const offset = TIMES.findIndex((time) => time >= timestampMs)
  return offset < 0 ? null : { offset, timestampMs: TIMES[offset] }
}

const segmentsOf = (log: PartitionLog) => log.retentionStats.list({ sizes: false, needsNext: () => true })
const maxTimestampsOf = async (log: PartitionLog) =>
  (await segmentsOf(log)).slice(0, 2).map(({ maxTimestampMs }) => maxTimestampMs)

async function expectIntact(log: PartitionLog, what: string) {
  const found: unknown[] = []
  for (const time of TIMES) found.push(await lookUp(log, time))
  expect(found, what).toEqual(TIMES.map((time) => expected(time)))
  expect(await maxTimestampsOf(log), what).toEqual([2047, 4095])
}

const intactBatch = async (offset: number) => ({
  bytes: stamped({ text: 'a', timestampMs: TIMES[offset]!, offset, leaderEpoch: 0 }),
  compactedBelow: 0,
})

describe.each([0, 3, 4, 8, 12, 15].flatMap((offset) => ['kept', 'lost'].map((index) => ({ offset, index }))))(
  'a flipped bit in any byte of batch $offset, with the time index $index',
  ({ offset, index }) => {
    async function* corruptLogs() {
      const written = await writtenLog()
      for (let byte = 0; byte < BATCH_BYTES; byte++) {
        const disk = written.afterKill()
        await flip(disk, offset, byte)
        if (index === 'lost') for (const base of [0, 8]) await disk.remove(segmentPath(base, 'timeindex'))
        yield { disk, log: await reopen(disk), what: `byte ${byte}` }
      }
    }

    it('a lookup finds the right record, or fails and reports the corruption', async () => {
      for await (const { log, what } of corruptLogs()) {
        for (const time of [...TIMES, 5000]) {
          const found = await lookUp(log, time)
          if (found === 'CORRUPT_MESSAGE' && (expected(time)?.offset ?? offset) >= offset)
            expect(log.health.corruptRanges, what).toMatchObject([{ offset }])
          else expect(found, what).toEqual(expected(time))
        }
      }
    })

    it('no segment expires early', async () => {
      for await (const { log, what } of corruptLogs()) {
        const segments = await segmentsOf(log)
        for (const [i, newestMs] of [2047, 4095].entries()) {
          const time = { wallMs: newestMs + 100, monotonicMs: segments[i]!.knownSinceMs, isTrusted: true }
          expect(isExpired(segments[i]!, { retentionMs: 100, time }), what).toBe(false)
        }
        expect(await log.retentionStats.newestTimestampMs(), what).toBeLessThanOrEqual(4095)
      }
    })

    it('a repair restores every lookup and max timestamp, also after a restart', async () => {
      for await (const { disk, log, what } of corruptLogs()) {
        await segmentsOf(log)
        await log.health.scrub(async () => {})
        expect(await log.repair.repair(log.health.corruptRanges[0]!, intactBatch), what).toBe(true)
        await expectIntact(log, what)
        await log.close()
        await expectIntact(await reopen(disk), what)
      }
    })
  },
)

describe('a lookup by time', () => {
  it('ignores a corrupt batch below the log start offset', async () => {
    for (let byte = 0; byte < BATCH_BYTES; byte++) {
      const disk = await writtenLog()
      await flip(disk, 1, byte)
      expect(await lookUp(await reopen(disk, 2), 0), `byte ${byte}`).toEqual({ offset: 2, timestampMs: 1020 })
    }
  })

  it('does not skip the missing end of a segment', async () => {
    const disk = await writtenLog()
    await writeFile(disk, segmentPath(0), (await readFile(disk, segmentPath(0))).subarray(0, 4 * BATCH_BYTES))
    expect(await lookUp(await reopen(disk), 2047)).toBe('CORRUPT_MESSAGE')
  })
})

describe('a truncation into a sealed segment', () => {
  it.each([1, 2, 3, 4, 5, 6, 7])('to offset %i keeps the max timestamp of the rest', async (endOffset) => {
    const log = await reopen(await writtenLog())
    await log.truncateTo(endOffset)
    const newestMs = Math.max(...TIMES.slice(0, endOffset))
    expect(await maxTimestampsOf(log)).toEqual([newestMs])
    expect(await lookUp(log, newestMs)).toEqual(expected(newestMs))
  })

  it('does not index a corrupt timestamp', async () => {
    const disk = await writtenLog()
    await flip(disk, 4, MAX_TIMESTAMP_LOW_BYTE)
    const log = await reopen(disk)
    await log.truncateTo(6)
    expect(await lookUp(log, 2047)).toBe('CORRUPT_MESSAGE')
  })
})

describe('a restart', () => {
  it('after a kill between the writes of the two indexes keeps the max timestamp', async () => {
    const times = [1000, 1010, 1020, 1030, 2047, 1040, 1050, 1060]
    await sweepCrashes({
      state: () => ({ recoveryPoint: 0 }),
      async run(disk, state) {
        const { log } = await openTestLog(disk)
        for (const timestampMs of times) {
          await log.appendAsLeader(batchOf({ text: 'a', timestampMs }), 0).written
          await log.flush()
          state.recoveryPoint = log.recoveryPoint
          await log.writeIndexes()
        }
      },
      async check(disk, state, isKill) {
        // The indexes are not fsynced, so a power loss can reorder their writes.
        if (!isKill) return
        const { log } = await openTestLog(disk, state)
        expect(await maxTimestampsOf(log)).toEqual([Math.max(-1, ...times.slice(0, log.logEndOffset))])
      },
    })
  })

  it('does not fail the check of segment.ms on an impossible first timestamp', async () => {
    const disk = await writtenLog()
    await flip(disk, 8, MAX_TIMESTAMP_LOW_BYTE - 7)
    const log = await reopen(disk)
    await log.rollIfOld()
    expect(await segmentsOf(log)).toHaveLength(2)
  })
})
