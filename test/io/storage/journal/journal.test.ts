// The journal of a running directory: what is shared, what waits for what, and what is bounded.

import { describe, expect, it } from 'vitest'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import { nextTurn } from '../../../support/promises.ts'
import { eio, GatedDisk } from '../append/gated-disk.ts'
import { P0, P1, PATH } from '../directory-fixtures.ts'
import { batchOf, stamped, TOPIC_ID, textsOf } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import {
  append,
  appendEach,
  firstSegmentOf,
  JOURNAL_PATH,
  LARGE,
  numbered,
  openJournaled,
  RESERVE_PATH,
} from './journal-fixtures.ts'

const JOURNAL_WRITE = { kind: 'write', path: '/journal' } as const
const JOURNAL_SYNC = { kind: 'sync', path: '/journal' } as const
const SEGMENT_SYNC = { kind: 'sync', path: '.log' } as const

describe('appends through the journal', () => {
  it('one round over 20 partitions -> one write and one sync, and no segment is touched', async () => {
    const gated = new GatedDisk()
    const { open } = await openJournaled(gated.disk, { journal: { bufferBytes: 65_536, fileBytes: 262_144 } })
    const logs = await Promise.all(
      Array.from({ length: 20 }, (_, partition) => open({ topicId: TOPIC_ID, partition })),
    )
    for (const log of logs) await appendEach(log, ['epoch'])
    gated.operations.length = 0
    const written = logs.map((log) => append(log, 'a'))
    await nextTurn()
    expect(new Set(written).size).toBe(1)
    expect(gated.operations.map(({ kind, path }) => [kind, path])).toEqual([
      ['write', JOURNAL_PATH],
      ['sync', JOURNAL_PATH],
    ])
    expect(logs.map((log) => [log.flushedOffset, log.recoveryPoint])).toEqual(logs.map(() => [2, 0]))
  })

  it('records that are only in memory -> read by offset and by time, with those in the file', async () => {
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk)
    const log = await open(P0)
    await appendEach(log, ['a', 'b'])
    await directory.journal.checkpoint()
    await log.appendAsLeader(batchOf({ text: 'c', timestampMs: 5_000 }), 1).written
    expect(disk.peek(firstSegmentOf(P0))).toHaveLength(2 * batchOf({ text: 'a' }).length)
    expect(await textsOf(log)).toEqual(['a', 'b', 'c'])
    expect(await log.offsetForTimestamp({ timestampMs: 4_000, endOffset: 3 })).toMatchObject({ offset: 2 })
    await log.health.scrub(async () => {})
    expect(log.health.corruptRanges).toEqual([])
  })

  it('a large batch -> written once, to its segment, after the bytes that were waiting', async () => {
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk)
    const log = await open(P0)
    await appendEach(log, ['a'])
    const { writtenBytes } = directory.journal.stats
    await appendEach(log, ['b'], LARGE)
    expect(directory.journal.stats.writtenBytes).toBe(writtenBytes)
    expect(directory.memory.journal.usedBytes).toBeLessThanOrEqual(1_024)
    expect(log.recoveryPoint).toBe(2)
    const sizes = [batchOf({ text: 'a' }), batchOf({ text: 'b', paddingBytes: LARGE })].map(
      ({ length }) => length,
    )
    expect(disk.peek(firstSegmentOf(P0))).toHaveLength(sizes[0]! + sizes[1]!)
  })

  it.each([
    ['a leader with acks=all', { flushMessages: 1 }, 'all', true],
    ['a leader with acks=1', { flushMessages: 1 }, 'one', false],
    ['a leader of a topic without fsync', { flushMessages: 100 }, 'all', false],
    ['a follower', { flushMessages: 1 }, 'follower', false],
  ])('%s -> readable before the write only where a flush is awaited', async (_, settings, role, isEarly) => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk, { log: settings })).open(P0)
    await appendEach(log, ['a'])
    gated.hold(JOURNAL_WRITE)
    const { written } =
      role === 'follower'
        ? log.appendAsFollower(stamped({ text: 'b', offset: 1, leaderEpoch: 1 }))
        : log.appendAsLeader(batchOf({ text: 'b' }), 1, {
            mode: role === 'all' ? 'replicate-first' : 'ack-on-write',
          })
    await gated.held(JOURNAL_WRITE)
    expect(log.logEndOffset).toBe(isEarly ? 2 : 1)
    gated.open()
    await written
    expect(log.logEndOffset).toBe(2)
  })

  it('acks=1 while every fsync hangs -> acknowledged all the same, and kept by a kill', async () => {
    const gated = new GatedDisk()
    const { open } = await openJournaled(gated.disk)
    const [all, one] = [await open(P0), await open(P1)]
    for (const log of [all, one]) await appendEach(log, ['a'])
    gated.hold({ kind: 'sync' })
    append(all, 'b').catch(() => {})
    await gated.held(JOURNAL_SYNC)
    await one.appendAsLeader(batchOf({ text: 'b' }), 1).written
    await gated.release(JOURNAL_SYNC)
    for (const text of ['c', 'd']) await one.appendAsLeader(batchOf({ text }), 1).written
    expect(one.flushedOffset).toBe(1)
    const again = await openJournaled(gated.disk.afterKill())
    expect(await textsOf(await again.open(P1))).toEqual(['a', 'b', 'c', 'd'])
  })

  it('flush.messages and flush.ms -> one fsync of the journal when either is reached, none before', async () => {
    const gated = new GatedDisk()
    const { open, clock } = await openJournaled(gated.disk, { log: { flushMessages: 3, flushMs: 50 } })
    const log = await open(P0)
    const syncsBefore = gated.count(JOURNAL_SYNC)
    await appendEach(log, ['a', 'b'])
    expect(log.flushedOffset).toBe(0)
    await appendEach(log, ['c', 'd'])
    expect(log.flushedOffset).toBe(3)
    clock.advance(50)
    await nextTurn()
    expect(log.flushedOffset).toBe(4)
    expect([gated.count(JOURNAL_SYNC) - syncsBefore, gated.count(SEGMENT_SYNC)]).toEqual([2, 0])
  })

  it('flush, as at the end of a leadership -> waits for the journal, not for an fsync of each segment', async () => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk, { log: { flushMessages: 100 } })).open(P0)
    await appendEach(log, ['a'])
    await log.flush()
    expect([log.flushedOffset, gated.count(SEGMENT_SYNC)]).toEqual([1, 0])
  })

  it('index files are being written -> small appends do not wait for them', async () => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk, { log: { indexIntervalBytes: 4_096 } })).open(P0)
    await appendEach(log, numbered('large', 40), 4_096)
    gated.hold({ kind: 'write', path: '.index' })
    const indexed = log.writeIndexes()
    await gated.held({ kind: 'write', path: '.index' })
    await appendEach(log, ['small'])
    expect(log.flushedOffset).toBe(41)
    gated.open()
    await indexed
  })

  it('a retry of a batch whose write is in flight -> a duplicate that waits for that write', async () => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk)).open(P0)
    await appendEach(log, ['a'])
    gated.hold(JOURNAL_WRITE)
    const send = () =>
      log.appendAsLeader(batchOf({ text: 'b', producer: [7, 0, 0] }), 1, { mode: 'replicate-first' })
    send()
    let isWritten = false
    const retry = send()
    const done = retry.written.then(() => {
      isWritten = true
    })
    await nextTurn()
    expect([retry.isDuplicate, retry.baseOffset, isWritten]).toEqual([true, 1, false])
    gated.open()
    await done
  })

  it.each([JOURNAL_WRITE, JOURNAL_SYNC])(
    'a failed $kind -> the directory fails, nothing counts as flushed',
    async (call) => {
      const gated = new GatedDisk()
      const { open, failures } = await openJournaled(gated.disk)
      const log = await open(P0)
      await appendEach(log, ['a'])
      gated.fail(call, eio())
      await expect(append(log, 'b')).rejects.toMatchObject({ code: 'STORAGE_ERROR', definite: false })
      expect([failures.length, log.flushedOffset]).toEqual([1, 1])
      expect(() => append(log, 'c')).toThrow(/data directory failed/)
    },
  )

  it('a failed write of a large batch behind a journaled one -> only the large one is rolled back', async () => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk, { log: { flushMessages: 100 } })).open(P0)
    await appendEach(log, ['a'])
    gated.hold(JOURNAL_WRITE)
    const small = append(log, 'b')
    gated.fail({ kind: 'write', path: '.log' }, eio())
    await expect(append(log, 'lost', LARGE)).rejects.toMatchObject({ definite: true })
    gated.open()
    await small
    await appendEach(log, ['c'])
    const again = await openJournaled(gated.disk.afterKill())
    expect(await textsOf(await again.open(P0))).toEqual(['a', 'b', 'c'])
  })
})

