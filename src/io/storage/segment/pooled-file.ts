// A broker can have more segment files than file descriptors. So a file only appears open to its users: while it is idle, the FilePool may
// *evict* it, which fsyncs it and closes its descriptor. The next call opens it again.
import type { OpenMode } from '../files/file-system.ts'
import type { FsyncGuardedFileHandle } from '../files/fsync-guarded-file-system.ts'

/** The owner of a file whose path may be reused for another file while it is open. */
export interface FileOwner {
  /** Once true, the file is not reopened: calls that would need a descriptor reject with SegmentRemovedError. */
  readonly isRemovedFromLog: boolean
}

export interface DescriptorPool {
  /** Opens a file, waiting if the pool is exhausted. */
  acquire(path: string, mode: OpenMode): Promise<FsyncGuardedFileHandle>
  release(handle: FsyncGuardedFileHandle): Promise<void>
  /** Removes the file from the eviction candidates, because it is in use or has no descriptor. */
  markBusy(file: PooledFile): void
  /** Lets the pool close the file's descriptor. Returns the number of `closeUnused` calls so far, which measures idle time. */
  markIdle(file: PooledFile): number
}

/** Holds a descriptor while any call is in flight, and keeps it afterwards until the pool reclaims it. */
export class PooledFile implements FsyncGuardedFileHandle {
  readonly #pool: DescriptorPool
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

  constructor(pool: DescriptorPool, file: { readonly path: string; readonly owner: FileOwner }) {
    this.#pool = pool
    this.#path = file.path
    this.#owner = file.owner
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
      if (this.#isClosed) throw Object.assign(new Error('EBADF: the file is closed'), { code: 'EBADF' })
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
