// What ShareFetch and ShareAcknowledge both do for a partition: check it, apply its acknowledgements, and report its errors.
import { groupBy } from '../../base/collections.ts'
import { toPartitionError } from '../../broker/common/partition-error.ts'
import type { MemberSession, ShareMember } from '../../broker/queues/member-session.ts'
import type { shareAcknowledgeApi, shareFetchApi } from '../../formats/kafka-wire/apis/share-fetch.ts'
import { toWireError, type WireError, wireError } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicId, type TopicPartition } from '../../model/ids.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { LeaderHints } from '../data/leader-hints.ts'
import { checkPartitionsCount } from '../data/request-bounds.ts'
import { checkName } from '../groups/member-names.ts'
import type { KafkaCall } from '../serving/call.ts'
import { type AcknowledgementBatch, toAcknowledgements } from './acknowledgement-batches.ts'

type ShareCall = KafkaCall<typeof shareFetchApi> | KafkaCall<typeof shareAcknowledgeApi>

export interface NamedPartition extends TopicPartition {
  readonly batches: AcknowledgementBatch[]
}

export interface PartitionOutcome extends TopicPartition {
  readonly error: WireError | null
}

/** Kafka's default is 0 and 0, which a client would take for a leader. */
export const NO_LEADER = { leaderId: -1, leaderEpoch: -1 } as const

export function parseMember({ groupId, memberId }: ShareCall['request']): ShareMember {
  if (groupId === null || memberId === null)
    throw new VltavaError('INVALID_REQUEST', 'The request needs a group id and a member id.')
  return { groupId: checkName('The group id', groupId), memberId: checkName('The member id', memberId) }
}

/** A partition that is named twice counts once, so that its acknowledgements still succeed or fail together. */
export function namedPartitions({ topics }: ShareCall['request']): readonly NamedPartition[] {
  checkPartitionsCount(topics.map(({ partitions }) => partitions))
  const named = new Map<PartitionKey, NamedPartition>()
  for (const { topicId, partitions } of topics)
    for (const { partitionIndex: partition, acknowledgementBatches } of partitions) {
      const key = partitionKey(topicId, partition)
      const entry: NamedPartition = named.get(key) ?? { topicId, partition, batches: [] }
      named.set(key, entry)
      for (const batch of acknowledgementBatches) entry.batches.push(batch)
    }
  return [...named.values()]
}

/** The per-partition steps of one request. */
export class SharePartitions {
  readonly hints: LeaderHints
  readonly #call: ShareCall
  /** The member's session at this broker, which has its locks on the records that it has fetched. */
  readonly #locks: MemberSession
  /** Each topic is checked once, so that a denial is audited once. */
  readonly #denials = new Map<TopicId, WireError | null>()

  constructor(call: ShareCall, locks: MemberSession) {
    this.hints = new LeaderHints(call.broker, call.connection)
    this.#call = call
    this.#locks = locks
  }

  /** null if the partition exists and the client may read it. */
  check({ topicId, partition }: TopicPartition): WireError | null {
    const denial = this.#denial(topicId)
    if (denial !== null) return denial
    const topic = this.#call.broker.newestImage.topics.get(topicId)
    if (topic === undefined) return wireError('UNKNOWN_TOPIC_ID')
    return topic.partitions[partition] === undefined ? wireError('UNKNOWN_TOPIC_OR_PARTITION') : null
  }

  /** Applies the acknowledgements of each partition before it returns, and resolves once all are stored. */
  acknowledge(partitions: readonly NamedPartition[]): Promise<readonly PartitionOutcome[]> {
    return Promise.all(
      partitions.map(async ({ topicId, partition, batches }) => ({
        topicId,
        partition,
        error: await this.#acknowledgePartition({ topicId, partition }, batches),
      })),
    )
  }

  /** The partition's leader, if the error sends the client to another broker. */
  redirect(
    errorCode: number,
    partition: TopicPartition,
  ): Readonly<Record<'leaderId' | 'leaderEpoch', number>> | undefined {
    const { newestImage, nodeId } = this.#call.broker
    const leader = newestImage.topics.get(partition.topicId)?.partitions[partition.partition]?.leader
    return leader === nodeId ? undefined : this.hints.forError(errorCode, partition).currentLeader
  }

  /**
   * Kafka's responses have one lock duration, but ours can differ by topic, and the shortest is safe for all. If none is known,
   * the broker's default stands in, because franz-go logs a warning for each response without one.
   */
  lockDurationMs(partitions: Iterable<TopicPartition>): number {
    let shortestMs = Number.POSITIVE_INFINITY
    for (const partition of partitions)
      shortestMs = Math.min(shortestMs, this.#locks.lockDurationMs(partition) ?? shortestMs)
    return Number.isFinite(shortestMs) ? shortestMs : this.#call.broker.settings.groups.shareLockDurationMs
  }

  async #acknowledgePartition(
    partition: TopicPartition,
    batches: readonly AcknowledgementBatch[],
  ): Promise<WireError | null> {
    const refusal = this.check(partition)
    if (refusal !== null || batches.length === 0) return refusal
    try {
      const acknowledgements = toAcknowledgements(batches, this.#call.request.isRenewAck)
      const error = await this.#locks.acknowledge(partition, acknowledgements)
      return error && toWireError(error)
    } catch (thrown) {
      return toPartitionError(thrown)
    }
  }

  #denial(topicId: TopicId): WireError | null {
    const { permissions } = this.#call
    if (!this.#denials.has(topicId)) this.#denials.set(topicId, ACTIONS.fetch.check(permissions, { topicId }))
    return this.#denials.get(topicId) ?? null
  }
}

export function groupByTopic<Partition>(
  entries: Iterable<readonly [TopicId, Partition]>,
): readonly { readonly topicId: TopicId; readonly partitions: readonly Partition[] }[] {
  const byTopic = groupBy(entries, ([topicId]) => topicId)
  return Array.from(byTopic, ([topicId, group]) => ({ topicId, partitions: group.map(([, one]) => one) }))
}
