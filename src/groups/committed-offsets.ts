// A group's committed offsets. As in Kafka, keys hold the topic name; the topic id in the value detects a recreated topic, which
// the group must read from the beginning even if no member runs at the time. So a deleted topic's offsets are replaced by
// placeholders, which keep the old id and expire like committed offsets. While no topic has the name, there is one, with offset
// -1, hidden from all clients. Once it is recreated, each partition has one with offset 0 until its first commit. Kafka clients
// see that as a committed offset; native members see none, and start at the log start offset.
import type { PartitionIndex, TopicId, TopicName } from '../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX, TOPICS_PER_GROUP_MAX } from '../model/limits.ts'
import type { CoordinatorContext, TopicInfo } from './context.ts'
import type { CommittedOffset, NamedPartition, StoredGroup } from './group-records.ts'
import type { OffsetView } from './group-view.ts'
import { committedOffsetBytes, HEAP_BYTES_PER_OFFSETS_TOPIC } from './memory-sizes.ts'
import type { PartitionSet } from './partition-sets.ts'

export class CommittedOffsets {
  readonly #groupId: string
  readonly #topics: StoredGroup['offsets']
  /** Maps the name of a deleted topic that the group consumed to the recreated topic's id; null until it is recreated. */
  readonly #recreatedTopicIds = new Map<TopicName, TopicId | null>()
  #size = 0
  #offsetsBytes = 0

  constructor(groupId: string, stored: StoredGroup) {
    this.#groupId = groupId
    this.#topics = stored.offsets
    for (const offsets of this.#topics.values()) {
      this.#size += offsets.size
      for (const committed of offsets.values()) this.#offsetsBytes += committedOffsetBytes(committed)
    }
  }

  get memoryBytes(): number {
    return this.#topics.size * HEAP_BYTES_PER_OFFSETS_TOPIC + this.#offsetsBytes
  }

  get size(): number {
    return this.#size
  }

  get byTopic(): ReadonlyMap<TopicName, ReadonlyMap<PartitionIndex, CommittedOffset>> {
    if (this.#recreatedTopicIds.size === 0) return this.#topics
    return new Map([...this.#topics].filter(([topic]) => this.#recreatedTopicIds.get(topic) !== null))
  }

  hasTopic(topic: TopicName): boolean {
    for (const { offset } of this.#topics.get(topic)?.values() ?? []) if (offset >= 0) return true
    return false
  }

  get(topic: TopicName, partition: PartitionIndex): CommittedOffset | undefined {
    return this.#topics.get(topic)?.get(partition)
  }

  put({ topic, partition }: NamedPartition, value: CommittedOffset | null, ctx: CoordinatorContext): void {
    const offsets = this.#topics.get(topic) ?? new Map<PartitionIndex, CommittedOffset>()
    this.#offsetsBytes += committedOffsetBytes(value) - committedOffsetBytes(offsets.get(partition))
    this.#size -= offsets.size
    if (value === null) offsets.delete(partition)
    else offsets.set(partition, value)
    this.#size += offsets.size
    if (offsets.size === 0) this.#topics.delete(topic)
    else this.#topics.set(topic, offsets)
    ctx.records.push({ type: 'offset', groupId: this.#groupId, topic, partition, value })
  }

  /** Call it when topics change. Deleted topics' offsets become placeholders, so a recreated topic is read from the start. */
  markDeletedTopics(ctx: CoordinatorContext): void {
    const deleted: { readonly topic: TopicName; readonly committedAtMs: number }[] = []
    this.#recreatedTopicIds.clear()
    for (const [topic, offsets] of [...this.#topics]) {
      const recreated = ctx.catalog.byName(topic)
      let newest: CommittedOffset | null = null
      for (const committed of offsets.values())
        if (
          committed.topicId !== recreated?.topicId &&
          committed.committedAtMs >= (newest?.committedAtMs ?? 0)
        )
          newest = committed
      if (newest === null) continue
      this.#recreatedTopicIds.set(topic, recreated?.topicId ?? null)
      this.#putDeletedTopicPlaceholders(topic, recreated, newest, ctx)
      if (recreated === null) deleted.push({ topic, committedAtMs: newest.committedAtMs })
    }
    // Cap the number of deleted topics remembered, since a regex subscription may match many short-lived ones.
    const oldest = deleted.toSorted((a, b) => b.committedAtMs - a.committedAtMs).slice(TOPICS_PER_GROUP_MAX)
    for (const { topic } of oldest) this.put({ topic, partition: 0 }, null, ctx)
  }

  /** Deletes offsets by whole topic: a partition that alone lacked an offset would look new, and be consumed again. */
  dropTopics(test: (topic: TopicName, committedAtMs: number) => boolean, ctx: CoordinatorContext): void {
    for (const [topic, offsets] of this.#topics) {
      const newestMs = Math.max(...Array.from(offsets.values(), ({ committedAtMs }) => committedAtMs))
      if (test(topic, newestMs))
        for (const partition of offsets.keys()) this.put({ topic, partition }, null, ctx)
    }
  }

  all(): readonly OffsetView[] {
    return [...this.#topics].flatMap(([topic, offsets]) =>
      Array.from(offsets, ([partition, committed]) => {
        const topicId = this.#recreatedTopicIds.get(topic) ?? committed.topicId
        return { topic, partition, ...committed, topicId }
      }).filter(({ offset }) => offset >= 0),
    )
  }

  select(requested: PartitionSet, { catalog }: CoordinatorContext): readonly OffsetView[] {
    const found = new Map<CommittedOffset, OffsetView>()
    for (const { topicId, partitions } of requested) {
      const topic = catalog.byId(topicId)?.name ?? ''
      for (const partition of partitions) {
        const committed = this.get(topic, partition)
        if (committed?.topicId === topicId && committed.offset >= 0)
          found.set(committed, { topic, partition, ...committed })
      }
    }
    return [...found.values()]
  }

  /** Writes the placeholders before the tombstones, so a partial write still shows that the group consumed the topic. */
  #putDeletedTopicPlaceholders(
    topic: TopicName,
    recreated: TopicInfo | null,
    { topicId, committedAtMs }: CommittedOffset,
    ctx: CoordinatorContext,
  ): void {
    const placeholder = { topicId, offset: recreated === null ? -1 : 0, leaderEpoch: -1, committedAtMs }
    const count = recreated?.partitions.length ?? 1
    for (let partition = 0; partition < count; partition++) {
      const stored = this.get(topic, partition)
      const needsPlaceholder =
        stored === undefined
          ? partition === 0 || this.#size < PARTITIONS_PER_GROUP_MAX
          : stored.topicId !== recreated?.topicId &&
            (stored.offset !== placeholder.offset || stored.leaderEpoch !== -1 || Boolean(stored.metadata))
      if (needsPlaceholder) this.put({ topic, partition }, placeholder, ctx)
    }
    for (const partition of this.#topics.get(topic)!.keys())
      if (partition >= count) this.put({ topic, partition }, null, ctx)
  }
}
