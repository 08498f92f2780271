// The partitions of a queue consumer's topics, grouped into *targets*: the partitions of one priority at one leader. It follows leader
// changes, added partitions and re-created topics, and leaves out a partition while it backs off after an error. A new or failed partition
// first needs a *probe*: a fetch that acquires no records, and only shows that the leader serves the partition.
import type { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, PartitionIndex, TopicId } from '../../model/ids.ts'
import { SHARE_PRIORITIES_MAX } from '../../model/limits.ts'
import {
  type BrokerView,
  noLeaderError,
  type TopicView,
  UNKNOWN_TOPIC_WAIT_MS,
  unknownTopicError,
} from '../cluster/cluster-view.ts'
import { nextRetryState, type RetryState, retryDelayMs } from '../cluster/retry.ts'
import type { QueueContext, QueueProblem, QueueSubscription } from './queue-context.ts'

export interface QueuePartition {
  readonly topic: string
  readonly topicId: TopicId
  readonly partition: PartitionIndex
  readonly priority: number
  /** null without a leader, and once the topic is deleted. */
  leader: NodeId | null
  leaderEpoch: LeaderEpoch
  /**
   * `QueuePartitions.epochChangeCount` right after `leaderEpoch` last changed. A fetch notes that count when it is sent. If this value is
   * higher when the response arrives, the response's locks may be from an earlier leader epoch.
   */
  lastEpochChange: number
  /** Whether a probe has ever succeeded, which fixes the group's start offset. */
  hasStarted: boolean
  /** Whether it is new or has failed, and no probe has succeeded since. */
  needsProbe: boolean
  retryState: RetryState | null
  /** From this time on, `retryState` is ignored, because the partition counts as recovered. */
  recoversAtMs: number
  /** The end of its backoff. Until then it is in no target. */
  notBeforeMs: number
}

/** The partitions of one priority to fetch from one broker. It is replaced when they change. */
export interface FetchTarget {
  /** Equal for targets with the same broker and priority. */
  readonly id: number
  readonly broker: BrokerView
  readonly priority: number
  readonly partitions: ReadonlyMap<TopicId, ReadonlyMap<PartitionIndex, QueuePartition>>
  /** The partitions as a request lists them. */
  readonly topics: readonly { readonly topicId: TopicId; readonly partitions: readonly PartitionIndex[] }[]
  /** Equal for targets with the same partitions and leader epochs. */
  readonly key: string
  readonly needsProbe: boolean
}

interface SubscribedTopic {
  readonly name: string
  readonly priority: number
  /** null until the first metadata. */
  topicId: TopicId | null
  partitions: QueuePartition[]
  /** Set while the metadata lacks the topic. */
  missing: RetryState | null
}

/** Errors of a fetch that are not retriable by their code, but that a repair or the next heartbeat can end. */
const RECOVERABLE_ERRORS: ReadonlySet<string> = new Set([
  'CORRUPT_MESSAGE',
  'INVALID_RECORD',
  'GROUP_ID_NOT_FOUND',
  'PROTOCOL_VIOLATION',
  'UNKNOWN_SERVER_ERROR',
  'UNKNOWN_TOPIC_OR_PARTITION',
])

/**
 * A probe acquires nothing, so it cannot show that reading works. A failure this soon after a probe counts as one more in the series of
 * earlier failures, so the backoff keeps growing.
 */
const RECOVERY_MS = 3_000

export class QueuePartitions {
  readonly #context: QueueContext
  #topics: readonly SubscribedTopic[]
  targets: readonly FetchTarget[] = []
  /** Whether one target has every partition, and none is backing off. */
  hasSingleLeader = false
  /** Counts the new leader epochs of all partitions. */
  epochChangeCount = 0
  /** When the targets must be computed again; 0 for the next `update`. */
  #outdatedAtMs = 0

