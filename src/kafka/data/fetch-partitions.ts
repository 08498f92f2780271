// The per-partition steps of Kafka's Fetch, with or without a session. Before the broker reads, `plan` turns a requested partition into a
// read or an error. That includes the ACL check, and the redirect to a replica or standby in the client's rack (KIP-392). After the read,
// `toResponse` translates the result for Kafka's response.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ConsumerPosition } from '../../broker/fetch/consumer-fetch.ts'
import type { PartitionData } from '../../broker/fetch/fetch-data.ts'
import { isStandbyNode, type PartitionImage } from '../../core/metadata/cluster-image.ts'
import type { fetchApi } from '../../formats/kafka-wire/apis/fetch.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/api.ts'
import { batchSizeOf, compressionOf } from '../../formats/record/batch-format.ts'
import type { NodeId, Offset, TopicPartition } from '../../model/ids.ts'
import { FETCH_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { UNRESTRICTED } from '../../security/acl/permissions.ts'
import { kafkaBroker } from '../serving/brokers.ts'
import type { KafkaCall } from '../serving/call.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { readableStandbys } from '../serving/standbys.ts'
import { findTopic } from '../serving/topics.ts'
import { LeaderHints } from './leader-hints.ts'
import { clamp } from './request-bounds.ts'
import type { StandbyReads } from './standby-reads.ts'

const ZSTD_FROM_VERSION = 10
const TOPIC_IDS_FROM_VERSION = 13
const READ_COMMITTED = 1
/**
 * A standby replaces these errors with OFFSET_NOT_AVAILABLE, after which clients go back to the leader. After OFFSET_OUT_OF_RANGE,
 * librdkafka would reset its offset although the leader may have the records. After UNKNOWN_LEADER_EPOCH, Java's client would keep asking a
 * standby whose metadata is old.
 */
const ERRORS_LEFT_TO_LEADER: readonly number[] = [
  KAFKA_ERRORS.OFFSET_OUT_OF_RANGE,
  KAFKA_ERRORS.UNKNOWN_LEADER_EPOCH,
]

export type FetchCall = KafkaCall<typeof fetchApi>
export type FetchResponse = ResponseOf<typeof fetchApi>
export type PartitionRequest = FetchCall['request']['topics'][number]['partitions'][number]
export type PartitionResponse = NonNullable<
  NonNullable<FetchResponse['responses']>[number]['partitions']
>[number]

/** A topic as the client identifies it: by name before version 13, then by id. */
export type TopicKey = string

export interface PartitionRead extends ConsumerPosition {
  /** If set, the client is redirected to this replica instead of getting records. */
  readonly preferredReplica: NodeId | null
}

/** What to read from a partition, or the Kafka error code to report for it. */
type ReadPlan = PartitionRead | number

export function usesTopicIds({ version }: FetchCall): boolean {
  return version >= TOPIC_IDS_FROM_VERSION
}

export function topicKey(call: FetchCall, { topic, topicId }: Record<'topic' | 'topicId', string>): TopicKey {
  return usesTopicIds(call) ? topicId : topic
}

export function isolationOf({ isolationLevel }: { readonly isolationLevel: number }): IsolationLevel {
  return isolationLevel === READ_COMMITTED ? 'read_committed' : 'read_uncommitted'
}

/** Errors and redirects are reported at once, without waiting for records. */
export function mustNotWait(plan: ReadPlan): boolean {
  return typeof plan === 'number' || plan.preferredReplica !== null
}

/** Plans the reads and translates the results of one Fetch request. */
export class PartitionTranslator {
  /** Adds the current leader to an error, which saves the client a Metadata request (KIP-951). */
  readonly hints: LeaderHints
  readonly #broker: BrokerNode
  readonly #call: FetchCall
  /** Decides whether a consumer is redirected to a standby, and on a standby whether it lags too much to serve. */
  readonly #standbyReads: StandbyReads
  readonly #standbysInClientRack: readonly NodeId[]
  readonly #denialsBeforeRead = new Map<TopicKey, number | null>()
  /** Topics are authorized again after the read, because an ACL may have been removed while the fetch waited (SEC-28). */
  readonly #denialsAfterRead = new Map<TopicKey, number | null>()

  constructor(broker: BrokerNode, call: FetchCall, standbyReads: StandbyReads) {
    this.hints = new LeaderHints(broker, call.connection)
    this.#broker = broker
    this.#call = call
    this.#standbyReads = standbyReads
    const { rackId } = call.request
    const standbys = rackId === '' ? [] : readableStandbys(broker, call.connection)
    this.#standbysInClientRack = standbys.flatMap(({ nodeId, rack }) => (rack === rackId ? [nodeId] : []))
  }

  plan(key: TopicKey, requested: PartitionRequest): ReadPlan {
    const denial = this.#denial(key, this.#denialsBeforeRead)
    if (denial !== null) return denial
    const { request } = this.#call
    // An Apache Kafka broker cannot be a follower: replicas authenticate with the cluster secret on the native port.
    if (request.replicaId >= 0 || request.replicaState.replicaId >= 0)
      return KAFKA_ERRORS.CLUSTER_AUTHORIZATION_FAILED
    const image = this.#broker.newestImage
    const topic = usesTopicIds(this.#call) ? (image.topics.get(key) ?? null) : findTopic(image, key)
    if (topic === null && usesTopicIds(this.#call)) return KAFKA_ERRORS.UNKNOWN_TOPIC_ID
    const partition = topic?.partitions[requested.partition]
    if (topic === null || partition === undefined) return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
    const position = {
      topicId: topic.topicId,
      partition: requested.partition,
      fetchOffset: requested.fetchOffset,
    }
    const sameRack = this.#readSourcesInClientRack(partition, position)
    const isSameRack = sameRack.includes(this.#broker.nodeId)
    if (isSameRack && this.#isStandby && this.#standbyReads.isLagging(position))
      return KAFKA_ERRORS.OFFSET_NOT_AVAILABLE
    const preferredReplica = isSameRack ? null : (sameRack[0] ?? null)
    return {
      topicId: topic.topicId,
      partition: requested.partition,
      currentLeaderEpoch: Math.max(-1, requested.currentLeaderEpoch),
      fetchOffset: requested.fetchOffset,
      lastFetchedEpoch: Math.max(-1, requested.lastFetchedEpoch),
      // A redirect to a follower reads no records, but the leader still checks that the offset is in range.
      maxBytes:
        preferredReplica === null ? clamp(requested.partitionMaxBytes, 1, FETCH_RESPONSE_MAX_BYTES) : 0,
      fromReplica: isSameRack,
      isolation: isolationOf(request),
      awaitsCommit: true,
      isUnfiltered: true,
      preferredReplica,
    }
  }

  toResponse(key: TopicKey, read: PartitionRead, data: PartitionData): PartitionResponse {
    const denial = this.#denial(key, this.#denialsAfterRead)
    if (denial !== null) return failedPartition(read.partition, denial)
    const { error, diverging, batches, bounds, aborted = [] } = data
    if (error !== null) {
      const { errorCode } = toKafkaError(error, 'read')
      if (this.#isStandby && ERRORS_LEFT_TO_LEADER.includes(errorCode))
        return failedPartition(read.partition, KAFKA_ERRORS.OFFSET_NOT_AVAILABLE)
      return { ...failedPartition(read.partition, errorCode), ...this.hints.forError(errorCode, read) }
    }
    if (this.#call.version < ZSTD_FROM_VERSION && batches.some(hasZstd))
      return failedPartition(read.partition, KAFKA_ERRORS.UNSUPPORTED_COMPRESSION_TYPE)
    if (read.preferredReplica !== null && this.#standbysInClientRack.includes(read.preferredReplica))
      this.#standbyReads.onRedirected(this.#call.connection, read)
    const response = {
      partitionIndex: read.partition,
      highWatermark: bounds.highWatermark,
      lastStableOffset: bounds.lastStableOffset,
      logStartOffset: bounds.logStartOffset,
      abortedTransactions: read.isolation === 'read_committed' ? aborted : null,
      preferredReadReplica: read.preferredReplica ?? -1,
      records: batches,
    }
    return diverging === null ? response : { ...response, divergingEpoch: diverging }
  }

  /**
   * The error code if the caller may not read the topic, or else null. It checks each topic once, so that a denial is audited only once.
   */
  #denial(key: TopicKey, checked: Map<TopicKey, number | null>): number | null {
    const { permissions } = this.#call
    if (permissions === UNRESTRICTED) return null
    const known = checked.get(key)
    if (known !== undefined) return known
    const topic = usesTopicIds(this.#call) ? { topicId: key } : key
    const errorCode = ACTIONS.fetch.check(permissions, topic)?.code ?? null
    checked.set(key, errorCode)
    return errorCode
  }

  get #isStandby(): boolean {
    return isStandbyNode(this.#broker.image, this.#broker.nodeId)
  }

  /** The brokers in the client's rack from which it may read, for fetching from the closest replica (KIP-392). */
  #readSourcesInClientRack(
    partition: PartitionImage,
    position: TopicPartition & { readonly fetchOffset: Offset },
  ): readonly NodeId[] {
    const standbyIds = this.#standbysInClientRack
    if (standbyIds.length === 0) return this.#isrInClientRack(partition)
    if (standbyIds.includes(this.#broker.nodeId)) return standbyIds
    const chosen = this.#standbyReads.choose(this.#call.connection, position, standbyIds)
    return chosen === null ? [] : [chosen]
  }

  #isrInClientRack({ isr }: PartitionImage): readonly NodeId[] {
    const { request, connection } = this.#call
    return request.rackId === ''
      ? []
      : isr.filter((nodeId) => kafkaBroker(this.#broker, connection, nodeId)?.rack === request.rackId)
  }
}

export function failedPartition(partitionIndex: number, errorCode: number): PartitionResponse {
  return { partitionIndex, errorCode, highWatermark: -1 }
}

function hasZstd(batches: Uint8Array): boolean {
  for (let at = 0; at < batches.length; at += batchSizeOf(batches, at))
    if (compressionOf(batches, at) === 'zstd') return true
  return false
}
