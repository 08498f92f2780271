// The data directory of one node (Kafka: LogManager): takes its lock, and opens, closes and deletes the logs in it. Its rooms,
// from the bottom up:
//
//   files/          the file system port and what guards it
//   segment/        one segment: log file, indexes, recovery, reads
//   append/         the way of an append: queue, write, roll, fsync
//   upkeep/         retention, compaction, damage and its repair
//   partition-log/  one log, put together from the rooms above
//   directory/      the lock and the small files of the data directory
//   inspect/        reads a directory for the commands, and changes nothing
import { assert } from '../base/assert.ts'
import { SerialExecutor } from '../base/async/serial-executor.ts'
import type { Clock } from '../base/clock.ts'
import type { Cpu } from '../base/cpu.ts'
import type { Log } from '../base/log.ts'
import type { Process } from '../base/process.ts'
import type { Random } from '../base/random.ts'
import { ProducerBudget } from '../log/producer-budget.ts'
import { shareDescriptors } from '../model/descriptor-shares.ts'
import { VltavaError } from '../model/errors.ts'
import {
  type BrokerEpoch,
  type ClusterId,
  type DirectoryId,
  type NodeId,
  type Offset,
  type PartitionKey,
  partitionKey,
  type TopicPartition,
} from '../model/ids.ts'
import type { MemoryUse } from '../model/memory-budgets.ts'
import type { LogObserver } from './append/log-settings.ts'
import { LOG_SETTINGS_DEFAULT, type LogSettings } from './append/log-settings.ts'
import { DirectoryFiles } from './directory/directory-files.ts'
import { DirectoryLock } from './directory/directory-lock.ts'
import { checkClusterId, type DirectoryMeta } from './directory/meta-file.ts'
import { type DeletedPartition, TopicDirectories } from './directory/topic-directories.ts'
import { DelayedRemovals } from './files/delayed-removals.ts'
import { ALL_ROOM, DISK_ROOM_SETTINGS_DEFAULT, DiskRoom, type DiskRoomSettings } from './files/disk-room.ts'
import { makeDurableDirectory, syncAncestors } from './files/file-io.ts'
import { type DiskSpace, type FileSystem, isNotFound, joinPath } from './files/file-system.ts'
import { FlushLimiter, guardFileSystem } from './files/guarded-file-system.ts'
import { StorageFailure } from './files/storage-failure.ts'
import { type OpenLogOptions, openLog } from './partition-log/log-loader.ts'
import type { LogEnvironment, PartitionLog } from './partition-log/partition-log.ts'
import { TailBudget } from './segment/hot-tail.ts'
import { FilePool } from './segment/pooled-files.ts'
import { SegmentCache } from './segment/segment-cache.ts'

export interface LogDirectorySettings {
  /** `log.tail.cache.bytes`: memory for the latest batches of all logs. 0 or more, default 64 MiB. */
  readonly tailCacheBytes: number
  /** `log.producer.state.bytes`: memory for the idempotent producers of all logs. Default 128 MiB. */
  readonly producerStateBytes: number
  /** Memory for the indexes of all open segments. Default: no limit. */
  readonly indexMaxBytes: number
  /** fsyncs that may run at once; 1 or more and below UV_THREADPOOL_SIZE. Default 3, which fits the default pool of 4. */
  readonly flushesMax: number
  /** Sealed segments that stay open, with their indexes in memory. 0 or more, default 128. */
  readonly openSegmentsMax: number
  /** Files that may be open at a time, for all partitions. 1 or more, default 8,192. */
  readonly openFilesMax: number
  readonly disk: DiskRoomSettings
}

export const LOG_DIRECTORY_SETTINGS_DEFAULT: LogDirectorySettings = {
  tailCacheBytes: 64 * 1024 * 1024,
  producerStateBytes: 128 * 1024 * 1024,
  indexMaxBytes: Number.POSITIVE_INFINITY,
  flushesMax: 3,
  openSegmentsMax: 128,
  openFilesMax: shareDescriptors(Number.POSITIVE_INFINITY).files,
  disk: DISK_ROOM_SETTINGS_DEFAULT,
}

