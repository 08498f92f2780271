import { describe, expect, it, vi } from 'vitest'
import { silentLog } from '../../../../src/base/log.ts'
import { CHANGED_KEYS_MAX, DirectoryFiles } from '../../../../src/io/storage/directory/directory-files.ts'
import type { DirectoryContext } from '../../../../src/io/storage/files/directory-context.ts'
import { StorageFailure } from '../../../../src/io/storage/files/disk-health.ts'
import type { FileSystem } from '../../../../src/io/storage/files/file-system.ts'
import { sweepCrashes } from '../crash-sweep.ts'
import { names } from '../directory-fixtures.ts'
import { cpu, readFile, writeFile } from '../fixtures.ts'
import { memoryDisk } from '../memory-disk.ts'

const KEYS = Array.from({ length: 2 * CHANGED_KEYS_MAX }, (_, i) => `old/${i}`)

async function openFiles(fileSystem: FileSystem): Promise<DirectoryFiles> {
  const context = { fileSystem, cpu, path: '/data', log: silentLog, failure: new StorageFailure() }
  const files = new DirectoryFiles(context as DirectoryContext, new Map())
  await files.load()
  return files
}

async function withManyLogs(disk: FileSystem): Promise<DirectoryFiles> {
  await disk.makeDirectory('/data')
  await disk.syncDirectory('/')
  const files = await openFiles(disk)
  for (const key of KEYS) files.onLogClosed(key, 7)
  files.setHighWatermarks(new Map(KEYS.map((key) => [key, 7])))
  await files.saveCheckpoints()
  return files
}

async function create(files: DirectoryFiles, key: string): Promise<void> {
  await files.removeFromCheckpoints([key])
  await files.persistLogCreations([key])
}

const stateOf = (files: DirectoryFiles, key: string): string =>
  files.wasLogCreatedHere(key) ? `${files.recoveryPoint(key)}, ${files.highWatermark(key)}` : 'none'

describe('the checkpoints of many logs', () => {
  it('logs come and go one at a time -> the checkpoints are rewritten once for many of them, and a checkpoint leaves no changes', async () => {
    const disk = memoryDisk()
    const files = await withManyLogs(disk)
    const rename = vi.spyOn(disk, 'rename')
    for (const key of KEYS.slice(0, 100)) {
      await create(files, `new-${key}`)
      await files.removeFromCheckpoints([key])
    }
    expect(rename.mock.calls.map(([, path]) => path).filter((path) => !path.endsWith('-changes'))).toEqual([
      '/data/recovery-points',
    ])
    await files.saveCheckpoints()
    expect((await names(disk, '/data')).sort()).toEqual(['high-watermarks', 'recovery-points'])
  })

  it('a crash at any point -> each log is as its last finished step, or the step in progress, has left it', async () => {
    const [gone, fresh] = ['none', '0, undefined']
    const steps: [key: string, step: 'create' | 'delete' | 'checkpoint', state: string][] = [
      ['new/0', 'create', fresh],
      ['new/0', 'delete', gone],
      ['new/0', 'checkpoint', gone],
      ['new/1', 'create', fresh],
      ['old/0', 'delete', gone],
      ['old/1', 'delete', gone],
      ['old/0', 'create', fresh],
    ]
    await sweepCrashes({
      randomLosses: 1,
      prepare: async (disk) => void (await withManyLogs(disk)),
      state: () => new Map([['old/2', ['7, 7']]]),
      async run(disk, allowed) {
        const files = await openFiles(disk)
        await files.saveCheckpoints()
        for (const [key, step, state] of steps) {
          allowed.set(key, [stateOf(files, key), state])
          if (step === 'create') await create(files, key)
          else await (step === 'delete' ? files.removeFromCheckpoints([key]) : files.saveCheckpoints())
          allowed.set(key, [state])
        }
      },
      async check(disk, allowed) {
        const files = await openFiles(disk)
        for (const [key, states] of allowed) expect(states, key).toContain(stateOf(files, key))
      },
    })
  })

  it('a deleted log is created again after a restart -> a release that ignores the changes finds none of its old offsets', async () => {
    const disk = memoryDisk()
    await (await withManyLogs(disk)).removeFromCheckpoints(['old/0'])
    await create(await openFiles(disk), 'old/0')
    for (const name of await names(disk, '/data'))
      if (name.endsWith('-changes')) await disk.remove(`/data/${name}`)
    const files = await openFiles(disk)
    expect([files.recoveryPoint('old/0'), files.highWatermark('old/0')]).toEqual([0, undefined])
  })

  it('such a release has rewritten the checkpoint -> the changes no longer count', async () => {
    const disk = memoryDisk()
    const files = await withManyLogs(disk)
    await files.removeFromCheckpoints(['old/0'])
    const changes = await readFile(disk, '/data/recovery-points-changes')
    files.onLogClosed('old/0', 9)
    await files.saveCheckpoints()
    await writeFile(disk, '/data/recovery-points-changes', changes)
    expect((await openFiles(disk)).recoveryPoint('old/0')).toBe(9)
  })
})
