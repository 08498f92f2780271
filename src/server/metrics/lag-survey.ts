// Measures the lag of the groups and queues (share groups) that this broker coordinates, whether or not they have members. Each pair of a
// group and a partition adds time series to the metrics, so the number of pairs is limited. `isTruncated` says that some groups were left
// out. A `GroupView` is a description of one group in memory.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { buildGroupDescription, type GroupDescription } from '../../client/admin/group-description.ts'
import type { GroupView, ShareGroupView, SharePartitionView } from '../../core/groups/group-views.ts'
import { groupOffsets, largestLag, sumOfLags, topicsOfGroup } from '../../model/group-lag.ts'
import type { TopicId, TopicName } from '../../model/ids.ts'
import { LAG_METRIC_PARTITIONS_MAX, LAG_SCAN_PARTITIONS_MAX } from '../../model/limits.ts'

export interface GroupLagReport {
  readonly groups: readonly GroupDescription[]
  readonly isTruncated: boolean
}

/** Measures the lag of the groups in `views`; by default, of all this broker's groups with all their topics. */
export async function measureGroupLag(
  broker: BrokerNode | null,
  views?: Iterable<GroupView>,
): Promise<GroupLagReport> {
  if (broker === null) return { groups: [], isTruncated: false }
  const { nodeId, environment } = broker
  const partitionsCount = (topicId: TopicId): number =>
    broker.image.topics.get(topicId)?.partitions.length ?? 0
  const { chosen, isTruncated } = selectGroupsToMeasure(views ?? broker.groups.groupViews(), partitionsCount)
  const nowMs = environment.clock.wallMs()
  const offsetsByGroup = chosen.map((view) => groupOffsets(view, partitionsCount))
  const lags = await broker.lagMeter.measure({
    relay: true,
    positions: offsetsByGroup.flat(),
    skipsAges: false,
  })
  let end = 0
  const groups = chosen.map((view, i) => {
    const offsets = offsetsByGroup[i]!
    end += offsets.length
    return buildGroupDescription({
      group: view.groupId,
      coordinator: nodeId,
      response: { ...view, nowMs, lagTrends: broker.lagTrends.forGroup(view.groupId) },
      groupOffsets: offsets,
      lags: lags.slice(end - offsets.length, end),
    })
  })
  return { groups, isTruncated }
}

export function selectGroupsToMeasure(
  views: Iterable<GroupView>,
  partitionsCount: (topicId: TopicId) => number,
): { readonly chosen: readonly GroupView[]; readonly isTruncated: boolean } {
  return selectWithinPartitionLimit(views, (view) =>
    [...topicsOfGroup(view).keys()].reduce((sum, id) => sum + partitionsCount(id), 0),
  )
}

/**
 * One queue in one topic. Its jobs are `waiting` for a worker, `active` at one, in `backoff` before a retry, or `archiving`: they have
 * failed for good, and wait for their dead letter. A figure is null if a leader did not report its part.
 */
export interface QueueFigures {
  readonly group: string
  readonly topic: TopicName
  readonly members: number
  readonly paused: number
  readonly conflicts: number
  readonly waiting: number | null
  readonly active: number | null
  readonly backoff: number | null
  readonly archiving: number | null
  readonly oldestSeconds: number | null
}

export interface QueueReport {
  readonly queues: readonly QueueFigures[]
  /** Whether queues were left out, because only a limited number of partitions is measured. */
  readonly isTruncated: boolean
}

