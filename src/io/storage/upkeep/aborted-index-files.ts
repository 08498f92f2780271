// Writes, reads and removes the `.txnindex` files of one log. They hold the older entries of its index of aborted transactions; the newest
// entries are in memory. The snapshot of the log's producers lists the files with their checksums, so a missing, corrupt or stale file is
// noticed when it is read, and is then rebuilt from the batches (TX-17). That is why no crash can leave the files and the snapshot in a
// harmful order.
import type {
  AbortedIndex,
  AbortedIndexFile,
  AbortedTransaction,
} from '../../../core/log/aborted-transactions.ts'
import type { Offset } from '../../../model/ids.ts'
import type { LogProducers } from '../append/log-producers.ts'
import {
  abortedIndexFile,
  checksumOfAborts,
  encodeAborts,
  readAbortedIndexFile,
} from '../append/transaction-snapshot.ts'
import { removeIfPresent } from '../files/file-io.ts'
import type { LocalLogContext } from '../segment/local-log.ts'

type Entries = readonly AbortedTransaction[]

interface AbortedIndexFilesOptions {
  readonly context: LocalLogContext
  readonly producers: LogProducers
  /** Finds the entries of a file in the log. */
  readonly scan: (file: AbortedIndexFile) => Promise<Entries>
}

export class AbortedIndexFiles {
  readonly #options: AbortedIndexFilesOptions
  /** The base offsets of the files that may exist. */
  readonly #onDisk = new Set<Offset>()
  /** Concurrent reads of a file share one read or rebuild. */
  readonly #reads = new Map<AbortedIndexFile, Promise<Entries>>()
  /** The last rebuilt file until it is written, so that a full disk does not cost a scan for each fetch. */
  #rebuilt: { readonly file: AbortedIndexFile; readonly entries: Entries } | null = null
  /** Serializes writes and removals. Never rejects. */
  #updates: Promise<void> = Promise.resolve()
  #isUpdateQueued = false
  #hasUpdateFailed = false
  #isClosed = false

  constructor(options: AbortedIndexFilesOptions) {
    this.#options = options
  }

  get #index(): AbortedIndex | undefined {
    return this.#options.producers.state.transactions?.aborted
  }

  onFoundAtStartup(baseOffset: Offset): void {
    this.#onDisk.add(baseOffset)
  }

  read(file: AbortedIndexFile): Promise<Entries> {
    if (this.#rebuilt?.file === file) return Promise.resolve(this.#rebuilt.entries)
    let read = this.#reads.get(file)
    if (read === undefined) {
      read = this.#readOrRebuild(file).finally(() => this.#reads.delete(file))
      this.#reads.set(file, read)
    }
    return read
  }

  /**
   * Starts an `update` in the background. After a failure this does nothing until `update` has succeeded, so that appends do not all retry.
   */
  startUpdate(): void {
    if (!this.#hasUpdateFailed) this.#queueUpdate()
  }

  /** Writes the files that are due, and removes those that the index no longer lists. A failure is only logged. */
  update(): Promise<void> {
    this.#queueUpdate()
    return this.#updates
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.#updates
  }

  #queueUpdate(): void {
    if (this.#isUpdateQueued) return
    this.#isUpdateQueued = true
    this.#updates = this.#updates.then(async () => {
      const { failure, log, directory } = this.#options.context
      this.#isUpdateQueued = false
      if (this.#isClosed || failure.hasFailed) return
      try {
        await this.#removeUnlisted()
        await this.#writeRebuilt()
        await this.#writeDue()
        this.#hasUpdateFailed = false
      } catch (error) {
        this.#hasUpdateFailed = true
        log.warn('index-not-written', { path: directory, error })
      }
    })
  }

  async #readOrRebuild(file: AbortedIndexFile): Promise<Entries> {
    const { context, scan } = this.#options
    const stored = await readAbortedIndexFile(context, file)
    if (stored !== null) return stored
    const entries = await scan(file)
    if (this.#index?.files.includes(file)) {
      context.log.warn('index-rebuilt', { path: abortedIndexFile(context, file.baseOffset).path })
      this.#rebuilt = { file, entries }
      await this.update()
    }
    return entries
  }

  async #removeUnlisted(): Promise<void> {
    const { context } = this.#options
    const listed = new Set(this.#index?.files.map(({ baseOffset }) => baseOffset))
    for (const baseOffset of this.#onDisk) {
      if (listed.has(baseOffset)) continue
      const { path } = abortedIndexFile(context, baseOffset)
      await removeIfPresent(context.fileSystem, path)
      await removeIfPresent(context.fileSystem, `${path}.tmp`)
      this.#onDisk.delete(baseOffset)
    }
  }

  async #writeRebuilt(): Promise<void> {
    const rebuilt = this.#rebuilt
    const index = this.#index
    if (rebuilt !== null && index?.files.includes(rebuilt.file)) {
      index.onFileRebuilt(rebuilt.file, await this.#write(rebuilt.file.baseOffset, rebuilt.entries))
      this.#options.producers.snapshotManager.markSnapshotStale()
    }
    if (this.#rebuilt === rebuilt) this.#rebuilt = null
  }

  async #writeDue(): Promise<void> {
    for (let index = this.#index; index?.isFileDue && !this.#isClosed; index = this.#index) {
      const entries = index.entriesForNextFile()
      index.onFileWritten(entries, await this.#write(entries[0]!.lastOffset, entries))
    }
  }

  /** @returns the checksum of the entries. */
  async #write(baseOffset: Offset, entries: Entries): Promise<number> {
    const { context } = this.#options
    this.#onDisk.add(baseOffset)
    await abortedIndexFile(context, baseOffset).write(encodeAborts(entries))
    return checksumOfAborts(entries, context.cpu)
  }
}
