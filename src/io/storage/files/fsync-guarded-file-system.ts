// Wraps the file system of a data directory: limits concurrent fsyncs, and marks the directory as failed if an fsync fails.
import { assert } from '../../../base/assert.ts'
import type { StorageFailure } from './disk-health.ts'
import { type FileHandle, type FileSystem, isOutOfDescriptors, type OpenMode } from './file-system.ts'

export interface FsyncGuardedFileHandle extends FileHandle {
  /** `onStart` is called when the fsync starts; the fsync covers everything written by then. */
  syncWithConcurrencyLimit(onStart: () => void): Promise<void>
}

export interface FsyncGuardedFileSystem extends FileSystem {
  open(path: string, mode: OpenMode): Promise<FsyncGuardedFileHandle>
}

/** The first failed fsync marks `failure`, and no fsync runs after that. */
export function guardFileSystemFsyncs(
  fileSystem: FileSystem,
  failure: StorageFailure,
  flushesMax: number,
): FsyncGuardedFileSystem {
  const limiter = new FlushLimiter(flushesMax)
  const guardedSync = (sync: () => Promise<void>): Promise<void> =>
    limiter.run(async () => {
      failure.throwIfFailed()
      try {
        await sync()
      } catch (error) {
        // EMFILE and ENFILE mean that the directory fsync never started, so it can be retried.
        if (!isOutOfDescriptors(error)) failure.markFailed(error)
        throw error
      }
    })
  return {
    async open(path, mode) {
      return guardHandleFsyncs(await fileSystem.open(path, mode), guardedSync)
    },
    list: (directory) => fileSystem.list(directory),
    exists: (path) => fileSystem.exists(path),
    link: (path, newPath) => fileSystem.link(path, newPath),
    rename: (path, newPath) => fileSystem.rename(path, newPath),
    remove: (path) => fileSystem.remove(path),
    makeDirectory: (path) => fileSystem.makeDirectory(path),
    removeDirectory: (path) => fileSystem.removeDirectory(path),
    syncDirectory: (path) => guardedSync(() => fileSystem.syncDirectory(path)),
    space: (path) => fileSystem.space(path),
  }
}

function guardHandleFsyncs(
  handle: FileHandle,
  guardedSync: (sync: () => Promise<void>) => Promise<void>,
): FsyncGuardedFileHandle {
  return {
    read: (target, position, isLookup) => handle.read(target, position, isLookup),
    write: (parts, position) => handle.write(parts, position),
    sync: () => guardedSync(() => handle.sync()),
    syncWithConcurrencyLimit: (onStart) =>
      guardedSync(() => {
        onStart()
        return handle.sync()
      }),
    truncate: (sizeBytes) => handle.truncate(sizeBytes),
    size: () => handle.size(),
    close: () => handle.close(),
  }
}

/**
 * A FIFO semaphore for the fsyncs of one data directory. Each fsync occupies a libuv pool thread, for seconds if the disk stalls;
 * reads, DNS and compression need the other threads (STO-18).
 */
class FlushLimiter {
  readonly #concurrentFsyncsMax: number
  readonly #permitWaiters: (() => void)[] = []
  #runningFsyncCount = 0

  /** The limit should be less than UV_THREADPOOL_SIZE (4 unless set). */
  constructor(concurrentFsyncsMax: number) {
    assert(concurrentFsyncsMax >= 1, `at least one fsync must be able to run, got ${concurrentFsyncsMax}`)
    this.#concurrentFsyncsMax = concurrentFsyncsMax
  }

  async run(flush: () => Promise<void>): Promise<void> {
    if (this.#runningFsyncCount < this.#concurrentFsyncsMax) this.#runningFsyncCount++
    else await new Promise<void>((resolve) => this.#permitWaiters.push(resolve))
    try {
      await flush()
    } finally {
      // Hand the permit directly to the next waiter, so that no newer call can overtake it.
      const next = this.#permitWaiters.shift()
      if (next === undefined) this.#runningFsyncCount--
      else next()
    }
  }
}