export interface LogDirectoryOptions {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly clock: Clock
  readonly process: Process
  readonly random: Random
  readonly cpu: Cpu
  readonly log: Log
  readonly nodeId: NodeId
  readonly settings: LogDirectorySettings
  /** Called once, when the directory has failed: its broker must stop leading and acknowledging. */
  readonly onFailure: (error: unknown) => void
}

interface OpenPartitionOptions {
  /** Whether to make an empty log when none exists. */
  readonly create: boolean
  readonly settings: LogSettings
  readonly observer?: LogObserver
}

/** The Raft log of the controller, which belongs to no topic. */
const METADATA_LOG: TopicPartition = { topicId: 'metadata', partition: 0 }

export class LogDirectory {
  readonly #options: LogDirectoryOptions
  readonly #environment: LogEnvironment
  readonly #topics: TopicDirectories
  readonly #lock: DirectoryLock
  readonly #files: DirectoryFiles
  readonly #room: DiskRoom
  readonly #partitions = new Map<PartitionKey, TopicPartition>()
  /** The open logs. */
  readonly #logs: Map<PartitionKey, PartitionLog>
  readonly #opening = new Set<PartitionKey>()
  /** New logs that the checkpoint on disk may not name yet, although the one in memory does. */
  readonly #unrecorded = new Set<PartitionKey>()
  /** The settings of logs that this run has closed cleanly. Their recovery points are their log end offsets. */
  readonly #closedHere = new Map<PartitionKey, LogSettings>()
  /** Makes and removes directories one at a time: the partitions of a topic share one. */
  readonly #structure = new SerialExecutor(STRUCTURE_CHANGES_MAX)
  readonly #cleanShutdownBrokerEpoch: BrokerEpoch | null

  private constructor(parts: {
    readonly options: LogDirectoryOptions
    readonly environment: LogEnvironment
    readonly topics: TopicDirectories
    readonly lock: DirectoryLock
    readonly files: DirectoryFiles
    readonly room: DiskRoom
    readonly cleanShutdownBrokerEpoch: BrokerEpoch | null
    readonly logs: Map<PartitionKey, PartitionLog>
    readonly found: readonly TopicPartition[]
  }) {
    this.#options = parts.options
    this.#environment = parts.environment
    this.#topics = parts.topics
    this.#lock = parts.lock
    this.#files = parts.files
    this.#room = parts.room
    this.#logs = parts.logs
    this.#cleanShutdownBrokerEpoch = parts.cleanShutdownBrokerEpoch
    for (const found of parts.found) this.#partitions.set(partitionKey(found.topicId, found.partition), found)
  }

  /**
   * Locks a data directory, makes it when it is absent, and removes the mark of a clean stop.
   * @throws VltavaError INVALID_REQUEST when another process uses it, INVALID_CONFIG when it is another node's,
   *   UNSUPPORTED_VERSION when a later release wrote it, STORAGE_ERROR when its identity is lost.
   */
  static async open(options: LogDirectoryOptions): Promise<LogDirectory> {
    const { path, cpu, clock, log, random, settings, nodeId } = options
    await options.fileSystem.makeDirectory(path)
    await syncAncestors(options.fileSystem, path)
    const failure = new StorageFailure()
    failure.onTrip((error) => {
      log.error('data-directory-failed', { path, error })
      options.onFailure(error)
    })
    const limiter = new FlushLimiter(settings.flushesMax)
    const guarded = guardFileSystem(options.fileSystem, { failure, limiter })
    const fileSystem = new FilePool({ fileSystem: guarded, openFilesMax: settings.openFilesMax, log })
    const lock = await DirectoryLock.acquire({ ...options, fileSystem, directory: path })
    try {
      const logs = new Map<PartitionKey, PartitionLog>()
      const files = new DirectoryFiles({ fileSystem, cpu, path, log, failure, logs })
      const topics = new TopicDirectories({ fileSystem, path: joinPath(path, 'topics'), random, log })
      await files.loadMeta(nodeId, random)
      const cleanShutdownBrokerEpoch = await files.takeCleanShutdown()
      await files.load()
      const { partitions: found, deleted } = await topics.scan()
      const removals = new DelayedRemovals({ clock, log, isDiskFull: () => room.refusal !== null })
      const onFull = (): void => removals.hurry()
      const room = new DiskRoom({ ...options, fileSystem, failure, settings: settings.disk, onFull })
      const environment: LogEnvironment = {
        fileSystem,
        cpu,
        clock,
        log,
        failure,
        removals,
        cache: new SegmentCache(settings.openSegmentsMax, log, settings.indexMaxBytes),
        budget: new TailBudget(settings.tailCacheBytes),
        producerBudget: new ProducerBudget(settings.producerStateBytes),
      }
      await room.start()
      const parts = { options, environment, topics, lock, files, room, logs, found }
      const directory = new LogDirectory({ ...parts, cleanShutdownBrokerEpoch })
      for (const one of deleted) directory.#removeLater(one)
      return directory
    } catch (error) {
      await lock.release()
      throw error
    }
  }

