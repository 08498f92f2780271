// Each group's coordinator reports its metrics, under the names of both kafka_exporter (label `consumergroup`) and
// kafka-lag-exporter (`kafka_consumergroup_group_...`, label `group`).
import type { GroupDescription, GroupPartition } from '../../client/admin/group-description.ts'
import { isIncludedInLag, largestLag, sumOfLags } from '../../model/group-lag.ts'
import { brokerCounter, type MetricDefinition, type Sample } from './metric-definition.ts'

/** The label names of a group metric, and its values for one group. A null value is unknown and yields no sample. */
interface GroupMetricBreakdown {
  readonly labels: readonly string[]
  readonly values: (group: GroupDescription) => readonly (readonly [Sample['labels'], number | null])[]
}

type PartitionValueGetter = (partition: GroupPartition) => number | null

const committedOffset: PartitionValueGetter = ({ position }) => position
const offsetLag: PartitionValueGetter = ({ lag, isFormerTopic }) => (isFormerTopic ? null : lag)
const timeLag: PartitionValueGetter = ({ lagSeconds, isFormerTopic }) => (isFormerTopic ? null : lagSeconds)

function partitionsIncludedInLag({ kind, partitions }: GroupDescription): readonly GroupPartition[] {
  return partitions.filter((partition) => isIncludedInLag(kind, partition))
}

function byPartition(value: PartitionValueGetter): GroupMetricBreakdown {
  return {
    labels: ['topic', 'partition'],
    values: (group) =>
      partitionsIncludedInLag(group).map((one) => [
        { topic: one.topic, partition: one.partition },
        value(one),
      ]),
  }
}

function sumByTopic(value: PartitionValueGetter): GroupMetricBreakdown {
  const values: GroupMetricBreakdown['values'] = (group) => {
    const partitions = partitionsIncludedInLag(group)
    const topics = new Map<string, (number | null)[]>(partitions.map(({ topic }) => [topic, []]))
    for (const partition of partitions) topics.get(partition.topic)!.push(value(partition))
    return [...topics].map(([topic, parts]) => [{ topic }, sumOfLags(parts)])
  }
  return { labels: ['topic'], values }
}

function perGroup(value: (group: GroupDescription) => number | null): GroupMetricBreakdown {
  return { labels: [], values: (group) => [[{}, value(group)]] }
}

/** Combines the values of the group's partitions. It leaves out former topics, to which no member subscribes any more. */
function groupAggregate(
  combine: (values: readonly (number | null)[]) => number | null,
  value: PartitionValueGetter,
): GroupMetricBreakdown {
  return perGroup((group) =>
    combine(
      partitionsIncludedInLag(group)
        .filter(({ isFormerTopic }) => !isFormerTopic)
        .map(value),
    ),
  )
}

function gauge(suffix: string, help: string, breakdown: GroupMetricBreakdown): MetricDefinition {
  const label = suffix.startsWith('group_') ? 'group' : 'consumergroup'
  const groupSamples = (group: GroupDescription): readonly Sample[] =>
    breakdown
      .values(group)
      .flatMap(([labels, value]) =>
        value === null ? [] : [{ labels: { [label]: group.group, ...labels }, value }],
      )
  return {
    name: `kafka_consumergroup_${suffix}`,
    help,
    type: 'gauge',
    labels: [label, ...breakdown.labels],
    samples: async (_node, scrape) => (await scrape.groups()).groups.flatMap(groupSamples),
  }
}

function counter(count: 'commits' | 'rebalances', help: string): MetricDefinition {
  return brokerCounter(`vltava_group_${count}_total`, help, ({ groups }) => groups.counts[count])
}

export const GROUP_METRICS: readonly MetricDefinition[] = [
  gauge(
    'members',
    'Members of the group.',
    perGroup(({ members }) => members.length),
  ),
  gauge('current_offset', 'Committed offset: the next offset to process.', byPartition(committedOffset)),
  gauge(
    'current_offset_sum',
    'Sum of the committed offsets.',
    sumByTopic(({ position }) => position ?? 0),
  ),
  gauge(
    'lag',
    'Offsets from the committed offset to the high watermark, less transaction markers and aborted records.',
    byPartition(offsetLag),
  ),
  gauge('lag_sum', 'Sum of the lags in the topic.', sumByTopic(offsetLag)),
  gauge('group_lag', 'The same as kafka_consumergroup_lag.', byPartition(offsetLag)),
  gauge('group_lag_seconds', 'Age of the first waiting record, by its timestamp.', byPartition(timeLag)),
  gauge('group_sum_lag', 'Sum of all lags of the group.', groupAggregate(sumOfLags, offsetLag)),
  gauge('group_max_lag', 'Largest lag of a partition.', groupAggregate(largestLag, offsetLag)),
  gauge(
    'group_max_lag_seconds',
    'Largest lag of a partition in seconds.',
    groupAggregate(largestLag, timeLag),
  ),
  {
    name: 'vltava_group_falling_behind',
    help: '1 when the verdict of the group is "falling behind": records have waited for 10 s, and the lag grows.',
    type: 'gauge',
    labels: ['group'],
    samples: async (_node, scrape) =>
      (await scrape.groups()).groups.map(({ group, verdict }) => ({
        labels: { group },
        value: Number(verdict === 'falling behind'),
      })),
  },
  counter('commits', 'Offset commits at this coordinator.'),
  counter('rebalances', 'Assignments that this coordinator computed.'),
  {
    name: 'vltava_group_metrics_truncated',
    help: '1 when this broker leaves groups out of its metrics, because they have too many partitions.',
    type: 'gauge',
    labels: [],
    samples: async ({ broker }, scrape) =>
      broker === null ? [] : [{ value: Number((await scrape.groups()).isTruncated) }],
  },
]
