// The state files of a data directory:
// - meta.json, the identity of the directory (directory-identity.ts).
// - `clean-shutdown`, a marker that exists only while the node is stopped, and only if the stop has flushed everything.
// - `broker-epoch`, the epoch of the broker's last registration.
// - Three checkpoints with one offset for each log: `recovery-points`, `high-watermarks` and `log-start-offsets`.
import { assert } from '../../../base/assert.ts'
import { SerialExecutor } from '../../../base/async/concurrency.ts'
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { BrokerEpoch, NodeId, Offset, PartitionKey } from '../../../model/ids.ts'
import { AtomicFile, type FileDependencies, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import type { StorageFailure } from '../files/disk-health.ts'
import { isTransientError, joinPath, storageError } from '../files/file-system.ts'
import type { LogStartCheckpoint } from '../partition-log/log-context.ts'
import { type DirectoryMeta, metaFileOf, readMeta, unreadableMetaError } from './directory-identity.ts'

interface DirectoryFilesOptions extends FileDependencies {
  readonly path: string
  readonly log: Log
  readonly failure: StorageFailure
  readonly logs: ReadonlyMap<PartitionKey, { readonly recoveryPoint: Offset }>
}

export class DirectoryFiles {
  readonly #options: DirectoryFilesOptions
  readonly #metaFile: AtomicFile
  readonly #cleanShutdownFile: AtomicFile
  readonly #brokerEpochFile: AtomicFile
  readonly #recoveryPointsFile: OffsetCheckpoint
  readonly #highWatermarksFile: OffsetCheckpoint
  readonly #logStartsFile: OffsetCheckpoint
  /** The recovery points to checkpoint. The entries of open logs are refreshed at each whole write. */
  #recoveryPoints = new Map<PartitionKey, Offset>()
  #highWatermarks = new Map<PartitionKey, Offset>()
  /** Counts the changes of high watermarks. It starts ahead, so that the first checkpoint replaces a missing or corrupt file. */
  #highWatermarksVersion = 1
  #savedHighWatermarksVersion = 0
  /** Checkpoints whose last write failed: their files are older than memory. */
  readonly #unsavedCheckpoints = new Set<OffsetCheckpoint>()
  /** New logs whose entry in the recovery point checkpoint may not be on disk yet. */
  readonly #unsavedCreations = new Set<PartitionKey>()
  #logStartOffsets = new Map<PartitionKey, Offset>()
  #meta: DirectoryMeta | null = null
  #brokerEpoch: BrokerEpoch | null = null
  #hadUnconfirmedLogs = false
  #isNewDisk = true
  #isSavedAsNewDisk = false
  /** A registration and a checkpoint may both write the file. */
  readonly #brokerEpochWrites = new SerialExecutor()

  constructor(options: DirectoryFilesOptions) {
    this.#options = options
    this.#metaFile = metaFileOf(options, options.path)
    this.#cleanShutdownFile = this.#createAtomicFile('clean-shutdown', 1)
    this.#brokerEpochFile = this.#createAtomicFile('broker-epoch', 1)
    const { cpu } = options
    const fileOf = (name: string): AtomicFile => this.#createAtomicFile(name, CHECKPOINT_VERSION)
    this.#recoveryPointsFile = new OffsetCheckpoint({
      cpu,
      file: fileOf('recovery-points'),
      changesFile: fileOf(`recovery-points${CHANGES_SUFFIX}`),
      offsets: () => this.#recoveryPoints,
      beforeWholeWrite: () => this.#updateRecoveryPoints(),
    })
    this.#highWatermarksFile = new OffsetCheckpoint({
      cpu,
      file: fileOf('high-watermarks'),
      changesFile: fileOf(`high-watermarks${CHANGES_SUFFIX}`),
      offsets: () => this.#highWatermarks,
    })
    this.#logStartsFile = new OffsetCheckpoint({
      cpu,
      file: fileOf('log-start-offsets'),
      offsets: () => this.#logStartOffsets,
    })
  }

  /** Reads meta.json, or creates it in a new directory. Throws as `readMeta`, and STORAGE_ERROR if logs exist without it. */
  async loadMeta(nodeId: NodeId, random: Random): Promise<void> {
    this.#meta = await readMeta(this.#metaFile, nodeId)
    if (this.#meta !== null) return
    const { fileSystem, path } = this.#options
    for (const logs of ['topics', 'metadata']) {
      if (await fileSystem.exists(joinPath(path, logs))) throw unreadableMetaError(this.#metaFile, 'missing')
    }
    const directoryId = randomId(random)
    await this.writeMeta({ clusterId: null, nodeId, directoryId, metadataVersion: 0, hasJournal: false })
  }

  get meta(): DirectoryMeta {
    assert(this.#meta !== null, 'the identity of the directory is read first')
    return this.#meta
  }

  async writeMeta(meta: DirectoryMeta): Promise<void> {
    await this.#metaFile.write(meta)
    this.#meta = meta
  }

  /** Returns the marker's broker epoch, or null. The marker is removed durably: any write to a log would invalidate it. */
  async consumeCleanShutdownMarker(): Promise<BrokerEpoch | null> {
    const marker = await this.#readBrokerEpoch(this.#cleanShutdownFile)
    await this.#cleanShutdownFile.remove()
    this.#hadUnconfirmedLogs = marker?.hasUnconfirmedLogs === true
    return marker?.brokerEpoch ?? null
  }

  /**
   * After an unclean start, a log may be an old copy from a restored disk. It is *unconfirmed* until it is in the ISR together with another
   * replica. This says whether the previous run still had such logs at its clean stop.
   */
  get hadUnconfirmedLogs(): boolean {
    return this.#hadUnconfirmedLogs
  }

  writeCleanShutdown(brokerEpoch: BrokerEpoch, hasUnconfirmedLogs = this.#hadUnconfirmedLogs): Promise<void> {
    return this.#cleanShutdownFile.write({ brokerEpoch, ...(hasUnconfirmedLogs && { hasUnconfirmedLogs }) })
  }

  async load(): Promise<void> {
    const { log } = this.#options
    const registration = await this.#readBrokerEpoch(this.#brokerEpochFile)
    this.#brokerEpoch = registration?.brokerEpoch ?? null
    this.#isSavedAsNewDisk = registration?.isNewDisk === true
    this.#isNewDisk = registration === null || this.#isSavedAsNewDisk
    this.#recoveryPoints = await this.#recoveryPointsFile.load(log)
    this.#highWatermarks = await this.#highWatermarksFile.load(log)
    this.#logStartOffsets = await this.#logStartsFile.load(log)
  }

  get brokerEpoch(): BrokerEpoch | null {
    return this.#brokerEpoch
  }

  writeBrokerEpoch(brokerEpoch: BrokerEpoch): Promise<void> {
    return this.#brokerEpochWrites.run(() => this.#saveBrokerEpoch(brokerEpoch))
  }

  /** True from the creation of the directory until `markCaughtUp`, when the broker has copied all its partitions. */
  get isNewDisk(): boolean {
    return this.#isNewDisk
  }

  markCaughtUp(): void {
    this.#isNewDisk = false
  }

  /** The offset below which the log was known to be fsynced in its segments, as of the last checkpoint. */
  recoveryPoint(key: PartitionKey): Offset {
    return this.#recoveryPoints.get(key) ?? 0
  }

  /** Whether the log was created in this directory and not deleted since. Also true if a corrupt checkpoint file makes that unknown. */
  wasLogCreatedHere(key: PartitionKey): boolean {
    return this.#recoveryPoints.has(key) || this.#recoveryPointsFile.wasCorrupt
  }

  isLogCreationDurable(key: PartitionKey): boolean {
    return this.#recoveryPoints.has(key) && !this.#unsavedCreations.has(key)
  }

  /** Records durably that the logs exist, so that a missing directory is later recognised as data loss. */
  async persistLogCreations(keys: readonly PartitionKey[]): Promise<void> {
    for (const key of keys) {
      if (!this.#recoveryPoints.has(key)) this.#recoveryPoints.set(key, 0)
      this.#unsavedCreations.add(key)
    }
    await this.#saveCheckpoint(this.#recoveryPointsFile, keys)
    for (const key of keys) this.#unsavedCreations.delete(key)
  }

  highWatermark(key: PartitionKey): Offset | undefined {
    return this.#highWatermarks.get(key)
  }

  /** Reads and saves a log's checkpointed start offset, which is needed when that offset lies inside the first segment. */
  logStartCheckpoint(key: PartitionKey): LogStartCheckpoint {
    const offset = (): Offset => this.#logStartOffsets.get(key) ?? 0
    return {
      get offset() {
        return offset()
      },
      save: (startOffset) => this.#saveLogStart(key, startOffset),
    }
  }

  setHighWatermarks(highWatermarks: ReadonlyMap<PartitionKey, Offset>): void {
    for (const [key, offset] of highWatermarks) {
      if (this.#highWatermarks.get(key) === offset) continue
      this.#highWatermarks.set(key, offset)
      this.#highWatermarksVersion++
    }
  }

  /** Saves a high watermark at once. On a full disk it does not throw, and the next checkpoint saves the value. */
  async saveHighWatermark(key: PartitionKey, offset: Offset): Promise<void> {
    this.#highWatermarks.set(key, offset)
    await this.#saveCheckpoint(this.#highWatermarksFile).catch(() => this.#options.failure.throwIfFailed())
  }

  async saveCheckpoints(): Promise<void> {
    // This file is written even if it is unchanged. That reveals a failed disk to an idle broker, and shows tools in other
    // containers that the directory is in use.
    await this.#saveCheckpoint(this.#recoveryPointsFile)
    const version = this.#highWatermarksVersion
    const file = this.#highWatermarksFile
    if (
      version > this.#savedHighWatermarksVersion ||
      file.hasChangesFile ||
      this.#unsavedCheckpoints.has(file)
    )
      await this.#saveCheckpoint(file)
    this.#savedHighWatermarksVersion = version
    // Record that the disk is no longer new. If it is full, the next checkpoint tries again.
    if (this.#isSavedAsNewDisk && !this.#isNewDisk)
      await this.#brokerEpochWrites
        .run(() => this.#saveBrokerEpoch(this.#brokerEpoch!))
        .catch(() => this.#options.failure.throwIfFailed())
  }

  onLogClosed(key: PartitionKey, recoveryPoint: Offset): void {
    this.#recoveryPoints.set(key, recoveryPoint)
  }

  /** Durably lowers the recovery point of an open log. The log must already have lowered it to `offset` in memory. */
  async lowerRecoveryPoint(key: PartitionKey, offset: Offset): Promise<void> {
    const isUnsaved = this.#unsavedCheckpoints.has(this.#recoveryPointsFile)
    if (isUnsaved || this.recoveryPoint(key) > offset) await this.#saveCheckpoint(this.#recoveryPointsFile)
  }

  /** Durably removes deleted logs from all checkpoints, so that a new log under the same key starts at 0. */
  async removeFromCheckpoints(keys: readonly PartitionKey[]): Promise<void> {
    for (const key of keys) this.#unsavedCreations.delete(key)
    await this.#removeFrom(this.#recoveryPoints, this.#recoveryPointsFile, keys)
    await this.#removeFrom(this.#highWatermarks, this.#highWatermarksFile, keys)
    await this.#removeFrom(this.#logStartOffsets, this.#logStartsFile, keys)
  }

  async #removeFrom(
    offsets: Map<PartitionKey, Offset>,
    checkpoint: OffsetCheckpoint,
    keys: readonly PartitionKey[],
  ): Promise<void> {
    // A second removal precedes a new log under the same key. The old offset must then leave the main file, which older releases read alone.
    const isRepeated = keys.some((key) => !offsets.has(key) && checkpoint.hasChanged(key))
    const removed = keys.filter((key) => offsets.delete(key))
    if (isRepeated || this.#unsavedCheckpoints.has(checkpoint)) await this.#saveCheckpoint(checkpoint)
    else if (removed.length > 0) await this.#saveCheckpoint(checkpoint, removed)
  }

  /** Checkpoints a new log start offset. On failure, such as a full disk, the old offset is kept, also in memory. */
  async #saveLogStart(key: PartitionKey, startOffset: Offset): Promise<void> {
    const before = this.#logStartOffsets.get(key)
    this.#logStartOffsets.set(key, startOffset)
    try {
      await this.#logStartsFile.save()
    } catch (error) {
      if (before === undefined) this.#logStartOffsets.delete(key)
      else this.#logStartOffsets.set(key, before)
      throw error
    }
  }

  #updateRecoveryPoints(): void {
    for (const [key, log] of this.#options.logs) this.#recoveryPoints.set(key, log.recoveryPoint)
  }

  /**
   * An I/O error marks the data directory as failed, because recovery would later start at the wrong offset (STO-21). Lack of
   * space or descriptors only throws: the old file is still valid for a log that has only grown.
   */
  async #saveCheckpoint(checkpoint: OffsetCheckpoint, keys?: readonly PartitionKey[]): Promise<void> {
    const { failure } = this.#options
    try {
      await checkpoint.save(keys)
      this.#unsavedCheckpoints.delete(checkpoint)
    } catch (error) {
      this.#unsavedCheckpoints.add(checkpoint)
      if (isTransientError(error) && !failure.hasFailed) throw storageError(error)
      failure.markFailed(error)
    }
    failure.throwIfFailed()
  }

  async #saveBrokerEpoch(brokerEpoch: BrokerEpoch): Promise<void> {
    const isNewDisk = this.#isNewDisk
    await this.#brokerEpochFile.write({ brokerEpoch, ...(isNewDisk && { isNewDisk }) })
    this.#brokerEpoch = brokerEpoch
    this.#isSavedAsNewDisk = isNewDisk
  }

  async #readBrokerEpoch(file: AtomicFile): Promise<{
    readonly brokerEpoch: BrokerEpoch
    readonly hasUnconfirmedLogs?: unknown
    readonly isNewDisk?: unknown
  } | null> {
    const content = await file.read()
    if (content.status === 'absent') return null
    if (content.status === 'ok' && isObject(content.data)) {
      const { brokerEpoch } = content.data
      if (isNonNegativeInteger(brokerEpoch)) return { ...content.data, brokerEpoch }
    }
    // Without a stored broker epoch the previous shutdown counts as unclean, which is safe.
    this.#options.log.warn('broker-epoch-damaged', { path: file.path })
    return null
  }

  #createAtomicFile(name: string, version: number): AtomicFile {
    const { fileSystem, cpu, path } = this.#options
    return new AtomicFile({ fileSystem, cpu, path: joinPath(path, name), format: name, version })
  }
}

export const CHECKPOINT_VERSION = 1
export const CHANGES_SUFFIX = '-changes'

/** The most entries in the file of changes. A checkpoint that has no more than these is always written whole. */
export const CHANGED_KEYS_MAX = 128

interface OffsetCheckpointOptions {
  readonly cpu: ChecksumsAndCodecs
  readonly file: AtomicFile
  /** Without it, the checkpoint is always written whole. */
  readonly changesFile?: AtomicFile
  readonly offsets: () => ReadonlyMap<string, Offset>
  readonly beforeWholeWrite?: () => void
}

interface Changes {
  readonly checksum: number
  readonly added: ReadonlyMap<string, Offset>
  readonly removed: readonly string[]
}

/**
 * One file with an offset for each log of a data directory, such as the recovery points (Kafka: OffsetCheckpointFile). A file per
 * log would cost one atomic replace each, and a disk manages only 1,400 to 3,900 of those per second.
 *
 * A large checkpoint is not rewritten for each log that is created or deleted. Those entries go into a second, small file of changes, until
 * the next whole write. The changes name the checksum of the entries to which they apply, so a whole write voids them in the same step, even
 * one by a release that does not know them. To such a release, they look like creations and deletions that a crash has interrupted.
 */
class OffsetCheckpoint {
  readonly #options: OffsetCheckpointOptions
  /** The keys that were added or removed since the last whole write, each with the number of the last write that began before that. */
  readonly #changedKeys = new Map<string, number>()
  #writeCount = 0
  /** The checksum of the entries in the main file; null if the next write must be a whole one. */
  #checksum: number | null = null
  #needsWholeWrite = false
  #hasChangesFile = false
  #nextSave: Deferred<void> | null = null
  #isSaving = false
  #isCorrupt = false

  constructor(options: OffsetCheckpointOptions) {
    this.#options = options
  }

  /** Returns an empty map if the file is absent or corrupt. */
  async load(log: Log): Promise<Map<string, Offset>> {
    const { file, changesFile } = this.#options
    const offsets = (await this.#read(file, parseOffsets, log)) ?? new Map<string, Offset>()
    const changes = changesFile && (await this.#read(changesFile, parseChanges, log))
    this.#hasChangesFile = changes !== undefined
    if (!changes || changes.checksum !== this.#checksumOf([...offsets])) return offsets
    for (const key of changes.removed) offsets.delete(key)
    for (const [key, offset] of changes.added) offsets.set(key, offset)
    for (const key of [...changes.removed, ...changes.added.keys()]) this.#changedKeys.set(key, 0)
    return offsets
  }

  get wasCorrupt(): boolean {
    return this.#isCorrupt
  }

  /** Whether the file of changes exists, which the next `save` removes. */
  get hasChangesFile(): boolean {
    return this.#hasChangesFile
  }

  /** Whether the key was added or removed since the last whole write. */
  hasChanged(key: string): boolean {
    return this.#changedKeys.has(key)
  }

  /**
   * Writes the current offsets. Calls made during a write are coalesced into one further write.
   * @param keys if given, only the addition or removal of these keys has to become durable.
   */
  save(keys?: readonly string[]): Promise<void> {
    if (keys === undefined) this.#needsWholeWrite = true
    else for (const key of keys) this.#changedKeys.set(key, this.#writeCount)
    this.#nextSave ??= deferred()
    const { promise } = this.#nextSave
    if (!this.#isSaving) {
      this.#isSaving = true
      this.#runPendingSaves().catch(() => {})
    }
    return promise
  }

  async #runPendingSaves(): Promise<void> {
    while (this.#nextSave !== null) {
      const saved = this.#nextSave
      this.#nextSave = null
      this.#writeCount++
      const isWhole =
        this.#needsWholeWrite || this.#checksum === null || this.#changedKeys.size > CHANGED_KEYS_MAX
      await (isWhole ? this.#writeWhole() : this.#writeChanges()).then(saved.resolve, saved.reject)
    }
    this.#isSaving = false
  }

  async #writeWhole(): Promise<void> {
    const { file, changesFile, offsets, beforeWholeWrite } = this.#options
    this.#needsWholeWrite = false
    this.#checksum = null
    beforeWholeWrite?.()
    const entries = [...offsets()]
    await file.write(entries)
    // The new entries may equal the old ones, if the changes have been undone.
    if (this.#hasChangesFile) await changesFile!.remove()
    this.#hasChangesFile = false
    for (const [key, write] of this.#changedKeys) if (write < this.#writeCount) this.#changedKeys.delete(key)
    if (changesFile && entries.length > CHANGED_KEYS_MAX) this.#checksum = this.#checksumOf(entries)
  }

  #writeChanges(): Promise<void> {
    const offsets = this.#options.offsets()
    const keys = [...this.#changedKeys.keys()]
    const added = keys.filter((key) => offsets.has(key)).map((key) => [key, offsets.get(key)])
    const removed = keys.filter((key) => !offsets.has(key))
    this.#hasChangesFile = true
    return this.#options.changesFile!.write({ checksum: this.#checksum, added, removed })
  }

  #checksumOf(entries: readonly (readonly [string, Offset])[]): number {
    const { cpu } = this.#options
    return cpu.crc32c(cpu.encodeUtf8(JSON.stringify(entries)))
  }

  /** Resolves to undefined if the file is absent, and to null if it is corrupt. */
  async #read<T>(
    file: AtomicFile,
    parse: (data: unknown) => T | null,
    log: Log,
  ): Promise<T | null | undefined> {
    const content = await file.read()
    if (content.status === 'absent') return undefined
    if (content.status === 'newer') throw file.unsupportedVersionError(content.version)
    const parsed = content.status === 'ok' ? parse(content.data) : null
    if (parsed === null) {
      this.#isCorrupt = true
      log.warn('checkpoint-damaged', { path: file.path })
    }
    return parsed
  }
}

export function parseChanges(data: unknown): Changes | null {
  if (!isObject(data)) return null
  const { checksum, removed } = data
  const added = parseOffsets(data['added'])
  const areKeys = Array.isArray(removed) && removed.every((key) => typeof key === 'string')
  return isNonNegativeInteger(checksum) && added !== null && areKeys ? { checksum, added, removed } : null
}

function parseOffsets(data: unknown): Map<string, Offset> | null {
  if (!Array.isArray(data)) return null
  const offsets = new Map<string, Offset>()
  for (const pair of data as unknown[]) {
    if (!Array.isArray(pair)) return null
    const [key, offset] = pair as unknown[]
    if (typeof key !== 'string' || !isNonNegativeInteger(offset)) return null
    offsets.set(key, offset)
  }
  return offsets
}
