import {
  MemoryFileSystem,
  type MemoryFileSystemOptions,
} from '../../../src/io/storage/files/memory-file-system.ts'

/** The disk of the storage tests. Windows's rules only add refusals to those of POSIX, so one run covers both. */
export function memoryDisk(options: MemoryFileSystemOptions = {}): MemoryFileSystem {
  return new MemoryFileSystem({ rules: 'windows', ...options })
}
