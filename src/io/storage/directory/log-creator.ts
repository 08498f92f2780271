// Creates logs with group commit (ADR 80): the creations that wait share their fsyncs and one write of the checkpoint. The order of
// the steps lets a start tell a lost log from one that never existed:
//
//   1. Remove what the checkpoints hold of an earlier log with this name.
//   2. Create the directory, and fsync its parent.
//   3. List the log in the recovery point checkpoint. From then on, a missing directory means data loss.
//   4. Open the log.
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import type { SerialExecutor } from '../../../base/async/serial-executor.ts'
import { type PartitionKey, partitionKey, type TopicPartition } from '../../../model/ids.ts'
import type { PartitionLog } from '../partition-log/partition-log.ts'
import type { DirectoryFiles } from './directory-files.ts'
import type { TopicDirectories } from './topic-directories.ts'

/** Low, so that creations leave threads to appends. */
const FILE_CALLS_IN_FLIGHT_MAX = 4

interface LogCreatorOptions {
  readonly files: DirectoryFiles
  readonly topics: TopicDirectories
  /** Keeps a deletion from removing the directory of a topic during a creation. */
  readonly directoryChangeQueue: SerialExecutor
  /** Each partition is added to this map once its directory is durable. */
  readonly partitionsOnDisk: Map<PartitionKey, TopicPartition>
}

interface Creation {
  readonly key: PartitionKey
  readonly partition: TopicPartition
  readonly open: () => Promise<PartitionLog>
  readonly done: Deferred<PartitionLog>
}

export class LogCreator {
  readonly #options: LogCreatorOptions
  /** The group that has not started yet. */
  #waiting: Set<Creation> | null = null

  constructor(options: LogCreatorOptions) {
    this.#options = options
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
    // Start in a microtask, so that the partitions of one metadata change are in one group.
    Promise.resolve()
      .then(() => this.#options.directoryChangeQueue.run(() => this.#createGroup(group)))
      .catch((error: unknown) => {
        if (this.#waiting === group) this.#waiting = null
        for (const { done } of group) done.reject(error)
      })
    return group
  }

  async #createGroup(group: Set<Creation>): Promise<void> {
    const { files, topics, partitionsOnDisk } = this.#options
    this.#waiting = null
    await files.removeFromCheckpoints(keysOf(group))
    await runStep(group, ({ partition }) => topics.create(partition))
    if (group.size === 0) return
    await topics.syncCreated(new Set(Array.from(group, ({ partition }) => partition.topicId)))
    for (const { key, partition } of group) partitionsOnDisk.set(key, partition)
    await files.persistLogCreations(keysOf(group))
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
