// A broker's Prometheus metrics of transactions, timers and key indexes.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import type { TargetCount } from '../../broker/timers/timer-shard.ts'
import { blockCountOf, blockPosition } from '../../core/keys/runs.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { countWhere, leaderPartitions, partitionLabels } from './hosted-partitions.ts'
import {
  brokerCounter,
  brokerGauge,
  type MetricDefinition,
  topicCounter,
  topicSumGauge,
} from './metric-definition.ts'

function oldestOpenSeconds(broker: BrokerNode): number {
  const nowMs = broker.environment.clock.wallMs()
  let oldestMs = nowMs
  for (const { startedAtMs } of broker.transactions.openTransactions())
    if (startedAtMs >= 0) oldestMs = Math.min(oldestMs, startedAtMs)
  for (const { role } of leaderPartitions(broker))
    oldestMs = Math.min(oldestMs, role.log.transactions.oldestOpenTransaction?.startedAtMs ?? nowMs)
  return (nowMs - oldestMs) / 1_000
}

/**
 * As a coordinator, a broker counts transactions. As a partition leader, it reports the open transactions that consumers wait for, which
 * include any that no coordinator will end.
 */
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

function targetGauge(
  name: string,
  help: string,
  field: keyof TargetCount & ('pending' | 'blocked' | 'schedules'),
): MetricDefinition {
  return topicSumGauge(name, help, ({ timers }) =>
    Array.from(timers.localCounts(), (count) => [count.topic, count[field] ?? 0]),
  )
}

/**
 * A timer is a stored record that is published to its target topic when it is due, and a schedule is a recurring timer. Each broker reports
 * the partitions of the timer topic that it leads, so sum over the brokers for the cluster's figures.
 */
export const TIMER_METRICS: readonly MetricDefinition[] = [
  targetGauge(
    'vltava_timers_pending',
    'Delayed records that this broker has yet to publish, by target topic.',
    'pending',
  ),
  targetGauge(
    'vltava_timers_blocked',
    'Delayed records that are due, but that their target topic does not take.',
    'blocked',
  ),
  brokerGauge(
    'vltava_timer_overdue_seconds',
    'How long ago the oldest pending timer of this broker was due; 0 if none is due.',
    (broker) => {
      const { timers } = broker
      const nowMs = broker.environment.clock.wallMs()
      let oldestMs = nowMs
      for (const { nextDueMs } of timers.localCounts()) oldestMs = Math.min(oldestMs, nextDueMs)
      return (nowMs - oldestMs) / 1_000
    },
  ),
  brokerCounter(
    'vltava_timers_published_total',
    'Delayed records that this broker has published.',
    ({ timers }) => timers.counts.published,
  ),
  brokerCounter(
    'vltava_timer_lateness_seconds_total',
    'The time from due to committed, summed over the published timers. Divide by their number for the mean.',
    ({ timers }) => timers.counts.latenessMs / 1_000,
  ),
  brokerCounter(
    'vltava_timers_dropped_total',
    'Delayed records that this broker dropped because their target topic was deleted, or their job id was taken.',
    ({ timers }) => timers.counts.dropped,
  ),
  targetGauge(
    'vltava_schedules',
    'The pending timers of this broker that are schedules, by target topic.',
    'schedules',
  ),
  brokerCounter(
    'vltava_schedule_runs_published_total',
    'Runs of schedules that this broker has published. They also count as published timers.',
    ({ timers }) => timers.counts.publishedRuns,
  ),
  brokerCounter(
    'vltava_schedule_runs_skipped_total',
    'Runs of schedules that were left out after an outage, by skipIfLate or by skipIfUnfinished. A lower bound if a cron pattern missed several in a row.',
    ({ timers }) => timers.counts.skippedRuns,
  ),
]

function indexGauge(name: string, help: string, valueOfIndex: (index: KeyIndex) => number): MetricDefinition {
  return topicSumGauge(name, help, function* ({ keys, image }) {
    for (const index of keys.indexes.all) {
      const topic = image.topics.get(index.log.topicId)
      if (topic !== undefined) yield [topic.name, valueOfIndex(index)]
    }
  })
}

/** A counter for each topic. Most topics never get requests by key, so a series begins with its first count. */
function keyCounter(name: string, help: string, counter: keyof TopicCounters): MetricDefinition {
  return topicCounter(name, help, counter, false)
}

/** Key indexes, and what they serve: reads by key, conditional appends, deduplication by id, and erasures. */
export const KEY_METRICS: readonly MetricDefinition[] = [
  keyCounter(
    'vltava_appends_stored_total',
    'Appends with an id or a condition that this broker has stored.',
    'storedItems',
  ),
  keyCounter('vltava_appends_duplicate_total', 'Appends whose id was already in the log.', 'duplicateItems'),
  keyCounter('vltava_appends_conflict_total', 'Appends whose condition failed.', 'conflictingItems'),
  keyCounter(
    'vltava_key_gets_total',
    'Keys whose latest record this broker has looked up for a client.',
    'keyLookups',
  ),
  {
    name: 'vltava_leadership_confirmations_total',
    help: 'Leadership checks for linearizable gets and failed conditions. The outcome is `replicas` or `controller` for who confirmed, or `failed`.',
    type: 'counter',
    labels: ['outcome'],
    samples: ({ broker }) =>
      Object.entries(broker?.keys.leadership.counts ?? {}).map(([outcome, value]) => ({
        labels: { outcome },
        value,
      })),
  },
  brokerCounter(
    'vltava_key_batch_reads_total',
    'Lookups that had to read a whole batch, as for compressed or transactional records. They are much slower than others.',
    ({ keys }) => keys.lookup.batchReadCount,
  ),
  indexGauge(
    'vltava_key_index_lag_records',
    'Offsets in the local logs that their key indexes have not reached.',
    ({ lag }) => lag,
  ),
  {
    name: 'vltava_erasure_pending_seconds',
    help: "The age of the oldest erasure that this broker's replicas have yet to apply. A topic without one has no series.",
    type: 'gauge',
    labels: ['topic'],
    samples: ({ broker }) =>
      Array.from(broker?.pendingErasureAgesMs ?? [], ([topic, ageMs]) => ({
        labels: { topic },
        value: ageMs / 1_000,
      })),
  },
  {
    name: 'vltava_key_check_partitions_left',
    help: 'The partitions whose keys must still be checked before their topic gets the key index. The check has two passes.',
    type: 'gauge',
    labels: ['topic'],
    *samples({ broker }) {
      for (const { name: topic, keyCheck } of broker?.image.topics.values() ?? [])
        if (keyCheck !== undefined) yield { labels: { topic }, value: keyCheck.partitionsLeft.length }
    },
  },
  indexGauge('vltava_key_index_files', 'The files of the local key indexes.', ({ runs }) => runs.length),
  indexGauge('vltava_key_index_size_bytes', 'The disk space of the local key indexes.', ({ runs }) =>
    runs.reduce((sum, { header }) => sum + blockPosition(blockCountOf(header.count)), 0),
  ),
  brokerCounter(
    'vltava_key_index_damaged_total',
    'Files of key indexes that failed a read, and were rebuilt from the log.',
    ({ keys }) => keys.indexes.damageCount,
  ),
]
