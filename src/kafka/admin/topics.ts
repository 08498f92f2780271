// Serves Kafka's CreateTopics, DeleteTopics and CreatePartitions through the active controller, and DeleteRecords on this broker.
//
// `processEntries` runs a request's entries concurrently, and makes one result of each: its identifying fields (the second argument), its
// error code, and what the third argument returns. A thrown error fails only its entry. Duplicates, and the entries past
// KAFKA_ADMIN_ENTRIES_MAX, fail without running. All calls of one `forward` share the request's timeout.
//
// A *policy* is the ACL check in front of a handler. It passes the allowed entries to the handler with `serve`, and adds an error for each
// denied one.

import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { topicConfigEntries } from '../../broker/requests/describe-configs.ts'
import type { Assignments } from '../../core/metadata/placement/place-new-partitions.ts'
import { checkTopicConfigs } from '../../core/metadata/settings/topic-configs.ts'
import { topicDefaultsOf, withDefaultRetention } from '../../core/metadata/settings/topic-defaults.ts'
import {
  createPartitionsApi,
  createTopicsApi,
  deleteRecordsApi,
  deleteTopicsApi,
} from '../../formats/kafka-wire/apis/topics.ts'
import { NO_UUID, type RequestOf, type ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { fromWireError } from '../../formats/protocol/api.ts'
import { changeTopic } from '../../formats/protocol/peer/metadata-changes.ts'
import {
  describeOrderRisk,
  describeQueue,
  describeUncheckedOrder,
  listQueues,
  ORDER_CHECK_CONCURRENCY,
  ORDER_CHECK_TIMEOUT_MS,
  orderedBacklogs,
  type TopicGrowth,
} from '../../formats/protocol/queue-admin.ts'
import { deleteTopic } from '../../formats/protocol/topics.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import { KAFKA_ADMIN_ENTRIES_MAX } from '../../model/limits.ts'
import { QUEUE_ORDER_EVENT } from '../../model/queues/jobs.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import { type Policy, partitionErrors, perTopic, policy, splitAuthorized } from '../serving/policy.ts'
import { toKafkaConfigs, toTopicConfigChanges } from './config-mapping.ts'
import {
  controllerForwarder,
  effectiveTimeout,
  groupRowsByTopic,
  processEntries,
  processPartitions,
  requirePartition,
} from './entries.ts'

/** Kafka's -1: the default partition count or replication factor, or in DeleteRecords the high watermark. */
const KAFKA_UNSET_VALUE = -1

type NewTopic = RequestOf<typeof createTopicsApi>['topics'][number]

export function addTopicHandlers(router: KafkaRouter): void {
  router.handle(createTopicsApi, createTopicsPolicy, handleCreateTopics)
  router.handle(deleteTopicsApi, deleteTopicsPolicy, handleDeleteTopics)
  router.handle(createPartitionsApi, createPartitionsPolicy, handleCreatePartitions)
  router.handle(deleteRecordsApi, perTopic(ACTIONS.deleteRecords, partitionErrors), handleDeleteRecords)
}

const createTopicsPolicy: Policy<typeof createTopicsApi> = perTopic(
  ACTIONS.createTopic,
  ({ name }, error) => ({ name, ...error }),
)

async function handleCreateTopics({
  broker,
  request: { topics, timeoutMs, validateOnly },
}: KafkaCall<typeof createTopicsApi>): Promise<ResponseOf<typeof createTopicsApi>> {
  const forward = controllerForwarder(broker, timeoutMs)
  const outcomes = await processEntries(
    topics,
    ({ name }) => ({ name }),
    async (topic) => {
      const { name, numPartitions } = topic
      const assignments = toAssignments(topic)
      const partitions =
        assignments?.length ??
        (numPartitions === KAFKA_UNSET_VALUE ? broker.settings.defaultPartitions : numPartitions)
      const replicationFactor = topic.replicationFactor === KAFKA_UNSET_VALUE ? null : topic.replicationFactor
      // A null value is sent as the text "null". No config allows that text, so the controller refuses it like any invalid value.
      const configs = toTopicConfigChanges(
        topic.configs.map((one) => ({ name: one.name, value: one.value ?? 'null' })),
      )
      const { created } = await forward(changeTopic, {
        change: { type: 'create', name, partitions, replicationFactor, configs, assignments },
        validateOnly,
      })
      const defaults = topicDefaultsOf(broker.newestImage)
      const overrides = withDefaultRetention({ name, overrides: checkTopicConfigs(configs) }, defaults)
      return {
        topicId: validateOnly ? NO_UUID : created?.topicId,
        numPartitions: partitions,
        replicationFactor: created?.replicationFactor,
        configs: toKafkaConfigs('topic', topicConfigEntries(overrides, defaults), defaults),
      }
    },
  )
  return { topics: outcomes }
}

function toAssignments({ assignments, numPartitions, replicationFactor }: NewTopic): Assignments | null {
  if (assignments.length === 0) return null
  if (numPartitions !== KAFKA_UNSET_VALUE || replicationFactor !== KAFKA_UNSET_VALUE) {
    throw new VltavaError(
      'INVALID_REQUEST',
      'With assigned replicas, the number of partitions and the replication factor must be -1.',
    )
  }
  return assignments
    .toSorted((a, b) => a.partitionIndex - b.partitionIndex)
    .map(({ partitionIndex, brokerIds }, i) => {
      if (partitionIndex === i) return brokerIds
      throw new VltavaError(
        'INVALID_REPLICA_ASSIGNMENT',
        `Assigned partitions must count from 0 without gaps: expected ${i}, got ${partitionIndex}.`,
      )
    })
}

const deleteTopicsPolicy: Policy<typeof deleteTopicsApi> = policy(
  ACTIONS.deleteTopic,
  async ({ request, check, serve }) => {
    const [topics, denied] = splitAuthorized(
      [...request.topics, ...request.topicNames.map((name) => ({ name, topicId: NO_UUID }))],
      ({ name, topicId }) => check(name ?? { topicId }),
      (entry, error) => ({ ...entry, ...error }),
    )
    const { responses = [] } = await serve({ topics, topicNames: [] })
    return { responses: [...responses, ...denied] }
  },
)

async function handleDeleteTopics({
  broker,
  request: { topics, topicNames, timeoutMs },
}: KafkaCall<typeof deleteTopicsApi>): Promise<ResponseOf<typeof deleteTopicsApi>> {
  const forward = controllerForwarder(broker, timeoutMs)
  const entries = [...topics, ...topicNames.map((name) => ({ name, topicId: NO_UUID }))]
  const responses = await processEntries(
    entries,
    (entry) => entry,
    async ({ name, topicId }) => {
      const hasBothOrNeither = (name === null) === (topicId === NO_UUID)
      if (hasBothOrNeither) {
        throw new VltavaError('INVALID_REQUEST', 'Give either the name of the topic or its id.')
      }
      if (name !== null) return { name, topicId: (await forward(deleteTopic, { name })).topicId }
      const known = broker.image.topics.get(topicId)
      await forward(changeTopic, { change: { type: 'delete', topicId }, validateOnly: false })
      return { name: known?.name ?? null, topicId }
    },
  )
  return { responses }
}

const createPartitionsPolicy: Policy<typeof createPartitionsApi> = policy(
  ACTIONS.alterTopic,
  async ({ request, check, serve }) => {
    const [topics, denied] = splitAuthorized(
      request.topics,
      ({ name }) => check(name),
      ({ name }, error) => ({ name, ...error }),
    )
    const { results = [] } = await serve({ topics })
    return { results: [...results, ...denied] }
  },
)

/** Adds the partitions, and logs a warning if that may break the key order of a share group (see `findOrderRisks`). */
async function handleCreatePartitions({
  broker,
  request: { topics, timeoutMs, validateOnly },
}: KafkaCall<typeof createPartitionsApi>): Promise<ResponseOf<typeof createPartitionsApi>> {
  const forward = controllerForwarder(broker, timeoutMs)
  const growths = topics
    .slice(0, KAFKA_ADMIN_ENTRIES_MAX)
    .map(({ name, count }) => ({ topic: name, partitions: count }))
  const risks = await findOrderRisks(broker, validateOnly ? [] : growths, effectiveTimeout(timeoutMs))
  const results = await processEntries(
    topics,
    ({ name }) => ({ name }),
    ({ name, count, assignments: given }) => {
      const assignments = given?.length ? given.map(({ brokerIds }) => brokerIds) : null
      return forward(changeTopic, {
        change: { type: 'grow', topic: name, partitions: count, assignments },
        validateOnly,
      })
    },
  )
  for (const { name: topic, errorCode } of results)
    if (errorCode === 0 && risks.has(topic))
      broker.environment.log.warn(QUEUE_ORDER_EVENT, { topic, detail: risks.get(topic) })
  return { results }
}

async function handleDeleteRecords({
  broker,
  request: { topics, timeoutMs },
}: KafkaCall<typeof deleteRecordsApi>): Promise<ResponseOf<typeof deleteRecordsApi>> {
  const outcomes = await processPartitions(topics, async (entry) => {
    const { topicId, partition } = requirePartition(broker.image, entry)
    if (entry.offset < KAFKA_UNSET_VALUE) throw new VltavaError('OFFSET_OUT_OF_RANGE')
    const beforeOffset = entry.offset === KAFKA_UNSET_VALUE ? null : entry.offset
    const { partitions } = await broker.deleteRecords.handle({
      partitions: [{ topicId, partition, currentLeaderEpoch: -1, beforeOffset }],
      timeoutMs: effectiveTimeout(timeoutMs),
    })
    const { error, logStartOffset } = partitions[0]!
    if (error !== null) throw fromWireError(error)
    return { lowWatermark: logStartOffset }
  })
  return { topics: groupRowsByTopic(outcomes.map((result) => ({ lowWatermark: -1, ...result }))) }
}

/**
 * Adding partitions to a topic moves its keys. In a queue (a share group) that delivers in key order, a new record can then overtake an
 * unfinished one of its key. CreatePartitions can carry neither a confirmation nor a warning, so the broker logs a warning instead.
 *
 * This asks every group coordinator for its queues, and returns a warning for each growing topic in which an ordered queue has a backlog,
 * or for every topic if not all coordinators could be checked. It takes at most a quarter of the request's timeout, and never rejects.
 */
async function findOrderRisks(
  { image, peers, environment: { clock } }: BrokerNode,
  growths: readonly TopicGrowth[],
  requestTimeoutMs: number,
): Promise<ReadonlyMap<string, string>> {
  const timeoutMs = Math.min(ORDER_CHECK_TIMEOUT_MS, Math.ceil(requestTimeoutMs / 4))
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const topicId = image.topicIds.get(OFFSETS_TOPIC)
  const risks = new Map<string, string>()
  if (topicId === undefined || growths.length === 0) return risks
  const shards = image.topics.get(topicId)!.partitions
  let checkedCount = 0
  let reason = 'A coordinator has not responded in time.'
  const checking = forEachConcurrently(shards, ORDER_CHECK_CONCURRENCY, async ({ partition, leader }) => {
    if (leader === null || clock.monotonicMs() >= deadlineMs) return
    const listed = await peers.toBroker(leader, listQueues, { partition }, { timeoutMs })
    for (const { groupId } of listed.body.queues) {
      if (clock.monotonicMs() >= deadlineMs) return
      const { body } = await peers.toBroker(leader, describeQueue, { groupId }, { timeoutMs })
      for (const growth of growths)
        if (orderedBacklogs(body, growth).length > 0)
          risks.set(growth.topic, describeOrderRisk(groupId, growth.topic))
    }
    checkedCount++
  }).catch((thrown: unknown) => {
    reason = toVltavaError(thrown).message
  })
  await settledWithin(clock, [checking], timeoutMs)
  if (checkedCount === shards.length) return risks
  return new Map(growths.map(({ topic }) => [topic, risks.get(topic) ?? describeUncheckedOrder(reason)]))
}