export async function measureQueues(broker: BrokerNode | null): Promise<QueueReport> {
  if (broker === null) return { queues: [], isTruncated: false }
  const { shareGroups } = broker.groups
  const { chosen, isTruncated } = queuesToMeasure(broker)
  const [measured, ages] = await Promise.all([shareGroups.measure(chosen), measureAges(broker, chosen)])
  const queues = measured.flatMap(({ groupId, members, topics, conflicts }, groupIndex) =>
    topics.map(({ topic, policy, partitions }, topicIndex): QueueFigures => {
      const sum = (count: (partition: (typeof partitions)[number]) => number | null): number | null =>
        sumOfLags(partitions.map(count))
      return {
        group: groupId,
        topic,
        members: members.filter(({ topics: subscribed }) => subscribed.includes(topic)).length,
        paused: policy.isPaused ? 1 : 0,
        conflicts: conflicts.filter((one) => one.topic === topic).length,
        // `undeliveredCount` is null if it is unknown, and `status` is null before the partition's first fetch.
        waiting: sum(({ status, undeliveredCount }) =>
          undeliveredCount === null ? null : undeliveredCount + (status?.availableCount ?? 0),
        ),
        // Locks are not stored, so only the leader knows them.
        active: sum(({ status, undeliveredCount }) =>
          undeliveredCount === null ? null : (status?.acquiredCount ?? 0),
        ),
        backoff: sum(({ status }) => status?.backoffCount ?? 0),
        archiving: sum(({ status }) => status?.archivingCount ?? 0),
        oldestSeconds: ages[groupIndex]![topicIndex] ?? null,
      }
    }),
  )
  return { queues, isTruncated }
}

export function queuesToMeasure(broker: BrokerNode): {
  readonly chosen: readonly ShareGroupView[]
  readonly isTruncated: boolean
} {
  return selectWithinPartitionLimit(broker.groups.shareGroups.views(), ({ topics }) =>
    topics.reduce((sum, { partitions }) => sum + partitions.length, 0),
  )
}

/** @returns the age in seconds of the oldest unfinished record, for each topic of each group. */
async function measureAges(
  broker: BrokerNode,
  views: readonly ShareGroupView[],
): Promise<readonly (readonly (number | null)[])[]> {
  if (views.length === 0) return []
  const positions = views.map(({ topics }) =>
    topics.map(({ topicId, partitions }) =>
      partitions
        .filter(hasKnownStart)
        .map(({ partition, summary }) => ({ topicId, partition, offset: summary?.startOffset ?? 0 })),
    ),
  )
  const lags = await broker.lagMeter.measure({ relay: true, positions: positions.flat(2), skipsAges: false })
  let next = 0
  return positions.map((topics) =>
    topics.map((partitions) => {
      const oldestMs = largestLag(partitions.map(() => lags[next++]?.lagMs ?? null))
      return oldestMs === null ? null : oldestMs / 1_000
    }),
  )
}

/** Whether the queue's start offset in the partition is known. Any start but the beginning becomes an offset only at the first fetch. */
function hasKnownStart({ summary, start }: SharePartitionView): boolean {
  return summary !== null || start.type === 'beginning'
}

/**
 * Selects whole groups up to the partition limit. Groups with members come first, so that empty ones do not crowd them out, and then the
 * smaller ones. It looks only at the first groups, up to LAG_SCAN_PARTITIONS_MAX partitions.
 */
export function selectWithinPartitionLimit<View extends { readonly members: readonly unknown[] }>(
  views: Iterable<View>,
  partitionsOf: (view: View) => number,
): { readonly chosen: readonly View[]; readonly isTruncated: boolean } {
  const seen: { readonly view: View; readonly size: number }[] = []
  let total = 0
  for (const view of views) {
    const size = Math.max(1, partitionsOf(view))
    seen.push({ view, size })
    total += size
    if (total >= LAG_SCAN_PARTITIONS_MAX) break
  }
  const rank = ({ members }: View): number => (members.length > 0 ? 0 : 1)
  const chosen: View[] = []
  let left = LAG_METRIC_PARTITIONS_MAX
  for (const { view, size } of seen.toSorted((a, b) => rank(a.view) - rank(b.view) || a.size - b.size)) {
    if (size > left) continue
    left -= size
    chosen.push(view)
  }
  return { chosen, isTruncated: total > LAG_METRIC_PARTITIONS_MAX }
}
