import { expect, it } from 'vitest'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { batchOf, LOG_PATH, openTestLog, stamped } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

const NOW = 1_800_000_000_000
const MARKS = [{ offset: 1, timeMs: NOW }]

it('a leader appends an old record -> its mark is stored with it, and a right timestamp makes no file', async () => {
  const disk = memoryDisk()
  const { log } = await openTestLog(disk)
  await log.appendAsLeader(batchOf({ text: 'new', timestampMs: NOW }), 0, { arrivalMs: NOW }).written
  expect(disk.peekNames(LOG_PATH)).not.toContain('arrivals')
  await log.appendAsLeader(batchOf({ text: 'old' }), 0, { arrivalMs: NOW }).written
  await log.close({ flush: false })
  expect((await openTestLog(disk)).log.arrivals.marks).toEqual(MARKS)
})

it("a follower appends -> the leader's marks are stored with the records", async () => {
  const disk = memoryDisk()
  const { log } = await openTestLog(disk)
  log.arrivals.copyFromLeader(MARKS)
  await log.appendAsFollower(stamped({ text: 'old', offset: 0, leaderEpoch: 0 })).written
  await log.close({ flush: false })
  expect((await openTestLog(disk)).log.arrivals.marks).toEqual(MARKS)
})

it('a new leader lacks the records of a mark -> its first append drops the mark', async () => {
  const { log } = await openTestLog(memoryDisk())
  log.arrivals.copyFromLeader(MARKS)
  await log.appendAsLeader(batchOf({ text: 'new', timestampMs: NOW }), 1, { arrivalMs: NOW }).written
  expect(log.arrivals.marks).toEqual([])
})

it('the file is corrupt -> all records count as having just arrived', async () => {
  const disk = memoryDisk()
  await (await openTestLog(disk)).log.close()
  await (await disk.open(`${LOG_PATH}/arrivals`, 'create')).close()
  const { log } = await openTestLog(disk, { clock: new ManualClock({ wallMs: NOW }) })
  expect(log.arrivals.marks).toEqual([{ offset: 0, timeMs: NOW }])
})
