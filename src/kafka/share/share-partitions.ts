// What ShareFetch and ShareAcknowledge both do for a partition: check it, validate and apply its acknowledgements, and report its errors
// with the codes that Kafka's share consumers expect.
import { groupBy } from '../../base/collections.ts'
import { toPartitionError } from '../../broker/common/partition-error.ts'
import type { MemberSession, ShareMember } from '../../broker/queues/member-session.ts'
import type { ShareAcknowledgement } from '../../core/queues/deliveries.ts'
import type { shareAcknowledgeApi, shareFetchApi } from '../../formats/kafka-wire/apis/share-groups.ts'
import { toWireError, type WireError, wireError } from '../../formats/protocol/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { type PartitionKey, partitionKey, type TopicId, type TopicPartition } from '../../model/ids.ts'
import { SHARE_LOCKS_MAX } from '../../model/limits.ts'
import { ACKNOWLEDGE_TYPES, type AcknowledgeType } from '../../model/queues/share-state.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { checkName } from '../groups/group-requests.ts'
import type { KafkaCall } from '../serving/call.ts'
import { LeaderHints } from '../serving/cluster-view.ts'
import { KAFKA_ERRORS, type KafkaError, toKafkaError } from '../serving/kafka-errors.ts'
import { checkPartitionsCount } from '../serving/request-bounds.ts'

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

/** The highest id of an acknowledge type in Kafka's protocol. */
const RENEW_ID = ACKNOWLEDGE_TYPES.indexOf('renew')

/** A range of offsets with one type for all of them, or one for each. */
interface AcknowledgementBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly acknowledgeTypes: readonly number[]
}

/**
 * Converts the batches of one partition to ranges of one type each. Adjacent offsets of the same type share a range.
 * @throws VltavaError INVALID_REQUEST
 */
export function toAcknowledgements(
  batches: readonly AcknowledgementBatch[],
  isRenewAck: boolean,
): readonly ShareAcknowledgement[] {
  const ranges: { readonly firstOffset: number; lastOffset: number; readonly type: AcknowledgeType }[] = []
  const add = (firstOffset: number, lastOffset: number, typeId: number): void => {
    const type = parseType(typeId, isRenewAck)
    const previous = ranges.at(-1)
    if (previous?.type === type && previous.lastOffset + 1 === firstOffset) previous.lastOffset = lastOffset
    else if (ranges.push({ firstOffset, lastOffset, type }) > SHARE_LOCKS_MAX)
      throw invalid(`A request may acknowledge at most ${SHARE_LOCKS_MAX} ranges of a partition.`)
  }
  for (const batch of batches) {
    checkBatch(batch, ranges.at(-1)?.lastOffset ?? -1)
    const { firstOffset, lastOffset, acknowledgeTypes } = batch
    if (acknowledgeTypes.length === 1) add(firstOffset, lastOffset, acknowledgeTypes[0]!)
    else
      for (let i = 0; i < acknowledgeTypes.length; i++)
        add(firstOffset + i, firstOffset + i, acknowledgeTypes[i]!)
  }
  return ranges
}

function checkBatch(
  { firstOffset, lastOffset, acknowledgeTypes: { length } }: AcknowledgementBatch,
  previousLastOffset: number,
): void {
  if (firstOffset < 0 || lastOffset < firstOffset || lastOffset >= Number.MAX_SAFE_INTEGER)
    throw invalid(`${firstOffset} to ${lastOffset} is not a range of offsets.`)
  if (firstOffset <= previousLastOffset)
    throw invalid(
      `Acknowledgements must ascend without overlap, but offset ${firstOffset} follows ${previousLastOffset}.`,
    )
  if (length !== 1 && length !== lastOffset - firstOffset + 1)
    throw invalid(
      `Offsets ${firstOffset} to ${lastOffset} need one acknowledge type, or one for each offset; got ${length}.`,
    )
}

function parseType(id: number, isRenewAck: boolean): AcknowledgeType {
  if (id < 0 || id > RENEW_ID) throw invalid(`An acknowledge type is 0 to ${RENEW_ID}, got ${id}.`)
  if (id === RENEW_ID && !isRenewAck)
    throw invalid('A renewal needs version 2 of the request, with isRenewAck.')
  return ACKNOWLEDGE_TYPES[id]!
}

function invalid(detail: string): VltavaError {
  return new VltavaError('INVALID_REQUEST', detail)
}

/** Java's share consumer throws IllegalStateException for a code that it does not expect in a fetched partition. */
const EXPECTED_FETCH_CODES: ReadonlySet<number> = new Set([
  KAFKA_ERRORS.CORRUPT_MESSAGE,
  KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERRORS.TOPIC_AUTHORIZATION_FAILED,
  KAFKA_ERRORS.UNKNOWN_TOPIC_ID,
])

export function toAcknowledgeError(error: WireError): KafkaError {
  return toKafkaError(error, 'sharePartition')
}

/** Whether an acknowledgement may have been applied without being stored. */
export function isFailedWrite(error: WireError): boolean {
  const { errorCode } = toAcknowledgeError(error)
  return errorCode === KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER || errorCode === KAFKA_ERRORS.REQUEST_TIMED_OUT
}

/** The error of a fetched partition. An unexpected code is replaced by one after which clients fetch again; the message names the cause. */
export function toFetchError(error: WireError): KafkaError {
  const mapped = toKafkaError(error, 'sharePartition')
  if (EXPECTED_FETCH_CODES.has(mapped.errorCode)) return mapped
  const isTransient =
    mapped.errorCode === KAFKA_ERRORS.REQUEST_TIMED_OUT ||
    mapped.errorCode === KAFKA_ERRORS.GROUP_ID_NOT_FOUND
  const errorCode = isTransient ? KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER : KAFKA_ERRORS.UNKNOWN_SERVER_ERROR
  return { errorCode, errorMessage: mapped.errorMessage }
}