describe('checkpoints and limits', () => {
  it('the interval passes -> segments are fsynced, recovery points advance, the journal is empty', async () => {
    const { open, directory, clock } = await openJournaled(memoryDisk())
    const log = await open(P0)
    await appendEach(log, ['a', 'b'])
    clock.advance(60_000)
    await nextTurn()
    expect(log.recoveryPoint).toBe(2)
    expect(directory.journal.stats).toMatchObject({ usedBytes: 0, checkpoints: 1 })
  })

  it('a checkpoint meets the write of a large batch that takes the buffered bytes along -> it still fsyncs them', async () => {
    const gated = new GatedDisk()
    const { open, directory } = await openJournaled(gated.disk, { log: { flushMessages: 100 } })
    const log = await open(P0)
    await appendEach(log, ['a'])
    await log.flush()
    gated.hold({ kind: 'write', path: '.log' })
    const large = append(log, 'large', LARGE)
    await gated.held({ kind: 'write', path: '.log' })
    const checkpointed = directory.journal.checkpoint()
    await nextTurn()
    gated.open()
    await Promise.all([large, checkpointed])
    const again = await openJournaled(gated.disk.afterPowerLoss())
    expect((await textsOf(await again.open(P0)))[0]).toBe('a')
  })

  it('many times the size of the journal -> all through it, within its size and memory', async () => {
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk)
    const log = await open(P0)
    for (const text of numbered('r', 300)) {
      await appendEach(log, [text], 400)
      expect(directory.memory.journal.usedBytes).toBeLessThanOrEqual(directory.memory.journal.limitBytes)
    }
    expect(directory.journal.stats).toMatchObject({ rounds: 300, overflowAppends: 0 })
    expect(disk.peek(JOURNAL_PATH)).toHaveLength(32 * 1024)
  })

  it('a checkpoint hangs until the journal is full -> appends wait for their own segment, a truncation still fences', async () => {
    const gated = new GatedDisk()
    const { open, directory } = await openJournaled(gated.disk)
    const [stuck, other] = [await open(P0), await open(P1)]
    await appendEach(other, ['w0', 'w1'])
    gated.hold({ kind: 'sync', path: firstSegmentOf(P0) })
    await appendEach(stuck, numbered('r', 60))
    const { overflowAppends, usedBytes, sizeBytes } = directory.journal.stats
    expect(overflowAppends).toBeGreaterThan(0)
    expect(stuck.flushedOffset).toBe(60 - overflowAppends)
    await other.truncateTo(1)
    expect(directory.journal.stats.usedBytes).toBe(usedBytes + 1_024)
    expect(directory.journal.stats.usedBytes).toBeLessThanOrEqual(sizeBytes)
    gated.open()
    await nextTurn()
    expect(stuck.flushedOffset).toBe(60)
    const again = await openJournaled(gated.disk.afterPowerLoss())
    expect(await textsOf(await again.open(P0))).toEqual(numbered('r', 60))
    expect(await textsOf(await again.open(P1))).toEqual(['w0'])
  })
})

