import { expect, it, vi } from 'vitest'
import { neutralMarker } from '../../../../src/formats/record/transaction-marker.ts'
import { cpu, openTestLog, stamped } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

it('a marker is newer than the records after it -> a lookup passes over it, and reads its segment once', async () => {
  const { log } = await openTestLog(memoryDisk())
  const record = (offset: number, timestampMs: number) =>
    stamped({ text: 'a', offset, leaderEpoch: 0, timestampMs })
  await log.appendAsFollower(neutralMarker({ baseOffset: 0, leaderEpoch: 0 }, 9_000, cpu)).written
  await log.appendAsFollower(record(1, 1_000)).written
  await log.sealOffset(1)
  await log.appendAsFollower(record(2, 3_000)).written
  const find = async (timestampMs: number) =>
    (await log.offsetForTimestamp({ timestampMs, endOffset: 3 }))?.offset
  expect(await find(2_000)).toBe(2)
  const use = vi.spyOn(log.files.segments.first, 'use')
  expect([await find(2_000), await find(4_000)]).toEqual([2, undefined])
  expect(use).not.toHaveBeenCalled()
  expect(await find(1_000)).toBe(1)
})
