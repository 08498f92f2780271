import { describe, expect, it } from 'vitest'
import { compressBatch } from '../../../../src/formats/record/batch-compression.ts'
import { isTransactional } from '../../../../src/formats/record/batch-format.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { LogSettings } from '../../../../src/io/storage/partition-log/log-context.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { cpu, LOG_PATH, openTestLog, readFile, segmentPath, writeFile } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { batchesOf, COMPACTING, compact, keyedBatch, type Pair, shown } from './compaction-fixtures.ts'
import {
  append,
  committedRecords,
  copyBatches,
  markerOffsets,
  repairSource,
  TransactionalBatches,
  valuesByKey,
} from './compaction-transaction-fixtures.ts'

/** `compact` runs at 10,000 ms unless told otherwise. */
const EXPIRY_MS = 10_100
const EXPIRED = { nowMs: () => EXPIRY_MS }

/** Each batch gets its own segment, so the last batch of a log is never compacted. */
async function open(disk = memoryDisk(), settings: Partial<LogSettings> = {}): Promise<PartitionLog> {
  const all = { ...COMPACTING, segmentBytes: 100, deleteRetentionMs: 100, ...settings }
  return (await openTestLog(disk, { settings: all, tailCacheBytes: 0, toleratesCorruption: true })).log
}

const plain = (key: string, value: string | null) => keyedBatch([[key, value]])
const values = async (log: PartitionLog) => valuesByKey(await committedRecords(log))

