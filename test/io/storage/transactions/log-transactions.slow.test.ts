// Transactions in a log on a disk: across failed writes, truncation, deletion, restarts, corruption and repair.

import { describe, expect, it } from 'vitest'
import { concatBytes } from '../../../../src/base/bytes.ts'
import { ABORTS_PER_FILE, RECENT_ABORTS_MIN } from '../../../../src/core/log/aborted-transactions.ts'
import { updateCrc, writeAttributes } from '../../../../src/formats/record/batch-format.ts'
import { emptyBatch } from '../../../../src/formats/record/special-batches.ts'
import { posixError } from '../../../../src/io/storage/files/file-system.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { nextTurn } from '../../../support/promises.ts'
import { eio, GatedDisk } from '../append/gated-disk.ts'
import { CREATE, openDirectory, P0 } from '../directory-fixtures.ts'
import { batchOf, cpu, LOG_PATH, readFile, segmentPath } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import { logOf } from './log-fixtures.ts'
import {
  abort,
  abortedOf,
  aborts,
  commit,
  data,
  indexFilesOf,
  open,
  plain,
  replicate,
  SNAPSHOT,
  stableOffset,
} from './transaction-fixtures.ts'
import { findingsOf } from './verify-findings.ts'

const FIRST_INDEX_FILE = segmentPath(1, 'txnindex')
const noSpace = (): Error => posixError('ENOSPC', LOG_PATH)
const emptyAt = (baseOffset: number): Uint8Array =>
  emptyBatch({ baseOffset, nextOffset: baseOffset + 1, leaderEpoch: 1 }, cpu)

/** Each batch gets a segment of its own. */
async function segmentsOf(batches: readonly Uint8Array[]): Promise<MemoryFileSystem> {
  const disk = memoryDisk()
  const log = await open(disk, { settings: { segmentBytes: 1 } })
  for (const batch of batches) await replicate(log, [batch])
  await log.close()
  return disk
}

function repair(log: PartitionLog, bytes: Uint8Array, compactedBelow = 0): Promise<boolean> {
  return log.repair.repair(log.health.corruptRanges[0]!, async () => ({ bytes, compactedBelow }))
}

describe('appends', () => {
  it('a queued marker and first batch fail -> neither counts any more', async () => {
    const gated = new GatedDisk()
    const log = await logOf([data(1)], gated.disk)
    const firstOffsets = () => [1, 2].map((id) => log.transactions.openTransactionOf(id)?.firstOffset)
    gated.fail({ kind: 'write', path: '.log' }, noSpace())
    const writes = [abort(1, { epoch: 1 }), data(2)].map((batch) => log.appendAsLeader(batch, 1).written)
    expect(firstOffsets()).toEqual([undefined, 2])
    await Promise.allSettled(writes)
    await log.appendAsLeader(data(1, { sequence: 1 }), 1).written
    expect([firstOffsets(), stableOffset(log), await abortedOf(log)]).toEqual([[0, undefined], 0, []])
  })

  it('the flag file cannot be created -> the first transactional batch is not written', async () => {
    const gated = new GatedDisk()
    const log = await open(gated.disk)
    gated.fail({ kind: 'open', path: 'has-transactions' }, noSpace())
    await expect(log.appendAsLeader(data(1), 1).written).rejects.toMatchObject({
      code: 'DISK_FULL',
      definite: true,
    })
    await log.appendAsLeader(data(1), 1).written
    expect(log.logEndOffset).toBe(1)
  })

  it('the disk counts as full -> only markers are accepted', async () => {
    const gated = new GatedDisk()
    const log = await (await openDirectory(gated.disk)).directory.openPartition(P0, CREATE)
    await replicate(log, [data(1), data(2)])
    gated.fail({ kind: 'write', path: '.log' }, noSpace())
    await expect(replicate(log, [plain()])).rejects.toMatchObject({ code: 'DISK_FULL' })
    await log.appendAsLeader(abort(1), 1).written
    await replicate(log, [abort(2)])
    expect(stableOffset(log)).toBe(4)
    expect(() => log.appendAsLeader(data(3), 1)).toThrow(expect.objectContaining({ code: 'DISK_FULL' }))
  })

  it('no transaction -> no new file, and no new field in the snapshot', async () => {
    const disk = memoryDisk()
    await logOf([batchOf({ text: 'a', producer: [1, 0, 0] })], disk)
    expect(disk.peekNames(LOG_PATH).slice(1)).toEqual(['leader-epochs', 'producer-state'])
    const { version, data } = JSON.parse(cpu.decodeUtf8(disk.peek(SNAPSHOT)!))
    expect([version, ...Object.keys(data)]).toEqual([
      1,
      'endOffset',
      'leaderEpoch',
      'producers',
      'maxTimestamps',
    ])
  })
})

