// The life of a data directory's journal, the write-ahead file that the small appends of all its logs share. This class recovers it at
// startup, creates it once the cluster allows it, and stops it. The order of the steps makes a crash between any two of them harmless:
//
//   - Creation: write the file under a temporary name, rename it, record it in meta.json, and only then add entries.
//   - Recovery: replay and fsync the entries, flag the logs that corruption may affect, and only then empty the journal.
//   - Removal, for another size or none: take it out of meta.json, then delete the empty file.

import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { PartitionKey } from '../../../model/ids.ts'
import type { DirectoryContext } from '../files/directory-context.ts'
import { type FileHandle, fillFile, isOutOfSpace, joinPath, removeIfPresent } from '../files/file-system.ts'
import { Journal, type JournalSettings } from '../journal/journal.ts'
import {
  DiskReserve,
  JOURNAL_FILE,
  JOURNAL_RESERVE_FILE,
  JournalFile,
  type JournalHeader,
  ringSectorsOf,
  writeHeader,
} from '../journal/journal-file.ts'
import { newestHeader, readHeaderCopies, replayJournal, summarizeJournal } from '../journal/journal-replay.ts'
import { CorruptRangesFile, type StoredCorruption } from '../partition-log/log-corruption.ts'
import type { DirectoryFiles } from './directory-files.ts'

/**
 * The reserve is a file that sets disk space aside for writing journaled records to their segments on a full disk. The journal and the
 * reserve are created only if they take at most this share of the free space.
 */
const FREE_SPACE_SHARE_MAX = 1 / 2
const LOGS_FLAGGED_IN_PARALLEL = 3

type LogDirectories = ReadonlyMap<PartitionKey, string>

export class JournalManager {
  readonly journal: Journal
  readonly #context: DirectoryContext
  readonly #settings: JournalSettings
  readonly #files: DirectoryFiles
  readonly #path: string
  readonly #reserve: DiskReserve
  /** The header as recovery or creation left it, when the file was empty; null while there is no file. */
  #header: JournalHeader | null = null
  #isEnabled = false
  #isStopped = false
  #hasWarned = false
  /** Never rejects. */
  #preparation: Promise<void> | null = null

