// Creates, lists and deletes the directories topics/<topic id>/<partition>. Beside them lie deleted logs that await their removal, logs
// that were set aside for the operator, and saved tails (records that a follower copied before it truncated them). Apart from half-written
// tails, entries with other names are never touched.
// TopicDirectories has the single operations, LogCreator orders them to create logs, and `findStrayCopy` searches for leftover records.

import { assert } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import { randomId } from '../../../base/random.ts'
import {
  type Offset,
  type PartitionKey,
  partitionKey,
  type TopicId,
  type TopicPartition,
} from '../../../model/ids.ts'
import type { DirectoryContext } from '../files/directory-context.ts'
import {
  type FileSystem,
  fileErrorCodeOf,
  isNotFound,
  joinPath,
  makeDurableDirectory,
  removeTree,
} from '../files/file-system.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import type { DirectoryFiles } from './directory-files.ts'
import { firstOffsetOfSavedTail, isPartialTail, SavedTails } from './log-copies.ts'

const TOPIC_ID_PATTERN = /^[A-Za-z0-9_-]{22}$/
const PARTITION_NAME_PATTERN = /^(0|[1-9]\d{0,9})$/
/**
 * The directory name of a deleted partition: `<partition>.<dueMs>-<random>.deleted`. Release 0.1.0 wrote no due time; such
 * directories are removed at the next startup.
 */
const DELETED_DIRECTORY_NAME = /^(\d+)\.(?:(\d+)-)?[A-Za-z0-9_-]+\.deleted$/

const SET_ASIDE_INFIX = '.before-'

export interface DeletedPartition {
  readonly partition: TopicPartition
  readonly path: string
  /** When the directory is to be removed, in Unix milliseconds. */
  readonly dueMs: number
}

export function isTopicId(name: string): boolean {
  return TOPIC_ID_PATTERN.test(name)
}

export function isPartitionName(name: string): boolean {
  return PARTITION_NAME_PATTERN.test(name)
}

export class TopicDirectories {
  /** The logs that `setAside` has renamed, in this run or an earlier one. */
  readonly setAsidePaths = new Set<string>()
  readonly savedTails: SavedTails
  /** The partitions with a log here, open or not. A new one is added once its directory is durable. */
  readonly partitions = new Map<PartitionKey, TopicPartition>()
  readonly #context: DirectoryContext
  readonly #path: string

  constructor(context: DirectoryContext) {
    this.#context = context
    this.#path = joinPath(context.path, 'topics')
    this.savedTails = new SavedTails(context.fileSystem)
  }

