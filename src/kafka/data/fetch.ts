// Handles Kafka's Fetch. It declines fetch sessions, as the protocol allows, so every request and response lists all partitions.
import type { BrokerFlows } from '../../broker/broker-flows.ts'
import type { ConsumerPosition } from '../../broker/fetch/consumer-fetch.ts'
import type { PartitionData } from '../../broker/fetch/partition-data.ts'
import type { PartitionImage, TopicImage } from '../../metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'
import { FETCH_RESPONSE_MAX_BYTES, KAFKA_WAIT_MAX_MS } from '../../model/limits.ts'
import { batchSizeOf, compressionOf } from '../../record/batch-format.ts'
import type { fetchApi } from '../apis/fetch.ts'
import type { ResponseOf } from '../codec/api.ts'
import { kafkaBroker } from '../serving/brokers.ts'
import type { KafkaCall } from '../serving/call.ts'
import { KAFKA_ERRORS, kafkaErrorOf } from '../serving/kafka-errors.ts'
import { topicNamed } from '../serving/topics.ts'
import { LeaderHints } from './leader-hints.ts'
import { checkPartitionsCount, within } from './request-bounds.ts'

const ZSTD_FROM_VERSION = 10
export const TOPIC_IDS_FROM_VERSION = 13
const READ_COMMITTED = 1

type Call = KafkaCall<typeof fetchApi>
type Asked = Call['request']['topics'][number]['partitions'][number]
type Response = ResponseOf<typeof fetchApi>
type Told = NonNullable<NonNullable<Response['responses']>[number]['partitions']>[number]

interface Fetching {
  readonly broker: BrokerFlows
  readonly call: Call
  readonly hints: LeaderHints
}

interface Read extends ConsumerPosition {
  /** The preferred read replica, to which the client is redirected instead of getting records. */
  readonly nearer: NodeId | null
}

export async function answerFetch(broker: BrokerFlows, call: Call): Promise<Response> {
  const { request, version, connection } = call
  checkPartitionsCount(request.topics.map(({ partitions }) => partitions))
  if (request.sessionEpoch > 0 && request.sessionId !== 0)
    return { errorCode: KAFKA_ERRORS.FETCH_SESSION_ID_NOT_FOUND }
  const fetching = { broker, call, hints: new LeaderHints(broker, connection) }
  const image = broker.newestImage
  const reads: Read[] = []
  let isUrgent = request.maxWaitMs <= 0
  const plans = request.topics.map(({ topic: name, topicId, partitions }) => {
    const topic =
      version >= TOPIC_IDS_FROM_VERSION ? (image.topics.get(topicId) ?? null) : topicNamed(image, name)
    return partitions.map((asked) => {
      const plan = planOf(fetching, topic, asked)
      if (typeof plan !== 'number') reads.push(plan)
      isUrgent ||= typeof plan === 'number' || plan.nearer !== null
      return plan
    })
  })
  const maxBytes = within(request.maxBytes, 1, FETCH_RESPONSE_MAX_BYTES)
  const minBytes = isUrgent ? 0 : within(request.minBytes, 0, maxBytes)
  const maxWaitMs = within(request.maxWaitMs, 0, KAFKA_WAIT_MAX_MS)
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
        ? refusedPartition(partitions[p]!.partition, plan)
        : toldOf(fetching, plan, data[next++]!),
    ),
  }))
  return { responses, nodeEndpoints: fetching.hints.nodeEndpoints }
}

/** @returns the position to read from, or an error code */
function planOf(fetching: Fetching, topic: TopicImage | null, asked: Asked): Read | number {
  const { request, version } = fetching.call
  // An Apache Kafka broker cannot be a follower: replicas authenticate with the cluster secret on the native port.
  if (request.replicaId >= 0 || request.replicaState.replicaId >= 0)
    return KAFKA_ERRORS.CLUSTER_AUTHORIZATION_FAILED
  if (topic === null && version >= TOPIC_IDS_FROM_VERSION) return KAFKA_ERRORS.UNKNOWN_TOPIC_ID
  const partition = topic?.partitions[asked.partition]
  if (topic === null || partition === undefined) return KAFKA_ERRORS.UNKNOWN_TOPIC_OR_PARTITION
  const near = inSyncNear(fetching, partition)
  const isNear = near.includes(fetching.broker.nodeId)
  const nearer = isNear ? null : (near[0] ?? null)
  return {
    topicId: topic.topicId,
    partition: asked.partition,
    currentLeaderEpoch: Math.max(-1, asked.currentLeaderEpoch),
    fetchOffset: asked.fetchOffset,
    lastFetchedEpoch: Math.max(-1, asked.lastFetchedEpoch),
    // On a redirect the leader still validates the offset, because a client with an out-of-range offset returns to it.
    maxBytes: nearer === null ? within(asked.partitionMaxBytes, 1, FETCH_RESPONSE_MAX_BYTES) : 0,
    fromReplica: isNear,
    awaitsCommit: true,
    nearer,
  }
}

/** The ISR members in the client's rack (KIP-392). */
function inSyncNear({ broker, call }: Fetching, { isr }: PartitionImage): readonly NodeId[] {
  const { rackId } = call.request
  return rackId === ''
    ? []
    : isr.filter((nodeId) => kafkaBroker(broker, call.connection, nodeId)?.rack === rackId)
}

function toldOf({ call, hints }: Fetching, read: Read, data: PartitionData): Told {
  const { error, diverging, batches, bounds } = data
  if (error !== null) {
    const { errorCode } = kafkaErrorOf(error, 'read')
    return { ...refusedPartition(read.partition, errorCode), ...hints.beside(errorCode, read) }
  }
  if (call.version < ZSTD_FROM_VERSION && batches.some(hasZstd))
    return refusedPartition(read.partition, KAFKA_ERRORS.UNSUPPORTED_COMPRESSION_TYPE)
  const told = {
    partitionIndex: read.partition,
    highWatermark: bounds.highWatermark,
    lastStableOffset: bounds.lastStableOffset,
    logStartOffset: bounds.logStartOffset,
    abortedTransactions: call.request.isolationLevel === READ_COMMITTED ? [] : null,
    preferredReadReplica: read.nearer ?? -1,
    records: batches,
  }
  return diverging === null ? told : { ...told, divergingEpoch: diverging }
}

export function refusedPartition(partitionIndex: number, errorCode: number): Told {
  return { partitionIndex, errorCode, highWatermark: -1 }
}

function hasZstd(batches: Uint8Array): boolean {
  for (let at = 0; at < batches.length; at += batchSizeOf(batches, at))
    if (compressionOf(batches, at) === 'zstd') return true
  return false
}
