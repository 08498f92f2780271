// The data directory of one node (Kafka: LogManager): locks it, and opens, closes and deletes the logs in it. The subdirectories
// of src/io/storage, lowest layer first:
//
//   - files/: the file system interface, its implementations, and disk failure handling
//   - segment/: LocalLog and its segments, indexes and recovery
//   - journal/: the write-ahead journal that all logs share
//   - state/: what a log stores beside its segments, such as leader epochs and producers
//   - partition-log/: PartitionLog and its parts, which append, read, truncate, compact and repair
//   - keys/: the key index of a log
//   - directory/: the lock, the state files, the directories of the logs, and the creation and recovery of the journal
//   - inspect/: read-only access for `log dump` and `log verify`
//
// A *forced recovery* rebuilds a cluster that has lost its controller quorum from one surviving node. It starts a new *history*, which a
// recovery id names. The id's *generation* is the number of recoveries so far. A log's *recovery point* is unrelated to that: it is the
// offset below which the log's segments are fsynced.

import { assert } from '../../base/assert.ts'
import { SerialExecutor } from '../../base/async/concurrency.ts'
import type { Clock } from '../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { Log } from '../../base/log.ts'
import type { Process } from '../../base/process.ts'
import type { Random } from '../../base/random.ts'
import type { ReceiveBuffers } from '../../base/receive-buffers.ts'
import { ProducerBudget } from '../../core/log/producer-state.ts'
import type { DiskReport } from '../../model/disk-space.ts'
import { VltavaError } from '../../model/errors.ts'
import { splitFileDescriptorLimit } from '../../model/file-descriptor-limits.ts'
import {
  type BrokerEpoch,
  type ClusterId,
  type DirectoryId,
  type NodeId,
  type Offset,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../../model/ids.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import { generationOf } from '../../model/recovery.ts'
import { DirectoryFiles } from './directory/directory-files.ts'
import { checkClusterId, type DirectoryRecovery } from './directory/directory-identity.ts'
import { DirectoryLock } from './directory/directory-lock.ts'
import { JournalManager } from './directory/journal-manager.ts'
import type { Tail } from './directory/log-copies.ts'
import { type DeletedPartition, LogCreator, TopicDirectories } from './directory/topic-directories.ts'
import { DelayedRemovals } from './files/delayed-removals.ts'
import type { DirectoryContext } from './files/directory-context.ts'
import {
  DISK_SPACE_SETTINGS_DEFAULT,
  DiskMeter,
  DiskSpaceMonitor,
  type DiskSpaceSettings,
  NO_SPACE_LIMIT,
  StorageFailure,
  writeDiskProbe,
} from './files/disk-health.ts'
import { FilePool } from './files/file-pool.ts'
import {
  type DiskSpace,
  type FileSystem,
  isNotFound,
  isOperatorFixable,
  isTransientFailure,
  joinPath,
  makeDurableDirectory,
  syncAncestors,
} from './files/file-system.ts'
import { guardFileSystemFsyncs } from './files/fsync-guarded-file-system.ts'
import { JOURNAL_SETTINGS_DEFAULT, type Journal, type JournalSettings } from './journal/journal.ts'
import { LOG_SETTINGS_DEFAULT, type LogSettings } from './partition-log/log-context.ts'
import { type LogEnvironment, type OpenLogOptions, openLog } from './partition-log/log-loader.ts'
import type { PartitionLog } from './partition-log/partition-log.ts'
import { ReadBuffers } from './segment/read-buffers.ts'
import { SegmentCache } from './segment/segment.ts'
import { TailCacheBudget } from './segment/tail-cache.ts'

export interface LogDirectorySettings {
  /** `log.tail.cache.bytes`: memory for the latest batches of all logs. 0 or more, default 64 MiB. */
  readonly tailCacheBytes: number
  /** `log.producer.state.bytes`: memory for the idempotent producers of all logs. Default 128 MiB. */
  readonly producerStateBytes: number
  /** Memory for the indexes of all open segments. Default: no limit. */
  readonly indexMaxBytes: number
  /** Concurrent fsyncs; 1 or more and below UV_THREADPOOL_SIZE. Default 3, which fits the default pool of 4. */
  readonly flushesMax: number
  /** Sealed segments that stay open, with their indexes in memory. 0 or more, default 128. */
  readonly openSegmentsMax: number
  /** Files that may be open at a time, for all partitions. 1 or more, default 8,192. */
  readonly openFilesMax: number
  readonly disk: DiskSpaceSettings
  readonly journal: JournalSettings
}

export const LOG_DIRECTORY_SETTINGS_DEFAULT: LogDirectorySettings = {
  tailCacheBytes: 64 * 1024 * 1024,
  producerStateBytes: 128 * 1024 * 1024,
  indexMaxBytes: Number.POSITIVE_INFINITY,
  flushesMax: 3,
  openSegmentsMax: 128,
  openFilesMax: splitFileDescriptorLimit(Number.POSITIVE_INFINITY).files,
  disk: DISK_SPACE_SETTINGS_DEFAULT,
  journal: JOURNAL_SETTINGS_DEFAULT,
}

export interface LogDirectoryOptions {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly clock: Clock
  readonly process: Process
  readonly random: Random
  readonly cpu: ChecksumsAndCodecs
  readonly log: Log
  readonly nodeId: NodeId
  readonly settings: LogDirectorySettings
  /** The buffers in which appended batches may have arrived. */
  readonly receiveBuffers?: ReceiveBuffers | undefined
  /** How long to wait for another process to release the directory. Default 0. */
  readonly lockTimeoutMs?: number | undefined
  /** Called once if the directory fails or its lock is lost. The broker must then stop leading and acknowledging. */
  readonly onFailure: (error: unknown) => void
}

interface OpenPartitionOptions extends Pick<OpenLogOptions, 'settings' | 'observer' | 'remoteRange'> {
  readonly create: boolean
}

/** A high queue limit, because a starting broker may create all its partitions at once. */
const QUEUED_DIRECTORY_CHANGES_MAX = 1_000_000
/** The Raft log of the controller, which belongs to no topic. */
const METADATA_LOG: TopicPartition = { topicId: 'metadata', partition: 0 }

export class LogDirectory {
  readonly path: string
  readonly journal: Journal
  readonly topicDirectories: TopicDirectories
  /** Times the file calls, so that the node can tell a stalled or slow disk from a busy one. */
  readonly meter: DiskMeter
  /** Called once `adoptClusterId` has stored the id. Set by server/node-history.ts. */
  onClusterJoined: () => void = () => {}
  readonly #context: DirectoryContext & LogEnvironment
  readonly #lock: DirectoryLock
  readonly #files: DirectoryFiles
  readonly #journalManager: JournalManager
  readonly #logCreator: LogCreator
  readonly #openLogs = new Map<PartitionKey, PartitionLog>()
  readonly #openingPartitions = new Set<PartitionKey>()
  /** The logs that this process has closed. After a clean close, the recovery point equals the log end offset. */
  readonly #closedLogs = new Map<PartitionKey, { settings: LogSettings; isClean: boolean }>()

  /** Touches no file. */
  private constructor(
    options: LogDirectoryOptions,
    lock: DirectoryLock,
    meter: DiskMeter,
    failure: StorageFailure,
  ) {
    const { path, cpu, clock, log, random, settings } = options
    // The first failed fsync marks `failure`, which fails the directory for good. The pool closes idle files, and reopens them on use.
    const guarded = guardFileSystemFsyncs(lock.fileSystem, failure, settings.flushesMax)
    const fileSystem = new FilePool(guarded, settings.openFilesMax, log)
    // Deleted files are removed after a delay, or at once while the disk is full.
    const removals = new DelayedRemovals(clock, log, (): boolean => diskSpace.rejectionReason !== null)
    const onFull = (): void => removals.removeAllNow()
    const diskSpace = new DiskSpaceMonitor({
      ...options,
      fileSystem,
      failure,
      settings: settings.disk,
      onFull,
    })
    const tailCacheBudget = new TailCacheBudget(settings.tailCacheBytes, options.receiveBuffers)
    this.#context = {
      path,
      fileSystem,
      unpooledFileSystem: lock.fileSystem,
      cpu,
      clock,
      random,
      log,
      failure,
      diskSpace,
      // Updates of meta.json, and the creation and removal of the logs' directories, run one at a time.
      changeQueue: new SerialExecutor(QUEUED_DIRECTORY_CHANGES_MAX),
      removals,
      cache: new SegmentCache(settings.openSegmentsMax, log, settings.indexMaxBytes),
      tailCacheBudget,
      readBuffers: new ReadBuffers(tailCacheBudget),
      producerBudget: new ProducerBudget(settings.producerStateBytes),
    }
    this.path = path
    this.meter = meter
    this.#lock = lock
    this.#files = new DirectoryFiles(this.#context, this.#openLogs)
    this.topicDirectories = new TopicDirectories(this.#context)
    this.#logCreator = new LogCreator(this.#context, this.#files, this.topicDirectories)
    this.#journalManager = new JournalManager(this.#context, settings.journal, this.#files)
    this.journal = this.#journalManager.journal
  }

  /**
   * Creates the directory if absent, locks it, removes the clean shutdown marker, and replays the journal.
   * @throws VltavaError INVALID_REQUEST if another process uses it, INVALID_CONFIG if it belongs to another node,
   * UNSUPPORTED_VERSION if a newer release wrote it, STORAGE_ERROR if meta.json is lost.
   */
  static async open(options: LogDirectoryOptions): Promise<LogDirectory> {
    const { path, clock, log, nodeId } = options
    await options.fileSystem.makeDirectory(path)
    await syncAncestors(options.fileSystem, path)
    const failure = new StorageFailure()
    failure.onFailure((error) => {
      log.error('data-directory-failed', { path, error })
      options.onFailure(error)
    })
    const onLost = (error: unknown): void => failure.markFailed(error)
    const meter = new DiskMeter(clock)
    const timed = meter.wrap(options.fileSystem)
    const lock = await DirectoryLock.acquire({ ...options, fileSystem: timed, directory: path, onLost })
    try {
      const directory = new LogDirectory(options, lock, meter, failure)
      const topics = directory.topicDirectories
      await directory.#files.loadMeta(nodeId)
      await directory.#files.consumeCleanShutdownMarker()
      await directory.#files.load()
      const deleted = await topics.scan()
      const logDirectories = new Map(
        [...topics.partitions].map(([key, found]) => [key, topics.pathOf(found)]),
      )
      await directory.#journalManager.recover(logDirectories)
      await directory.#context.diskSpace.start()
      for (const leftover of deleted) directory.#removeLater(leftover)
      return directory
    } catch (error) {
      await lock.release()
      throw error
    }
  }

  /** The broker epoch of the previous run; null if that did not shut down cleanly, or was not a broker. */
  get cleanShutdownBrokerEpoch(): BrokerEpoch | null {
    return this.#files.cleanShutdownBrokerEpoch
  }

  /** For files that others keep in this directory. It refuses changes once the lock is lost. */
  get fileSystem(): FileSystem {
    return this.#lock.fileSystem
  }

  get readBuffers(): ReadBuffers {
    return this.#context.readBuffers
  }

  get memory(): {
    readonly tailCache: MemoryUse
    readonly indexes: MemoryUse
    readonly producers: ProducerBudget
    readonly journal: MemoryUse
  } {
    const { tailCacheBudget, cache, producerBudget } = this.#context
    const journal = this.journal.memory
    return { tailCache: tailCacheBudget, indexes: cache.indexBudget, producers: producerBudget, journal }
  }

  /** Whether a journal file exists that is not in use, so that `journal.checkpoint` does not wipe it. */
  get hasUnusedJournal(): boolean {
    return this.#files.meta.hasJournal && !this.journal.isStarted
  }

  get clusterId(): ClusterId | null {
    return this.#files.meta.clusterId
  }

  /** The last forced recovery (`vltava cluster recover`) that this directory belongs to, and its progress here; undefined if none. */
  get recovery(): DirectoryRecovery | undefined {
    return this.#files.meta.recovery
  }

  get directoryId(): DirectoryId {
    return this.#files.meta.directoryId
  }

  /** The id in the lock file; unique each time the directory is opened. */
  get runId(): string {
    return this.#lock.id
  }

  get lastBrokerEpoch(): BrokerEpoch | null {
    return this.#files.brokerEpoch
  }

  /** True from the creation of the directory until `markCaughtUp`, also across restarts. */
  get isNewDisk(): boolean {
    return this.#files.isNewDisk
  }

  /**
   * After an unclean start, a log may be an old copy. It is *unconfirmed* until it is in the ISR together with another replica. This says
   * whether the previous run stopped cleanly while it had such logs.
   */
  get hadUnconfirmedLogs(): boolean {
    return this.#files.hadUnconfirmedLogs
  }

  /** Disk space as of the last check; null if unknown. */
  get space(): DiskSpace | null {
    return this.#context.diskSpace.space
  }

  /** How much can be appended before the disk counts as full; null if it is unknown. */
  get spareBytes(): number | null {
    return this.#context.diskSpace.spareBytes
  }

  /** The free space, as the placement of replicas needs it; undefined if it is unknown. */
  get diskReport(): DiskReport | undefined {
    const { roomBytes } = this.#context.diskSpace
    if (roomBytes === null) return undefined
    const state = { isLow: this.isDiskSpaceLow, isFull: this.readOnlyReason !== null }
    return { roomBytes: Math.min(roomBytes, Number.MAX_SAFE_INTEGER), ...state }
  }

  get isDiskSpaceLow(): boolean {
    return this.#context.diskSpace.isAboveWarningLevel
  }

  /** Why appends are rejected for lack of space; null while they are accepted. */
  get readOnlyReason(): string | null {
    return this.#context.diskSpace.rejectionReason
  }

  /** Gives the meter a test write to time. It bypasses the limit on concurrent fsyncs, whose queue says nothing about the disk. */
  async probe(): Promise<void> {
    try {
      await writeDiskProbe(this.fileSystem, this.path)
    } catch (error) {
      if (!isOperatorFixable(error)) this.#context.failure.markFailed(error)
    }
  }

  expectClusterId(clusterId: ClusterId): void {
    checkClusterId(this.#files.meta, clusterId)
  }

  /** Durably stores the id of the cluster that the node has joined. Throws if the directory belongs to another cluster. */
  async adoptClusterId(clusterId: ClusterId): Promise<void> {
    this.expectClusterId(clusterId)
    // The broker and the controller of one node may call this concurrently.
    await this.#context.changeQueue.run(async () => {
      this.expectClusterId(clusterId)
      if (this.clusterId !== null) return
      await this.#files.writeMeta({ ...this.#files.meta, clusterId })
      this.onClusterJoined()
    })
  }

  setRecovery(recovery: DirectoryRecovery): Promise<void> {
    return this.#context.changeQueue.run(() => this.#files.writeMeta({ ...this.#files.meta, recovery }))
  }

  /**
   * Makes a new directory part of the history that a forced recovery began. Does nothing if the directory has joined a cluster, or knows a
   * recovery that is at least as late.
   */
  adoptRecovery(recoveryId: string): Promise<void> {
    return this.#context.changeQueue.run(async () => {
      const isLater = generationOf(recoveryId) > generationOf(this.recovery?.recoveryId ?? null)
      if (isLater && this.clusterId === null)
        await this.#files.writeMeta({ ...this.#files.meta, recovery: { recoveryId, stage: 'done' } })
    })
  }

  /**
   * Raises the metadata version in meta.json, in the background. A release that cannot read that version then refuses to start. After
   * a failure, such as a full disk, the next call retries.
   */
  raiseMetadataVersion(metadataVersion: number): void {
    if (metadataVersion <= this.#files.meta.metadataVersion) return
    const persist = async (): Promise<void> => {
      const { meta } = this.#files
      if (metadataVersion <= meta.metadataVersion) return
      await this.#files.writeMeta({ ...meta, metadataVersion })
      this.#context.log.info('metadata-version-raised', { metadataVersion })
    }
    this.#context.changeQueue.run(persist).catch((error: unknown) => {
      this.#context.log.warn('metadata-version-not-noted', { metadataVersion, error })
    })
  }

  /**
   * Lets small appends use the journal. Resolves when the attempt has ended; after a failure, such as a full disk, `checkpoint`
   * retries.
   */
  enableJournal(): Promise<void> {
    return this.#journalManager.enable()
  }

  /** Call once the broker has copied all its partitions. The next checkpoint stores this. */
  markCaughtUp(): void {
    this.#files.markCaughtUp()
  }

  /** Durably stores the broker epoch. */
  setBrokerEpoch(brokerEpoch: BrokerEpoch): Promise<void> {
    return this.#files.writeBrokerEpoch(brokerEpoch)
  }

  /** The partitions with a log in this directory, open or not. */
  partitions(): TopicPartition[] {
    return [...this.topicDirectories.partitions.values()]
  }

  /** The checkpointed high watermark, if any. It may exceed the log end offset. */
  highWatermark({ topicId, partition }: TopicPartition): Offset | undefined {
    return this.#files.highWatermark(partitionKey(topicId, partition))
  }

  /**
   * Opens the log of a partition, which must not be open yet.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION if there is no log and `create` is false; CorruptLogError if corruption leaves
   * nothing to open.
   */
  async openPartition(partition: TopicPartition, options: OpenPartitionOptions): Promise<PartitionLog> {
    const key = partitionKey(partition.topicId, partition.partition)
    const open = (): Promise<PartitionLog> =>
      this.#openLog({
        ...partition,
        ...options,
        path: this.topicDirectories.pathOf(partition),
        diskSpace: this.#context.diskSpace,
        journal: this.journal,
        toleratesCorruption: true,
      })
    if (!this.topicDirectories.partitions.has(key)) {
      if (!options.create) throw missingLogError(partition, this.#files.recoveryPoint(key))
      return this.#logCreator.create(partition, open)
    }
    const isListed = this.#files.isLogCreationDurable(key)
    const log = await open()
    if (!isListed) await this.#persistLogCreation(key, log)
    return log
  }

  /** Whether the partition's log was created here and not deleted. True for a lost log, and if the checkpoint was corrupt. */
  wasLogCreatedHere({ topicId, partition }: TopicPartition): boolean {
    return this.#files.wasLogCreatedHere(partitionKey(topicId, partition))
  }

  /** Drops the checkpoints of a metadata log whose files are gone, so that an empty one can be opened in its place. */
  forgetMetadataLog(): Promise<void> {
    return this.#files.removeFromCheckpoints([partitionKey(METADATA_LOG.topicId, METADATA_LOG.partition)])
  }

  async openMetadataLog(options: Omit<OpenPartitionOptions, 'create'>): Promise<PartitionLog> {
    const path = joinPath(this.path, 'metadata')
    await makeDurableDirectory(this.#context.fileSystem, path)
    // The metadata log ignores the disk space limit, because deleting a topic to free space needs a metadata write.
    return this.#openLog({
      ...METADATA_LOG,
      ...options,
      path,
      diskSpace: NO_SPACE_LIMIT,
      toleratesCorruption: false,
      hasProducers: false,
    })
  }

  /**
   * Closes and durably deletes the log of a partition. Its files are removed after `file.delete.delay.ms`, or immediately if the
   * disk is full.
   * @param delayMs the topic's `file.delete.delay.ms`; omit it if the topic is gone, to use the last known value.
   */
  async deletePartition(partition: TopicPartition, delayMs?: number): Promise<void> {
    const key = partitionKey(partition.topicId, partition.partition)
    const log = this.#openLogs.get(key)
    // The files of a deleted partition should be complete, but a deletion must also work on a full disk.
    await log?.syncSegments().catch((error: unknown) => {
      if (!isTransientFailure(error)) throw error
    })
    await log?.close({ flush: false })
    this.#context.failure.throwIfFailed()
    this.#openLogs.delete(key)
    if (log !== undefined) this.#closedLogs.set(key, { settings: log.settings, isClean: false })
    // If the topic was deleted while this node was down, its config is unknown, so use the default delay.
    const lastKnown = this.#closedLogs.get(key)?.settings ?? LOG_SETTINGS_DEFAULT
    const fileDeleteDelayMs = delayMs ?? lastKnown.fileDeleteDelayMs
    await this.#context.changeQueue.run(async () => {
      const dueMs = Math.min(this.#context.clock.wallMs() + fileDeleteDelayMs, Number.MAX_SAFE_INTEGER)
      const deleted = await this.topicDirectories.markDeleted(partition, dueMs)
      this.topicDirectories.partitions.delete(key)
      this.#closedLogs.delete(key)
      // Delete the partition's files before updating the checkpoint files, which on a full disk need that space.
      const isDue = deleted !== null && this.#context.removals.shouldRemoveNow(fileDeleteDelayMs)
      if (isDue) await this.topicDirectories.removeDeleted(deleted)
      else if (deleted !== null) this.#removeLater(deleted)
      await this.#removeFromCheckpoints(key)
    })
  }

  /** Keeps the files of a log that is not open under another name, and forgets the log. Resolves to their path. */
  setPartitionAside(partition: TopicPartition, label = this.recovery!.recoveryId): Promise<string> {
    const key = partitionKey(partition.topicId, partition.partition)
    return this.#context.changeQueue.run(async () => {
      const path = await this.topicDirectories.setAside(partition, label)
      this.#closedLogs.delete(key)
      this.topicDirectories.partitions.delete(key)
      await this.#removeFromCheckpoints(key)
      return path
    })
  }

  /**
   * Copies a log's batches from `tail.offset` to its end into a file for the operator, before a follower truncates records that may have
   * been committed. Resolves to the file's path, or to null if the copy was cancelled. Throws DISK_FULL if it does not fit.
   */
  saveTail(tail: Tail): Promise<string | null> {
    return this.topicDirectories.savedTails.save(tail, this.spareBytes)
  }

  /** Like `saveTail`, for records that a forced recovery has given up. A copy that does not fit is skipped, and gives null. */
  saveGivenUpTail(tail: Tail): Promise<string | null> {
    return this.topicDirectories.savedTails.saveGivenUp(tail, this.spareBytes)
  }

  /** The log stays on disk and can be opened again. */
  async closePartition(partition: TopicPartition): Promise<void> {
    const key = partitionKey(partition.topicId, partition.partition)
    const log = this.#openLogs.get(key)
    if (log === undefined) return
    await log.close()
    this.#openLogs.delete(key)
    this.#files.onLogClosed(key, log.recoveryPoint)
    this.#closedLogs.set(key, { settings: log.settings, isClean: true })
  }

  /**
   * Durably lowers the checkpointed high watermark to the log end. Await it before appending to a log that has shrunk. Otherwise the new
   * records would count as committed after a crash.
   * @returns null if the checkpoint is not beyond the log end
   */
  lowerHighWatermark(key: PartitionKey, logEndOffset: Offset): Promise<void> | null {
    return (this.#files.highWatermark(key) ?? 0) > logEndOffset
      ? this.#files.saveHighWatermark(key, logEndOffset)
      : null
  }

  /**
   * Saves the recovery points and the high watermarks. Partitions that are not in the map keep their previous high watermark. It also
   * retries the creation of the journal, writes the index files, and closes idle files.
   */
  async checkpoint(highWatermarks: ReadonlyMap<PartitionKey, Offset>): Promise<void> {
    this.#journalManager.prepare().catch(() => {})
    // Before any await, so that these values cannot undo a later `lowerHighWatermark`.
    this.#files.setHighWatermarks(highWatermarks)
    for (const log of this.#openLogs.values()) await this.#writeIndexes(log)
    await this.#files.saveCheckpoints()
    await this.#context.fileSystem.closeUnused()
  }

  /**
   * Closes all logs and releases the lock.
   * @param options `cleanBrokerEpoch`: written to the clean shutdown marker if everything was flushed; pass null if not all logs
   * were open, or the node is not a broker. `hasUnconfirmedLogs` goes into the marker too, and by default keeps its value.
   * `highWatermarks` as for `checkpoint`.
   * @throws VltavaError STORAGE_ERROR if not everything could be flushed; the lock is still released.
   */
  async close(options: {
    readonly cleanBrokerEpoch: BrokerEpoch | null
    readonly hasUnconfirmedLogs?: boolean | undefined
    readonly highWatermarks?: ReadonlyMap<PartitionKey, Offset>
  }): Promise<void> {
    const { failure, removals } = this.#context
    this.#context.diskSpace.stop()
    try {
      await this.#lock.verify()
      await this.#journalManager.stop()
      await removals.close()
      await this.#context.changeQueue.close()
      const flush = !failure.hasFailed
      const closed = await Promise.allSettled([...this.#openLogs.values()].map((log) => log.close({ flush })))
      await this.journal.close()
      for (const outcome of closed) if (outcome.status === 'rejected') throw outcome.reason
      if (failure.hasFailed) return
      this.#files.setHighWatermarks(options.highWatermarks ?? new Map())
      await this.#files.saveCheckpoints()
      // Write the clean shutdown marker last, because it asserts that everything else is on disk.
      if (options.cleanBrokerEpoch !== null)
        await this.#files.writeCleanShutdown(options.cleanBrokerEpoch, options.hasUnconfirmedLogs)
    } finally {
      await this.#lock.release()
    }
  }

  async #openLog(
    options: Omit<OpenLogOptions, 'recoveryPoint' | 'lowerRecoveryPoint' | 'logStart' | 'wasClosedCleanly'>,
  ): Promise<PartitionLog> {
    const key = partitionKey(options.topicId, options.partition)
    assert(!this.#openLogs.has(key) && !this.#openingPartitions.has(key), `the log of ${key} is open already`)
    this.#openingPartitions.add(key)
    try {
      const log = await openLog(this.#context, {
        ...options,
        recoveryPoint: this.#files.recoveryPoint(key),
        wasClosedCleanly:
          this.cleanShutdownBrokerEpoch !== null || this.#closedLogs.get(key)?.isClean === true,
        lowerRecoveryPoint: (offset) => this.#files.lowerRecoveryPoint(key, offset),
        logStart: this.#files.logStartCheckpoint(key),
      })
      this.#openLogs.set(key, log)
      return log
    } finally {
      this.#openingPartitions.delete(key)
    }
  }

  #removeLater(deleted: DeletedPartition): void {
    const run = (): Promise<void> =>
      this.#context.changeQueue.run(() => this.topicDirectories.removeDeleted(deleted))
    const delayMs = deleted.dueMs - this.#context.clock.wallMs()
    this.#context.removals.add({ path: deleted.path, run }, delayMs)
  }

  /** Completes an interrupted creation. Otherwise a log that is lost later would look as if it had never existed. */
  async #persistLogCreation(key: PartitionKey, log: PartitionLog): Promise<void> {
    try {
      await this.#files.persistLogCreations([key])
    } catch (error) {
      this.#openLogs.delete(key)
      await log.close({ flush: false })
      throw error
    }
  }

  async #removeFromCheckpoints(key: PartitionKey): Promise<void> {
    try {
      await this.#files.removeFromCheckpoints([key])
    } catch (error) {
      if (this.#context.failure.hasFailed) throw error
      // Not fatal: the next checkpoint omits the deleted log, and recreating the partition retries this step first.
      this.#context.log.warn('checkpoint-failed', { path: this.path, error })
    }
  }

  async #writeIndexes(log: PartitionLog): Promise<void> {
    try {
      await log.writeIndexes()
    } catch (error) {
      if (isNotFound(error)) {
        // The log's directory was removed externally: records in its open files will be lost when they are closed.
        this.#context.failure.markFailed(error)
        return
      }
      // Indexes can be rebuilt from the log; a full disk must not stop the checkpoint.
      this.#context.log.warn('index-not-written', { topicId: log.topicId, partition: log.partition, error })
    }
  }
}

/** @param recoveryPoint above 0, it shows that the log existed in this data directory */
function missingLogError({ topicId, partition }: TopicPartition, recoveryPoint: Offset): VltavaError {
  const lost =
    recoveryPoint === 0 ? '' : `, although it had ${recoveryPoint} offsets flushed here: it is lost`
  return new VltavaError(
    'UNKNOWN_TOPIC_OR_PARTITION',
    `The data directory has no log of partition ${partition} of topic ${topicId}${lost}.`,
  )
}