  constructor(context: DirectoryContext, settings: JournalSettings, files: DirectoryFiles) {
    this.#context = context
    this.#settings = settings
    this.#files = files
    this.#path = joinPath(context.path, JOURNAL_FILE)
    this.#reserve = new DiskReserve(context.fileSystem, context.path, settings.bufferBytes)
    this.journal = new Journal(context, settings, this.#reserve)
  }

  /** Replays and empties the journal, and removes it unless it has a valid header and the configured size. Call before any log opens. */
  async recover(logDirectories: LogDirectories): Promise<void> {
    if (!this.#files.meta.hasJournal) return
    const { fileSystem } = this.#context
    this.#header = await this.#recoverWithReserve(logDirectories)
    if (this.#header?.ringSectors === ringSectorsOf(this.#settings.fileBytes)) return
    this.#header = null
    await this.#setHasJournal(false)
    await removeIfPresent(fileSystem, this.#path)
    await this.#reserve.release()
  }

  /**
   * Allows the journal, and calls `prepare` the first time. Appends go to their segments until it is ready. Resolves when the attempt has
   * ended.
   */
  enable(): Promise<void> {
    if (this.#isEnabled) return this.#preparation ?? Promise.resolve()
    this.#isEnabled = true
    return this.prepare()
  }

  /**
   * After `enable`, creates the journal and its reserve if they are missing. Call periodically, because both need free space. Never
   * rejects.
   */
  prepare(): Promise<void> {
    const { failure, log } = this.#context
    const isReady = this.journal.isStarted && this.#reserve.isHeld
    if (!this.#isEnabled || this.#settings.fileBytes === 0 || isReady || this.#isStopped || failure.hasFailed)
      return Promise.resolve()
    this.#preparation ??= this.#prepare()
      .catch((error: unknown) => {
        if (!this.#hasWarned) log.warn('journal-unavailable', { path: this.#path, error })
        this.#hasWarned = true
      })
      .finally(() => {
        this.#preparation = null
      })
    return this.#preparation
  }

  /** Ends all background work. Call before the logs close, and `journal.close` after that. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#preparation
    await this.journal.stopMaintenance()
  }

  async #prepare(): Promise<void> {
    const { log } = this.#context
    const isStopped = (): boolean => this.#isStopped
    await this.#requireFreeSpace()
    await this.#reserve.acquire(isStopped)
    this.#header ??= await this.#createFile(isStopped)
    if (this.#header === null || this.#isStopped) return
    if (!this.journal.isStarted) {
      const { ringSectors, startSequence } = this.#header
      await this.#setHasJournal(true)
      await this.#withFile(this.#path, (handle) =>
        this.#setHeader(handle, { ...this.#header!, isClosed: false }),
      )
      const file = await JournalFile.open(this.#context, ringSectors, this.#reserve)
      this.journal.start(file, startSequence)
    }
    this.#hasWarned = false
    log.info('journal-ready', { path: this.#path })
  }

  /** Durably records in meta.json whether the directory has a journal. */
  #setHasJournal(hasJournal: boolean): Promise<void> {
    return this.#context.changeQueue.run(async () => {
      const { meta } = this.#files
      if (meta.hasJournal !== hasJournal) await this.#files.writeMeta({ ...meta, hasJournal })
    })
  }

  async #requireFreeSpace(): Promise<void> {
    const { path, fileSystem, diskSpace } = this.#context
    const hasReserve = await fileSystem.exists(joinPath(path, JOURNAL_RESERVE_FILE))
    const neededBytes =
      (this.#header === null ? this.#settings.fileBytes : 0) + (hasReserve ? 0 : this.#settings.bufferBytes)
    if (neededBytes === 0) return
    if (neededBytes > (diskSpace.space?.availableBytes ?? Number.POSITIVE_INFINITY) * FREE_SPACE_SHARE_MAX) {
      const remedy = 'Free space, or lower log.journal.bytes; until then each partition has its own fsync.'
      throw new VltavaError('DISK_FULL', `The journal needs ${neededBytes} bytes, twice over. ${remedy}`)
    }
    // This is unrelated to the reserve file. It counts the bytes as used in the estimate of free space, and throws if the disk is too full.
    diskSpace.reserve(neededBytes)
  }

  /** @returns null if it was stopped. */
  async #createFile(isStopped: () => boolean): Promise<JournalHeader | null> {
    const { fileSystem, path: directory } = this.#context
    const path = `${this.#path}.tmp`
    const header = { ringSectors: ringSectorsOf(this.#settings.fileBytes), startSequence: 0, isClosed: true }
    await removeIfPresent(fileSystem, path)
    if (!(await fillFile(fileSystem, { path, sizeBytes: this.#settings.fileBytes, isStopped }))) return null
    await this.#withFile(path, (handle) => this.#setHeader(handle, header))
    await fileSystem.rename(path, this.#path)
    await fileSystem.syncDirectory(directory)
    return header
  }

  /** If the replay finds the disk full, this releases the reserve and tries once more. */
  async #recoverWithReserve(logDirectories: LogDirectories): Promise<JournalHeader | null> {
    for (let isRetry = false; ; isRetry = true) {
      try {
        return await this.#replayAndEmpty(logDirectories)
      } catch (error) {
        if (!isOutOfSpace(error) || this.#context.failure.hasFailed) throw error
        if (isRetry) {
          const message = `The disk is too full to replay ${this.#path}. Free some space and start again; no record is lost.`
          throw new VltavaError('DISK_FULL', message, { cause: error })
        }
        await this.#reserve.release()
      }
    }
  }

  /** @returns the header of the emptied journal; null if the file is missing or has no valid header. */
  async #replayAndEmpty(logDirectories: LogDirectories): Promise<JournalHeader | null> {
    const { unpooledFileSystem: fileSystem, cpu } = this.#context
    const handle = (await fileSystem.exists(this.#path))
      ? await fileSystem.open(this.#path, 'read-write')
      : null
    try {
      const header = handle === null ? null : newestHeader(await readHeaderCopies(handle, cpu))
      if (handle === null || header === null) {
        const reason = handle === null ? 'the file is missing' : 'both copies of its header are corrupt'
        // The epoch is null unless the last shutdown was clean. A clean one leaves the journal empty, so nothing is lost with the file.
        if (this.#files.cleanShutdownBrokerEpoch === null) await this.#onCorruption(reason, logDirectories)
        return null
      }
      // `isClosed` says that the journal has no entries. It is cleared before the first one is added, and a clean stop sets it again.
      if (header.isClosed) return header
      await this.#replay(handle, header, logDirectories)
      // The file is a ring of numbered sectors. Advance the numbers by a whole ring, because a torn write may have left valid sectors
      // anywhere in it.
      const emptied = { ...header, startSequence: header.startSequence + header.ringSectors, isClosed: true }
      await this.#setHeader(handle, emptied)
      return emptied
    } finally {
      await handle?.close()
    }
  }

  async #replay(handle: FileHandle, header: JournalHeader, logDirectories: LogDirectories): Promise<void> {
    const { fileSystem, cpu, log } = this.#context
    const source = { handle, header, cpu }
    const summary = await summarizeJournal(source)
    // An incomplete log has entries that no longer fit its files, because a segment was removed or shortened. A torn log has lost its last
    // entries, because a write before them is torn.
    const { entries, logs, incompleteLogs, tornLogs } = await replayJournal(
      source,
      summary,
      fileSystem,
      logDirectories,
    )
    if (entries > 0) log.info('journal-replayed', { entries, logs })
    const [corruptSequence] = summary.corruptSequences
    if (corruptSequence !== undefined)
      return this.#onCorruption(`sector ${corruptSequence} is corrupt`, logDirectories)
    const directoriesOf = (keys: Iterable<PartitionKey>): string[] =>
      Array.from(keys, (key) => logDirectories.get(key)!)
    for (const path of directoriesOf(incompleteLogs)) log.error('log-shorter-than-journal', { path })
    await this.#flagLogs(directoriesOf(incompleteLogs), { endLost: true })
    // A corrupt sector at the very end of the journal may have held acknowledged entries of any log.
    const { isTailCorrupt, endSequence } = summary
    if (isTailCorrupt) log.warn('journal-tail-dropped', { path: this.#path, sector: endSequence })
    await this.#flagLogs(directoriesOf(isTailCorrupt ? logDirectories.keys() : tornLogs), {
      tailDropped: true,
    })
  }

  /** Nothing shows whose entries the corrupt sectors held, so every log may have lost its last records. */
  async #onCorruption(reason: string, logDirectories: LogDirectories): Promise<void> {
    const next = 'the replicas of this directory cannot lead until they have caught up from other replicas'
    this.#context.log.error('journal-damaged', { path: this.#path, reason, logs: logDirectories.size, next })
    await this.#flagLogs([...logDirectories.values()], { endLost: true })
  }

  /**
   * Stores a flag in each log's directory, of which the controller later learns. `endLost`: corruption may have destroyed the end of the
   * log. `tailDropped`: recovery truncated bytes that may have been acknowledged.
   */
  #flagLogs(directories: readonly string[], flags: Partial<StoredCorruption>): Promise<void> {
    return forEachConcurrently(directories, LOGS_FLAGGED_IN_PARALLEL, async (directory) => {
      const file = new CorruptRangesFile(this.#context, directory, this.#context.log)
      await file.write({ ...(await file.read()), ...flags })
    })
  }

  async #setHeader(handle: FileHandle, header: JournalHeader): Promise<void> {
    await writeHeader(handle, header, this.#context.cpu)
    await handle.sync()
  }

  async #withFile(path: string, work: (handle: FileHandle) => Promise<void>): Promise<void> {
    const handle = await this.#context.fileSystem.open(path, 'read-write')
    try {
      await work(handle)
    } finally {
      await handle.close()
    }
  }
}
