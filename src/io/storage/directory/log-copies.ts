// Copies of records that a replica is about to discard, but that may still be needed. Each is the *tail* of a log, its batches from one
// offset to the log end, in one file with the format of a segment. SavedTails keeps copies for the operator, and PointCopies for the
// recovery of a standby, which is a node that copies all partitions without being one of their replicas.
import { totalBytes } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { baseOffsetOf } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import {
  type LeaderEpoch,
  type Offset,
  type PartitionKey,
  partitionKey,
  type TopicId,
} from '../../../model/ids.ts'
import {
  directoryOf,
  type FileHandle,
  type FileSystem,
  isOutOfSpace,
  joinPath,
  makeDurableDirectory,
  removeIfPresent,
  removeTree,
  writeFully,
} from '../files/file-system.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import { type BatchScanPosition, hasValidCrc, scanBatches } from '../segment/batch-scan.ts'
import { offsetAfter } from '../segment/tail-cache.ts'

const COPY_CHUNK_BYTES = 1024 * 1024

export interface Tail {
  /** It must not be appended to or truncated during the copy. */
  readonly log: PartitionLog
  readonly offset: Offset
  readonly isCancelled: () => boolean
}

/** The size of the tail in bytes. It is an upper bound, because the offset index is sparse. */
async function sizeOfTail({ log, offset }: Tail): Promise<number> {
  let sizeBytes = 0
  for (const segment of log.context.segments.all.filter(({ endOffset }) => endOffset > offset)) {
    const firstOffset = Math.max(offset, segment.baseOffset)
    sizeBytes += await segment.use(
      async (view) => view.sizeBytes - view.offsetIndex.floor(firstOffset).position,
    )
  }
  return sizeBytes
}

/**
 * Copies the batches from the tail's offset to the log end, except corrupt ones. The file is whole or absent, but the caller must
 * still fsync its directory.
 * @param file `isValid` is the last check before the file gets its name
 * @returns false if the copy was cancelled or is not valid
 */
async function copyTail(
  fileSystem: FileSystem,
  tail: Tail,
  file: { readonly path: string; readonly partialPath: string; readonly isValid?: () => boolean },
): Promise<boolean> {
  try {
    const handle = await fileSystem.open(file.partialPath, 'create')
    try {
      if (!(await writeBatches(tail, handle)) || file.isValid?.() === false) return false
    } finally {
      await handle.close()
    }
    await fileSystem.rename(file.partialPath, file.path)
    return true
  } finally {
    await removeIfPresent(fileSystem, file.partialPath)
  }
}

/** Returns false if the copy was cancelled. A read that finds new corruption throws, and the next attempt skips that range. */
async function writeBatches(
  { log, offset: firstOffset, isCancelled }: Tail,
  handle: FileHandle,
): Promise<boolean> {
  const endOffset = log.logEndOffset
  let position = 0
  await handle.truncate(0)
  for (let offset = firstOffset; offset < endOffset; ) {
    if (isCancelled()) return false
    const corrupt = log.health.corruptRangeAt(offset)
    if (corrupt !== undefined) {
      offset = corrupt.endOffset
      continue
    }
    const batches = await log.read({ offset, endOffset, maxBytes: COPY_CHUNK_BYTES, atLeastOneBatch: true })
    await writeFully(handle, batches, position)
    // One large fsync would stall those of all other files.
    await handle.sync()
    position += totalBytes(batches)
    offset = offsetAfter(batches)
  }
  return true
}

/**
 * `<partition>.<first offset>-<last offset>.<last leader epoch>.tail`. These values determine the records, so a retry replaces its own
 * file. The name ends in `.recovery.tail` if a forced recovery has given up the records.
 */
const TAIL_NAME = /^\d+\.(\d+)-\d+\.\d+(?:\.recovery)?\.tail$/
const GIVEN_UP_SUFFIX = '.recovery.tail'
const PARTIAL_SUFFIX = '.tail.tmp'
/**
 * A tail up to this size may use the disk space that is otherwise kept free. A follower on a full disk learns only after its truncation
 * that the leader has deleted records, so it could not free any space first.
 */
const RESERVE_USE_MAX_BYTES = 4 * 1024 * 1024

/** null if the name is not that of a saved tail. */
export function firstOffsetOfSavedTail(name: string): Offset | null {
  const match = TAIL_NAME.exec(name)
  return match === null ? null : Number(match[1])
}

export function isPartialTail(name: string): boolean {
  return name.endsWith(PARTIAL_SUFFIX)
}

export function isGivenUpTail(path: string): boolean {
  return path.endsWith(GIVEN_UP_SUFFIX)
}

/**
 * A follower sometimes has to truncate records that may have been committed, as after an unclean election. It first copies them into a
 * file, a saved tail, so that an operator can still get them (ADR 92). Saved tails lie beside the partition's directory, so that they
 * outlast a reassignment. Only the operator or the deletion of the topic removes them.
 * Records are "given up" if they are truncated because of a forced recovery of the cluster, whose loss the operator has accepted.
 */