describe('truncation', () => {
  it('TX-23: the marker of an expired producer is cut -> its epoch is known again', async () => {
    const log = await logOf([data(1, { epoch: 3 }), commit(1, { epoch: 3 })])
    log.producers.state.expire(Number.POSITIVE_INFINITY)
    await log.truncateTo(1)
    expect(() => log.appendAsLeader(data(1), 2)).toThrow(/has epoch 3 already/)
  })

  it('a follower starts anew inside a transaction -> it begins at its first remaining batch', async () => {
    const disk = memoryDisk()
    const log = await logOf([...aborts(700), data(2)], disk)
    await log.truncateFullyAndStartAt(2_000)
    await replicate(log, [abort(3), data(1, { sequence: 9 }), abort(1)])
    await log.producers.checkpoint(1_000)
    await nextTurn()
    expect([stableOffset(log), await abortedOf(log), indexFilesOf(disk)]).toEqual([
      2_003,
      ['1: 2001-2002'],
      [],
    ])
  })
})

describe('deletion', () => {
  const logStartAt = (offset: number) => ({ logStart: { offset, save: async () => {} } })

  it('of all records of an open transaction -> it stays open, also after a restart', async () => {
    const disk = memoryDisk()
    await (await logOf([data(1), plain(), plain()], disk)).deleteRecordsBefore(2)
    const log = await open(disk.afterPowerLoss(), logStartAt(2))
    expect(stableOffset(log)).toBe(2)
    await replicate(log, [data(1), abort(1)])
    expect([stableOffset(log), await abortedOf(log)]).toEqual([5, ['1: 0-4']])
  })

  it('of records that the leader never confirmed -> their transactions go, unless a record remains', async () => {
    const log = await logOf([data(1), data(2, { records: 3 })])
    log.producers.forgetUncommitted(0, 2)
    expect(stableOffset(log)).toBe(0)
    await log.deleteRecordsBefore(2)
    expect(log.transactions.openTransactions()).toMatchObject([{ producerId: 2 }])
  })

  it('during a read -> an error rather than no aborts; the index files go', async () => {
    const disk = memoryDisk()
    const log = await logOf(aborts(700), disk)
    await log.deleteRecordsBefore(1_398)
    await nextTurn()
    await expect(abortedOf(log, 0)).rejects.toMatchObject({ code: 'OFFSET_OUT_OF_RANGE' })
    expect([await abortedOf(log), indexFilesOf(disk)]).toEqual([['1: 1398-1399'], []])
  })

  it('is undone by the loss of log-start-offsets -> the records that reappear are still aborted', async () => {
    const disk = memoryDisk()
    const log = await logOf(aborts(2), disk)
    await log.deleteRecordsBefore(2)
    await log.producers.saveNow()
    expect(await abortedOf(await open(disk.afterPowerLoss(), logStartAt(0)))).toEqual(['1: 0-1', '1: 2-3'])
  })
})