  constructor(context: QueueContext) {
    this.#context = context
    this.#topics = context.options.topics.map(({ topic, priority }) => ({
      name: topic,
      priority,
      topicId: null,
      partitions: [],
      missing: null,
    }))
  }

  get areAllKnown(): boolean {
    return this.#topics.every(({ topicId }) => topicId !== null)
  }

  get haveAllStarted(): boolean {
    return this.#topics.every(
      ({ partitions }) => partitions.length > 0 && partitions.every(({ hasStarted }) => hasStarted),
    )
  }

  *problems(nowMs: number): Iterable<QueueProblem> {
    for (const { missing, partitions } of this.#topics) {
      if (missing !== null) yield { ...missing, reason: 'topic' }
      for (const partition of partitions) {
        const state = currentRetryState(partition, nowMs)
        if (state !== null) yield { ...state, reason: 'partition' }
      }
    }
  }

  /** Starts to follow the topics that the consumer has chosen among those of its options. */
  retain(chosen: readonly QueueSubscription[]): void {
    this.#topics = this.#topics.filter(({ name }) => chosen.some(({ topic }) => topic === name))
    for (const { name } of this.#topics) this.#context.client.metadata.retain(name)
  }

  release(): void {
    for (const { name } of this.#topics) this.#context.client.metadata.release(name)
  }

  /**
   * Applies new metadata and the ends of backoffs, and computes the targets again if needed.
   * @returns whether leaders may have changed
   * @throws VltavaError if a topic is forbidden or has never existed, or if no broker was ever reached
   */
  update(nowMs: number, metadataUpdated: boolean): boolean {
    const { metadata } = this.#context.client
    const isOutdated = metadataUpdated || nowMs >= this.#outdatedAtMs
    if (isOutdated) this.#outdatedAtMs = Number.POSITIVE_INFINITY
    for (const topic of this.#topics) {
      const view = metadata.view.topic(topic.name)
      if (view !== null) metadata.refreshIfOld(view, nowMs)
      if (!isOutdated) continue
      if (view === null) this.#awaitTopic(topic, nowMs)
      else this.#applyView(topic, view)
    }
    // Only a successful request subscribes a new connection to the notifications of added partitions.
    if (metadataUpdated && metadata.lastFailure?.retriable) metadata.requestRefresh()
    if (isOutdated) this.#computeTargets(nowMs)
    this.#context.wakeAt(this.#outdatedAtMs)
    return isOutdated
  }

  /**
   * Records a probe in which all partitions but those in `failed` succeeded. If records wait (`hasMore`), the probe has not shown that they
   * can be read, so the partitions count as recovered only after `RECOVERY_MS`.
   */
  recordProbe(target: FetchTarget, failed: ReadonlySet<QueuePartition>, hasMore: boolean): void {
    const recoversAtMs = this.#context.clock.monotonicMs() + (hasMore ? RECOVERY_MS : 0)
    for (const partition of partitionsOf(target)) {
      if (!partition.needsProbe || failed.has(partition) || partition.leader !== target.broker.brokerId)
        continue
      partition.hasStarted = true
      partition.needsProbe = false
      partition.recoversAtMs = recoversAtMs
    }
    this.#outdatedAtMs = 0
  }

  /**
   * Makes the partitions back off and need a probe, unless their leader has changed. A fatal error closes the consumer instead.
   * @param dueMs when the failed request should have had its response
   */
  recordFailure(
    partitions: Iterable<QueuePartition>,
    brokerId: NodeId,
    error: VltavaError,
    dueMs = Number.POSITIVE_INFINITY,
  ): void {
    const { client, clock, fail } = this.#context
    if (!error.retriable && !RECOVERABLE_ERRORS.has(error.code)) {
      fail(error)
      return
    }
    const nowMs = clock.monotonicMs()
    // Partitions that fail together are retried together.
    let notBeforeMs: number | undefined
    for (const partition of partitions) {
      if (partition.leader !== brokerId) continue
      const { failures } = markFailed(partition, error, Math.min(dueMs, nowMs))
      notBeforeMs ??= nowMs + Math.max(1, retryDelayMs(failures, client.settings, client.environment.random))
      partition.notBeforeMs = notBeforeMs
    }
    this.#outdatedAtMs = 0
    client.metadata.requestRefresh(brokerId)
  }

  /**
   * Handles a topic that the metadata lacks. If it has never existed, this throws after a short wait, because its name is probably
   * misspelled. A topic that was deleted later is awaited, because it may be created again.
   */
  #awaitTopic(topic: SubscribedTopic, nowMs: number): void {
    const { metadata } = this.#context.client
    const unknown = metadata.view.unknownTopic(topic.name)
    const error = unknown && unknownTopicError(topic.name, { unknown, nowMs, waitMs: UNKNOWN_TOPIC_WAIT_MS })
    if (metadata.bootstrapFailure !== null) throw metadata.bootstrapFailure
    if (error !== null) {
      if (topic.topicId === null || error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
      this.#dropPartitions(topic)
    }
    const reason = error ?? unknown?.error ?? metadata.lastFailure
    if (reason !== null) topic.missing = nextRetryState(topic.missing, reason, nowMs)
    metadata.requestTopic(topic.name)
  }

  #applyView(topic: SubscribedTopic, { name, topicId, partitions }: TopicView): void {
    if (topic.topicId !== topicId) this.#dropPartitions(topic)
    topic.topicId = topicId
    topic.missing = null
    // A recovery of the cluster can undo added partitions. If they are added again, their leader epochs start anew.
    for (const undone of topic.partitions.splice(partitions.length)) undone.leader = null
    for (const { partition, leader, leaderEpoch } of partitions) {
      const known = topic.partitions[partition]
      if (known === undefined) {
        const state = {
          priority: topic.priority,
          lastEpochChange: 0,
          hasStarted: false,
          needsProbe: true,
          retryState: null,
          recoversAtMs: 0,
          notBeforeMs: 0,
        }
        topic.partitions.push({ topic: name, topicId, partition, leader, leaderEpoch, ...state })
      } else if (leaderEpoch > known.leaderEpoch) {
        known.leader = leader
        known.leaderEpoch = leaderEpoch
        known.lastEpochChange = ++this.epochChangeCount
        known.notBeforeMs = 0
        // The backoff starts anew with a new leader.
        known.retryState &&= { ...known.retryState, failures: 0 }
      }
    }
  }

  #dropPartitions(topic: SubscribedTopic): void {
    for (const partition of topic.partitions) partition.leader = null
    topic.partitions = []
  }

  #computeTargets(nowMs: number): void {
    const { metadata } = this.#context.client
    const byLeader = new Map<BrokerView, QueuePartition[]>()
    let isComplete = true
    for (const partition of this.#topics.flatMap(({ partitions }) => partitions)) {
      const broker = partition.leader === null ? null : metadata.view.broker(partition.leader)
      if (broker === null) {
        markFailed(partition, noLeaderError(metadata.view, partition.topic, partition.partition), nowMs)
        metadata.requestRefresh()
      } else if (partition.notBeforeMs > nowMs) {
        this.#outdatedAtMs = Math.min(this.#outdatedAtMs, partition.notBeforeMs)
      } else {
        if (!byLeader.has(broker)) byLeader.set(broker, [])
        byLeader.get(broker)!.push(partition)
        continue
      }
      isComplete = false
    }
    this.targets = [...byLeader].flatMap(([broker, partitions]) =>
      [...new Set(partitions.map(({ priority }) => priority))].map((priority) =>
        toTarget(
          broker,
          priority,
          partitions.filter((one) => one.priority === priority),
        ),
      ),
    )
    this.hasSingleLeader = isComplete && this.targets.length === 1
  }
}