export class SavedTails {
  /** The topic of each file, by path. */
  readonly files = new Map<string, TopicId>()
  /**
   * The last leader epoch of each log whose tail could not be saved. A reassignment does not delete such a log: local-logs.ts sets it aside
   * under a name with that epoch, and removes the entry.
   */
  readonly failed = new Map<PartitionKey, LeaderEpoch>()
  /** The logs whose given-up records found no space since this process started. */
  readonly skipped = new Set<PartitionKey>()
  readonly #fileSystem: FileSystem

  constructor(fileSystem: FileSystem) {
    this.#fileSystem = fileSystem
  }

  /**
   * Durably copies the batches from the offset to the log end, except corrupt ones.
   * @param spareBytes how much may be written before the disk counts as full; null if that is unknown
   * @returns the path of the copy; null if it was cancelled
   * @throws VltavaError DISK_FULL; file system errors. No partial file stays.
   */
  async save(tail: Tail, spareBytes: number | null): Promise<string | null> {
    const key = partitionKey(tail.log.topicId, tail.log.partition)
    try {
      const sizeBytes = await sizeOfTail(tail)
      if (spareBytes !== null && sizeBytes > Math.max(spareBytes, RESERVE_USE_MAX_BYTES)) {
        throw new VltavaError(
          'DISK_FULL',
          `Records that may have been acknowledged are saved before they are truncated, which needs ${sizeBytes} bytes. Free that space.`,
        )
      }
      const path = await this.#copy(tail, '.tail')
      if (path !== null) this.failed.delete(key)
      return path
    } catch (error) {
      this.failed.set(key, tail.log.epochs.latestEpoch)
      throw error
    }
  }

  /**
   * Like `save`, for records that a forced recovery has given up. The operator has accepted their loss, so a lack of space must not
   * keep the replica from following its leader.
   * @returns the path of the copy; null if it was cancelled, or is listed in `skipped`
   */
  async saveGivenUp(tail: Tail, spareBytes: number | null): Promise<string | null> {
    try {
      if (spareBytes === null || (await sizeOfTail(tail)) <= spareBytes)
        return await this.#copy(tail, GIVEN_UP_SUFFIX)
    } catch (error) {
      if (!isOutOfSpace(error)) throw error
    }
    this.skipped.add(partitionKey(tail.log.topicId, tail.log.partition))
    return null
  }

