import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { seededRandom } from '../../src/base/random.ts'
import { StorageFailure } from '../../src/io/storage/files/disk-health.ts'
import { guardFileSystemFsyncs } from '../../src/io/storage/files/fsync-guarded-file-system.ts'
import { MemoryFileSystem } from '../../src/io/storage/files/memory-file-system.ts'
import { NodeFileSystem } from '../../src/io/storage/files/node-file-system.ts'
import { HEALTHY_DISK, SimulatedDisk } from '../../src/testing/simulation/simulated-disk.ts'
import { fileSystemContract } from './file-system-contract.ts'

fileSystemContract('memory', async () => {
  const fileSystem = new MemoryFileSystem()
  await fileSystem.makeDirectory('/data')
  return { fileSystem, directory: '/data' }
})

fileSystemContract(
  'node',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'vltava-files-'))
    onTestFinished(() => rm(directory, { recursive: true, force: true }))
    return { fileSystem: new NodeFileSystem(), directory }
  },
  { isReal: true, isWindows: process.platform === 'win32' },
)

fileSystemContract(
  "memory, with Windows's rules",
  async () => {
    const fileSystem = new MemoryFileSystem({ rules: 'windows' })
    await fileSystem.makeDirectory('/data')
    return { fileSystem, directory: '/data' }
  },
  { isWindows: true },
)

fileSystemContract('memory, guarded', async () => {
  const fileSystem = guardFileSystemFsyncs(new MemoryFileSystem(), new StorageFailure(), 1)
  await fileSystem.makeDirectory('/data')
  return { fileSystem, directory: '/data' }
})

fileSystemContract('memory, with room for little more', async () => {
  const fileSystem = new MemoryFileSystem()
  fileSystem.capacityBytes = 16 * 1024 * 1024
  await fileSystem.makeDirectory('/data')
  return { fileSystem, directory: '/data' }
})

fileSystemContract('simulated disk', async () => {
  const disk = new SimulatedDisk({
    random: seededRandom(1),
    speed: { syncMs: 1, otherMs: 0.1 },
    onEvent: () => {},
    onFault: () => {},
  })
  disk.faults = HEALTHY_DISK
  await disk.fileSystem.makeDirectory('/data')
  return { fileSystem: disk.fileSystem, directory: '/data' }
})
