// The life of a data directory's journal: recovers it at startup, creates it once the cluster allows it, and closes it. The order of
// the steps makes a crash between any two of them harmless:
//
//   - Creation: write the file under a temporary name, rename it, record it in meta.json, and only then add entries.
//   - Recovery: replay and fsync the entries, flag the logs that corruption may affect, and only then empty the journal.
//   - Removal, for another size or none: take it out of meta.json, then delete the empty file.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import type { Clock } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { PartitionKey } from '../../../model/ids.ts'
import type { DiskSpaceMonitor, StorageFailure } from '../files/disk-health.ts'
import {
  type FileHandle,
  type FileSystem,
  fillFile,
  isOutOfSpace,
  joinPath,
  removeIfPresent,
} from '../files/file-system.ts'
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

/**
 * The reserve is a file that sets disk space aside for writing journaled records to their segments on a full disk. The journal and the
 * reserve are created only if they take at most this share of the free space.
 */
const FREE_SPACE_SHARE_MAX = 1 / 2
const LOGS_FLAGGED_IN_PARALLEL = 3

interface JournalManagerOptions {
  readonly path: string
  readonly settings: JournalSettings
  /** The directory's pooled file system, whose failed fsyncs fail the directory. */
  readonly fileSystem: FileSystem
  /** For the journal's own descriptors, which stay open and do not wait for the FlushLimiter. */
  readonly unpooledFileSystem: FileSystem
  readonly clock: Clock
  readonly cpu: ChecksumsAndCodecs
  readonly log: Log
  readonly failure: StorageFailure
  readonly diskSpace: DiskSpaceMonitor
  /** Durably records in meta.json whether the directory has a journal. */
  readonly setHasJournal: (hasJournal: boolean) => Promise<void>
}

interface RecoveryOptions {
  /** As in meta.json. */
  readonly hasJournal: boolean
  readonly wasCleanShutdown: boolean
  readonly logDirectories: ReadonlyMap<PartitionKey, string>
}

export class JournalManager {
  readonly journal: Journal
  readonly #options: JournalManagerOptions
  readonly #path: string
  readonly #reserve: DiskReserve
  /** The header of the empty journal file; null while there is no file. */
  #header: JournalHeader | null = null
  #isEnabled = false
  #isStopped = false
  #hasWarned = false
  /** Never rejects. */
  #preparation: Promise<void> | null = null

