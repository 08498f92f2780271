// Names and meanings follow Kafka's MBeans, as the Prometheus JMX exporter writes them.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import {
  countWhere,
  hostedPartitions,
  isrAboveMinimum,
  isUnderReplicated,
  type LeaderPartition,
  leaderPartitions,
} from './hosted-partitions.ts'
import type { MetricDefinition } from './metric-row.ts'

export function brokerMetric(
  name: string,
  help: string,
  {
    type = 'gauge',
    value,
  }: { readonly type?: MetricDefinition['type']; readonly value: (broker: BrokerNode) => number },
): MetricDefinition {
  return {
    name,
    help,
    type,
    labels: [],
    *samples({ broker }) {
      if (broker !== null) yield { value: value(broker) }
    },
  }
}

function leaderCountMetric(
  name: string,
  help: string,
  counts: (partition: LeaderPartition) => boolean,
): MetricDefinition {
  const value = (broker: BrokerNode): number =>
    countWhere(leaderPartitions({ broker, controller: null }), counts)
  return { ...brokerMetric(name, help, { value }), needsCurrentMetadata: true }
}

function topicMetric(
  name: string,
  help: string,
  value: (counters: TopicCounters) => number,
): MetricDefinition {
  return topicCounter(`kafka_server_brokertopicmetrics_${name}_total`, help, value)
}

function topicCounter(
  name: string,
  help: string,
  value: (counters: TopicCounters) => number,
): MetricDefinition {
  return {
    name,
    help,
    type: 'counter',
    labels: ['topic'],
    *samples({ broker }) {
      if (broker === null) return
      for (const [topicId, counters] of broker.counters.topics) {
        const topic = broker.image.topics.get(topicId)
        if (topic !== undefined) yield { labels: { topic: topic.name }, value: value(counters) }
      }
    },
  }
}

/** The largest follower lag on this broker, in records behind the high watermark that the leader last reported. */
function maxLag(broker: BrokerNode): number {
  let lag = 0
  for (const { hosted } of hostedPartitions({ broker, controller: null })) {
    const { follower } = hosted
    if (follower !== null) lag = Math.max(lag, follower.stateMachine.highWatermark - hosted.log.logEndOffset)
  }
  return lag
}

export const BROKER_METRICS: readonly MetricDefinition[] = [
  leaderCountMetric('kafka_server_replicamanager_leadercount', 'Partitions led here.', () => true),
  brokerMetric('kafka_server_replicamanager_partitioncount', 'Partitions with a replica here.', {
    value: (broker) => countWhere(broker.registry.hostedPartitions, () => true),
  }),
  leaderCountMetric(
    'kafka_server_replicamanager_underreplicatedpartitions',
    'Partitions led here whose in-sync set lacks a replica.',
    isUnderReplicated,
  ),
  leaderCountMetric(
    'kafka_server_replicamanager_underminisrpartitioncount',
    'Partitions led here with fewer in-sync replicas than min.insync.replicas: acks=all is refused.',
    (partition) => isrAboveMinimum(partition) < 0,
  ),
  leaderCountMetric(
    'kafka_server_replicamanager_atminisrpartitioncount',
    'Partitions led here that cannot lose another in-sync replica.',
    (partition) => isrAboveMinimum(partition) === 0,
  ),
  brokerMetric(
    'kafka_server_replicamanager_offlinereplicacount',
    'Replicas here whose log is damaged or missing.',
    {
      value: (broker) => broker.registry.offlineLogs?.length ?? 0,
    },
  ),
  brokerMetric('vltava_pending_logs', 'Logs that this broker has yet to create, open or delete.', {
    value: (broker) => broker.registry.pendingLogCount,
  }),
  brokerMetric(
    'vltava_controller_link_relayed',
    '1 while this broker reaches the active controller through another voter.',
    {
      value: (broker) => Number(broker.isControllerRelayed),
    },
  ),
  brokerMetric(
    'kafka_server_replicamanager_isrshrinks_total',
    'In-sync sets that a leader here made smaller.',
    {
      type: 'counter',
      value: ({ counters }) => counters.isrShrinks,
    },
  ),
  brokerMetric(
    'kafka_server_replicamanager_isrexpands_total',
    'In-sync sets that a leader here made larger.',
    {
      type: 'counter',
      value: ({ counters }) => counters.isrExpands,
    },
  ),
  brokerMetric(
    'kafka_server_replicamanager_failedisrupdates_total',
    'Changes of in-sync sets that were refused or not answered.',
    {
      type: 'counter',
      value: ({ counters }) => counters.failedIsrUpdates,
    },
  ),
  brokerMetric(
    'kafka_server_replicafetchermanager_maxlag',
    'Most committed records that a follower here lacks.',
    {
      value: maxLag,
    },
  ),
  {
    name: 'kafka_server_delayedoperationpurgatory_purgatorysize',
    help: 'Requests that wait for a partition to move.',
    type: 'gauge',
    labels: ['delayedoperation'],
    *samples(node) {
      if (node.broker === null) return
      let produces = 0
      let fetches = 0
      for (const { hosted } of hostedPartitions(node)) {
        produces += hosted.leader?.pendingAcks.size ?? 0
        fetches += hosted.highWatermarkWaiters.size + hosted.logEndWaiters.size
      }
      fetches += node.broker.fetchSessions.parked
      yield { labels: { delayedoperation: 'Produce' }, value: produces }
      yield { labels: { delayedoperation: 'Fetch' }, value: fetches }
    },
  },
  brokerMetric(
    'kafka_server_fetchsessioncache_numincrementalfetchsessions',
    'Fetch sessions of followers and consumers.',
    { value: ({ fetchSessions }) => fetchSessions.count },
  ),
  brokerMetric(
    'kafka_server_fetchsessioncache_numincrementalfetchpartitionscached',
    'Partitions in fetch sessions.',
    { value: ({ fetchSessions }) => fetchSessions.partitions },
  ),
  topicMetric('messagesin', 'Records appended.', ({ messagesIn }) => messagesIn),
  topicMetric('bytesin', 'Bytes of record batches appended.', ({ bytesIn }) => bytesIn),
  topicMetric('bytesout', 'Bytes of record batches given to consumers.', ({ bytesOut }) => bytesOut),
  topicMetric(
    'bytesrejected',
    'Bytes of record batches refused for what they hold.',
    ({ bytesRejected }) => bytesRejected,
  ),
  topicMetric(
    'replicationbytesin',
    'Bytes of record batches fetched from leaders.',
    ({ replicationBytesIn }) => replicationBytesIn,
  ),
  topicMetric(
    'replicationbytesout',
    'Bytes of record batches given to followers.',
    ({ replicationBytesOut }) => replicationBytesOut,
  ),
  topicMetric('totalproducerequests', 'Produces of a partition.', ({ produceRequests }) => produceRequests),
  topicMetric(
    'totalfetchrequests',
    'Fetches of a partition by consumers.',
    ({ fetchRequests }) => fetchRequests,
  ),
  topicMetric(
    'failedproducerequests',
    'Produces of a partition that failed.',
    ({ failedProduceRequests }) => failedProduceRequests,
  ),
  topicMetric(
    'failedfetchrequests',
    'Fetches of a partition by consumers that failed.',
    ({ failedFetchRequests }) => failedFetchRequests,
  ),
  topicCounter(
    'vltava_truncated_records_total',
    'Records that followers here cut off because their leader does not have them: of acks 0 or 1, or not acknowledged.',
    ({ truncatedRecords }) => truncatedRecords,
  ),
]
