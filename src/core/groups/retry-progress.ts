// Remembers how far a deleted or expired group had come in its retry topics. A retry topic is the topic through which replayed dead letters
// reach only the group that failed them.
//
// A new group reads its retry topic from the beginning, so that it misses no replay. Without this record, the next group or queue of the
// same name would run the finished replays again.
import { type PartitionKey, partitionKey, partitionOfKey, type TopicPartition } from '../../model/ids.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import type { CoordinatorContext } from './context.ts'
import { HEAP_BYTES_PER_SHARE_PARTITION } from './memory-sizes.ts'
import { setOrDelete } from './queues/stored-share-group.ts'

/**
 * Has one entry for each partition of a retry topic, in the form of a share partition's state. An entry lasts until the next group of the
 * same name takes it over, or its topic is deleted.
 */
export class RetryProgress {
  readonly #groupId: string
  /** Created lazily, because few groups have any. */
  #states: Map<PartitionKey, ShareState> | null

  constructor(groupId: string, stored: Map<PartitionKey, ShareState> | null) {
    this.#groupId = groupId
    this.#states = stored
  }

  get isEmpty(): boolean {
    return !this.#states?.size
  }

  get memoryBytes(): number {
    let bytes = 0
    if (this.#states !== null)
      for (const { snapshot } of this.#states.values())
        bytes += HEAP_BYTES_PER_SHARE_PARTITION + snapshot.length
    return bytes
  }

  get partitions(): readonly TopicPartition[] {
    return Array.from(this.#states?.keys() ?? [], partitionOfKey)
  }

  get({ topicId, partition }: TopicPartition): ShareState | null {
    return this.#states?.get(partitionKey(topicId, partition)) ?? null
  }

  /**
   * Stores an entry, or deletes it if `state` is null. Store it before the old group's progress is deleted, and delete it after the new
   * group's is stored, so that the log has the progress wherever it ends.
   */
  put(
    { topicId, partition }: TopicPartition,
    state: ShareState | null,
    { records }: CoordinatorContext,
  ): void {
    // A state that ends at offset 0 has no progress to remember.
    const value = state?.endOffset === 0 ? null : state
    if (value === this.get({ topicId, partition })) return
    this.#states ??= new Map()
    setOrDelete(this.#states, partitionKey(topicId, partition), value)
    records.push({ type: 'retry-progress', groupId: this.#groupId, topicId, partition, value })
  }

  dropDeletedTopics(ctx: CoordinatorContext): void {
    for (const target of this.partitions)
      if (ctx.catalog.byId(target.topicId) === null) this.put(target, null, ctx)
  }
}
