// Cluster-wide metrics with kafka_exporter's names. Dashboards sum them over all targets, so only the unfenced broker with the
// lowest id reports them, and never a standby. The active controller does not, because some setups scrape only brokers.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { type ClusterImage, isBrokerUnfenced, ordinaryBrokers } from '../../core/metadata/cluster-image.ts'
import { brokerGauge } from './broker-metrics.ts'
import { countWhere } from './hosted-partitions.ts'
import type { MetricDefinition, Sample } from './metric-row.ts'

export function isClusterReporter({ image, nodeId }: BrokerNode): boolean {
  const unfenced = ordinaryBrokers(image)
    .filter(isBrokerUnfenced)
    .map(({ brokerId }) => brokerId)
  return Math.min(...unfenced) === nodeId
}

function clusterMetric(
  metric: Pick<MetricDefinition, 'name' | 'help' | 'labels'>,
  samples: (image: ClusterImage) => readonly Sample[],
): MetricDefinition {
  return {
    ...metric,
    type: 'gauge',
    // Omit the metric on stale metadata: this broker may have been fenced, and another may be reporting it.
    needsCurrentMetadata: true,
    samples: ({ broker }) => (broker !== null && isClusterReporter(broker) ? samples(broker.image) : []),
  }
}

export const CLUSTER_METRICS: readonly MetricDefinition[] = [
  brokerGauge(
    'vltava_metadata_stale',
    '1 when this broker has not heard from an active controller for 3 s: writes that need a missing broker have stopped.',
    (broker) => Number(broker.isMetadataStale),
  ),
  brokerGauge(
    'vltava_replicas_cut_off',
    'Replicas on this broker that refuse clients, because their partition may have a leader that the broker has not heard of.',
    (broker) => broker.cutOffCheck.cutOffCount,
  ),
  clusterMetric(
    {
      name: 'kafka_brokers',
      help: 'Brokers that are registered and not fenced, without standbys.',
      labels: [],
    },
    (image) => [{ value: countWhere(ordinaryBrokers(image), isBrokerUnfenced) }],
  ),
  clusterMetric(
    { name: 'kafka_topic_partitions', help: 'Partitions of the topic.', labels: ['topic'] },
    ({ topics }) =>
      [...topics.values()].map(({ name, partitions }) => ({
        labels: { topic: name },
        value: partitions.length,
      })),
  ),
]
