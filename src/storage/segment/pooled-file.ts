// A file that appears open to its users, although the FilePool may close its descriptor while it is idle.
import type { OpenMode } from '../files/file-system.ts'
import type { GuardedFileHandle } from '../files/guarded-file-system.ts'

/** The owner of a file whose path may be reused for another file while it is open. */
export interface FileOwner {
  /** Once true, the file is not reopened: calls that would need a descriptor reject with SegmentRetiredError. */
  readonly isRetired: boolean
}

/** The FilePool as seen by its files. */
export interface Descriptors {
  /** Opens a file, waiting if the pool is exhausted. */
  take(path: string, mode: OpenMode): Promise<GuardedFileHandle>
  /** Closes a handle returned by `acquire`. */
  give(handle: GuardedFileHandle): Promise<void>
  /** Removes the file from the eviction candidates, because it is in use or has no descriptor. */
  used(file: PooledFile): void
  /** Makes the file an eviction candidate. @returns the number of `closeUnused` calls so far. */
  released(file: PooledFile): number
}

/** Holds a descriptor while any call is in flight, and keeps it afterwards until the pool reclaims it. */
export class PooledFile implements GuardedFileHandle {
  readonly #pool: Descriptors
  readonly #path: string
  readonly #owner: FileOwner
  /** The mode for reopening the file. */
  #mode: OpenMode = 'read'
  /** null while the file has no descriptor. */
  #handle: GuardedFileHandle | null = null
  /** The open or close in flight. */
  #change: Promise<void> | null = null
  /** The number of calls in flight. */
  #users = 0
  /** The number of completed writes and truncations. */
  #writes = 0
  /** How many of `#writes` have been fsynced. */
  #synced = 0
  /** The error of a failed fsync at eviction: written bytes may be lost, so every later call rethrows it. */
  #failure: { readonly error: unknown } | null = null
  #isClosed = false
  /** The pool's count of `closeUnused` calls when this file became idle. */
  unusedSince = 0

  constructor(pool: Descriptors, file: { readonly path: string; readonly owner: FileOwner }) {
    this.#pool = pool
    this.#path = file.path
    this.#owner = file.owner
  }

  get isSynced(): boolean {
    return this.#synced === this.#writes
  }

  async open(mode: OpenMode): Promise<void> {
    this.#mode = mode
    await this.hold(async () => {})
    // Reopening must not recreate a file that was removed meanwhile.
    if (mode === 'create') this.#mode = 'read-write'
  }

  /**
   * Pins the descriptor until `work` settles, so that it cannot fail midway for lack of one.
   * @throws errors of opening the file, before `work` starts.
   */
  hold<T>(work: () => Promise<T>): Promise<T> {
    return this.#use(work)
  }

  read(target: Uint8Array, position: number): Promise<number> {
    return this.#use((handle) => handle.read(target, position))
  }

  write(parts: readonly Uint8Array[], position: number): Promise<number> {
    return this.#use((handle) => handle.write(parts, position).finally(() => this.#writes++))
  }

  truncate(sizeBytes: number): Promise<void> {
    return this.#use((handle) => handle.truncate(sizeBytes).finally(() => this.#writes++))
  }

  size(): Promise<number> {
    return this.#use((handle) => handle.size())
  }

  sync(): Promise<void> {
    return this.syncInTurn(() => {})
  }

  async syncInTurn(onStart: () => void): Promise<void> {
    this.#begin()
    try {
      await this.settled()
      if (this.#failure !== null) throw this.#failure.error
      // The file was synced before it lost its descriptor.
      if (this.#handle === null) onStart()
      else await this.#sync(this.#handle, onStart)
    } finally {
      this.#end()
    }
  }

  /** Resolves when the file is neither being opened nor closed. */
  async settled(): Promise<void> {
    while (this.#change !== null) {
      try {
        await this.#change
      } catch {
        // The next use of the file reports the error.
      }
    }
  }

  /** Fsyncs an idle file and closes its descriptor. Called by the pool; never rejects. */
  shut(): Promise<void> {
    const handle = this.#handle!
    this.#handle = null
    this.#pool.used(this)
    return this.#changing(this.#shut(handle))
  }

  /** Closes the file permanently, without an fsync. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.settled()
    const handle = this.#handle
    this.#handle = null
    this.#pool.used(this)
    if (handle !== null) await this.#pool.give(handle)
  }

  async #use<T>(work: (handle: GuardedFileHandle) => Promise<T>): Promise<T> {
    this.#begin()
    try {
      return await work(this.#handle ?? (await this.#opened()))
    } finally {
      this.#end()
    }
  }

  #begin(): void {
    if (this.#users++ === 0) this.#pool.used(this)
  }

  #end(): void {
    if (--this.#users === 0 && this.#handle !== null) this.unusedSince = this.#pool.released(this)
  }

  async #opened(): Promise<GuardedFileHandle> {
    while (this.#handle === null) {
      if (this.#failure !== null) throw this.#failure.error
      if (this.#isClosed) throw Object.assign(new Error('EBADF: the file is closed'), { code: 'EBADF' })
      if (this.#owner.isRetired) throw new SegmentRetiredError(this.#path)
      await (this.#change ?? this.#changing(this.#open()))
    }
    return this.#handle
  }

  async #open(): Promise<void> {
    this.#handle = await this.#pool.take(this.#path, this.#mode)
  }

  async #shut(handle: GuardedFileHandle): Promise<void> {
    try {
      if (!this.isSynced) await this.#sync(handle, () => {})
    } catch (error) {
      this.#failure = { error }
    }
    try {
      await this.#pool.give(handle)
    } catch {
      // Everything is synced, so a failed close loses nothing.
    }
  }

  async #sync(handle: GuardedFileHandle, onStart: () => void): Promise<void> {
    let covered = this.#synced
    await handle.syncInTurn(() => {
      covered = this.#writes
      onStart()
    })
    this.#synced = Math.max(this.#synced, covered)
  }

  #changing(change: Promise<void>): Promise<void> {
    const ended = change.finally(() => {
      this.#change = null
    })
    this.#change = ended
    return ended
  }
}

/**
 * The segment was deleted, truncated or replaced by compaction, or the log was closed. The reader retries with the current
 * segments.
 */
export class SegmentRetiredError extends Error {
  override readonly name = 'SegmentRetiredError'

  constructor(path: string) {
    super(`The segment ${path} has left the log.`)
  }
}
