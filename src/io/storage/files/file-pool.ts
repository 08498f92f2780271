// Limits the open descriptors of a data directory, however many partitions it has. Callers see files that stay open, but an idle
// file may be *evicted*: it loses its descriptor and is reopened on its next use, like PostgreSQL's virtual file descriptors.
//
// A file is fsynced before it loses its descriptor, because the kernel reports a failed writeback only to descriptors that were
// open at the time (STO-12). So a file without a descriptor has nothing to sync.
//
// The pool wraps an `FsyncGuardedFileSystem`, which limits concurrent fsyncs, and marks the data directory as failed if an fsync fails.
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import type { Log } from '../../../base/log.ts'
import { isOutOfDescriptors, type OpenMode, posixError } from './file-system.ts'
import type { FsyncGuardedFileHandle, FsyncGuardedFileSystem } from './fsync-guarded-file-system.ts'

export class FilePool implements FsyncGuardedFileSystem {
  readonly #fileSystem: FsyncGuardedFileSystem
  readonly #openFilesMax: number
  readonly #log: Log
  /** Idle open files, least recently used first. */
  readonly #idleFiles = new Set<PooledFile>()
  readonly #descriptorWaiters: Deferred<void>[] = []
  #openDescriptorCount = 0
  #closeUnusedPassCount = 0

  constructor(fileSystem: FsyncGuardedFileSystem, openFilesMax: number, log: Log) {
    this.#fileSystem = fileSystem
    this.#openFilesMax = openFilesMax
    this.#log = log
  }

  /**
   * @param owner tells whether the file has left its log, and so must not be reopened by its path. It is required for a file that may be
   * renamed, removed or replaced before it is closed.
   */
  async open(path: string, mode: OpenMode, owner: FileOwner = PERMANENT_FILE_OWNER): Promise<PooledFile> {
    const file = new PooledFile(this, path, owner)
    await file.open(mode)
    return file
  }