  async #copy(tail: Tail, suffix: string): Promise<string | null> {
    const { log, offset } = tail
    const { directory } = log.context.segments.context
    const lastOffset = log.logEndOffset - 1
    const path = `${directory}.${offset}-${lastOffset}.${log.epochs.epochAt(lastOffset)}${suffix}`
    if (!(await copyTail(this.#fileSystem, tail, { path, partialPath: directory + PARTIAL_SUFFIX })))
      return null
    this.files.set(path, log.topicId)
    await this.#fileSystem.syncDirectory(directoryOf(path))
    return path
  }

  /** Removes the files of deleted topics, and forgets those that the operator has removed. */
  async prune(isDeleted: (topicId: TopicId) => boolean): Promise<void> {
    for (const [path, topicId] of this.files) {
      if (isDeleted(topicId)) await removeIfPresent(this.#fileSystem, path)
      if (!(await this.#fileSystem.exists(path))) this.files.delete(path)
    }
  }
}

export const POINT_COPIES_DIRECTORY = 'standby-point-logs'

/** `<time of the point>.<topic id>.<partition>.<compactedBelow>.<removedBelow>.copy` */
const COPY_NAME = /^(\d+)\.([^.]+)\.(\d+)\.(\d+)\.(\d+)\.copy$/
/** A copy is repeated if the log was compacted meanwhile. Compaction stops at the point, so it soon has nothing left to do. */
const ATTEMPTS_MAX = 3

const FILE_START = { position: 0, offset: 0, leaderEpoch: -1 } as const

export interface PointCopy {
  readonly path: string
  /**
   * The log's offsets at the time of the copy. Compaction may have removed records below `compactedBelow`, and also tombstones and
   * transaction markers below `removedBelow`.
   */
  readonly compactedBelow: Offset
  readonly removedBelow: Offset
}

interface PointCopiesOptions {
  readonly path: string
  readonly fileSystem: FileSystem
  /** null if the free space is unknown. */
  readonly spareBytes: number | null
}

/**
 * A standby's *point* is an end offset for each partition, chosen so that no transaction is split. A recovery takes the standby's logs back
 * to the point, so they must still have its records. But sometimes the standby must empty or truncate such a log to follow the leader. It
 * then first copies the log into `standby-point-logs`, which keeps the point usable until the next point is stored. A recovery puts the
 * records of the copies back into the logs (ADR 111).
 *
 * Calls must not overlap.
 */
export class PointCopies {
  readonly #directory: PointCopiesOptions
  readonly #cpu: ChecksumsAndCodecs
  readonly #path: string

  constructor(directory: PointCopiesOptions, cpu: ChecksumsAndCodecs) {
    this.#directory = directory
    this.#cpu = cpu
    this.#path = joinPath(directory.path, POINT_COPIES_DIRECTORY)
  }

  /** The copies that belong to the point with this time. A crash can leave the copies of an earlier point, which are ignored. */
  async list(pointAtMs: number): Promise<Map<PartitionKey, PointCopy>> {
    const { fileSystem } = this.#directory
    const copies = new Map<PartitionKey, PointCopy>()
    for (const { name } of (await fileSystem.exists(this.#path)) ? await fileSystem.list(this.#path) : []) {
      const [, atMs, topicId, partition, compactedBelow, removedBelow] = COPY_NAME.exec(name) ?? []
      if (Number(atMs) !== pointAtMs) continue
      copies.set(partitionKey(topicId!, Number(partition)), {
        path: joinPath(this.#path, name),
        compactedBelow: Number(compactedBelow),
        removedBelow: Number(removedBelow),
      })
    }
    return copies
  }

  /**
   * Durably copies `tail.log` from `tail.offset` on.
   * @returns false if the copy was cancelled, the log is corrupt, or the copy does not fit on the disk
   */
  async save(pointAtMs: number, tail: Tail): Promise<boolean> {
    const { fileSystem, spareBytes } = this.#directory
    const { topicId, partition, compaction, health } = tail.log
    if (spareBytes !== null && (await sizeOfTail(tail)) > spareBytes) return false
    await makeDurableDirectory(fileSystem, this.#path)
    const pathNow = (): string =>
      joinPath(
        this.#path,
        `${pointAtMs}.${topicId}.${partition}.${compaction.compactedBelow}.${compaction.removedBelow}.copy`,
      )
    const isIntact = (): boolean => health.corruptRanges.length === 0
    for (let attempt = 0; attempt < ATTEMPTS_MAX && isIntact(); attempt++) {
      const path = pathNow()
      // The name changes with each compaction. A copy made across one could have a key's old value, and lack its tombstone.
      const isValid = (): boolean => pathNow() === path && isIntact()
      if (!(await copyTail(fileSystem, tail, { path, partialPath: `${path}.tmp`, isValid }))) continue
      await fileSystem.syncDirectory(this.#path)
      return true
    }
    return false
  }

  async removeAll(): Promise<void> {
    const { fileSystem, path } = this.#directory
    if (!(await fileSystem.exists(this.#path))) return
    await removeTree(fileSystem, this.#path)
    await fileSystem.syncDirectory(path)
  }

  /** Whether every batch of the copy is intact, and the last one reaches the offset. */
  isWhole(copy: PointCopy, endOffset: Offset): Promise<boolean> {
    return this.#withFile(copy, async (handle, endPosition) => {
      const { end, corruption } = await scanBatches({
        handle,
        endPosition,
        start: FILE_START,
        readsWholeBatches: true,
        checksContinuity: false,
        visit: (batch) => (hasValidCrc(batch, this.#cpu) ? undefined : { corruption: 'a checksum is wrong' }),
      })
      return corruption === null && end.offset >= endOffset
    })
  }

  /** Replaces the records of a log by those of a whole copy. An empty copy leaves an empty log at `startOffset`. */
  restore(copy: PointCopy, log: PartitionLog, startOffset: Offset): Promise<void> {
    return this.#withFile(copy, async (handle, endPosition) => {
      let chunk = await readChunk(handle, FILE_START, endPosition)
      const [first] = chunk.batches
      await log.truncateFullyAndStartAt(first === undefined ? startOffset : baseOffsetOf(first, 0))
      // Like a follower, the log must durably note how far these batches are compacted before it appends them.
      if (log.compaction.mustRecordLeaderCompaction(copy)) await log.compaction.recordLeaderCompaction(copy)
      for (; chunk.batches.length > 0; chunk = await readChunk(handle, chunk.end, endPosition))
        await Promise.all(chunk.batches.map((bytes) => log.appendAsFollower(bytes).written))
    })
  }

  async #withFile<T>(
    { path }: PointCopy,
    work: (handle: FileHandle, sizeBytes: number) => Promise<T>,
  ): Promise<T> {
    const handle = await this.#directory.fileSystem.open(path, 'read')
    try {
      return await work(handle, await handle.size())
    } finally {
      await handle.close()
    }
  }
}

async function readChunk(
  handle: FileHandle,
  start: BatchScanPosition,
  endPosition: number,
): Promise<{ readonly batches: readonly Uint8Array[]; readonly end: BatchScanPosition }> {
  const batches: Uint8Array[] = []
  const { end } = await scanBatches({
    handle,
    start,
    endPosition,
    readsWholeBatches: true,
    checksContinuity: false,
    visit: ({ bytes, at, sizeBytes, position }) => {
      if (position - start.position >= COPY_CHUNK_BYTES) return 'stop'
      batches.push(bytes.slice(at, at + sizeBytes))
      return undefined
    },
  })
  return { batches, end }
}
