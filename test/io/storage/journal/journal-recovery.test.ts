// What a start finds in the journal: torn rounds, corruption, fences and reused space.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { SECTOR_BYTES } from '../../../../src/io/storage/files/file-system.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import {
  HEADER_POSITIONS,
  JournalFile,
  RING_POSITION,
} from '../../../../src/io/storage/journal/journal-file.ts'
import type { PartitionLog } from '../../../../src/io/storage/partition-log/partition-log.ts'
import { nextTurn } from '../../../support/promises.ts'
import { GatedDisk } from '../append/gated-disk.ts'
import { P0, P1 } from '../directory-fixtures.ts'
import { batchOf, textsOf } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'
import {
  append,
  appendEach,
  firstSegmentOf,
  JOURNAL_PATH,
  LARGE,
  numbered,
  openJournaled,
} from './journal-fixtures.ts'

const JOURNAL_SYNC = { kind: 'sync', path: '/journal' } as const

function healthOf({ health }: PartitionLog): string {
  if (health.corruptRanges.length > 0) return 'corrupt'
  if (health.mayHaveLostLastRecords) return 'unelectable'
  return health.wasTruncatedByRecovery ? 'tail dropped' : 'intact'
}

async function recover(disk: MemoryFileSystem, partition = P0) {
  const log = await (await openJournaled(disk)).open(partition)
  return { texts: await textsOf(log), health: healthOf(log) }
}

describe('replay', () => {
  it('a record counts as flushed only after the sync, and then survives a power loss', async () => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk)).open(P0)
    await appendEach(log, ['a'])
    gated.hold(JOURNAL_SYNC)
    append(log, 'b').catch(() => {})
    await nextTurn()
    expect(log.flushedOffset).toBe(1)
    await gated.release(JOURNAL_SYNC)
    expect(log.flushedOffset).toBe(2)
    expect(await recover(gated.disk.afterPowerLoss())).toEqual({ texts: ['a', 'b'], health: 'intact' })
  })

  it('any sectors of two unsynced rounds are lost -> a torn tail: the rounds before the first loss, no alarm', async () => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk, { log: { flushMessages: 100 } })).open(P0)
    await appendEach(log, ['a', 'b'], 600)
    const firstSector = RING_POSITION / SECTOR_BYTES
    for (let keptMask = 0; keptMask < 16; keptMask++) {
      const after = gated.disk.afterPowerLoss({
        sector: (_, index) => ((keptMask >> (index - firstSector)) & 1 ? 'kept' : 'lost'),
      })
      const texts = keptMask === 15 ? ['a', 'b'] : (keptMask & 3) === 3 ? ['a'] : []
      expect(await recover(after), `sectors ${keptMask}`).toEqual({ texts, health: 'intact' })
    }
  })

  it('a whole round beyond a torn one -> not replayed by a later start either', async () => {
    const disk = memoryDisk()
    await appendEach(await (await openJournaled(disk, { log: { flushMessages: 100 } })).open(P0), [
      'torn',
      'whole',
    ])
    const after = disk.afterPowerLoss({
      sector: (_, index) => (index === RING_POSITION / SECTOR_BYTES ? 'lost' : 'kept'),
    })
    await appendEach(await (await openJournaled(after)).open(P0), ['anew'])
    expect(await recover(after.afterPowerLoss())).toEqual({ texts: ['anew'], health: 'intact' })
  })

  it('reused space with entries from before a truncation -> never replayed', async () => {
    // The checkpoints of a busy journal wipe nothing.
    const wipe = vi.spyOn(JournalFile.prototype, 'wipe').mockResolvedValue()
    onTestFinished(() => wipe.mockRestore())
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk)
    const log = await open(P0)
    await appendEach(log, numbered('old', 60))
    await directory.journal.checkpoint()
    await log.truncateTo(1)
    expect(await recover(disk.afterPowerLoss())).toEqual({ texts: ['old0'], health: 'intact' })
  })

  it('a small record after a large batch that is not fsynced -> not flushed; any loss in that batch is a torn tail', async () => {
    const gated = new GatedDisk()
    const log = await (await openJournaled(gated.disk)).open(P0)
    await appendEach(log, ['a'])
    gated.hold({ kind: 'sync', path: '.log' })
    await appendEach(log, ['large'], LARGE)
    await appendEach(log, ['b'])
    expect(log.flushedOffset).toBe(1)
    expect((await recover(gated.disk.afterKill())).texts).toEqual(['a', 'large', 'b'])
    for (let lost = 0; lost < 4; lost++) {
      const after = gated.disk.afterPowerLoss({
        sector: (_, index) => (index === lost ? 'lost' : 'kept'),
        size: (_path, _durable, writtenBytes) => writtenBytes,
      })
      const { texts, health } = await recover(after)
      expect(texts, `sector ${lost}`).toEqual(['a'])
      expect(['intact', 'tail dropped']).toContain(health)
    }
  })

  it('entries of segments that were rolled and deleted -> skipped', async () => {
    const disk = memoryDisk()
    const log = await (await openJournaled(disk, { log: { segmentBytes: 150 } })).open(P0)
    await appendEach(log, numbered('r', 6))
    await log.deleteRecordsBefore(4)
    expect(await recover(disk.afterPowerLoss())).toEqual({ texts: ['r4', 'r5'], health: 'intact' })
  })

  it('entries of a sealed segment that is longer than the last one -> none is written into the last', async () => {
    const disk = memoryDisk()
    const log = await (await openJournaled(disk, { log: { segmentBytes: 150 } })).open(P0)
    await appendEach(log, numbered('r', 3))
    expect(await recover(disk.afterPowerLoss())).toEqual({ texts: numbered('r', 3), health: 'intact' })
  })

  it('a segment that someone shortened below its entries -> that log is unelectable, the others are whole', async () => {
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk)
    const logs = [await open(P0), await open(P1)]
    for (const log of logs) await appendEach(log, ['a'])
    await directory.journal.checkpoint()
    for (const log of logs) await appendEach(log, ['b'])
    const after = disk.afterPowerLoss()
    after.plant(firstSegmentOf(P0), new Uint8Array(0))
    const again = await openJournaled(after)
    expect([healthOf(await again.open(P0)), healthOf(await again.open(P1))]).toEqual([
      'unelectable',
      'intact',
    ])
  })
})

