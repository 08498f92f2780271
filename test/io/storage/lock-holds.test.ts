// The lock of a data directory on Windows and macOS, where a reused pid looks like the running owner.
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { readLockOwnerPid } from '../../../src/io/storage/directory/lock-owner.ts'
import { type FileHolds, type FileSystem, posixError } from '../../../src/io/storage/files/file-system.ts'
import { OverlayFileSystem, readOnlyFileSystem } from '../../../src/io/storage/files/file-system-views.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { NODE_FILE_HOLDS } from '../../../src/io/storage/files/node-file-holds.ts'
import { sweepCrashes } from './crash-sweep.ts'
import { type OpenedDirectory, openDirectory, PATH } from './directory-fixtures.ts'
import { cpu } from './fixtures.ts'
import { memoryDisk } from './memory-disk.ts'

const EVERY_PID_IN_USE = {
  identity: { bootId: '', pid: 7, startTime: '' },
  descriptorsMax: Number.POSITIVE_INFINITY,
  memoryMaxBytes: Number.POSITIVE_INFINITY,
  isRunning: () => true,
  fail() {},
}

/** The disk after a crash has none of these holds. */
function withHolds(disk: MemoryFileSystem): MemoryFileSystem {
  const held = new Set<string>()
  const holds: FileHolds = {
    hold(path) {
      disk.plant(path, new Uint8Array(0))
      held.add(path)
      return () => held.delete(path)
    },
    isHeld: (path) => (disk.peek(path) === null ? null : held.has(path)),
  }
  return Object.assign(disk, { holds })
}

function start(disk: FileSystem, seed: number, path = PATH): Promise<OpenedDirectory> {
  return openDirectory(disk, { process: EVERY_PID_IN_USE, random: seededRandom(seed), path })
}

function lockNames(disk: MemoryFileSystem): string[] {
  return disk.peekNames(PATH).filter((name) => name.startsWith('lock'))
}

describe('log directory: lock with holds', () => {
  it('STO-22: the owner runs -> others are refused and leave no files, and so is a copy', async () => {
    const disk = withHolds(memoryDisk())
    const { directory } = await start(disk, 1)
    await expect(start(disk, 2)).rejects.toThrow('in use by the process with pid 7')
    for (const name of lockNames(disk)) disk.plant(`/copy/${name}`, disk.peek(`${PATH}/${name}`)!)
    await expect(start(disk, 3, '/copy')).rejects.toThrow('is a copy')
    await directory.close({ cleanBrokerEpoch: null })
    expect(lockNames(disk)).toEqual([])
  })

  it('STO-22: the owner was killed and its pid reused -> offline commands run, and one of several starters wins', async () => {
    const before = withHolds(memoryDisk())
    await start(before, 1)
    const disk = withHolds(before.afterKill())
    const fileSystem = readOnlyFileSystem(disk)
    expect(await readLockOwnerPid({ fileSystem, cpu, process: EVERY_PID_IN_USE }, PATH)).toBeNull()
    await start(new OverlayFileSystem(disk), 2)
    const outcomes = await Promise.allSettled([3, 4, 5].map((seed) => start(disk, seed)))
    expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1)
    expect(lockNames(disk)).toHaveLength(2)
  })

  it('STO-22: the owner is an older release, which holds nothing -> its pid decides', async () => {
    const disk = memoryDisk()
    await start(disk, 1)
    await expect(start(withHolds(disk), 2)).rejects.toThrow('in use')
  })

  it('STO-22: a takeover or a shutdown dies anywhere, and its pid is reused -> the next start succeeds', async () => {
    await sweepCrashes({
      randomLosses: 1,
      state: () => null,
      prepare: async (disk) => void (await start(withHolds(disk), 1)),
      run: async (disk) => (await start(withHolds(disk), 2)).directory.close({ cleanBrokerEpoch: null }),
      async check(disk) {
        const { directory } = await start(withHolds(disk), 3)
        expect(cpu.decodeUtf8(disk.peek(`${PATH}/lock`)!)).toContain(directory.runId)
      },
    })
  })

  it('a volume without hard links -> the error names the cause', async () => {
    const disk = memoryDisk({
      onOperation: ({ kind, path }) => (kind === 'link' ? posixError('EISDIR', path) : undefined),
    })
    await expect(start(disk, 1)).rejects.toThrow('no hard links')
  })
})

const LACKS_FLOCK = process.platform === 'linux' && spawnSync('flock').error !== undefined

it.skipIf(NODE_FILE_HOLDS === undefined || LACKS_FLOCK)(
  'STO-22: a real hold -> lasts until its process is killed',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'vltava-test-holds-'))
    onTestFinished(() => rm(directory, { recursive: true, maxRetries: 5 }))
    const path = join(directory, 'held')
    expect(NODE_FILE_HOLDS!.isHeld(path)).toBeNull()
    const loader = new URL('../../../scripts/register-typescript.mjs', import.meta.url).href
    const source = new URL('../../../src/io/storage/files/node-file-holds.ts', import.meta.url).href
    const program = `import(process.argv[1]).then((holds) => {
    holds.NODE_FILE_HOLDS.hold(process.argv[2])
    process.stdin.resume()
    console.log('held')
  })`
    const child = spawn(process.execPath, ['--import', loader, '--eval', program, source, path])
    onTestFinished(() => void child.kill('SIGKILL'))
    await once(child.stdout, 'readable')
    expect(NODE_FILE_HOLDS!.isHeld(path)).toBe(true)
    child.kill('SIGKILL')
    await once(child, 'exit')
    expect(NODE_FILE_HOLDS!.isHeld(path)).toBe(false)
  },
)
