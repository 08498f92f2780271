import type { EpochPosition } from '../../model/errors.ts'
import type { PartitionIndex, TopicId } from '../../model/ids.ts'

/**
 * Beyond this many topics, the oldest is forgotten. Only a client that keeps creating topics gets this far, and its first topics are then
 * usually deleted.
 */
const TOPICS_MAX = 10_000

/** The latest log position that this client has written or read by key in each partition. `get` returns nothing older. */
export class LastPositions {
  readonly #byTopic = new Map<TopicId, Map<PartitionIndex, EpochPosition>>()

  get(topicId: TopicId, partition: PartitionIndex): EpochPosition | undefined {
    return this.#byTopic.get(topicId)?.get(partition)
  }

  advance(topicId: TopicId, partition: PartitionIndex, position: EpochPosition): void {
    if (position.offset === 0) return
    let positions = this.#byTopic.get(topicId)
    if (positions === undefined) {
      if (this.#byTopic.size === TOPICS_MAX) this.#byTopic.delete(this.#byTopic.keys().next().value!)
      positions = new Map()
      this.#byTopic.set(topicId, positions)
    }
    const last = positions.get(partition)
    // The epoch decides first, because offsets are used again after an unclean election.
    if (last === undefined || (position.leaderEpoch - last.leaderEpoch || position.offset - last.offset) > 0)
      positions.set(partition, position)
  }

  /** Forgets a position whose record the log has lost. If a newer position has replaced it meanwhile, that one stays. */
  forget(topicId: TopicId, partition: PartitionIndex, lost: EpochPosition): void {
    if (this.get(topicId, partition) === lost) this.#byTopic.get(topicId)!.delete(partition)
  }
}
