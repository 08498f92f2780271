// Serves Kafka's Metadata request from this broker's metadata image. It first auto-creates missing topics, if that is allowed. If a leader
// that it would name is in the middle of a failover, it delays the response until that is over. The addresses in the response are then
// reported to listener/address-advisor.ts, through `onAddressesGiven`.

import { messageWithCauses } from '../../base/errors.ts'
import { RateLimitedLog } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import { findTopic, type TopicImage } from '../../core/metadata/cluster-image.ts'
import { metadataApi } from '../../formats/kafka-wire/apis/metadata.ts'
import { NO_UUID, type ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { createTopic } from '../../formats/protocol/topics.ts'
import { VltavaError } from '../../model/errors.ts'
import { KAFKA_AUTO_CREATES_MAX } from '../../model/limits.ts'
import {
  isCoordinatorTopic,
  isInternalTopicName,
  TIMERS_TOPIC,
  topicNameValidationError,
} from '../../model/topic-name.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { KafkaCall, KafkaRouter } from '../serving/call.ts'
import {
  ALL_OPERATIONS,
  kafkaBrokers,
  partitionMetadata,
  readableStandbys,
  reportedControllerId,
} from '../serving/cluster-view.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { type PolicyCall, policy, splitAuthorized } from '../serving/policy.ts'

const LISTENER_NOT_FOUND_FROM_VERSION = 6
const TOPIC_IDS_FROM_VERSION = 12

type Call = KafkaCall<typeof metadataApi>
type Response = ResponseOf<typeof metadataApi>
type RequestedTopic = NonNullable<Call['request']['topics']>[number]
type TopicMetadata = NonNullable<Response['topics']>[number]

export function addMetadataHandler(router: KafkaRouter, broker: BrokerNode): void {
  const creator = new AutoTopicCreator(broker)
  router.handle(metadataApi, policy(ACTIONS.describeTopic, authorizeMetadata), async (call) => {
    const mayCreate = broker.settings.autoCreatesTopics && call.request.allowAutoTopicCreation
    // Deduplicate topics, or a small request could cause a huge response. Each name gets an error code, which the response uses only if
    // the topic is missing by then.
    const errorsByName = new Map<string, number>()
    const ids = new Set<string>()
    const creating: Promise<unknown>[] = []
    for (const requested of call.request.topics ?? []) {
      const name = requestedName(requested)
      if (name === null) ids.add(requested.topicId)
      else if (!errorsByName.has(name)) {
        // The first step that does not return null decides. A promise means that the topic is being created.
        const code =
          createTimerTopic(call, name) ?? errorIfMissing(broker, name, mayCreate) ?? creator.create(name)
        errorsByName.set(name, typeof code === 'number' ? code : KAFKA_ERRORS.LEADER_NOT_AVAILABLE)
        if (typeof code !== 'number') creating.push(code.then((result) => errorsByName.set(name, result)))
      }
    }
    await Promise.all(creating)
    const response = (): Response => buildResponse(call, { errorsByName, ids })
    await broker.metadataDelay.whenFailoversComplete((nodeId) => listsNodeAsLeader(response(), nodeId))
    const final = response()
    call.connection.onAddressesGiven?.({
      brokers: kafkaBrokers(broker, call.connection),
      leadsRequestedTopic: !wantsAllTopics(call) && listsNodeAsLeader(final, broker.nodeId),
    })
    return final
  })
}

/**
 * Runs around the handler, for clients that ACLs or a token restrict. `check` returns the denial of `describe` on a topic, or null. `serve`
 * calls the handler with only the allowed topics, and each denied one gets an error entry. If the client has asked for its authorized
 * operations, the handler reports those of an unrestricted client, and this replaces them.
 */
async function authorizeMetadata(call: PolicyCall<typeof metadataApi>): Promise<Response> {
  const { request, check, permissions, broker, serve } = call
  const mayCreate = broker.settings.autoCreatesTopics && request.allowAutoTopicCreation
  const [allowed, denied] = splitAuthorized(
    request.topics ?? [],
    (requested) => {
      const name = requestedName(requested)
      if (name === null) return check({ topicId: requested.topicId })
      const willCreate = errorIfMissing(broker, name, mayCreate) === null
      return check(name) ?? (willCreate ? permissions.check('create', 'topic', name) : null)
    },
    (requested, { errorCode }) => ({ name: requestedName(requested), topicId: requested.topicId, errorCode }),
  )
  const wantsAll = wantsAllTopics(call)
  const served = await serve(wantsAll ? {} : { topics: allowed })
  // In version 0 an empty list means all topics, so drop the result if every topic was denied.
  const topics = (served.topics ?? [])
    .filter(({ name }) => (wantsAll ? permissions.mayDescribe(name ?? '') : allowed.length > 0))
    .map((topic) => ({
      ...topic,
      topicAuthorizedOperations:
        topic.topicAuthorizedOperations && permissions.authorizedOperationBits('topic', topic.name ?? ''),
    }))
  const clusterAuthorizedOperations =
    served.clusterAuthorizedOperations && permissions.authorizedOperationBits('cluster')
  return { ...served, topics: [...topics, ...denied], clusterAuthorizedOperations }
}

/**
 * Creates the timer topic, which holds delayed records, if the request names it. A Kafka producer has no other way to get that topic, so
 * this ignores auto.create.topics.enable, and the request's flag.
 * @returns the error code to return if the topic is still missing afterwards; null if there is nothing to create.
 */
function createTimerTopic({ broker, permissions }: Call, name: string): Promise<number> | null {
  if (name !== TIMERS_TOPIC || broker.newestImage.topicIds.has(name)) return null
  if (!permissions.may('write', 'topic', name)) return null
  return broker.timers.prepare().then(
    () => KAFKA_ERRORS.LEADER_NOT_AVAILABLE,
    (error: unknown) => {
      if (!(error instanceof VltavaError)) throw error
      return KAFKA_ERRORS[error.retriable ? 'LEADER_NOT_AVAILABLE' : 'UNKNOWN_TOPIC_OR_PARTITION']
    },
  )
}

/** The requested topic name; null if the topic is requested by id, for which Java sends an empty name. */
function requestedName({ name, topicId }: RequestedTopic): string | null {
  return name === '' && topicId !== NO_UUID ? null : name
}

function wantsAllTopics({ request, version }: Pick<Call, 'request' | 'version'>): boolean {
  return request.topics === null || (version === 0 && request.topics.length === 0)
}

function listsNodeAsLeader({ topics = [] }: Response, nodeId: number): boolean {
  return topics.some(({ partitions = [] }) => partitions.some(({ leaderId }) => leaderId === nodeId))
}

/**
 * The error code to return if the topic is missing from `image`; null if it should be auto-created. A topic that is only in `newestImage`
 * exists, but this broker has yet to apply it.
 */
function errorIfMissing(broker: BrokerNode, name: string, mayCreate: boolean): number | null {
  if (broker.newestImage.topicIds.has(name)) return KAFKA_ERRORS.LEADER_NOT_AVAILABLE
  // Tools probe for Kafka's internal topics; report those as unknown, not invalid.
  if (isCoordinatorTopic(name) || (!mayCreate && isInternalTopicName(name)))
    return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
  if (topicNameValidationError(name) !== null) return KAFKA_ERRORS.INVALID_TOPIC
  return mayCreate ? null : KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
}

function buildResponse(
  { broker, request, version, connection }: Call,
  requested: { readonly errorsByName: ReadonlyMap<string, number>; readonly ids: ReadonlySet<string> },
): Response {
  const { image } = broker
  const brokers = kafkaBrokers(broker, connection)
  const reachable = new Set(brokers.map(({ nodeId }) => nodeId))
  const noListener =
    KAFKA_ERRORS[version < LISTENER_NOT_FOUND_FROM_VERSION ? 'LEADER_NOT_AVAILABLE' : 'LISTENER_NOT_FOUND']
  // Standbys copy every partition without being replicas. Only Java clients see them among the replicas, because Java's consumer ignores a
  // preferred read replica that is not listed there. The tools of other clients would take such an entry for a higher replication factor
  // and an under-replicated partition.
  const standbyIds = connection.isJavaClient
    ? readableStandbys(broker, connection).map(({ nodeId }) => nodeId)
    : []
  const topicMetadata = ({ name, topicId, partitions }: TopicImage): TopicMetadata => ({
    name,
    topicId,
    isInternal: isCoordinatorTopic(name),
    partitions: partitions.map((partition) => {
      const metadata = partitionMetadata(image, partition, standbyIds)
      // The lease is the time for which this broker may serve without news from the cluster. Once it has expired, the metadata may be
      // stale. Kafka's clients cannot be told to request metadata elsewhere, but they do so once they are connected to another leader. So
      // the response names another broker as the leader.
      const leaderId = broker.lease.redirectFor({ topicId, partition: partition.partition })
      if (leaderId !== null && reachable.has(leaderId))
        return { ...metadata, errorCode: KAFKA_ERRORS.NONE, leaderId }
      if (partition.leader === null || reachable.has(partition.leader)) return metadata
      return { ...metadata, errorCode: noListener, leaderId: -1 }
    }),
    ...(request.includeTopicAuthorizedOperations && { topicAuthorizedOperations: ALL_OPERATIONS.topic }),
  })
  const topics = wantsAllTopics({ request, version }) ? [...image.topics.values()].map(topicMetadata) : []
  for (const [name, errorCode] of requested.errorsByName) {
    const topic = findTopic(image, name)
    topics.push(topic === undefined ? { name, errorCode } : topicMetadata(topic))
  }
  for (const topicId of requested.ids) {
    const topic = image.topics.get(topicId)
    if (version < TOPIC_IDS_FROM_VERSION) topics.push({ topicId, errorCode: KAFKA_ERRORS.INVALID_REQUEST })
    else if (topic === undefined)
      topics.push({ name: null, topicId, errorCode: KAFKA_ERRORS.UNKNOWN_TOPIC_ID })
    else topics.push(topicMetadata(topic))
  }
  return {
    brokers,
    clusterId: image.clusterId,
    controllerId: reportedControllerId(broker, brokers),
    topics,
    ...(request.includeClusterAuthorizedOperations && {
      clusterAuthorizedOperations: ALL_OPERATIONS.cluster,
    }),
  }
}

/** The longest that a Metadata request, and those queued behind it, wait for topic creation. */
const CREATE_TIMEOUT_MS = 2_000

/** Implements auto.create.topics.enable. Concurrent callers share one controller request per topic. */
class AutoTopicCreator {
  readonly #broker: BrokerNode
  readonly #warnings: RateLimitedLog
  readonly #pendingCreations = new Map<string, Promise<number>>()

  constructor(broker: BrokerNode) {
    this.#broker = broker
    this.#warnings = new RateLimitedLog(broker.environment)
  }

  /** Returns the error code to report if the topic is still missing afterwards. */
  create(name: string): number | Promise<number> {
    if (!this.#pendingCreations.has(name) && this.#pendingCreations.size < KAFKA_AUTO_CREATES_MAX)
      this.#pendingCreations.set(
        name,
        this.#create(name).finally(() => this.#pendingCreations.delete(name)),
      )
    return this.#pendingCreations.get(name) ?? KAFKA_ERRORS.LEADER_NOT_AVAILABLE
  }

  async #create(name: string): Promise<number> {
    const partitions = this.#broker.settings.defaultPartitions
    const defaults = { replicationFactor: null, configs: [], observers: 0, isAutomatic: true }
    try {
      await this.#broker.forward(createTopic, { name, partitions, ...defaults, timeoutMs: CREATE_TIMEOUT_MS })
    } catch (thrown) {
      if (!(thrown instanceof VltavaError)) throw thrown
      if (!thrown.retriable && thrown.code !== 'TOPIC_ALREADY_EXISTS') {
        // Log the reason, because Metadata has no error message field.
        this.#warnings.warn('topic-not-made', { topic: name, reason: messageWithCauses(thrown) })
        // As without auto-creation, the client waits until the topic exists.
        if (thrown.code === 'INVALID_CONFIG') return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
        return toKafkaError(thrown, 'admin').errorCode
      }
    }
    return KAFKA_ERRORS.LEADER_NOT_AVAILABLE
  }
}
