import { beforeEach, describe, expect, it } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { StorageFailure } from '../../../../src/io/storage/files/disk-health.ts'
import { FilePool, SegmentRemovedError } from '../../../../src/io/storage/files/file-pool.ts'
import { posixError } from '../../../../src/io/storage/files/file-system.ts'
import { guardFileSystemFsyncs } from '../../../../src/io/storage/files/fsync-guarded-file-system.ts'
import type { MemoryFileSystem } from '../../../../src/io/storage/files/memory-file-system.ts'
import { memoryDisk } from '../memory-disk.ts'

const OPEN_FILES_MAX = 3

let isSyncFailing: boolean
let disk: MemoryFileSystem
let failure: StorageFailure
let files: FilePool

beforeEach(() => {
  isSyncFailing = false
  disk = memoryDisk({
    onOperation: ({ kind, path }) => (isSyncFailing && kind === 'sync' ? posixError('EIO', path) : undefined),
  })
  disk.descriptorsMax = OPEN_FILES_MAX
  failure = new StorageFailure()
  const fileSystem = guardFileSystemFsyncs(disk, failure, 2)
  files = new FilePool(fileSystem, OPEN_FILES_MAX, silentLog)
})

function bytes(value: number): Uint8Array {
  return new Uint8Array(4).fill(value)
}

describe('pooled files', () => {
  it('STO-17: many more files than descriptors, all written and read at once -> each has what was written to it', async () => {
    const opened = await Promise.all(Array.from({ length: 50 }, (_, i) => files.open(`/${i}`, 'create')))
    for (let round = 0; round < 3; round++) {
      await Promise.all(opened.map((file, i) => file.write([bytes(i + round)], 4 * round)))
      await Promise.all(opened.map((file) => file.sync()))
    }
    expect(disk.openDescriptors).toBeLessThanOrEqual(OPEN_FILES_MAX)
    const found = await Promise.all(
      opened.map(async (file) => {
        const target = new Uint8Array(12)
        await file.read(target, 0)
        return [target[0], target[4], target[8]]
      }),
    )
    expect(found).toEqual(opened.map((_, i) => [i, i + 1, i + 2]))
    await Promise.all(opened.map((file) => file.close()))
    expect(disk.openDescriptors).toBe(0)
  })

  it('STO-12: a file loses its descriptor -> what was written to it is synced before', async () => {
    const file = await files.open('/a', 'create')
    await file.write([bytes(1)], 0)
    expect(disk.isDurable('/a', { start: 0, end: 4 })).toBe(false)
    for (let i = 0; i < OPEN_FILES_MAX; i++) await files.open(`/${i}`, 'create')
    expect(disk.isDurable('/a', { start: 0, end: 4 })).toBe(true)
  })

  it('STO-12: that sync fails -> the directory has failed, and a later sync does not hide it', async () => {
    const file = await files.open('/a', 'create')
    await file.write([bytes(1)], 0)
    isSyncFailing = true
    for (let i = 0; i < OPEN_FILES_MAX; i++) await files.open(`/${i}`, 'create')
    isSyncFailing = false
    expect(failure.hasFailed).toBe(true)
    await expect(file.sync()).rejects.toMatchObject({ code: 'EIO' })
    await expect(file.read(new Uint8Array(4), 0)).rejects.toMatchObject({ code: 'EIO' })
  })

  it('a sync while the file has no descriptor -> done, as everything is synced, and no file is opened', async () => {
    const file = await files.open('/a', 'create')
    await file.write([bytes(1)], 0)
    for (let i = 0; i < OPEN_FILES_MAX; i++) await files.open(`/${i}`, 'create')
    disk.descriptorsMax = 0
    let isStarted = false
    await file.syncWithConcurrencyLimit(() => {
      isStarted = true
    })
    expect(isStarted).toBe(true)
  })

  it('a file is held -> it keeps its descriptor, even when other files need one', async () => {
    const file = await files.open('/a', 'create')
    await file.withDescriptorHeld(async () => {
      for (let i = 0; i < 2 * OPEN_FILES_MAX; i++) await files.open(`/${i}`, 'create')
      disk.descriptorsMax = 0
      expect(await file.write([bytes(1)], 0)).toBe(4)
    })
  })

  it('its name may belong to another file now -> it is not opened again', async () => {
    const owner = { isRemovedFromLog: false }
    const file = await files.open('/a', 'create', owner)
    for (let i = 0; i < OPEN_FILES_MAX; i++) await files.open(`/${i}`, 'create')
    owner.isRemovedFromLog = true
    await disk.rename('/0', '/a')
    await expect(file.read(new Uint8Array(4), 0)).rejects.toBeInstanceOf(SegmentRemovedError)
  })

  it('unused files -> closed at the second look, but for those that are not synced', async () => {
    const [unused, used, unsynced] = [
      await files.open('/a', 'create'),
      await files.open('/b', 'create'),
      await files.open('/c', 'create'),
    ]
    await unsynced!.write([bytes(1)], 0)
    await files.closeUnused()
    expect(disk.openDescriptors).toBe(3)
    await used!.size()
    await files.closeUnused()
    expect(disk.openDescriptors).toBe(2)
    expect(await unused!.size()).toBe(0)
  })

  it('STO-17: others took all descriptors -> unused files make room; without any, EMFILE, and no disk has failed', async () => {
    const file = await files.open('/a', 'create')
    disk.descriptorsMax = 1
    await files.syncDirectory('/')
    expect(await files.list('/')).toHaveLength(1)
    expect(await file.size()).toBe(0)
    disk.descriptorsMax = 0
    await expect(files.syncDirectory('/')).rejects.toMatchObject({ code: 'EMFILE' })
    expect(failure.hasFailed).toBe(false)
  })
})