describe('a full disk', () => {
  async function fillDisk(disk: MemoryFileSystem): Promise<void> {
    const { totalBytes, availableBytes } = await disk.space(PATH)
    disk.capacityBytes = totalBytes - availableBytes
  }

  it('another process fills it -> the checkpoint uses the reserve, which returns with the space', async () => {
    const disk = memoryDisk()
    const { open, directory, clock, failures } = await openJournaled(disk)
    const log = await open(P0)
    await appendEach(log, numbered('r', 10), 400)
    await fillDisk(disk)
    await directory.journal.checkpoint()
    expect([log.recoveryPoint, disk.peek(RESERVE_PATH), directory.journal.stats.isActive]).toEqual([
      10,
      null,
      false,
    ])
    expect(() => append(log, 'refused')).toThrow(/takes no records/)
    disk.capacityBytes = null
    for (let second = 0; second < 7; second++) {
      clock.advance(1_000)
      await nextTurn()
    }
    await directory.checkpoint(new Map())
    await nextTurn()
    expect([directory.journal.stats.isActive, failures]).toEqual([true, []])
  })

  it('a crash, then a start -> replay uses the reserve', async () => {
    const disk = memoryDisk()
    await appendEach(await (await openJournaled(disk)).open(P0), numbered('r', 10), 400)
    const after = disk.afterPowerLoss()
    await fillDisk(after)
    // The lock file needs a little space.
    after.capacityBytes! += 2_048
    expect(await textsOf(await (await openJournaled(after)).open(P0))).toEqual(numbered('r', 10))
  })

  it('even the reserve is not enough -> records stay readable, and deleting a partition frees the space', async () => {
    const disk = memoryDisk()
    const { open, directory, clock, failures } = await openJournaled(disk)
    const [kept, deleted] = [await open(P0), await open(P1)]
    await appendEach(deleted, ['large'], 100_000)
    for (const log of [kept, deleted]) await appendEach(log, numbered('r', 3), 400)
    await fillDisk(disk)
    disk.capacityBytes! -= 40_000
    await expect(directory.journal.checkpoint()).rejects.toMatchObject({ code: 'ENOSPC' })
    expect(await textsOf(kept)).toEqual(numbered('r', 3))
    await directory.deletePartition(P1)
    clock.advance(1_000)
    await nextTurn()
    expect([kept.recoveryPoint, directory.journal.stats.usedBytes, failures]).toEqual([3, 0, []])
  })

  it('too little space for a journal -> one warning, and appends go to their segments', async () => {
    const disk = memoryDisk()
    disk.capacityBytes = 100_000
    const { open, directory, events } = await openJournaled(disk)
    await directory.checkpoint(new Map())
    const log = await open(P0)
    await appendEach(log, ['a'])
    expect([log.recoveryPoint, disk.peek(JOURNAL_PATH)]).toEqual([1, null])
    expect(events.named('journal-unavailable')).toHaveLength(1)
  })
})

