// Serves Kafka's requests about committed offsets at the group coordinator: OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { CommittedOffsets } from '../../core/groups/committed-offsets.ts'
import type { PartitionSet, TopicCatalog } from '../../core/groups/context.ts'
import type { CommitResults, OffsetToCommit } from '../../core/groups/group.ts'
import { type ClusterImage, findTopic } from '../../core/metadata/cluster-image.ts'
import {
  OFFSET_TOPIC_IDS_VERSION,
  offsetCommitApi,
  offsetDeleteApi,
  offsetFetchApi,
} from '../../formats/kafka-wire/apis/group-offsets.ts'
import {
  TXN_OFFSET_TOPIC_IDS_VERSION,
  txnOffsetCommitApi,
} from '../../formats/kafka-wire/apis/transactions.ts'
import type { RequestOf, ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { VltavaError } from '../../model/errors.ts'
import { OFFSET_METADATA_MAX_CHARACTERS, PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { Permissions } from '../../security/acl/permissions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { KAFKA_ERRORS, toGroupError } from '../serving/kafka-errors.ts'
import {
  type Policy,
  type PolicyCall,
  partitionErrors,
  policy,
  splitAuthorized,
  toErrorFields,
} from '../serving/policy.ts'
import { checkProducerIdentity } from '../serving/request-bounds.ts'
import { errorCodeForVersion, transactionVersionOf } from '../serving/transaction-versions.ts'
import { splitAuthorizedGroups, whenGroupLoaded, whenGroupsLoaded } from './group-requests.ts'

/** The first version of OffsetFetch that returns leader epochs. */
const FETCH_LEADER_EPOCH_VERSION = 5
/** The first version of OffsetFetch that has a list of groups instead of one. */
const FETCH_GROUP_LIST_VERSION = 8

type RequestedOffsets = readonly {
  readonly name: string
  readonly topicId?: string
  readonly partitionIndexes: readonly number[]
}[]

interface StoredOffsets {
  readonly byTopic: CommittedOffsets['byTopic']
  /** The partitions that have offsets in an open transaction; null unless the request requires stable offsets. */
  readonly pending: Pick<CommittedOffsets, 'isUnstable' | 'unstablePartitions'> | null
}

/** Has both the name and the id, if they are known; the codec writes the one that the version has. */
interface TopicOffsets {
  readonly name: string
  readonly topicId: string | undefined
  readonly partitions: readonly PartitionOffset[]
}

type OffsetFetchTopics = NonNullable<
  NonNullable<ResponseOf<typeof offsetFetchApi>['groups']>[number]['topics']
>

type PartitionOffset = NonNullable<
  NonNullable<ResponseOf<typeof offsetFetchApi>['topics']>[number]['partitions']
>[number]

/** What differs between OffsetCommit and TxnOffsetCommit. */
interface CommitVariant {
  readonly isById: boolean
  readonly store: (positions: readonly OffsetToCommit[]) => Promise<CommitResults>
  readonly errorCodeFor: (error: unknown) => number
}

export function addOffsetHandlers(router: KafkaRouter): void {
  router.handle(offsetCommitApi, offsetCommitPolicy, whenGroupLoaded(commitOffsets))
  router.handle(txnOffsetCommitApi, txnOffsetCommitPolicy, whenGroupLoaded(commitOffsetsInTransaction))
  router.handle(
    offsetFetchApi,
    policy(ACTIONS.fetchOffsets, authorizeOffsetFetch),
    whenGroupsLoaded(
      ({ request, version }) =>
        version < FETCH_GROUP_LIST_VERSION ? [request.groupId] : request.groups.map(({ groupId }) => groupId),
      fetchOffsets,
    ),
  )
  router.handle(offsetDeleteApi, offsetDeletePolicy, whenGroupLoaded(deleteOffsets))
}

const offsetCommitPolicy: Policy<typeof offsetCommitApi> = policy(
  ACTIONS.consumeInGroup,
  async ({ request, version, check, permissions, serve }) => {
    const deny = (topic: (typeof request.topics)[number], error: { readonly errorCode: number }) => ({
      ...partitionErrors(topic, error),
      topicId: topic.topicId,
    })
    const denial = check(request.groupId)
    if (denial !== null) return { topics: request.topics.map((topic) => deny(topic, toErrorFields(denial))) }
    const [allowed, denied] = splitAuthorized(
      request.topics,
      ({ name, topicId }) =>
        ACTIONS.readTopic.check(permissions, version >= OFFSET_TOPIC_IDS_VERSION ? { topicId } : name),
      deny,
    )
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  },
)

function commitOffsets({
  broker,
  request,
  version,
}: KafkaCall<typeof offsetCommitApi>): Promise<ResponseOf<typeof offsetCommitApi>> {
  const { groupId, memberId, groupInstanceId: instanceId, generationIdOrMemberEpoch: memberEpoch } = request
  const isById = version >= OFFSET_TOPIC_IDS_VERSION
  const stale = version >= 9 ? 'STALE_MEMBER_EPOCH' : 'ILLEGAL_GENERATION'
  // A consumer with manual assignment may send a member id, but has no epoch.
  const member = memberEpoch < 0 ? null : { memberId, memberEpoch, instanceId }
  return storeOffsets(broker, request.topics, {
    isById,
    // Kafka accepts offsets beyond the log end, and tools that mirror groups between clusters rely on that.
    store: (positions) =>
      broker.groups.commitWithoutLogEndCheck(groupId, { member, initial: false, positions }),
    errorCodeFor: (error) =>
      toGroupError(error, {
        NON_EMPTY_GROUP: 'UNKNOWN_MEMBER_ID',
        UNKNOWN_TOPIC_ID: isById ? 'UNKNOWN_TOPIC_ID' : 'UNKNOWN_TOPIC_OR_PARTITION',
        FENCED_MEMBER_EPOCH: stale,
        STALE_MEMBER_EPOCH: stale,
      }).errorCode,
  })
}

const txnOffsetCommitPolicy: Policy<typeof txnOffsetCommitApi> = policy(
  ACTIONS.writeTransaction,
  async ({ request, version, check, permissions, serve }) => {
    const denial =
      check(request.transactionalId) ?? ACTIONS.consumeInGroup.check(permissions, request.groupId)
    const [allowed, denied] = splitAuthorized(
      request.topics,
      ({ name, topicId }) =>
        denial ??
        ACTIONS.readTopic.check(permissions, version >= TXN_OFFSET_TOPIC_IDS_VERSION ? { topicId } : name),
      (topic, error) => ({ ...partitionErrors(topic, error), topicId: topic.topicId }),
    )
    if (allowed.length === 0) return { topics: denied }
    const { topics = [] } = await serve({ topics: allowed })
    return { topics: [...topics, ...denied] }
  },
)

function commitOffsetsInTransaction({
  broker,
  request,
  version,
}: KafkaCall<typeof txnOffsetCommitApi>): Promise<ResponseOf<typeof txnOffsetCommitApi>> {
  const { groupId, memberId, groupInstanceId: instanceId } = request
  const isById = version >= TXN_OFFSET_TOPIC_IDS_VERSION
  const memberEpoch = Math.max(-1, request.generationIdOrMemberEpoch)
  const member =
    memberEpoch < 0 && memberId === '' && instanceId === null ? null : { memberId, memberEpoch, instanceId }
  return storeOffsets(broker, request.topics, {
    isById,
    store: (positions) =>
      broker.groups.commitInTransaction(
        groupId,
        { member, initial: false, positions },
        checkProducerIdentity(request),
        transactionVersionOf(txnOffsetCommitApi, version),
      ),
    errorCodeFor: (error) => {
      const { errorCode } = toGroupError(error, {
        CONCURRENT_TRANSACTIONS: 'CONCURRENT_TRANSACTIONS',
        UNKNOWN_TOPIC_ID: isById ? 'UNKNOWN_TOPIC_ID' : 'UNKNOWN_TOPIC_OR_PARTITION',
        FENCED_MEMBER_EPOCH: 'STALE_MEMBER_EPOCH',
      })
      return errorCodeForVersion(errorCode, txnOffsetCommitApi, version)
    },
  })
}

async function storeOffsets(
  broker: BrokerNode,
  requested: RequestOf<typeof txnOffsetCommitApi>['topics'],
  { isById, store, errorCodeFor }: CommitVariant,
): Promise<ResponseOf<typeof offsetCommitApi>> {
  const positions: OffsetToCommit[] = []
  /** The entries of the response that belong to `positions`, in the same order. They get their errors after the commit. */
  const accepted: { errorCode: number }[] = []
  const topics = requested.map(({ name, topicId, partitions }) => ({
    name,
    topicId,
    partitions: partitions.map(({ partitionIndex: partition, committedOffset: offset, ...rest }) => {
      const topic = isById ? broker.image.topics.get(topicId) : findTopic(broker.image, name)
      const metadata = rest.committedMetadata ?? ''
      const result: { partitionIndex: number; errorCode: number } = {
        partitionIndex: partition,
        errorCode: KAFKA_ERRORS.NONE,
      }
      if (isById && topic === undefined) result.errorCode = KAFKA_ERRORS.UNKNOWN_TOPIC_ID
      else if (topic?.partitions[partition] === undefined)
        result.errorCode = KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
      else if (metadata.length > OFFSET_METADATA_MAX_CHARACTERS)
        result.errorCode = KAFKA_ERRORS.OFFSET_METADATA_TOO_LARGE
      else if (!Number.isSafeInteger(offset)) result.errorCode = KAFKA_ERRORS.OFFSET_OUT_OF_RANGE
      else if (positions.length >= PARTITIONS_PER_REQUEST_MAX)
        result.errorCode = KAFKA_ERRORS.INVALID_COMMIT_OFFSET_SIZE
      else {
        const leaderEpoch = Math.max(-1, rest.committedLeaderEpoch)
        // Some clients always send leader epoch 0, which would look as if they had read records that the log has since lost. So an offset
        // with an old epoch is stored together with the partition's current one.
        const currentEpoch = topic.partitions[partition].leaderEpoch
        const storedInEpoch = leaderEpoch >= 0 && leaderEpoch < currentEpoch ? currentEpoch : undefined
        const position = { topicId: topic.topicId, partition, offset, leaderEpoch, storedInEpoch }
        positions.push({ ...position, metadata, rewind: true })
        accepted.push(result)
      }
      return result
    }),
  }))
  try {
    for (const [i, error] of (await store(positions)).entries())
      if (error !== null) accepted[i]!.errorCode = errorCodeFor(new VltavaError(error.code))
  } catch (error) {
    const errorCode = errorCodeFor(error)
    for (const result of accepted) result.errorCode = errorCode
  }
  return { topics }
}

async function authorizeOffsetFetch({
  request,
  version,
  check,
  permissions,
  serve,
}: PolicyCall<typeof offsetFetchApi, string>): Promise<ResponseOf<typeof offsetFetchApi>> {
  if (version < FETCH_GROUP_LIST_VERSION) {
    const denial = check(request.groupId)
    if (denial === null) {
      const served = await serve()
      return {
        ...served,
        topics: visibleOffsets(permissions, served.topics, { version, isAll: request.topics === null }),
      }
    }
    // Version 1 has only per-partition error codes.
    const topics = request.topics?.map(({ name, partitionIndexes }) => ({
      name,
      partitions: offsetErrors(partitionIndexes, denial.code),
    }))
    return { errorCode: denial.code, topics: version < 2 ? topics : [] }
  }
  const requested = new Map(request.groups.map((group) => [group.groupId, group]))
  const [allowed, denied] = splitAuthorizedGroups([...requested.keys()], check)
  const { groups = [] } = await serve({ groups: allowed.map((groupId) => requested.get(groupId)!) })
  const visible = groups.map((group) => ({
    ...group,
    topics: visibleOffsets(permissions, group.topics, {
      version,
      isAll: requested.get(group.groupId!)!.topics === null,
    }),
  }))
  return { groups: [...visible, ...denied] }
}

/** An unauthorized topic is omitted if all topics were requested, and gets an error if it was named. */
function visibleOffsets(
  permissions: Permissions,
  served: OffsetFetchTopics | undefined,
  { version, isAll }: { readonly version: number; readonly isAll: boolean },
): OffsetFetchTopics | undefined {
  if (isAll) return served?.filter(({ name = '' }) => permissions.mayDescribe(name))
  return served?.map((topic) => {
    const { name = '', topicId = '', partitions = [] } = topic
    const denial = ACTIONS.describeTopic.check(
      permissions,
      version >= OFFSET_TOPIC_IDS_VERSION ? { topicId } : name,
    )
    if (denial === null) return topic
    const indexes = partitions.map(({ partitionIndex = 0 }) => partitionIndex)
    return { ...topic, partitions: offsetErrors(indexes, denial.code) }
  })
}

async function fetchOffsets({
  broker: { groups, image },
  request,
  version,
}: KafkaCall<typeof offsetFetchApi>): Promise<ResponseOf<typeof offsetFetchApi>> {
  const isById = version >= OFFSET_TOPIC_IDS_VERSION
  const fetchGroup = async ({
    groupId,
    memberId,
    memberEpoch,
    topics,
  }: Omit<RequestOf<typeof offsetFetchApi>['groups'][number], 'topics'> & {
    readonly topics: RequestedOffsets | null
  }): Promise<ResponseOf<typeof offsetFetchApi>> => {
    try {
      const read = {
        requested: topics && toPartitionSet(image, topics, isById),
        requireStable: request.requireStable,
        ignoresEpochs: version < FETCH_LEADER_EPOCH_VERSION,
      }
      return await groups.readOffsets(groupId, read, ({ members, offsets }, catalog) => {
        // Only a group of the consumer protocol (KIP-848) has an epoch above 0, and checks the member that asks.
        if (memberId !== null && memberEpoch >= 0 && members.epoch > 0)
          members.validateMember(memberId, memberEpoch)
        const stored = { byTopic: offsets.byTopic, pending: request.requireStable ? offsets : null }
        if (topics === null) return { topics: allOffsets(stored, catalog) }
        const select = isById ? offsetsByTopicId : offsetsByTopicName
        return { topics: select(stored, topics, catalog) }
      })
    } catch (error) {
      const { errorCode } = toGroupError(error, { FENCED_MEMBER_EPOCH: 'STALE_MEMBER_EPOCH' })
      // Version 1 has only per-partition error codes.
      const failed = version < 2 ? distinctPartitions(topics ?? [], ({ name }) => name) : []
      return {
        errorCode,
        topics: Array.from(failed, ([name, indexes]) => ({
          name,
          partitions: offsetErrors(indexes, errorCode),
        })),
      }
    }
  }
  if (version < FETCH_GROUP_LIST_VERSION) return fetchGroup({ ...request, memberId: null, memberEpoch: -1 })
  const requested = [...new Map(request.groups.map((group) => [group.groupId, group]))]
  return {
    groups: await Promise.all(
      requested.map(async ([groupId, group]) => ({ groupId, ...(await fetchGroup(group)) })),
    ),
  }
}

function toPartitionSet(image: ClusterImage, requested: RequestedOffsets, isById: boolean): PartitionSet {
  return requested.map(({ name, topicId, partitionIndexes }) => ({
    topicId: (isById ? topicId : image.topicIds.get(name)) ?? '',
    partitions: partitionIndexes,
  }))
}

/** All offsets of a group. Topic ids come from the metadata, because the entries that remain of a recreated topic hold its former id. */
function allOffsets(stored: StoredOffsets, catalog: TopicCatalog): TopicOffsets[] {
  const all = Array.from(stored.byTopic, ([name, offsets]) => ({
    name,
    partitionIndexes: [...offsets.keys()],
  }))
  for (const { topic, partition } of stored.pending?.unstablePartitions() ?? [])
    all.push({ name: topic, partitionIndexes: [partition] })
  return offsetsByTopicName(stored, all).map((topic) => ({
    ...topic,
    topicId: catalog.byName(topic.name)?.topicId,
  }))
}

function offsetsByTopicName(stored: StoredOffsets, wanted: RequestedOffsets): TopicOffsets[] {
  return Array.from(
    distinctPartitions(wanted, ({ name }) => name),
    ([name, indexes]) => ({ name, topicId: undefined, partitions: partitionOffsets(stored, name, indexes) }),
  )
}

function offsetsByTopicId(
  stored: StoredOffsets,
  wanted: RequestedOffsets,
  catalog: TopicCatalog,
): TopicOffsets[] {
  return Array.from(
    distinctPartitions(wanted, ({ topicId = '' }) => topicId),
    ([topicId, indexes]) => {
      const name = catalog.byId(topicId)?.name
      return name === undefined
        ? { name: '', topicId, partitions: offsetErrors(indexes, KAFKA_ERRORS.UNKNOWN_TOPIC_ID) }
        : { name, topicId, partitions: partitionOffsets(stored, name, indexes) }
    },
  )
}

/** Deduplicates partitions, or a small request could cause a huge response. */
function distinctPartitions(
  wanted: RequestedOffsets,
  topicKey: (topic: RequestedOffsets[number]) => string,
): ReadonlyMap<string, ReadonlySet<number>> {
  const byTopic = new Map<string, Set<number>>()
  for (const topic of wanted) {
    const indexes = byTopic.get(topicKey(topic)) ?? new Set()
    for (const index of topic.partitionIndexes) indexes.add(index)
    byTopic.set(topicKey(topic), indexes)
  }
  return byTopic
}

function partitionOffsets(
  stored: StoredOffsets,
  topic: string,
  indexes: Iterable<number>,
): PartitionOffset[] {
  return Array.from(indexes, (partitionIndex) => {
    if (stored.pending?.isUnstable(topic, partitionIndex))
      return offsetErrors([partitionIndex], KAFKA_ERRORS.UNSTABLE_OFFSET_COMMIT)[0]!
    const {
      offset = -1,
      leaderEpoch = -1,
      metadata = '',
    } = stored.byTopic.get(topic)?.get(partitionIndex) ?? {}
    return { partitionIndex, committedOffset: offset, committedLeaderEpoch: leaderEpoch, metadata }
  })
}

function offsetErrors(indexes: Iterable<number>, errorCode: number): PartitionOffset[] {
  return Array.from(indexes, (partitionIndex) => ({
    partitionIndex,
    committedOffset: -1,
    metadata: '',
    errorCode,
  }))
}

const offsetDeletePolicy: Policy<typeof offsetDeleteApi> = policy(
  ACTIONS.deleteGroup,
  async ({ request, check, permissions, serve }) => {
    const denial = check(request.groupId)
    if (denial !== null) return toErrorFields(denial)
    const [topics, denied] = splitAuthorized(
      request.topics,
      ({ name }) => permissions.check('read', 'topic', name),
      partitionErrors,
    )
    const served = await serve({ topics })
    return { ...served, topics: [...(served.topics ?? []), ...denied] }
  },
)

async function deleteOffsets({
  broker,
  request: { groupId, topics },
}: KafkaCall<typeof offsetDeleteApi>): Promise<ResponseOf<typeof offsetDeleteApi>> {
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