  /** Closes the descriptors of synced files that have been idle since before the previous call. */
  async closeUnused(): Promise<void> {
    let closed = 0
    for (const file of this.#idleFiles) {
      if (file.closeUnusedCountWhenIdle >= this.#closeUnusedPassCount) break
      // Keep an unsynced file open: closing it would force an fsync earlier than the flush config asks for.
      if (!file.isSynced) continue
      await file.evict()
      closed++
    }
    if (closed > 0) this.#log.debug('unused-files-closed', { closed, open: this.#openDescriptorCount })
    this.#closeUnusedPassCount++
  }

  /** Opens a file, waiting if the pool is exhausted. */
  async acquire(path: string, mode: OpenMode): Promise<FsyncGuardedFileHandle> {
    while (this.#openDescriptorCount >= this.#openFilesMax) await this.#freeDescriptor()
    this.#openDescriptorCount++
    try {
      return await this.#retryIfOutOfDescriptors(() => this.#fileSystem.open(path, mode))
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

  /** Removes the file from the eviction candidates, because it is in use or has no descriptor. */
  markBusy(file: PooledFile): void {
    this.#idleFiles.delete(file)
  }

  /** Lets the pool close the file's descriptor. Returns the value for its `closeUnusedCountWhenIdle`. */
  markIdle(file: PooledFile): number {
    this.#idleFiles.add(file)
    this.#descriptorWaiters.shift()?.resolve()
    return this.#closeUnusedPassCount
  }

  list(directory: string) {
    return this.#retryIfOutOfDescriptors(() => this.#fileSystem.list(directory))
  }

  syncDirectory(path: string) {
    return this.#retryIfOutOfDescriptors(() => this.#fileSystem.syncDirectory(path))
  }

  exists(path: string) {
    return this.#fileSystem.exists(path)
  }

  link(path: string, newPath: string) {
    return this.#fileSystem.link(path, newPath)
  }

  rename(path: string, newPath: string) {
    return this.#fileSystem.rename(path, newPath)
  }

  remove(path: string) {
    return this.#fileSystem.remove(path)
  }

  makeDirectory(path: string) {
    return this.#fileSystem.makeDirectory(path)
  }

  removeDirectory(path: string) {
    return this.#fileSystem.removeDirectory(path)
  }

  space(path: string) {
    return this.#fileSystem.space(path)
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

/** The owner of a file whose path may be reused for another file while it is open. */
export interface FileOwner {
  /** Once true, the file is not reopened: calls that would need a descriptor reject with SegmentRemovedError. */
  readonly isRemovedFromLog: boolean
}

/** Holds a descriptor while any call is in flight, and keeps it afterwards until the pool reclaims it. */
export class PooledFile implements FsyncGuardedFileHandle {
  readonly #pool: FilePool
  readonly #path: string
  readonly #owner: FileOwner
  #mode: OpenMode = 'read'
  #handle: FsyncGuardedFileHandle | null = null
  #pendingOpenOrClose: Promise<void> | null = null
  #callsInFlight = 0
  #completedWriteCount = 0
  /** How many of the completed writes and truncations have been fsynced. */
  #syncedWriteCount = 0
  /** The error of a failed fsync at eviction: written bytes may be lost, so every later call rethrows it. */
  #evictionSyncFailure: { readonly error: unknown } | null = null
  #isClosed = false
  /** How often the pool's `closeUnused` had run when this file became idle. The pool's count minus this is the idle time. */
  closeUnusedCountWhenIdle = 0

  constructor(pool: FilePool, path: string, owner: FileOwner) {
    this.#pool = pool
    this.#path = path
    this.#owner = owner
  }

  get isSynced(): boolean {
    return this.#syncedWriteCount === this.#completedWriteCount
  }

  async open(mode: OpenMode): Promise<void> {
    this.#mode = mode
    await this.withDescriptorHeld(async () => {})
    // Reopening must not recreate a file that was removed meanwhile.
    if (mode === 'create') this.#mode = 'read-write'
  }

  /** Pins the descriptor until `work` settles, so that `work` cannot fail midway for lack of one. */
  withDescriptorHeld<T>(work: () => Promise<T>): Promise<T> {
    return this.#withOpenHandle(work)
  }

  read(target: Uint8Array, position: number, isLookup?: boolean): Promise<number> {
    return this.#withOpenHandle((handle) => handle.read(target, position, isLookup))
  }

  write(parts: readonly Uint8Array[], position: number): Promise<number> {
    return this.#withOpenHandle((handle) =>
      handle.write(parts, position).finally(() => this.#completedWriteCount++),
    )
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#withOpenHandle((handle) =>
      handle.truncate(sizeBytes).finally(() => this.#completedWriteCount++),
    )
  }

  size(): Promise<number> {
    return this.#withOpenHandle((handle) => handle.size())
  }

  sync(): Promise<void> {
    return this.syncWithConcurrencyLimit(() => {})
  }

  /** The fsync may have to wait for its turn. `onStart` is called when it starts, and it covers everything written by then. */
  async syncWithConcurrencyLimit(onStart: () => void): Promise<void> {
    this.#beginCall()
    try {
      await this.waitForOpenOrClose()
      if (this.#evictionSyncFailure !== null) throw this.#evictionSyncFailure.error
      // A file without a descriptor needs no fsync: the pool synced it before closing it.
      if (this.#handle === null) onStart()
      else await this.#sync(this.#handle, onStart)
    } finally {
      this.#endCall()
    }
  }

  async waitForOpenOrClose(): Promise<void> {
    while (this.#pendingOpenOrClose !== null) {
      try {
        await this.#pendingOpenOrClose
      } catch {
        // Ignore a failed open or close here: the next use of the file reports it.
      }
    }
  }

  /** Fsyncs an idle file and closes its descriptor. Called by the pool; never rejects. */
  evict(): Promise<void> {
    const handle = this.#handle!
    this.#handle = null
    this.#pool.markBusy(this)
    return this.#trackOpenOrClose(this.#syncAndClose(handle))
  }

  /** Closes the file permanently, without an fsync. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.waitForOpenOrClose()
    const handle = this.#handle
    this.#handle = null
    this.#pool.markBusy(this)
    if (handle !== null) await this.#pool.release(handle)
  }

  async #withOpenHandle<T>(work: (handle: FsyncGuardedFileHandle) => Promise<T>): Promise<T> {
    this.#beginCall()
    try {
      return await work(this.#handle ?? (await this.#ensureOpen()))
    } finally {
      this.#endCall()
    }
  }

  #beginCall(): void {
    if (this.#callsInFlight++ === 0) this.#pool.markBusy(this)
  }

  #endCall(): void {
    if (--this.#callsInFlight === 0 && this.#handle !== null)
      this.closeUnusedCountWhenIdle = this.#pool.markIdle(this)
  }

  async #ensureOpen(): Promise<FsyncGuardedFileHandle> {
    while (this.#handle === null) {
      if (this.#evictionSyncFailure !== null) throw this.#evictionSyncFailure.error
      if (this.#isClosed) throw posixError('EBADF', 'the file is closed')
      if (this.#owner.isRemovedFromLog) throw new SegmentRemovedError(this.#path)
      await (this.#pendingOpenOrClose ?? this.#trackOpenOrClose(this.#open()))
    }
    return this.#handle
  }

  async #open(): Promise<void> {
    this.#handle = await this.#pool.acquire(this.#path, this.#mode)
  }

  async #syncAndClose(handle: FsyncGuardedFileHandle): Promise<void> {
    try {
      if (!this.isSynced) await this.#sync(handle, () => {})
    } catch (error) {
      this.#evictionSyncFailure = { error }
    }
    try {
      await this.#pool.release(handle)
    } catch {
      // Everything is synced, so a failed close loses nothing.
    }
  }

  async #sync(handle: FsyncGuardedFileHandle, onStart: () => void): Promise<void> {
    let covered = this.#syncedWriteCount
    await handle.syncWithConcurrencyLimit(() => {
      covered = this.#completedWriteCount
      onStart()
    })
    this.#syncedWriteCount = Math.max(this.#syncedWriteCount, covered)
  }

  #trackOpenOrClose(change: Promise<void>): Promise<void> {
    const ended = change.finally(() => {
      this.#pendingOpenOrClose = null
    })
    this.#pendingOpenOrClose = ended
    return ended
  }
}

/** The segment was deleted, truncated or compacted, or the log was closed. The reader retries with the current segments. */
export class SegmentRemovedError extends Error {
  override readonly name = 'SegmentRemovedError'

  constructor(path: string) {
    super(`The segment ${path} has left the log.`)
  }
}
