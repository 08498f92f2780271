// A group's committed offsets. As in Kafka, the key of an offset's record holds the topic name. The value holds the topic id, which reveals
// that a topic was deleted and created again.
//
// The group must read a recreated topic from the beginning, even if no member runs at the time. So the offsets of a deleted topic are
// replaced by placeholders, which keep the old topic id and expire like committed offsets:
// - While no topic has the name, there is one placeholder, with offset -1. It is hidden from all clients.
// - Once the topic is recreated, each partition has a placeholder with offset 0 until its first commit. Kafka clients see that as a
//   committed offset. Native members see no offset, and start at the log start offset.
//
// An offset is pending while the transaction that wrote it is open. A partition with a pending offset is unstable. Methods that take `ctx`
// add the records for the offsets topic to `ctx.records`, and look topics up in `ctx.catalog`.
//
// The functions at the end use leader epochs to find committed offsets that lie past records which the log has lost.
import type { LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName } from '../../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX, TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import type { CoordinatorContext, PartitionSet, TopicCatalog, TopicIdentity, TopicInfo } from './context.ts'
import {
  committedOffsetBytes,
  HEAP_BYTES_PER_OFFSETS_TOPIC,
  HEAP_BYTES_PER_PENDING_OFFSET,
} from './group-limits.ts'
import type { CommittedOffset, NamedPartition } from './group-records.ts'
import type { MemberView, OffsetView } from './group-views.ts'

export type OffsetsByTopic = Map<TopicName, Map<PartitionIndex, CommittedOffset>>

const NO_PENDING_OFFSETS: readonly PendingOffset[] = []

export class CommittedOffsets {
  readonly #groupId: string
  readonly #topics: OffsetsByTopic
  /**
   * The topics whose stored offsets do not simply belong to a topic that exists, by name:
   * - No entry: the offsets are reported as they are.
   * - null: the offsets are hidden, because the topic was deleted, or a restore has yet to create it.
   * - An id: the topic was recreated with this id, under which `all` reports its placeholders.
   */
  readonly #recreatedTopicIds = new Map<TopicName, TopicId | null>()
  /** Created lazily, because most groups use no transactions. */
  #pending: PendingOffsets | null
  #size = 0
  #offsetsBytes = 0

  constructor(groupId: string, topics: OffsetsByTopic, pending: PendingOffsets | null) {
    this.#groupId = groupId
    this.#topics = topics
    this.#pending = pending?.partitionCount ? pending : null
    for (const offsets of this.#topics.values()) {
      this.#size += offsets.size
      for (const committed of offsets.values()) this.#offsetsBytes += committedOffsetBytes(committed)
    }
  }

