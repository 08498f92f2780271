// The index files are not fsynced, so a power loss may keep any earlier version of each. None may hide a timestamp.
import { describe, expect, it } from 'vitest'
import {
  type MemoryFileSystem,
  randomPowerLoss,
} from '../../../../src/io/storage/files/memory-file-system.ts'
import { TimeIndexCheck } from '../../../../src/io/storage/inspect/segment-check.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { batchOf, between, LOG_PATH, openTestLog, seededRandom, segmentPath } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

const settings = { indexIntervalBytes: 0, flushMessages: 1000 }
const TIME_INDEX = segmentPath(0, 'timeindex')
const OFFSET_INDEX = segmentPath(0, 'index')

async function append(log: PartitionLog, timestamps: readonly number[]): Promise<void> {
  for (const timestampMs of timestamps)
    await log.appendAsLeader(batchOf({ text: 'a', timestampMs }), 0).written
}

/** As the kernel's writeback may do at any time. */
async function writeBack(disk: MemoryFileSystem, ...paths: readonly string[]): Promise<void> {
  for (const path of paths) {
    if (!(await disk.exists(path))) continue
    const handle = await disk.open(path, 'read-write')
    await handle.sync()
    await handle.close()
  }
  await disk.syncDirectory(LOG_PATH)
}

async function flushAndIndex(log: PartitionLog): Promise<void> {
  await log.flush()
  await log.writeIndexes()
}

async function expectTimestamps(log: PartitionLog, timestamps: readonly number[]): Promise<void> {
  for (const timestampMs of new Set(timestamps)) {
    const found = await log.offsetForTimestamp({ timestampMs, endOffset: timestamps.length })
    expect(found?.offset, `${timestampMs} in ${timestamps.join()}`).toBe(
      timestamps.findIndex((other) => other >= timestampMs),
    )
  }
}

describe('index files after a power loss', () => {
  it.each([
    ['a crash', false],
    ['a clean shutdown', true],
  ])(
    'the time index lags the offset index after %s -> the latest timestamp is kept',
    async (_what, wasClosedCleanly) => {
      const disk = memoryDisk()
      const { log } = await openTestLog(disk, { settings })
      await append(log, [100, 100, 100])
      await flushAndIndex(log)
      await writeBack(disk, TIME_INDEX)
      await append(log, [900, 100, 100])
      await (wasClosedCleanly ? log.close() : flushAndIndex(log))
      await writeBack(disk, OFFSET_INDEX)
      const reopened = await openTestLog(disk.afterPowerLoss(), {
        settings,
        recoveryPoint: 6,
        wasClosedCleanly,
      })
      await expectTimestamps(reopened.log, [100, 100, 100, 900, 100, 100])
    },
  )

  it('a truncation removed the files, and a power loss follows -> they do not return', async () => {
    const disk = memoryDisk()
    const { log } = await openTestLog(disk, { settings })
    await append(log, [100, 100, 100, 100])
    await flushAndIndex(log)
    await writeBack(disk, TIME_INDEX, OFFSET_INDEX)
    await log.truncateTo(1)
    await append(log, [900, 100, 100])
    await log.flush()
    const reopened = await openTestLog(disk.afterPowerLoss(), { settings, recoveryPoint: 4 })
    await expectTimestamps(reopened.log, [100, 900, 100, 100])
  })

  it('the files outlive their batches, whose offsets are reused -> they are not trusted at a later start', async () => {
    const disk = memoryDisk()
    const { log } = await openTestLog(disk, { settings })
    await append(log, [100])
    await log.flush()
    await append(log, [100, 100, 100])
    await log.writeIndexes()
    await writeBack(disk, TIME_INDEX, OFFSET_INDEX)
    const lost = disk.afterPowerLoss()
    const { log: second } = await openTestLog(lost, { settings, recoveryPoint: 1 })
    await append(second, [900, 100, 100])
    await second.flush()
    const third = await openTestLog(lost.afterPowerLoss(), { settings, recoveryPoint: 4 })
    await expectTimestamps(third.log, [100, 900, 100, 100])
  })

  it('timestamps that never rise -> the time index says how far it reaches, so a start scans nothing again', async () => {
    const disk = memoryDisk()
    const { log } = await openTestLog(disk, { settings })
    await append(log, [900, 100, 100, 100])
    await log.close()
    // A scan would find this batch corrupt, and take its timestamp as unknown.
    disk.flip(segmentPath(0), disk.peek(segmentPath(0))!.length / 2 - 1, 1)
    const reopened = await openTestLog(disk, { settings, recoveryPoint: 4, wasClosedCleanly: true })
    expect(await reopened.log.offsetForTimestamp({ timestampMs: 901, endOffset: 4 })).toBeNull()
    expect(new TimeIndexCheck(disk.peek(TIME_INDEX)!, 0).finish(4)).toBeNull()
  })

  it('random appends, truncations, writebacks and power losses -> every timestamp is found', async () => {
    for (let seed = 0; seed < 25; seed++) {
      const random = seededRandom(seed)
      const options = { settings: { ...settings, segmentBytes: 1_000 }, toleratesCorruption: true }
      let disk = memoryDisk()
      let { log } = await openTestLog(disk, options)
      let timestamps: number[] = []
      for (let step = 0; step < 40; step++) {
        const action = between(random, [0, 7])
        if (action < 3) {
          const added = [between(random, [0, 3]) === 0 ? 1_000 + step : 100, 100]
          await append(log, added)
          timestamps.push(...added)
        } else if (action < 5) await flushAndIndex(log)
        else if (action === 5)
          await writeBack(disk, between(random, [0, 1]) === 0 ? TIME_INDEX : OFFSET_INDEX)
        else if (action === 6) await log.truncateTo(Math.max(0, log.logEndOffset - 3))
        else {
          await log.flush()
          const recoveryPoint = log.logEndOffset
          disk = disk.afterPowerLoss(seed % 2 === 0 ? {} : randomPowerLoss(random))
          ;({ log } = await openTestLog(disk, { ...options, recoveryPoint }))
          await expectTimestamps(log, timestamps)
        }
        timestamps = timestamps.slice(0, log.logEndOffset)
      }
    }
  })
})