  get path(): string {
    return this.#options.path
  }

  /** The memory that the logs share. */
  get memory(): {
    readonly tailCache: MemoryUse
    readonly indexes: MemoryUse
    readonly producers: ProducerBudget
  } {
    const { budget, cache, producerBudget } = this.#environment
    return { tailCache: budget, indexes: cache.indexes, producers: producerBudget }
  }

  get clusterId(): ClusterId | null {
    return this.#files.meta.clusterId
  }

  get directoryId(): DirectoryId {
    return this.#files.meta.directoryId
  }

  /** The id of this use of the directory, as in its lock. */
  get runId(): string {
    return this.#lock.id
  }

  /** The broker epoch of the last run; null when it did not stop cleanly, or was no broker. */
  get cleanShutdownBrokerEpoch(): BrokerEpoch | null {
    return this.#cleanShutdownBrokerEpoch
  }

  /** The last stored broker epoch; null without one. */
  get lastBrokerEpoch(): BrokerEpoch | null {
    return this.#files.brokerEpoch
  }

  /** As of the last check; null when the file system does not tell. */
  get space(): DiskSpace | null {
    return this.#room.space
  }

  get isRoomScarce(): boolean {
    return this.#room.isScarce
  }

  /** Why the disk takes no records, as a sentence; null while it does. */
  get readOnlyReason(): string | null {
    return this.#room.refusal
  }

