// Finds where a group member's newly assigned partitions start. It fetches the committed offsets. For a topic that has none, it applies the
// option `from`, and stores the result in an *initial commit*. That commit precedes the first read, because a successor that looked up "the
// end" again would skip the records in between.
//
// For topics that match a pattern, `from` applies only while the group has no committed offsets at all. A match that lacks them afterwards
// is newer than the group, even if this member has just started, so it is read from its beginning.
//
// A *forced recovery*, by which an operator rebuilds a cluster from one surviving node, can undo the initial commit. The log has
// grown since, so `from` must not be applied to it again. The member then starts at the offsets that it remembers, but no later than where
// `from` pointed right after the recovery.
import { fromWireError, type ResponseOf } from '../../formats/protocol/api.ts'
import { commitPositions, fetchPositions } from '../../formats/protocol/groups.ts'
import { type EpochPosition, type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex, PartitionKey, TopicId } from '../../model/ids.ts'
import { TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import { type CoordinatorPosition, mayBeUndone } from '../../model/recovery.ts'
import { Call, fetchTopic, type TopicSnapshot } from '../cluster/call.ts'
import { COORDINATOR_TIMEOUT_MS } from '../cluster/coordinator.ts'
import { type PartitionOffsets, queryOffsets } from '../cluster/partition-offsets.ts'
import { type OffsetSpec, resolveStartOffset, toOffsetSpec } from '../cluster/start-position.ts'
import type { GroupContext } from './group-context.ts'
import type { Membership } from './membership.ts'
import { type AssignedPartition, groupByTopic, partitionKeyOf } from './owned-partition.ts'
import type { TopicWatcher } from './topic-watcher.ts'

/** Errors about a matched topic that has just left the subscription, or that the coordinator does not know as part of it yet. */
const TOPIC_NOT_SUBSCRIBED_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'UNKNOWN_TOPIC_OR_PARTITION',
  'UNKNOWN_TOPIC_ID',
  'TOPIC_AUTHORIZATION_FAILED',
  'STALE_MEMBER_EPOCH',
])

interface PartitionOffset {
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly offset: Offset
}

export class StartOffsetResolver {
  /** consumer-coordinator.ts also tells it of each heartbeat, and of a lost membership. */
  readonly memory = new StartMemory()
  readonly #context: GroupContext
  readonly #membership: Membership
  readonly #topicWatcher: TopicWatcher
  /**
   * Whether an earlier group of this name has finished replayed dead letters in its retry topics. The coordinator then moves an initial
   * commit past those, so the commit is needed even with `from: 'beginning'`.
   */
  #hasRetryProgress = false
  /**
   * Where the coordinator stood at the latest fetch of committed offsets, by which `memory` detects a recovery. Undefined if the
   * coordinator's release does not report it.
   */
  #coordinatorPosition: CoordinatorPosition | undefined

  constructor(context: GroupContext, membership: Membership, topicWatcher: TopicWatcher) {
    this.#context = context
    this.#membership = membership
    this.#topicWatcher = topicWatcher
  }

