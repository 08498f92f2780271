import { expect, test } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import type { ManifestEntry } from '../../../../src/core/object-storage/manifest.ts'
import { newObjectName } from '../../../../src/core/object-storage/object-names.ts'
import { leaderEpochOf } from '../../../../src/formats/record/batch-format.ts'
import { replaceObjects, type WrittenObject } from '../../../../src/io/object-storage/log/object-writer.ts'
import { leavesOf, RangeCheck } from '../../../../src/io/object-storage/log/range-check.ts'
import { MANIFEST_FAN_OUT } from '../../../../src/model/object-storage/object-limits.ts'
import { emptyRange } from '../../../../src/model/object-storage/remote-log.ts'
import { toArray } from '../../../support/promises.ts'
import { DIRECTORY, KIB, StoredLog } from './stored-log.ts'

test.each([1, 2, 3])(
  'OBJ-07: updateRange: random appends, trims and elections (seed %i) -> each object counts once, and old ranges stay readable',
  async (seed) => {
    const random = seededRandom(seed)
    const log = new StoredLog()
    const written: ManifestEntry[] = []
    const ranges = []
    for (let version = 1; version <= 80; version++) {
      log.tag = { version, leaderEpoch: log.tag.leaderEpoch + Number(random.below(5) === 0) }
      const append = []
      for (let count = random.below(4); count > 0; count--) {
        const baseOffset = log.endOffset
        append.push(await log.produce(1 + random.below(3)).write({ baseOffset }))
      }
      written.push(...append.map(({ entry }) => entry))
      const startOffset = Math.min(
        log.endOffset,
        log.range.startOffset + random.below(version % 30 === 0 ? 60 : 3),
      )
      ranges.push(await log.update({ append, startOffset }))

      const kept = written.filter(({ endOffset }) => endOffset > startOffset)
      const epochs = log
        .batchesFrom(startOffset)
        .map((batch, i) => ({ epoch: leaderEpochOf(batch, 0), startOffset: startOffset + i }))
      expect(log.range).toMatchObject({
        startOffset,
        endOffset: log.endOffset,
        objectCount: kept.length,
        sizeBytes: kept.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0),
        lastEpoch: epochs.at(-1)?.epoch ?? -1,
      })
      expect(await log.run(toArray(log.reader.dataObjects(log.objects, log.range)))).toEqual(kept)
      expect(await log.run(log.reader.epochs(log.objects, log.range))).toEqual(
        epochs.filter(({ epoch }, i) => epoch !== epochs[i - 1]?.epoch),
      )
    }
    for (const range of ranges) expect(await log.isReadable(range)).toBe(true)
  },
)

test.each([1, 2, 3])(
  'replaceObjects: random objects and manifests of a deep tree are lost (seed %i) -> found, replaced, and open to appends',
  async (seed) => {
    const random = seededRandom(seed)
    const log = await new StoredLog().produce(30).upload({ maxBytes: 1 })
    const source = { objects: log.objects, cpu: log.environment.cpu }
    const check = () => log.run(new RangeCheck(source, { readsRecords: () => true }).check(log.range))
    for (let round = 0; round < 4; round++) {
      for (const key of log.bucket.keys()) if (random.below(8) === 0) log.bucket.remove(key)
      // As after a deletion that could not read the manifests.
      log.range = { ...log.range, startOffset: log.range.startOffset + random.below(5) }
      const replacements = new Map<string, WrittenObject[]>()
      for (const range of (await check())!.ranges)
        for (const { name, startOffset, endOffset } of await log.run(
          toArray(leavesOf(source, log.range, range)),
        )) {
          replacements.set(name, [])
          for (let baseOffset = startOffset; baseOffset < endOffset; baseOffset++)
            replacements.get(name)!.push(await log.write({ baseOffset, endOffset: baseOffset + 1 }))
        }
      log.range = await log.run(replaceObjects(log.context, log.range, replacements))
      await log.produce(4).upload({ maxBytes: 1 })
      log.resetReader()
      expect([await check(), await log.isReadable()]).toEqual([null, true])
    }
  },
)

test('updateRange: a start inside the first object, before it or beyond the end -> no PUT', async () => {
  const log = await new StoredLog().produce(5).upload()
  const { range } = log
  const puts = log.bucket.requests.put
  expect(await log.update({ startOffset: 3 })).toEqual({ ...range, startOffset: 3 })
  expect(await log.update({ startOffset: 1 })).toEqual({ ...range, startOffset: 3 })
  expect(await log.update({ startOffset: 9 })).toEqual(emptyRange(9))
  expect(log.bucket.requests.put).toBe(puts)
})

test('OBJ-06: updateRange: an overlap, a gap or an earlier leader epoch -> refused', async () => {
  const log = new StoredLog()
  log.tag = { leaderEpoch: 2, version: 1 }
  await log.produce(2).upload()
  log.tag = { leaderEpoch: 1, version: 2 }
  log.produce(2)
  for (const baseOffset of [1, 3, 2]) {
    const append = [await log.write({ baseOffset, maxBytes: 1 })]
    await expect(log.update({ append })).rejects.toThrow(
      baseOffset === 2 ? 'has reached epoch 2' : 'that ends at 2',
    )
  }
})

test('updateRange: 100,000 objects -> a small root, and a lookup reads three manifests', async () => {
  const log = new StoredLog().produce(1)
  log.fanOut = MANIFEST_FAN_OUT
  const { entry } = await log.write()
  const append = Array.from({ length: 100_000 }, (_, baseOffset) => {
    const name = newObjectName('log', { ...log.tag, baseOffset }, log.environment.random)
    return {
      entry: { ...entry, name, baseOffset, endOffset: baseOffset + 1 },
      epochs: [{ epoch: 0, startOffset: baseOffset }],
    }
  })
  const range = await log.update({ append })
  log.resetReader()
  expect(await log.run(log.reader.objectAt(log.objects, range, 54_321))).toEqual(append[54_321]!.entry)
  expect(log.bucket.requests.get).toBe(3)
  expect(log.reader.stats.cachedBytes).toBeLessThan(200 * KIB)
  expect(log.bucket.peek(DIRECTORY + range.manifest)!.length).toBeLessThan(50 * KIB)
})