  get memoryBytes(): number {
    return (
      this.#topics.size * HEAP_BYTES_PER_OFFSETS_TOPIC +
      this.#offsetsBytes +
      (this.#pending?.memoryBytes ?? 0)
    )
  }

  get size(): number {
    return this.#size
  }

  get unstableCount(): number {
    return this.#pending?.partitionCount ?? 0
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

  /** The offsets of open transactions for one partition, in log order. */
  pendingOf(topic: TopicName, partition: PartitionIndex): readonly PendingOffset[] {
    return this.#pending?.of(topic, partition) ?? NO_PENDING_OFFSETS
  }

  /** Whether the end of an open transaction may change the partition's offset (KIP-447). */
  isUnstable(topic: TopicName, partition: PartitionIndex): boolean {
    return this.pendingOf(topic, partition).length > 0
  }

  unstablePartitions(): readonly NamedPartition[] {
    return this.#pending?.partitions() ?? NO_PENDING_OFFSETS
  }

  /** One of the requested partitions (null: all) that is unstable. */
  findUnstable(requested: PartitionSet | null, catalog: TopicCatalog): NamedPartition | undefined {
    if (requested === null || this.unstableCount === 0) return this.unstablePartitions()[0]
    for (const { topicId, partitions } of requested) {
      const topic = catalog.byId(topicId)?.name ?? ''
      const partition = partitions.find((index) => this.isUnstable(topic, index))
      if (partition !== undefined) return { topic, partition }
    }
    return undefined
  }

  /** Whether the partition has a committed or a pending offset. */
  includes(topic: TopicName, partition: PartitionIndex): boolean {
    return this.get(topic, partition) !== undefined || this.isUnstable(topic, partition)
  }

  /** The size if all open transactions commit. */
  sizeWithPending(): number {
    const isNew = ({ topic, partition }: NamedPartition): boolean => this.get(topic, partition) === undefined
    return this.#size + this.unstablePartitions().filter(isNew).length
  }

  /** Stores a committed offset, or deletes it if `value` is null. Either way, the partition's pending offsets no longer take effect. */
  put(target: NamedPartition, value: CommittedOffset | null, ctx: CoordinatorContext): void {
    const { topic, partition } = target
    this.#pending?.supersede(target)
    this.#set(target, value)
    ctx.records.push({ type: 'offset', groupId: this.#groupId, topic, partition, value })
  }

  /** The caller must write the record in a transactional batch of the producer. */
  putPending(offset: PendingOffset, ctx: CoordinatorContext): void {
    const { topic, partition, value } = offset
    this.#pending ??= new PendingOffsets()
    this.#pending.add(offset)
    ctx.records.push({ type: 'offset', groupId: this.#groupId, topic, partition, value })
  }

  /** Applies the marker that ends the producer's transaction, and returns the number of offsets that it committed. */
  endTransaction(producerId: number, commit: boolean): number {
    const committed = this.#pending?.end(producerId, commit) ?? NO_PENDING_OFFSETS
    for (const offset of committed) this.#set(offset, offset.value)
    if (this.unstableCount === 0) this.#pending = null
    return committed.length
  }

  /** Call it when topics change. Deleted topics' offsets become placeholders, so a recreated topic is read from the start. */
  markDeletedTopics(ctx: CoordinatorContext): void {
    const deleted: { readonly topic: TopicName; readonly committedAtMs: number }[] = []
    const restoring = new Set(ctx.catalog.restoring.values())
    this.#recreatedTopicIds.clear()
    this.#dropPendingOfDeletedTopics(ctx)
    for (const [topic, offsets] of [...this.#topics]) {
      // A restore stores a topic's offsets before it creates the topic. They stay hidden until then, but must not become placeholders.
      if (restoring.has(topic)) {
        this.#recreatedTopicIds.set(topic, null)
        continue
      }
      const recreated = ctx.catalog.byName(topic)
      // `newest` is the latest offset that belongs to a deleted topic of this name. Without one, nothing needs a placeholder.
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

  /** Replaces the placeholders of a topic that a restore is about to create. The offsets stay hidden until it exists. */
  restore(
    { name: topic, topicId }: TopicIdentity,
    restored: ReadonlyMap<PartitionIndex, CommittedOffset>,
    ctx: CoordinatorContext,
  ): void {
    for (const [partition, value] of restored)
      this.put({ topic, partition }, { ...value, committedAtMs: ctx.wallMs }, ctx)
    for (const [partition, stored] of this.#topics.get(topic) ?? [])
      if (stored.topicId !== topicId) this.put({ topic, partition }, null, ctx)
    this.#recreatedTopicIds.set(topic, null)
  }

  /** Deletes offsets by whole topic: a partition that alone lacked an offset would look new, and be consumed again. */
  dropTopics(test: (topic: TopicName, committedAtMs: number) => boolean, ctx: CoordinatorContext): void {
    for (const [topic, offsets] of this.#topics) {
      const newestMs = Math.max(...Array.from(offsets.values(), ({ committedAtMs }) => committedAtMs))
      if (test(topic, newestMs))
        for (const partition of offsets.keys()) this.put({ topic, partition }, null, ctx)
    }
  }

  /** The offsets that are neither hidden nor negative, including the placeholders of recreated topics. */
  all(): readonly OffsetView[] {
    return [...this.byTopic].flatMap(([topic, offsets]) =>
      Array.from(offsets, ([partition, committed]) => {
        const topicId = this.#recreatedTopicIds.get(topic) ?? committed.topicId
        return { topic, partition, ...committed, topicId }
      }).filter(({ offset }) => offset >= 0),
    )
  }

  /** Unlike `all`, it returns only offsets that were committed under the requested topic id, and so no placeholders. */
  select(requested: PartitionSet, catalog: TopicCatalog): readonly OffsetView[] {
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

  #set({ topic, partition }: NamedPartition, value: CommittedOffset | null): void {
    const offsets = this.#topics.get(topic) ?? new Map<PartitionIndex, CommittedOffset>()
    this.#offsetsBytes += committedOffsetBytes(value) - committedOffsetBytes(offsets.get(partition))
    this.#size -= offsets.size
    if (value === null) offsets.delete(partition)
    else offsets.set(partition, value)
    this.#size += offsets.size
    if (offsets.size === 0) this.#topics.delete(topic)
    else this.#topics.set(topic, offsets)
  }

  /** Drops a pending offset by writing the partition's committed offset again. That later record also wins when the log is replayed. */
  #dropPendingOfDeletedTopics(ctx: CoordinatorContext): void {
    for (const pending of this.#pending?.partitions() ?? NO_PENDING_OFFSETS)
      if (ctx.catalog.byId(pending.value.topicId) === null)
        this.put(pending, this.get(pending.topic, pending.partition) ?? null, ctx)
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
      if (this.isUnstable(topic, partition)) continue
      const stored = this.get(topic, partition)
      // - Nothing is stored: partition 0 gets a placeholder in any case, and the others while the group is below its limit.
      // - The stored offset has the id of the recreated topic: it stays.
      // - It has an old id: it is replaced, unless its offset, epoch and metadata show that it already is this placeholder.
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

export interface PendingOffset extends NamedPartition {
  readonly producerId: number
  readonly value: CommittedOffset
}

/**
 * The offsets that open transactions have written for one group. They are pending: they take effect only if their transaction commits.
 *
 * Among the offset records of a partition that are not aborted, the last one in the log wins, in whatever order the transactions end.
 * Otherwise compaction, which keeps the last record of a key, would change the result (TX-25). A pending offset that can no longer win is
 * dropped at once, so no log positions need to be kept.
 */
export class PendingOffsets {
  /** Each list is in log order, and has at most one offset of a producer. */
  readonly #byPartition = new Map<string, PendingOffset[]>()
  readonly #byProducerId = new Map<number, Set<PendingOffset>>()
  #memoryBytes = 0

  get partitionCount(): number {
    return this.#byPartition.size
  }

  get memoryBytes(): number {
    return this.#memoryBytes
  }

  of(topic: TopicName, partition: PartitionIndex): readonly PendingOffset[] {
    return this.#byPartition.get(keyOf(topic, partition)) ?? []
  }

  /** The oldest pending offset of each partition. */
  partitions(): readonly PendingOffset[] {
    return Array.from(this.#byPartition.values(), ([oldest]) => oldest!)
  }

  add(offset: PendingOffset): void {
    const { topic, partition, producerId } = offset
    this.#drop(offset, (other) => other.producerId === producerId)
    this.#byPartition.set(keyOf(topic, partition), this.of(topic, partition).concat(offset))
    this.#byProducerId.set(producerId, (this.#byProducerId.get(producerId) ?? new Set()).add(offset))
    this.#memoryBytes += bytesOf(offset)
  }

  /** Drops the partition's pending offsets. Call it for each offset record outside a transaction, including tombstones. */
  supersede(target: NamedPartition): void {
    this.#drop(target, () => true)
  }

  /** Ends a producer's transaction, and returns the offsets that take effect. */
  end(producerId: number, commit: boolean): readonly PendingOffset[] {
    const ended = [...(this.#byProducerId.get(producerId) ?? [])]
    for (const offset of ended) {
      const position = this.of(offset.topic, offset.partition).indexOf(offset)
      this.#drop(offset, (_other, i) => (commit ? i <= position : i === position))
    }
    return commit ? ended : []
  }

  #drop({ topic, partition }: NamedPartition, matches: (offset: PendingOffset, i: number) => boolean): void {
    const kept: PendingOffset[] = []
    for (const [i, offset] of this.of(topic, partition).entries()) {
      if (matches(offset, i)) this.#forget(offset)
      else kept.push(offset)
    }
    if (kept.length === 0) this.#byPartition.delete(keyOf(topic, partition))
    else this.#byPartition.set(keyOf(topic, partition), kept)
  }

  #forget(offset: PendingOffset): void {
    const ofProducer = this.#byProducerId.get(offset.producerId)!
    ofProducer.delete(offset)
    if (ofProducer.size === 0) this.#byProducerId.delete(offset.producerId)
    this.#memoryBytes -= bytesOf(offset)
  }
}

function keyOf(topic: TopicName, partition: PartitionIndex): string {
  return `${partition}:${topic}`
}

function bytesOf({ value }: PendingOffset): number {
  return HEAP_BYTES_PER_PENDING_OFFSET + committedOffsetBytes(value)
}

type EpochOffset = Pick<CommittedOffset, 'offset' | 'leaderEpoch' | 'storedInEpoch'>

/** What the coordinator knows of a partition when a commit arrives. */
export interface CommitEpoch {
  /** The partition's leader epoch. No record that a consumer has read before the committed offset can have a later one. */
  readonly leaderEpoch: LeaderEpoch
  /** Whether the committed offset lies beyond the end of the partition's log. */
  readonly isBeyondEnd: boolean
}

/** What a leader reports about the epoch of a committed offset. */
export interface EpochReport {
  readonly leaderEpoch: LeaderEpoch
  readonly highWatermark: Offset
  readonly logEndOffset: Offset
  /** Where the records of later epochs than the committed offset's begin. Absent if the offset has no epoch to ask about. */
  readonly epochEndOffset?: Offset | undefined
}

/**
 * What the leader's report says about a committed offset.
 * - `valid`: the log has lost nothing before the offset.
 * - `unknown`: the leader's epoch is not later than the offset's, so the report proves nothing.
 * - `stamp`: the offset has no epoch, and can be stored again with the leader's.
 * - `beyond-end`: the offset has no epoch, and is above the high watermark.
 * - `rewind`: the log has lost records, and the group must go back to `offset`.
 */
type OffsetVerdict =
  | { readonly kind: 'valid' | 'unknown' | 'beyond-end' }
  | { readonly kind: 'stamp' | 'rewind'; readonly offset: Offset }

/**
 * Detects committed offsets that point past records which the log has lost (ADR 97). After an unclean election, new records take the
 * offsets of the lost ones, and a group that went on from its committed offset would skip them.
 *
 * So a committed offset has a leader epoch: the client's, or else one that the coordinator adds (`storedInEpoch`). An offset that was
 * stored in epoch E says nothing about the records of later epochs. After a clean election, those records begin at or after the offset. If
 * they begin before it, the log has lost records, and the group must go back to where they begin.
 */
export function judgeOffset(committed: EpochOffset, report: EpochReport): OffsetVerdict {
  const { offset } = committed
  const epoch = epochOf(committed)
  if (epoch < 0) return offset <= report.highWatermark ? { kind: 'stamp', offset } : { kind: 'beyond-end' }
  if (report.leaderEpoch <= epoch) return { kind: 'unknown' }
  const validEndOffset = report.epochEndOffset ?? report.logEndOffset
  return offset <= validEndOffset ? { kind: 'valid' } : { kind: 'rewind', offset: validEndOffset }
}

/** The latest epoch that a record before the offset can have; -1 if unknown. */
export function epochOf({ leaderEpoch, storedInEpoch }: EpochOffset): LeaderEpoch {
  return storedInEpoch ?? leaderEpoch
}

/**
 * Chooses the `storedInEpoch` for a commit that came without an epoch. Normally that is the current leader epoch. But an offset beyond the
 * log's end cannot refer to this leader's log. Two cases matter:
 * - A consumer has the offset from the log of an earlier leader. The offset keeps the epoch of the previous commit, if that is an older
 *   one.
 * - A tool that mirrors groups commits it for records that are yet to come. It gets no epoch, so no election rewinds it.
 * @param previousOfConsumer the group's previous offset; undefined if it has none, or if neither a member nor a transaction commits
 */
export function epochToStore(
  current: CommitEpoch,
  previousOfConsumer: EpochOffset | undefined,
): LeaderEpoch | undefined {
  if (!current.isBeyondEnd) return current.leaderEpoch
  const previousEpoch = previousOfConsumer === undefined ? -1 : epochOf(previousOfConsumer)
  return previousEpoch >= 0 && previousEpoch < current.leaderEpoch ? previousEpoch : undefined
}

/** Whether the member may be reading the topic. A classic member's subscription can be opaque, so a member without topics may read any. */
export function mayRead({ topics, assignment }: MemberView, topic: TopicName): boolean {
  return topics.length === 0 || topics.includes(topic) || assignment.some((one) => one.topic === topic)
}
