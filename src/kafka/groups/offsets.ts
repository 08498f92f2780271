import type { BrokerServices } from '../../broker/broker-flows.ts'
import type { CommittedOffsets } from '../../groups/committed-offsets.ts'
import type { OffsetToCommit } from '../../groups/group.ts'
import type { offsetCommitApi, offsetDeleteApi, offsetFetchApi } from '../../kafka-wire/apis/group-offsets.ts'
import type { RequestOf, ResponseOf } from '../../kafka-wire/codec/api.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSET_METADATA_MAX_CHARACTERS, PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { KafkaCall } from '../serving/call.ts'
import { KAFKA_ERRORS } from '../serving/kafka-errors.ts'
import { findTopic } from '../serving/topics.ts'
import { toGroupError } from './group-errors.ts'

type RequestedTopics = RequestOf<typeof offsetFetchApi>['topics']

export async function commitOffsets(
  broker: BrokerServices,
  call: KafkaCall<typeof offsetCommitApi>,
): Promise<ResponseOf<typeof offsetCommitApi>> {
  const positions: OffsetToCommit[] = []
  const accepted: { errorCode: number }[] = []
  const topics = call.request.topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex: partition, committedOffset: offset, ...rest }) => {
      const topic = findTopic(broker.image, name)
      const metadata = rest.committedMetadata ?? ''
      const result: { partitionIndex: number; errorCode: number } = {
        partitionIndex: partition,
        errorCode: KAFKA_ERRORS.NONE,
      }
      if (topic?.partitions[partition] === undefined)
        result.errorCode = KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
      else if (metadata.length > OFFSET_METADATA_MAX_CHARACTERS)
        result.errorCode = KAFKA_ERRORS.OFFSET_METADATA_TOO_LARGE
      else if (!Number.isSafeInteger(offset)) result.errorCode = KAFKA_ERRORS.OFFSET_OUT_OF_RANGE
      else if (positions.length >= PARTITIONS_PER_REQUEST_MAX)
        result.errorCode = KAFKA_ERRORS.INVALID_COMMIT_OFFSET_SIZE
      else {
        const leaderEpoch = Math.max(-1, rest.committedLeaderEpoch)
        positions.push({ topicId: topic.topicId, partition, offset, leaderEpoch, metadata, rewind: true })
        accepted.push(result)
      }
      return result
    }),
  }))
  for (const [i, errorCode] of (await storeOffsets(broker, call, positions)).entries())
    accepted[i]!.errorCode = errorCode
  return { topics }
}

async function storeOffsets(
  { groups }: BrokerServices,
  { request, version }: KafkaCall<typeof offsetCommitApi>,
  positions: readonly OffsetToCommit[],
): Promise<readonly number[]> {
  const { groupId, memberId, groupInstanceId: instanceId, generationIdOrMemberEpoch: memberEpoch } = request
  const stale = version >= 9 ? 'STALE_MEMBER_EPOCH' : 'ILLEGAL_GENERATION'
  const errorCodeFor = (error: unknown): number =>
    toGroupError(error, {
      NON_EMPTY_GROUP: 'UNKNOWN_MEMBER_ID',
      UNKNOWN_TOPIC_ID: 'UNKNOWN_TOPIC_OR_PARTITION',
      FENCED_MEMBER_EPOCH: stale,
      STALE_MEMBER_EPOCH: stale,
    }).errorCode
  // A consumer with manual assignment may send a member id, but has no epoch.
  const member = memberEpoch < 0 ? null : { memberId, memberEpoch, instanceId }
  try {
    // Kafka accepts offsets beyond the log end, and tools that mirror groups between clusters rely on that.
    const errors = await groups.commitWithoutLogEndCheck(groupId, { member, initial: false, positions })
    return errors.map((error) =>
      error === null ? KAFKA_ERRORS.NONE : errorCodeFor(new VltavaError(error.code)),
    )
  } catch (error) {
    return positions.map(() => errorCodeFor(error))
  }
}

export async function fetchOffsets(
  { groups }: BrokerServices,
  { request, version }: KafkaCall<typeof offsetFetchApi>,
): Promise<ResponseOf<typeof offsetFetchApi>> {
  const fetchGroup = async ({
    groupId,
    memberId,
    memberEpoch,
    topics,
  }: RequestOf<typeof offsetFetchApi>['groups'][number]): Promise<ResponseOf<typeof offsetFetchApi>> => {
    try {
      return await groups.readGroup(groupId, ({ members, offsets }) => {
        if (memberId !== null && memberEpoch >= 0 && members.epoch > 0)
          members.validateMember(memberId, memberEpoch)
        return { topics: toOffsetFetchTopics(offsets.byTopic, topics, KAFKA_ERRORS.NONE) }
      })
    } catch (error) {
      const { errorCode } = toGroupError(error, { FENCED_MEMBER_EPOCH: 'STALE_MEMBER_EPOCH' })
      // Version 1 has only per-partition error codes.
      return { errorCode, topics: version < 2 ? toOffsetFetchTopics(new Map(), topics, errorCode) : [] }
    }
  }
  if (version < 8) return fetchGroup({ ...request, memberId: null, memberEpoch: -1 })
  const requested = [...new Map(request.groups.map((group) => [group.groupId, group]))]
  return {
    groups: await Promise.all(
      requested.map(async ([groupId, group]) => ({ groupId, ...(await fetchGroup(group)) })),
    ),
  }
}

/** Deduplicates partitions, or a small request could cause a huge response. */
function toOffsetFetchTopics(
  stored: CommittedOffsets['byTopic'],
  wanted: RequestedTopics,
  errorCode: number,
): ResponseOf<typeof offsetFetchApi>['topics'] {
  const named = new Map<string, Set<number>>()
  for (const { name, partitionIndexes } of wanted ?? []) {
    const indexes = named.get(name) ?? new Set()
    for (const index of partitionIndexes) indexes.add(index)
    named.set(name, indexes)
  }
  return [...(wanted === null ? stored : named)].map(([name, indexes]) => ({
    name,
    partitions: Array.from(indexes.keys(), (partitionIndex) => {
      const { offset = -1, leaderEpoch = -1, metadata = '' } = stored.get(name)?.get(partitionIndex) ?? {}
      return {
        partitionIndex,
        committedOffset: offset,
        committedLeaderEpoch: leaderEpoch,
        metadata,
        errorCode,
      }
    }),
  }))
}

export async function deleteOffsets(
  broker: BrokerServices,
  { request: { groupId, topics } }: KafkaCall<typeof offsetDeleteApi>,
): Promise<ResponseOf<typeof offsetDeleteApi>> {
  const targets = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex }) => ({ topic: name, partition: partitionIndex })),
  )
  try {
    const kept = await broker.groups.deleteOffsets(groupId, targets)
    const errorCodeFor = (name: string, index: number): number => {
      if (findTopic(broker.image, name)?.partitions[index] === undefined)
        return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
      return kept.has(name) ? KAFKA_ERRORS.GROUP_SUBSCRIBED_TO_TOPIC : KAFKA_ERRORS.NONE
    }
    return {
      topics: topics.map(({ name, partitions }) => ({
        name,
        partitions: partitions.map(({ partitionIndex }) => ({
          partitionIndex,
          errorCode: errorCodeFor(name, partitionIndex),
        })),
      })),
    }
  } catch (error) {
    return toGroupError(error)
  }
}
