// Defines a broker's Prometheus metrics of transactions. As a coordinator, it counts them. As a partition leader, it reports the open
// transactions that consumers wait for, which include any that no coordinator will end.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { brokerCounter, brokerGauge } from './broker-metrics.ts'
import { countWhere, leaderPartitions, partitionLabels } from './hosted-partitions.ts'
import type { MetricDefinition } from './metric-row.ts'

function oldestOpenSeconds(broker: BrokerNode): number {
  const nowMs = broker.environment.clock.wallMs()
  let oldestMs = nowMs
  for (const { startedAtMs } of broker.transactions.openTransactions())
    if (startedAtMs >= 0) oldestMs = Math.min(oldestMs, startedAtMs)
  for (const { role } of leaderPartitions(broker))
    oldestMs = Math.min(oldestMs, role.log.transactions.oldestOpenTransaction?.startedAtMs ?? nowMs)
  return (nowMs - oldestMs) / 1_000
}

export const TRANSACTION_METRICS: readonly MetricDefinition[] = [
  brokerGauge(
    'vltava_transaction_oldest_open_seconds',
    'Age of the oldest transaction that is open at this coordinator or in a partition that this broker leads; 0 without one.',
    oldestOpenSeconds,
  ),
  {
    name: 'kafka_cluster_partition_laststableoffsetlag',
    help: 'High watermark minus last stable offset: what open transactions hold back. Only partitions where it is above 0.',
    type: 'gauge',
    labels: ['topic', 'partition'],
    *samples({ broker }) {
      for (const partition of leaderPartitions(broker)) {
        const { highWatermark, lastStableOffset } = partition.role.bounds
        if (highWatermark > lastStableOffset)
          yield { labels: partitionLabels(partition), value: highWatermark - lastStableOffset }
      }
    },
  },
  brokerGauge('vltava_transactions_open', 'Open transactions at this coordinator.', ({ transactions }) =>
    countWhere(transactions.openTransactions(), () => true),
  ),
  brokerGauge(
    'vltava_transactional_ids',
    'Transactional ids at this coordinator.',
    ({ transactions }) => transactions.idCount,
  ),
  brokerCounter(
    'vltava_transaction_commits_total',
    'Transactions that this coordinator committed.',
    ({ transactions }) => transactions.counts.commits,
  ),
  brokerCounter(
    'vltava_transaction_aborts_total',
    'Transactions that this coordinator aborted, for any reason.',
    ({ transactions }) => transactions.counts.aborts,
  ),
  brokerCounter(
    'vltava_transaction_timeouts_total',
    'Transactions that this coordinator aborted at their timeout.',
    ({ transactions }) => transactions.counts.timeouts,
  ),
]