  /** @throws VltavaError INCONSISTENT_CLUSTER_ID when the directory belongs to another cluster. */
  expectClusterId(clusterId: ClusterId): void {
    checkClusterId(this.#files.meta, clusterId)
  }

  /**
   * Notes the cluster that the node has joined, durably.
   * @throws VltavaError INCONSISTENT_CLUSTER_ID when the directory belongs to another cluster.
   */
  async adoptClusterId(clusterId: ClusterId): Promise<void> {
    this.expectClusterId(clusterId)
    // Both roles of a node may learn of the cluster at the same moment.
    await this.#structure.run(async () => {
      this.expectClusterId(clusterId)
      const meta: DirectoryMeta = this.#files.meta
      if (meta.clusterId === null) await this.#files.writeMeta({ ...meta, clusterId })
    })
  }

  /**
   * Raises the metadata version that a node must read to start here, durably and soon; earlier releases then refuse to start.
   * After a failure, say on a full disk, the next call tries again.
   */
  noteMetadataVersion(metadataVersion: number): void {
    if (metadataVersion <= this.#files.meta.metadataVersion) return
    const note = async (): Promise<void> => {
      const { meta } = this.#files
      if (metadataVersion <= meta.metadataVersion) return
      await this.#files.writeMeta({ ...meta, metadataVersion })
      this.#options.log.info('metadata-version-raised', { metadataVersion })
    }
    this.#structure.run(note).catch((error: unknown) => {
      this.#options.log.warn('metadata-version-not-noted', { metadataVersion, error })
    })
  }

  /** Stores the epoch of the broker's registration, durably. Calls must not overlap. */
  setBrokerEpoch(brokerEpoch: BrokerEpoch): Promise<void> {
    return this.#files.writeBrokerEpoch(brokerEpoch)
  }

  /** The partitions with a log in this directory, open or not. */
  partitions(): TopicPartition[] {
    return [...this.#partitions.values()]
  }

  /** The high watermark of the last checkpoint; undefined without one. It may lie beyond the log end. */
  highWatermark({ topicId, partition }: TopicPartition): Offset | undefined {
    return this.#files.highWatermark(partitionKey(topicId, partition))
  }

  /**
   * Opens the log of a partition. It must not be open yet.
   * @throws VltavaError UNKNOWN_TOPIC_OR_PARTITION without a log, unless `create` is set; CorruptLogError when damage leaves
   *   nothing to open.
   */
  async openPartition(partition: TopicPartition, options: OpenPartitionOptions): Promise<PartitionLog> {
    const key = partitionKey(partition.topicId, partition.partition)
    const isNew = !this.#partitions.has(key)
    if (isNew) {
      if (!options.create) throw this.#noPartition(key, partition)
      await this.#structure.run(async () => {
        await this.#files.forget(key)
        await this.#topics.make(partition)
      })
      this.#partitions.set(key, partition)
    }
    if (!this.#files.isMade(key)) this.#unrecorded.add(key)
    const log = await this.#openLog({
      ...partition,
      ...options,
      path: this.#topics.pathOf(partition),
      room: this.#room,
      toleratesDamage: true,
    })
    await this.#noteMade(key, log)
    return log
  }

  /**
   * Whether a log of the partition was made in this directory and not deleted. True for a lost log, and when a damaged checkpoint
   * leaves it open.
   */
  hadLog({ topicId, partition }: TopicPartition): boolean {
    return this.#files.hadLog(partitionKey(topicId, partition))
  }

  /** Opens the log of the controller, or makes it. */
  async openMetadataLog(options: Omit<OpenPartitionOptions, 'create'>): Promise<PartitionLog> {
    const path = joinPath(this.#options.path, 'metadata')
    await makeDurableDirectory(this.#environment.fileSystem, path)
    // It may fill the disk: without it nothing could be deleted.
    return this.#openLog({
      ...METADATA_LOG,
      ...options,
      path,
      room: ALL_ROOM,
      toleratesDamage: false,
      hasProducers: false,
    })
  }

  /**
   * Closes the log of a partition and deletes it, durably when it resolves. Its files go after `file.delete.delay.ms`, or at once
   * when the disk is full.
   * @param delayMs that setting of the topic; left out when the topic is gone: then the last known value counts.
   */
  async deletePartition(partition: TopicPartition, delayMs?: number): Promise<void> {
    const key = partitionKey(partition.topicId, partition.partition)
    const log = this.#logs.get(key)
    await log?.close({ flush: false })
    this.#logs.delete(key)
    // The default is for a topic that was deleted while this node was off: its settings are unknown.
    const { fileDeleteDelayMs: lastKnownMs } =
      log?.settings ?? this.#closedHere.get(key) ?? LOG_SETTINGS_DEFAULT
    const fileDeleteDelayMs = delayMs ?? lastKnownMs
    await this.#structure.run(async () => {
      const dueMs = Math.min(this.#options.clock.wallMs() + fileDeleteDelayMs, Number.MAX_SAFE_INTEGER)
      const deleted = await this.#topics.setDeleted(partition, dueMs)
      this.#partitions.delete(key)
      this.#closedHere.delete(key)
      this.#unrecorded.delete(key)
      // The files first: on a full disk their space is needed for the checkpoints.
      const isDue = deleted !== null && this.#environment.removals.isDue(fileDeleteDelayMs)
      if (isDue) await this.#topics.removeDeleted(deleted)
      else if (deleted !== null) this.#removeLater(deleted)
      await this.#forget(key)
    })
  }

  /** Closes the log of a partition, which stays on disk and can be opened again. */
  async closePartition(partition: TopicPartition): Promise<void> {
    const key = partitionKey(partition.topicId, partition.partition)
    const log = this.#logs.get(key)
    if (log === undefined) return
    await log.close()
    this.#logs.delete(key)
    this.#files.closed(key, log.flushedOffset)
    this.#closedHere.set(key, log.settings)
  }

  /**
   * Stores the recovery points, where recovery begins after a crash, and the high watermarks.
   * @param highWatermarks of some or all partitions; the others keep theirs.
   * @throws VltavaError STORAGE_ERROR; the directory has failed then.
   */
  async checkpoint(highWatermarks: ReadonlyMap<PartitionKey, Offset>): Promise<void> {
    for (const log of this.#logs.values()) await this.#writeIndexes(log)
    await this.#files.saveCheckpoints(highWatermarks)
    await this.#environment.fileSystem.closeUnused()
  }

  /**
   * Closes all logs and releases the lock.
   * @param options `cleanBrokerEpoch`: marks the stop as clean when everything could be flushed; null when not all logs were
   *   open, or the node is no broker. `highWatermarks` as for `checkpoint`.
   * @throws VltavaError STORAGE_ERROR when not everything could be flushed; the lock is released nevertheless.
   */
  async close(options: {
    readonly cleanBrokerEpoch: BrokerEpoch | null
    readonly highWatermarks?: ReadonlyMap<PartitionKey, Offset>
  }): Promise<void> {
    const { failure, removals } = this.#environment
    this.#room.stop()
    try {
      await removals.close()
      await this.#structure.close()
      const flush = !failure.isTripped
      const closed = await Promise.allSettled([...this.#logs.values()].map((log) => log.close({ flush })))
      for (const outcome of closed) if (outcome.status === 'rejected') throw outcome.reason
      if (failure.isTripped) return
      await this.#files.saveCheckpoints(options.highWatermarks ?? new Map())
      // Last, because the mark says that everything else is on disk.
      if (options.cleanBrokerEpoch !== null) await this.#files.writeCleanShutdown(options.cleanBrokerEpoch)
    } finally {
      await this.#lock.release()
    }
  }

  async #openLog(
    options: Omit<OpenLogOptions, 'recoveryPoint' | 'lowerRecoveryPoint' | 'logStart' | 'endIsKnown'>,
  ): Promise<PartitionLog> {
    const key = partitionKey(options.topicId, options.partition)
    assert(!this.#logs.has(key) && !this.#opening.has(key), `the log of ${key} is open already`)
    this.#opening.add(key)
    try {
      const log = await openLog(this.#environment, {
        ...options,
        recoveryPoint: this.#files.recoveryPoint(key),
        endIsKnown: this.#cleanShutdownBrokerEpoch !== null || this.#closedHere.has(key),
        lowerRecoveryPoint: (offset) => this.#files.lowerRecoveryPoint(key, offset),
        logStart: this.#files.logStart(key),
      })
      this.#logs.set(key, log)
      return log
    } finally {
      this.#opening.delete(key)
    }
  }

  #removeLater(deleted: DeletedPartition): void {
    const run = (): Promise<void> => this.#structure.run(() => this.#topics.removeDeleted(deleted))
    const delayMs = deleted.dueMs - this.#options.clock.wallMs()
    this.#environment.removals.add({ path: deleted.path, run }, delayMs)
  }

  /** Without the note a log that is lost later would look as if it had never been made. */
  async #noteMade(key: PartitionKey, log: PartitionLog): Promise<void> {
    if (!this.#unrecorded.has(key)) return
    try {
      await this.#files.made(key)
      this.#unrecorded.delete(key)
    } catch (error) {
      this.#logs.delete(key)
      await log.close({ flush: false })
      throw error
    }
  }

  async #forget(key: PartitionKey): Promise<void> {
    try {
      await this.#files.forget(key)
    } catch (error) {
      if (this.#environment.failure.isTripped) throw error
      // The next checkpoint leaves the log out. A new log under the same key calls `forget` again first.
      this.#options.log.warn('checkpoint-failed', { path: this.path, error })
    }
  }

  async #writeIndexes(log: PartitionLog): Promise<void> {
    try {
      await log.writeIndexes()
    } catch (error) {
      if (isNotFound(error)) {
        // The directory of the log was removed: records in its open files are lost when these are closed.
        this.#environment.failure.trip(error)
        return
      }
      // Indexes can be rebuilt from the log; a full disk must not stop the checkpoint.
      this.#options.log.warn('index-not-written', { topicId: log.topicId, partition: log.partition, error })
    }
  }

  #noPartition(key: PartitionKey, { topicId, partition }: TopicPartition): VltavaError {
    const recoveryPoint = this.#files.recoveryPoint(key)
    const lost =
      recoveryPoint === 0 ? '' : `, although it had ${recoveryPoint} offsets flushed here: it is lost`
    return new VltavaError(
      'UNKNOWN_TOPIC_OR_PARTITION',
      `The data directory has no log of partition ${partition} of topic ${topicId}${lost}.`,
    )
  }
}

/** Each waiting call is a small closure; a starting broker may create all of its partitions at once. */
const STRUCTURE_CHANGES_MAX = 1_000_000
