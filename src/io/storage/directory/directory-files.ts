// The state files of a data directory:
// - meta.json, the identity of the directory (directory-identity.ts).
// - `clean-shutdown`, a marker that exists only while the node is stopped, and only if the stop has flushed everything.
// - `broker-epoch`, the epoch of the broker's last registration, and whether the disk is still new (`isNewDisk`).
// - Three checkpoints with one offset for each log: `recovery-points`, `high-watermarks` and `log-start-offsets`. The first two are not
//   always written whole: added and removed logs can go into a small file of changes (OffsetCheckpoint).

import { assert } from '../../../base/assert.ts'
import { SerialExecutor } from '../../../base/async/concurrency.ts'
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import { randomId } from '../../../base/random.ts'
import type { BrokerEpoch, NodeId, Offset, PartitionKey } from '../../../model/ids.ts'
import { AtomicFile, isNonNegativeInteger, isObject } from '../files/atomic-file.ts'
import type { DirectoryContext } from '../files/directory-context.ts'
import { isTransientError, joinPath, storageError } from '../files/file-system.ts'
import type { LogStartCheckpoint } from '../partition-log/log-context.ts'
import { type DirectoryMeta, metaFileOf, readMeta, unreadableMetaError } from './directory-identity.ts'

export class DirectoryFiles {
  readonly #context: DirectoryContext
  readonly #metaFile: AtomicFile
  readonly #cleanShutdownFile: AtomicFile
  readonly #brokerEpochFile: AtomicFile
  /** The entries of open logs are refreshed at each whole write. */
  readonly #recoveryPoints: OffsetCheckpoint
  readonly #highWatermarks: OffsetCheckpoint
  readonly #logStarts: OffsetCheckpoint
  /** Counts the changes of high watermarks. It starts ahead, so that the first checkpoint replaces a missing or corrupt file. */
  #highWatermarksVersion = 1
  #savedHighWatermarksVersion = 0
  /** Checkpoints whose last write failed: their files are older than memory. */
  readonly #unsavedCheckpoints = new Set<OffsetCheckpoint>()
  /** New logs whose entry in the recovery point checkpoint may not be on disk yet. */
  readonly #unsavedCreations = new Set<PartitionKey>()
  #meta: DirectoryMeta | null = null
  #brokerEpoch: BrokerEpoch | null = null
  #cleanShutdownBrokerEpoch: BrokerEpoch | null = null
  #hadUnconfirmedLogs = false
  #isNewDisk = true
  #isSavedAsNewDisk = false
  /** A registration and a checkpoint may both write the file. */
  readonly #brokerEpochWrites = new SerialExecutor()

