// The per-partition steps of Kafka's Fetch, with or without a session. Before the broker reads, `plan` turns a requested partition into a
// read or an error. That includes the ACL check, and the redirect to a replica or standby in the client's rack (KIP-392). After the read,
// `toResponse` translates the result for Kafka's response.
//
// A *standby* is a node, usually in another region, that copies every partition but is in no list of replicas.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ConsumerPosition } from '../../broker/fetch/consumer-fetch.ts'
import type { PartitionData } from '../../broker/fetch/fetch-data.ts'
import type { FollowerRole } from '../../broker/partition/follower-role.ts'
import type { LeaderRole } from '../../broker/partition/leader-role.ts'
import type { Partition } from '../../broker/partition/partition.ts'
import { findTopic, isStandbyNode, type PartitionImage } from '../../core/metadata/cluster-image.ts'
import type { fetchApi } from '../../formats/kafka-wire/apis/fetch.ts'
import type { ResponseOf } from '../../formats/kafka-wire/codec/schema.ts'
import { batchSizeOf, compressionOf } from '../../formats/record/batch-format.ts'
import type { NodeId, Offset, TopicPartition } from '../../model/ids.ts'
import { FETCH_RESPONSE_MAX_BYTES } from '../../model/limits.ts'
import type { IsolationLevel } from '../../model/transactions.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { UNRESTRICTED } from '../../security/acl/permissions.ts'
import type { KafkaCall, KafkaClientConnection } from '../serving/call.ts'
import { kafkaBroker, LeaderHints, readableStandbys } from '../serving/cluster-view.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { clamp } from '../serving/request-bounds.ts'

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

  constructor(call: FetchCall, standbyReads: StandbyReads) {
    const { broker } = call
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
    // An image is a snapshot of the cluster's metadata. This one is briefly ahead of `broker.image` while partitions change their roles.
    const image = this.#broker.newestImage
    const topic = usesTopicIds(this.#call) ? image.topics.get(key) : findTopic(image, key)
    if (topic === undefined && usesTopicIds(this.#call)) return KAFKA_ERRORS.UNKNOWN_TOPIC_ID
    const partition = topic?.partitions[requested.partition]
    if (topic === undefined || partition === undefined) return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
    const position = {
      topicId: topic.topicId,
      partition: requested.partition,
      fetchOffset: requested.fetchOffset,
    }
    // This broker serves the read if it is one of the sources, or if there is none. Otherwise it redirects to the first.
    const sources = this.#readSourcesInClientRack(partition, position)
    const isSource = sources.includes(this.#broker.nodeId)
    if (isSource && this.#isStandby && this.#standbyReads.isLagging(position))
      return KAFKA_ERRORS.OFFSET_NOT_AVAILABLE
    const preferredReplica = isSource ? null : (sources[0] ?? null)
    return {
      topicId: topic.topicId,
      partition: requested.partition,
      currentLeaderEpoch: Math.max(-1, requested.currentLeaderEpoch),
      fetchOffset: requested.fetchOffset,
      lastFetchedEpoch: Math.max(-1, requested.lastFetchedEpoch),
      // A redirect to a follower reads no records, but the leader still checks that the offset is in range.
      maxBytes:
        preferredReplica === null ? clamp(requested.partitionMaxBytes, 1, FETCH_RESPONSE_MAX_BYTES) : 0,
      // This lets a node that is not the leader serve the read, up to its own high watermark.
      fromReplica: isSource,
      isolation: isolationOf(request),
      // As in Kafka, an offset beyond the high watermark waits instead of failing.
      awaitsCommit: true,
      // Kafka's clients drop transaction markers and aborted batches themselves, and accept gaps in the offsets.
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

  /**
   * The nodes in the client's rack from which it may read (KIP-392). In a rack without a standby, they are the ISR members there. In a rack
   * with one, only standbys count: such a standby serves the read itself, and the leader chooses at most one of them.
   */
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

/**
 * After redirecting a consumer, the leader does not redirect it again for this long. The leader cannot see whether the consumer reaches the
 * standby, and a redirect carries no records, so a consumer that comes back must be served here. The time exceeds the clients' default
 * request timeout of 30 s.
 */
export const REDIRECT_PAUSE_MS = 60_000

/**
 * A high watermark of the leader that the standby had not reached at `setAtMs`. The standby is lagging if it takes too long to reach it.
 */
interface CatchUpTarget {
  readonly offset: Offset
  readonly setAtMs: number
}

/**
 * Decides when a Kafka consumer reads from a standby in its own rack instead of from the leader (KIP-392). Unlike an ISR member, a standby
 * may lag without limit. So the leader redirects a consumer only to a standby that is nearly caught up (`choose`), and a standby that has
 * fallen behind sends its consumers back to the leader (`isLagging`).
 */
export class StandbyReads {
  readonly #broker: BrokerNode
  readonly #redirectedAtMs = new WeakMap<KafkaClientConnection, WeakMap<LeaderRole, number>>()
  readonly #targets = new WeakMap<FollowerRole, CatchUpTarget>()

  constructor(broker: BrokerNode) {
    this.#broker = broker
  }

  /** On the leader: the standby to which it may redirect this fetch, or null. */
  choose(
    connection: KafkaClientConnection,
    position: TopicPartition & { readonly fetchOffset: Offset },
    standbyIds: readonly NodeId[],
  ): NodeId | null {
    const leader = this.#find(position)?.leader ?? null
    if (leader === null) return null
    const redirectedAtMs = this.#redirectedAtMs.get(connection)?.get(leader) ?? Number.NEGATIVE_INFINITY
    if (this.#nowMs - redirectedAtMs < REDIRECT_PAUSE_MS) return null
    // Half of the lag at which the standby sends consumers back, so that they do not alternate.
    const lagMaxMs = this.#broker.settings.replicaLagTimeMaxMs / 2
    return standbyIds.find((id) => leader.canStandbyServe(id, position.fetchOffset, lagMaxMs)) ?? null
  }

  onRedirected(connection: KafkaClientConnection, partition: TopicPartition): void {
    const leader = this.#find(partition)?.leader ?? null
    if (leader === null) return
    const times = this.#redirectedAtMs.get(connection) ?? new WeakMap<LeaderRole, number>()
    this.#redirectedAtMs.set(connection, times.set(leader, this.#nowMs))
  }

  /**
   * On a standby: whether it still lacks records that were committed over replica.lag.time.max.ms ago. The call also keeps the time: if the
   * standby is behind and has no unreached target, the leader's high watermark becomes its next target.
   */
  isLagging(partition: TopicPartition): boolean {
    const follower = this.#find(partition)?.follower ?? null
    if (follower === null) return false
    const { logEndOffset, leaderHighWatermark } = follower.stateMachine
    const target = this.#targets.get(follower)
    if (target !== undefined && logEndOffset < target.offset)
      return this.#nowMs - target.setAtMs > this.#broker.settings.replicaLagTimeMaxMs
    if (logEndOffset < leaderHighWatermark)
      this.#targets.set(follower, { offset: leaderHighWatermark, setAtMs: this.#nowMs })
    return false
  }

  get #nowMs(): number {
    return this.#broker.environment.clock.monotonicMs()
  }

  #find({ topicId, partition }: TopicPartition): Partition | null {
    const { registry } = this.#broker
    return registry.find(registry.keyOf(topicId, partition))
  }
}