describe('compaction of transactions', () => {
  it.each(['commit', 'abort'] as const)(
    'TX-18: a kill inside a transaction, and one after its %s -> the last committed value stays',
    async (outcome) => {
      let disk = memoryDisk()
      const producer = new TransactionalBatches(7)
      await append(
        await open(disk),
        plain('a', 'old'),
        producer.data(['a', 'new']),
        plain('z', '1'),
        plain('z', '2'),
      )
      disk = disk.afterKill()
      let log = await open(disk)
      expect(await compact(log)).toMatchObject({ cleanedBelow: 1 })
      await append(log, producer.end(outcome))
      expect(await compact(log, { highWatermark: 4 }), 'the marker is not committed').toBeNull()
      log = await open(disk.afterKill())
      await compact(log)
      expect((await shown(log)).slice(0, -1)).toEqual([outcome === 'commit' ? '1 a=new' : '0 a=old', '3 z=2'])
    },
  )

  it('TX-19: user keys with the bytes of marker keys -> neither replaces the other', async () => {
    const [abortKey, commitKey] = ['\0\0\0\0', '\0\0\0\x01']
    const producer = new TransactionalBatches(7)
    const log = await open()
    await append(
      log,
      producer.end('abort'),
      producer.end('commit'),
      producer.data([abortKey, 'a'], [commitKey, 'c']),
    )
    await append(
      log,
      producer.end('commit'),
      producer.data([abortKey, null]),
      producer.end('abort'),
      plain('z', '1'),
    )
    await compact(log)
    expect(await values(log)).toEqual({ [abortKey]: 'a', [commitKey]: 'c', z: '1' })
    expect(await markerOffsets(log)).toEqual([0, 1, 4, 6])
  })

  it.each([
    { hasSequences: true, compression: 'none' },
    { hasSequences: true, compression: 'lz4' },
    { hasSequences: false, compression: 'none' },
  ] as const)(
    'TX-19: transactions over three segments, %o -> markers go after delete.retention.ms, the epoch stays',
    async ({ compression, ...options }) => {
      const producer = new TransactionalBatches(7, options)
      const log = await open()
      for (const outcome of ['commit', 'abort'] as const) {
        const batches = 'abc'.split('').map((key) => producer.data([key, outcome.repeat(50)]))
        await append(
          log,
          ...batches.map((batch) =>
            compression === 'none' ? batch : compressBatch(batch, compression, cpu),
          ),
          producer.end(outcome),
        )
      }
      const zombie = producer.data(['a', 'zombie'])
      await append(log, producer.end('abort', { raisesEpoch: true }), plain('z', '1'))
      const before = await committedRecords(log)
      expect(before.map(({ offset }) => offset)).toEqual([0, 1, 2, 9])
      await compact(log)
      await compact(log, { nowMs: () => EXPIRY_MS - 1 })
      expect(await markerOffsets(log)).toEqual([3, 7, 8])
      await compact(log, EXPIRED)
      const copy = await open()
      await copyBatches(copy, log)
      for (const replica of [log, copy]) {
        expect(await committedRecords(replica)).toEqual(before)
        expect((await batchesOf(replica)).filter(({ bytes }) => isTransactional(bytes, 0))).toMatchObject([
          { baseOffset: 8 },
        ])
        expect(await replica.transactions.abortedIn(0, 10)).toEqual([])
        await expect(append(replica, zombie)).rejects.toMatchObject({ code: 'INVALID_PRODUCER_EPOCH' })
      }
      expect(log.compaction.awaitsRemovalBelow(EXPIRY_MS)).toBeNull()
    },
  )

  it('TX-19: the key map fills up between aborted transactions -> each pass keeps the committed values', async () => {
    const producer = new TransactionalBatches(7)
    const log = await open(memoryDisk(), { segmentBytes: 1_500_000, deleteRetentionMs: 0 })
    for (let i = 0; i < 40; i++) {
      const key = `${i}`.padEnd(60_000, '.')
      await append(
        log,
        producer.data([key, 'kept']),
        producer.end('commit'),
        producer.data([key, 'aborted']),
        producer.end('abort'),
      )
    }
    const offsets = async () => (await committedRecords(log)).map(({ offset }) => offset)
    const expected = Array.from({ length: 40 }, (_, i) => 4 * i)
    const keysByPass: number[] = []
    for (let pass = 0; pass < 4; pass++) {
      keysByPass.push((await compact(log))?.keys ?? 0)
      expect(await offsets()).toEqual(expected)
    }
    expect(keysByPass[1]).toBeGreaterThan(0)
  })

  it('TX-19: a segment with more offsets than one load of aborted transactions -> all aborted records go', async () => {
    const producer = new TransactionalBatches(7)
    const log = await open(memoryDisk(), { segmentBytes: 1_000_000 })
    const many = keyedBatch(Array.from({ length: 60_000 }, (): Pair => ['a', '1']))
    await append(
      log,
      producer.data(['b', 'x']),
      many,
      producer.data(['a', 'x']),
      producer.end('abort'),
      producer.data(['c', 'x']),
      producer.end('abort'),
    )
    await append(log, plain('z', '.'.repeat(900_000)))
    expect(await compact(log)).toMatchObject({ keys: 1, cleanedBelow: 60_005 })
    expect((await committedRecords(log)).map(({ offset }) => offset)).toEqual([60_000, 60_005])
  })

  it('the log starts inside an aborted batch, after another abort -> its records go', async () => {
    const producer = new TransactionalBatches(7)
    const log = await open(memoryDisk(), { segmentBytes: 400 })
    await append(
      log,
      producer.data(['a', 'x']),
      producer.end('abort'),
      producer.data(['b', 'x'], ['c', 'x']),
      producer.end('abort'),
      plain('z', '.'.repeat(300)),
    )
    await log.deleteRecordsBefore(3)
    expect(await compact(log)).toMatchObject({ cleanedBelow: 5, keys: 0 })
    expect(Object.keys(await values(log))).toEqual(['z'])
  })

  it.each(['commit', 'abort'] as const)(
    'TX-20: a follower copies the rest of a transaction after its %s was compacted -> only the marker ends it',
    async (outcome) => {
      const producer = new TransactionalBatches(7)
      const [leader, follower] = [await open(), await open()]
      await append(
        leader,
        producer.data(['a', '1']),
        producer.data(['b', '1']),
        producer.end(outcome),
        plain('z', '1'),
      )
      await copyBatches(follower, leader, 1)
      await compact(leader)
      await copyBatches(follower, leader, 1)
      expect(follower.transactions.lastStableOffset(2)).toBe(0)
      await copyBatches(follower, leader)
      expect(await values(follower)).toEqual(outcome === 'commit' ? { a: '1', b: '1', z: '1' } : { z: '1' })
    },
  )
})

