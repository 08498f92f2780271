// Defines a broker's Prometheus metrics of replication, requests and traffic, and the helpers with which other files define theirs. The
// names that begin with `kafka_` follow Kafka's MBeans, as the Prometheus JMX exporter writes them. `broker` is null on a node that is only
// a controller.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import {
  countWhere,
  hostedPartitions,
  isrSizeMinusMinIsr,
  isUnderReplicated,
  type LeaderPartition,
  leaderPartitions,
} from './hosted-partitions.ts'
import { type MetricDefinition, optionalGauge, type ValueOf } from './metric-row.ts'

/** Has no sample while the value is undefined, for the cases in which a 0 would mean something else. */
export function brokerGauge(
  name: string,
  help: string,
  value: (broker: BrokerNode) => number | undefined,
): MetricDefinition {
  return optionalGauge(name, help, ({ broker }) => (broker === null ? undefined : value(broker)))
}

export function brokerCounter(name: string, help: string, value: ValueOf<BrokerNode>): MetricDefinition {
  return { ...brokerGauge(name, help, value), type: 'counter' }
}

/** A gauge by topic. It adds up the values that `read` yields for the same topic. */
export function topicSumGauge(
  name: string,
  help: string,
  read: (broker: BrokerNode) => Iterable<readonly [topic: string, value: number]>,
): MetricDefinition {
  return {
    name,
    help,
    type: 'gauge',
    labels: ['topic'],
    samples({ broker }) {
      const sums = new Map<string, number>()
      for (const [topic, value] of broker === null ? [] : read(broker))
        sums.set(topic, (sums.get(topic) ?? 0) + value)
      return [...sums].map(([topic, value]) => ({ labels: { topic }, value }))
    },
  }
}

function leaderCountMetric(
  name: string,
  help: string,
  counts: (partition: LeaderPartition) => boolean,
): MetricDefinition {
  const value = (broker: BrokerNode): number => countWhere(leaderPartitions(broker), counts)
  return { ...brokerGauge(name, help, value), needsCurrentMetadata: true }
}

function kafkaNamedTopicCounter(name: string, help: string, counter: keyof TopicCounters): MetricDefinition {
  return topicCounter(`kafka_server_brokertopicmetrics_${name}_total`, help, counter)
}

function topicCounter(name: string, help: string, counter: keyof TopicCounters): MetricDefinition {
  return {
    name,
    help,
    type: 'counter',
    labels: ['topic'],
    *samples({ broker }) {
      if (broker === null) return
      for (const [topicId, counters] of broker.counters.topics) {
        const topic = broker.image.topics.get(topicId)
        if (topic !== undefined) yield { labels: { topic: topic.name }, value: counters[counter] }
      }
    },
  }
}

/** The largest follower lag on this broker, in records behind the high watermark that the leader last reported. */
function maxFollowerLagRecords(broker: BrokerNode): number {
  let lag = 0
  for (const { localReplica } of hostedPartitions(broker)) {
    const { follower } = localReplica
    if (follower !== null)
      lag = Math.max(lag, follower.stateMachine.highWatermark - localReplica.log.logEndOffset)
  }
  return lag
}