export function partitionsOf(target: FetchTarget): readonly QueuePartition[] {
  return [...target.partitions.values()].flatMap((byIndex) => [...byIndex.values()])
}

function currentRetryState({ retryState, recoversAtMs }: QueuePartition, nowMs: number): RetryState | null {
  return nowMs < recoversAtMs ? retryState : null
}

function markFailed(partition: QueuePartition, error: VltavaError, nowMs: number): RetryState {
  partition.retryState = nextRetryState(currentRetryState(partition, nowMs), error, nowMs)
  partition.recoversAtMs = Number.POSITIVE_INFINITY
  partition.needsProbe = true
  return partition.retryState
}

function toTarget(broker: BrokerView, priority: number, all: readonly QueuePartition[]): FetchTarget {
  const partitions = new Map<TopicId, Map<PartitionIndex, QueuePartition>>()
  for (const one of all)
    partitions.set(one.topicId, (partitions.get(one.topicId) ?? new Map()).set(one.partition, one))
  const topics = [...partitions].map(([topicId, byIndex]) => ({ topicId, partitions: [...byIndex.keys()] }))
  return {
    id: broker.brokerId * SHARE_PRIORITIES_MAX + priority,
    broker,
    priority,
    partitions,
    topics,
    key: JSON.stringify([topics, all.map(({ leaderEpoch }) => leaderEpoch)]),
    needsProbe: all.some(({ needsProbe }) => needsProbe),
  }
}