  constructor(
    context: DirectoryContext,
    openLogs: ReadonlyMap<PartitionKey, { readonly recoveryPoint: Offset }>,
  ) {
    this.#context = context
    this.#metaFile = metaFileOf(context, context.path)
    this.#cleanShutdownFile = stateFile(context, 'clean-shutdown', 1)
    this.#brokerEpochFile = stateFile(context, 'broker-epoch', 1)
    this.#recoveryPoints = new OffsetCheckpoint(context, 'recovery-points', 'changes', () => {
      for (const [key, log] of openLogs) this.#recoveryPoints.offsets.set(key, log.recoveryPoint)
    })
    this.#highWatermarks = new OffsetCheckpoint(context, 'high-watermarks', 'changes')
    this.#logStarts = new OffsetCheckpoint(context, 'log-start-offsets', 'always-whole')
  }

  /** Reads meta.json, or creates it in a new directory. Throws as `readMeta`, and STORAGE_ERROR if logs exist without it. */
  async loadMeta(nodeId: NodeId): Promise<void> {
    this.#meta = await readMeta(this.#metaFile, nodeId)
    if (this.#meta !== null) return
    const { fileSystem, path, random } = this.#context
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

  /** Reads the marker and removes it durably: any write to a log would invalidate it. */
  async consumeCleanShutdownMarker(): Promise<void> {
    const marker = await this.#readBrokerEpoch(this.#cleanShutdownFile)
    await this.#cleanShutdownFile.remove()
    this.#hadUnconfirmedLogs = marker?.hasUnconfirmedLogs === true
    this.#cleanShutdownBrokerEpoch = marker?.brokerEpoch ?? null
  }

  /** The broker epoch in the marker; null if there was none. */
  get cleanShutdownBrokerEpoch(): BrokerEpoch | null {
    return this.#cleanShutdownBrokerEpoch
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
    const registration = await this.#readBrokerEpoch(this.#brokerEpochFile)
    this.#brokerEpoch = registration?.brokerEpoch ?? null
    this.#isSavedAsNewDisk = registration?.isNewDisk === true
    this.#isNewDisk = registration === null || this.#isSavedAsNewDisk
    await this.#recoveryPoints.load()
    await this.#highWatermarks.load()
    await this.#logStarts.load()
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
    return this.#recoveryPoints.offsets.get(key) ?? 0
  }

  /** Whether the log was created in this directory and not deleted since. Also true if a corrupt checkpoint file makes that unknown. */
  wasLogCreatedHere(key: PartitionKey): boolean {
    return this.#recoveryPoints.offsets.has(key) || this.#recoveryPoints.wasCorrupt
  }

  isLogCreationDurable(key: PartitionKey): boolean {
    return this.#recoveryPoints.offsets.has(key) && !this.#unsavedCreations.has(key)
  }

  /** Records durably that the logs exist, so that a missing directory is later recognised as data loss. */
  async persistLogCreations(keys: readonly PartitionKey[]): Promise<void> {
    for (const key of keys) {
      if (!this.#recoveryPoints.offsets.has(key)) this.#recoveryPoints.offsets.set(key, 0)
      this.#unsavedCreations.add(key)
    }
    await this.#saveCheckpoint(this.#recoveryPoints, keys)
    for (const key of keys) this.#unsavedCreations.delete(key)
  }

  highWatermark(key: PartitionKey): Offset | undefined {
    return this.#highWatermarks.offsets.get(key)
  }

  /** Reads and saves a log's checkpointed start offset, which is needed when that offset lies inside the first segment. */
  logStartCheckpoint(key: PartitionKey): LogStartCheckpoint {
    const offset = (): Offset => this.#logStarts.offsets.get(key) ?? 0
    return {
      get offset() {
        return offset()
      },
      save: (startOffset) => this.#saveLogStart(key, startOffset),
    }
  }

  setHighWatermarks(highWatermarks: ReadonlyMap<PartitionKey, Offset>): void {
    for (const [key, offset] of highWatermarks) {
      if (this.#highWatermarks.offsets.get(key) === offset) continue
      this.#highWatermarks.offsets.set(key, offset)
      this.#highWatermarksVersion++
    }
  }

  /** Saves a high watermark at once. On a full disk it does not throw, and the next checkpoint saves the value. */
  async saveHighWatermark(key: PartitionKey, offset: Offset): Promise<void> {
    this.#highWatermarks.offsets.set(key, offset)
    await this.#saveCheckpoint(this.#highWatermarks).catch(() => this.#context.failure.throwIfFailed())
  }

  async saveCheckpoints(): Promise<void> {
    // This file is written even if it is unchanged. That reveals a failed disk to an idle broker, and shows tools in other
    // containers that the directory is in use.
    await this.#saveCheckpoint(this.#recoveryPoints)
    const version = this.#highWatermarksVersion
    const file = this.#highWatermarks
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
        .catch(() => this.#context.failure.throwIfFailed())
  }

  onLogClosed(key: PartitionKey, recoveryPoint: Offset): void {
    this.#recoveryPoints.offsets.set(key, recoveryPoint)
  }

  /** Durably lowers the recovery point of an open log. The log must already have lowered it to `offset` in memory. */
  async lowerRecoveryPoint(key: PartitionKey, offset: Offset): Promise<void> {
    const isUnsaved = this.#unsavedCheckpoints.has(this.#recoveryPoints)
    if (isUnsaved || this.recoveryPoint(key) > offset) await this.#saveCheckpoint(this.#recoveryPoints)
  }

  /** Durably removes deleted logs from all checkpoints, so that a new log under the same key starts at 0. */
  async removeFromCheckpoints(keys: readonly PartitionKey[]): Promise<void> {
    for (const key of keys) this.#unsavedCreations.delete(key)
    await this.#removeFrom(this.#recoveryPoints, keys)
    await this.#removeFrom(this.#highWatermarks, keys)
    await this.#removeFrom(this.#logStarts, keys)
  }

  async #removeFrom(checkpoint: OffsetCheckpoint, keys: readonly PartitionKey[]): Promise<void> {
    const { offsets } = checkpoint
    // A second removal precedes a new log under the same key. The old offset must then leave the main file, which older releases read alone.
    const isRepeated = keys.some((key) => !offsets.has(key) && checkpoint.hasChanged(key))
    const removed = keys.filter((key) => offsets.delete(key))
    if (isRepeated || this.#unsavedCheckpoints.has(checkpoint)) await this.#saveCheckpoint(checkpoint)
    else if (removed.length > 0) await this.#saveCheckpoint(checkpoint, removed)
  }

  /** Checkpoints a new log start offset. On failure, such as a full disk, the old offset is kept, also in memory. */
  async #saveLogStart(key: PartitionKey, startOffset: Offset): Promise<void> {
    const before = this.#logStarts.offsets.get(key)
    this.#logStarts.offsets.set(key, startOffset)
    try {
      await this.#logStarts.save()
    } catch (error) {
      if (before === undefined) this.#logStarts.offsets.delete(key)
      else this.#logStarts.offsets.set(key, before)
      throw error
    }
  }

  /**
   * An I/O error marks the data directory as failed, because recovery would later start at the wrong offset (STO-21). Lack of
   * space or descriptors only throws: the old file is still valid for a log that has only grown.
   */
  async #saveCheckpoint(checkpoint: OffsetCheckpoint, keys?: readonly PartitionKey[]): Promise<void> {
    const { failure } = this.#context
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
    this.#context.log.warn('broker-epoch-damaged', { path: file.path })
    return null
  }
}

function stateFile(context: DirectoryContext, name: string, version: number): AtomicFile {
  return new AtomicFile(context, joinPath(context.path, name), name, version)
}

export const CHECKPOINT_VERSION = 1
export const CHANGES_SUFFIX = '-changes'

/** The most entries in the file of changes. A checkpoint that has no more than these is always written whole. */
export const CHANGED_KEYS_MAX = 128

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
  /** What the next write stores. */
  offsets = new Map<string, Offset>()
  readonly #context: DirectoryContext
  readonly #file: AtomicFile
  /** Without it, the checkpoint is always written whole. */
  readonly #changesFile: AtomicFile | undefined
  readonly #beforeWholeWrite: (() => void) | undefined
  /**
   * The keys added or removed since the last whole write, each with `#writeCount` at that time. A write that had already begun may lack it.
   */
  readonly #changedKeys = new Map<string, number>()
  #writeCount = 0
  /** The checksum of the entries in the main file; null if the next write must be a whole one. */
  #checksum: number | null = null
  #needsWholeWrite = false
  #hasChangesFile = false
  #nextSave: Deferred<void> | null = null
  #isSaving = false
  #isCorrupt = false

  constructor(
    context: DirectoryContext,
    name: string,
    writes: 'changes' | 'always-whole',
    beforeWholeWrite?: () => void,
  ) {
    this.#context = context
    this.#file = stateFile(context, name, CHECKPOINT_VERSION)
    this.#changesFile =
      writes === 'changes' ? stateFile(context, name + CHANGES_SUFFIX, CHECKPOINT_VERSION) : undefined
    this.#beforeWholeWrite = beforeWholeWrite
  }

  /** Leaves `offsets` empty if the file is absent or corrupt. */
  async load(): Promise<void> {
    const offsets = (await this.#read(this.#file, parseOffsets)) ?? new Map<string, Offset>()
    const changes = this.#changesFile && (await this.#read(this.#changesFile, parseChanges))
    this.offsets = offsets
    this.#hasChangesFile = changes !== undefined
    if (!changes || changes.checksum !== this.#checksumOf([...offsets])) return
    for (const key of changes.removed) offsets.delete(key)
    for (const [key, offset] of changes.added) offsets.set(key, offset)
    for (const key of [...changes.removed, ...changes.added.keys()]) this.#changedKeys.set(key, 0)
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
   * @param keys if given, only the addition or removal of these keys has to become durable. Otherwise the write is a whole one.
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
    this.#needsWholeWrite = false
    this.#checksum = null
    this.#beforeWholeWrite?.()
    const entries = [...this.offsets]
    await this.#file.write(entries)
    // The new entries may equal the old ones, if the changes have been undone.
    if (this.#hasChangesFile) await this.#changesFile!.remove()
    this.#hasChangesFile = false
    for (const [key, write] of this.#changedKeys) if (write < this.#writeCount) this.#changedKeys.delete(key)
    if (this.#changesFile && entries.length > CHANGED_KEYS_MAX) this.#checksum = this.#checksumOf(entries)
  }

  #writeChanges(): Promise<void> {
    const { offsets } = this
    const keys = [...this.#changedKeys.keys()]
    const added = keys.filter((key) => offsets.has(key)).map((key) => [key, offsets.get(key)])
    const removed = keys.filter((key) => !offsets.has(key))
    this.#hasChangesFile = true
    return this.#changesFile!.write({ checksum: this.#checksum, added, removed })
  }

  #checksumOf(entries: readonly (readonly [string, Offset])[]): number {
    const { cpu } = this.#context
    return cpu.crc32c(cpu.encodeUtf8(JSON.stringify(entries)))
  }

  /** Resolves to undefined if the file is absent, and to null if it is corrupt. */
  async #read<T>(file: AtomicFile, parse: (data: unknown) => T | null): Promise<T | null | undefined> {
    const content = await file.read()
    if (content.status === 'absent') return undefined
    if (content.status === 'newer') throw file.unsupportedVersionError(content.version)
    const parsed = content.status === 'ok' ? parse(content.data) : null
    if (parsed === null) {
      this.#isCorrupt = true
      this.#context.log.warn('checkpoint-damaged', { path: file.path })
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