  constructor(options: JournalManagerOptions) {
    const { path, fileSystem, settings } = options
    this.#options = options
    this.#path = joinPath(path, JOURNAL_FILE)
    this.#reserve = new DiskReserve(fileSystem, path, settings.bufferBytes)
    this.journal = new Journal({ ...options, reserve: this.#reserve })
  }

  /** Replays and empties the journal. Call before any log opens. */
  async recover(recovery: RecoveryOptions): Promise<void> {
    if (!recovery.hasJournal) return
    const { fileSystem, settings, setHasJournal } = this.#options
    this.#header = await this.#recoverWithReserve(recovery)
    if (this.#header?.ringSectors === ringSectorsOf(settings.fileBytes)) return
    this.#header = null
    await setHasJournal(false)
    await removeIfPresent(fileSystem, this.#path)
    await this.#reserve.release()
  }

  /** Starts using the journal. Appends go to their segments until it is ready. Resolves when the attempt has ended. */
  enable(): Promise<void> {
    if (this.#isEnabled) return this.#preparation ?? Promise.resolve()
    this.#isEnabled = true
    return this.prepare()
  }

  /** Creates the journal and its reserve if they are missing. Call periodically, because both need free space. Never rejects. */
  prepare(): Promise<void> {
    const { settings, failure, log } = this.#options
    const isReady = this.journal.isStarted && this.#reserve.isHeld
    if (!this.#isEnabled || settings.fileBytes === 0 || isReady || this.#isStopped || failure.hasFailed)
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
    const { unpooledFileSystem: fileSystem, cpu, log, setHasJournal } = this.#options
    const isStopped = (): boolean => this.#isStopped
    await this.#requireFreeSpace()
    await this.#reserve.acquire(isStopped)
    this.#header ??= await this.#createFile(isStopped)
    if (this.#header === null || this.#isStopped) return
    if (!this.journal.isStarted) {
      const { ringSectors, startSequence } = this.#header
      await setHasJournal(true)
      await this.#withFile(this.#path, (handle) =>
        this.#setHeader(handle, { ...this.#header!, isClosed: false }),
      )
      const reserve = this.#reserve
      const file = await JournalFile.open({ fileSystem, path: this.#path, cpu, ringSectors, reserve })
      this.journal.start(file, startSequence)
    }
    this.#hasWarned = false
    log.info('journal-ready', { path: this.#path })
  }

  async #requireFreeSpace(): Promise<void> {
    const { path, fileSystem, diskSpace, settings } = this.#options
    const hasReserve = await fileSystem.exists(joinPath(path, JOURNAL_RESERVE_FILE))
    const neededBytes =
      (this.#header === null ? settings.fileBytes : 0) + (hasReserve ? 0 : settings.bufferBytes)
    if (neededBytes === 0) return
    if (neededBytes > (diskSpace.space?.availableBytes ?? Number.POSITIVE_INFINITY) * FREE_SPACE_SHARE_MAX) {
      const remedy = 'Free space, or lower log.journal.bytes; until then each partition has its own fsync.'
      throw new VltavaError('DISK_FULL', `The journal needs ${neededBytes} bytes, twice over. ${remedy}`)
    }
    diskSpace.reserve(neededBytes)
  }

  /** @returns null if it was stopped. */
  async #createFile(isStopped: () => boolean): Promise<JournalHeader | null> {
    const { fileSystem, path: directory, settings } = this.#options
    const path = `${this.#path}.tmp`
    const header = { ringSectors: ringSectorsOf(settings.fileBytes), startSequence: 0, isClosed: true }
    await removeIfPresent(fileSystem, path)
    if (!(await fillFile(fileSystem, { path, sizeBytes: settings.fileBytes, isStopped }))) return null
    await this.#withFile(path, (handle) => this.#setHeader(handle, header))
    await fileSystem.rename(path, this.#path)
    await fileSystem.syncDirectory(directory)
    return header
  }

  async #recoverWithReserve(recovery: RecoveryOptions): Promise<JournalHeader | null> {
    for (let isRetry = false; ; isRetry = true) {
      try {
        return await this.#replayAndEmpty(recovery)
      } catch (error) {
        if (!isOutOfSpace(error) || this.#options.failure.hasFailed) throw error
        if (isRetry) {
          const message = `The disk is too full to replay ${this.#path}. Free some space and start again; no record is lost.`
          throw new VltavaError('DISK_FULL', message, { cause: error })
        }
        await this.#reserve.release()
      }
    }
  }

  /** @returns the header of the emptied journal; null if the file is missing or has no valid header. */
  async #replayAndEmpty(recovery: RecoveryOptions): Promise<JournalHeader | null> {
    const { unpooledFileSystem: fileSystem, cpu } = this.#options
    const handle = (await fileSystem.exists(this.#path))
      ? await fileSystem.open(this.#path, 'read-write')
      : null
    try {
      const header = handle === null ? null : newestHeader(await readHeaderCopies(handle, cpu))
      if (handle === null || header === null) {
        const reason = handle === null ? 'the file is missing' : 'both copies of its header are corrupt'
        if (!recovery.wasCleanShutdown) await this.#onCorruption(reason, recovery)
        return null
      }
      if (header.isClosed) return header
      await this.#replay(handle, header, recovery)
      // The file is a ring of numbered sectors. Advance the numbers by a whole ring, because a torn write may have left valid sectors
      // anywhere in it.
      const emptied = { ...header, startSequence: header.startSequence + header.ringSectors, isClosed: true }
      await this.#setHeader(handle, emptied)
      return emptied
    } finally {
      await handle?.close()
    }
  }

  async #replay(handle: FileHandle, header: JournalHeader, recovery: RecoveryOptions): Promise<void> {
    const { fileSystem, cpu, log } = this.#options
    const { logDirectories } = recovery
    const source = { handle, header, cpu }
    const summary = await summarizeJournal(source)
    const { entries, logs, incompleteLogs, tornLogs } = await replayJournal(
      source,
      summary,
      fileSystem,
      logDirectories,
    )
    if (entries > 0) log.info('journal-replayed', { entries, logs })
    const [corruptSequence] = summary.corruptSequences
    if (corruptSequence !== undefined)
      return this.#onCorruption(`sector ${corruptSequence} is corrupt`, recovery)
    const directoriesOf = (keys: Iterable<PartitionKey>): string[] =>
      Array.from(keys, (key) => logDirectories.get(key)!)
    for (const path of directoriesOf(incompleteLogs)) log.error('log-shorter-than-journal', { path })
    await this.#flagLogs(directoriesOf(incompleteLogs), { endLost: true })
    const { isTailCorrupt, endSequence } = summary
    if (isTailCorrupt) log.warn('journal-tail-dropped', { path: this.#path, sector: endSequence })
    await this.#flagLogs(directoriesOf(isTailCorrupt ? logDirectories.keys() : tornLogs), {
      tailDropped: true,
    })
  }

  /** Nothing shows whose entries the corrupt sectors held, so every log may have lost its last records. */
  async #onCorruption(reason: string, { logDirectories }: RecoveryOptions): Promise<void> {
    const next = 'the replicas of this directory cannot lead until they have caught up from other replicas'
    this.#options.log.error('journal-damaged', { path: this.#path, reason, logs: logDirectories.size, next })
    await this.#flagLogs([...logDirectories.values()], { endLost: true })
  }

  /**
   * Stores a flag in each log's directory, of which the controller later learns. `endLost`: corruption may have destroyed the end of the
   * log. `tailDropped`: recovery truncated bytes that may have been acknowledged.
   */
  #flagLogs(directories: readonly string[], flags: Partial<StoredCorruption>): Promise<void> {
    const { fileSystem, cpu, log } = this.#options
    return forEachConcurrently(directories, LOGS_FLAGGED_IN_PARALLEL, async (directory) => {
      const file = new CorruptRangesFile({ fileSystem, cpu, log, directory })
      await file.write({ ...(await file.read()), ...flags })
    })
  }

  async #setHeader(handle: FileHandle, header: JournalHeader): Promise<void> {
    await writeHeader(handle, header, this.#options.cpu)
    await handle.sync()
  }

  async #withFile(path: string, work: (handle: FileHandle) => Promise<void>): Promise<void> {
    const handle = await this.#options.fileSystem.open(path, 'read-write')
    try {
      await work(handle)
    } finally {
      await handle.close()
    }
  }
}