export const BROKER_METRICS: readonly MetricDefinition[] = [
  leaderCountMetric('kafka_server_replicamanager_leadercount', 'Partitions led here.', () => true),
  brokerGauge('kafka_server_replicamanager_partitioncount', 'Partitions with a replica here.', (broker) =>
    countWhere(broker.registry.hostedPartitions, () => true),
  ),
  leaderCountMetric(
    'kafka_server_replicamanager_underreplicatedpartitions',
    'Partitions led here whose in-sync set lacks a replica.',
    isUnderReplicated,
  ),
  leaderCountMetric(
    'kafka_server_replicamanager_underminisrpartitioncount',
    'Partitions led here with fewer in-sync replicas than min.insync.replicas: acks=all is refused.',
    (partition) => isrSizeMinusMinIsr(partition) < 0,
  ),
  leaderCountMetric(
    'kafka_server_replicamanager_atminisrpartitioncount',
    'Partitions led here that cannot lose another in-sync replica.',
    (partition) => isrSizeMinusMinIsr(partition) === 0,
  ),
  brokerGauge(
    'kafka_server_replicamanager_offlinereplicacount',
    'Replicas here whose log is damaged or missing.',
    (broker) => broker.registry.offlineLogs?.length ?? 0,
  ),
  brokerGauge(
    'vltava_pending_logs',
    'Logs that this broker has yet to create, open or delete.',
    (broker) => broker.registry.pendingLogCount,
  ),
  brokerGauge(
    'vltava_controller_link_relayed',
    '1 while this broker reaches the active controller through another voter.',
    (broker) => Number(broker.isControllerRelayed),
  ),
  brokerCounter(
    'kafka_server_replicamanager_isrshrinks_total',
    'In-sync sets that a leader here made smaller.',
    ({ counters }) => counters.isrShrinks,
  ),
  brokerCounter(
    'kafka_server_replicamanager_isrexpands_total',
    'In-sync sets that a leader here made larger.',
    ({ counters }) => counters.isrExpands,
  ),
  brokerCounter(
    'kafka_server_replicamanager_failedisrupdates_total',
    'Changes of in-sync sets that were refused or not answered.',
    ({ counters }) => counters.failedIsrUpdates,
  ),
  brokerGauge(
    'kafka_server_replicafetchermanager_maxlag',
    'Most committed records that a follower here lacks.',
    maxFollowerLagRecords,
  ),
  {
    name: 'vltava_fetch_pushes_total',
    help: 'Responses that a distant follower, consumer or worker got without a new fetch.',
    type: 'counter',
    labels: ['fetcher'],
    *samples({ broker }) {
      if (broker === null) return
      for (const [fetcher, value] of Object.entries(broker.counters.pushes))
        yield { labels: { fetcher }, value }
    },
  },
  {
    name: 'kafka_server_delayedoperationpurgatory_purgatorysize',
    help: 'Requests that wait for a partition to move.',
    type: 'gauge',
    labels: ['delayedoperation'],
    *samples({ broker }) {
      if (broker === null) return
      let produces = 0
      let fetches = 0
      for (const { localReplica } of hostedPartitions(broker)) {
        produces += localReplica.leader?.pendingAcks.size ?? 0
        fetches += localReplica.highWatermarkWaiters.size + localReplica.logEndWaiters.size
      }
      fetches += broker.fetchSessions.parked + broker.fetch.filteredReads.parkedCount
      yield { labels: { delayedoperation: 'Produce' }, value: produces }
      yield { labels: { delayedoperation: 'Fetch' }, value: fetches }
    },
  },
  brokerGauge(
    'kafka_server_fetchsessioncache_numincrementalfetchsessions',
    'Fetch sessions of followers and consumers.',
    ({ fetchSessions }) => fetchSessions.count,
  ),
  brokerGauge(
    'kafka_server_fetchsessioncache_numincrementalfetchpartitionscached',
    'Partitions in fetch sessions.',
    ({ fetchSessions }) => fetchSessions.partitions,
  ),
  kafkaNamedTopicCounter('messagesin', 'Records appended.', 'messagesIn'),
  kafkaNamedTopicCounter('bytesin', 'Bytes of record batches appended.', 'bytesIn'),
  kafkaNamedTopicCounter('bytesout', 'Bytes of record batches given to consumers.', 'bytesOut'),
  kafkaNamedTopicCounter(
    'bytesrejected',
    'Bytes of record batches refused for what they hold.',
    'bytesRejected',
  ),
  kafkaNamedTopicCounter(
    'replicationbytesin',
    'Bytes of record batches fetched from leaders.',
    'replicationBytesIn',
  ),
  kafkaNamedTopicCounter(
    'replicationbytesout',
    'Bytes of record batches given to followers.',
    'replicationBytesOut',
  ),
  kafkaNamedTopicCounter('totalproducerequests', 'Produces of a partition.', 'produceRequests'),
  kafkaNamedTopicCounter('totalfetchrequests', 'Fetches of a partition by consumers.', 'fetchRequests'),
  kafkaNamedTopicCounter(
    'failedproducerequests',
    'Produces of a partition that failed.',
    'failedProduceRequests',
  ),
  kafkaNamedTopicCounter(
    'failedfetchrequests',
    'Fetches of a partition by consumers that failed.',
    'failedFetchRequests',
  ),
  topicCounter(
    'vltava_key_filter_requests_total',
    'Fetches and reads of a partition that were filtered by key.',
    'filteredFetchRequests',
  ),
  topicCounter(
    'vltava_key_filter_scanned_bytes_total',
    'Decompressed bytes that were searched for the keys of a single request. A key index keeps them low.',
    'filterScannedBytes',
  ),
  topicCounter(
    'vltava_key_filter_watched_bytes_total',
    'Decompressed bytes of new batches that were searched once for all filtered fetches.',
    'filterWatchedBytes',
  ),
  topicCounter(
    'vltava_key_filter_wakeups_total',
    'Times that a new batch had a key of a waiting fetch.',
    'filterWakeups',
  ),
  brokerGauge(
    'vltava_key_filter_watched_keys',
    'Keys that filtered fetches follow, counted once for each partition.',
    (broker) => broker.fetch.filteredReads.watchedKeys.count,
  ),
  topicCounter(
    'vltava_truncated_records_total',
    'Records that followers here cut off because their leader does not have them: of acks 0 or 1, or not acknowledged.',
    'truncatedRecords',
  ),
  topicCounter(
    'vltava_recompressed_batches_total',
    "Produced batches that were converted to the topic's compression.type.",
    'recompressedBatches',
  ),
  topicCounter(
    'vltava_recompression_skipped_batches_total',
    "Produced batches that were stored as sent, because this broker cannot write the topic's compression.type.",
    'batchesLackingCodec',
  ),
]
