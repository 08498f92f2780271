import { expect, it, onTestFinished } from 'vitest'
import { batchOf, openTestLog } from '../../io/storage/fixtures.ts'
import { memoryDisk } from '../../io/storage/memory-disk.ts'
import { hasUncommittedRecords } from './uncommitted-records.ts'

it('an append that waits for a segment roll -> uncommitted until the high watermark passes it', async () => {
  const { log } = await openTestLog(memoryDisk(), { settings: { segmentBytes: 300 } })
  onTestFinished(() => log.close())
  log.appendAsLeader(batchOf({ text: 'a', paddingBytes: 200 }), 0)
  await log.flush()
  expect(hasUncommittedRecords({ log, highWatermark: 1 })).toBe(false)

  log.appendAsLeader(batchOf({ text: 'b', paddingBytes: 200 }), 0)
  expect(log.logEndOffset).toBe(1)
  expect(hasUncommittedRecords({ log, highWatermark: 1 })).toBe(true)

  await log.flush()
  expect(log.segmentCount).toBe(2)
  expect(hasUncommittedRecords({ log, highWatermark: 1 })).toBe(true)
  expect(hasUncommittedRecords({ log, highWatermark: 2 })).toBe(false)
})
