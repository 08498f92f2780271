// A broker's Prometheus metrics of replication, requests and traffic, and those of each partition. The names that begin with `kafka_server`
// follow Kafka's MBeans, as the Prometheus JMX exporter writes them.
//
// A metric with `needsCurrentMetadata` is omitted while the broker's metadata is stale, because a 0 would look healthy. In `samples`,
// `broker` is null while the node runs no broker.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import type { LeaderRole } from '../../broker/partition/leader-role.ts'
import { replicaLags, replicaLagsWithoutBytes } from '../../broker/requests/describe-replicas.ts'
import { nonObserverReplicas } from '../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  countWhere,
  hostedPartitions,
  isrSizeMinusMinIsr,
  isUnderReplicated,
  type LeaderPartition,
  leaderPartitions,
  partitionLabels,
} from './hosted-partitions.ts'
import {
  brokerCounter,
  brokerGauge,
  type MetricDefinition,
  type MetricsSource,
  type Sample,
  topicCounter,
  type ValueOf,
} from './metric-definition.ts'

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
    ({ image }) => isUnderReplicated(image),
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

const PARTITION_LABELS = ['topic', 'partition'] as const
const REPLICA_LABELS = ['topic', 'partition', 'replica'] as const

function leaderMetric(name: string, help: string, value: ValueOf<LeaderPartition>): MetricDefinition {
  return {
    name,
    help,
    type: 'gauge',
    labels: PARTITION_LABELS,
    *samples({ broker }) {
      for (const partition of leaderPartitions(broker))
        yield { labels: partitionLabels(partition), value: value(partition) }
    },
  }
}

function metricNeedingFreshMetadata(
  name: string,
  help: string,
  value: ValueOf<LeaderPartition>,
): MetricDefinition {
  return { ...leaderMetric(name, help, value), needsCurrentMetadata: true }
}

/** Reports one sample per follower, except where `value` is null (no fetch yet). `lags` must list the leader first. */
function replicaMetric<Lag extends { readonly brokerId: NodeId }>(
  name: string,
  help: string,
  lags: (role: LeaderRole) => readonly Lag[] | Promise<readonly Lag[]>,
  value: (lag: Lag) => number | null,
): MetricDefinition {
  const samples = async ({ broker }: MetricsSource): Promise<readonly Sample[]> => {
    const found: Sample[] = []
    for (const partition of leaderPartitions(broker)) {
      for (const lag of (await lags(partition.role)).slice(1)) {
        const measured = value(lag)
        if (measured !== null)
          found.push({ labels: { ...partitionLabels(partition), replica: lag.brokerId }, value: measured })
      }
    }
    return found
  }
  return { name, help, type: 'gauge', labels: REPLICA_LABELS, samples }
}

/** Per-partition metrics with kafka_exporter's names. The leader reports them, so that each appears once per cluster. */
export const PARTITION_METRICS: readonly MetricDefinition[] = [
  leaderMetric(
    'kafka_topic_partition_current_offset',
    'High watermark: the end of what is committed.',
    ({ role }) => role.highWatermark,
  ),
  leaderMetric(
    'kafka_topic_partition_oldest_offset',
    'Log start: the first offset that is kept.',
    ({ role }) => role.log.logStartOffset,
  ),
  metricNeedingFreshMetadata(
    'kafka_topic_partition_leader',
    'Id of the broker that leads the partition.',
    ({ image }) => image.leader ?? -1,
  ),
  metricNeedingFreshMetadata(
    'kafka_topic_partition_leader_is_preferred',
    '1 when the first replica of the assignment leads.',
    ({ image }) => (image.leader === nonObserverReplicas(image)[0] ? 1 : 0),
  ),
  metricNeedingFreshMetadata(
    'kafka_topic_partition_replicas',
    'Replicas of the partition.',
    ({ image }) => image.replicas.length,
  ),
  metricNeedingFreshMetadata(
    'kafka_topic_partition_in_sync_replica',
    'Members of the in-sync set.',
    ({ image }) => image.isr.length,
  ),
  metricNeedingFreshMetadata(
    'kafka_topic_partition_under_replicated_partition',
    '1 when the in-sync set lacks a replica.',
    ({ image }) => Number(isUnderReplicated(image)),
  ),
  replicaMetric(
    'vltava_replica_lag_records',
    'Records of the leader that the follower has not fetched yet.',
    replicaLagsWithoutBytes,
    ({ lagRecords }) => lagRecords,
  ),
  replicaMetric(
    'vltava_replica_lag_bytes',
    'Bytes of the batches that the follower has not fetched yet, at most an index interval and a batch too many.',
    replicaLags,
    ({ lagBytes }) => lagBytes,
  ),
  replicaMetric(
    'vltava_replica_lag_seconds',
    'How long the follower has lacked what counts of the log end; 0 when it has it.',
    replicaLagsWithoutBytes,
    ({ lagMs }) => (lagMs === null ? null : lagMs / 1_000),
  ),
  {
    name: 'kafka_log_log_logendoffset',
    help: 'Log end of the replica on this broker.',
    type: 'gauge',
    labels: PARTITION_LABELS,
    *samples({ broker }) {
      for (const partition of hostedPartitions(broker))
        yield { labels: partitionLabels(partition), value: partition.localReplica.log.logEndOffset }
    },
  },
]