  pathOf({ topicId, partition }: TopicPartition): string {
    return joinPath(this.#topicPath(topicId), String(partition))
  }

  /**
   * Finds the logs, the saved tails and the logs that were set aside, and removes half-written tails and empty topic directories. Returns
   * the deleted logs that await their removal.
   */
  async scan(): Promise<readonly DeletedPartition[]> {
    const { fileSystem, log } = this.#context
    const path = this.#path
    const deleted: DeletedPartition[] = []
    // Directories created by a killed process may not be durable yet, and later appends rely on them.
    await makeDurableDirectory(fileSystem, path)
    await fileSystem.syncDirectory(path)
    for (const topic of await fileSystem.list(path)) {
      const topicPath = joinPath(path, topic.name)
      if (!topic.isDirectory || !isTopicId(topic.name)) {
        log.warn('unknown-file-left-alone', { path: topicPath })
        continue
      }
      await fileSystem.syncDirectory(topicPath)
      for (const { name, isDirectory } of await fileSystem.list(topicPath)) {
        const entryPath = joinPath(topicPath, name)
        const [, partition, dueMs = 0] = (isDirectory && DELETED_DIRECTORY_NAME.exec(name)) || []
        if (isDirectory && isPartitionName(name)) {
          const found = { topicId: topic.name, partition: Number(name) }
          this.partitions.set(partitionKey(found.topicId, found.partition), found)
        } else if (partition !== undefined) {
          const topicPartition = { topicId: topic.name, partition: Number(partition) }
          deleted.push({ partition: topicPartition, path: entryPath, dueMs: Number(dueMs) })
        } else if (isDirectory && name.includes(SET_ASIDE_INFIX)) this.setAsidePaths.add(entryPath)
        else if (firstOffsetOfSavedTail(name) !== null) this.savedTails.files.set(entryPath, topic.name)
        else if (!isDirectory && isPartialTail(name)) await fileSystem.remove(entryPath)
        else log.warn('unknown-file-left-alone', { path: entryPath })
      }
      await this.#removeIfEmpty(topicPath)
    }
    return deleted
  }

  /** Creates a partition directory if it is absent. It is durable only after `syncCreated`. */
  create(partition: TopicPartition): Promise<void> {
    return this.#context.fileSystem.makeDirectory(this.pathOf(partition))
  }

  /** Makes the directories of these topics and their partitions durable, including those that a failed attempt has left. */
  async syncCreated(topicIds: Iterable<TopicId>): Promise<void> {
    const { fileSystem } = this.#context
    await fileSystem.syncDirectory(this.#path)
    for (const topicId of topicIds) await fileSystem.syncDirectory(this.#topicPath(topicId))
  }

  /** Durably renames a partition directory to `.deleted`; on error nothing changes. Returns null if it does not exist. */
  async markDeleted(partition: TopicPartition, dueMs: number): Promise<DeletedPartition | null> {
    const { fileSystem, random } = this.#context
    const path = this.pathOf(partition)
    const suffix = randomId(random, 9)
    const deletedPath = `${path}.${dueMs}-${suffix}.deleted`
    try {
      await fileSystem.rename(path, deletedPath)
    } catch (error) {
      if (isNotFound(error)) return null
      throw error
    }
    try {
      await fileSystem.syncDirectory(this.#topicPath(partition.topicId))
    } catch (error) {
      await fileSystem.rename(deletedPath, path)
      throw error
    }
    return { partition, path: deletedPath, dueMs }
  }

  /** Durably renames a partition directory to a name that no node opens or deletes. Returns the new path. */
  async setAside(partition: TopicPartition, label: string): Promise<string> {
    const { fileSystem } = this.#context
    const path = this.pathOf(partition)
    const keptPath = path + SET_ASIDE_INFIX + label
    // An earlier attempt may have failed after the rename.
    if (await fileSystem.exists(path)) await fileSystem.rename(path, keptPath)
    await fileSystem.syncDirectory(this.#topicPath(partition.topicId))
    this.setAsidePaths.add(keptPath)
    return keptPath
  }

  async removeDeleted({ partition, path }: DeletedPartition): Promise<void> {
    await removeTree(this.#context.fileSystem, path)
    await this.#removeIfEmpty(this.#topicPath(partition.topicId))
  }

  async #removeIfEmpty(path: string): Promise<void> {
    try {
      await this.#context.fileSystem.removeDirectory(path)
    } catch (error) {
      const code = fileErrorCodeOf(error)
      if (code !== 'ENOTEMPTY' && code !== 'EEXIST' && code !== 'ENOENT') throw error
    }
  }

  #topicPath(topicId: string): string {
    assert(isTopicId(topicId), `${topicId} is no topic id`)
    return joinPath(this.#path, topicId)
  }
}

/** Low, so that creations leave threads to appends. */
const FILE_CALLS_IN_FLIGHT_MAX = 4

interface Creation {
  readonly key: PartitionKey
  readonly partition: TopicPartition
  readonly open: () => Promise<PartitionLog>
  readonly done: Deferred<PartitionLog>
}

/**
 * Creates logs with group commit (ADR 80): the creations that wait share their fsyncs and one write of the checkpoint. The order of
 * the steps lets a start tell a lost log from one that never existed:
 *
 *   1. Remove what the checkpoints hold of an earlier log with this name.
 *   2. Create the directory, and fsync its parent.
 *   3. List the log in the recovery point checkpoint. From then on, a missing directory means data loss.
 *   4. Open the log.
 */
export class LogCreator {
  readonly #context: DirectoryContext
  readonly #files: DirectoryFiles
  readonly #topics: TopicDirectories
  /** The group that has not started yet. */
  #waiting: Set<Creation> | null = null

  constructor(context: DirectoryContext, files: DirectoryFiles, topics: TopicDirectories) {
    this.#context = context
    this.#files = files
    this.#topics = topics
  }

  /** Resolves to the result of `open`, which is called once the log durably exists. */
  create(partition: TopicPartition, open: () => Promise<PartitionLog>): Promise<PartitionLog> {
    const key = partitionKey(partition.topicId, partition.partition)
    const done = deferred<PartitionLog>()
    this.#waiting ??= this.#queueGroup()
    this.#waiting.add({ key, partition, open, done })
    return done.promise
  }

  #queueGroup(): Set<Creation> {
    const group = new Set<Creation>()
    // Start in a microtask, so that the partitions of one metadata change are in one group. The queue keeps a deletion from removing the
    // directory of a topic during a creation.
    Promise.resolve()
      .then(() => this.#context.changeQueue.run(() => this.#createGroup(group)))
      .catch((error: unknown) => {
        if (this.#waiting === group) this.#waiting = null
        for (const { done } of group) done.reject(error)
      })
    return group
  }

  async #createGroup(group: Set<Creation>): Promise<void> {
    const topics = this.#topics
    this.#waiting = null
    await this.#files.removeFromCheckpoints(keysOf(group))
    await runStep(group, ({ partition }) => topics.create(partition))
    if (group.size === 0) return
    await topics.syncCreated(new Set(Array.from(group, ({ partition }) => partition.topicId)))
    for (const { key, partition } of group) topics.partitions.set(key, partition)
    await this.#files.persistLogCreations(keysOf(group))
    await runStep(group, ({ open, done }) => open().then(done.resolve))
  }
}

function keysOf(group: ReadonlySet<Creation>): PartitionKey[] {
  return Array.from(group, ({ key }) => key)
}

/** A creation whose step fails is rejected and leaves the group. The others go on. */
function runStep(group: Set<Creation>, step: (creation: Creation) => Promise<void>): Promise<void> {
  return forEachConcurrently([...group], FILE_CALLS_IN_FLIGHT_MAX, async (creation) => {
    try {
      await step(creation)
    } catch (error) {
      group.delete(creation)
      creation.done.reject(error)
    }
  })
}

/** Such as `<base offset>.log.deleted`. */
const SEGMENT_COPY_NAME = /^(\d{20})(?:-\d{20})?\.log\./

/**
 * An erasure, which removes all records of a key, is complete only when no file of the broker has them any more. So this looks for records
 * of a partition outside its log: in deleted segments and logs that await their removal, in saved tails, and in logs that were set aside
 * under another name. It lists the directories on disk, so that it also sees what a failed removal has left.
 * @returns the first path, relative to the data directory, that may have records from before the offset; null if there is none.
 */
export async function findStrayCopy(
  { fileSystem, path }: { readonly fileSystem: FileSystem; readonly path: string },
  query: TopicPartition & { readonly offset: Offset; readonly isReplica: boolean },
): Promise<string | null> {
  const { topicId, partition, offset, isReplica } = query
  const topicPath = `topics/${topicId}`
  const logPath = `${topicPath}/${partition}`
  for (const name of await namesIn(fileSystem, joinPath(path, topicPath))) {
    if (name === String(partition) && !isReplica) return logPath
    if (name.startsWith(`${partition}.`) && (firstOffsetOfSavedTail(name) ?? 0) <= offset)
      return `${topicPath}/${name}`
  }
  for (const name of await namesIn(fileSystem, joinPath(path, logPath)))
    if (Number(SEGMENT_COPY_NAME.exec(name)?.[1]) < offset) return `${logPath}/${name}`
  return null
}

async function namesIn(fileSystem: FileSystem, path: string): Promise<readonly string[]> {
  try {
    const entries = await fileSystem.list(path)
    // A power loss would otherwise bring back a file that was just removed.
    await fileSystem.syncDirectory(path)
    return entries.map(({ name }) => name)
  } catch (error) {
    if (isNotFound(error)) return []
    throw error
  }
}
