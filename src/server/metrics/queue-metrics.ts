// The Prometheus metrics of queues, all named `vltava_queue_*`. A queue's coordinator reports the gauges for each of its topics, such as
// the waiting records. Partition leaders count the outcomes of deliveries, and report gauges only for the partitions that need attention.
// A queue is a share group. A `hold` is its policy keeping records back, and a `pauseReason` is a limit that a partition has reached.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ShareCounts, SharePartitionStatus } from '../../broker/queues/share-context.ts'
import { LAG_METRIC_PARTITIONS_MAX } from '../../model/limits.ts'
import { unfinishedCount } from '../../model/queues/share-state.ts'
import { countWhere } from './hosted-partitions.ts'
import type { QueueFigures } from './lag-survey.ts'
import { brokerCounter, brokerGauge, type MetricDefinition, type Sample } from './metric-definition.ts'

function queueGauge(
  suffix: string,
  help: string,
  figure: Exclude<keyof QueueFigures, 'group' | 'topic'>,
): MetricDefinition {
  return {
    name: `vltava_queue_${suffix}`,
    help,
    type: 'gauge',
    labels: ['group', 'topic'],
    samples: async (_node, scrape) =>
      (await scrape.queues()).queues.flatMap(({ group, topic, [figure]: value }) =>
        value === null ? [] : [{ labels: { group, topic }, value }],
      ),
  }
}

/** Has a sample only where `sampleOf` returns one. Each metric has its own limit, so healthy partitions never crowd out paused ones. */
function partitionGauge(
  suffix: string,
  help: string,
  extraLabels: readonly string[],
  sampleOf: (status: SharePartitionStatus) => Sample | null,
): MetricDefinition {
  return {
    name: `vltava_queue_${suffix}`,
    help,
    type: 'gauge',
    labels: ['group', 'topic', 'partition', ...extraLabels],
    *samples({ broker }) {
      if (broker === null) return
      let left = LAG_METRIC_PARTITIONS_MAX
      for (const { groupId, topicId, partition, status } of broker.shares.loadedPartitions()) {
        const topic = broker.image.topics.get(topicId)?.name
        const sample = sampleOf(status)
        if (topic === undefined || sample === null) continue
        yield { labels: { group: groupId, topic, partition, ...sample.labels }, value: sample.value }
        if (--left === 0) return
      }
    },
  }
}

function counter(suffix: string, count: keyof ShareCounts, help: string): MetricDefinition {
  return brokerCounter(`vltava_queue_${suffix}_total`, help, (broker) => broker.shares.counts[count])
}

function needsAttention(status: SharePartitionStatus): boolean {
  return unfinishedCount(status) > 0 || status.pauseReason !== null || status.hold !== undefined
}

function leavesOutPartitions(broker: BrokerNode): boolean {
  return (
    countWhere(broker.shares.loadedPartitions(), ({ status }) => needsAttention(status)) >
    LAG_METRIC_PARTITIONS_MAX
  )
}

export const QUEUE_METRICS: readonly MetricDefinition[] = [
  queueGauge('members', 'Members of the share group that subscribe to the topic.', 'members'),
  queueGauge('paused', '1 while an operator has paused the queue, else 0.', 'paused'),
  queueGauge(
    'policy_conflicts',
    'Values of options that running workers have requested, and that the queue does not use.',
    'conflicts',
  ),
  queueGauge(
    'waiting_records',
    'Records that are due for their first attempt or another, including those that the policy holds back.',
    'waiting',
  ),
  queueGauge('active_records', 'Records that workers hold.', 'active'),
  queueGauge('backoff_records', 'Failed records that wait for their next attempt.', 'backoff'),
  queueGauge(
    'pending_dead_letters',
    'Records that failed for good, and whose dead letter is not written yet.',
    'archiving',
  ),
  queueGauge(
    'oldest_unfinished_seconds',
    'Age of the oldest record that is waiting, active or in backoff, by its timestamp; 0 without one.',
    'oldestSeconds',
  ),
  partitionGauge(
    'oldest_unfinished_offset',
    'The lowest offset that was delivered and is not finished. Only partitions that have one.',
    [],
    (status) => (unfinishedCount(status) > 0 ? { value: status.startOffset } : null),
  ),
  partitionGauge(
    'partition_paused',
    '1 while the partition delivers no new records, because it is at the limit that `reason` names. No sample otherwise.',
    ['reason'],
    ({ pauseReason }) => (pauseReason === null ? null : { labels: { reason: pauseReason }, value: 1 }),
  ),
  partitionGauge(
    'partition_held',
    '1 while the policy holds back waiting records. `reason` is paused, concurrency-limit, rate-limit or key-order. No sample otherwise.',
    ['reason'],
    ({ hold }) => (hold === undefined ? null : { labels: { reason: hold.reason }, value: 1 }),
  ),
  partitionGauge(
    'stuck_dead_letters',
    'Dead letters that the leader fails to write, and keeps trying. Only partitions that have some.',
    [],
    ({ deadLetterError, archivingCount }) => (deadLetterError === null ? null : { value: archivingCount }),
  ),
  {
    name: 'vltava_queue_metrics_truncated',
    help: '1 when this broker leaves share groups or their partitions out of its metrics, because there are too many.',
    type: 'gauge',
    labels: [],
    samples: async ({ broker }, scrape) =>
      broker === null
        ? []
        : [{ value: Number((await scrape.queues()).isTruncated || leavesOutPartitions(broker)) }],
  },
  brokerGauge(
    'vltava_queue_sessions',
    'Members of share groups that fetch from this broker.',
    (broker) => broker.shares.sessionCount,
  ),
  counter('deliveries', 'delivered', 'Records that leaders here delivered to members; each attempt counts.'),
  counter('accepted_records', 'accepted', 'Records that members accepted.'),
  counter('released_records', 'released', 'Attempts that members reported as failed, or postponed.'),
  counter('rejected_records', 'rejected', 'Records that members rejected for good.'),
  counter(
    'lost_locks',
    'locksLost',
    "Attempts that ended because their lock expired, or their member's session ended.",
  ),
  counter(
    'cancelled_records',
    'cancelled',
    'Records that were cancelled or purged. Delayed jobs do not count.',
  ),
  counter('dead_letters', 'deadLetters', 'Dead letters written.'),
  counter(
    'discarded_records',
    'discarded',
    'Records that failed for good in a group without a dead-letter topic.',
  ),
  counter(
    'records_lost_to_retention',
    'lostToRetention',
    'Records that were deleted from the log before a share group finished them.',
  ),
  counter('state_writes', 'stateWrites', 'Writes of the state of a share partition to its coordinator.'),
  counter('state_written_bytes', 'stateBytes', 'Bytes of those writes.'),
]
