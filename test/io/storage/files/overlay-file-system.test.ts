import { expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import {
  type FileSystem,
  fileErrorCodeOf,
  readSmallFile,
  writeFully,
} from '../../../../src/io/storage/files/file-system.ts'
import { OverlayFileSystem } from '../../../../src/io/storage/files/file-system-views.ts'
import { memoryDisk } from '../memory-disk.ts'

const PATHS = ['/d/a', '/d/b', '/d/c']

/** Applies random operations, and returns the error of each. */
async function change(fileSystem: FileSystem, seed: number): Promise<unknown[]> {
  const random = seededRandom(seed)
  const errors: unknown[] = []
  for (let step = 0; step < 25; step++) {
    const [index, kind, position] = [random.below(3), random.below(8), random.below(10_000)]
    const [path, other] = [PATHS[index]!, PATHS[(index + 1) % 3]!]
    const bytes = new Uint8Array(1 + random.below(6_000)).fill(random.below(3))
    const run = async (): Promise<void> => {
      if (kind === 0) return await fileSystem.remove(path)
      if (kind === 1) return await fileSystem.rename(path, other)
      const handle = await fileSystem.open(path, kind === 2 ? 'read-write' : 'create')
      await (kind === 3 ? handle.truncate(position) : writeFully(handle, [bytes], position))
      await handle.close()
    }
    errors.push(await run().catch(fileErrorCodeOf))
  }
  return errors
}

async function filled(seed: number): Promise<FileSystem> {
  const fileSystem = memoryDisk()
  await fileSystem.makeDirectory('/d')
  await change(fileSystem, -seed)
  return fileSystem
}

async function contents(fileSystem: FileSystem): Promise<unknown[]> {
  const files = await Promise.all(PATHS.map((path) => readSmallFile(fileSystem, path)))
  return [await fileSystem.list('/d'), ...files.map((bytes) => bytes?.join(''))]
}

it('an overlay: random changes -> it reads as a changed copy does, and the real files stay', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const [base, copy] = [await filled(seed), await filled(seed)]
    const before = await contents(base)
    const overlay = new OverlayFileSystem(base)
    expect(await change(overlay, seed)).toEqual(await change(copy, seed))
    expect(await contents(overlay)).toEqual(await contents(copy))
    expect(await contents(base)).toEqual(before)
  }
})
