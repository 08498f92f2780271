// Per-partition metrics with kafka_exporter's names. The leader reports them, so that each appears once per cluster.
import type { LeaderRole } from '../../broker/partition/leader-role.ts'
import { replicaLags, replicaLagsWithoutBytes } from '../../broker/partition/replica-lag.ts'
import { nonObserverReplicas } from '../../core/metadata/cluster-image.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  hostedPartitions,
  isUnderReplicated,
  type LeaderPartition,
  leaderPartitions,
  partitionLabels,
} from './hosted-partitions.ts'
import type { MetricDefinition, MetricsSource, Sample, ValueOf } from './metric-row.ts'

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
    (partition) => (isUnderReplicated(partition) ? 1 : 0),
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
