// Paths of Windows, and files that a reader has open while storage renames them.

import { describe, expect, it } from 'vitest'
import { baseNameOf, directoryOf, joinPath } from '../../../src/io/storage/files/file-system.ts'
import { detectLayout } from '../../../src/io/storage/inspect/directory-layout.ts'
import { dump } from '../../../src/io/storage/inspect/file-dump.ts'
import { verifyLog } from '../../../src/io/storage/inspect/log-verifier.ts'
import { VerificationIssueList } from '../../../src/io/storage/inspect/verification-issues.ts'
import { nextTurn } from '../../support/promises.ts'
import { GatedDisk } from './append/gated-disk.ts'
import { sweepCrashes } from './crash-sweep.ts'
import { CREATE, fill, KEY0, names, openDirectory, P0 } from './directory-fixtures.ts'
import { cpu, joined, LOG_PATH, openTestLog, segmentPath } from './fixtures.ts'
import { memoryDisk } from './memory-disk.ts'
import { COMPACTING, compact, produce, rounds, shown } from './upkeep/compaction-fixtures.ts'

const COMPACTED = { tailCacheBytes: 0, settings: COMPACTING }

describe('paths', () => {
  it.each([
    ['/a/b', '/a', 'b'],
    ['/a', '/', 'a'],
    ['/a/b\\c', '/a', 'b\\c'],
    ['C:\\a\\b', 'C:\\a', 'b'],
    ['C:\\a', 'C:\\', 'a'],
    ['c:/a', 'c:/', 'a'],
    ['\\\\host\\share\\a', '\\\\host\\share\\', 'a'],
    ['\\\\?\\C:\\a', '\\\\?\\C:\\', 'a'],
  ])('%s -> the directory %s and the name %s', (path, directory, name) => {
    expect([directoryOf(path), baseNameOf(path), joinPath(directory, name)]).toEqual([directory, name, path])
  })

  it.each(['/', '.', 'C:\\', '\\\\host\\share\\'])('the root %s -> is its own parent', (root) => {
    expect(directoryOf(root)).toBe(root)
  })

  it('log dump and log verify: a path with a drive and backslashes -> its batches and its partition', async () => {
    const fileSystem = memoryDisk()
    const { directory } = await openDirectory(fileSystem, { path: 'C:\\data' })
    await fill(directory, ['a', 'b'])
    const logPath = `C:\\data\\topics\\${P0.topicId}\\0`
    const path = `${logPath}\\00000000000000000000.log`
    const types: string[] = []
    for await (const { type } of dump({ fileSystem, cpu, path, records: false, fromOffset: 0 }))
      types.push(type)
    expect(types).toEqual(['batch', 'batch'])
    expect(await detectLayout(fileSystem, logPath)).toMatchObject({
      dataPath: 'C:\\data',
      logs: [{ key: KEY0 }],
    })
  })
})

describe('open files', () => {
  it('compaction: a read of the first segment is in flight -> the swap does not wait for it, and it succeeds', async () => {
    const gated = new GatedDisk()
    const { log } = await openTestLog(gated.disk, COMPACTED)
    await produce(log, rounds(20))
    const before = gated.disk.peek(segmentPath(0))!.slice()
    const pattern = { kind: 'read', path: segmentPath(0) } as const
    gated.hold(pattern)
    const request = { offset: 0, endOffset: 20, maxBytes: before.length, atLeastOneBatch: true }
    const reading = log.read(request)
    await gated.held(pattern)
    gated.holdNoMore()
    const compacting = compact(log)
    await nextTurn()
    expect(gated.disk.peek(segmentPath(0))).not.toEqual(before)
    gated.open()
    expect(joined(await reading)).toEqual(joined(await log.read(request)))
    await compacting
    expect((await names(gated.disk, LOG_PATH)).filter((name) => name.endsWith('.deleted'))).toEqual([])
  })

  it('two compactions and retention: another process reads each first segment -> all succeed, and nothing is left', async () => {
    const disk = memoryDisk()
    const { log } = await openTestLog(disk, COMPACTED)
    for (let round = 0; round < 2; round++) {
      await produce(log, rounds(20))
      await disk.open(segmentPath(0), 'read')
      await compact(log)
      expect((await shown(log)).length).toBeLessThan(8)
    }
    await log.deleteRecordsBefore(40)
    expect(disk.peek(segmentPath(0, 'log.2.deleted'))).not.toBeNull()
    const restarted = disk.afterKill()
    await openTestLog(restarted, { settings: { ...COMPACTING, fileDeleteDelayMs: 0 } })
    await nextTurn()
    expect((await names(restarted, LOG_PATH)).filter((name) => name.endsWith('.deleted'))).toEqual([])
  })

  it('log verify: a compaction stopped at any step -> no damage', async () => {
    await sweepCrashes({
      randomLosses: 0,
      state: () => null,
      async prepare(disk) {
        const { log } = await openTestLog(disk, { settings: { ...COMPACTING, segmentBytes: 150 } })
        await produce(
          log,
          rounds(8).map((pairs, i) => [[`key ${i}`, pairs[0]![1]]]),
        )
        await log.close()
      },
      async run(disk) {
        await compact((await openTestLog(disk, { ...COMPACTED, recoveryPoint: 8 })).log)
      },
      async check(fileSystem) {
        const findings = new VerificationIssueList()
        const { signal } = new AbortController()
        const verified = await verifyLog(
          { fileSystem, cpu, findings, isDirectoryInUse: false, signal, onBatch: () => {} },
          { directory: LOG_PATH, recoveryPoint: 8, journalEndOffset: 0, highWatermark: 8 },
        )
        expect(findings.storedIssues.filter(({ severity }) => severity === 'damage')).toEqual([])
        expect(verified).toMatchObject({ logStartOffset: 0, logEndOffset: 8 })
      },
    })
  })

  it("deletion of a partition: another process reads a segment -> the retry succeeds, with the topic's delay", async () => {
    const disk = memoryDisk()
    const { directory } = await openDirectory(disk)
    await directory.openPartition(P0, CREATE)
    const path = directory.topicDirectories.pathOf(P0)
    const reader = await disk.open(segmentPath(0, 'log', path), 'read')
    await expect(directory.deletePartition(P0)).rejects.toMatchObject({ code: 'EPERM' })
    await reader.close()
    await directory.deletePartition(P0)
    expect(await disk.exists(directoryOf(path))).toBe(false)
  })
})