describe('the aborted-transaction index', () => {
  it('many aborts -> old ones leave the memory, and recent ones need no read', async () => {
    const log = await logOf([data(2), ...aborts(1_000), abort(2), ...aborts(1_000)])
    const { recent } = log.producers.state.snapshot().transactions!.aborted
    expect(recent.length).toBeLessThan(ABORTS_PER_FILE + RECENT_ABORTS_MIN)
    expect(log.transactions.abortedIn(4_000, 4_002)).toHaveLength(1)
    expect(await abortedOf(log, 0, 2)).toEqual(['1: 1-2', '2: 0-2001'])
  })

  it.each<[string, (gated: GatedDisk) => unknown]>([
    ['has a flipped bit', ({ disk }) => disk.flip(FIRST_INDEX_FILE, 90, 1)],
    ['is missing', ({ disk }) => disk.remove(FIRST_INDEX_FILE)],
    ['is unreadable', (gated) => gated.fail({ kind: 'read', path: '.txnindex' }, eio())],
    [
      'is intact, but of other records',
      async ({ disk }) => {
        const other = memoryDisk()
        await logOf(aborts(700, 2), other)
        disk.plant(FIRST_INDEX_FILE, other.peek(FIRST_INDEX_FILE)!)
      },
    ],
  ])('TX-17: a file %s -> it is rebuilt', async (_name, spoil) => {
    const gated = new GatedDisk()
    const log = await logOf(aborts(700), gated.disk)
    const intact = cpu.decodeUtf8(await readFile(gated.disk, FIRST_INDEX_FILE))
    await spoil(gated)
    expect(await abortedOf(log, 2, 4)).toEqual(['1: 2-3'])
    expect(cpu.decodeUtf8(await readFile(gated.disk, FIRST_INDEX_FILE))).toBe(intact)
  })

  it('TX-17: a file and one of its batches are corrupt -> an error rather than no aborts', async () => {
    const disk = memoryDisk()
    await logOf(aborts(700), disk)
    const after = disk.afterKill()
    const log = await open(after)
    for (const path of [FIRST_INDEX_FILE, segmentPath(0)]) after.flip(path, 135, 1)
    await expect(abortedOf(log, 0, 1)).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' })
  })

  it('TX-17: the disk is full -> the entries stay in memory until a checkpoint can write them', async () => {
    const gated = new GatedDisk()
    gated.fail({ kind: 'write', path: '.txnindex.tmp' }, noSpace(), 2)
    const log = await logOf(aborts(700), gated.disk)
    expect(log.transactions.abortedIn(0, 1_400)).toHaveLength(700)
    await log.producers.checkpoint(1_000)
    await nextTurn()
    await expect(log.transactions.abortedIn(0, 1_400)).resolves.toHaveLength(700)
  })

  it('a truncation while a file is written -> that file is not used', async () => {
    const gated = new GatedDisk()
    const log = await open(gated.disk)
    gated.hold({ kind: 'write', path: '.txnindex.tmp' })
    await replicate(log, aborts(700))
    await Promise.all([log.truncateTo(2), nextTurn().then(() => gated.open())])
    await replicate(log, [data(1), commit(1)], 2)
    expect([await abortedOf(log), indexFilesOf(gated.disk)]).toEqual([['1: 0-1'], []])
  })
})

describe('a start', () => {
  it('TX-17: without a snapshot, 64 MiB after a transaction began -> finds it, and the aborts before it', async () => {
    const disk = memoryDisk()
    const before = await open(disk, { settings: { segmentBytes: 1 } })
    await replicate(before, [...aborts(1), data(2)])
    const large = batchOf({ text: 'a', paddingBytes: 6.5 * 2 ** 20 })
    for (let i = 0; i < 10; i++) await replicate(before, [large])
    await before.close()
    await disk.remove(SNAPSHOT)
    const log = await open(disk, { recoveryPoint: 13 })
    expect([stableOffset(log), await abortedOf(log)]).toEqual([2, ['1: 0-1']])
  })

  it('after a clean stop -> an open transaction keeps its age', async () => {
    const [disk, clock] = [memoryDisk(), new ManualClock()]
    const startedAtMs = clock.wallMs()
    const log = await open(disk, { clock })
    await replicate(log, [data(1)])
    await log.close()
    clock.advance(5_000)
    expect((await open(disk, { clock })).transactions.oldestOpenTransaction).toMatchObject({ startedAtMs })
  })

  it('with a snapshot from before compaction removed a marker -> its transaction does not hang', async () => {
    const [old, disk] = [memoryDisk(), memoryDisk()]
    await logOf([data(1)], old)
    await (await logOf([emptyAt(0), emptyAt(1), ...aborts(1, 2)], disk)).compaction.recordLeaderCompaction({
      compactedBelow: 2,
    })
    disk.plant(SNAPSHOT, old.peek(SNAPSHOT)!)
    expect(stableOffset(await open(disk.afterKill()))).toBe(4)
  })
})

