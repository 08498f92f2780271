import { describe, expect, it } from 'vitest'
import { SECTOR_BYTES } from '../../../../src/io/storage/files/file-system.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import { verifyDirectory } from '../../../../src/io/storage/inspect/directory-verifier.ts'
import { dump } from '../../../../src/io/storage/inspect/file-dump.ts'
import { HEADER_POSITIONS, RING_POSITION } from '../../../../src/io/storage/journal/journal-file.ts'
import { KEY0, P0, P1, PATH } from '../directory-fixtures.ts'
import { cpu } from '../fixtures.ts'
import {
  appendEach,
  firstSegmentOf,
  JOURNAL_PATH,
  LARGE,
  openJournaled,
} from '../journal/journal-fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

/** Rounds of one sector each: a, b, two fences, c, d. The last two are in no segment. */
async function crashedDisk(): Promise<MemoryFileSystem> {
  const disk = memoryDisk()
  const { open, directory } = await openJournaled(disk)
  const log = await open(P0)
  await appendEach(log, ['a', 'b'])
  await log.truncateTo(1)
  await appendEach(log, ['c', 'd'])
  await directory.checkpoint(new Map([[KEY0, 3]]))
  return disk.afterPowerLoss()
}

async function findings(fileSystem: MemoryFileSystem): Promise<string[]> {
  const { signal } = new AbortController()
  const report = await verifyDirectory({
    fileSystem,
    cpu,
    path: PATH,
    signal,
    process: { isRunning: () => false },
  })
  return report.findings.map(({ severity, position, what }) => `${severity} @${position} ${what}`)
}

describe('log verify with a journal', () => {
  it('records that are only in the journal -> a note, and no warning about the high watermark', async () => {
    expect(await findings(await crashedDisk())).toEqual([
      'note @null has records that the next start or checkpoint writes to their segments (entries: 2, logs: 1)',
    ])
  })

  it.each([
    ['a sector inside', [RING_POSITION + 20], /^damage @8192 is corrupt here/],
    ['the last round', [RING_POSITION + 5 * SECTOR_BYTES + 20], /^warning @10752 ends in a corrupt round/],
    ['one header copy', [15], /^warning @null has one corrupt copy/],
    ['both header copies', HEADER_POSITIONS.map((at) => at + 15), /^damage @null has no valid header/],
  ])('a flipped bit in %s -> reported', async (_, positions, expected) => {
    const disk = await crashedDisk()
    for (const position of positions) disk.flip(JOURNAL_PATH, position, 1)
    expect(await findings(disk)).toContainEqual(expect.stringMatching(expected))
  })

  it('the file is missing after a crash -> damage', async () => {
    const disk = await crashedDisk()
    await disk.remove(JOURNAL_PATH)
    expect(await findings(disk)).toContainEqual(expect.stringMatching(/^damage @null is missing/))
  })
})

describe('log dump of a journal', () => {
  it('-> its overview, then entries with their batches and records, and fences', async () => {
    const items = []
    const options = { fileSystem: await crashedDisk(), cpu, path: JOURNAL_PATH, records: true, fromOffset: 1 }
    for await (const item of dump(options)) {
      if (item.type === 'journal') items.push(item.overview.usedBytes)
      if (item.type === 'journal-entry') items.push(item.isVoid ? 'void' : item.entry.kind)
      if (item.type === 'record') items.push(cpu.decodeUtf8(item.record.value!))
    }
    expect(items).toEqual([6 * SECTOR_BYTES, 'void', 'b', 'fence', 'fence', 'batches', 'c', 'batches', 'd'])
  })
})

describe('log dump of a segment', () => {
  /** The values, with a star on those from the journal. */
  async function dumped(fileSystem: MemoryFileSystem, path = firstSegmentOf(P0), fromOffset = 0) {
    const values = []
    let mark = ''
    for await (const item of dump({ fileSystem, cpu, path, records: true, fromOffset })) {
      if (item.type === 'batch') mark = item.isFromJournal ? '*' : ''
      if (item.type === 'record') values.push(cpu.decodeUtf8(item.record.value!.subarray(0, 1)) + mark)
    }
    return values
  }

  it('a running node -> each acknowledged record of that log once, wherever it is', async () => {
    const disk = memoryDisk()
    const { open } = await openJournaled(disk)
    const [log, other] = [await open(P0), await open(P1)]
    await appendEach(log, ['a'])
    await appendEach(other, ['w', 'x', 'y', 'z'])
    expect(await dumped(disk)).toEqual(['a*'])
    await appendEach(log, ['b'], LARGE)
    await appendEach(log, ['c', 'd'])
    expect(await dumped(disk)).toEqual(['a', 'b', 'c*', 'd*'])
    expect(await dumped(disk, firstSegmentOf(P0), 3)).toEqual(['d*'])
  })

  it('after a crash -> the records of the journal too, without truncated ones', async () => {
    expect(await dumped(await crashedDisk())).toEqual(['a', 'c*', 'd*'])
  })

  it('a checkpoint during the dump -> no record is missed', async () => {
    const disk = memoryDisk()
    const { open, directory } = await openJournaled(disk)
    const log = await open(P0)
    await appendEach(log, ['a'], LARGE)
    await appendEach(log, ['b'])
    const items = dump({ fileSystem: disk, cpu, path: firstSegmentOf(P0), records: false, fromOffset: 0 })
    await items.next()
    await directory.close({ cleanBrokerEpoch: null })
    expect((await items.next()).value).toMatchObject({ header: { baseOffset: 1 } })
  })

  it('a copy outside the data directory -> only the file', async () => {
    const disk = await crashedDisk()
    const copy = `/${'0'.repeat(20)}.log`
    disk.plant(copy, disk.peek(firstSegmentOf(P0))!)
    expect(await dumped(disk, copy)).toEqual(['a'])
  })
})
