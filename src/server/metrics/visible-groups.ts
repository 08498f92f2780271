import type { GroupView } from '../../groups/group-view.ts'

/** Keeps the groups, and the topics in them, that the client may describe. */
export function* visibleGroups(
  views: Iterable<GroupView>,
  mayDescribe: (resource: 'topic' | 'group', name: string) => boolean,
): Iterable<GroupView> {
  const isVisible = (topic: string): boolean => mayDescribe('topic', topic)
  for (const view of views) {
    if (!mayDescribe('group', view.groupId)) continue
    const members = view.members.map((member) => ({
      ...member,
      topics: member.topics.filter(isVisible),
      assignment: member.assignment.filter(({ topic }) => isVisible(topic)),
    }))
    yield { ...view, members, positions: view.positions.filter(({ topic }) => isVisible(topic)) }
  }
}
