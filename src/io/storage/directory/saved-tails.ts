// Copies of the records that a follower truncates although they may have been committed (ADR 92). They lie beside the partition's
// directory, so that they outlast a reassignment. Only the operator or the deletion of the topic removes them.
import { VltavaError } from '../../../model/errors.ts'
import {
  type LeaderEpoch,
  type Offset,
  type PartitionKey,
  partitionKey,
  type TopicId,
} from '../../../model/ids.ts'
import { removeIfPresent, totalBytes, writeFully } from '../files/file-io.ts'
import { directoryOf, type FileHandle, type FileSystem } from '../files/file-system.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import { offsetAfter } from '../partition-log/read-ahead.ts'

/** `<partition>.<first offset>-<last offset>.<last leader epoch>.tail`. These determine the records, so a retry replaces its own file. */
const TAIL_NAME = /^\d+\.(\d+)-\d+\.\d+\.tail$/
const PARTIAL_SUFFIX = '.tail.tmp'
const CHUNK_BYTES = 1024 * 1024
/** A follower on a full disk learns of deletions only after it has truncated, so a tail of the usual size may use the reserve. */
const RESERVE_USE_MAX_BYTES = 4 * 1024 * 1024

/** null if the name is not that of a saved tail. */
export function firstOffsetOfSavedTail(name: string): Offset | null {
  const match = TAIL_NAME.exec(name)
  return match === null ? null : Number(match[1])
}

export function isPartialTail(name: string): boolean {
  return name.endsWith(PARTIAL_SUFFIX)
}

export interface Tail {
  /** It must not be appended to or truncated during the copy. */
  readonly log: PartitionLog
  readonly offset: Offset
  readonly isCancelled: () => boolean
}

export class SavedTails {
  /** The topic of each file, by path. */
  readonly files = new Map<string, TopicId>()
  /** The last leader epoch of each log whose tail could not be saved. Such a log must not be deleted by a reassignment. */
  readonly failed = new Map<PartitionKey, LeaderEpoch>()
  readonly #fileSystem: FileSystem

  constructor(fileSystem: FileSystem) {
    this.#fileSystem = fileSystem
  }

  /**
   * Durably copies the batches from the offset to the log end, except corrupt ones.
   * @returns the path of the copy; null if it was cancelled
   * @throws VltavaError DISK_FULL; file system errors. No partial file stays.
   */
  async save(tail: Tail, spareBytes: number | null): Promise<string | null> {
    const key = partitionKey(tail.log.topicId, tail.log.partition)
    try {
      const path = await this.#copy(tail, spareBytes)
      if (path !== null) this.failed.delete(key)
      return path
    } catch (error) {
      this.failed.set(key, tail.log.epochs.latestEpoch)
      throw error
    }
  }

  async #copy(tail: Tail, spareBytes: number | null): Promise<string | null> {
    const { log, offset } = tail
    const fileSystem = this.#fileSystem
    const sizeBytes = await sizeOfTail(tail)
    if (spareBytes !== null && sizeBytes > Math.max(spareBytes, RESERVE_USE_MAX_BYTES)) {
      throw new VltavaError(
        'DISK_FULL',
        `Records that may have been acknowledged are saved before they are truncated, which needs ${sizeBytes} bytes. Free that space.`,
      )
    }
    const { directory } = log.files.segments.context
    const lastOffset = log.logEndOffset - 1
    const path = `${directory}.${offset}-${lastOffset}.${log.epochs.epochAt(lastOffset)}.tail`
    const partialPath = directory + PARTIAL_SUFFIX
    try {
      const handle = await fileSystem.open(partialPath, 'create')
      try {
        if (!(await copyTail(tail, handle))) return null
      } finally {
        await handle.close()
      }
      await fileSystem.rename(partialPath, path)
    } finally {
      await removeIfPresent(fileSystem, partialPath)
    }
    this.files.set(path, log.topicId)
    await fileSystem.syncDirectory(directoryOf(path))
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

/** An upper bound, because the offset index is sparse. */
async function sizeOfTail({ log, offset }: Tail): Promise<number> {
  let sizeBytes = 0
  for (const segment of log.files.segments.all.filter(({ endOffset }) => endOffset > offset)) {
    const firstOffset = Math.max(offset, segment.baseOffset)
    sizeBytes += await segment.use(
      async (view) => view.sizeBytes - view.offsetIndex.floor(firstOffset).position,
    )
  }
  return sizeBytes
}

/** A read that finds new corruption throws, and the next attempt skips that range. Returns false if it was cancelled. */
async function copyTail(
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
    const batches = await log.read({ offset, endOffset, maxBytes: CHUNK_BYTES, atLeastOneBatch: true })
    await writeFully(handle, batches, position)
    // One large fsync would stall those of all other files.
    await handle.sync()
    position += totalBytes(batches)
    offset = offsetAfter(batches)
  }
  return true
}