  /**
   * Makes one attempt to find the start offsets. A partition that is missing from the result starts at its beginning.
   * @param requireStable must be set to read from the offsets: the previous owner's open transaction may still move them (KIP-447)
   */
  async resolve(
    partitions: readonly AssignedPartition[],
    requireStable: boolean,
  ): Promise<ReadonlyMap<PartitionKey, EpochPosition>> {
    const committed = await this.#fetchCommittedOffsets(partitions, requireStable)
    const { from, topicsFromBeginning: retryTopics } = this.#context.options
    if (from === 'beginning' && !(this.#hasRetryProgress && retryTopics.length > 0)) return committed
    const unstarted = new Map(partitions.map(({ topicId, topic }) => [topicId, topic]))
    for (const one of partitions) if (committed.has(partitionKeyOf(one))) unstarted.delete(one.topicId)
    // The topics that match a pattern go first, because a named topic's initial commit would make the group look as if it had started
    // before.
    if (unstarted.size > 0 && this.#topicWatcher.matches.size > 0) await this.#commitInitialOffsetsOfMatches()
    const named = [...unstarted].filter(([, topic]) => this.#topicWatcher.isNamed(topic))
    await Promise.all(named.map(([topicId, topic]) => this.#commitInitialOffsets(topic, topicId)))
    // Fetch the offsets again, because another member's initial commit may have come first.
    return unstarted.size === 0 ? committed : await this.#fetchCommittedOffsets(partitions, requireStable)
  }

  /** @param partitions null for all of the group's offsets. */
  async #fetchCommittedOffsets(
    partitions: readonly AssignedPartition[] | null,
    requireStable = false,
  ): Promise<ReadonlyMap<PartitionKey, EpochPosition>> {
    const { groupId } = this.#membership
    const request = { groupId, topics: partitions && groupByTopic(partitions), requireStable }
    const { body } = await this.#membership.coordinator.sendOnce((connection, timeoutMs) =>
      connection.request(fetchPositions, request, { timeoutMs }),
    )
    this.#hasRetryProgress ||= body.hasRetryProgress
    this.#coordinatorPosition = body.coordinatorPosition
    if (body.coordinatorPosition) this.memory.onCommittedOffsets(body.positions, body.coordinatorPosition)
    return new Map(
      body.positions.map((one) => [
        partitionKeyOf(one),
        { offset: one.offset, leaderEpoch: one.leaderEpoch },
      ]),
    )
  }

  /** The coordinator accepts the first member's initial commit, for all partitions at once, and ignores later ones. */
  async #commitInitialOffsets(topic: string, topicId: TopicId): Promise<void> {
    const snapshot = await fetchTopic(new Call(this.#context.client, COORDINATOR_TIMEOUT_MS), topic)
    if (snapshot.topic.topicId !== topicId)
      throw new VltavaError('UNKNOWN_TOPIC_ID', `Topic "${topic}" was deleted and created again.`)
    const starts = await this.#lookUpStartOffsets(snapshot)
    const { body } = await this.#sendInitialCommit(starts)
    for (const { error } of body.positions) if (error !== null) throw fromWireError(error)
  }

  /** If the group is new, commits all matches in one request, so that no other member sees only some of them as started. */
  async #commitInitialOffsetsOfMatches(): Promise<void> {
    if ((await this.#fetchCommittedOffsets(null)).size > 0) return
    const lookups = [...this.#topicWatcher.matches.keys()].map((topic) => this.#lookUpMatchedTopic(topic))
    const starts = (await Promise.all(lookups)).flat()
    if (starts.length === 0) return
    const { body } = await this.#sendInitialCommit(starts)
    for (const { error } of body.positions)
      if (error !== null && !TOPIC_NOT_SUBSCRIBED_ERRORS.has(fromWireError(error).code))
        throw fromWireError(error)
  }

  async #lookUpMatchedTopic(topic: string): Promise<readonly PartitionOffset[]> {
    try {
      return await this.#lookUpStartOffsets(
        await fetchTopic(new Call(this.#context.client, COORDINATOR_TIMEOUT_MS), topic),
      )
    } catch (thrown) {
      const error = toVltavaError(thrown)
      if (error.retriable || !TOPIC_NOT_SUBSCRIBED_ERRORS.has(error.code)) throw error
      return []
    }
  }

  #sendInitialCommit(
    starts: readonly PartitionOffset[],
  ): Promise<{ readonly body: ResponseOf<typeof commitPositions> }> {
    if (this.#coordinatorPosition) this.memory.onInitialCommit(starts, this.#coordinatorPosition)
    const positions = starts.map(({ topicId, offset, partition }) => ({
      topicId,
      partition,
      offset,
      leaderEpoch: -1,
      rewind: false,
    }))
    const { groupId, memberId, memberEpoch } = this.#membership
    const request = {
      groupId,
      member: { memberId, memberEpoch },
      initial: true,
      positions,
      transaction: null,
    }
    return this.#membership.coordinator.sendOnce((connection, timeoutMs) =>
      connection.request(commitPositions, request, { timeoutMs }),
    )
  }

  async #lookUpStartOffsets(snapshot: TopicSnapshot): Promise<readonly PartitionOffset[]> {
    const { name: topic, topicId, partitions } = snapshot.topic
    const starts = partitions.map(({ partition }) =>
      this.#topicWatcher.startPosition({ topic, topicId, partition }),
    )
    const specs = starts.map((start): OffsetSpec => toOffsetSpec(start) ?? { type: 'latest' })
    const results = await this.#queryOffsets(snapshot, specs)
    const now = this.#coordinatorPosition
    // If a forced recovery has undone the initial commit, also find where each log ended right after that recovery.
    const recovered =
      now !== undefined && this.memory.isUndone(topicId, now)
        ? await this.#queryOffsets(snapshot, specs.map(atRecovery))
        : null
    return starts.map((start, partition) => {
      const result = results[partition]!
      const offset = resolveStartOffset(start, result)
      if (recovered !== null) {
        // Start at the earliest of three offsets: where `from` points now, where the group started before the recovery, and where the log
        // ended after it (less the count of `last`). The remembered offset alone could skip new records that reuse offsets of lost ones.
        const remembered = this.memory.offsetOf(topicId, partition) ?? offset
        const resumed = Math.min(offset, remembered, recovered[partition]!.offset!)
        return { topicId, partition, offset: resumed }
      }
      return { topicId, partition, offset }
    })
  }

  /** @param specs one for each partition, in their order */
  async #queryOffsets(
    snapshot: TopicSnapshot,
    specs: readonly OffsetSpec[],
  ): Promise<readonly PartitionOffsets[]> {
    const { client, options } = this.#context
    const results = await queryOffsets(
      new Call(client),
      snapshot,
      new Map(specs.entries()),
      options.isolation,
    )
    return specs.map((_, partition) => {
      const result = results.get(partition)!
      if (result instanceof VltavaError) throw result
      return result
    })
  }
}

/** The end of the log after the last recovery, less the records that `{ last }` asks for. */
function atRecovery(spec: OffsetSpec): OffsetSpec {
  return { type: 'latest', minus: spec.type === 'latest' ? spec.minus : undefined, atRecovery: true }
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

/**
 * Remembers the offsets at which the group started, without I/O. After a forced recovery the group can look new again, so the member must
 * tell offsets that a recovery has undone from those that expired or were deleted. The *recovery count* is the number of forced recoveries
 * that the cluster has had.
 */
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
