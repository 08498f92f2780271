// Limits the open descriptors of a data directory, however many partitions it has. Callers see files that stay open, but an idle
// file may lose its descriptor and is reopened on its next use, like PostgreSQL's virtual file descriptors.
//
// A file is fsynced before it loses its descriptor, because the kernel reports a failed writeback only to descriptors that were
// open at the time (STO-12). So a file without a descriptor has nothing to sync.
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { Log } from '../../../base/log.ts'
import { isOutOfDescriptors, type OpenMode } from '../files/file-system.ts'
import type { FsyncGuardedFileHandle, FsyncGuardedFileSystem } from '../files/fsync-guarded-file-system.ts'
import { type DescriptorPool, type FileOwner, PooledFile } from './pooled-file.ts'

export interface PooledFileSystem extends FsyncGuardedFileSystem {
  /**
   * @param owner tells whether the file has left its log, and so must not be reopened by its path. It is required for a file that may be
   * renamed, removed or replaced before it is closed.
   */
  open(path: string, mode: OpenMode, owner?: FileOwner): Promise<PooledFile>
  /** Closes the descriptors that have been idle since the previous call. */
  closeUnused(): Promise<void>
}

interface FilePoolOptions {
  readonly fileSystem: FsyncGuardedFileSystem
  readonly openFilesMax: number
  readonly log: Log
}

export class FilePool implements PooledFileSystem, DescriptorPool {
  readonly #options: FilePoolOptions
  /** Idle open files, least recently used first. */
  readonly #idleFiles = new Set<PooledFile>()
  readonly #descriptorWaiters: Deferred<void>[] = []
  #openDescriptorCount = 0
  #closeUnusedPassCount = 0

  constructor(options: FilePoolOptions) {
    this.#options = options
  }

  async open(path: string, mode: OpenMode, owner: FileOwner = PERMANENT_FILE_OWNER): Promise<PooledFile> {
    const file = new PooledFile(this, { path, owner })
    await file.open(mode)
    return file
  }

  async closeUnused(): Promise<void> {
    const { log } = this.#options
    let closed = 0
    for (const file of this.#idleFiles) {
      if (file.closeUnusedCountWhenIdle >= this.#closeUnusedPassCount) break
      // Keep an unsynced file open: closing it would force an fsync earlier than the flush config asks for.
      if (!file.isSynced) continue
      await file.evict()
      closed++
    }
    if (closed > 0) log.debug('unused-files-closed', { closed, open: this.#openDescriptorCount })
    this.#closeUnusedPassCount++
  }

  async acquire(path: string, mode: OpenMode): Promise<FsyncGuardedFileHandle> {
    while (this.#openDescriptorCount >= this.#options.openFilesMax) await this.#freeDescriptor()
    this.#openDescriptorCount++
    try {
      return await this.#retryIfOutOfDescriptors(() => this.#options.fileSystem.open(path, mode))
    } catch (error) {
      this.#onDescriptorClosed()
      throw error
    }
  }

  async release(handle: FsyncGuardedFileHandle): Promise<void> {
    try {
      await handle.close()
    } finally {
      this.#onDescriptorClosed()
    }
  }

  markBusy(file: PooledFile): void {
    this.#idleFiles.delete(file)
  }

  /** Returns how often `closeUnused` has run. The file keeps that number, by which a later run sees how long it has been idle. */
  markIdle(file: PooledFile): number {
    this.#idleFiles.add(file)
    this.#descriptorWaiters.shift()?.resolve()
    return this.#closeUnusedPassCount
  }

  list(directory: string) {
    return this.#retryIfOutOfDescriptors(() => this.#options.fileSystem.list(directory))
  }

  syncDirectory(path: string) {
    return this.#retryIfOutOfDescriptors(() => this.#options.fileSystem.syncDirectory(path))
  }

  exists(path: string) {
    return this.#options.fileSystem.exists(path)
  }

  link(path: string, newPath: string) {
    return this.#options.fileSystem.link(path, newPath)
  }

  rename(path: string, newPath: string) {
    return this.#options.fileSystem.rename(path, newPath)
  }

  remove(path: string) {
    return this.#options.fileSystem.remove(path)
  }

  makeDirectory(path: string) {
    return this.#options.fileSystem.makeDirectory(path)
  }

  removeDirectory(path: string) {
    return this.#options.fileSystem.removeDirectory(path)
  }

  space(path: string) {
    return this.#options.fileSystem.space(path)
  }

  #onDescriptorClosed(): void {
    this.#openDescriptorCount--
    this.#descriptorWaiters.shift()?.resolve()
  }

  /** Closes an idle file, or waits until one becomes idle or is closed. Every file operation ends, so this cannot deadlock. */
  async #freeDescriptor(): Promise<void> {
    const [oldest] = this.#idleFiles
    if (oldest !== undefined) return oldest.evict()
    const waiter = deferred<void>()
    this.#descriptorWaiters.push(waiter)
    return waiter.promise
  }

  /** Retries the call after EMFILE or ENFILE, closing one idle file each time. */
  async #retryIfOutOfDescriptors<T>(call: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await call()
      } catch (error) {
        const [oldest] = this.#idleFiles
        if (!isOutOfDescriptors(error) || oldest === undefined) throw error
        await oldest.evict()
      }
    }
  }
}

const PERMANENT_FILE_OWNER: FileOwner = { isRemovedFromLog: false }
