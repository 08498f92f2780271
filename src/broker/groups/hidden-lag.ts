// A caller sees only those topics of a group that its ACLs let it describe. This file decides whether that hides a part of the lag.
//
// A group can have a *retry topic* for each topic that it reads. A dead letter is *replayed* by copying it there, in a transaction.
import type { GroupView } from '../../core/groups/group-views.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import {
  groupOffsets,
  readsHiddenTopic,
  topicsOfGroup,
  unsubscribedTopicMatcher,
} from '../../model/group-lag.ts'
import { retryTopicName } from '../../model/queues/dead-letter-format.ts'
import type { LagMeter } from '../requests/lag-meter.ts'

/**
 * Returns the ids of the groups whose lag is partly hidden. A monitor often has no ACL for the retry topics of the topics that it sees.
 * Those are measured, and count as hidden lag unless their lag is known to be 0. Any other hidden topic counts without a measurement, or
 * the result would tell the caller whether that topic has traffic.
 */
export async function groupsWithHiddenLag(
  { topics }: ClusterImage,
  lagMeter: LagMeter,
  groups: readonly Pick<GroupView, 'groupId' | 'kind' | 'members' | 'positions'>[],
  isVisible: (topic: string) => boolean,
): Promise<ReadonlySet<string>> {
  const hiding = new Set<string>()
  // The offsets in hidden retry topics, for the groups that have no other hidden topic.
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
  // With `skipsAges`, the leaders read no records, and count transaction markers as lag. The marker at the end of a replay would then make
  // a drained retry topic look behind.
  const positions = unknown.map(({ position }) => position)
  const lags = await lagMeter.measure({ relay: true, positions, skipsAges: false })
  for (const [i, { groupId }] of unknown.entries()) if (lags[i]?.lag !== 0) hiding.add(groupId)
  return hiding
}
