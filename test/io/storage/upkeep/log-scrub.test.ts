import { expect, it } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { LogScrub } from '../../../../src/io/storage/partition-log/log-scrub.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { openTestLog } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

it('the scrub: a log cannot be read -> it is listed until a retry succeeds, long before the next pass', async () => {
  const { log } = await openTestLog(memoryDisk())
  const clock = new ManualClock()
  const settings = { intervalMs: 3_600_000, bytesPerSecond: 1_000 }
  const scrub = new LogScrub(clock, silentLog, settings, () => [log])
  let failures = 2
  log.health.scrub = () => (failures-- > 0 ? Promise.reject(new Error('EIO')) : Promise.resolve())
  const running = scrub.run()
  const sizes: number[] = []
  for (let minutes = 0; minutes < 3; minutes++) {
    clock.advance(60_000)
    for (let i = 0; i < 50; i++) await Promise.resolve()
    sizes.push(scrub.unreadableLogs.size)
  }
  expect(sizes).toEqual([1, 1, 0])
  scrub.stop()
  await running
})
