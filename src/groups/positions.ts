// The stored positions of one group. Their keys name the topic, as in Kafka; the id in the value keeps them from a new topic of
// the same name.
//
// A group that has read a deleted topic must read its successor from the beginning, also if no member runs when that is created.
// So the offsets of a deleted topic are replaced by markers, which keep the old id and expire as committed offsets do:
// - While no topic has the name, there is one marker with offset -1. No client sees it.
// - Once a topic has the name again, each partition has a marker with offset 0 until its first commit. Kafka's clients and the
//   tools see it as a committed offset. Native members see none, and start at the log start offset, even if that is above 0.
import type { PartitionIndex, TopicId, TopicName } from '../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX, TOPICS_PER_GROUP_MAX } from '../model/limits.ts'
import type { Position, StoredGroup } from './group-records.ts'
import type { PositionView } from './group-view.ts'
import { COMMITTED_TOPIC_BYTES, committedOffsetBytes } from './memory-sizes.ts'
import type { PartitionSet } from './partition-sets.ts'
import type { TopicFacts, Turn } from './turn.ts'

export class Positions {
  readonly #groupId: string
  readonly #topics: StoredGroup['positions']
  /** The topics with markers, and the id that each name has now; null while it has none. */
  readonly #successors = new Map<TopicName, TopicId | null>()
  #size = 0
  #offsetsBytes = 0

  constructor(groupId: string, stored: StoredGroup) {
    this.#groupId = groupId
    this.#topics = stored.positions
    for (const { size } of this.#topics.values()) this.#size += size
    for (const ofTopic of this.#topics.values())
      for (const position of ofTopic.values()) this.#offsetsBytes += committedOffsetBytes(position)
  }

  get memoryBytes(): number {
    return this.#topics.size * COMMITTED_TOPIC_BYTES + this.#offsetsBytes
  }

  get size(): number {
    return this.#size
  }

  get byTopic(): ReadonlyMap<TopicName, ReadonlyMap<PartitionIndex, Position>> {
    if (this.#successors.size === 0) return this.#topics
    return new Map([...this.#topics].filter(([topic]) => this.#successors.get(topic) !== null))
  }

  hasTopic(topic: TopicName): boolean {
    for (const { offset } of this.#topics.get(topic)?.values() ?? []) if (offset >= 0) return true
    return false
  }

  get(topic: TopicName, partition: PartitionIndex): Position | undefined {
    return this.#topics.get(topic)?.get(partition)
  }

  /** A value of null deletes. */
  put(
    { topic, partition }: { readonly topic: TopicName; readonly partition: PartitionIndex },
    value: Position | null,
    turn: Turn,
  ): void {
    const ofTopic = this.#topics.get(topic) ?? new Map<PartitionIndex, Position>()
    this.#offsetsBytes += committedOffsetBytes(value) - committedOffsetBytes(ofTopic.get(partition))
    this.#size -= ofTopic.size
    if (value === null) ofTopic.delete(partition)
    else ofTopic.set(partition, value)
    this.#size += ofTopic.size
    if (ofTopic.size === 0) this.#topics.delete(topic)
    else this.#topics.set(topic, ofTopic)
    turn.records.push({ type: 'offset', groupId: this.#groupId, topic, partition, value })
  }

  /** Replaces the offsets of deleted topics by markers. Call it whenever topics were created or deleted. */
  markDeletedTopics(turn: Turn): void {
    const deleted: { readonly topic: TopicName; readonly committedAtMs: number }[] = []
    this.#successors.clear()
    for (const [topic, ofTopic] of [...this.#topics]) {
      const successor = turn.catalog.named(topic)
      let newest: Position | null = null
      for (const position of ofTopic.values())
        if (position.topicId !== successor?.topicId && position.committedAtMs >= (newest?.committedAtMs ?? 0))
          newest = position
      if (newest === null) continue
      this.#successors.set(topic, successor?.topicId ?? null)
      this.#putMarkers({ topic, successor, newest }, turn)
      if (successor === null) deleted.push({ topic, committedAtMs: newest.committedAtMs })
    }
    // A group that follows short-lived topics by a pattern must not fill up with markers.
    const oldest = deleted.toSorted((a, b) => b.committedAtMs - a.committedAtMs).slice(TOPICS_PER_GROUP_MAX)
    for (const { topic } of oldest) this.put({ topic, partition: 0 }, null, turn)
  }

  /** A topic loses all positions or none: a single missing one would mean a new partition, which is read from its beginning. */
  dropTopics(test: (topic: TopicName, committedAtMs: number) => boolean, turn: Turn): void {
    for (const [topic, ofTopic] of this.#topics) {
      const newestMs = Math.max(...Array.from(ofTopic.values(), ({ committedAtMs }) => committedAtMs))
      if (test(topic, newestMs))
        for (const partition of ofTopic.keys()) this.put({ topic, partition }, null, turn)
    }
  }

  all(): readonly PositionView[] {
    return [...this.#topics].flatMap(([topic, ofTopic]) =>
      Array.from(ofTopic, ([partition, position]) => {
        const topicId = this.#successors.get(topic) ?? position.topicId
        return { topic, partition, ...position, topicId }
      }).filter(({ offset }) => offset >= 0),
    )
  }

  of(wanted: PartitionSet, { catalog }: Turn): readonly PositionView[] {
    const found = new Map<Position, PositionView>()
    for (const { topicId, partitions } of wanted) {
      const topic = catalog.withId(topicId)?.name ?? ''
      for (const partition of partitions) {
        const position = this.get(topic, partition)
        if (position?.topicId === topicId && position.offset >= 0)
          found.set(position, { topic, partition, ...position })
      }
    }
    return [...found.values()]
  }

  /** Writes the markers before it deletes, so that every prefix of the records still shows that the group has read the topic. */
  #putMarkers(
    {
      topic,
      successor,
      newest,
    }: { readonly topic: TopicName; readonly successor: TopicFacts | null; readonly newest: Position },
    turn: Turn,
  ): void {
    const { topicId, committedAtMs } = newest
    const marker = { topicId, offset: successor === null ? -1 : 0, leaderEpoch: -1, committedAtMs }
    const count = successor?.partitions.length ?? 1
    for (let partition = 0; partition < count; partition++) {
      const stored = this.get(topic, partition)
      const needsMarker =
        stored === undefined
          ? partition === 0 || this.#size < PARTITIONS_PER_GROUP_MAX
          : stored.topicId !== successor?.topicId &&
            (stored.offset !== marker.offset || stored.leaderEpoch !== -1 || Boolean(stored.metadata))
      if (needsMarker) this.put({ topic, partition }, marker, turn)
    }
    for (const partition of this.#topics.get(topic)!.keys())
      if (partition >= count) this.put({ topic, partition }, null, turn)
  }
}