describe('a directory with and without a journal', () => {
  it('not enabled -> no file until it is', async () => {
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk, { isEnabled: false })
    await appendEach(await open(P0), ['a'])
    expect(disk.peek(JOURNAL_PATH)).toBeNull()
    await directory.enableJournal()
    expect(disk.peek(JOURNAL_PATH)).not.toBeNull()
  })

  it('a clean stop -> the same segment as without a journal, and the next start replays nothing', async () => {
    const segments = []
    for (const isEnabled of [false, true]) {
      const disk = memoryDisk()
      const { open, directory } = await openJournaled(disk, { isEnabled })
      await appendEach(await open(P0), numbered('r', 5))
      await directory.close({ cleanBrokerEpoch: 1 })
      expect(disk.openDescriptors).toBe(0)
      const after = disk.afterPowerLoss()
      segments.push(after.peek(firstSegmentOf(P0))!.slice())
      expect((await openJournaled(after)).events.named('journal-replayed')).toEqual([])
    }
    expect(segments[1]).toEqual(segments[0])
  })

  it.each([0, 16 * 1024, 64 * 1024])(
    'a crash, then log.journal.bytes=%i -> replayed first, then resized',
    async (fileBytes) => {
      const disk = memoryDisk()
      await appendEach(await (await openJournaled(disk)).open(P0), ['a', 'b'])
      const after = disk.afterPowerLoss()
      const { open } = await openJournaled(after, { journal: { fileBytes } })
      expect(await textsOf(await open(P0))).toEqual(['a', 'b'])
      expect(after.peek(JOURNAL_PATH)?.length ?? 0).toBe(fileBytes)
    },
  )
})