describe('removal of tombstones and markers', () => {
  /** Offset 2 deletes offset 0, and offset 3 aborts offset 1. */
  async function written(disk = memoryDisk()): Promise<PartitionLog> {
    const producer = new TransactionalBatches(7)
    const log = await open(disk)
    await append(
      log,
      plain('a', '1'),
      producer.data(['b', 'x']),
      plain('a', null),
      producer.end('abort'),
      producer.end('commit'),
      plain('z', '1'),
    )
    return log
  }

  async function damage(disk: MemoryFileSystem, log: PartitionLog, offset: number): Promise<void> {
    const bytes = await readFile(disk, segmentPath(offset))
    bytes[30]! ^= 1
    await writeFile(disk, segmentPath(offset), bytes)
    await log.health.scrub(async () => {})
  }

  const repair = (log: PartitionLog, source: PartitionLog) =>
    log.repair.repair(log.health.corruptRanges[0]!, repairSource(source))

  it.each([
    [0, [2, 3, 4, 5]],
    [2, [2, 3, 4, 5]],
    [3, [3, 4, 5]],
    [5, [4, 5]],
  ])(
    'TX-20: an idle log restarts, the others have compacted below %i -> offsets %j stay, and nothing more is due',
    async (cleanedByAllBelow, expected) => {
      const disk = memoryDisk()
      await compact(await written(disk))
      const log = await open(disk.afterKill())
      expect(
        [null, EXPIRY_MS - 1, EXPIRY_MS].map((nowMs) => log.compaction.awaitsRemovalBelow(nowMs)),
      ).toEqual([null, null, 5])
      await compact(log, { ...EXPIRED, cleanedByAllBelow })
      expect((await shown(log)).map((line) => Number.parseInt(line, 10))).toEqual(expected)
      expect(
        (await log.compaction.plan({ highWatermark: 6, nowMs: EXPIRY_MS, cleanedByAllBelow })).isDue,
      ).toBe(false)
    },
  )

  it('TX-20: a replica waits for a log below its dirty ratio -> it compacts that far, once per delete.retention.ms', async () => {
    const log = await written()
    log.updateSettings({ ...log.settings, minCleanableDirtyRatio: 1 })
    const planAt = (nowMs: number) => log.compaction.plan({ highWatermark: 6, nowMs })
    expect(await planAt(10_000)).toMatchObject({ isDue: false })
    log.compaction.requestCleaningBelow(3)
    expect(await planAt(10_000)).toMatchObject({ isDue: true, dirtyEndOffset: 3 })
    expect(await compact(log, { dirtyEndOffset: 3 })).toMatchObject({ cleanedBelow: 3 })
    log.compaction.requestCleaningBelow(6)
    expect(await planAt(EXPIRY_MS - 1)).toMatchObject({ isDue: false })
    expect(await planAt(EXPIRY_MS)).toMatchObject({ isDue: true })
    await compact(log, { dirtyEndOffset: 6 })
    expect(await planAt(EXPIRY_MS), 'the rest is in the active segment').toMatchObject({ isDue: false })
  })

  it.each([0, 1])(
    'TX-20: a repair brings back the record at offset %i -> it is compacted again before anything expires',
    async (offset) => {
      const disk = memoryDisk()
      const log = await written(disk)
      await compact(log)
      await damage(disk, log, offset)
      expect(log.compaction.reportedCleanedBelow).toBe(offset)
      expect(await repair(log, await written())).toBe(true)
      expect(log.compaction.reportedCleanedBelow).toBe(offset)
      expect(await values(log)).toEqual({ z: '1' })
      await compact(log, EXPIRED)
      expect(await markerOffsets(log)).toEqual([3, 4])
      await compact(log, { nowMs: () => 2 * EXPIRY_MS })
      expect([await markerOffsets(log), await values(log)]).toEqual([[4], { z: '1' }])
    },
  )

  it.each([
    { offset: 0, passes: [2, 0], problem: 'could return' },
    { offset: 1, passes: [2, 0], problem: 'could return' },
    { offset: 2, passes: [0, 2], problem: 'this log may need' },
    { offset: 3, passes: [0, 2], problem: 'this log may need' },
    { offset: 1, passes: [2, 1], problem: null },
    { offset: 3, passes: [1, 2], problem: null },
  ])(
    'TX-20: repair of offset $offset, log and source compacted $passes times -> refusal: $problem',
    async ({ offset, passes, problem }) => {
      const disk = memoryDisk()
      const [log, source] = [await written(disk), await written()]
      for (const [i, replica] of [log, source].entries())
        for (const run of [{}, EXPIRED].slice(0, passes[i])) await compact(replica, run)
      await damage(disk, log, offset)
      if (problem !== null) return await expect(repair(log, source)).rejects.toThrow(problem)
      expect(await repair(log, source)).toBe(true)
      expect(await values(log)).toEqual({ z: '1' })
      expect(log.compaction.removedBelow).toBeGreaterThan(3)
    },
  )

  it('an idle log was compacted while the clock was in doubt -> delete.retention.ms starts once it is trusted', async () => {
    const log = await written()
    await compact(log, { nowMs: () => null })
    expect(await compact(log, { nowMs: () => null })).toBeNull()
    await compact(log)
    expect([await compact(log), await markerOffsets(log)]).toEqual([null, [3, 4]])
    await compact(log, EXPIRED)
    expect(await markerOffsets(log)).toEqual([4])
  })

  it('TX-20: a crash leaves the compaction file of an emptied log -> it reports no progress', async () => {
    const disk = memoryDisk()
    const log = await written(disk)
    await compact(log)
    const file = await readFile(disk, `${LOG_PATH}/compaction`)
    await log.truncateTo(2)
    expect(log.compaction.reportedCleanedBelow).toBe(0)
    await writeFile(disk, `${LOG_PATH}/compaction`, file)
    expect((await open(disk.afterKill())).compaction.reportedCleanedBelow).toBe(0)
  })
})
