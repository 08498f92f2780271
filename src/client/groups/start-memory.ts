// Remembers the offsets at which a member's group started, in case the cluster loses them. It does no I/O.
// A new group with `from: 'end'` commits the log ends as its first offsets: the "initial commit". A forced recovery can take the cluster
// back to a time before that commit. The group then looks new again, and applying `from` a second time would skip the records that were
// written in between. So the member must tell offsets that a recovery has undone from those that expired or were deleted.
// The "recovery count" is the number of forced recoveries that the cluster has had.
import { type CoordinatorPosition, mayBeUndone } from '../../model/coordinator-position.ts'
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import { TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'

interface PartitionOffset {
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly offset: Offset
}

interface TopicStart {
  readonly recoveryCount: number
  /** The coordinator's log end when the member first saw committed offsets; infinite while its initial commit is unconfirmed. */
  endOffset: Offset
  /** The lowest offset that the member has seen for each partition. */
  readonly offsets: Map<PartitionIndex, Offset>
  /** Whether the member has left the group since. The group may then have been deleted and started again. */
  isOutdated: boolean
}

export class StartMemory {
  readonly #topics = new Map<TopicId, TopicStart>()
  /** The recovery count when the member first joined, or when it last had all its partitions; null before it has joined. */
  #recoveryCount: number | null = null
  #latestRecoveryCount = 0

  onHeartbeat(recoveryCount: number): void {
    this.#recoveryCount ??= recoveryCount
    this.#latestRecoveryCount = recoveryCount
  }

  /**
   * @param hadStarted whether the member had the start offsets of all its partitions. If so, it has dealt with all earlier recoveries, and
   * forgets the starts from before them.
   */
  onMembershipLost(hadStarted: boolean): void {
    if (hadStarted) this.#recoveryCount = this.#latestRecoveryCount
    for (const [topicId, topic] of this.#topics) {
      topic.isOutdated = true
      if (hadStarted && topic.recoveryCount < this.#latestRecoveryCount) this.#topics.delete(topicId)
    }
  }

  /** Call before the commit is sent, because it may succeed without a response. */
  onInitialCommit(starts: readonly PartitionOffset[], now: CoordinatorPosition): void {
    // A commit that only replaces undone offsets must not overwrite the memory of the original start.
    const fresh = starts.filter(({ topicId }) => !this.isUndone(topicId, now))
    for (const { topicId } of fresh) this.#topics.delete(topicId)
    this.onCommittedOffsets(fresh, { ...now, endOffset: Number.POSITIVE_INFINITY })
  }

  onCommittedOffsets(committed: readonly PartitionOffset[], now: CoordinatorPosition): void {
    const { recoveryCount, endOffset } = now
    for (const { topicId, partition, offset } of committed) {
      let topic = this.#topics.get(topicId)
      if (topic === undefined || topic.isOutdated || topic.recoveryCount !== recoveryCount) {
        topic = { recoveryCount, endOffset, offsets: new Map(), isOutdated: false }
        this.#topics.delete(topicId)
        this.#topics.set(topicId, topic)
        // Forget the oldest topic, because a pattern may match any number of short-lived topics.
        if (this.#topics.size > TOPICS_PER_GROUP_MAX) this.#topics.delete(this.#topics.keys().next().value!)
      }
      topic.endOffset = Math.min(topic.endOffset, endOffset)
      topic.offsets.set(partition, Math.min(offset, topic.offsets.get(partition) ?? offset))
    }
  }

  /** For a topic without committed offsets: whether a recovery has removed them, rather than an operator or their expiry. */
  isUndone(topicId: TopicId, now: CoordinatorPosition): boolean {
    const topic = this.#topics.get(topicId)
    // The start may be undone if the coordinator's log ended below the remembered `endOffset` after the recovery, or if there were several
    // recoveries since. Without a remembered start, any recovery that the member has not dealt with counts.
    if (topic !== undefined) return mayBeUndone(topic, now)
    return this.#recoveryCount !== null && this.#recoveryCount < now.recoveryCount
  }

  offsetOf(topicId: TopicId, partition: PartitionIndex): Offset | undefined {
    return this.#topics.get(topicId)?.offsets.get(partition)
  }
}
