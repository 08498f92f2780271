// Measures the lag of the groups that this broker coordinates. Each pair of a group and a partition adds time series to the metrics, so the
// number of pairs is limited. `isTruncated` says that some groups were left out. A `GroupView` is a description of one group in memory.
import type { BrokerNode } from '../../broker/broker-node.ts'
import { buildGroupDescription, type GroupDescription } from '../../client/admin/group-description.ts'
import type { GroupView } from '../../core/groups/group-views.ts'
import { groupOffsets, topicsOfGroup } from '../../model/group-lag.ts'
import type { TopicId } from '../../model/ids.ts'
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

/** Selects whole groups up to the partition limit. Groups with members come first, so that empty ones do not crowd them out. */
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
