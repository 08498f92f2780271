// The Prometheus metrics of key indexes, and of what they serve: reads by key, conditional appends, deduplication by id, and erasures.
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import { blockCountOf, blockPosition } from '../../core/keys/run-format.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import { brokerCounter, topicSumGauge } from './broker-metrics.ts'
import type { MetricDefinition } from './metric-row.ts'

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
  return {
    name,
    help,
    type: 'counter',
    labels: ['topic'],
    *samples({ broker }) {
      for (const [topicId, { [counter]: value }] of broker?.counters.topics ?? []) {
        const topic = broker?.image.topics.get(topicId)?.name
        if (topic !== undefined && value > 0) yield { labels: { topic }, value }
      }
    },
  }
}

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
