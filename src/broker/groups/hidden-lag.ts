// A caller sees only those topics of a group that its ACLs let it describe. This file decides whether that hides a part of the lag.
import type { GroupView } from '../../core/groups/group-view.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import {
  groupOffsets,
  readsHiddenTopic,
  topicsOfGroup,
  unsubscribedTopicMatcher,
} from '../../model/group-lag.ts'
import { retryTopicName } from '../../model/queues/dead-letter-format.ts'
import type { LagMeter } from '../requests/lag-meter.ts'

export interface HiddenLagParts {
  readonly image: () => ClusterImage
  readonly lagMeter: Pick<LagMeter, 'measure'>
}

/**
 * Returns the ids of the groups whose lag is partly hidden. A monitor often has no ACL for a group's own retry topics, which add
 * nothing while they are drained. Other hidden topics always count, or the result would reveal their traffic.
 */
export async function groupsWithHiddenLag(
  { image, lagMeter }: HiddenLagParts,
  groups: readonly Pick<GroupView, 'groupId' | 'kind' | 'members' | 'positions'>[],
  isVisible: (topic: string) => boolean,
): Promise<ReadonlySet<string>> {
  const hiding = new Set<string>()
  const { topics } = image()
  const unknown = groups.flatMap((group) => {
    if (!readsHiddenTopic(group, isVisible)) return []
    const { groupId } = group
    const names = [...topicsOfGroup(group).values()]
    const retryTopics = new Set(names.filter(isVisible).map((topic) => retryTopicName(topic, groupId)))
    if (readsHiddenTopic(group, (topic) => isVisible(topic) || retryTopics.has(topic))) {
      hiding.add(groupId)
      return []
    }
    const isUnsubscribed = unsubscribedTopicMatcher(group)
    return groupOffsets(group, (topicId) => topics.get(topicId)?.partitions.length ?? 0)
      .filter(({ topic }) => !isVisible(topic) && !isUnsubscribed(topic))
      .map((position) => ({ groupId, position }))
  })
  if (unknown.length === 0) return hiding
  // Do not skip the ages: only the full measurement subtracts the transaction marker that ends a replay to a retry topic.
  const positions = unknown.map(({ position }) => position)
  const lags = await lagMeter.measure({ relay: true, positions, skipsAges: false })
  for (const [i, { groupId }] of unknown.entries()) if (lags[i]?.lag !== 0) hiding.add(groupId)
  return hiding
}
