// Fetch sessions are declined, as Kafka's protocol allows, so every request and response lists all partitions.
import type { BrokerServices } from '../../broker/broker-flows.ts'
import type { ConsumerPosition } from '../../broker/fetch/consumer-fetch.ts'
import type { PartitionData } from '../../broker/fetch/partition-data.ts'
import type { fetchApi } from '../../kafka-wire/apis/fetch.ts'
import type { ResponseOf } from '../../kafka-wire/codec/api.ts'
import type { PartitionImage, TopicImage } from '../../metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'
import { FETCH_RESPONSE_MAX_BYTES, KAFKA_WAIT_MAX_MS } from '../../model/limits.ts'
import { batchSizeOf, compressionOf } from '../../record/batch-format.ts'
import { kafkaBroker } from '../serving/brokers.ts'
import type { KafkaCall } from '../serving/call.ts'
import { KAFKA_ERRORS, toKafkaError } from '../serving/kafka-errors.ts'
import { findTopic } from '../serving/topics.ts'
import { LeaderHints } from './leader-hints.ts'
import { checkPartitionsCount, clamp } from './request-bounds.ts'

const ZSTD_FROM_VERSION = 10
export const TOPIC_IDS_FROM_VERSION = 13
const READ_COMMITTED = 1

type Call = KafkaCall<typeof fetchApi>
type PartitionRequest = Call['request']['topics'][number]['partitions'][number]
type Response = ResponseOf<typeof fetchApi>
type PartitionResponse = NonNullable<NonNullable<Response['responses']>[number]['partitions']>[number]

interface FetchContext {
  readonly broker: BrokerServices
  readonly call: Call
  readonly hints: LeaderHints
}

interface PartitionReadRequest extends ConsumerPosition {
  /** If set, the client is redirected to this replica instead of getting records. */
  readonly preferredReplica: NodeId | null
}

export async function handleFetch(broker: BrokerServices, call: Call): Promise<Response> {
  const { request, version, connection } = call
  checkPartitionsCount(request.topics.map(({ partitions }) => partitions))
  if (request.sessionEpoch > 0 && request.sessionId !== 0)
    return { errorCode: KAFKA_ERRORS.FETCH_SESSION_ID_NOT_FOUND }
  const context = { broker, call, hints: new LeaderHints(broker, connection) }
  const image = broker.newestImage
  const reads: PartitionReadRequest[] = []
  let mustNotWait = request.maxWaitMs <= 0
  const plans = request.topics.map(({ topic: name, topicId, partitions }) => {
    const topic =
      version >= TOPIC_IDS_FROM_VERSION ? (image.topics.get(topicId) ?? null) : findTopic(image, name)
    return partitions.map((requested) => {
      const plan = preparePartitionRead(context, topic, requested)
      if (typeof plan !== 'number') reads.push(plan)
      mustNotWait ||= typeof plan === 'number' || plan.preferredReplica !== null
      return plan
    })
  })
  const maxBytes = clamp(request.maxBytes, 1, FETCH_RESPONSE_MAX_BYTES)
  const minBytes = mustNotWait ? 0 : clamp(request.minBytes, 0, maxBytes)
  const maxWaitMs = clamp(request.maxWaitMs, 0, KAFKA_WAIT_MAX_MS)
  const { data } = await broker.fetch.handle(
    { maxWaitMs, minBytes, maxBytes, partitions: reads, session: null, forgotten: [] },
    connection,
    connection.currentResponse,
  )
  let next = 0
  const responses = request.topics.map(({ topic, topicId, partitions }, t) => ({
    topic,
    topicId,
    partitions: plans[t]!.map((plan, p) =>
      typeof plan === 'number'
        ? failedPartition(partitions[p]!.partition, plan)
        : toPartitionResponse(context, plan, data[next++]!),
    ),
  }))
  return { responses, nodeEndpoints: context.hints.nodeEndpoints }
}

/** Returns what to read from the partition, or a Kafka error code. */
function preparePartitionRead(
  context: FetchContext,
  topic: TopicImage | null,
  requested: PartitionRequest,
): PartitionReadRequest | number {
  const { request, version } = context.call
  // An Apache Kafka broker cannot be a follower: replicas authenticate with the cluster secret on the native port.
  if (request.replicaId >= 0 || request.replicaState.replicaId >= 0)
    return KAFKA_ERRORS.CLUSTER_AUTHORIZATION_FAILED
  if (topic === null && version >= TOPIC_IDS_FROM_VERSION) return KAFKA_ERRORS.UNKNOWN_TOPIC_ID
  const partition = topic?.partitions[requested.partition]
  if (topic === null || partition === undefined) return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
  const sameRack = isrInClientRack(context, partition)
  const isSameRack = sameRack.includes(context.broker.nodeId)
  const preferredReplica = isSameRack ? null : (sameRack[0] ?? null)
  return {
    topicId: topic.topicId,
    partition: requested.partition,
    currentLeaderEpoch: Math.max(-1, requested.currentLeaderEpoch),
    fetchOffset: requested.fetchOffset,
    lastFetchedEpoch: Math.max(-1, requested.lastFetchedEpoch),
    // A redirect to a follower reads no records, but the leader still checks that the offset is in range.
    maxBytes: preferredReplica === null ? clamp(requested.partitionMaxBytes, 1, FETCH_RESPONSE_MAX_BYTES) : 0,
    fromReplica: isSameRack,
    awaitsCommit: true,
    preferredReplica,
  }
}

/** The ISR members in the client's rack, for fetching from the closest replica (KIP-392). */
function isrInClientRack({ broker, call }: FetchContext, { isr }: PartitionImage): readonly NodeId[] {
  const { rackId } = call.request
  return rackId === ''
    ? []
    : isr.filter((nodeId) => kafkaBroker(broker, call.connection, nodeId)?.rack === rackId)
}

function toPartitionResponse(
  { call, hints }: FetchContext,
  read: PartitionReadRequest,
  data: PartitionData,
): PartitionResponse {
  const { error, diverging, batches, bounds } = data
  if (error !== null) {
    const { errorCode } = toKafkaError(error, 'read')
    return { ...failedPartition(read.partition, errorCode), ...hints.forError(errorCode, read) }
  }
  if (call.version < ZSTD_FROM_VERSION && batches.some(hasZstd))
    return failedPartition(read.partition, KAFKA_ERRORS.UNSUPPORTED_COMPRESSION_TYPE)
  const response = {
    partitionIndex: read.partition,
    highWatermark: bounds.highWatermark,
    lastStableOffset: bounds.lastStableOffset,
    logStartOffset: bounds.logStartOffset,
    abortedTransactions: call.request.isolationLevel === READ_COMMITTED ? [] : null,
    preferredReadReplica: read.preferredReplica ?? -1,
    records: batches,
  }
  return diverging === null ? response : { ...response, divergingEpoch: diverging }
}

export function failedPartition(partitionIndex: number, errorCode: number): PartitionResponse {
  return { partitionIndex, errorCode, highWatermark: -1 }
}

function hasZstd(batches: Uint8Array): boolean {
  for (let at = 0; at < batches.length; at += batchSizeOf(batches, at))
    if (compressionOf(batches, at) === 'zstd') return true
  return false
}
