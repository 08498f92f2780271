// Reads the positions of a group, and stores its start in a topic that has none. The start is stored before the first record
// is read: a successor that looked for "the end" again would skip the records in between.
import { queueMicrotask } from '../../base/async/microtask.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionKey, TopicId } from '../../model/ids.ts'
import { errorOfWire } from '../../protocol/error-schema.ts'
import { commitPositions, fetchPositions } from '../../protocol/groups/positions.ts'
import type { TopicSnapshot } from '../cluster/cluster-calls.ts'
import { COORDINATOR_ATTEMPT_MS } from '../cluster/coordinator.ts'
import { querySpecOf, type StartPosition, startOffsetOf } from '../cluster/start-position.ts'
import type { ConsumerParts } from './consumer-parts.ts'
import { type AssignedPartition, keyOf, partitionSetOf, type TopicPosition } from './held-partition.ts'
import type { Membership } from './membership.ts'
import type { TopicWatch } from './topic-watch.ts'

const STARTS_AT_END =
  'The group is new or its committed offsets have expired, so it skips the records before this offset. ' +
  "To read them, reset the group; to avoid this, set from: 'beginning'."

/** Where `from` starts a partition. */
interface Start extends AssignedPartition {
  readonly offset: Offset
  /** The offsets before it, if the start is the end of the log; otherwise 0. */
  readonly skippedAtEnd: number
}

export class StoredPositions {
  readonly #parts: ConsumerParts
  readonly #membership: Membership
  readonly #watch: TopicWatch
  /** Starts at the end of non-empty partitions that were sent to the coordinator, which may have stored them without a response. */
  readonly #unreported = new Map<PartitionKey, Start>()

  constructor(parts: ConsumerParts, membership: Membership, watch: TopicWatch) {
    this.#parts = parts
    this.#membership = membership
    this.#watch = watch
  }

  /**
   * Makes one attempt. A partition without a position in the result starts at its beginning.
   * @throws VltavaError
   */
  async of(partitions: readonly AssignedPartition[]): Promise<ReadonlyMap<PartitionKey, EpochPosition>> {
    const stored = await this.#fetch(partitions)
    if (this.#parts.options.from === 'beginning') return stored
    const unstarted = new Map(partitions.map(({ topicId, topic }) => [topicId, topic]))
    for (const one of partitions) if (stored.has(keyOf(one))) unstarted.delete(one.topicId)
    await Promise.all([...unstarted].map(([topicId, topic]) => this.#storeStart(topic, topicId)))
    if (this.#unreported.size > 0) await this.#warnOfStartsAtEnd()
    return unstarted.size === 0 ? stored : await this.#fetch(partitions)
  }

  /** A new group cannot be told from one whose committed offsets have expired, and for that one the skipped records are a loss. */
  async #warnOfStartsAtEnd(): Promise<void> {
    const { context, options } = this.#parts
    const { group, onStartedAtEnd } = options
    const sent = [...this.#unreported.values()]
    const stored = await this.#fetch(sent)
    const positions: TopicPosition[] = []
    for (const start of sent) {
      const { topic, partition, offset, skippedAtEnd: skipped } = start
      // The coordinator ignores the start if the topic replaces one that the group has read.
      const isStored = (stored.get(keyOf(start))?.offset ?? 0) > 0
      if (!this.#unreported.delete(keyOf(start)) || !isStored) continue
      context.environment.log.warn('group-starts-at-end', {
        group,
        topic,
        partition,
        offset,
        skipped,
        detail: STARTS_AT_END,
      })
      positions.push({ topic, partition, offset, leaderEpoch: -1 })
    }
    // Called apart from the loop, so that an error it throws surfaces as an uncaught one.
    if (onStartedAtEnd !== null && positions.length > 0) queueMicrotask(() => onStartedAtEnd(positions))
  }

  async #fetch(partitions: readonly AssignedPartition[]): Promise<ReadonlyMap<PartitionKey, EpochPosition>> {
    const { coordinator, groupId } = this.#membership
    const request = { groupId, topics: partitionSetOf(partitions) }
    const { body } = await coordinator.once((connection, timeoutMs) =>
      connection.request(fetchPositions, request, { timeoutMs }),
    )
    return new Map(
      body.positions.map((one) => [keyOf(one), { offset: one.offset, leaderEpoch: one.leaderEpoch }]),
    )
  }

  /** The coordinator takes the starts of the first member, for all partitions at once, and ignores later ones. */
  async #storeStart(topic: string, topicId: TopicId): Promise<void> {
    const { calls } = this.#parts.context
    const snapshot = await calls.topic(topic, calls.deadlineMs(COORDINATOR_ATTEMPT_MS))
    if (snapshot.topic.topicId !== topicId)
      throw new VltavaError('UNKNOWN_TOPIC_ID', `Topic "${topic}" was deleted and created again.`)
    const starts = await this.#locate(snapshot)
    const atEnd = starts.filter(({ skippedAtEnd }) => skippedAtEnd > 0)
    // This member may hold only partitions that were added after the group had started.
    if (atEnd.length > 0 && (await this.#fetch(starts)).size > 0) return
    for (const start of atEnd) this.#unreported.set(keyOf(start), start)
    const positions = starts.map(({ offset, partition }) => ({
      topicId,
      partition,
      offset,
      leaderEpoch: -1,
      rewind: false,
    }))
    const { coordinator, groupId, memberId, memberEpoch } = this.#membership
    const request = { groupId, member: { memberId, memberEpoch }, initial: true, positions }
    const { body } = await coordinator.once((connection, timeoutMs) =>
      connection.request(commitPositions, request, { timeoutMs }),
    )
    for (const { error } of body.positions) if (error !== null) throw errorOfWire(error)
  }

  async #locate(snapshot: TopicSnapshot): Promise<readonly Start[]> {
    const { context, options } = this.#parts
    const { name: topic, topicId, partitions } = snapshot.topic
    const starts = partitions.map(
      ({ partition }): StartPosition =>
        this.#watch.isNew({ topic, topicId, partition }) ? 'beginning' : options.from,
    )
    const queries = new Map(
      starts.map((start, partition) => [partition, querySpecOf(start) ?? { type: 'latest' as const }]),
    )
    const results = await context.calls.offsets(snapshot, queries)
    return starts.map((start, partition) => {
      const result = results.get(partition)!
      if (result instanceof VltavaError) throw result
      const offset = startOffsetOf(start, result)
      const skippedAtEnd = offset < result.highWatermark ? 0 : result.highWatermark - result.logStartOffset
      return { topic, topicId, partition, offset, skippedAtEnd }
    })
  }
}