describe('fences', () => {
  it.each([
    ['truncateTo', (log: PartitionLog) => log.truncateTo(1), ['a']],
    ['truncateFullyAndStartAt', (log: PartitionLog) => log.truncateFullyAndStartAt(0), []],
  ])('%s, then a power loss -> truncated records do not come back', async (_, truncate, texts) => {
    const disk = memoryDisk()
    const log = await (await openJournaled(disk)).open(P0)
    await appendEach(log, ['a', 'b', 'c'])
    await truncate(log)
    expect(await recover(disk.afterPowerLoss())).toEqual({ texts, health: 'intact' })
  })

  it('a recreated partition -> gets none of the entries of the deleted one', async () => {
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk)
    await appendEach(await open(P0), ['old0', 'old1', 'old2'])
    await directory.deletePartition(P0)
    await appendEach(await open(P0), ['new0'])
    expect(await recover(disk.afterPowerLoss())).toEqual({ texts: ['new0'], health: 'intact' })
  })

  it('unsynced entries, a truncation, then the sync of another log -> the flushed offset stays', async () => {
    const { open, directory } = await openJournaled(memoryDisk(), { log: { flushMessages: 3 } })
    const [log, other] = [await open(P0), await open(P1)]
    await appendEach(log, ['a', 'b'])
    await log.syncSegments()
    await log.truncateTo(0)
    await log.appendAsLeader(batchOf({ text: 'c', paddingBytes: LARGE }), 2).written
    await appendEach(other, ['w', 'y', 'z'])
    await directory.journal.checkpoint()
    await nextTurn()
    expect(log.flushedOffset).toBe(0)
  })
})

describe('corruption', () => {
  /** Rounds of one sector each: a, w, b, c, two fences of P0, y, z. */
  async function crashedDisk(): Promise<MemoryFileSystem> {
    const disk = memoryDisk()
    const { open } = await openJournaled(disk)
    const [truncated, other] = [await open(P0), await open(P1)]
    await appendEach(truncated, ['a'])
    await appendEach(other, ['w'])
    await appendEach(truncated, ['b', 'c'])
    await truncated.truncateTo(1)
    await appendEach(other, ['y', 'z'])
    return disk
  }

  it('any corrupt sector -> every replica is flagged, durably, and no truncated record returns', async () => {
    const disk = await crashedDisk()
    for (let sector = 0; sector < 8; sector++) {
      for (const byte of [0, 9, 10, 11, 17, 60, 511]) {
        const after = disk.afterPowerLoss()
        const label = `byte ${byte} of sector ${sector}`
        expect(after.flip(JOURNAL_PATH, RING_POSITION + sector * SECTOR_BYTES + byte, 0x40)).toBe(true)
        await openJournaled(after)
        const again = after.afterPowerLoss()
        const health = sector === 7 ? 'tail dropped' : 'unelectable'
        const texts = { 1: [], 6: ['w'], 7: ['w', 'y'] }[sector] ?? ['w', 'y', 'z']
        expect(await recover(again.afterKill(), P0), label).toEqual({ texts: ['a'], health })
        expect(await recover(again.afterKill(), P1), label).toEqual({ texts, health })
      }
    }
  })

  it('a sector that reads as never written, although later rounds say it was synced -> corruption', async () => {
    const after = (await crashedDisk()).afterPowerLoss()
    const bytes = after.peek(JOURNAL_PATH)!.slice()
    after.plant(JOURNAL_PATH, bytes.fill(0, RING_POSITION + SECTOR_BYTES, RING_POSITION + 2 * SECTOR_BYTES))
    expect((await recover(after, P1)).health).toBe('unelectable')
  })

  it('a corrupt sector in free space, or one corrupt header copy -> nothing is lost or flagged', async () => {
    const disk = await crashedDisk()
    for (const position of [...HEADER_POSITIONS.map((at) => at + 15), RING_POSITION + 20 * SECTOR_BYTES]) {
      const after = disk.afterPowerLoss()
      after.flip(JOURNAL_PATH, position, 1)
      expect(await recover(after, P1)).toEqual({ texts: ['w', 'y', 'z'], health: 'intact' })
    }
  })

  it.each([
    ['is missing', (disk: MemoryFileSystem) => disk.remove(JOURNAL_PATH)],
    ['has no valid header', async (disk: MemoryFileSystem) => disk.plant(JOURNAL_PATH, new Uint8Array(100))],
  ])(
    'the file %s -> unelectable after a crash, harmless after a clean stop; a new one is made',
    async (_, destroy) => {
      for (const isClean of [false, true]) {
        const disk = memoryDisk()
        const { open, directory } = await openJournaled(disk)
        await appendEach(await open(P0), ['a'])
        if (isClean) await directory.close({ cleanBrokerEpoch: 1 })
        const after = disk.afterPowerLoss()
        await destroy(after)
        const again = await openJournaled(after)
        expect(healthOf(await again.open(P0))).toBe(isClean ? 'intact' : 'unelectable')
        expect(again.directory.journal.stats.isActive).toBe(true)
      }
    },
  )
})
