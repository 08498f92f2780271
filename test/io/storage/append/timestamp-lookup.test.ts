import { describe, expect, it, vi } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import { neutralMarker } from '../../../../src/formats/record/special-batches.ts'
import type { FileSystem } from '../../../../src/io/storage/files/file-system.ts'
import { SEGMENT_TIMES_FILE, UNSAVED_SEGMENTS_MAX } from '../../../../src/io/storage/state/segment-times.ts'
import { batchOf, cpu, LOG_PATH, openTestLog, stamped, writeFile } from '../fixtures.ts'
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
  const use = vi.spyOn(log.context.segments.first, 'use')
  expect([await find(2_000), await find(1_001), await find(4_000)]).toEqual([2, 2, undefined])
  expect(use).not.toHaveBeenCalled()
  expect(await find(1_000)).toBe(1)
})

/** A log with one record in each segment, on a disk that counts the segments that are opened. */
async function longLog(timestamps: readonly number[]) {
  const disk = memoryDisk()
  const options = { settings: { segmentBytes: 100 }, openSegmentsMax: 0 }
  let { log } = await openTestLog(disk, options)
  const open = vi.spyOn(disk, 'open')
  const append = async (all: readonly number[], leaderEpoch: number) => {
    for (const timestampMs of all)
      await log.appendAsLeader(batchOf({ text: 'a', timestampMs }), leaderEpoch).written
  }
  await append(timestamps, 0)
  return {
    disk,
    append,
    log: () => log,
    restart: async ({ flush }: { readonly flush: boolean }, between = async () => {}) => {
      await log.close({ flush })
      await between()
      log = (await openTestLog(disk, options)).log
    },
    find: async (timestampMs: number) => {
      open.mockClear()
      const found = await log.offsetForTimestamp({ timestampMs, endOffset: log.logEndOffset })
      return {
        offset: found?.offset ?? -1,
        opened: open.mock.calls.filter(([path]) => path.endsWith('.log')).length,
      }
    },
  }
}

const ascending = (count: number, firstMs = 1_000): number[] =>
  Array.from({ length: count }, (_, i) => firstMs + i)

describe('a log of many segments', () => {
  it.each([40, 200])(
    '%i segments with times out of order -> a lookup opens one, and few after a crash',
    async (count) => {
      const random = seededRandom(count)
      const times = ascending(count).map((ms) => 10 * ms + random.below(100))
      const { find, restart, log } = await longLog(times)
      const expectEachOpensOne = async (startOffset: number) => {
        for (const timestampMs of times.toReversed().filter((_, i) => i % 5 === 0)) {
          const { offset, opened } = await find(timestampMs)
          expect(offset).toBe(times.findIndex((ms, i) => i >= startOffset && ms >= timestampMs))
          expect(opened).toBeLessThanOrEqual(1)
        }
      }
      await expectEachOpensOne(0)
      await restart({ flush: false })
      const first = await find(1e9)
      expect(first.offset).toBe(-1)
      expect(first.opened).toBeLessThan(UNSAVED_SEGMENTS_MAX)
      await expectEachOpensOne(0)
      await log().deleteRecordsBefore(7)
      await expectEachOpensOne(7)
    },
  )

  it('a lookup near the end -> it looks at the bound of one segment', async () => {
    const { find, log } = await longLog(ascending(100))
    await find(1_090)
    const looks = log()
      .context.segments.all.slice(0, -1)
      .map((segment) => vi.spyOn(segment, 'timestampBoundMs', 'get'))
    await find(1_080)
    expect(looks.flatMap(({ mock }) => mock.calls)).toHaveLength(1)
  })

  it.each([
    ['missing', (disk: FileSystem, path: string) => disk.remove(path)],
    ['corrupt', (disk: FileSystem, path: string) => writeFile(disk, path, Uint8Array.of(1))],
  ])(
    'the stored bounds are %s -> one lookup opens every segment, and a stop stores them',
    async (_, damage) => {
      const { disk, find, restart } = await longLog(ascending(40))
      await restart({ flush: true }, () => damage(disk, `${LOG_PATH}/${SEGMENT_TIMES_FILE}`))
      expect(await find(1_038)).toEqual({ offset: 38, opened: 39 })
      await restart({ flush: true })
      expect(await find(1_037)).toEqual({ offset: 37, opened: 1 })
    },
  )

  it('a truncation gives the same offsets later times -> neither the remembered nor the stored bounds hide them', async () => {
    const { append, find, restart, log } = await longLog(ascending(34))
    await find(1_033)
    await log().truncateTo(28)
    await append(ascending(6, 5_000), 1)
    expect((await find(5_000)).offset).toBe(28)
    await restart({ flush: false })
    expect((await find(5_001)).offset).toBe(29)
  })
})