describe('corruption', () => {
  const batches = [plain(), data(1), abort(1), data(1), commit(1), data(2), abort(2)]

  async function unreadAt(offset: number): Promise<MemoryFileSystem> {
    const disk = await segmentsOf(batches)
    await disk.remove(SNAPSHOT)
    disk.flip(segmentPath(offset), 65, 1)
    return disk
  }

  it.each([
    ['a first batch', 1, 1],
    ['an abort marker', 2, 1],
    ['a commit marker', 4, 3],
  ])(
    'TX-17: a start cannot read %s -> the last stable offset waits for the repair, across restarts',
    async (_name, offset, stable) => {
      const disk = await unreadAt(offset)
      await (await open(disk)).close()
      expect(await findingsOf(disk)).toContainEqual(
        expect.stringContaining(`from offset ${stable} on must be rebuilt`),
      )
      const notified: number[] = []
      const log: PartitionLog = await open(disk, {
        observer: { onCorruptionChanged: () => notified.push(stableOffset(log)) },
      })
      await replicate(log, [data(3), abort(3)])
      expect(stableOffset(log)).toBe(stable)
      await expect(abortedOf(log)).rejects.toMatchObject({ code: 'OFFSET_NOT_AVAILABLE' })
      await repair(log, batches[offset]!)
      const expected = [9, ['1: 1-2', '2: 5-6', '3: 7-8']]
      expect([notified.at(-1), await abortedOf(log)]).toEqual(expected)
      const restarted = await open(disk.afterPowerLoss())
      expect([stableOffset(restarted), await abortedOf(restarted)]).toEqual(expected)
    },
  )

  it.each<[string, number, (log: PartitionLog) => Promise<unknown>]>([
    ['truncated', 2, (log) => log.truncateTo(1).then(() => replicate(log, [plain()], 2))],
    ['repaired from a compacted replica', 7, (log) => repair(log, emptyAt(1), 3)],
  ])('the unread batch is %s -> the last stable offset goes on', async (_name, stable, resolve) => {
    const log = await open(await unreadAt(1))
    await resolve(log)
    expect(stableOffset(log)).toBe(stable)
  })

  it.each([
    [1, ['2: 5-6']],
    [2, ['2: 5-6']],
    [0, ['1: 1-2', '2: 5-6']],
  ])(
    'no replica has the unread batch %i -> it may be deleted, and later aborts stay hidden',
    async (offset, aborted) => {
      const log = await open(await unreadAt(offset))
      expect(log.transactions.deletableBelow(7)).toBe(offset + 1)
      await log.deleteRecordsBefore(offset + 1)
      await nextTurn()
      expect([stableOffset(log), await abortedOf(log)]).toEqual([7, aborted])
    },
  )

  it('appends go on during the rebuild -> each abort is listed once', async () => {
    const log = await open(await unreadAt(2))
    const repaired = repair(log, batches[2]!)
    let count = 0
    for (; stableOffset(log) === 1 && count < 500; count++) await replicate(log, aborts(1))
    await repaired
    expect(count).toBeGreaterThan(1)
    expect([stableOffset(log), (await abortedOf(log)).length]).toEqual([7 + 2 * count, 2 + count])
  })

  it('of a batch that the snapshot covers -> nothing waits, and the repair opens no transaction', async () => {
    const disk = await segmentsOf(batches)
    disk.flip(segmentPath(1), 65, 1)
    const log = await open(disk)
    await log.health.scrub(async () => {})
    expect(stableOffset(log)).toBe(7)
    await repair(log, batches[1]!)
    expect([stableOffset(log), await abortedOf(log)]).toEqual([7, ['1: 1-2', '2: 5-6']])
  })

  it('a repair brings back an aborted batch that this log got compacted -> it is listed, also after a crash', async () => {
    const original = data(1)
    await logOf([original])
    const disk = await segmentsOf([emptyAt(0), abort(1), plain()])
    disk.flip(segmentPath(0), 40, 1)
    const log = await open(disk)
    await log.compaction.recordLeaderCompaction({ compactedBelow: 2 })
    await log.health.scrub(async () => {})
    await repair(log, original)
    expect(await abortedOf(log)).toEqual(['1: 0-1'])
    expect(await abortedOf(await open(disk.afterPowerLoss()))).toEqual(['1: 0-1'])
  })

  it('in a log without transactions -> the last stable offset does not wait', async () => {
    const disk = await segmentsOf([plain(), plain(), plain()])
    await disk.remove(SNAPSHOT)
    disk.flip(segmentPath(1), 65, 1)
    const log = await open(disk)
    expect([log.health.corruptRanges.length, stableOffset(log)]).toEqual([1, 3])
  })
})

describe('log verify', () => {
  it.each([
    ['aborted, but the index lacks it', commit, abort],
    ['committed, but the index lists it as aborted', abort, commit],
  ])('a transaction was %s -> damage', async (what, indexed, stored) => {
    const disk = memoryDisk()
    const [before, after] = [indexed, stored].map((end) => [data(1), end(1), ...aborts(700), data(1), end(1)])
    await logOf(before!, disk)
    expect(await findingsOf(disk)).toEqual([])
    await logOf(after!)
    disk.plant(segmentPath(0), concatBytes(after!))
    expect(await findingsOf(disk)).toEqual(
      ['0 to 1', '1402 to 1403'].map(
        (range) => `damage: the transaction of producer 1 at the offsets ${range} was ${what}`,
      ),
    )
  })

  it('a control batch that is no marker -> damage', async () => {
    const [disk, batch] = [memoryDisk(), data(1)]
    writeAttributes(batch, 0, 0x30)
    await logOf([updateCrc(batch, cpu)], disk)
    expect(await findingsOf(disk)).toEqual([expect.stringMatching(/^damage: the control batch at offset 0/)])
  })
})
