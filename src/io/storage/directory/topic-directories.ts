// Creates, lists and deletes the directories topics/<topic id>/<partition>. Beside them lie deleted logs that await their removal, logs
// that were set aside for the operator, and saved tails (records that a follower copied before it truncated them). Entries with other names
// are never touched.
import { assert } from '../../../base/assert.ts'
import type { Log } from '../../../base/log.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { TopicId, TopicPartition } from '../../../model/ids.ts'
import {
  type FileSystem,
  fileErrorCodeOf,
  isNotFound,
  joinPath,
  makeDurableDirectory,
  removeTree,
} from '../files/file-system.ts'
import { firstOffsetOfSavedTail, isPartialTail, SavedTails } from './saved-tails.ts'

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

interface TopicDirectoriesOptions {
  readonly fileSystem: FileSystem
  readonly path: string
  readonly random: Random
  readonly log: Log
}

export class TopicDirectories {
  /** The logs that `setAside` has renamed, in this run or an earlier one. */
  readonly setAsidePaths = new Set<string>()
  readonly savedTails: SavedTails
  readonly #options: TopicDirectoriesOptions

  constructor(options: TopicDirectoriesOptions) {
    this.#options = options
    this.savedTails = new SavedTails(options.fileSystem)
  }

  pathOf({ topicId, partition }: TopicPartition): string {
    return joinPath(this.#topicPath(topicId), String(partition))
  }

  async scan(): Promise<{
    readonly partitions: readonly TopicPartition[]
    readonly deleted: readonly DeletedPartition[]
  }> {
    const { fileSystem, path, log } = this.#options
    const partitions: TopicPartition[] = []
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
        if (isDirectory && isPartitionName(name))
          partitions.push({ topicId: topic.name, partition: Number(name) })
        else if (partition !== undefined) {
          const topicPartition = { topicId: topic.name, partition: Number(partition) }
          deleted.push({ partition: topicPartition, path: entryPath, dueMs: Number(dueMs) })
        } else if (isDirectory && name.includes(SET_ASIDE_INFIX)) this.setAsidePaths.add(entryPath)
        else if (firstOffsetOfSavedTail(name) !== null) this.savedTails.files.set(entryPath, topic.name)
        else if (!isDirectory && isPartialTail(name)) await fileSystem.remove(entryPath)
        else log.warn('unknown-file-left-alone', { path: entryPath })
      }
      await this.#removeIfEmpty(topicPath)
    }
    return { partitions, deleted }
  }

  /** Creates a partition directory if it is absent. It is durable only after `syncCreated`. */
  create(partition: TopicPartition): Promise<void> {
    return this.#options.fileSystem.makeDirectory(this.pathOf(partition))
  }

  /** Makes the directories of these topics and their partitions durable, including those that a failed attempt has left. */
  async syncCreated(topicIds: Iterable<TopicId>): Promise<void> {
    const { fileSystem, path } = this.#options
    await fileSystem.syncDirectory(path)
    for (const topicId of topicIds) await fileSystem.syncDirectory(this.#topicPath(topicId))
  }

  /** Durably renames a partition directory to `.deleted`; on error nothing changes. Returns null if it does not exist. */
  async markDeleted(partition: TopicPartition, dueMs: number): Promise<DeletedPartition | null> {
    const { fileSystem, random } = this.#options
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
    const { fileSystem } = this.#options
    const path = this.pathOf(partition)
    const keptPath = path + SET_ASIDE_INFIX + label
    // An earlier attempt may have failed after the rename.
    if (await fileSystem.exists(path)) await fileSystem.rename(path, keptPath)
    await fileSystem.syncDirectory(this.#topicPath(partition.topicId))
    this.setAsidePaths.add(keptPath)
    return keptPath
  }

  async removeDeleted({ partition, path }: DeletedPartition): Promise<void> {
    await removeTree(this.#options.fileSystem, path)
    await this.#removeIfEmpty(this.#topicPath(partition.topicId))
  }

  async #removeIfEmpty(path: string): Promise<void> {
    try {
      await this.#options.fileSystem.removeDirectory(path)
    } catch (error) {
      const code = fileErrorCodeOf(error)
      if (code !== 'ENOTEMPTY' && code !== 'EEXIST' && code !== 'ENOENT') throw error
    }
  }

  #topicPath(topicId: string): string {
    assert(isTopicId(topicId), `${topicId} is no topic id`)
    return joinPath(this.#options.path, topicId)
  }
}
