// The Prometheus metrics of a node's disk: its speed, its space, and what keeps retention and compaction from freeing more.
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import { brokerGauge } from './broker-metrics.ts'
import { type MetricDefinition, optionalGauge } from './metric-row.ts'

/** Has no sample while the space is unknown, because a 0 would look like a full disk. */
function spaceGauge(
  name: string,
  help: string,
  field: keyof NonNullable<LogDirectory['space']>,
): MetricDefinition {
  return brokerGauge(name, help, (broker) => broker.directory.space?.[field])
}

export const DISK_METRICS: readonly MetricDefinition[] = [
  {
    ...optionalGauge(
      'vltava_disk_fsyncs_total',
      'Completed fsyncs of files in the data directory.',
      ({ vitals }) => vitals?.meter.syncTotals.count,
    ),
    type: 'counter',
  },
  {
    ...optionalGauge(
      'vltava_disk_fsync_seconds_total',
      'The time that those fsyncs took. Divide its rate by theirs to get the mean.',
      ({ vitals }) => (vitals ? vitals.meter.syncTotals.ms / 1_000 : undefined),
    ),
    type: 'counter',
  },
  optionalGauge(
    'vltava_disk_wait_seconds',
    'For how long the disk has made no progress with its oldest unfinished call.',
    ({ vitals }) => (vitals ? vitals.meter.waitingMs / 1_000 : undefined),
  ),
  optionalGauge(
    'vltava_node_sidelined',
    '1 while the node leaves its work to others because its disk is stalled or slow.',
    ({ vitals }) => (vitals ? Number(vitals.sidelined !== null) : undefined),
  ),
  spaceGauge(
    'vltava_disk_size_bytes',
    "The size of the file system with the broker's data directory.",
    'totalBytes',
  ),
  spaceGauge(
    'vltava_disk_free_bytes',
    'The space on that file system that the broker can still use.',
    'availableBytes',
  ),
  brokerGauge(
    'vltava_disk_space_low',
    '1 while free disk space is below the warning level, which log.disk.usage.warn.percent sets.',
    (broker) => Number(broker.directory.isDiskSpaceLow),
  ),
  optionalGauge(
    'vltava_disk_time_left_seconds',
    'The time until topics without a retention limit will have filled the disk. It exists only while the broker reports disk-fills-soon.',
    ({ diskSampler }) => {
      const forecast = diskSampler?.forecast
      return forecast ? Math.round(forecast.leftMs / 1_000) : undefined
    },
  ),
  brokerGauge('vltava_disk_full', '1 while the broker refuses records with DISK_FULL.', (broker) =>
    Number(broker.directory.readOnlyReason !== null),
  ),
  {
    name: 'vltava_retention_held_records',
    help: 'Records past their retention that this leader keeps because of retention.wait.for.queues. With the reason "unfinished", the group is the slowest queue. The other reasons are "no-queue", and "unknown" if a coordinator or the controller did not respond.',
    type: 'gauge',
    labels: ['topic', 'group', 'reason'],
    samples: ({ broker }) =>
      (broker?.queueRetention.holds ?? []).map(({ topic, groupId, reason, recordCount }) => ({
        labels: { topic, group: groupId ?? '', reason },
        value: recordCount,
      })),
  },
  {
    name: 'vltava_compaction_held_back_partitions',
    help: 'Partitions whose expired tombstones or transaction markers stay, because that replica has not compacted past them. The reason "behind" is routine; "unavailable" is a replica that is down or unreachable.',
    type: 'gauge',
    labels: ['replica', 'reason'],
    samples: ({ broker }) =>
      (broker?.compactionBlockers ?? []).map(({ brokerId, reason, partitions }) => ({
        labels: { replica: brokerId, reason },
        value: partitions,
      })),
  },
]
