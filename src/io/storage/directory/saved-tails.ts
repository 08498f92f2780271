// A follower sometimes has to truncate records that may have been committed, as after an unclean election. It first copies them into a
// file, a saved tail, so that an operator can still get them (ADR 92). Saved tails lie beside the partition's directory, so that they
// outlast a reassignment. Only the operator or the deletion of the topic removes them.
// Records are "given up" if they are truncated because of a forced recovery of the cluster, whose loss the operator has accepted.
import { VltavaError } from '../../../model/errors.ts'
import {
  type LeaderEpoch,
  type Offset,
  type PartitionKey,
  partitionKey,
  type TopicId,
} from '../../../model/ids.ts'
import { directoryOf, type FileSystem, isOutOfSpace, removeIfPresent } from '../files/file-system.ts'
import { copyTail, sizeOfTail, type Tail } from './log-copy.ts'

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

export class SavedTails {
  /** The topic of each file, by path. */
  readonly files = new Map<string, TopicId>()
  /** The last leader epoch of each log whose tail could not be saved. Such a log must not be deleted by a reassignment. */
  readonly failed = new Map<PartitionKey, LeaderEpoch>()
  /** The logs whose given-up records found no space since this process started. */
  readonly skipped = new Set<PartitionKey>()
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
    const { directory } = log.files.segments.context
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
